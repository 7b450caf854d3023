/* SPDX-License-Identifier: Apache-2.0 */
/* The sections of a snapshot. Derived data, such as indexes and counts, is rebuilt on decode. */
#include "coordinator/machine/snapshot/snapshot.h"

#include <inttypes.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/codec/msgpack.h"
#include "coordinator/machine/snapshot/snapshot_sections.h"

enum { SNAPSHOT_PARTS = 8 };

static bool validate_header(void *record)
{
    const struct state *state = record;
    return state->txn_low_water <= state->next_txn &&
           load_leases_are_within(&state->load_leases, state->txn_low_water, state->next_txn);
}

#define HEADER_FIELDS(F)                                  \
    F(CHARS(UUID_BYTES), cluster_uuid)                    \
    F(UINT(uint32_t), feature_level)                      \
    F(UINT(uint64_t), seq)                                \
    F(UINT(uint64_t), timestamp_us)                       \
    F(UINT(uint64_t), batch_next_us)                      \
    F(UINT(uint64_t), elapsed_ms)                         \
    F(RECORD(age_map), ages)                              \
    F(UINT(uint64_t), read_epoch)                         \
    F(UINT(txn_id), txn_low_water)                        \
    F(UINT(uint64_t), next_db)                            \
    F(UINT(uint64_t), next_table)                         \
    F(UINT(uint64_t), next_partition)                     \
    F(UINT(uint64_t), next_tablet)                        \
    F(UINT(uint64_t), next_txn)                           \
    F(UINT(uint64_t), next_rowset)                        \
    F(UINT(uint64_t), participants.next_epoch)            \
    F(UINT(uint32_t), limits.running_txns_per_db_max)     \
    F(UINT(uint32_t), limits.unpublished_per_table_max)   \
    F(UINT(uint64_t), limits.label_memory_max)            \
    F(UINT(uint64_t), limits.label_keep_ms)               \
    F(BOOL, limits.state_full)                            \
    F(UINT(uint64_t), limits.precommit_timeout_ms)        \
    F(UINT(uint64_t), limits.prepare_timeout_ms)          \
    F(ADDED(RECORD(users)), users)                        \
    F(ADDED(RECORD(jobs)), jobs)                          \
    F(ADDED(CHARS(NAME_BYTES)), time_zone)                \
    F(ADDED(UINT(uint32_t)), limits.tablets_max)          \
    F(ADDED(RECORD(load_leases)), load_leases)            \
    F(ADDED(UINT(uint64_t)), limits.archive_default_ms)   \
    F(ADDED(RECORD(age_map)), txn_ages)                   \
    F(ADDED(UINT(txn_id)), txns.expired)                  \
    F(ADDED(UINT(uint64_t)), timeline.expired_us)         \
    F(ADDED(RECORD(log_gaps)), gaps)                      \
    F(ADDED(RECORD(name_history)), names)                 \
    F(ADDED(RECORD(id_skips)), txn_skips)                 \
    F(ADDED(UINT(uint64_t)), limits.label_reuse_ms)       \
    F(ADDED(UINT(uint64_t)), limits.old_labels_bytes_max) \
    F(ADDED(RECORD(label_filter)), txns.old_labels)       \
    F(ADDED(RECORD(clock_spans)), clock_spans)
static RECORD_DEFINE_AS(header_record, struct state, HEADER_FIELDS, .validate = validate_header);

/* ---- Participants and coordinators: an array of a few fields, then one record per node ---- */

#define PARTICIPANTS_FIELDS(F)                         \
    F(UINT(uint64_t), placement_cursor)                \
    F(RANGE(node_id, 0, UINT32_MAX - 1), dropped_high) \
    F(ARRAY(CHARS(UUID_BYTES), dropped_count, PARTICIPANTS_DROPPED_KEPT), dropped_uuids)
static RECORD_DEFINE(participants, PARTICIPANTS_FIELDS, .bare = true);

