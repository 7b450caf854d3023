/* SPDX-License-Identifier: Apache-2.0 */
/* Binds versions on the meta writer, and scans them at startup and during scrubbing. Corruption
 * affects only the tablet whose records are corrupt, and repeating a bind rewrites its records. */
#include "participant/store/version_store.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/failpoint.h"
#include "common/base/log.h"
#include "participant/store/store_internal.h"
#include "participant/store/store_keys.h"

enum { BIND_BYTES = 160, BIND_ROWSET_BYTES = 96 };

struct bind_job {
    struct store_job job; /* must be first */
    struct store *store;
    const struct publish_bind *binds;
    uint32_t count;
    uint64_t now_us;
    bind_decide decide;
    uint8_t *status;
    version_store_done done;
    void *data;
    struct bind_staged staged[LOADS_PER_TXN_MAX]; /* scratch for the current bind */
};

/* Reads the tablet record. If it is missing or corrupt, derives it from the version records and
 * sets *rebuilt. */
static int read_tablet(struct bind_job *self, struct lmdb_txn *txn, const struct publish_bind *bind,
                       struct tablet_value *value, bool *rebuilt)
{
    struct store_key key;
    struct slice bytes;
    store_key_tablet(&key, bind->tablet);
    *rebuilt = !lmdb_txn_get(txn, self->store->db_tablet, store_key_slice(&key), &bytes) ||
               tablet_value_decode(store_key_slice(&key), bytes, value) != 0;
    if (!*rebuilt)
        return 0;
    *value = (struct tablet_value){.state = TABLET_LIVE,
                                   .table = bind->table,
                                   .partition = STORE_PARTITION,
                                   .schema = 1,
                                   .last = version_last_recorded(self->store, txn, bind->tablet)};
    if (value->last != 0)
        log_error("store", "corrupt tablet record rebuilt tablet=%lu last=%lu", bind->tablet,
                  value->last);
    return txn->err;
}

static bool same_version(const struct version_value *value, const struct publish_bind *bind)
{
    if (value->txn != bind->txn || value->prev != bind->prev || value->replace != bind->replace ||
        value->rowset_count != bind->rowset_count)
        return false;
    for (uint32_t i = 0; i < bind->rowset_count; i++) {
        struct publish_rowset rowset;
        version_value_rowset(value, i, &rowset);
        if (rowset.rowset != bind->rowsets[i].rowset ||
            !digest_equal(&rowset.digest, &bind->rowsets[i].digest))
            return false;
    }
    return true;
}

/* Determines whether the bind's i-th rowset is sealed. If the staged or version record is corrupt,
 * falls back to the rowset record, which exists from seal to drop. */
static void read_staged(struct bind_job *self, struct lmdb_txn *txn,
                        const struct publish_bind *bind, uint32_t i, bool corrupt)
{
    struct store_key key;
    struct slice bytes;
    struct staged_value staged;
    struct rowset_value value;
    self->staged[i].sealed = false;
    store_key_staged(&key, bind->txn, bind->rowsets[i].rowset, bind->tablet);
    if (lmdb_txn_get(txn, self->store->db_staged, store_key_slice(&key), &bytes)) {
        if (staged_value_decode(store_key_slice(&key), bytes, &staged) == 0) {
            self->staged[i] = (struct bind_staged){staged.state == STAGED_SEALED, staged.digest};
            return;
        }
        corrupt = true;
    }
    store_key_rowset(&key, bind->tablet, bind->rowsets[i].rowset);
    if (corrupt && lmdb_txn_get(txn, self->store->db_rowset, store_key_slice(&key), &bytes) &&
        rowset_value_peek(store_key_slice(&key), bytes, &value) == 0 && value.txn == bind->txn)
        self->staged[i] = (struct bind_staged){true, value.digest};
}

static int read_facts(struct bind_job *self, struct lmdb_txn *txn, const struct publish_bind *bind,
                      struct bind_facts *facts)
{
    struct store_key key;
    struct slice bytes;
    struct version_value version;
    store_key_version(&key, bind->tablet, bind->version);
    if (lmdb_txn_get(txn, self->store->db_version, store_key_slice(&key), &bytes)) {
        facts->bound = version_value_decode(store_key_slice(&key), bytes, &version) == 0;
        facts->corrupt = !facts->bound;
        facts->bound_same = facts->bound && same_version(&version, bind);
    }
    if (facts->corrupt)
        log_error("store", "corrupt version record tablet=%lu version=%lu", bind->tablet,
                  bind->version);
    for (uint32_t i = 0; i < bind->rowset_count; i++)
        read_staged(self, txn, bind, i, facts->corrupt);
    facts->staged = self->staged;
    return txn->err;
}

