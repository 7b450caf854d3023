/* SPDX-License-Identifier: Apache-2.0 */
/* The timeline of a table or database: each action with its request and completion time.
 * A table's completed instants are its versions, which go back to its creation; a version's label
 * and request time are known only until its transaction is evicted. A database's instants are its
 * transactions. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/time_text.h"
#include "common/http/http_query.h"
#include "coordinator/query/query_call.h"

enum { TIMELINE_LIMIT_DEFAULT = 100, TIMELINE_KEY_BYTES = 24, TIMELINE_TIME_BYTES = 80 };

struct filter {
    uint64_t from_us;
    uint64_t to_us;
    const char *action;            /* NULL = all */
    const char *state;             /* NULL = all */
    char label[DDL_PATTERN_BYTES]; /* LIKE pattern, "" = all */
    uint64_t limit;
};

struct instant {
    txn_id txn;
    const char *action;
    const char *state;
    uint64_t requested_us; /* 0 = no longer known */
    uint64_t completed_us; /* 0 = not completed */
    version_t version;     /* 0 = none, or several tables */
    uint64_t rows;
    bool lost;                /* part of it was declared lost */
    const struct txn *record; /* NULL once evicted */
};

struct instants {
    struct instant *list;
    size_t count;
    size_t capacity;
};

/* ---- Filter ---- */

static void parse_time(struct http_query *query, const char *name, uint64_t *us)
{
    char text[TIMELINE_TIME_BYTES];
    struct tg_errmsg msg;

    if (http_query_text(query, name, text, sizeof text) && time_text_parse(text, us, &msg) != 0)
        http_query_fail(query, "parameter %s: %s", name, msg.text);
}

static int parse_filter(const struct query_call *call, struct filter *filter, struct tg_errmsg *msg)
{
    /* Apache Hudi's names, including actions that never occur here. */
    static const char *const actions[] = {
        "commit",     "deltacommit",   "rollback",   "clean",         "savepoint", "restore",
        "compaction", "logcompaction", "clustering", "replacecommit", "indexing",  NULL};
    static const char *const states[] = {"REQUESTED", "INFLIGHT", "COMPLETED", NULL};
    struct http_query query = {.text = call->text.len > 0 ? (const char *)call->text.data : ""};

    *filter = (struct filter){.to_us = UINT64_MAX};
    parse_time(&query, "from", &filter->from_us);
    parse_time(&query, "to", &filter->to_us);
    filter->action = http_query_choice(&query, "action", actions);
    filter->state = http_query_choice(&query, "state", states);
    http_query_text(&query, "label", filter->label, sizeof filter->label);
    filter->limit = http_query_uint(&query, "limit", 1, QUERY_ROWS_MAX, TIMELINE_LIMIT_DEFAULT);
    return http_query_finish(&query) == 0 ? 0 : tg_fail(msg, query.err, "%s", query.msg.text);
}

/* The completion time, or the request time while incomplete. */
static uint64_t instant_time(const struct instant *instant)
{
    return instant->completed_us != 0 ? instant->completed_us : instant->requested_us;
}

static bool filter_matches(const struct filter *filter, const struct instant *instant)
{
    uint64_t at = instant_time(instant);

    if (at < filter->from_us || at > filter->to_us)
        return false;
    if (filter->action != NULL && strcmp(filter->action, instant->action) != 0)
        return false;
    if (filter->state != NULL && strcmp(filter->state, instant->state) != 0)
        return false;
    return filter->label[0] == '\0' ||
           (instant->record != NULL && ddl_like(filter->label, instant->record->label));
}

/* ---- Collecting instants ---- */

static int add_instant(struct instants *instants, const struct filter *filter,
                       const struct instant *instant)
{
    if (!filter_matches(filter, instant))
        return 0;
    if (instants->count == instants->capacity) {
        size_t capacity = instants->capacity > 0 ? instants->capacity * 2 : 128;
        struct instant *list = realloc(instants->list, capacity * sizeof *list);

        if (list == NULL)
            return TG_NOMEM;
        instants->list = list;
        instants->capacity = capacity;
    }
    instants->list[instants->count++] = *instant;
    return 0;
}

