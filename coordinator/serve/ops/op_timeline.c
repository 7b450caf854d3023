/* SPDX-License-Identifier: Apache-2.0 */
/* The timeline of a table or database: its incomplete instants by descending request time, then its
 * completed instants by descending completion time. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/time_text.h"
#include "coordinator/leader/archive/timeline_scan.h"
#include "coordinator/machine/state/archive_expiry.h"
#include "coordinator/machine/state/file_list.h"
#include "coordinator/machine/state/txn_access.h"
#include "coordinator/machine/state/undo_history.h"
#include "coordinator/serve/ops/op_call.h"
#include "sql/expr/like.h"

enum {
    TIMELINE_KEY_BYTES = 24,
    TIMELINE_SCAN_MS = 3000, /* a longer search responds with what it has, and a cursor */
    TIMELINE_DATA_MAX = QUERY_DATA_MAX - 128 * 1024 /* leaves room for any one instant */
};

/* Where a response starts: at the newest instant of this part that is not later than `us`. */
enum { PART_INCOMPLETE = 'i', PART_COMPLETED = 'c' };
struct position {
    char part;
    uint64_t us;
};

struct filter {
    uint64_t from_us;
    uint64_t to_us;
    const char *action, *state, *label; /* "" = all; label is a LIKE pattern */
    version_t version;                  /* only the transaction that created it; 0 = all */
    uint64_t limit;
    struct position cursor;
};

/* What is shown of an instant. */
struct view {
    table_id table;   /* only its entry, unless 0 */
    uint64_t entries; /* else these, by index */
    bool reason;
};

struct listing {
    struct op_call *call;
    struct filter filter;
    db_id db;
    table_id table; /* 0 for a database */
    uint64_t count;
    bool is_sql;
    struct result result; /* for HTTP, its bytes are the JSON that `out` writes */
    struct json_writer out;
    struct timeline_scan scan;
};

/* ---- Filter ---- */

static int read_filter(const struct op_call *call, struct filter *filter, struct tg_errmsg *msg)
{
    const struct op_value *cursor = op_call_arg(call, "cursor");

    *filter = (struct filter){.from_us = op_call_arg(call, "from")->number,
                              .to_us = op_call_arg(call, "to")->number,
                              .action = op_call_arg(call, "action")->text,
                              .state = op_call_arg(call, "state")->text,
                              .label = op_call_arg(call, "label")->text,
                              .version = op_call_arg(call, "version")->number,
                              .limit = op_call_arg(call, "limit")->number,
                              .cursor = {PART_INCOMPLETE, UINT64_MAX}};
    if (filter->version != 0 && call->table[0] == '\0')
        return tg_fail(msg, TG_INVALID, "parameter version needs the timeline of a table");
    if (!cursor->given)
        return 0;
    filter->cursor.part = cursor->text[0];
    if ((cursor->text[0] != PART_INCOMPLETE && cursor->text[0] != PART_COMPLETED) ||
        time_text_parse(cursor->text + 1, &filter->cursor.us, msg) != 0)
        return tg_fail(msg, TG_INVALID, "invalid cursor '%s'; pass the %s of a response",
                       cursor->text, call->args.syntax == OP_SQL ? "NextCursor" : "next_cursor");
    return 0;
}

static bool is_wanted(const char *wanted, const char *name)
{
    return wanted[0] == '\0' || strcmp(wanted, name) == 0;
}

static bool filter_matches(const struct filter *filter, const struct instant *instant)
{
    uint64_t at = instant->completed_us != 0 ? instant->completed_us : instant->requested_us;

    return at >= filter->from_us && at <= filter->to_us &&
           is_wanted(filter->action, instant_action_name(instant->action)) &&
           is_wanted(filter->state, instant_state_name(instant->state)) &&
           (filter->label[0] == '\0' ||
            (instant->label[0] != '\0' && like_matches(filter->label, instant->label, false)));
}

/* ---- Output ---- */

static void print_uint_or_null(struct json_writer *out, const char *name, uint64_t value)
{
    json_writer_key(out, name);
    if (value != 0)
        json_writer_uint(out, value);
    else
        json_writer_null(out);
}

static void print_str_or_null(struct json_writer *out, const char *name, const char *text)
{
    json_writer_key(out, name);
    if (text[0] != '\0')
        json_writer_str(out, text);
    else
        json_writer_null(out);
}

