/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and statements. */
#include "tests/sim/sim_reader.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/catalog/row_ttl.h"
#include "common/proto/message.h"
#include "coordinator/machine/state/read_point.h"
#include "coordinator/machine/state/table_schemas.h"
#include "participant/read/point_resolver.h"
#include "participant/read/table_reader.h"
#include "tests/sim/sim_call.h"
#include "tests/sim/sim_check_rows.h"
#include "tests/sim/sim_content.h"
#include "tests/sim/sim_diff.h"
#include "tests/sim/sim_rpc.h"
#include "tests/sim/sim_setup.h"

enum {
    PAGES_MAX = 4,
    PAGE_ROWS_MAX = 64,
    READ_US_MAX = 500 * 1000,
    BIND_PAUSE_US = 100 * 1000,
    STALL_US_MAX = 2500 * 1000,
    TIME_SPREAD_US = 3 * 1000 * 1000,
    REPEATS_MAX = 100,
    REPEAT_US_MAX = 3000, /* well within a read lease */
    REPEAT_SPREAD_US = 100 * 1000
};

enum sim_read_kind { READ_NEWEST, READ_OLD, READ_AS_OF, READ_SAVED, READ_FOLLOW, READ_KINDS };

/* A change feed consumer for one table name. */
struct consumer {
    table_id table;
    version_t cursor;
    int skew; /* cursor error introduced by mutants */
    bool busy;
    bool expired; /* it continues at the earliest version */
};

struct sim_readers {
    struct sim_net *net;
    struct sim_coordinator **coordinators;
    struct sim_participant *participants;
    struct sim_check *check;
    struct consumer consumers[SIM_TABLES];
    struct read *resolving; /* on the loops of participants */
    uint32_t in_flight;
    bool strict; /* final reads must succeed */
};

struct read {
    struct sim_readers *readers;
    enum sim_read_kind kind;
    unsigned number; /* table number */
    struct sim_floors floors;
    uint64_t requested; /* version or time */
    table_id table;     /* that had the name when the read began, or 0 */
    uint64_t begun_us;
    uint64_t epoch; /* the log's read epoch at that time */
    bool include_deleted;
    int from;
    struct sim_participant *host; /* the participant at `from`; it may be down */
    uint64_t incarnation;
    struct read_pins_entry pin;
    struct msg_read_point request;
    struct msg_read_point_reply point;
    unsigned repeats; /* similar reads that are to follow */
    bool only_point;  /* it reads no rows */
    uint32_t left;    /* tablets */
    bool refused;
    /* While the host's resolver has the read. */
    struct loop_call on_loop;
    struct read *prev, *next;
    int err;
    struct buf response;
};

struct tablet_read {
    struct sim_readers *readers;
    struct read *read; /* NULL for a final read */
    struct sim_query query;
    struct read_point_tablet tablet;
    struct msg_read_tablet message;
    unsigned pages;    /* short pages to request before all remaining rows */
    unsigned slot;     /* of the replica being read */
    unsigned failures; /* since the last page */
    node_id previous;  /* the replica that returned it */
    unsigned pauses;   /* spent waiting for a bind */
    int outdated;      /* TG_EXPIRED or TG_STALE from a replica since the last page, or 0 */
    struct buf rows;   /* struct sim_row */
};

static void read_free(struct read *read)
{
    if (read->kind == READ_FOLLOW)
        read->readers->consumers[read->number].busy = false;
    if (read->host->process.incarnation == read->incarnation)
        read_pins_release(&read->pin);
    read->readers->in_flight--;
    msg_read_point_reply_close(&read->point);
    free(read);
}

static void read_end(struct read *read)
{
    struct sim_readers *readers = read->readers;
    struct cluster_sim_result *result = readers->net->result;
    if (read->refused) {
        result->refused_reads++;
    } else {
        result->reads++;
        result->as_of += read->kind == READ_AS_OF;
        result->pulls += read->kind == READ_FOLLOW;
    }
    if (read->kind == READ_FOLLOW && !read->refused) {
        struct consumer *consumer = &readers->consumers[read->number];
        unsigned mutant = readers->net->options->mutant;
        if (mutant == MUTANT_PULL_SKIPS && sim_world_chance(&readers->net->world, 200))
            consumer->skew = 1;
        if (mutant == MUTANT_PULL_REPEATS && read->point.version > 0 &&
            sim_world_chance(&readers->net->world, 200))
            consumer->skew = -1;
        if (read->point.after != consumer->cursor && !consumer->expired)
            sim_net_fail(
                readers->net, "the consumer of t%u was at version %lu but got changes after %lu",
                read->number, (unsigned long)consumer->cursor, (unsigned long)read->point.after);
        consumer->cursor = read->point.version;
        consumer->expired = false;
    }
    read_free(read);
}

/* Runs the next step of a read, sometimes much later. */
static void maybe_stall(struct sim_net *net, void (*step)(void *data), void *data)
{
    if (!net->settling && sim_world_chance(&net->world, 80))
        sim_world_after(&net->world, sim_world_below(&net->world, STALL_US_MAX), step, data, NULL);
    else
        step(data);
}

