/* SPDX-License-Identifier: Apache-2.0 */
/* The entries lie in one buffer in the order of the events, so their addresses give that order. */
#include "participant/ingest/event_keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/doris_status.h"
#include "common/base/memory_account.h"
#include "common/catalog/row_key.h"

/* Follows the key of EVENT_KEEPS, unaligned. */
struct placeholder {
    struct frame_header frame;
    const char *column;
};

static size_t entry_bytes(const struct event_key *key)
{
    return roundup(offsetof(struct event_key, bytes) + key->len, _Alignof(struct event_key)) +
           (key->kind == EVENT_KEEPS ? sizeof(struct placeholder) : 0);
}

static uint32_t tablet_of(const struct partitioner *p, const struct row_batch *batch, uint32_t row)
{
    const struct partition *partition =
        &p->plan->partitions.list[p->partitions != NULL ? p->partitions[row] : 0];
    const struct vector *columns[COLUMNS_MAX];
    uint64_t hash;

    TG_CHECK(p->plan->distribution_count > 0); /* a UNIQUE table is never RANDOM */
    for (uint32_t i = 0; i < p->plan->distribution_count; i++)
        columns[i] = &batch->columns[p->plan->distribution[i]];
    row_key_hash(columns, p->plan->distribution_count, row, 1, &hash);
    return partition->first_tablet + row_key_bucket(hash, partition->bucket_count);
}

int event_keys_add(struct event_keys *keys, const struct partitioner *partitioner,
                   const struct field_rows *rows, const struct row_batch *batch)
{
    const struct schema *schema = &partitioner->plan->schema;
    const uint8_t *deletes = batch->columns[batch->column_count - 1].fixed;

    for (uint32_t i = 0, next = 0; i < batch->count; i++, keys->count++) {
        const uint32_t row = batch->selected != NULL ? batch->selected[i] : i;

        while (next < rows->event_count && rows->events[next].row < row)
            next++;
        const struct row_event event = next < rows->event_count && rows->events[next].row == row
                                           ? rows->events[next]
                                           : (struct row_event){0};
        struct placeholder placeholder = {.column = event.kept};
        const struct event_key key = {
            .origin = event.origin,
            .tablet = tablet_of(partitioner, batch, row),
            .len = (uint32_t)row_key_length(batch->columns, schema->key_count, row),
            .kind = placeholder.column != NULL ? EVENT_KEEPS
                    : deletes[row] != 0        ? EVENT_DELETES
                                               : EVENT_SETS};
        const size_t end = keys->list.len + entry_bytes(&key);

        buf_append(&keys->list, &key, offsetof(struct event_key, bytes));
        for (const struct vector *c = batch->columns; c < batch->columns + schema->key_count; c++)
            row_key_encode(&c, 1, row, &keys->list);
        if (key.kind == EVENT_KEEPS) {
            if (rows->frames != NULL)
                placeholder.frame = error_log_find_frame(partitioner->log, rows->lines[row]);
            buf_append(&keys->list, &placeholder, sizeof placeholder);
            keys->has_placeholder = true;
        }
        if (keys->list.err != 0)
            break;
        TG_CHECK(end - keys->list.len < _Alignof(struct event_key));
        static const uint64_t padding = 0;
        buf_append(&keys->list, &padding, end - keys->list.len);
    }
    return keys->list.err;
}

static int compare(const void *a, const void *b)
{
    const struct event_key *x = *(const struct event_key *const *)a,
                           *y = *(const struct event_key *const *)b;

    if (x->tablet != y->tablet)
        return x->tablet < y->tablet ? -1 : 1;
    const int order = slice_compare(event_key_slice(x), event_key_slice(y));
    return order != 0 ? order : (x > y) - (x < y);
}

/* Whether successive events of a key cannot be of one row: a snapshot reads a row once, and a row that
 * exists is not inserted. Repeated events go back in the log, but a coarse position may hide that. */