static void print_time(struct json_writer *out, const char *name, uint64_t us)
{
    char text[TIME_TEXT_SIZE] = "";
    char key[TIMELINE_KEY_BYTES];

    snprintf(key, sizeof key, "%s_us", name);
    print_uint_or_null(out, key, us);
    if (us != 0)
        time_text_print(us, text);
    print_str_or_null(out, name, text);
}

static void print_partitions(const struct instant *instant, const struct instant_table *entry,
                             struct json_writer *out)
{
    static const char *const changes[] = {[PARTITION_WRITTEN] = "written",
                                          [PARTITION_REPLACED] = "replaced",
                                          [PARTITION_DROPPED] = "dropped"};

    json_member_uint(out, "partition_count", entry->partitions);
    json_member_array(out, "partitions");
    for (uint32_t i = 0; i < instant->partition_count; i++) {
        const struct instant_partition *partition = &instant->partitions[i];

        if (partition->table_index != entry - instant->tables)
            continue;
        json_writer_object(out);
        json_member_str(out, "name", partition->name);
        json_member_str(out, "change", changes[partition->change]);
        json_member_uint(out, "rows", partition->rows);
        json_member_uint(out, "bytes", partition->bytes);
        json_member_uint(out, "rowsets", partition->rowsets);
        json_writer_object_end(out);
    }
    json_writer_array_end(out);
}

static void print_fate(const struct table *table, version_t version, struct json_writer *out)
{
    const enum undo_status status =
        version <= table->visible ? undo_history_status(table, version, version, table->visible)
                                  : UNDO_NONE;

    if (table_version_is_lost(table, version))
        json_member_bool(out, "lost", true);
    if (status == UNDO_REVERTED || status == UNDO_RESTORED)
        json_member_str(out, "undone", status == UNDO_REVERTED ? "reverted" : "restored");
}

/* table is NULL if it has been dropped. */
static void print_entry(const struct table *table, const struct instant *instant,
                        const struct instant_table *entry, struct json_writer *out)
{
    print_uint_or_null(out, "version", entry->version);
    if (table != NULL && instant->txn != 0 && entry->version != 0)
        print_fate(table, entry->version, out);
    json_member_uint(out, "rows", entry->rows);
    if (instant->txn == 0)
        return;
    json_member_uint(out, "bytes", entry->bytes);
    json_member_uint(out, "input_bytes", entry->input_bytes);
    json_member_uint(out, "rowsets", entry->rowsets);
    if (entry->partitions > 0)
        print_partitions(instant, entry, out);
}

static void print_entries(const struct state *state, const struct instant *instant,
                          uint64_t entries, struct json_writer *out)
{
    uint64_t rows = 0;

    json_member_array(out, "tables");
    for (uint32_t i = 0; i < instant->table_count; i++) {
        const struct table *table = catalog_table_by_id(&state->catalog, instant->tables[i].table);

        if ((entries >> i & 1) == 0)
            continue;
        json_writer_object(out);
        json_member_str(out, "table", table != NULL ? table->name : "");
        print_entry(table, instant, &instant->tables[i], out);
        json_writer_object_end(out);
        rows += instant->tables[i].rows;
    }
    json_writer_array_end(out);
    json_member_uint(out, "rows", rows);
    if (instant->tables_left_off > 0)
        json_member_uint(out, "tables_left_off", instant->tables_left_off);
}

static void print_instant(const struct state *state, const struct instant *instant,
                          struct view view, struct json_writer *out)
{
    json_writer_object(out);
    print_uint_or_null(out, "txn", instant->txn);
    json_member_str(out, "action", instant_action_name(instant->action));
    json_member_str(out, "state", instant_state_name(instant->state));
    print_time(out, "requested", instant->requested_us);
    print_time(out, "completed", instant->completed_us);
    if (view.table == 0)
        print_entries(state, instant, view.entries, out);
    else
        print_entry(catalog_table_by_id(&state->catalog, view.table), instant,
                    instant_find_table(instant, view.table), out);
    if (instant->action == INSTANT_RESTORE)
        json_member_uint(out, "restored_version", instant->tables[0].parent);
    if (instant->action == INSTANT_REVERT)
        json_member_uint(out, "reverted_version", instant->tables[0].parent);
    print_str_or_null(out, "label", instant->label);
    print_str_or_null(out, "user", instant->user);
    if (instant->comment[0] != '\0')
        json_member_str(out, "comment", instant->comment);
    if (instant->txn != 0) {
        json_member_str(out, "transaction_state",
                        txn_state_name((enum txn_state)instant->txn_state));
    } else {
        json_member_bool(out, "automatic", instant->automatic);
        json_member_object(out, "statistics");
#define PRINT_STAT(type, name) json_member_uint(out, #name, instant->stats.name);
        INSTANT_STATS_FIELDS(PRINT_STAT)
        json_writer_object_end(out);
    }
    if (view.reason && instant->reason[0] != '\0')
        json_member_str(out, "reason", instant->reason);
    json_writer_object_end(out);
}

