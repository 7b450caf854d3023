/* SPDX-License-Identifier: Apache-2.0 */
/* Transactions in a snapshot. The lists keep their order; indexes and reference counts are
 * rebuilt. */
#include "coordinator/machine/snapshot/snapshot_sections.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/loop_progress.h"
#include "common/codec/msgpack.h"
#include "coordinator/machine/state/precommit.h"

enum { TABLE_PARTS = 7 };

static void encode_list(const struct txn_list *list, struct buf *out)
{
    mp_array(out, list->count);
    for (const struct txn *txn = list->first; txn != NULL; txn = txn->next)
        record_encode(txn_record, txn, out);
}

void txn_table_encode(const struct txn_table *txns, struct buf *out)
{
    mp_array(out, TABLE_PARTS);
    encode_list(&txns->open, out);
    encode_list(&txns->publishing, out);
    encode_list(&txns->finished, out);
    encode_list(&txns->system, out);
    mp_uint(out, txns->evicted);
    record_encode(label_filter_record, &txns->evicted_labels, out);
    mp_array(out, txns->fence_count * request_key_record()->field_count);
    for (const struct txn_fence *fence = txns->first_fence; fence != NULL; fence = fence->next)
        record_encode(request_key_record, &fence->key, out);
}

static bool is_consistent(const struct state *state, const struct txn *txn,
                          const struct txn_list *list)
{
    if (txn->id >= state->next_txn || txn_table_find(&state->txns, txn->id) != NULL)
        return false;
    if (list == &state->txns.open)
        return (txn->state == TXN_PREPARE || txn->state == TXN_PRECOMMITTED) &&
               txn_check(txn, &state->catalog) == NULL;
    if (list == &state->txns.publishing)
        return (txn->state == TXN_COMMITTED || txn->state == TXN_VISIBLE) &&
               txn_check(txn, &state->catalog) == NULL;
    return (txn->state == TXN_ABORTED || txn->state == TXN_VISIBLE) && txn->publish_count == 0 &&
           (txn->db == SYSTEM_DB_ID) == (list == &state->txns.system);
}

/* A single-load transaction and its load share one key. */
static void add_requests(struct cursor *cursor, struct txn_table *txns, struct txn *txn)
{
    if (txn_table_find_request(txns, &txn->begin_key) != NULL)
        cursor_fail(cursor, TG_CORRUPT);
    txn_table_add_request(txns, &txn->begin_key, txn);
    for (uint32_t i = txn->explicit_begin ? 0 : 1; i < txn->load_count; i++) {
        if (txn_table_find_request(txns, &txn->loads[i].key) != NULL)
            cursor_fail(cursor, TG_CORRUPT);
        txn_table_add_request(txns, &txn->loads[i].key, txn);
    }
}

static void decode_txn(struct cursor *cursor, struct state *state, struct txn_list *list,
                       bool strip)
{
    struct txn_table *txns = &state->txns;
    struct txn *txn = tg_must_calloc(1, sizeof *txn);
    record_read(txn_record, cursor, txn);
    char *user = (char *)txn->user;
    txn->user = user != NULL ? txn_table_user(txns, user) : NULL;
    free(user);
    if (cursor->err == 0 && !is_consistent(state, txn, list))
        cursor_fail(cursor, TG_CORRUPT);
    if (cursor->err != 0) {
        txn_free(txn);
        return;
    }
    txn_table_add(txns, txn);
    add_requests(cursor, txns, txn);
    if (list == &txns->finished || list == &txns->system) {
        txn->confirmed = txn->state == TXN_VISIBLE;
        txn_table_add_finished(txns, txn);
        return;
    }
    if (strip)
        txn_strip(txn);
    txn_list_append(list, txn);
    precommit_count(&state->catalog, txn);
    for (uint32_t i = 0; i < txn->table_count; i++)
        catalog_table_ref(catalog_table_by_id(&state->catalog, txn->tables[i].table));
    struct database *database = catalog_stored_database(&state->catalog, txn->db);
    if (database != NULL && txn->state != TXN_VISIBLE)
        database->running_txns++;
}

static void decode_list(struct cursor *cursor, struct state *state, struct txn_list *list,
                        bool strip)
{
    uint32_t count = mp_read_array(cursor, UINT32_MAX);
    for (uint32_t i = 0; cursor->err == 0 && i < count; i++) {
        decode_txn(cursor, state, list, strip);
        loop_progress_report();
    }
}

void txn_table_decode(struct cursor *cursor, struct state *state, bool strip)
{
    mp_expect_array(cursor, TABLE_PARTS);
    decode_list(cursor, state, &state->txns.open, strip);
    decode_list(cursor, state, &state->txns.publishing, strip);
    decode_list(cursor, state, &state->txns.finished, strip);
    decode_list(cursor, state, &state->txns.system, strip);
    state->txns.evicted = mp_read_uint_max(cursor, state->next_txn);
    record_read(label_filter_record, cursor, &state->txns.evicted_labels);
    uint32_t width = request_key_record()->field_count;
    uint32_t items = mp_read_array(cursor, TXN_FENCES_MAX * width);
    if (items % width != 0)
        cursor_fail(cursor, TG_CORRUPT);
    for (uint32_t i = 0; cursor->err == 0 && i < items / width; i++) {
        struct request_key key = {0};
        record_read(request_key_record, cursor, &key);
        if (cursor->err == 0 && txn_table_is_fenced(&state->txns, &key))
            cursor_fail(cursor, TG_CORRUPT);
        if (cursor->err == 0)
            txn_table_add_fence(&state->txns, &key);
    }
}