static bool are_two_rows(const struct event_origin *a, const struct event_origin *b,
                         bool was_deleted)
{
    if (a->op == 0 || a->hash == b->hash)
        return false;
    if (b->time_ms != a->time_ms)
        return b->time_ms > a->time_ms && b->op == 'c';
    if (b->position != a->position)
        return b->position > a->position && b->op == 'c';
    return a->op == b->op && b->op != 'u' && !was_deleted;
}

static void find_merged(struct event_keys *keys, const struct event_key **of_key, size_t count)
{
    bool was_deleted = false;

    for (size_t i = 0; i < count; i++)
        was_deleted |= of_key[i]->kind == EVENT_DELETES;
    for (size_t i = 1; i < count && keys->merged == NULL; i++) {
        if (are_two_rows(&of_key[i - 1]->origin, &of_key[i]->origin, was_deleted))
            keys->merged = of_key[i];
    }
}

int event_keys_finish(struct event_keys *keys, bool finds_merged)
{
    if (keys->count == 0 || !(keys->has_placeholder || finds_merged))
        return 0;
    const struct event_key **sorted = keys->needed =
        memory_alloc(keys->count * sizeof(struct event_key *));
    if (sorted == NULL)
        return TG_NOMEM;
    for (size_t i = 0, at = 0; i < keys->count; at += entry_bytes(sorted[i++]))
        sorted[i] = (const void *)(keys->list.data + at);
    qsort(sorted, keys->count, sizeof(struct event_key *), compare);
    for (size_t begin = 0, end = 0; begin < keys->count; begin = end) {
        size_t keeps = begin; /* from here on, all events of the key have a placeholder */

        for (; end < keys->count &&
               slice_equal(event_key_slice(sorted[begin]), event_key_slice(sorted[end]));
             end++)
            keeps = sorted[end]->kind == EVENT_KEEPS ? keeps : end + 1;
        if (finds_merged)
            find_merged(keys, sorted + begin, end - begin);
        if (keeps == begin)
            keys->needed[keys->needed_count++] = sorted[begin];
        else if (keeps < end && sorted[keeps - 1]->kind == EVENT_DELETES)
            event_keys_set_missing(keys, sorted[keeps]);
    }
    return 0;
}

void event_keys_set_missing(struct event_keys *keys, const struct event_key *key)
{
    TG_CHECK(key->kind == EVENT_KEEPS);
    if (keys->missing == NULL || key < keys->missing)
        keys->missing = key;
}

int event_keys_check(const struct event_keys *keys, const struct schema *schema,
                     struct frame_header *frame, struct tg_errmsg *msg)
{
    char position[64] = "", key[ROW_KEY_TEXT_MAX];
    struct placeholder placeholder;
    const struct event_key *bad = keys->merged != NULL ? keys->merged : keys->missing;

    if (bad == NULL)
        return 0;
    const char *first =
        row_key_print_first(schema->columns[0].type, event_key_slice(bad), key) ? key : "NULL";
    const char *rest = schema->key_count > 1 ? ", ..." : "";
    if (keys->merged != NULL)
        return tg_fail(
            msg, TG_DATA_QUALITY,
            DORIS_DATA_QUALITY
            "the events have two different rows with the table's key (%s%s), and no "
            "delete between them; give the table the primary key of its source; if it has that and "
            "the source was truncated, set skipped.operations=none and load a new snapshot into an "
            "empty table; otherwise name the key in the header source_key",
            first, rest);
    memcpy(&placeholder, keys->missing->bytes + keys->missing->len, sizeof placeholder);
    *frame = placeholder.frame;
    if (frame->bytes != 0)
        snprintf(position, sizeof position, FRAME_POSITION_FORMAT, frame->partition, frame->offset);
    return tg_fail(msg, TG_DATA_QUALITY,
                   DORIS_DATA_QUALITY
                   "%sthe field `%s` is Debezium's placeholder for an unchanged value, but the "
                   "table has no row with key (%s%s); copy the row from the source, or skip the "
                   "event if it is deleted there; REPLICA IDENTITY FULL prevents this",
                   position, placeholder.column, first, rest);
}

void event_keys_close(struct event_keys *keys)
{
    buf_close(&keys->list);
    memory_free(keys->needed);
    *keys = (struct event_keys){0};
}
