/* SPDX-License-Identifier: Apache-2.0 */
/* Searches memory, then pages through a key range of the archive. */
#include "coordinator/archive/txn_search.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/metrics.h"
#include "coordinator/archive/txn_rows.h"

enum { GROUP_ROWS_PER_READ = 128 };

struct search {
    struct archive_store *store;
    struct txn_query query;
    txn_search_done *done;
    void *data;
    uint64_t elapsed_ms, keep_ms; /* from the state */
    txn_id lowest_id;             /* of the archived transactions that may be unexpired */
    uint64_t lost_until_ms; /* until then, an unexpired match may be missing from the archive */

    struct buf from, to; /* the keys still to read */
    bool by_id;          /* they are keys of groups, not of labels */
    uint32_t read_limit; /* rows per read */
    uint64_t scanned;    /* records read from this range */
    txn_id last_id;      /* of the last one */
    char last_label[LABEL_BYTES];

    struct txn **found; /* owned copies */
    uint32_t count, capacity;
};

/* ---- Results ---- */

/* The number of leading characters of the prefix that the label matches. */
static size_t matched_length(const char *prefix, const char *label)
{
    size_t n = 0;

    while (label[n] != '\0' && (prefix[n] == label[n] || prefix[n] == TXN_SEARCH_ANY))
        n++;
    return n;
}

static bool matches(const struct search *s, const struct txn *txn)
{
    const struct txn_query *query = &s->query;

    if (query->matches != NULL && !query->matches(s->data, txn))
        return false;
    if (query->kind == TXN_SEARCH_ID)
        return txn->id == query->id;
    if (query->kind == TXN_SEARCH_LABEL)
        return txn->db == query->db && strcmp(txn->label, query->label) == 0;
    if (query->kind == TXN_SEARCH_RANGE &&
        (txn->id < query->id || txn->id - query->id >= query->limit))
        return false;
    return txn->db == query->db && query->label[matched_length(query->label, txn->label)] == '\0' &&
           !txn_has_expired(txn, s->elapsed_ms, s->keep_ms);
}

static void add_result(struct search *s, struct txn *copy)
{
    if (s->count == s->capacity) {
        s->capacity = 2 * s->capacity + 4;
        s->found = tg_must_realloc(s->found, s->capacity * sizeof *s->found);
    }
    s->found[s->count++] = copy;
}

/* Keeps the newest results, once each. Of two copies it prefers one in a final state, so that a label
 * never appears to have two open transactions. */
static void trim_results(struct search *s)
{
    uint32_t kept = 0;

    if (s->count > 0)
        qsort(s->found, s->count, sizeof *s->found, txn_compare_newest_first);
    for (uint32_t i = 0; i < s->count; i++) {
        struct txn *txn = s->found[i];
        bool duplicate = kept > 0 && s->found[kept - 1]->id == txn->id;

        if (duplicate && txn_state_is_final(txn->state)) {
            txn_copy_free(s->found[kept - 1]);
            s->found[kept - 1] = txn;
        } else if (duplicate || kept == s->query.limit) {
            txn_copy_free(txn);
        } else {
            s->found[kept++] = txn;
        }
    }
    s->count = kept;
}

static void finish(struct search *s, int err, const char *error)
{
    for (uint32_t i = 1; i < s->count; i++)
        s->found[i - 1]->older_label = s->found[i];
    s->done(s->data, err, error, err == 0 && s->count > 0 ? s->found[0] : NULL);
    for (uint32_t i = 0; i < s->count; i++)
        txn_copy_free(s->found[i]);
    free(s->found);
    buf_close(&s->from);
    buf_close(&s->to);
    free(s);
}

/* ---- Memory ---- */

static void copy_if_match(struct search *s, const struct txn *txn)
{
    if (txn != NULL && s->count < s->query.limit && matches(s, txn))
        add_result(s, txn_copy(txn));
}