static bool has_table(const struct txn *txn, table_id table)
{
    for (uint32_t i = 0; i < txn->table_count; i++)
        if (txn->tables[i].table == table)
            return true;
    return false;
}

/* A table id of 0 counts all tables. */
static uint64_t loaded_rows(const struct txn *txn, table_id table)
{
    uint64_t rows = 0;

    for (uint32_t i = 0; i < txn->load_count; i++)
        if (table == 0 || txn->loads[i].table == table)
            rows += txn->loads[i].rows;
    return rows;
}

static struct instant txn_instant(const struct txn *txn, table_id table)
{
    struct instant instant = {.txn = txn->id,
                              .action = "deltacommit",
                              .state = "INFLIGHT",
                              .requested_us = txn->begin_us,
                              .rows = loaded_rows(txn, table),
                              .record = txn};

    if (txn->table_count == 1)
        instant.version = txn->tables[0].version;
    if (txn->table_count == 1 && txn->tables[0].truncate)
        instant.action = "replacecommit";
    if (txn->state == TXN_VISIBLE || txn->state == TXN_ABORTED) {
        instant.state = "COMPLETED";
        instant.completed_us = txn->visible_us;
    }
    if (txn->state == TXN_ABORTED)
        instant.action = "rollback";
    else if (txn->state == TXN_PREPARE && txn->load_count == 0)
        instant.state = "REQUESTED";
    return instant;
}

static int collect_table(const struct state *state, const struct table *table,
                         const struct filter *filter, struct instants *out)
{
    const struct txn *lists[] = {state->txns.open.last, state->txns.publishing.last,
                                 state->txns.finished.last};
    int err = 0;

    for (unsigned i = 0; i < 3; i++)
        for (const struct txn *txn = lists[i]; txn != NULL && err == 0; txn = txn->prev)
            if (has_table(txn, table->id)) {
                struct instant instant = txn_instant(txn, table->id);
                instant.version = txn_table_version(txn, table->id);
                instant.lost = table_version_is_lost(table, instant.version);
                err = add_instant(out, filter, &instant);
            }
    return err;
}

static int collect_db(const struct state *state, const struct database *db,
                      const struct filter *filter, struct instants *out)
{
    const struct txn_ids *ids = &state->txns.by_id;
    int err = 0;

    for (uint32_t p = ids->page_count; p-- > 0 && err == 0 && out->count <= QUERY_ROWS_MAX;)
        for (uint32_t i = TXN_PAGE; ids->pages[p] != NULL && i-- > 0 && err == 0;) {
            const struct txn *txn = ids->pages[p]->txns[i];

            if (txn == NULL || txn->db != db->id)
                continue;
            struct instant instant = txn_instant(txn, 0);
            err = add_instant(out, filter, &instant);
        }
    return err;
}

/* Incomplete instants first, then by descending completion time. */
static int newest_first(const void *a, const void *b)
{
    const struct instant *x = a;
    const struct instant *y = b;
    uint64_t x_us = x->completed_us != 0 ? x->completed_us : UINT64_MAX;
    uint64_t y_us = y->completed_us != 0 ? y->completed_us : UINT64_MAX;

    if (x_us != y_us)
        return x_us > y_us ? -1 : 1;
    if (x->version != y->version)
        return x->version > y->version ? -1 : 1;
    return x->txn > y->txn ? -1 : x->txn < y->txn;
}

/* ---- Output ---- */

