/* SPDX-License-Identifier: Apache-2.0 */
/* Binds versions on the meta writer, and scans them at startup and during scrubbing. Corruption
 * affects only the tablet whose records are corrupt, and repeating a bind rewrites its records. */
#include "participant/storage/store/version_store.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "participant/storage/store/shared_store.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"
#include "participant/storage/store/version_batch.h"

enum { BIND_BYTES = 160, BIND_ROWSET_BYTES = 96 };

/* A tablet of the message. What its binds change is written at the end. */
struct bound_tablet {
    tablet_id id;
    struct tablet_value value;
    bool rebuilt, changed;
    struct version_batch batch;
    UT_hash_handle hh;
};

struct bind_work {
    struct store_work work; /* must be first */
    struct store *store;
    struct publish_bind *binds;
    uint32_t count;
    uint64_t now_us;
    bind_decide decide;
    uint8_t *status;
    version_store_done done;
    void *data;
    struct shared_binder shared;
    struct bound_tablet *tablets;
    MDB_dbi database;            /* of the current bind's record */
    struct bind_staged staged[]; /* scratch for the current bind */
};

/* Reads the tablet record once. If it is missing or corrupt, derives it from the version records. */
static struct bound_tablet *read_tablet(struct bind_work *self, struct lmdb_txn *txn,
                                        const struct publish_bind *bind)
{
    const unsigned hash = (unsigned)(bind->tablet * UINT64_C(0x9e3779b97f4a7c15) >> 32);
    struct bound_tablet *tablet;
    struct store_key key;
    struct slice bytes;
    HASH_FIND_BYHASHVALUE(hh, self->tablets, &bind->tablet, sizeof bind->tablet, hash, tablet);
    if (tablet != NULL)
        return tablet;
    tablet = tg_must_calloc(1, sizeof *tablet);
    tablet->id = bind->tablet;
    HASH_ADD_BYHASHVALUE(hh, self->tablets, id, sizeof tablet->id, hash, tablet);
    store_key_tablet(&key, bind->tablet);
    tablet->rebuilt = !lmdb_txn_get(txn, self->store->db_tablet, store_key_slice(&key), &bytes) ||
                      tablet_value_decode(store_key_slice(&key), bytes, &tablet->value) != 0;
    if (!tablet->rebuilt)
        return tablet;
    tablet->value =
        (struct tablet_value){.state = TABLET_LIVE,
                              .table = bind->table,
                              .partition = STORE_PARTITION,
                              .schema = 1,
                              .last = version_last_recorded(self->store, txn, bind->tablet)};
    if (tablet->value.last != 0)
        log_error("store", "corrupt tablet record rebuilt tablet=%lu last=%lu", bind->tablet,
                  tablet->value.last);
    return tablet;
}