#define PARTICIPANT_FIELDS(F)                                                      \
    F(UINT(node_id), node)                                                         \
    F(UINT(uint64_t), epoch)                                                       \
    F(UINT(uint64_t), nonce)                                                       \
    F(CHARS(UUID_BYTES), uuid)                                                     \
    F(CHARS(ADDRESS_BYTES), http)                                                  \
    F(CHARS(ADDRESS_BYTES), rpc)                                                   \
    F(UINT(uint64_t), registered_us)                                               \
    F(UINT(rowset_id), lost_below)                                                 \
    F(BOOL, decommissioning)                                                       \
    F(ARRAY(UINT(uint64_t), old_nonce_count, PARTICIPANT_STARTS_KEPT), old_nonces) \
    F(ADDED(CHARS(ADDRESS_BYTES)), public_http)                                    \
    F(ADDED(BOOL), public_https)                                                   \
    F(ADDED(CHARS(ADDRESS_BYTES)), thrift)                                         \
    F(ADDED(CHARS(NAME_BYTES)), zone)                                              \
    F(ADDED(UINT(uint32_t)), feature_level)
static RECORD_DEFINE(participant_info, PARTICIPANT_FIELDS, );

#define COORDINATORS_FIELDS(F)                 \
    F(RANGE(uint64_t, 0, UINT32_MAX), next_id) \
    F(UINT(uint64_t), changes)
static RECORD_DEFINE(coordinators, COORDINATORS_FIELDS, .bare = true);

#define COORDINATOR_FIELDS(F)                                                           \
    F(UINT(uint64_t), id)                                                               \
    F(RANGE(enum coordinator_status, COORDINATOR_JOINING, COORDINATOR_LEAVING), status) \
    F(UINT(uint64_t), nonce)                                                            \
    F(CHARS(ADDRESS_BYTES), raft)                                                       \
    F(CHARS(ADDRESS_BYTES), rpc)                                                        \
    F(CHARS(ADDRESS_BYTES), http)
static RECORD_DEFINE_AS(coordinator_record, struct coordinator_record, COORDINATOR_FIELDS, );

static void write_prefix(record_type *type, const void *prefix, uint32_t nodes, struct buf *out)
{
    mp_array(out, type()->field_count + nodes);
    record_encode(type, prefix, out);
}

/* Returns the number of node records that follow. */
static uint32_t read_prefix(record_type *type, struct cursor *cursor, void *prefix, uint32_t max)
{
    uint32_t fields = type()->field_count;
    uint32_t items = mp_read_array(cursor, fields + max);
    if (items < fields)
        cursor_fail(cursor, TG_CORRUPT);
    record_read(type, cursor, prefix);
    return cursor->err == 0 ? items - fields : 0;
}

static void encode_participants(const struct participants *participants, struct buf *out)
{
    write_prefix(participants_record, participants, participants->count, out);
    for (uint32_t i = 0; i < participants->count; i++)
        record_encode(participant_info_record, &participants->list[i], out);
}

static void decode_participants(struct cursor *cursor, struct participants *participants)
{
    participants->count = read_prefix(participants_record, cursor, participants, NODES_MAX);
    for (uint32_t i = 0; i < participants->count; i++) {
        record_read(participant_info_record, cursor, &participants->list[i]);
        if (i > 0 && participants->list[i - 1].node >= participants->list[i].node)
            cursor_fail(cursor, TG_CORRUPT);
    }
}

static void encode_coordinators(const struct coordinators *coordinators, struct buf *out)
{
    write_prefix(coordinators_record, coordinators, coordinators->count, out);
    for (uint32_t i = 0; i < coordinators->count; i++)
        record_encode(coordinator_record, &coordinators->list[i], out);
}

static void decode_coordinators(struct cursor *cursor, struct coordinators *coordinators)
{
    struct coordinator_record *list = coordinators->list;
    coordinators->count = read_prefix(coordinators_record, cursor, coordinators, COORDINATORS_MAX);
    for (uint32_t i = 0; i < coordinators->count; i++) {
        record_read(coordinator_record, cursor, &list[i]);
        if (list[i].id >= coordinators->next_id || (i > 0 && list[i - 1].id >= list[i].id))
            cursor_fail(cursor, TG_CORRUPT);
    }
}

/* ---- Recent statements ---- */

static bool validate_statement(void *record)
{
    return !request_key_is_zero(&((struct applied_statement *)record)->key);
}

