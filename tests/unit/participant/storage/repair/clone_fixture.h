/* SPDX-License-Identifier: Apache-2.0 */
/* A source store and a target store for clone tests. */
#ifndef TG_TESTS_UNIT_PARTICIPANT_STORAGE_REPAIR_CLONE_FIXTURE_H
#define TG_TESTS_UNIT_PARTICIPANT_STORAGE_REPAIR_CLONE_FIXTURE_H

#include "participant/storage/repair/cloner.h"

#include "common/proto/message.h"
#include "participant/storage/repair/clone_source.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"
#include "participant/storage/tablet/changelog.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/repair/source_call.h"
#include "tests/unit/participant/storage/tablet/publish_fixture.h"

enum { TABLET = 5, SMALL = 3000, LARGE = 3000000, TXN = 100 };

struct pair {
    struct fixture *here;  /* the lagging replica */
    struct fixture *there; /* the source */
    struct tablet_set *here_set;
    struct tablet_set *there_set;
    struct corruption_list corruption;
    struct clone_source *source;
    uint64_t round;
    struct clone_calls calls;
    struct throttle throttle;
    atomic_bool stop;
    uint64_t bytes;         /* fetched by the last round */
    bool chain_known, self; /* send the expected digest; clone without a source */
    version_t missed, prove, next;
    version_t lag; /* committed versions that the source lacks */
    struct digest chain;
    bool untrusted; /* the source is not known to be healthy */
    bool batched;
    unsigned bulk_reads;
    unsigned lists, reads;              /* requests to the source */
    unsigned fail_reads;                /* from this read on */
    void (*between)(struct pair *pair); /* before each read */
};

static inline int call_source(void *ctx, node_id node, const char *address, uint16_t type,
                              struct buf *header, const atomic_bool *stop, struct buf *reply_head,
                              struct buf *reply_payload, struct tg_errmsg *msg)
{
    struct pair *pair = ctx;

    (void)stop;
    assert_int_equal(node, 1);
    assert_string_equal(address, "there");
    pair->lists += type == MSG_CLONE_LIST;
    pair->bulk_reads += type == MSG_CLONE_ROWSETS;
    pair->reads += type == MSG_CLONE_READ;
    if (type == MSG_CLONE_READ && pair->between != NULL)
        pair->between(pair);
    int err = type == MSG_CLONE_READ && pair->fail_reads != 0 && pair->reads >= pair->fail_reads
                  ? TG_UNREACHABLE
                  : source_call(pair->source, node, type, header, reply_head, reply_payload);
    buf_close(header);
    return err == 0 ? 0 : tg_fail(msg, err, "%s", tg_strerror(err));
}

static inline int setup(void **state)
{
    struct pair *pair = calloc(1, sizeof *pair);
    void *fixture;

    fixture_setup(&fixture);
    pair->here = fixture;
    fixture_setup(&fixture);
    pair->there = fixture;
    assert_int_equal(tablet_set_open(pair->here->store, &pair->here_set), 0);
    assert_int_equal(tablet_set_open(pair->there->store, &pair->there_set), 0);
    pair->source = clone_source_open(pair->there->store, pair->there_set, clock_system());
    corruption_list_init(&pair->corruption);
    throttle_init(&pair->throttle, clock_system(), 0);
    pair->calls = (struct clone_calls){.ctx = pair, .call = call_source};
    *state = pair;
    return 0;
}

static inline int teardown(void **state)
{
    struct pair *pair = *state;
    void *fixture = pair->here;

    clone_source_close(pair->source);
    tablet_set_close(pair->here_set);
    tablet_set_close(pair->there_set);
    throttle_close(&pair->throttle);
    corruption_list_close(&pair->corruption);
    fixture_teardown(&fixture);
    fixture = pair->there;
    fixture_teardown(&fixture);
    free(pair);
    return 0;
}