static void print_time(struct json_writer *out, const char *name, uint64_t us)
{
    char text[TIME_TEXT_SIZE];
    char key[TIMELINE_KEY_BYTES];

    snprintf(key, sizeof key, "%s_us", name);
    json_writer_key(out, key);
    if (us != 0)
        json_writer_uint(out, us);
    else
        json_writer_null(out);
    json_writer_key(out, name);
    if (us != 0) {
        time_text_print(us, text);
        json_writer_str(out, text);
    } else {
        json_writer_null(out);
    }
}

/* Uncommitted and aborted transactions have no version. */
static void print_version(struct json_writer *out, version_t version)
{
    json_writer_key(out, "version");
    if (version != 0)
        json_writer_uint(out, version);
    else
        json_writer_null(out);
}

static void print_txn_tables(const struct state *state, const struct txn *txn,
                             struct json_writer *out)
{
    json_writer_key(out, "tables");
    json_writer_array(out);
    for (uint32_t i = 0; i < txn->table_count; i++) {
        const struct table *table = catalog_table_by_id(&state->catalog, txn->tables[i].table);

        json_writer_object(out);
        json_member_str(out, "table", table != NULL ? table->name : "");
        print_version(out, txn->tables[i].version);
        json_member_uint(out, "rows", loaded_rows(txn, txn->tables[i].table));
        json_writer_object_end(out);
    }
    json_writer_array_end(out);
}

static void print_instant(const struct state *state, const struct instant *instant, bool whole_db,
                          struct json_writer *out)
{
    const struct txn *txn = instant->record;

    json_writer_object(out);
    json_member_uint(out, "txn", instant->txn);
    json_member_str(out, "action", instant->action);
    json_member_str(out, "state", instant->state);
    print_time(out, "requested", instant->requested_us);
    print_time(out, "completed", instant->completed_us);
    if (whole_db) {
        print_txn_tables(state, txn, out);
    } else {
        print_version(out, instant->version);
        if (instant->lost) {
            json_member_bool(out, "lost", true);
        }
    }
    json_member_uint(out, "rows", instant->rows);
    json_writer_key(out, "label");
    if (txn != NULL)
        json_writer_str(out, txn->label);
    else
        json_writer_null(out);
    if (txn != NULL) {
        json_member_str(out, "transaction_state", txn_state_name((enum txn_state)txn->state));
    }
    if (txn != NULL && txn->reason != NULL) {
        json_member_str(out, "reason", txn->reason);
    }
    json_writer_object_end(out);
}

static void print_summary(const struct state *state, const struct table *table,
                          struct json_writer *out)
{
    if (table != NULL) {
        json_member_uint(out, "version", table->visible);
        json_member_uint(out, "committed", table->committed);
        print_time(out, "created", table->created_us);
    }
    print_time(out, "closed", state->timestamp_us);
}

int query_print_timeline(const struct query_call *call, struct json_writer *out,
                         struct tg_errmsg *msg)
{
    const struct state *state = query_state(call);
    const struct database *db = NULL;
    const struct table *table = NULL;
    struct instants instants = {0};
    struct filter filter;
    int err = parse_filter(call, &filter, msg);

    if (err == 0)
        err = call->table[0] != '\0' ? query_find_table(call, &table, msg)
                                     : query_find_db(call, &db, msg);
    if (err == 0)
        err = table != NULL ? collect_table(state, table, &filter, &instants)
                            : collect_db(state, db, &filter, &instants);
    if (err != 0) {
        free(instants.list);
        return err;
    }
    if (instants.count > 0)
        qsort(instants.list, instants.count, sizeof *instants.list, newest_first);
    json_writer_object(out);
    print_summary(state, table, out);
    json_writer_key(out, "instants");
    json_writer_array(out);
    for (size_t i = 0; i < instants.count && i < filter.limit && err == 0; i++) {
        print_instant(state, &instants.list[i], table == NULL, out);
        err = query_check_size(out, msg);
    }
    json_writer_array_end(out);
    json_member_bool(out, "left_off", instants.count > filter.limit);
    json_writer_object_end(out);
    free(instants.list);
    return err;
}
