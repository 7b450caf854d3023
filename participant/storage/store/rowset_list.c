/* SPDX-License-Identifier: Apache-2.0 */
/* Lists rowsets by collecting facts from the block, rowset, staged and version databases into one
 * array, sorting it, and joining the facts of each rowset. */
#include "participant/storage/store/rowset_list.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/endian.h"
#include "participant/storage/store/shared_store.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"

enum { LIST_MIN = 256 };

enum known { KNOWN_EXTENTS = 1, KNOWN_RECORD = 2, KNOWN_BOUND = 4, KNOWN_STAGED = 8 };

struct fact {
    tablet_id tablet;
    rowset_id rowset;
    txn_id txn;
    uint8_t known;  /* one of enum known */
    uint8_t staged; /* KNOWN_STAGED: enum staged_state */
};

struct facts {
    struct store *store;
    struct lmdb_txn *txn; /* of the meta environment */
    tablet_id only;       /* 0 for all tablets */
    struct fact *facts;
    uint32_t count;
    uint32_t capacity;
};

static bool is_wanted(const struct facts *facts, tablet_id tablet)
{
    return facts->only == 0 || facts->only == tablet;
}

static int add(struct facts *facts, const struct fact *fact)
{
    if (!is_wanted(facts, fact->tablet))
        return 0;
    if (facts->count == 4u * ROWSET_LIST_MAX)
        return TG_LIMIT;
    if (facts->count == facts->capacity) {
        uint32_t capacity = facts->capacity == 0 ? LIST_MIN : facts->capacity * 2;
        struct fact *more = realloc(facts->facts, capacity * sizeof *more);

        if (more == NULL)
            return TG_NOMEM;
        facts->facts = more;
        facts->capacity = capacity;
    }
    facts->facts[facts->count++] = *fact;
    return 0;
}

/* ---- collecting ---- */

/* Adds one fact per rowset, seeking past its remaining extents. */
static int collect_extents(struct store *store, enum block_class class, struct facts *facts)
{
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t numbers[3];
    int err = lmdb_txn_read(&store->blocks[class], &txn);

    if (err != 0)
        return err;
    if (lmdb_cursor_open(&cursor, &txn, store->db_block[class])) {
        bool found = lmdb_cursor_next(&cursor);

        while (found && err == 0) {
            err = store_key_parse(cursor.key, 3, numbers);
            if (err == 0 && !is_run_part(numbers[1]))
                err = add(facts, &(struct fact){.tablet = numbers[0],
                                                .rowset = numbers[1],
                                                .known = KNOWN_EXTENTS});
            store_key_block(&key, numbers[0], numbers[1], UINT64_MAX);
            found = err == 0 && lmdb_cursor_seek(&cursor, store_key_slice(&key));
        }
        lmdb_cursor_close(&cursor);
    }
    if (err == 0)
        err = txn.err;
    lmdb_txn_abort(&txn);
    return err;
}

static int collect_rowset(struct slice key, struct slice bytes, struct facts *facts)
{
    struct rowset_value value;
    uint64_t numbers[2];
    int err = store_key_parse(key, 2, numbers);

    if (err != 0)
        return err;
    if (rowset_value_peek(key, bytes, &value) != 0)
        value.txn = 0;
    return add(facts, &(struct fact){.tablet = numbers[0],
                                     .rowset = numbers[1],
                                     .txn = value.txn,
                                     .known = KNOWN_RECORD});
}

/* Adds facts about the holders of a shared block that have one of `flags`, or only about `tablet`. */
static int add_holders(struct facts *facts, rowset_id rowset, tablet_id tablet, uint8_t flags,
                       uint8_t known)
{
    struct shared_state state;
    int err = shared_state_get(facts->store, facts->txn, rowset, &state);

    for (size_t at = 0; at < state.holders.len && err == 0; at += SHARED_HOLDER_BYTES) {
        const tablet_id holder = load_u64le(state.holders.data + at);

        if ((tablet == 0 || holder == tablet) &&
            (state.holders.data[at + SHARED_HOLDER_FLAGS] & flags) != 0)
            err = add(facts, &(struct fact){holder, rowset, state.txn, known, STAGED_SEALED});
    }
    shared_state_close(&state);
    return err == TG_NOT_FOUND || err == TG_CORRUPT ? 0 : err;
}

static int collect_staged(struct slice key, struct slice bytes, struct facts *facts)
{
    struct staged_value value;
    uint64_t numbers[3];
    int err = store_key_parse(key, 3, numbers);

    if (err != 0)
        return err;
    if (numbers[2] == 0)
        return add_holders(facts, numbers[1], 0, SHARED_STAGED, KNOWN_STAGED | KNOWN_RECORD);
    if (staged_value_decode(key, bytes, &value) != 0)
        value.state = STAGED_OPEN;
    return add(facts, &(struct fact){.txn = numbers[0],
                                     .rowset = numbers[1],
                                     .tablet = numbers[2],
                                     .known = KNOWN_STAGED,
                                     .staged = value.state});
}