/* Collects the matches, newest first. Returns true if the archive may have more. */
static bool search_memory(struct search *s, const struct state *state)
{
    const struct txn_query *query = &s->query;
    const struct txn_table *txns = &state->txns;
    const struct label_filter *filter = &txns->evicted_labels;

    if (query->kind == TXN_SEARCH_ID) {
        copy_if_match(s, txn_table_find(txns, query->id));
        return state_txn_is_evicted(state, query->id);
    }
    if (query->kind == TXN_SEARCH_LABEL) {
        const struct txn *txn = txn_table_find_label(txns, query->db, query->label);

        for (; txn != NULL && s->count < query->limit; txn = txn->older_label)
            copy_if_match(s, txn);
        return s->count < query->limit &&
               (filter->has_expired || label_filter_may_contain(filter, query->db, query->label));
    }
    if (query->kind == TXN_SEARCH_RANGE) {
        for (uint32_t i = query->limit; i-- > 0;)
            copy_if_match(s, txn_table_find(txns, query->id + i));
        return s->lowest_id < query->id + query->limit;
    }
    for (uint32_t page = txns->by_id.page_count; page-- > 0;) {
        for (uint32_t i = TXN_PAGE; txns->by_id.pages[page] != NULL && i > 0; i--)
            copy_if_match(s, txns->by_id.pages[page]->txns[i - 1]);
    }
    return !query->unfinished_only && filter->count > 0;
}

/* ---- The archive ---- */

static archive_done on_rows;

static void read_more(struct search *s)
{
    TG_CHECK_MEMORY(s->from.err == 0 && s->to.err == 0);
    s->store->ops->range(s->store, slice_of(s->from.data, s->from.len),
                         slice_of(s->to.data, s->to.len), s->read_limit, on_rows, s);
}

static void scan_ids(struct search *s, txn_id low, txn_id high)
{
    s->by_id = true;
    s->scanned = 0;
    s->read_limit = GROUP_ROWS_PER_READ;
    txn_rows_id_range(low, high, &s->from, &s->to);
    read_more(s);
}

static void scan_labels(struct search *s)
{
    bool prefix = s->query.kind == TXN_SEARCH_PREFIX;
    char literal[LABEL_BYTES];

    s->read_limit =
        prefix || s->query.limit > ARCHIVE_RANGE_ROWS_MAX ? ARCHIVE_RANGE_ROWS_MAX : s->query.limit;
    memcpy(literal, s->query.label, sizeof literal);
    if (prefix)
        *strchrnul(literal, TXN_SEARCH_ANY) = '\0';
    txn_rows_label_range(s->query.db, literal, prefix, &s->from, &s->to);
    read_more(s);
}

/* If the last label did not match the prefix, skips all that start with the same mismatch. Connectors
 * search for prefixes like "topic_7_", where SQL makes each underscore a wildcard. */
static void skip_mismatch(struct search *s)
{
    size_t n = matched_length(s->query.label, s->last_label);
    struct buf start = BUF_INIT;

    if (s->query.label[n] == '\0' || s->last_label[n] == '\0')
        return;
    s->last_label[n + 1] = '\0';
    txn_rows_label_range(s->query.db, s->last_label, true, &start, &s->from);
    buf_close(&start);
}

static int take_records(struct search *s, struct slice value)
{
    struct cursor records;

    cursor_init(&records, value.data, value.len);
    do {
        struct txn *txn = txn_copy_read(&records);

        if (txn == NULL)
            break;
        if (!txn_state_is_final(txn->state))
            cursor_fail(&records, TG_CORRUPT);
        s->scanned++;
        s->last_id = txn->id;
        snprintf(s->last_label, sizeof s->last_label, "%s", txn->label);
        if (matches(s, txn))
            add_result(s, txn);
        else
            txn_copy_free(txn);
    } while (cursor_left(&records) > 0);
    return records.err;
}

/* Collects the matches and moves `from` past the rows. Sets *end if the range has no more. */
static int take_rows(struct search *s, struct slice bytes, bool *end)
{
    struct cursor rows;
    struct slice key, value;
    uint32_t count = 0;
    int err = 0;

    cursor_init(&rows, bytes.data, bytes.len);
    for (; err == 0 && archive_row_read(&rows, &key, &value); count++) {
        err = take_records(s, value);
        buf_clear(&s->from);
        buf_append(&s->from, key.data, key.len);
        buf_append_u8(&s->from, 0);
    }
    trim_results(s);
    *end = count < s->read_limit;
    return err != 0 ? err : rows.err;
}