static bool same_version(const struct version_value *value, const struct publish_bind *bind)
{
    if (value->txn != bind->txn || value->prev != bind->prev || value->replace != bind->replace ||
        value->parent != bind->parent || value->rowset_count != bind->rowset_count)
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

static bool read_shared(struct bind_work *self, const struct publish_bind *bind, uint32_t i,
                        bool or_bound)
{
    struct bind_staged *staged = &self->staged[i];
    *staged = (struct bind_staged){0};
    staged->sealed =
        shared_binder_find(&self->shared, bind->txn, bind->tablet, bind->rowsets[i].rowset,
                           or_bound, &staged->digest, &staged->bytes);
    return staged->sealed;
}

/* Determines whether the bind's i-th rowset is sealed. If the staged or version record is corrupt,
 * falls back to the rowset record, which exists from seal to drop. */
static void read_staged(struct bind_work *self, struct lmdb_txn *txn,
                        const struct publish_bind *bind, uint32_t i, bool corrupt)
{
    struct store_key key;
    struct slice bytes;
    struct staged_value staged;
    struct rowset_value value;
    if (read_shared(self, bind, i, corrupt))
        return;
    store_key_staged(&key, bind->txn, bind->rowsets[i].rowset, bind->tablet);
    if (lmdb_txn_get(txn, self->store->db_staged, store_key_slice(&key), &bytes)) {
        if (staged_value_decode(store_key_slice(&key), bytes, &staged) == 0) {
            self->staged[i] =
                (struct bind_staged){staged.state == STAGED_SEALED, staged.digest, staged.bytes};
            return;
        }
        corrupt = true;
    }
    store_key_rowset(&key, bind->tablet, bind->rowsets[i].rowset);
    if (corrupt && lmdb_txn_get(txn, self->store->db_rowset, store_key_slice(&key), &bytes) &&
        rowset_value_peek(store_key_slice(&key), bytes, &value) == 0 && value.txn == bind->txn)
        self->staged[i] = (struct bind_staged){true, value.digest, value.content.len};
}

/* Whether a bind repeats an entry that is only in a pack. A trimmed entry cannot be compared, but it
 * was visible, and the log never assigns a version twice. */
static bool same_packed(struct store *store, struct lmdb_txn *txn, const struct publish_bind *bind)
{
    struct pack pack;
    version_t unused;
    int err = pack_get(store, txn, bind->tablet, bind->version - 1, &pack, &unused);
    const struct pack_entry *entry = pack_next(&pack, bind->version - 1);
    bool same =
        entry != NULL && entry->bind.version == bind->version && entry->bind.txn == bind->txn &&
        entry->bind.prev == bind->prev && entry->bind.replace == bind->replace &&
        entry->bind.parent == bind->parent && entry->bind.rowset_count == bind->rowset_count &&
        (bind->rowset_count == 0 || memcmp(entry->bind.rowsets, bind->rowsets,
                                           bind->rowset_count * sizeof *bind->rowsets) == 0);
    pack_close(&pack);
    if (err == TG_NOMEM)
        txn->err = err;
    return same || err == TG_EXPIRED;
}

/* Compares a bind up to the tablet's last version with what is stored. Returns false if the version is
 * packed and has no record. */
static bool read_bound(struct bind_work *self, struct lmdb_txn *txn, struct publish_bind *bind,
                       struct bind_facts *facts)
{
    struct store_key key;
    struct slice bytes;
    struct version_values values;
    struct checkpoint checkpoint;
    version_t last = bind->version; /* of the record */
    bool has_checkpoint = checkpoint_get(self->store, txn, bind->tablet, &checkpoint) == 0;
    bool packed = has_checkpoint && bind->version <= checkpoint.version;
    int err;
    store_key_version(&key, bind->tablet, bind->version);
    if (packed && lmdb_txn_get(txn, self->store->db_external, store_key_slice(&key), &bytes)) {
        self->database = self->store->db_external;
        err = version_values_decode(store_key_slice(&key), bytes, &values);
    } else {
        err = version_batch_seek(self->store, txn, bind->tablet, bind->version, &last, &values);
    }
    if (packed && last != bind->version) {
        facts->bound = true;
        facts->bound_same = same_packed(self->store, txn, bind);
        return false;
    }
    facts->corrupt = err == TG_CORRUPT && (last == bind->version || has_checkpoint);
    if (facts->corrupt)
        log_error("store", "corrupt version record tablet=%lu version=%lu", bind->tablet,
                  bind->version);
    for (uint32_t i = 0; i < values.count; i++) {
        struct version_value *value = &values.items[i];
        if (value->version != bind->version)
            continue;
        if (packed) /* the predecessors of resident entries are not kept */
            value->prev = bind->prev;
        facts->bound = true;
        facts->bound_same = same_version(value, bind);
        bind->bytes = value->bytes;
    }
    return true;
}

static int read_facts(struct bind_work *self, struct lmdb_txn *txn, struct publish_bind *bind,
                      struct bind_facts *facts)
{
    facts->staged = self->staged;
    self->database = self->store->db_version;
    if (bind->version <= facts->last && !read_bound(self, txn, bind, facts)) {
        /* No record would own rowsets that were staged again, so they are left as garbage. Shared ones
         * need none. */
        for (uint32_t i = 0; i < bind->rowset_count; i++)
            (void)read_shared(self, bind, i, false);
        return txn->err;
    }
    uint64_t staged_bytes = 0;
    for (uint32_t i = 0; i < bind->rowset_count; i++) {
        read_staged(self, txn, bind, i, facts->corrupt);
        staged_bytes += self->staged[i].bytes;
    }
    if (!facts->bound)
        bind->bytes = staged_bytes;
    return txn->err;
}

/* Deletes the staged records of the bind's sealed rowsets. Also needed for a version that is
 * already bound, because a repair may have staged its rowsets again. */
static int unstage(struct bind_work *self, struct lmdb_txn *txn, const struct publish_bind *bind)
{
    for (uint32_t i = 0; i < bind->rowset_count; i++) {
        struct store_key key;
        store_key_staged(&key, bind->txn, bind->rowsets[i].rowset, bind->tablet);
        if (self->staged[i].sealed &&
            digest_equal(&self->staged[i].digest, &bind->rowsets[i].digest) &&
            !shared_binder_bind(&self->shared, bind->tablet, bind->rowsets[i].rowset,
                                bind->version))
            lmdb_txn_delete(txn, self->store->db_staged, store_key_slice(&key));
    }
    return txn->err;
}

static int write_version(struct bind_work *self, struct lmdb_txn *txn, struct bound_tablet *tablet,
                         const struct publish_bind *bind)
{
    TG_CHECK(bind->version > bind->prev);
    for (uint32_t i = 0; i < bind->rowset_count; i++)
        TG_CHECK(self->staged[i].sealed);
    struct version_value version = {.version = bind->version,
                                    .replace = bind->replace,
                                    .parent = bind->parent,
                                    .prev = bind->prev,
                                    .txn = bind->txn,
                                    .table = bind->table,
                                    .bound_us = self->now_us,
                                    .bytes = bind->bytes,
                                    .rowset_count = bind->rowset_count};
    bool appends = bind->version > tablet->value.last;
    bool batched = appends && bind->rowset_count == 1 && !bind->replace;
    if (!batched || tablet->batch.count == VERSION_BATCH_MAX)
        version_batch_put(self->store, txn, tablet->id, &tablet->batch);
    if (batched) {
        version_batch_add(&tablet->batch, &version, bind->rowsets);
        return txn->err;
    }
    if (!appends)
        version_batch_keep_corrupt(self->store, txn, tablet->id, bind->prev);
    struct buf bytes = BUF_INIT;
    struct store_key key;
    store_key_version(&key, bind->tablet, bind->version);
    version_value_encode(store_key_slice(&key), &version, bind->rowsets, &bytes);
    lmdb_txn_put_buf(txn, self->database, store_key_slice(&key), &bytes);
    return txn->err;
}

/* Also frees them. */
static void write_tablets(struct bind_work *self, struct lmdb_txn *txn)
{
    struct bound_tablet *tablet = self->tablets;
    HASH_CLEAR(hh, self->tablets);
    for (struct bound_tablet *next; tablet != NULL; tablet = next) {
        next = tablet->hh.next;
        version_batch_put(self->store, txn, tablet->id, &tablet->batch);
        if (tablet->changed) {
            struct buf bytes = BUF_INIT;
            struct store_key key;
            store_key_tablet(&key, tablet->id);
            tablet_value_encode(store_key_slice(&key), &tablet->value, &bytes);
            lmdb_txn_put_buf(txn, self->store->db_tablet, store_key_slice(&key), &bytes);
        }
        free(tablet);
    }
}

static int apply_bind(struct bind_work *self, struct lmdb_txn *txn, struct publish_bind *bind,
                      uint8_t *status)
{
    struct bound_tablet *tablet = read_tablet(self, txn, bind);
    struct bind_facts facts = {.last = tablet->value.last};
    if (tablet->value.state == TABLET_DROPPING) {
        *status = PUBLISH_LAGGING;
        return 0;
    }
    if (bind->version <= facts.last) /* it may repeat a version of the batch */
        version_batch_put(self->store, txn, tablet->id, &tablet->batch);
    int err = read_facts(self, txn, bind, &facts);
    if (err != 0)
        return err;
    *status = (uint8_t)self->decide(bind, &facts);
    if (*status != PUBLISH_BOUND)
        return 0;
    if (!facts.bound)
        err = write_version(self, txn, tablet, bind);
    tablet->changed |= tablet->rebuilt || bind->version > facts.last;
    if (bind->version > facts.last)
        tablet->value.last = bind->version;
    return err != 0 ? err : unstage(self, txn, bind);
}

static int bind_apply(struct store_work *work, struct lmdb_txn *txn)
{
    struct bind_work *self = (struct bind_work *)work;
    self->shared = (struct shared_binder){.store = self->store, .txn = txn};
    /* An error aborts the transaction, which may already contain earlier binds of this message. */
    for (uint32_t i = 0; i < self->count && txn->err == 0; i++) {
        int err = apply_bind(self, txn, &self->binds[i], &self->status[i]);
        if (err != 0)
            txn->err = err;
    }
    shared_binder_close(&self->shared);
    write_tablets(self, txn);
    store_put_log_points(self->store, txn);
    if (txn->err != 0)
        return txn->err;
    FAILPOINT("part.bind_before_commit");
    return 0;
}

static void bind_done(struct store_work *work, int err)
{
    struct bind_work *self = (struct bind_work *)work;
    if (err != 0)
        memset(self->status, PUBLISH_FAILED, self->count);
    self->done(self->data, err);
    free(self);
}

int version_store_bind(struct store *store, struct publish_bind *binds, uint32_t count,
                       uint64_t now_us, bind_decide decide, uint8_t *status,
                       version_store_done done, void *data)
{
    uint32_t rowsets_max = 0;
    for (uint32_t i = 0; i < count; i++)
        rowsets_max = MAX(rowsets_max, binds[i].rowset_count);
    TG_CHECK(rowsets_max <= LOADS_PER_TXN_MAX);
    struct bind_work *self = tg_must_calloc(1, sizeof *self + rowsets_max * sizeof *self->staged);
    /* The transaction is already committed, so binding may use the reserves. */
    self->work = (struct store_work){
        .essential = true, .needs_deferred = true, .apply = bind_apply, .done = bind_done};
    self->store = store;
    self->binds = binds;
    self->count = count;
    self->now_us = now_us;
    self->decide = decide;
    self->status = status;
    self->done = done;
    self->data = data;
    for (uint32_t i = 0; i < count; i++)
        self->work.bytes += BIND_BYTES + (size_t)binds[i].rowset_count * BIND_ROWSET_BYTES;
    int err = store_writer_submit(store->meta_writer, &self->work);
    if (err != 0)
        free(self);
    return err;
}

/* ---- scanning ---- */

/* A merge join of two cursors, since either the tablet record or its versions may be missing. */
struct walk {
    struct store *store;
    bool unusable; /* of the current tablet; see version_store_each */
    struct lmdb_txn txn;
    struct lmdb_cursor tablets;
    struct lmdb_cursor versions;
    bool tablet_valid;
    bool version_valid;
    uint64_t tablet;     /* the current keys, if the cursors are valid */
    uint64_t version[2]; /* tablet, version */
    int (*fn)(void *data, const struct version_record *);
    void *data;
    struct version_values values; /* of the current record */
    struct publish_rowset rowsets[LOADS_PER_TXN_MAX];
};

/* Skips malformed keys. */
static void parse_tablet_key(struct walk *walk, bool valid)
{
    while (valid && store_key_parse(walk->tablets.key, 1, &walk->tablet) != 0)
        valid = lmdb_cursor_next(&walk->tablets);
    walk->tablet_valid = valid;
}

static void parse_version_key(struct walk *walk, bool valid)
{
    while (valid && store_key_parse(walk->versions.key, 2, walk->version) != 0)
        valid = lmdb_cursor_next(&walk->versions);
    walk->version_valid = valid;
}

static bool decode_record(struct walk *walk)
{
    return version_values_decode(walk->versions.key, walk->versions.value, &walk->values) == 0;
}

static int visit_version(struct walk *walk, const struct version_value *value)
{
    struct version_record record = {.tablet = walk->version[0],
                                    .table = value->table,
                                    .version = value->version,
                                    .prev = value->prev,
                                    .txn = value->txn,
                                    .replace = value->replace,
                                    .parent = value->parent,
                                    .bytes = value->bytes,
                                    .rowset_count = value->rowset_count,
                                    .rowsets = walk->rowsets};
    if (walk->fn == NULL)
        return 0;
    for (uint32_t i = 0; i < value->rowset_count; i++)
        version_value_rowset(value, i, &walk->rowsets[i]);
    return walk->fn(walk->data, &record);
}

/* Visits the checkpoint and the resident versions. Reads need all of these, and only their count
 * shows that one is missing. */
static int walk_checkpoint(struct walk *walk, tablet_id tablet, version_t *last,
                           version_t *first_missing)
{
    struct checkpoint checkpoint;
    uint32_t count = 0;
    int err = 0;
    bool intact = checkpoint_get(walk->store, &walk->txn, tablet, &checkpoint) == 0;
    if (walk->fn != NULL && (checkpoint.version | checkpoint.trimmed | checkpoint.series) != 0)
        err = walk->fn(walk->data,
                       &(struct version_record){.tablet = tablet, .checkpoint = &checkpoint});
    while (err == 0 && intact && walk->version_valid && walk->version[0] == tablet &&
           walk->version[1] <= checkpoint.version) {
        intact = count++ < checkpoint.resident && decode_record(walk) && walk->values.count == 1;
        if (intact)
            err = visit_version(walk, &walk->values.items[0]);
        parse_version_key(walk, lmdb_cursor_next(&walk->versions));
    }
    *last = checkpoint.version;
    walk->unusable = err == 0 && (!intact || count != checkpoint.resident);
    *first_missing = walk->unusable ? 1 : 0;
    return err;
}

/* Visits a tablet's later versions up to the first corrupt or missing one. */
static int walk_versions(struct walk *walk, tablet_id tablet, version_t *first, version_t *last,
                         version_t *first_missing)
{
    int err = 0;
    while (err == 0 && walk->version_valid && walk->version[0] == tablet) {
        const struct version_value *values = walk->values.items;
        version_t version = walk->version[1];
        if (*first_missing != 0) {
            /* Skip the rest of the tablet. */
        } else if (!decode_record(walk)) {
            *first_missing = *last + 1;
        } else if (values[0].prev != *last) {
            *first_missing = values[0].prev > *last ? values[0].prev : values[0].version;
        } else {
            *first = *first == 0 ? values[0].version : *first;
            *last = version;
            for (uint32_t i = 0; i < walk->values.count && err == 0; i++)
                err = visit_version(walk, &values[i]);
        }
        parse_version_key(walk, lmdb_cursor_next(&walk->versions));
    }
    return err;
}

/* Visits one tablet. At least one cursor must be positioned on it. */
static int walk_tablet(struct walk *walk, tablet_id tablet, version_t *first_missing)
{
    struct tablet_value value = {0};
    version_t first = 0;
    version_t last = 0;
    bool known = walk->tablet_valid && walk->tablet == tablet &&
                 tablet_value_decode(walk->tablets.key, walk->tablets.value, &value) == 0;
    bool dropping = known && value.state == TABLET_DROPPING;
    *first_missing = dropping ? UINT64_MAX : 0; /* skip the versions of a partly dropped tablet */
    int err = dropping ? 0 : walk_checkpoint(walk, tablet, &last, first_missing);
    if (err == 0)
        err = walk_versions(walk, tablet, &first, &last, first_missing);
    if (dropping)
        *first_missing = 0;
    else if (*first_missing == 0 && !known)
        *first_missing = first != 0 ? first : last;
    else if (*first_missing == 0 && value.last != last)
        *first_missing = value.last > last ? value.last : last;
    if (walk->tablet_valid && walk->tablet == tablet)
        parse_tablet_key(walk, lmdb_cursor_next(&walk->tablets));
    if (*first_missing != 0)
        log_error("store", "corrupt records tablet=%lu last=%lu first_missing=%lu", tablet, last,
                  *first_missing);
    return err;
}

static int walk_open(struct store *store, struct walk **walk)
{
    struct walk *self = tg_must_calloc(1, sizeof *self);
    self->store = store;
    int err = lmdb_txn_read(&store->meta, &self->txn);
    if (err == 0 && !lmdb_cursor_open(&self->tablets, &self->txn, store->db_tablet)) {
        err = self->txn.err;
        lmdb_txn_abort(&self->txn);
    } else if (err == 0 && !lmdb_cursor_open(&self->versions, &self->txn, store->db_version)) {
        err = self->txn.err;
        lmdb_cursor_close(&self->tablets);
        lmdb_txn_abort(&self->txn);
    }
    if (err != 0)
        free(self);
    else
        *walk = self;
    return err;
}

static int walk_close(struct walk *walk, int err)
{
    if (err == 0)
        err = walk->txn.err;
    lmdb_cursor_close(&walk->versions);
    lmdb_cursor_close(&walk->tablets);
    lmdb_txn_abort(&walk->txn);
    free(walk);
    return err;
}

int version_store_each(struct store *store, int (*fn)(void *data, const struct version_record *),
                       void *data)
{
    struct walk *walk;
    int err = walk_open(store, &walk);
    if (err != 0)
        return err;
    walk->fn = fn;
    walk->data = data;
    parse_tablet_key(walk, lmdb_cursor_next(&walk->tablets));
    parse_version_key(walk, lmdb_cursor_next(&walk->versions));
    while (err == 0 && (walk->tablet_valid || walk->version_valid)) {
        struct version_record gap = {0};
        gap.tablet = !walk->version_valid || (walk->tablet_valid && walk->tablet < walk->version[0])
                         ? walk->tablet
                         : walk->version[0];
        err = walk_tablet(walk, gap.tablet, &gap.first_missing);
        gap.unusable = walk->unusable;
        if (err == 0 && gap.first_missing != 0)
            err = fn(data, &gap);
    }
    return walk_close(walk, err);
}

int version_store_check(struct store *store, tablet_id tablet, version_t *first_missing)
{
    struct walk *walk;
    struct store_key key;
    int err = walk_open(store, &walk);
    *first_missing = 0;
    if (err != 0)
        return err;
    store_key_tablet(&key, tablet);
    parse_tablet_key(walk, lmdb_cursor_seek(&walk->tablets, store_key_slice(&key)));
    store_key_version(&key, tablet, 0);
    parse_version_key(walk, lmdb_cursor_seek(&walk->versions, store_key_slice(&key)));
    err = walk_tablet(walk, tablet, first_missing);
    return walk_close(walk, err);
}