/* Version v, of transaction TXN + v, binds rowset v. */
static inline void add_version(struct fixture *fixture, struct tablet_set *set, version_t version,
                               size_t len)
{
    struct publish_wait wait;
    struct publish_rowset rowset = {.rowset = version};

    if (len > 0) {
        assert_int_equal(fixture_put(fixture, TXN + version, version, TABLET, len, 70000), 0);
        rowset.digest = fixture_digest(version, len);
    }
    struct publish_bind bind = publish_bind_of(TABLET, version, tablet_set_last(set, TABLET),
                                               TXN + version, len > 0 ? &rowset : NULL);
    bind.replace = len == 0;
    publish_and_wait(fixture, set, &bind, 1, &wait);
    assert_int_equal(wait.status[0], PUBLISH_BOUND);
}

static inline int run(struct pair *pair, version_t lacks, version_t *bound)
{
    struct tg_errmsg msg = {0};
    version_t last = tablet_set_last(pair->there_set, TABLET);

    if (pair->self && last < tablet_set_last(pair->here_set, TABLET))
        last = tablet_set_last(pair->here_set, TABLET);
    struct clone_tablet clone = {
        .store = pair->here->store,
        .tablets = pair->here_set,
        .clock = clock_system(),
        .throttle = &pair->throttle,
        .calls = &pair->calls,
        .stop = &pair->stop,
        .request = {.tablet = TABLET,
                    .table = FIXTURE_TABLE,
                    .check_from = lacks,
                    .node = 2,
                    .round = ++pair->round,
                    .source = pair->self ? 2 : 1,
                    .trusted = !pair->untrusted,
                    .batched = pair->batched,
                    .last = last + pair->lag,
                    .next = pair->next,
                    .catching_up = pair->chain_known,
                    .missed = pair->missed,
                    .verify_to = pair->prove,
                    .chain_known = pair->chain_known,
                    .chain = pair->chain,
                    .address = "there"},
    };
    struct clone_result end;
    int err = clone_tablet_run(&clone, &end, &msg);

    clone_tablet_abandon(clone.store, TABLET, clone.unfinished);
    *bound = end.bound;
    pair->bytes = atomic_load(&clone.bytes);
    if (err != 0)
        print_message("clone: %s\n", msg.text);
    return err;
}

static inline struct digest chain_of(struct tablet_set *set)
{
    struct version_map map;
    struct digest chain;

    tablet_set_snapshot(set, TABLET, &map);
    assert_int_equal(version_map_chain(&map, UINT64_MAX, &chain), 0);
    version_map_close(&map);
    return chain;
}

static inline void is_equal(struct pair *pair)
{
    struct digest here = chain_of(pair->here_set);
    struct digest there = chain_of(pair->there_set);
    uint32_t count;
    txn_id txns[8];

    assert_true(digest_equal(&here, &there));
    /* Nothing is left staged. */
    assert_int_equal(rowset_drop_list(pair->here->store, 0, txns, 8, &count), 0);
    assert_int_equal(count, 0);
}

static inline void restart_here(struct pair *pair)
{
    tablet_set_close(pair->here_set);
    fixture_reopen(pair->here);
    assert_int_equal(tablet_set_open(pair->here->store, &pair->here_set), 0);
}

/* ---- corruption ---- */

static inline int corrupt(void *data, struct lmdb_txn *txn)
{
    MDB_dbi *database = data;
    struct store_key key;
    struct slice bytes;

    store_key_block(&key, TABLET, 2, 0);
    if (!lmdb_txn_get(txn, *database, store_key_slice(&key), &bytes))
        return txn->err;
    struct buf copy = BUF_INIT;
    buf_append(&copy, bytes.data, bytes.len);
    copy.data[copy.len / 2] ^= 1;
    lmdb_txn_put(txn, *database, store_key_slice(&key), slice_of(copy.data, copy.len));
    buf_close(&copy);
    return txn->err;
}

/* Flips a bit in the rowset's first extent. */
static inline void corrupt_rowset_2(struct fixture *fixture)
{
    for (int class = 0; class < BLOCK_CLASSES; class ++)
        assert_int_equal(store_writer_run(fixture->store->block_writer[class], false, 100, corrupt,
                                          &fixture->store->db_block[class]),
                         0);
}

#endif