void op_print_instant(const struct state *state, const struct instant *instant,
                      const struct table *table, struct buf *json)
{
    struct json_writer out;

    json_writer_init(&out, json, 0);
    print_instant(state, instant, (struct view){.table = table->id, .reason = true}, &out);
}

/* Leaves out NextCursor, which is known only with the next row or at the end. */
static void append_row(const struct instant *instant, struct view view, struct result *out)
{
    const struct instant_table *entry = instant_find_table(instant, view.table);

    result_uint_or_null(out, entry->version);
    result_text(out, instant_action_name(instant->action));
    result_text(out, instant_state_name(instant->state));
    result_time(out, instant->requested_us);
    result_time(out, instant->completed_us);
    result_uint_or_null(out, instant->txn);
    result_text_or_null(out, instant->label);
    result_text_or_null(out, instant->user);
    result_uint(out, entry->rows);
    result_uint_if(out, instant->txn != 0, entry->bytes);
    result_text_or_null(out, view.reason ? instant->reason : "");
}

static void begin_response(struct listing *listing, const struct table *table)
{
    struct json_writer *out = &listing->out;

    json_writer_init(out, &listing->result.bytes, 0);
    json_writer_object(out);
    if (table != NULL) {
        json_member_uint(out, "table_id", table->id);
        json_member_uint(out, "version", table->visible);
        json_member_uint(out, "committed", table->committed);
        print_time(out, "created", table->created_us);
        if (table->is_from_backup)
            json_member_bool(out, "from_backup", true);
        if (file_list_has_unlisted_rows(table))
            json_member_bool(out, "has_unlisted_rows", true);
        if (file_list_may_have_copied_rows(table))
            json_member_bool(out, "may_have_copied_rows", true);
    }
    print_time(out, "closed", op_state(listing->call)->timestamp_us);
    if (op_state(listing->call)->timeline.expired_us != 0)
        print_time(out, "expired", op_state(listing->call)->timeline.expired_us);
    json_member_array(out, "instants");
}

/* Versions complete in order, so this also ends the scan once it has reached the wanted one. */
static bool seek_version(struct listing *listing, const struct instant *instant)
{
    version_t version =
        instant->txn != 0 ? instant_find_table(instant, listing->table)->version : 0;

    if (version != 0 && version <= listing->filter.version)
        listing->scan.from_us = instant->completed_us;
    return version == listing->filter.version;
}

static bool is_own(const struct listing *listing, const struct instant *instant)
{
    return users_is_owner(&op_state(listing->call)->users, listing->call->user, instant->user,
                          instant->requested_us);
}

/* Bit i is set if the user has any of the privileges on the instant's i-th table. */
static uint64_t allowed_tables(const struct listing *listing, const struct instant *instant,
                               uint32_t any_of)
{
    const struct op_call *call = listing->call;
    uint64_t allowed = 0;

    _Static_assert(INSTANT_TABLES_MAX <= 64, "a set of tables must fit");
    for (uint32_t i = 0; i < instant->table_count; i++)
        if (state_allows(op_state(call), call->user, any_of, listing->db, instant->tables[i].table))
            allowed |= UINT64_C(1) << i;
    return allowed;
}

/* Returns false if the user may see nothing of the instant. */
static bool choose_view(const struct listing *listing, const struct instant *instant,
                        struct view *view)
{
    const struct op_call *call = listing->call;