/* ---- tablets ---- */

static enum sim_fate fate_of(const struct tablet_read *part)
{
    const struct sim_query *query = &part->query;
    bool onward = (query->changes || query->include_deleted) && query->after < query->version;
    return sim_check_fate(part->readers->check, query->table,
                          onward ? query->after : query->version, onward);
}

/* A participant that has just regained its lease can still pin what a lagging coordinator resolves. */
static bool is_protected(const struct read *read)
{
    return read != NULL && read->pin.pins != NULL && read->host->pins_lost_us < read->begun_us &&
           (read->point.read_epoch >= read->epoch || read->host->pins_lost_us == 0);
}

static void check_retained(const struct tablet_read *part, int err)
{
    struct sim_net *net = part->readers->net;
    const struct sim_query *query = &part->query;
    bool released = fate_of(part) == SIM_RELEASED;
    net->result->released_reads += err == TG_EXPIRED;
    if (released && is_protected(part->read))
        sim_net_fail(
            net, "version %lu (after %lu) of table %lu was released under a pin on participant %u",
            query->version, query->after, query->table, part->read->host->node);
    /* An empty range of changes needs no replica, and so pins none of their changelog. */
    if (!released && err == TG_EXPIRED && !(query->changes && query->after == query->version))
        sim_net_fail(net, "participant %u refused retained version %lu (after %lu) of tablet %lu",
                     part->tablet.replicas[part->slot], query->version, query->after,
                     query->tablet);
}

static void apply_row_mutants(struct sim_net *net, struct buf *rows)
{
    unsigned mutant = rows->len > 0 ? net->options->mutant : MUTANT_NONE;
    if (mutant == MUTANT_CORRUPT_READ && sim_world_chance(&net->world, 5))
        rows->data[offsetof(struct sim_row, id)] ^= 1;
    if (mutant == MUTANT_LOSES_MORE && net->result->lost_versions > 0 &&
        sim_world_chance(&net->world, 100))
        rows->len -= sizeof(struct sim_row);
}

/* The replicas of a dropped table are deleted, even under a running read. So are those of a partition
 * that only released versions have; check_retained verifies that the read had no pin. */
static bool was_dropped(const struct tablet_read *part)
{
    for (unsigned i = 0; i < SIM_COORDINATORS; i++) {
        const struct state *state = sim_coordinator_state(part->readers->coordinators[i]);
        const struct table *table =
            state != NULL ? catalog_table_by_id(&state->catalog, part->query.table) : NULL;
        if (state != NULL && part->query.table < state->next_table &&
            (table == NULL || table->purged ||
             (fate_of(part) == SIM_RELEASED &&
              catalog_tablet(&state->catalog, part->query.tablet) == NULL)))
            return true;
    }
    return false;
}

static void tablet_read_end(struct tablet_read *part, int err)
{
    static const char *const names[READ_KINDS] = {"newest", "old", "as-of", "savepoint", "feed"};
    struct sim_readers *readers = part->readers;
    struct read *read = part->read;
    char who[64];
    snprintf(who, sizeof who, "%s read on participant %u",
             read == NULL ? "final" : names[read->kind], part->tablet.replicas[part->slot]);
    apply_row_mutants(readers->net, &part->rows);
    readers->net->result->pinned_reads +=
        err == 0 && is_protected(read) && fate_of(part) == SIM_EXPIRED;
    if (err == 0)
        sim_check_rows(readers->check, who, &part->query, &part->rows);
    else if (err == TG_BEHIND && !readers->net->options->inject_faults && !was_dropped(part))
        sim_net_fail(readers->net, "%s: no replica has bound version %lu of tablet %lu", who,
                     part->query.version, part->query.tablet);
    else if (read != NULL)
        read->refused = true;
    else if (readers->strict && err != TG_EXPIRED)
        sim_net_fail(readers->net, "%s failed for tablet %lu: %s", who, part->query.tablet,
                     tg_err_name(err));
    msg_read_tablet_close(&part->message);
    buf_close(&part->rows);
    free(part);
    if (read == NULL)
        readers->in_flight--;
    else if (--read->left == 0)
        read_end(read);
}

/* Returns true after the last page. */
static bool take_page(struct tablet_read *part, struct slice header, struct slice payload)
{
    struct sim_net *net = part->readers->net;
    node_id node = part->tablet.replicas[part->slot];
    struct msg_read_tablet_reply reply;
    TG_CHECK(msg_read_tablet_reply_decode(header, &reply) == 0);
    if (reply.rows > 0 && !sim_content_decode(&part->message.schema, payload, &part->rows))
        sim_net_fail(net, "participant %u read wrong data from tablet %lu", node,
                     part->query.tablet);
    net->result->resumes += part->previous != 0 && part->previous != node;
    part->previous = node;
    part->failures = 0;
    part->pages -= part->pages > 0;
    buf_close(&part->message.position);
    part->message.position = reply.position;
    return reply.done;
}

static void tablet_read_send(void *data);

