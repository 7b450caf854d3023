/* SPDX-License-Identifier: Apache-2.0 */
/* Who this node is: one record of the sub-database `meta`. */
#include <string.h>

#include "common/base/endian.h"
#include "participant/store/store.h"
#include "participant/store/store_internal.h"
#include "participant/store/store_keys.h"

enum { NUMBER_BYTES = 8, IDENTITY_BYTES = 512 };

static void get_text(struct lmdb_txn *txn, MDB_dbi db, const char *name, char *out, size_t cap,
                     int *err)
{
    struct slice value;
    out[0] = '\0';
    if (!lmdb_txn_get(txn, db, slice_str(name), &value))
        return;
    if (value.len >= cap) {
        *err = TG_CORRUPT;
        return;
    }
    memcpy(out, value.data, value.len);
    out[value.len] = '\0';
}

static uint64_t get_number(struct lmdb_txn *txn, MDB_dbi db, const char *name, int *err)
{
    struct slice value;
    if (!lmdb_txn_get(txn, db, slice_str(name), &value))
        return 0;
    if (value.len != NUMBER_BYTES) {
        *err = TG_CORRUPT;
        return 0;
    }
    return load_u64le(value.data);
}

/* As stores of the first format have it: each value under its own name. */
static int take_first(struct lmdb_txn *txn, MDB_dbi db, struct store_identity *identity)
{
    static const char *const names[] = {"node_uuid", "cluster_uuid",  "node",
                                        "nonce",     "pending_nonce", "epoch"};
    int err = 0;
    get_text(txn, db, names[0], identity->node_uuid, sizeof identity->node_uuid, &err);
    get_text(txn, db, names[1], identity->cluster_uuid, sizeof identity->cluster_uuid, &err);
    uint64_t node = get_number(txn, db, names[2], &err);
    identity->nonce = get_number(txn, db, names[3], &err);
    identity->pending_nonce = get_number(txn, db, names[4], &err);
    identity->epoch = get_number(txn, db, names[5], &err);
    identity->node = (node_id)node;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        lmdb_txn_delete(txn, db, slice_str(names[i]));
    return node > UINT32_MAX ? TG_CORRUPT : err;
}

static int put_identity(struct lmdb_txn *txn, MDB_dbi db, const struct store_identity *identity)
{
    struct slice key = slice_str("identity");
    struct buf bytes = BUF_INIT;
    identity_value_encode(key, identity, &bytes);
    int err = bytes.err;
    if (err == 0)
        lmdb_txn_put(txn, db, key, slice_of(bytes.data, bytes.len));
    buf_close(&bytes);
    return err != 0 ? err : txn->err;
}

int store_identity_begin(struct store *store, struct lmdb_txn *txn, bool is_new)
{
    struct store_identity identity = {0};
    int err = is_new ? 0 : take_first(txn, store->db_meta, &identity);
    return err != 0 ? err : put_identity(txn, store->db_meta, &identity);
}

int store_identity_load(struct store *store, struct store_identity *identity)
{
    struct lmdb_txn txn;
    struct slice key = slice_str("identity");
    struct slice bytes;
    memset(identity, 0, sizeof *identity);
    int err = lmdb_txn_read(&store->meta, &txn);
    if (err != 0)
        return err;
    /* The record is created with the store, so its absence means corruption, not a new node. */
    if (lmdb_txn_get(&txn, store->db_meta, key, &bytes))
        err = identity_value_decode(key, bytes, identity);
    else
        err = txn.err != 0 ? txn.err : TG_CORRUPT;
    lmdb_txn_abort(&txn);
    return err;
}

struct save {
    const struct store *store;
    const struct store_identity *identity;
};

static int apply_save(void *data, struct lmdb_txn *txn)
{
    const struct save *save = data;
    return put_identity(txn, save->store->db_meta, save->identity);
}

int store_identity_save(struct store *store, const struct store_identity *identity)
{
    struct save save = {store, identity};
    /* May use the reserve: a node must be able to start on a full disk. */
    return store_writer_run(store->meta_writer, true, IDENTITY_BYTES, apply_save, &save);
}