    view->table = listing->table;
    view->entries = allowed_tables(listing, instant, PRIV_ALL);
    /* The reason for a rollback may quote rows. */
    view->reason = instant->action != INSTANT_ROLLBACK || is_own(listing, instant) ||
                   __builtin_popcountll(allowed_tables(listing, instant, PRIV_SELECT)) ==
                       (int)(instant->table_count + instant->tables_left_off);
    if (instant->table_count > 0)
        return view->entries != 0;
    return is_own(listing, instant) ||
           state_allows(op_state(call), call->user, PRIV_ALL, listing->db, 0);
}

/* Returns false if the instant belongs to the next response. */
static bool add_instant(void *data, const struct instant *instant)
{
    struct listing *listing = data;

    if (listing->filter.version != 0 && !seek_version(listing, instant))
        return true;
    struct view view;
    if (instant->state == INSTANT_COMPLETED &&
        archive_instant_has_expired(op_state(listing->call), instant))
        return true;
    if (!filter_matches(&listing->filter, instant) || !choose_view(listing, instant, &view))
        return true;
    /* Rows need room to grow when they are printed as JSON. */
    if (listing->count == listing->filter.limit ||
        listing->result.bytes.len > TIMELINE_DATA_MAX / (listing->is_sql ? 2u : 1u))
        return false;
    if (listing->is_sql && listing->count > 0)
        result_null(&listing->result);
    if (listing->is_sql)
        append_row(instant, view, &listing->result);
    else
        print_instant(op_state(listing->call), instant, view, &listing->out);
    listing->count++;
    return true;
}

/* next.us is 0 if nothing is left. */
static void end_response(struct listing *listing, struct position next)
{
    char cursor[TIMELINE_KEY_BYTES] = "";
    struct tg_errmsg msg;

    if (next.us != 0)
        snprintf(cursor, sizeof cursor, "%c%" PRIu64, next.part, next.us);
    if (!listing->is_sql) {
        json_writer_array_end(&listing->out);
        json_member_bool(&listing->out, "left_off", next.us != 0);
        if (next.us != 0)
            json_member_str(&listing->out, "next_cursor", cursor);
        json_writer_object_end(&listing->out);
        op_respond(listing->call, &listing->result.bytes);
    } else if (next.us != 0 &&
               op_check_truncation(listing->call, listing->count, "SINCE", &msg) != 0) {
        op_fail(listing->call, TG_TOO_LARGE, &msg);
    } else if (listing->count == 0 && next.us != 0) {
        /* No row could carry the cursor, and an empty result would claim that nothing matches. */
        tg_fail(&msg, TG_LIMIT,
                "the search found no instant within its time limit; continue it with CURSOR '%s'",
                cursor);
        op_fail(listing->call, TG_LIMIT, &msg);
    } else {
        if (listing->count > 0)
            result_text_or_null(&listing->result, cursor);
        op_respond_result(listing->call, &listing->result);
    }
    buf_close(&listing->result.bytes);
    free(listing);
}

/* ---- Incomplete instants ---- */

/* A transaction or a requested action. */
struct incomplete {
    uint64_t requested_us;
    const struct txn *txn;
    uint32_t first_table; /* of txn, for instant_of_txn */
    const struct instant *action;
};

static void collect_txns(const struct txn_list *list, db_id db, table_id table, struct buf *found)
{
    for (const struct txn *txn = list->first; txn != NULL; txn = txn->next) {
        struct incomplete item = {.requested_us = txn->begin_us, .txn = txn};
        bool wanted = table == 0 && txn->db == db;

        for (uint32_t i = 0; !wanted && i < txn->table_count; i++) {
            wanted = txn->tables[i].table == table;
            item.first_table = i - i % INSTANT_TABLES_MAX;
        }
        if (wanted && txn->state != TXN_VISIBLE)
            buf_append(found, &item, sizeof item);
    }
}

static void collect_actions(const struct state *state, table_id table, struct buf *found)
{
    const struct timeline_log *log = timeline_log(&state->timeline, timeline_of_table(table));

    for (uint32_t i = 0; log != NULL && i < log->pending_count; i++) {
        struct incomplete item = {.requested_us = log->pending[i]->requested_us,
                                  .action = log->pending[i]};

        buf_append(found, &item, sizeof item);
    }
}