/* Without faults, an unpublished version must reach a replica within the time that readers wait for it. */
static bool awaits_bind(struct tablet_read *part)
{
    const version_t first = part->read != NULL ? part->read->point.first_unpublished : 0;
    return !part->readers->net->options->inject_faults && first != 0 &&
           part->tablet.required_version >= first &&
           part->pauses++ < TABLE_READER_BIND_MS * 1000 / BIND_PAUSE_US;
}

static void on_page(void *data, int err, struct slice header, struct slice payload)
{
    struct tablet_read *part = data;
    struct sim_world *world = &part->readers->net->world;
    unsigned count = part->tablet.replica_count;
    sim_world_trace(world, "read participant=%u tablet=%lu version=%lu required=%lu err=%d",
                    part->tablet.replicas[part->slot], part->query.tablet, part->query.version,
                    part->tablet.required_version, err);
    check_retained(part, err);
    if (err == 0 || err == TG_EXPIRED || err == TG_STALE)
        part->outdated = err;
    if (err == TG_BEHIND && part->failures + 1 == count && awaits_bind(part)) {
        part->failures = 0;
        sim_world_after(world, BIND_PAUSE_US, tablet_read_send, part, NULL);
        return;
    }
    if (err == 0 ? take_page(part, header, payload) : ++part->failures == count) {
        /* The outcome must not depend on which replica was asked last. */
        tablet_read_end(part, err == TG_BEHIND && part->outdated != 0 ? part->outdated : err);
        return;
    }
    part->slot = err == 0 ? (unsigned)sim_world_below(world, count) : (part->slot + 1) % count;
    maybe_stall(part->readers->net, tablet_read_send, part);
}

static void tablet_read_send(void *data)
{
    struct tablet_read *part = data;
    struct sim_readers *readers = part->readers;
    struct sim_world *world = &readers->net->world;
    struct buf header = BUF_INIT;
    struct buf none = BUF_INIT;
    part->message.row_limit =
        part->pages == 0 ? 0
                         : sim_world_between(world, 1, PAGE_ROWS_MAX >> sim_world_below(world, 6));
    msg_read_tablet_encode(&part->message, &header);
    sim_rpc_call(readers->net, part->read == NULL ? SIM_CLIENT : part->read->from,
                 &readers->participants[part->tablet.replicas[part->slot] - 1], MSG_READ_TABLET,
                 &header, &none, part->read == NULL ? 10 * READ_US_MAX : READ_US_MAX, on_page,
                 part);
}

static void encode_key(int32_t key, struct buf *out)
{
    struct vector vector;
    const struct vector *column = &vector;
    vector_init(&vector, (struct column_type){.kind = TYPE_INT});
    TG_CHECK(vector_append_fixed(&vector, &key) == 0);
    row_key_encode(&column, 1, 0, out);
    vector_close(&vector);
}

static bool applies_ttl(const struct read *read, const struct sim_query *query)
{
    return read != NULL && !query->changes && !query->include_deleted;
}

/* Returns NULL for none. */
static char *make_condition(const struct tablet_read *part, const struct schema *schema)
{
    struct buf text = BUF_INIT;
    if (part->query.id_min != 0)
        buf_printf(&text, "id >= %ld", part->query.id_min);
    if (applies_ttl(part->read, &part->query) && row_ttl_column(schema) != NULL) {
        const char *name = row_ttl_column(schema)->name;
        char bound[TYPE_TEXT_MAX];

        TG_CHECK(row_ttl_bound(schema, part->read->point.ttl_us, bound, NULL) == 0);
        if (bound[0] != '\0')
            buf_printf(&text, "%s(`%s` > '%s' OR `%s` IS NULL)", text.len > 0 ? " AND " : "", name,
                       bound, name);
        part->readers->net->result->ttl_reads++;
    }
    char *condition = text.len > 0 ? strdup(buf_cstr(&text)) : NULL;
    buf_close(&text);
    return condition;
}

/* Only for the latest version is the time that of a coordinator's clock. */
static int32_t first_live_key(const struct read *read)
{
    uint64_t us = read->kind == READ_AS_OF    ? read->requested
                  : read->kind == READ_NEWEST ? read->point.ttl_us
                                              : 0;
    return sim_check_first_live_key(read->readers->check, read->point.table, read->point.version,
                                    us);
}

