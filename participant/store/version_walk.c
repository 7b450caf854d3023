/* SPDX-License-Identifier: Apache-2.0 */
/* Reading versions of tablets: all of them at start, those of one tablet in search of damage. What
 * is wrong with the records of one tablet ends that tablet's chain and no other one. */
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "participant/store/store_internal.h"
#include "participant/store/store_keys.h"
#include "participant/store/version_store.h"

/* A merge join of two cursors, since either the tablet record or its versions may be missing. */
struct walk {
    struct lmdb_txn txn;
    struct lmdb_cursor tablets;
    struct lmdb_cursor versions;
    bool tablet_valid;
    bool version_valid;
    uint64_t tablet;     /* the current keys, if the cursors are valid */
    uint64_t version[2]; /* tablet, version */
    int (*fn)(void *data, const struct version_record *);
    void *data;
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

static int visit_version(struct walk *walk, const struct version_value *value)
{
    struct version_record record = {.tablet = walk->version[0],
                                    .table = value->table,
                                    .version = walk->version[1],
                                    .prev = value->prev,
                                    .txn = value->txn,
                                    .replace = value->replace,
                                    .bound_us = value->bound_us,
                                    .rowset_count = value->rowset_count,
                                    .rowsets = walk->rowsets};
    if (walk->fn == NULL)
        return 0;
    for (uint32_t i = 0; i < value->rowset_count; i++)
        version_value_rowset(value, i, &walk->rowsets[i]);
    return walk->fn(walk->data, &record);
}

/* Visits a tablet's versions up to the first corrupt or missing one. */
static int walk_versions(struct walk *walk, tablet_id tablet, version_t *first, version_t *last,
                         version_t *first_missing)
{
    int err = 0;
    while (err == 0 && walk->version_valid && walk->version[0] == tablet) {
        struct version_value value;
        version_t version = walk->version[1];
        if (*first_missing != 0) {
            /* Skip the rest of the tablet. */
        } else if (version_value_decode(walk->versions.key, walk->versions.value, &value) != 0) {
            *first_missing = version;
        } else if (value.prev != *last) {
            *first_missing = value.prev > *last ? value.prev : version;
        } else {
            *first = *first == 0 ? version : *first;
            *last = version;
            err = visit_version(walk, &value);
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
    int err = walk_versions(walk, tablet, &first, &last, first_missing);
    if (dropping)
        *first_missing = 0;
    else if (*first_missing == 0 && !known)
        *first_missing = first;
    else if (*first_missing == 0 && value.last != last)
        *first_missing = value.last > last ? value.last : last;
    if (walk->tablet_valid && walk->tablet == tablet)
        parse_tablet_key(walk, lmdb_cursor_next(&walk->tablets));
    if (*first_missing != 0)
        log_error("store", "corrupt records tablet=%lu last=%lu first_missing=%lu", tablet, last,
                  *first_missing);
    return err;
}

version_t version_last_recorded(struct store *store, struct lmdb_txn *txn, tablet_id tablet)
{
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t numbers[2];
    version_t last = 0;
    if (!lmdb_cursor_open(&cursor, txn, store->db_version))
        return 0;
    store_key_version(&key, tablet, UINT64_MAX);
    if (lmdb_cursor_seek_back(&cursor, store_key_slice(&key)) &&
        store_key_parse(cursor.key, 2, numbers) == 0 && numbers[0] == tablet)
        last = numbers[1];
    lmdb_cursor_close(&cursor);
    return last;
}

static int walk_open(struct store *store, struct walk **walk)
{
    struct walk *self = calloc(1, sizeof *self);
    if (self == NULL)
        return TG_NOMEM;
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