static int collect_version(struct slice key, struct slice bytes, struct facts *facts)
{
    struct version_values values;
    uint64_t numbers[2];
    int err = store_key_parse(key, 2, numbers);

    if (err != 0 || !is_wanted(facts, numbers[0]))
        return err;
    err = version_values_decode(key, bytes, &values);
    for (uint32_t i = 0; i < values.count; i++) {
        for (uint32_t j = 0; err == 0 && j < values.items[i].rowset_count; j++) {
            struct publish_rowset rowset;

            version_value_rowset(&values.items[i], j, &rowset);
            err = add(facts, &(struct fact){.tablet = numbers[0],
                                            .rowset = rowset.rowset,
                                            .txn = values.items[i].txn,
                                            .known = KNOWN_BOUND});
            if (err == 0)
                err = add_holders(facts, rowset.rowset, numbers[0], SHARED_BOUND, KNOWN_RECORD);
        }
    }
    return err;
}

static int scan_database(struct lmdb_txn *txn, MDB_dbi database,
                         int (*collect)(struct slice key, struct slice bytes, struct facts *facts),
                         struct facts *facts)
{
    struct lmdb_cursor cursor;
    int err = 0;

    if (!lmdb_cursor_open(&cursor, txn, database))
        return txn->err;
    for (bool found = lmdb_cursor_next(&cursor); found && err == 0;
         found = lmdb_cursor_next(&cursor))
        err = collect(cursor.key, cursor.value, facts);
    lmdb_cursor_close(&cursor);
    return err != 0 ? err : txn->err;
}

static int collect_meta(struct store *store, struct facts *facts)
{
    struct lmdb_txn txn;
    int err = lmdb_txn_read(&store->meta, &txn);

    if (err != 0)
        return err;
    facts->txn = &txn;
    err = scan_database(&txn, store->db_rowset, collect_rowset, facts);
    if (err == 0)
        err = scan_database(&txn, store->db_staged, collect_staged, facts);
    if (err == 0)
        err = scan_database(&txn, store->db_version, collect_version, facts);
    if (err == 0)
        err = scan_database(&txn, store->db_external, collect_version, facts);
    facts->txn = NULL;
    lmdb_txn_abort(&txn);
    return err;
}

/* ---- joining ---- */

static int by_rowset(const void *a, const void *b)
{
    const struct fact *x = a;
    const struct fact *y = b;

    if (x->tablet != y->tablet)
        return x->tablet < y->tablet ? -1 : 1;
    return x->rowset < y->rowset ? -1 : x->rowset > y->rowset;
}

static enum rowset_status status_of(unsigned known, unsigned staged)
{
    if ((known & KNOWN_STAGED) != 0 && staged == STAGED_DROPPING)
        return ROWSET_STATUS_DROPPING;
    if ((known & KNOWN_BOUND) != 0 && (known & KNOWN_RECORD) == 0)
        return ROWSET_STATUS_MISSING;
    if ((known & KNOWN_STAGED) != 0)
        return staged == STAGED_SEALED ? ROWSET_STATUS_SEALED : ROWSET_STATUS_OPEN;
    return (known & KNOWN_BOUND) != 0 ? ROWSET_STATUS_BOUND : ROWSET_STATUS_LEAKED;
}

static int join(const struct facts *facts, struct rowset_listed **list, uint32_t *count)
{
    struct rowset_listed *joined = malloc((facts->count + (size_t)1) * sizeof *joined);

    if (joined == NULL)
        return TG_NOMEM;
    *count = 0;
    for (uint32_t i = 0; i < facts->count;) {
        struct rowset_listed *one = &joined[(*count)++];
        unsigned known = 0;
        unsigned staged = 0;

        *one = (struct rowset_listed){.tablet = facts->facts[i].tablet,
                                      .rowset = facts->facts[i].rowset};
        for (; i < facts->count && facts->facts[i].tablet == one->tablet &&
               facts->facts[i].rowset == one->rowset;
             i++) {
            known |= facts->facts[i].known;
            staged |= facts->facts[i].staged;
            if (facts->facts[i].txn != 0)
                one->txn = facts->facts[i].txn;
        }
        one->status = status_of(known, staged);
    }
    *list = joined;
    return *count > ROWSET_LIST_MAX ? TG_LIMIT : 0;
}

int rowset_list_tablet(struct store *store, tablet_id tablet, struct rowset_listed **list,
                       uint32_t *count)
{
    struct facts facts = {.store = store, .only = tablet};

    *list = NULL;
    *count = 0;
    /* Scan extents first. The staged record is written before any extent, so a rowset being written
     * does not appear leaked. */
    int err = collect_extents(store, BLOCKS_64K, &facts);
    if (err == 0)
        err = collect_extents(store, BLOCKS_256K, &facts);
    if (err == 0)
        err = collect_meta(store, &facts);
    if (err == 0 && facts.count > 0)
        qsort(facts.facts, facts.count, sizeof *facts.facts, by_rowset);
    if (err == 0)
        err = join(&facts, list, count);
    free(facts.facts);
    if (err != 0) {
        free(*list);
        *list = NULL;
    }
    return err;
}

int rowset_list(struct store *store, struct rowset_listed **list, uint32_t *count)
{
    (void)store_writer_flush(store->meta_writer); /* the list is of use on a full disk too */
    return rowset_list_tablet(store, 0, list, count);
}
