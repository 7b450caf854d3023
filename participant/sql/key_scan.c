/* SPDX-License-Identifier: Apache-2.0 */
/* Pins the latest version on the loop, and reads it on the load's worker. */
#include "participant/sql/key_scan.h"

#include <stdio.h>
#include <string.h>

#include "participant/ingest/event_keys.h"

enum { SEEK_ROWS = 256 /* read after each seek, so that keys that are close share one */ };

static int on_rows(void *values, const struct vector *columns, uint32_t rows)
{
    int err = 0;

    for (uint32_t row = 0; err == 0 && row < rows; row++) {
        int64_t value;

        memcpy(&value, vector_fixed(&columns[0], row), sizeof value);
        err = auto_values_supply(values, value);
    }
    return err;
}

static int read_keys(const struct sql_resources *node, const struct msg_read_point_reply *point,
                     const struct key_scan *scan, struct tg_errmsg *msg)
{
    const uint32_t position =
        (uint32_t)(schema_auto_column(&point->schema) - point->schema.columns);
    /* Expired rows and tombstones have keys too. */
    const struct read_request request = {.kind = READ_SCAN,
                                         .position_count = 1,
                                         .positions = &position,
                                         .for_backup = true,
                                         .format = RESULT_CSV};
    const struct read_sink sink = {.rows = on_rows, .stop = scan->stop, .data = scan->values};
    struct buf no_text = BUF_INIT;
    int err = read_output_run(&node->reader, &request, point, &sink, &no_text, NULL, msg);

    buf_close(&no_text);
    return err;
}

/* Merges events->needed[next..end), which are of one tablet, with its stored keys. */
struct search {
    struct event_keys *events;
    size_t next, end;
    uint32_t key_count;
    uint64_t rows; /* since the last seek */
    struct buf stored;
};

static int match_keys(void *data, const struct vector *columns, const struct vector *versions,
                      uint32_t rows)
{
    struct search *s = data;

    (void)versions;
    s->rows += rows;
    for (uint32_t row = 0; row < rows && s->next < s->end; row++) {
        s->stored.len = 0;
        for (const struct vector *c = columns; c < columns + s->key_count; c++)
            row_key_encode(&c, 1, row, &s->stored);
        for (; s->next < s->end; s->next++) {
            const struct event_key *key = s->events->needed[s->next];
            const int order = slice_compare(event_key_slice(key), buf_slice(&s->stored));

            if (order > 0)
                break;
            if (order < 0)
                event_keys_set_missing(s->events, key);
        }
    }
    return s->stored.err;
}

/* Turns an index of the plan's tablets into one of the point's, or UINT32_MAX if it was never written. */
static int find_tablet(const struct msg_txn_begin_reply *plan,
                       const struct msg_read_point_reply *point, uint32_t *tablet,
                       struct tg_errmsg *msg)
{
    for (uint32_t i = 0; i < plan->partitions.count; i++) {
        const struct partition *planned = &plan->partitions.list[i], *now;
        const uint32_t bucket = *tablet - planned->first_tablet;

        if (bucket < planned->bucket_count &&
            (now = partition_by_id(&point->partitions, planned->id)) != NULL) {
            *tablet = bucket < now->bucket_count ? now->first_tablet + bucket : UINT32_MAX;
            return 0;
        }
    }
    return tg_fail(msg, TG_CONFLICT, "a partition was dropped or replaced");
}

/* Like a partial update, this sees the rows that a TTL hides. */
static int find_keys(const struct sql_resources *node, const struct msg_read_point_reply *point,
                     const struct key_scan *scan, struct tg_errmsg *msg)
{
    struct search s = {.events = scan->events, .key_count = point->schema.key_count};
    const struct event_key **needed = s.events->needed;
    uint32_t ids[COLUMNS_MAX], tablet;
    struct table_read read = {.point = point,
                              .column_count = s.key_count,
                              .columns = ids,
                              .in_key_order = true,
                              .tablet_count = 1,
                              .tablets = &tablet,
                              .limit = SEEK_ROWS,
                              .stop = scan->stop,
                              .unresponsive = &(struct unresponsive_nodes){0}};
    int err = point->version < scan->plan->pending ? TG_NOT_YET : 0;

    s.events->version = point->version;
    for (uint32_t i = 0; i < s.key_count; i++)
        ids[i] = point->schema.columns[i].id;
    while (err == 0 && s.next < s.events->needed_count) {
        tablet = needed[s.next]->tablet;
        while (s.end < s.events->needed_count && needed[s.end]->tablet == tablet)
            s.end++;
        s.rows = 0;
        read.from = event_key_slice(needed[s.next]);
        if ((err = find_tablet(scan->plan, point, &tablet, msg)) == 0 && tablet != UINT32_MAX)
            err = table_reader_run(&node->reader, &read, match_keys, &s, msg);
        while (err == 0 && s.rows < SEEK_ROWS && s.next < s.end)
            event_keys_set_missing(s.events, needed[s.next++]);
    }
    buf_close(&s.stored);
    return err;
}

int key_scan_run(void *resources, const struct key_scan *scan, struct tg_errmsg *msg)
{
    const struct sql_resources *node = resources;
    const struct read_sink sink = {.stop = scan->stop};
    struct read_request request = {.kind = READ_SCAN};
    struct pinned_read pinned = {0};

    snprintf(request.db, sizeof request.db, "%s", scan->db);
    snprintf(request.table, sizeof request.table, "%s", scan->table);
    int err = scan->events != NULL
                  ? guard_check(node->guard, scan->user, PRIV_SELECT, scan->db, scan->table, msg)
                  : 0;
    if (err != 0)
        return err == TG_REFUSED ? TG_DENIED : err;
    err = read_pin_snapshot(node->reads, &request, &sink, &pinned, msg);
    if (err == 0 && pinned.point.table != scan->plan->table)
        err = tg_fail(msg, TG_CONFLICT, "the table was replaced");
    if (err == 0)
        err = (scan->events != NULL ? find_keys : read_keys)(node, &pinned.point, scan, msg);
    pinned_read_close(&pinned);
    return err;
}