static void make_request(struct tablet_read *part, const struct schema *schema,
                         const struct hidden_loads *hidden)
{
    const struct sim_query *query = &part->query;
    struct msg_read_tablet *message = &part->message;
    *message =
        (struct msg_read_tablet){.tablet = query->tablet,
                                 .version = query->version,
                                 .required_version = part->tablet.required_version,
                                 .loss_generation = part->tablet.loss_generation,
                                 .after = query->after,
                                 .clustered = query->clustered,
                                 .mode = query->changes ? READ_TABLET_CHANGES : READ_TABLET_ROWS,
                                 .columns = calloc(SIM_COLUMNS, sizeof *message->columns),
                                 .include_deleted = query->include_deleted,
                                 .in_key_order = query->in_key_order};
    TG_CHECK(message->columns != NULL && schema_copy(schema, &message->schema) == 0);
    for (uint32_t i = 0; i < schema_stored_count(schema); i++)
        if ((i != SIM_FILLER || query->with_filler) &&
            (sim_column_at(schema, i) != SIM_DELETE_SIGN || query->changes ||
             query->include_deleted))
            message->columns[message->column_count++] = schema_stored_id(schema, i);
    message->condition.where = make_condition(part, schema);
    if (part->read != NULL && !query->changes)
        TG_CHECK(index_list_add_all(&message->condition.indexes, &part->read->point.indexes) == 0);
    hidden_loads_copy(hidden, query->version, query->version, &message->hidden);
    if (query->from > 0)
        encode_key(query->from, &message->from);
    if (query->to == query->from + 1) { /* a get */
        encode_key(query->from, &message->to);
        buf_append_u8(&message->to, 0xFF);
    } else if (query->to < SIM_KEYS) {
        encode_key(query->to, &message->to);
    }
}

/* Completes the query with random options and runs it. Final reads cover all keys in one page. */
static void tablet_read_start(struct sim_readers *readers, struct read *read,
                              const struct schema *schema, const struct hidden_loads *hidden,
                              const struct read_point_tablet *tablet, struct sim_query query)
{
    struct sim_world *world = &readers->net->world;
    struct tablet_read *part = malloc(sizeof *part);
    TG_CHECK(part != NULL);
    query.tablet = tablet->tablet;
    query.clustered = tablet->clustered;
    query.in_key_order = !query.changes && sim_world_chance(world, 400);
    query.include_deleted =
        !query.changes && (read != NULL ? read->include_deleted : sim_world_chance(world, 250));
    query.with_filler = query.with_filler || sim_world_chance(world, 250);
    query.to = SIM_KEYS;
    query.first_live = applies_ttl(read, &query) ? first_live_key(read) : 0;
    if (read != NULL && !query.changes && !query.include_deleted && sim_world_chance(world, 300))
        query.id_min = (int64_t)sim_world_below(world, INT64_MAX >> SIM_ID_SPARE_BITS);
    if (read != NULL && !query.changes && sim_world_chance(world, 250)) {
        query.from = (int32_t)sim_world_below(world, SIM_KEYS);
        query.to = (int32_t)sim_world_between(world, (uint64_t)query.from + 1, SIM_KEYS);
    }
    *part =
        (struct tablet_read){.readers = readers, .read = read, .query = query, .tablet = *tablet};
    if (read != NULL)
        part->pages = (unsigned)sim_world_below(world, PAGES_MAX + 1);
    else
        readers->in_flight++;
    make_request(part, schema, hidden);
    maybe_stall(readers->net, tablet_read_send, part);
}

/* ---- read points ---- */

static void check_point(struct read *read)
{
    struct sim_readers *readers = read->readers;
    const struct msg_read_point_reply *point = &read->point;
    switch (read->kind) {
    case READ_NEWEST:
        sim_check_newest(readers->check, &read->floors, point->table, point->version);
        sim_check_seen(readers->check, point->table, point->version);
        break;
    case READ_OLD:
    case READ_SAVED:
        if (point->version != read->requested)
            sim_net_fail(readers->net, "requested version %lu, got %lu",
                         (unsigned long)read->requested, (unsigned long)point->version);
        break;
    case READ_AS_OF:
        sim_check_as_of(readers->check, point->table, read->requested, point->version);
        break;
    case READ_FOLLOW:
        sim_check_versions(readers->check, point);
        break;
    case READ_KINDS:
        TG_NOT_REACHED();
    }
}

/* Only the last table is ever dropped, which makes it uncertain whose version has expired. */
static void check_expired(const struct read *read)
{
    struct sim_readers *readers = read->readers;
    version_t version = read->kind == READ_AS_OF
                            ? sim_check_version_at(readers->check, read->table, read->requested)
                            : read->requested;
    readers->net->result->expired_reads++;
    if (read->kind == READ_NEWEST || read->kind == READ_SAVED ||
        (read->table != 0 && read->number < SIM_TABLES - 1 &&
         sim_check_fate(readers->check, read->table, version, read->kind == READ_FOLLOW) ==
             SIM_READABLE))
        sim_net_fail(readers->net, "t%u: retained version %lu was refused as expired", read->number,
                     version);
    if (read->kind == READ_FOLLOW)
        readers->consumers[read->number].expired = true;
}

/* A read on a participant that is down goes on without a pin, which exercises the replicas' checks. */
static bool pin(struct read *read)
{
    struct sim_participant *host = read->host;
    if (host->epoch == 0)
        return true;
    if (host->net->options->mutant == MUTANT_IGNORES_EPOCH)
        read->point.read_epoch = UINT64_MAX;
    read->incarnation = host->process.incarnation;
    return read_pins_acquire(&host->core.pins, &read->point,
                             read->kind == READ_FOLLOW || read->include_deleted, &read->pin);
}

