/* SPDX-License-Identifier: Apache-2.0 */
/* Merges two reads by key.
 *
 * The rows of a DUPLICATE key have no order in common, so they are read twice: once to tally them, and
 * once to report those in surplus. They stay buffered in between, unless they are too many. */
#include "participant/read/table_diff.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "participant/read/diff_tally.h"
#include "participant/storage/block/rowset_block.h"

enum {
    FIRST_BATCH_ROWS = 128, /* batches grow, so that a small page reads little ahead */
    REWIND_ROWS_MAX = 65536,
    REWIND_BYTES_MAX = 8 * 1024 * 1024
};

struct side {
    struct msg_read_point_reply point; /* a shallow copy, with this side's version */
    struct table_read read;
    uint32_t *tablets;
    struct table_cursor *cursor;
    uint32_t batch;
    struct vector *columns;     /* the buffered rows */
    const struct vector **keys; /* the key columns among them */
    uint32_t row, rows;         /* equal only at the end */
    struct buf key;             /* of `row`; empty at the end */
    struct buf rejected; /* a byte for each buffered row if rejected ones are kept; or empty */
    bool marked;         /* the rows from `mark` on are buffered */
    uint32_t mark;
};

struct merge {
    const struct table_reader_context *context;
    const struct table_diff *diff;
    table_diff_change *change;
    void *data;
    struct tg_errmsg *msg;
    struct side before, after;
    bool *only_written;
    struct diff_tally tally;
    struct buf key; /* being tallied */
    struct buf scratch;
};

static const struct diff_row absent;

/* ---- Reading one side ---- */

static struct diff_row current(const struct side *s)
{
    return (struct diff_row){s->columns, s->row};
}

static bool is_selected(const struct side *s)
{
    return s->rejected.len == 0 || s->rejected.data[s->row] == 0;
}

/* Empties the buffer, except for the marked rows if they are few enough. */
static int discard_rows(struct side *s)
{
    size_t bytes = 0;
    int err = 0;

    for (uint32_t i = 0; i < s->read.column_count; i++)
        bytes += s->columns[i].bytes_len + (size_t)s->columns[i].width * s->rows;
    if (s->mark == 0 && (s->rows > KNOB(REWIND_ROWS_MAX) || bytes > REWIND_BYTES_MAX))
        s->marked = false;
    uint32_t kept = s->marked ? s->rows - s->mark : 0;
    for (uint32_t i = 0; i < s->read.column_count && kept < s->rows && err == 0; i++) {
        struct vector all = s->columns[i];

        vector_init(&s->columns[i], all.type);
        if (kept > 0)
            err = vector_append_range(&s->columns[i], &all, s->mark, kept);
        vector_close(&all);
    }
    buf_clear(&s->rejected); /* a side that has any is never marked */
    s->row = s->rows = kept;
    s->mark = 0;
    return err;
}

static int append_rows(struct side *s, const struct vector *columns, uint32_t begin, uint32_t count)
{
    int err = 0;

    for (uint32_t i = 0; i < s->read.column_count && err == 0; i++)
        err = vector_append_range(&s->columns[i], &columns[i], begin, count);
    s->rows += count;
    return err;
}

/* Narrowing needs the rejected half of an update. A DUPLICATE table has no updates. */
static int append_filtered(struct side *s, const struct table_diff *diff,
                           const struct vector *columns, uint32_t rows)
{
    const bool keeps_rejected = diff->narrows && s->point.schema.key_model != KEY_DUPLICATE;

    if (diff->filter == NULL)
        return append_rows(s, columns, 0, rows);
    int err = read_filter_run(diff->filter, columns, rows);
    for (uint32_t row = 0; row < rows && err == 0; row++) {
        const int selected = read_filter_selects(diff->filter, row);

        if (selected < 0)
            return selected;
        if (keeps_rejected)
            buf_append_u8(&s->rejected, selected == 0);
        else if (selected > 0)
            err = append_rows(s, columns, row, 1);
    }
    if (err != 0 || !keeps_rejected)
        return err;
    return s->rejected.err != 0 ? s->rejected.err : append_rows(s, columns, 0, rows);
}

/* Makes s->row and s->key valid. */
static int load_row(const struct merge *m, struct side *s)
{
    int err = s->row == s->rows ? discard_rows(s) : 0;

    buf_clear(&s->key);
    while (err == 0 && s->row == s->rows) {
        const struct vector *columns;
        uint32_t rows;

        err = table_cursor_next(s->cursor, s->batch, &columns, &rows, m->msg);
        if (err != 0 || rows == 0)
            return err;
        s->batch = MIN(2 * s->batch, BLOCK_ROWS);
        err = append_filtered(s, m->diff, columns, rows);
    }
    if (err == 0)
        row_key_encode(s->keys, s->point.schema.key_count, s->row, &s->key);
    return err != 0 ? err : s->key.err;
}

static int advance(const struct merge *m, struct side *s)
{
    s->row++;
    return load_row(m, s);
}