static int newest_first(const void *a, const void *b)
{
    uint64_t x = ((const struct incomplete *)a)->requested_us;
    uint64_t y = ((const struct incomplete *)b)->requested_us;

    return (x < y) - (x > y);
}

/* Returns the request time of the first instant that did not fit, or 0. */
static uint64_t add_incomplete(struct listing *listing, const struct database *db)
{
    const struct state *state = op_state(listing->call);
    struct buf found = BUF_INIT;
    uint64_t next_us = 0;

    collect_txns(&state->txns.open, db->id, listing->table, &found);
    collect_txns(&state->txns.publishing, db->id, listing->table, &found);
    if (listing->table != 0)
        collect_actions(state, listing->table, &found);
    else
        for (const struct table *table = db->tables; table != NULL; table = table->hh_name.next)
            collect_actions(state, table->id, &found);
    TG_CHECK_MEMORY(found.err == 0);

    struct incomplete *items = (void *)found.data;
    size_t count = found.len / sizeof *items;
    if (count > 0)
        qsort(items, count, sizeof *items, newest_first);
    for (size_t i = 0; i < count && next_us == 0; i++) {
        struct instant instant;

        if (items[i].requested_us > listing->filter.cursor.us)
            continue;
        if (items[i].txn != NULL)
            instant_of_txn(&op_state(listing->call)->catalog, items[i].txn, items[i].first_table,
                           &instant);
        else
            instant = *items[i].action;
        if (!add_instant(listing, &instant))
            next_us = instant.requested_us;
    }
    buf_close(&found);
    return next_us;
}

/* ---- Completed instants ---- */

static void on_scanned(void *data, int err, const char *error)
{
    struct listing *listing = data;

    if (err == 0) {
        end_response(listing, (struct position){PART_COMPLETED, listing->scan.to_us});
        return;
    }
    op_fail(listing->call, err, TG_ERRMSG(error));
    buf_close(&listing->result.bytes);
    free(listing);
}

static void add_completed(struct listing *listing, db_id db)
{
    const struct op_call *call = listing->call;
    const struct filter *filter = &listing->filter;

    listing->scan = (struct timeline_scan){
        .timeline = listing->table != 0 ? timeline_of_table(listing->table) : timeline_of_db(db),
        .from_us = filter->from_us,
        .to_us = filter->to_us,
        .archive = call->context.archive,
        .clock = call->context.clock,
        .deadline_ms = op_now_ms(call) + TIMELINE_SCAN_MS,
        .visit = add_instant,
        .done = on_scanned,
        .data = listing};
    if (filter->cursor.part == PART_COMPLETED && filter->cursor.us < filter->to_us)
        listing->scan.to_us = filter->cursor.us;
    timeline_scan_start(&listing->scan, &op_state(call)->timeline);
}

int op_timeline(struct op_call *call, struct tg_errmsg *msg)
{
    const struct database *db = NULL;
    const struct table *table = NULL;
    struct filter filter;
    int err = read_filter(call, &filter, msg);

    if (err == 0)
        err = op_find_db(call, &db, msg);
    if (err == 0 && call->table[0] != '\0')
        err = op_find_table(call, &table, msg);
    if (err != 0)
        return err;
    if (table != NULL && filter.version > table->retention.horizon &&
        filter.version <= table->visible) {
        /* Of archived times, the first of each segment is exact. */
        const version_t next =
            MIN(roundup(filter.version, (version_t)TIME_SEGMENT_TIMES), table->times_archived) + 1;
        filter.to_us = MIN(filter.to_us, table_version_time(table, MAX(filter.version, next)));
    }
    struct listing *listing = tg_must_calloc(1, sizeof *listing);
    listing->call = call;
    listing->filter = filter;
    listing->db = db->id;
    listing->table = table != NULL ? table->id : 0;
    listing->is_sql = call->args.syntax == OP_SQL;
    if (listing->is_sql)
        op_begin_result(call, &listing->result);
    else
        begin_response(listing, table);
    uint64_t next_us = filter.cursor.part == PART_INCOMPLETE ? add_incomplete(listing, db) : 0;
    if (next_us == 0 && is_wanted(filter.state, instant_state_name(INSTANT_COMPLETED)))
        add_completed(listing, db->id);
    else
        end_response(listing, (struct position){PART_INCOMPLETE, next_us});
    return 0;
}