static bool has_enough(const struct search *s)
{
    if (s->query.kind != TXN_SEARCH_NEWEST)
        return s->count == s->query.limit;
    /* The rows of a group are in no order, so the scan must have passed the oldest result's group. */
    return s->scanned >= TXN_SEARCH_SCAN_MAX ||
           (s->count == s->query.limit &&
            s->last_id / TXN_GROUP < s->found[s->count - 1]->id / TXN_GROUP);
}

/* Whether a lost transaction could change the result. One that took a label after the newest found
 * would have needed that to be aborted or expired. */
static bool is_uncertain(const struct search *s)
{
    if (s->elapsed_ms >= s->lost_until_ms || s->query.kind == TXN_SEARCH_NEWEST)
        return false;
    if (s->query.kind == TXN_SEARCH_LABEL && s->count > 0)
        return s->found[0]->state == TXN_ABORTED ||
               txn_has_expired(s->found[0], s->elapsed_ms, s->keep_ms);
    return s->count < s->query.limit;
}

static void finish_scan(struct search *s)
{
    struct tg_errmsg msg = {{0}};
    int err = 0;

    if (is_uncertain(s))
        err = tg_fail(&msg, TG_REFUSED,
                      "the outcome is unknown because archived transactions were lost; check the "
                      "table for the rows, then use another label or wait %" PRIu64
                      " s for the lost labels to expire (label_keep_s)",
                      (s->lost_until_ms - s->elapsed_ms + 999) / 1000);
    finish(s, err, msg.text);
}

static void on_rows(void *data, int err, const char *error, struct slice rows)
{
    struct search *s = data;
    bool end = false;

    if (err == 0) {
        err = take_rows(s, rows, &end);
        error = tg_strerror(err);
    }
    if (err == TG_TOO_LARGE && s->read_limit > 1) { /* transactions with many loads */
        s->read_limit /= 2;
        read_more(s);
    } else if (err != 0) {
        struct tg_errmsg msg;

        tg_fail(&msg, err, "could not read the transaction archive: %s; retry later", error);
        finish(s, TG_QUORUM, msg.text);
    } else if (end || has_enough(s)) {
        finish_scan(s);
    } else if (s->scanned < TXN_SEARCH_SCAN_MAX) {
        if (!s->by_id)
            skip_mismatch(s);
        read_more(s);
    } else if (!s->by_id) {
        /* A prefix that has been in use for long has mostly expired labels, which this scan skips. */
        scan_ids(s, s->lowest_id, UINT64_MAX);
    } else {
        finish(s, TG_TOO_LARGE,
               "too many archived transactions to search: start the pattern with a longer prefix");
    }
}

void txn_search(struct archive_store *store, const struct state *state,
                const struct txn_query *query, txn_search_done *done, void *data)
{
    struct search *s = tg_must_malloc(sizeof *s);

    TG_CHECK(query->limit > 0);
    *s = (struct search){.store = store,
                         .query = *query,
                         .done = done,
                         .data = data,
                         .elapsed_ms = state->elapsed_ms,
                         .keep_ms = state->limits.label_keep_ms,
                         .lowest_id = label_filter_lowest_id(&state->txns.evicted_labels)};
    if (!search_memory(s, state)) {
        finish(s, 0, "");
        return;
    }
    bool by_label = query->kind == TXN_SEARCH_LABEL;
    if (!by_label || s->count == 0) /* else the label's newest transaction is in memory */
        s->lost_until_ms = label_filter_lost_until(&state->txns.evicted_labels, query->db,
                                                   by_label ? query->label : NULL, s->keep_ms);
    metric_add(metric_counter("tidegate_archive_lookups_total",
                              "searches for transactions that had to read the archive", NULL, 0),
               1);
    if (query->kind == TXN_SEARCH_ID)
        scan_ids(s, query->id, query->id);
    else if (query->kind == TXN_SEARCH_RANGE)
        scan_ids(s, query->id, query->id + query->limit - 1);
    else if (query->kind == TXN_SEARCH_NEWEST)
        scan_ids(s, s->lowest_id, UINT64_MAX);
    else
        scan_labels(s);
}