static int seek(const struct merge *m, struct side *s, struct slice key)
{
    table_cursor_close(s->cursor);
    s->read.from = key;
    s->row = s->rows;
    int err = table_cursor_open(m->context, &s->read, &s->cursor);
    return err != 0 ? err : load_row(m, s);
}

static void side_open(struct side *s, const struct table_diff *diff, version_t version,
                      const bool *only_written)
{
    const struct schema *schema = &diff->read.point->schema;

    *s = (struct side){
        .point = *diff->read.point, .read = diff->read, .batch = KNOB(FIRST_BATCH_ROWS)};
    s->point.version = s->point.after = version;
    s->read.point = &s->point;
    s->read.mode = READ_TABLET_ROWS;
    s->read.in_key_order = true;
    s->read.only_written = only_written;
    s->read.written_after = diff->before;
    s->read.written_until = diff->after;
    s->read.tablet_count = 0;
    s->read.tablets = s->tablets = tg_must_calloc(diff->read.tablet_count + 1, sizeof *s->tablets);
    s->columns = tg_must_calloc(s->read.column_count, sizeof *s->columns);
    s->keys = tg_must_calloc(schema->key_count, sizeof(struct vector *));
    for (uint32_t i = 0; i < s->read.column_count; i++) {
        uint32_t at = (uint32_t)schema_find_id(schema, s->read.columns[i]);

        vector_init(&s->columns[i], schema->columns[at].type);
        if (at < schema->key_count)
            s->keys[at] = &s->columns[i];
    }
}

static void side_close(struct side *s)
{
    table_cursor_close(s->cursor);
    for (uint32_t i = 0; i < s->read.column_count; i++)
        vector_close(&s->columns[i]);
    free(s->columns);
    free(s->keys);
    free(s->tablets);
    buf_close(&s->key);
    buf_close(&s->rejected);
}

static bool add_tablet(struct side *s, const struct partition *partition, uint32_t tablet)
{
    if (partition_is_dropped_at(partition, s->point.version))
        return false;
    s->tablets[s->read.tablet_count++] = tablet;
    return true;
}

/* In a tablet that both versions have, only keys that were written between them can differ. But the other
 * rows of a DUPLICATE key may be in a tablet where it was not written. */
static void choose_tablets(struct merge *m)
{
    const struct table_read *read = &m->diff->read;
    const struct partition *partition = read->point->partitions.list;
    bool has_changelog = read->point->txn == 0 && m->diff->before > 0 &&
                         m->diff->before >= read->point->changes_after;
    /* A revert of a DUPLICATE table changes rows without writing any. */
    bool is_logged = has_changelog && read->only_load == 0 &&
                     hidden_loads_agree(&read->point->hidden, m->diff->before, m->diff->after);

    for (uint32_t i = 0; i < read->tablet_count; i++) {
        uint32_t tablet = read->tablets[i];

        while (tablet >= partition->first_tablet + partition->bucket_count)
            partition++;
        if (read->point->txn != 0 &&
            !tablet_precommit_is_set(&read->point->tablets[tablet].precommit))
            continue;
        bool before = add_tablet(&m->before, partition, tablet);
        bool after = add_tablet(&m->after, partition, tablet);
        m->only_written[tablet] =
            is_logged && !m->diff->all_differ && !m->diff->whole_keys && before && after;
    }
}

/* ---- Comparing ---- */

static struct slice value_of(const struct vector *column, uint32_t row)
{
    if (vector_is_null(column, row))
        return slice_str("");
    return column->width > 0 ? slice_of(vector_fixed(column, row), column->width)
                             : vector_bytes(column, row);
}

/* Compares bytes, so 0 and -0 differ, and a NaN equals itself. */
static bool rows_equal(const struct side *a, const struct side *b)
{
    for (uint32_t i = 0; i < a->read.column_count; i++)
        if (vector_is_null(&a->columns[i], a->row) != vector_is_null(&b->columns[i], b->row) ||
            !slice_equal(value_of(&a->columns[i], a->row), value_of(&b->columns[i], b->row)))
            return false;
    return true;
}

static int advance_both(struct merge *m)
{
    int err = advance(m, &m->before);

    return err != 0 ? err : advance(m, &m->after);
}

/* Reports a row that only this side has, and moves past it. */
static int report(const struct merge *m, struct side *s)
{
    if (!is_selected(s))
        return advance(m, s);
    int err = s == &m->before ? m->change(m->data, buf_slice(&s->key), current(s), absent)
                              : m->change(m->data, buf_slice(&s->key), absent, current(s));

    return err != 0 ? err : advance(m, s);
}

static int compare_images(struct merge *m)
{
    int err = 0;

    if ((is_selected(&m->before) || is_selected(&m->after)) &&
        (m->diff->all_differ || !rows_equal(&m->before, &m->after)))
        err = m->change(m->data, buf_slice(&m->after.key), current(&m->before), current(&m->after));
    return err != 0 ? err : advance_both(m);
}