static void read_tablets(void *data)
{
    struct read *read = data;
    if (read->point.ttl_us == ROW_TTL_TIME_UNKNOWN && read->kind != READ_FOLLOW) {
        read->readers->net->result->refused_reads++;
        read_free(read);
        return;
    }
    if (!pin(read)) {
        read->readers->net->result->stale_points++;
        read_free(read);
        return;
    }
    sim_check_point_tablets(read->readers->check, &read->point, read->kind == READ_FOLLOW);
    read->left = read->point.tablet_count;
    if (read->left == 0) {
        read_end(read);
        return;
    }
    struct sim_query query = {.table = read->point.table,
                              .version = read->point.version,
                              .changes = read->kind == READ_FOLLOW,
                              .after = read->point.after};
    for (uint32_t i = 0; i < read->point.tablet_count; i++)
        tablet_read_start(read->readers, read, &read->point.schema, &read->point.hidden,
                          &read->point.tablets[i], query);
}

/* ---- reused and shared points, from the participant's resolver ---- */

static void on_point(void *data, int err, struct slice header);
static void resolve(void *data);

/* The leader that granted the lease must still give the same response. A later leader does not know of
 * the lease; the point is then no worse than one from a follower that lags. */
static void check_lease(const struct read *read, const struct msg_read_point_reply *cached)
{
    for (unsigned i = 0; i < SIM_COORDINATORS; i++) {
        if (!sim_coordinator_granted(read->readers->coordinators[i], cached->lease))
            continue;
        const struct state *state = sim_coordinator_state(read->readers->coordinators[i]);
        struct msg_read_point_reply now;
        struct tg_errmsg msg = {0};
        msg_read_point_reply_init(&now);
        struct time_lookup times = {
            .cache = sim_coordinator_dispatch(read->readers->coordinators[i])->times.cache};
        int err =
            catalog_read_point(state, &times, &read->request, state->timestamp_us, &now, &msg);
        /* A lease cannot foresee that the clock will be set back. */
        const bool is_misdated = state->clock_spans.count > 0 &&
                                 (err == TG_REFUSED || now.ttl_us == ROW_TTL_TIME_UNKNOWN);
        if (times.missed == NULL && !is_misdated &&
            (err != 0 || now.table != cached->table || now.version != cached->version ||
             now.ttl_us != cached->ttl_us || now.read_epoch != cached->read_epoch))
            sim_net_fail(read->readers->net,
                         "version %lu of table %lu (read epoch %lu) is leased, but the leader now "
                         "resolves version %lu of table %lu (read epoch %lu): %s",
                         cached->version, cached->table, cached->read_epoch, now.version, now.table,
                         now.read_epoch, tg_err_name(err));
        msg_read_point_reply_close(&now);
    }
}

static void after_resolver(void *data)
{
    struct read *read = data;
    struct buf response = read->response;
    buf_init(&read->response);
    on_point(read, read->err, buf_slice(&response));
    buf_close(&response);
}

/* The read continues outside the participant, so that it outlives a crash. */
static void leave_resolver(struct read *read, int err)
{
    DL_DELETE(read->readers->resolving, read);
    read->err = err;
    sim_world_after(&read->readers->net->world, 0, after_resolver, read, NULL);
}

static void on_resolved(void *data, int err, const struct tg_errmsg *message,
                        const struct resolved_point *resolved)
{
    struct read *read = data;
    struct msg_read_point_reply point = resolved->point;
    (void)message;
    msg_read_point_reply_encode(&point, &read->response);
    read->readers->net->result->shared_points +=
        resolved->shared != NULL && read->kind == READ_NEWEST;
    if (resolved->shared != NULL)
        point_cache_release(resolved->shared);
    else
        msg_read_point_reply_close(&point);
    leave_resolver(read, err);
}

static void use_resolver(struct loop_call *call)
{
    struct read *read = call->data;
    struct resolved_point found = {0};
    found.shared = point_resolver_find(read->host->resolver, &read->request, &found.point);
    if (found.shared == NULL) {
        point_resolver_ask(read->host->resolver, &read->request, true, on_resolved, read);
        return;
    }
    check_lease(read, &found.point);
    read->readers->net->result->leased_points++;
    read->readers->net->result->leased_reads += !read->only_point;
    on_resolved(read, 0, TG_ERRMSG(""), &found);
}

static void enter_resolver(struct read *read)
{
    read->incarnation = read->host->process.incarnation;
    read->on_loop = (struct loop_call){.run = use_resolver, .data = read};
    DL_APPEND(read->readers->resolving, read);
    loop_post(read->host->core.env.loop, &read->on_loop);
}

static void end_reads_of_dead_hosts(struct sim_readers *readers)
{
    struct read *read, *next;
    DL_FOREACH_SAFE(readers->resolving, read, next)
    if (!read->host->up || read->host->process.incarnation != read->incarnation)
        leave_resolver(read, TG_CLOSED);
}

static bool uses_resolver(const struct read *read)
{
    return read->readers->net->options->read_leases &&
           (read->kind == READ_NEWEST || read->kind == READ_OLD || read->kind == READ_AS_OF);
}