/* Deletes the staged records of the bind's sealed rowsets. Also needed for a version that is
 * already bound, because a repair may have staged its rowsets again. */
static int unstage(struct bind_job *self, struct lmdb_txn *txn, const struct publish_bind *bind)
{
    for (uint32_t i = 0; i < bind->rowset_count; i++) {
        struct store_key key;
        store_key_staged(&key, bind->txn, bind->rowsets[i].rowset, bind->tablet);
        if (self->staged[i].sealed &&
            digest_equal(&self->staged[i].digest, &bind->rowsets[i].digest))
            lmdb_txn_delete(txn, self->store->db_staged, store_key_slice(&key));
    }
    return txn->err;
}

static int write_version(struct bind_job *self, struct lmdb_txn *txn,
                         const struct publish_bind *bind)
{
    struct version_value version = {.replace = bind->replace,
                                    .prev = bind->prev,
                                    .txn = bind->txn,
                                    .table = bind->table,
                                    .bound_us = self->now_us,
                                    .rowset_count = bind->rowset_count};
    struct buf bytes = BUF_INIT;
    struct store_key key;
    store_key_version(&key, bind->tablet, bind->version);
    version_value_encode(store_key_slice(&key), &version, bind->rowsets, &bytes);
    int err = bytes.err;
    if (err == 0)
        lmdb_txn_put(txn, self->store->db_version, store_key_slice(&key),
                     slice_of(bytes.data, bytes.len));
    buf_close(&bytes);
    return err;
}

static int write_tablet(struct bind_job *self, struct lmdb_txn *txn, tablet_id tablet,
                        const struct tablet_value *value)
{
    struct buf bytes = BUF_INIT;
    struct store_key key;
    store_key_tablet(&key, tablet);
    tablet_value_encode(store_key_slice(&key), value, &bytes);
    int err = bytes.err;
    if (err == 0)
        lmdb_txn_put(txn, self->store->db_tablet, store_key_slice(&key),
                     slice_of(bytes.data, bytes.len));
    buf_close(&bytes);
    return err;
}

static int apply_bind(struct bind_job *self, struct lmdb_txn *txn, const struct publish_bind *bind,
                      uint8_t *status)
{
    struct tablet_value tablet;
    struct bind_facts facts = {0};
    bool rebuilt;
    int err = read_tablet(self, txn, bind, &tablet, &rebuilt);
    if (err == 0 && tablet.state == TABLET_DROPPING) {
        *status = PUBLISH_BEHIND;
        return 0;
    }
    facts.last = tablet.last;
    if (err == 0)
        err = read_facts(self, txn, bind, &facts);
    if (err != 0)
        return err;
    *status = (uint8_t)self->decide(bind, &facts);
    if (*status != PUBLISH_BOUND)
        return 0;
    if (!facts.bound)
        err = write_version(self, txn, bind);
    if (tablet.last < bind->version)
        tablet.last = bind->version;
    if (err == 0 && (rebuilt || tablet.last != facts.last))
        err = write_tablet(self, txn, bind->tablet, &tablet);
    return err != 0 ? err : unstage(self, txn, bind);
}

static int bind_apply(struct store_job *job, struct lmdb_txn *txn)
{
    struct bind_job *self = (struct bind_job *)job;
    for (uint32_t i = 0; i < self->count; i++) {
        int err = apply_bind(self, txn, &self->binds[i], &self->status[i]);
        if (err != 0) {
            /* Abort the transaction, which may already contain earlier binds of this message. */
            txn->err = err;
            return err;
        }
    }
    FAILPOINT("part.bind_before_commit");
    return 0;
}

static void bind_done(struct store_job *job, int err)
{
    struct bind_job *self = (struct bind_job *)job;
    if (err != 0)
        memset(self->status, PUBLISH_FAILED, self->count);
    self->done(self->data, err);
    free(self);
}

int version_store_bind(struct store *store, const struct publish_bind *binds, uint32_t count,
                       uint64_t now_us, bind_decide decide, uint8_t *status,
                       version_store_done done, void *data)
{
    struct bind_job *self = calloc(1, sizeof *self);
    if (self == NULL)
        return TG_NOMEM;
    /* The transaction is already committed, so binding may use the reserves. */
    self->job = (struct store_job){.essential = true, .apply = bind_apply, .done = bind_done};
    self->store = store;
    self->binds = binds;
    self->count = count;
    self->now_us = now_us;
    self->decide = decide;
    self->status = status;
    self->done = done;
    self->data = data;
    for (uint32_t i = 0; i < count; i++)
        self->job.bytes += BIND_BYTES + (size_t)binds[i].rowset_count * BIND_ROWSET_BYTES;
    int err = store_writer_submit(store->meta_writer, &self->job);
    if (err != 0)
        free(self);
    return err;
}