/* ---- The rows of a DUPLICATE key ---- */

static bool in_key(const struct merge *m, const struct side *s)
{
    return slice_equal(buf_slice(&s->key), buf_slice(&m->key));
}

static int digest_row(struct merge *m, const struct side *s, struct digest *digest)
{
    buf_clear(&m->scratch);
    for (uint32_t i = 0; i < s->read.column_count; i++) {
        struct slice value = value_of(&s->columns[i], s->row);

        buf_append_u32le(&m->scratch,
                         vector_is_null(&s->columns[i], s->row) ? UINT32_MAX : (uint32_t)value.len);
        buf_append(&m->scratch, value.data, value.len);
    }
    *digest = digest_of(m->scratch.data, m->scratch.len);
    return m->scratch.err;
}

static void set_mark(struct side *s)
{
    s->mark = s->row;
    s->marked = true;
}

static int rewind_key(const struct merge *m, struct side *s)
{
    if (!s->marked)
        return seek(m, s, buf_slice(&m->key));
    s->row = s->mark;
    return load_row(m, s);
}

static int tally_row(struct merge *m, struct side *s, int sign)
{
    struct digest digest;

    if (!in_key(m, s))
        return 0;
    int err = digest_row(m, s, &digest);
    if (err == 0)
        err = diff_tally_add(&m->tally, digest, sign);
    return err != 0 ? err : advance(m, s);
}

/* The sides take turns, so that rows in a similar order cancel out early. */
static int tally_key(struct merge *m)
{
    int err = rewind_key(m, &m->before);

    if (err == 0)
        err = rewind_key(m, &m->after);
    while (err == 0 && (in_key(m, &m->before) || in_key(m, &m->after))) {
        if (in_key(m, &m->before) && in_key(m, &m->after) && rows_equal(&m->before, &m->after))
            err = advance_both(m);
        else if ((err = tally_row(m, &m->before, -1)) == 0)
            err = tally_row(m, &m->after, 1);
    }
    return err;
}

static int report_surplus(struct merge *m, struct side *s, int sign)
{
    struct digest digest;
    int err = rewind_key(m, s);

    while (err == 0 && in_key(m, s) && (err = digest_row(m, s, &digest)) == 0)
        err = m->diff->whole_keys || diff_tally_take(&m->tally, digest, sign) ? report(m, s)
                                                                              : advance(m, s);
    return err;
}

static int compare_multisets(struct merge *m)
{
    buf_clear(&m->key);
    buf_append(&m->key, m->after.key.data, m->after.key.len);
    set_mark(&m->before);
    set_mark(&m->after);
    int err = m->key.err;
    for (bool more = true, is_done = false; more && err == 0;
         more = diff_tally_next_range(&m->tally)) {
        if (is_done || (err = tally_key(m)) != 0 || !diff_tally_finish(&m->tally))
            continue;
        if ((err = report_surplus(m, &m->before, -1)) == 0)
            err = report_surplus(m, &m->after, 1);
        is_done = m->diff->whole_keys;
    }
    m->before.marked = m->after.marked = false;
    return err;
}

/* ---- Merging ---- */

static int merge_sides(struct merge *m)
{
    const struct table_read *read = &m->diff->read;
    const bool duplicate = read->point->schema.key_model == KEY_DUPLICATE;

    choose_tablets(m);
    int err = seek(m, &m->before, read->from);
    if (err == 0)
        err = seek(m, &m->after, read->from);
    while (err == 0 && (m->before.key.len > 0 || m->after.key.len > 0)) {
        int order = slice_compare(buf_slice(&m->before.key), buf_slice(&m->after.key));

        if (m->before.key.len == 0 || m->after.key.len == 0)
            order = -order; /* the end comes last */
        if (order != 0 || (duplicate && m->diff->all_differ))
            err = report(m, order <= 0 ? &m->before : &m->after);
        else if (duplicate)
            err = compare_multisets(m);
        else
            err = compare_images(m);
    }
    return err;
}

int table_diff_run(const struct table_reader_context *context, const struct table_diff *diff,
                   table_diff_change *change, void *data, struct tg_errmsg *msg)
{
    struct merge m = {.context = context,
                      .diff = diff,
                      .change = change,
                      .data = data,
                      .msg = msg,
                      .only_written =
                          tg_must_calloc(diff->read.point->tablet_count + 1, sizeof(bool)),
                      .tally.entries_max = DIFF_TALLY_ENTRIES_MAX};
    side_open(&m.before, diff, diff->before, m.only_written);
    side_open(&m.after, diff, diff->after, m.only_written);
    m.before.read.precommit_use = PRECOMMIT_KEYS_BEFORE;
    m.after.read.precommit_use = PRECOMMIT_KEYS_AFTER;
    int err = merge_sides(&m);
    side_close(&m.before);
    side_close(&m.after);
    diff_tally_close(&m.tally);
    buf_close(&m.key);
    buf_close(&m.scratch);
    free(m.only_written);
    return err;
}