/* Asks for the same version again, or for a nearby time. Few of these reads go on to the rows. */
static void repeat(const struct read *read)
{
    struct sim_world *world = &read->readers->net->world;
    struct read *next = tg_must_malloc(sizeof *next);
    *next = *read;
    msg_read_point_reply_init(&next->point);
    next->repeats--;
    next->only_point = !sim_world_chance(world, 30);
    if (next->kind == READ_AS_OF)
        next->requested += sim_world_below(world, REPEAT_SPREAD_US) - REPEAT_SPREAD_US / 2;
    next->request.bound.value = next->requested;
    read->readers->in_flight++;
    sim_world_after(world, sim_world_below(world, REPEAT_US_MAX), resolve, next, free);
}

/* ---- starting reads ---- */

static void on_point(void *data, int err, struct slice header)
{
    struct read *read = data;
    struct sim_readers *readers = read->readers;
    if (err == TG_EXPIRED && readers->net->options->mutant != MUTANT_READS_LAST_ACKED)
        check_expired(read);
    if (err != 0) {
        read->refused = true;
        read_end(read);
        return;
    }
    TG_CHECK(msg_read_point_reply_decode(header, &read->point) == 0);
    if (read->kind == READ_FOLLOW && readers->consumers[read->number].table != read->point.table) {
        /* The table was recreated; the next read starts from version 0. */
        readers->consumers[read->number] =
            (struct consumer){.table = read->point.table, .busy = true};
        read_free(read);
        return;
    }
    check_point(read);
    if (read->repeats > 0 && read->kind != READ_NEWEST && !readers->net->settling)
        repeat(read);
    if (read->only_point)
        read_free(read);
    else if (readers->net->options->mutant == MUTANT_IGNORES_EPOCH && !readers->net->settling)
        /* That mutant shows only if a version is released while a read waits to pin it. */
        sim_world_after(&readers->net->world, STALL_US_MAX, read_tablets, read, NULL);
    else
        maybe_stall(readers->net, read_tablets, read);
}

static void resolve(void *data)
{
    struct read *read = data;
    struct sim_readers *readers = read->readers;
    const struct table *table = sim_check_find_table(readers->check, read->number);
    struct buf header = BUF_INIT;
    read->table = table == NULL ? 0 : table->id;
    read->begun_us = readers->net->world.now_us;
    read->epoch = sim_check_read_epoch(readers->check);
    read->request.read_epoch = read_pins_epoch(&read->host->core.pins);
    sim_check_floors(readers->check, &read->floors);
    /* Reads of the latest version overlap, so that they share requests. */
    if (read->repeats > 0 && read->kind == READ_NEWEST && !readers->net->settling)
        repeat(read);
    if (uses_resolver(read) && read->host->up) {
        enter_resolver(read);
        return;
    }
    msg_read_point_encode(&read->request, &header);
    sim_call_start(readers->net, readers->coordinators, read->from, MSG_READ_POINT, &header,
                   on_point, read);
}

static bool fill_message(struct read *read, struct msg_read_point *message)
{
    struct sim_readers *readers = read->readers;
    struct sim_world *world = &readers->net->world;
    struct consumer *consumer = &readers->consumers[read->number];
    const struct table *table = sim_check_find_table(readers->check, read->number);
    if (read->kind == READ_SAVED && (table == NULL || table->retention.savepoint_count == 0))
        read->kind = READ_OLD;
    snprintf(message->db, sizeof message->db, "db");
    snprintf(message->table, sizeof message->table, "t%u", read->number);
    switch (read->kind) {
    case READ_OLD:
        read->requested = sim_check_pick_version(readers->check, table == NULL ? 0 : table->id);
        message->bound = (struct read_bound){.at = READ_VERSION, .value = read->requested};
        break;
    case READ_SAVED: {
        const struct savepoint *savepoint =
            &table->retention.savepoints[sim_world_below(world, table->retention.savepoint_count)];
        read->requested = savepoint->version;
        message->bound.at = READ_SAVEPOINT;
        memcpy(message->bound.savepoint, savepoint->name, sizeof savepoint->name);
        break;
    }
    case READ_AS_OF:
        read->requested = (uint64_t)SIM_CLOCK_EPOCH_S * 1000000 + world->now_us +
                          TIME_SPREAD_US / 8 - sim_world_below(world, TIME_SPREAD_US);
        message->bound = (struct read_bound){.at = READ_TIME, .value = read->requested};
        if (readers->net->options->mutant == MUTANT_AS_OF_NOW)
            message->bound.at = READ_LATEST;
        break;
    case READ_FOLLOW:
        if (consumer->busy)
            return false;
        consumer->busy = true;
        message->with_changes = true;
        read->requested = (uint64_t)((int64_t)consumer->cursor + consumer->skew);
        message->after = (struct read_bound){.at = consumer->expired ? READ_EARLIEST : READ_VERSION,
                                             .value = read->requested};
        break;
    default:
        if (readers->net->options->mutant == MUTANT_READS_LAST_ACKED && consumer->table != 0 &&
            sim_world_chance(world, 300))
            message->bound = (struct read_bound){
                .at = READ_VERSION,
                .value = sim_check_last_acknowledged(readers->check, consumer->table)};
        message->local = readers->net->options->mutant == MUTANT_STALE_READ_POINT;
        break;
    }
    return true;
}

