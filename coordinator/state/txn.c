/* SPDX-License-Identifier: Apache-2.0 */
/* Lookups within a transaction, and its encoding in snapshots. */
#include "coordinator/state/txn.h"

#include <stdlib.h>

#include "common/codec/msgpack.h"

void txn_free(struct txn *txn)
{
    for (uint32_t i = 0; i < txn->load_count; i++)
        free(txn->loads[i].tablets);
    free(txn->loads);
    free(txn->tables);
    free(txn->publish);
    free(txn->label);
    free(txn->reason);
    free(txn);
}

struct txn_load *txn_find_load(const struct txn *txn, rowset_id rowset)
{
    for (uint32_t i = 0; i < txn->load_count; i++) {
        if (txn->loads[i].rowset == rowset)
            return &txn->loads[i];
    }
    return NULL;
}

static int compare_tablet(const void *key, const void *element)
{
    tablet_id tablet = *(const tablet_id *)key;
    tablet_id other = ((const struct txn_load_tablet *)element)->tablet;
    return (tablet > other) - (tablet < other);
}

const struct txn_load_tablet *txn_load_part(const struct txn_load *load, tablet_id tablet)
{
    return load->tablet_count == 0 ? NULL
                                   : bsearch(&tablet, load->tablets, load->tablet_count,
                                             sizeof *load->tablets, compare_tablet);
}

bool txn_can_be_bound(const struct txn *txn, tablet_id tablet)
{
    if (txn->state != TXN_COMMITTED)
        return false;
    for (uint32_t i = 0; i < txn->load_count; i++) {
        const struct txn_load_tablet *part = txn_load_part(&txn->loads[i], tablet);
        if (part != NULL && part->sealed == 0)
            return false;
    }
    return true;
}

version_t txn_table_version(const struct txn *txn, table_id table)
{
    for (uint32_t i = 0; i < txn->table_count; i++) {
        if (txn->tables[i].table == table)
            return txn->tables[i].version;
    }
    return 0;
}

static void encode_key(const struct request_key *key, struct buf *out)
{
    mp_uint(out, key->node);
    mp_uint(out, key->epoch);
    mp_uint(out, key->request);
}

static void encode_load(const struct txn_load *load, struct buf *out)
{
    mp_array(out, LOAD_FIELDS);
    mp_uint(out, load->rowset);
    mp_uint(out, load->state);
    mp_uint(out, load->table);
    encode_key(&load->key, out);
    mp_uint(out, load->seen_version);
    mp_uint(out, load->placement_epoch);
    mp_uint(out, load->rows);
    mp_uint(out, load->bytes);
    mp_array(out, load->tablet_count * LOAD_TABLET_FIELDS);
    for (uint32_t i = 0; i < load->tablet_count; i++) {
        const struct txn_load_tablet *tablet = &load->tablets[i];
        mp_uint(out, tablet->tablet);
        mp_uint(out, tablet->rows);
        mp_uint(out, tablet->bytes);
        mp_bin(out, tablet->digest.bytes, sizeof tablet->digest.bytes);
        mp_uint(out, tablet->sealed);
    }
}

void txn_encode(const struct txn *txn, struct buf *out)
{
    mp_array(out, TXN_FIELDS);
    mp_uint(out, txn->id);
    mp_uint(out, txn->db);
    mp_str(out, txn->label);
    mp_str(out, txn->user);
    mp_uint(out, txn->state);
    mp_bool(out, txn->two_phase);
    mp_bool(out, txn->explicit_begin);
    mp_bool(out, txn->failed);
    encode_key(&txn->begin_key, out);
    encode_key(&txn->finish_key, out);
    mp_uint(out, txn->state_seq);
    mp_uint(out, txn->timeout_ms);
    mp_uint(out, txn->begin_elapsed_ms);
    mp_uint(out, txn->precommit_elapsed_ms);
    mp_uint(out, txn->commit_elapsed_ms);
    mp_uint(out, txn->final_elapsed_ms);
    mp_uint(out, txn->begin_us);
    mp_uint(out, txn->precommit_us);
    mp_uint(out, txn->commit_us);
    mp_uint(out, txn->visible_us);
    if (txn->reason != NULL)
        mp_str(out, txn->reason);
    else
        mp_nil(out);
    mp_array(out, txn->load_count);
    for (uint32_t i = 0; i < txn->load_count; i++)
        encode_load(&txn->loads[i], out);
    mp_array(out, txn->table_count * REF_FIELDS);
    for (uint32_t i = 0; i < txn->table_count; i++) {
        mp_uint(out, txn->tables[i].table);
        mp_uint(out, txn->tables[i].version);
        mp_bool(out, txn->tables[i].gone);
        mp_bool(out, txn->tables[i].truncate);
    }
    mp_array(out, txn->publish_count * PUBLISH_FIELDS);
    for (uint32_t i = 0; i < txn->publish_count; i++) {
        mp_uint(out, txn->publish[i].tablet);
        mp_uint(out, txn->publish[i].table_index);
        mp_uint(out, txn->publish[i].prev);
        mp_uint(out, txn->publish[i].confirmed);
        mp_bool(out, txn->publish[i].lost);
    }
}