#define STATEMENT_FIELDS(F)     \
    F(INLINE(request_key), key) \
    F(UINT(table_id), table)    \
    F(UINT(txn_id), txn)        \
    F(UINT(uint64_t), time_us)
static RECORD_DEFINE(applied_statement, STATEMENT_FIELDS, .validate = validate_statement);

#define STATEMENTS_FIELDS(F) F(ARRAY(RECORD(applied_statement), count, STATEMENTS_KEPT), list)
static RECORD_DEFINE(statements, STATEMENTS_FIELDS, .bare = true);

/* ---- The snapshot ---- */

void state_encode(const struct state *state, struct buf *out)
{
    mp_array(out, SNAPSHOT_PARTS);
    mp_uint(out, SNAPSHOT_FORMAT);
    record_encode(header_record, state, out);
    encode_participants(&state->participants, out);
    catalog_encode(&state->catalog, out);
    txn_table_encode(&state->txns, out);
    record_encode(statements_record, &state->statements, out);
    encode_coordinators(&state->coordinators, out);
    timeline_encode(&state->timeline, out);
}

const char *state_format_advice(uint64_t format)
{
    return format > SNAPSHOT_FORMAT ? "upgrade this coordinator"
                                    : "it was written by a pre-release build: export the tables "
                                      "with that build and load them into a new cluster";
}

int state_check_format(struct slice prefix, uint32_t *level, struct tg_errmsg *msg)
{
    struct cursor cursor;
    cursor_init(&cursor, prefix.data, prefix.len);
    mp_read_array(&cursor, UINT16_MAX);
    uint64_t format = mp_read_uint(&cursor);
    if (cursor.err == 0 && format != SNAPSHOT_FORMAT)
        return tg_fail(msg, TG_UNSUPPORTED,
                       "snapshot format %" PRIu64 " is not supported (expected %d); %s", format,
                       SNAPSHOT_FORMAT, state_format_advice(format));
    mp_read_array(&cursor, UINT16_MAX); /* HEADER_FIELDS */
    if (mp_read_str(&cursor, UUID_BYTES).len > 0)
        *level = (uint32_t)mp_read_uint_max(&cursor, UINT32_MAX);
    return 0;
}

static int decode(struct state *state, struct slice bytes, bool strip, struct tg_errmsg *msg)
{
    TG_CHECK(state->seq == 0);
    int err = state_check_format(bytes, &state->feature_level, msg);
    if (err != 0)
        return err;
    struct cursor cursor;
    cursor_init(&cursor, bytes.data, bytes.len);
    uint32_t parts = mp_read_array(&cursor, UINT16_MAX);
    mp_read_uint(&cursor); /* the format */
    record_read(header_record, &cursor, state);
    if (state->feature_level > FEATURE_LEVEL_MAX)
        return tg_fail(msg, TG_UNSUPPORTED,
                       "the cluster is at feature level %u, but this version supports at most %d; "
                       "upgrade this coordinator",
                       state->feature_level, FEATURE_LEVEL_MAX);
    if (parts != SNAPSHOT_PARTS)
        cursor_fail(&cursor, TG_UNSUPPORTED);
    decode_participants(&cursor, &state->participants);
    catalog_decode(&cursor, state, strip);
    txn_table_decode(&cursor, state, strip);
    record_read(statements_record, &cursor, &state->statements);
    decode_coordinators(&cursor, &state->coordinators);
    timeline_decode(&cursor, &state->timeline, state->timestamp_us);
    err = cursor_finish(&cursor);
    if (err != 0)
        return tg_fail(msg, err, "could not decode the snapshot at byte %zu: %s", cursor.at,
                       tg_strerror(err));
    return 0;
}

int state_decode(struct state *state, struct slice bytes, struct tg_errmsg *msg)
{
    return decode(state, bytes, false, msg);
}

int state_decode_stripped(struct state *state, struct slice bytes, struct tg_errmsg *msg)
{
    return decode(state, bytes, true, msg);
}

uint64_t state_hash(const struct state *state)
{
    struct buf bytes = BUF_INIT;
    state_encode(state, &bytes);
    TG_CHECK_MEMORY(bytes.err == 0);
    uint64_t hash = checksum64(bytes.data, bytes.len);
    buf_close(&bytes);
    return hash;
}