static void read_begin(struct sim_readers *readers, enum sim_read_kind kind, unsigned number)
{
    struct sim_world *world = &readers->net->world;
    struct read *read = calloc(1, sizeof *read);
    TG_CHECK(read != NULL);
    read->readers = readers;
    read->kind = kind;
    read->number = number;
    read->host = &readers->participants[sim_world_below(world, readers->net->participant_count)];
    read->from = sim_node(read->host->node - 1);
    read->include_deleted = sim_world_chance(world, 250);
    msg_read_point_reply_init(&read->point);
    if (!fill_message(read, &read->request)) {
        free(read);
        return;
    }
    if (uses_resolver(read)) {
        read->request.wants_lease = read->kind != READ_NEWEST;
        read->repeats = (unsigned)sim_world_below(world, REPEATS_MAX);
    }
    readers->in_flight++;
    resolve(read);
}

static void on_diff_point(void *data, int err, struct slice header)
{
    struct sim_readers *readers = data;
    uint64_t host = sim_world_below(&readers->net->world, readers->net->layout.participants);
    readers->in_flight--;
    if (err == 0)
        sim_diff_start(readers->check, &readers->participants[host], header);
}

static void diff_begin(struct sim_readers *readers, unsigned number)
{
    struct msg_read_point message = {.db = "db", .with_changes = true, .after.at = READ_EARLIEST};
    struct buf header = BUF_INIT;
    snprintf(message.table, sizeof message.table, "t%u", number);
    msg_read_point_encode(&message, &header);
    readers->in_flight++;
    sim_call_start(readers->net, readers->coordinators, SIM_CLIENT, MSG_READ_POINT, &header,
                   on_diff_point, readers);
}

void sim_readers_read(struct sim_readers *readers)
{
    struct sim_world *world = &readers->net->world;
    unsigned number = (unsigned)sim_world_below(world, SIM_TABLES);
    read_begin(readers, (enum sim_read_kind)sim_world_below(world, READ_KINDS), number);
    if (sim_world_chance(world, 400))
        diff_begin(readers, number);
}

/* ---- statements ---- */

enum { RECYCLED_US_MAX = 2500 * 1000 /* exceeds the shortest period of the recycle bin */ };

struct sim_statement {
    struct sim_readers *readers;
    bool create;    /* follows a DROP */
    bool recycled;  /* a RECOVER or PURGE comes before that */
    bool partition; /* about p1 of t0 instead of the last table */
};

static void on_statement(void *data, int err, struct slice header);

static void create_again(struct sim_statement *statement)
{
    struct sim_readers *readers = statement->readers;
    struct buf text = BUF_INIT;
    statement->create = false;
    if (statement->partition)
        buf_append_str(&text,
                       "ALTER TABLE t0 ADD PARTITION IF NOT EXISTS p1 VALUES IN " SIM_P1_KEYS);
    else
        sim_setup_create_text(readers->net, SIM_TABLES - 1, &text);
    sim_setup_statement(readers->net, readers->coordinators, &text, on_statement, statement);
}

static void recover_or_purge(void *data)
{
    struct sim_statement *statement = data;
    struct sim_net *net = statement->readers->net;
    struct buf text = BUF_INIT;
    buf_append_str(&text,
                   sim_net_purges(net) && sim_world_chance(&net->world, 300) ? "PURGE" : "RECOVER");
    if (statement->partition)
        buf_append_str(&text, " PARTITION p1 FROM t0");
    else
        buf_printf(&text, " TABLE t%d", SIM_TABLES - 1);
    sim_setup_statement(net, statement->readers->coordinators, &text, on_statement, statement);
}

static void on_statement(void *data, int err, struct slice header)
{
    struct sim_statement *statement = data;
    struct sim_world *world = &statement->readers->net->world;
    (void)header;
    sim_world_trace(world, "statement ended err=%d", err);
    if (statement->recycled) {
        statement->recycled = false;
        sim_world_after(world, sim_world_below(world, RECYCLED_US_MAX) >> sim_world_below(world, 4),
                        recover_or_purge, statement, free);
        return;
    }
    if (statement->create) {
        create_again(statement);
        return;
    }
    statement->readers->in_flight--;
    free(statement);
}

void sim_readers_statement(struct sim_readers *readers)
{
    struct sim_world *world = &readers->net->world;
    struct sim_statement *statement = calloc(1, sizeof *statement);
    struct buf text = BUF_INIT;
    TG_CHECK(statement != NULL);
    statement->readers = readers;
    const bool has_bin = sim_recycle_s(readers->net->options->seed) > 0;
    statement->create = sim_world_chance(world, has_bin ? 650 : 400);
    statement->recycled = statement->create && has_bin && sim_world_chance(world, 800);
    statement->partition = sim_setup_has_partitions(readers->net) &&
                           readers->net->result->statements < SIM_TABLETS_MAX / 2 - SIM_BUCKETS &&
                           sim_world_chance(world, 700);
    if (statement->partition && statement->create)
        buf_append_str(&text, "ALTER TABLE t0 DROP PARTITION p1");
    else if (statement->partition)
        buf_printf(&text, "TRUNCATE TABLE t0 PARTITION p%u", (unsigned)sim_world_below(world, 2));
    else if (statement->create)
        buf_printf(&text, "DROP TABLE IF EXISTS t%d FORCE", SIM_TABLES - 1);
    else
        buf_printf(&text, "TRUNCATE TABLE t%u", (unsigned)sim_world_below(world, SIM_TABLES));
    readers->in_flight++;
    readers->net->result->statements++;
    sim_setup_statement(readers->net, readers->coordinators, &text, on_statement, statement);
}

void sim_readers_alter(struct sim_readers *readers)
{
    struct sim_world *world = &readers->net->world;
    unsigned number = sim_net_pick_table(readers->net);
    const struct table *table = sim_check_find_table(readers->check, number);
    struct buf text = BUF_INIT;
    if (table == NULL)
        return;
    uint32_t width = sim_content_extra(&table->schema).width;
    buf_printf(&text, "ALTER TABLE t%u ", number);
    if (width == 0)
        buf_printf(&text, "ADD COLUMN extra SMALLINT %s DEFAULT %d",
                   table->schema.key_model == KEY_AGGREGATE ? "REPLACE" : "", SIM_EXTRA_DEFAULT);
    else if (width == sizeof(int64_t) || sim_world_chance(world, 200))
        buf_append_str(&text, "DROP COLUMN extra");
    else
        buf_printf(&text, "MODIFY COLUMN extra %s", width == sizeof(int16_t) ? "INT" : "BIGINT");
    struct sim_statement *statement = tg_must_calloc(1, sizeof *statement);
    statement->readers = readers;
    readers->in_flight++;
    sim_setup_statement(readers->net, readers->coordinators, &text, on_statement, statement);
}

/* ---- final reads ---- */

static void read_replicas(struct sim_readers *readers, const struct tablet *tablet,
                          version_t version, bool changes)
{
    const struct table *table = tablet->table;
    struct sim_query query = {.table = table->id,
                              .version = version,
                              .changes = changes,
                              .after = MIN(version, table->retention.horizon),
                              .with_filler = version == table->visible};
    struct read_point_tablet replica = {.tablet = tablet->id,
                                        .required_version =
                                            tablet_required_version(tablet, version),
                                        .loss_generation = tablet->loss_generation,
                                        .clustered = tablet_partition(tablet)->clustering.mark,
                                        .replica_count = 1};
    /* A version's hidden loads are defined only for its own partitions, so check all stored rows of others. */
    static const struct hidden_loads none;
    const struct hidden_loads *hidden = partition_is_dropped_at(tablet_partition(tablet), version)
                                            ? &none
                                            : &table->retention.hidden;
    struct schema schema;
    TG_CHECK(table_schema_between(table, changes ? query.after : version, version, &schema, NULL) ==
             0);
    for (unsigned i = 0; i < tablet->replica_count; i++)
        if ((replica.replicas[0] = tablet->replicas[i].node) != 0)
            tablet_read_start(readers, NULL, &schema, hidden, &replica, query);
    schema_close(&schema);
}

static void finish_tablet(struct sim_readers *readers, const struct table *table,
                          const struct tablet *tablet)
{
    read_replicas(readers, tablet, table->visible, true);
    for (version_t version = 0; version <= table->visible; version++)
        if (readers->strict ||
            (table->retention.horizon > 0 && retention_keeps(&table->retention.issued, version)))
            read_replicas(readers, tablet, version, false);
}

void sim_readers_finish(struct sim_readers *readers, bool strict)
{
    readers->strict = strict;
    const struct state *state =
        sim_coordinator_state(sim_coordinator_newest(readers->coordinators));
    for (const struct table *table = state->catalog.tables; table != NULL; table = table->hh.next)
        for (uint32_t bucket = 0; bucket < table->tablet_count && table->db != SYSTEM_DB_ID;
             bucket++)
            finish_tablet(readers, table, table->tablets[bucket]);
    for (unsigned number = 0; strict && number < SIM_TABLES; number++) {
        read_begin(readers, READ_FOLLOW, number);
        read_begin(readers, READ_NEWEST, number);
    }
}

uint32_t sim_readers_in_flight(struct sim_readers *readers)
{
    end_reads_of_dead_hosts(readers);
    return readers->in_flight;
}

struct sim_readers *sim_readers_open(struct sim_net *net, struct sim_coordinator **coordinators,
                                     struct sim_participant *participants, struct sim_check *check)
{
    struct sim_readers *readers = calloc(1, sizeof *readers);
    TG_CHECK(readers != NULL);
    readers->net = net;
    readers->coordinators = coordinators;
    readers->participants = participants;
    readers->check = check;
    return readers;
}

void sim_readers_close(struct sim_readers *readers)
{
    free(readers);
}
