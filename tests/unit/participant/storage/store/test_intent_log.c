/* SPDX-License-Identifier: Apache-2.0 */
/* The intent log: what sees a seal before LMDB has it, replay, damage, and lack of space. */
#include "participant/storage/store/intent_log.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/completion.h"
#include "common/base/memory_budget.h"
#include "participant/storage/store/rowset_list.h"
#include "participant/storage/store/store_internal.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/store/store_fixture.h"

enum {
    TABLET = 3,
    SMALL = 1000,
    RING_BLOCKS = 16,
    RING_BYTES = RING_BLOCKS * INTENT_LOG_BLOCK_BYTES,
    NEVER_MS = 3600 * 1000
};
#define META_FILE "meta/data.mdb"

/* ---- faults ---- */

static atomic_int commit_error; /* for LMDB's syncs */
static atomic_int write_error;  /* for the next write of whole blocks with O_DSYNC: the log's */

int fdatasync(int fd)
{
    if (commit_error == 0)
        return (int)syscall(SYS_fdatasync, fd);
    errno = commit_error;
    return -1;
}

ssize_t pwrite(int fd, const void *bytes, size_t len, off_t offset)
{
    if (write_error == 0 || len % INTENT_LOG_BLOCK_BYTES != 0 ||
        (fcntl(fd, F_GETFL) & O_DSYNC) == 0)
        return syscall(SYS_pwrite64, fd, bytes, len, offset);
    errno = atomic_exchange(&write_error, 0);
    return -1;
}

/* ---- helpers; a rowset has the id of its transaction ---- */

/* Only other work commits the logged seals. */
static int setup(void **state)
{
    commit_error = write_error = 0;
    fixture_setup(state);
    struct fixture *fixture = *state;
    fixture->options.intent_delay_ms = NEVER_MS;
    fixture_reopen(fixture);
    fixture_start_intent_log(fixture);
    return 0;
}

static void use_small_ring(struct fixture *fixture)
{
    fixture->options.intent_log_bytes = RING_BYTES;
    fixture_reopen(fixture);
    fixture_start_intent_log(fixture);
}

/* Sends the content from `offset` on, with the seal. */
static void start_load(struct fixture *fixture, txn_id txn, size_t len, size_t offset,
                       struct completion *completion)
{
    struct buf content = BUF_INIT;
    struct rowset_meta meta;
    fixture_content(txn, len, &content);
    fixture_meta(&meta, txn, txn, TABLET, buf_slice(&content));
    struct replicate_piece piece = {TABLET, offset, (uint32_t)(len - offset)};
    const struct msg_replicate message = {.txn = txn,
                                          .rowset = txn,
                                          .table = FIXTURE_TABLE,
                                          .piece_count = offset < len,
                                          .pieces = &piece,
                                          .seal_count = 1,
                                          .seals = &meta,
                                          .seen.closed_us = txn};
    rowset_store_replicate_load(fixture->store, &message,
                                slice_of(content.data + offset, len - offset), completion_signal,
                                completion);
    rowset_meta_close(&meta);
    buf_close(&content);
}

static int send_from(struct fixture *fixture, txn_id txn, size_t len, size_t offset)
{
    struct completion completion = COMPLETION_INIT;
    start_load(fixture, txn, len, offset, &completion);
    return completion_wait(&completion);
}

static int load(struct fixture *fixture, txn_id txn, size_t len)
{
    return send_from(fixture, txn, len, 0);
}

static bool is_logged(struct fixture *fixture, txn_id txn)
{
    return intent_log_find(fixture->store->intents, txn, NULL, NULL);
}

static void log_seal(struct fixture *fixture, txn_id txn)
{
    assert_int_equal(load(fixture, txn, SMALL), 0);
    assert_true(is_logged(fixture, txn));
}

static bool is_stored(struct fixture *fixture, txn_id txn)
{
    return fixture_check(fixture, TABLET, txn, SMALL) == 0;
}

/* As a read of a version whose bind is not durable does. */
static void assert_readable(struct fixture *fixture, txn_id txn, size_t len)
{
    struct rowset_reader reader;
    const struct digest digest = fixture_digest(txn, len);
    assert_int_equal(rowset_reader_open_version(fixture->store, TABLET + 1, 1, txn, &reader),
                     TG_NOT_FOUND);
    assert_int_equal(rowset_reader_open_version(fixture->store, TABLET, 1, txn, &reader), 0);
    assert_true(digest_equal(&reader.meta->digest, &digest));
    assert_int_equal(rowset_reader_verify(&reader), 0);
    rowset_reader_close(&reader);
}

/* Closes the store and undoes what that commits. The writer must be idle. */
static void kill_store(struct fixture *fixture)
{
    size_t len;
    char *meta = test_dir_read(&fixture->dir, META_FILE, &len);
    fixture_close(fixture);
    test_dir_write(&fixture->dir, META_FILE, meta, len);
    free(meta);
}

static void crash(struct fixture *fixture)
{
    kill_store(fixture);
    fixture_open(fixture);
}

static enum publish_status decide(const struct publish_bind *bind, const struct bind_facts *facts)
{
    (void)bind;
    return facts->staged[0].sealed ? PUBLISH_BOUND : PUBLISH_MISSING;
}

static uint8_t bind_first(struct fixture *fixture, txn_id txn, size_t len)
{
    struct publish_rowset rowset = {.rowset = txn, .digest = fixture_digest(txn, len)};
    struct publish_bind bind = {.tablet = TABLET,
                                .table = FIXTURE_TABLE,
                                .version = 1,
                                .txn = txn,
                                .rowset_count = 1,
                                .rowsets = &rowset};
    struct completion completion = COMPLETION_INIT;
    uint8_t status;
    assert_int_equal(version_store_bind(fixture->store, &bind, 1, 1, decide, &status,
                                        completion_signal, &completion),
                     0);
    (void)completion_wait(&completion);
    return status;
}

static uint32_t count_staged(struct fixture *fixture)
{
    txn_id txns[8];
    uint32_t count;
    assert_int_equal(rowset_drop_list(fixture->store, 0, txns, 8, &count), 0);
    return count;
}

/* ---- before the commit ---- */

static void test_seal_takes_one_sync_and_shares_a_commit(void **state)
{
    struct fixture *fixture = *state;
    struct memory_budget *memory = calloc(1, sizeof *memory);
    memory_budget_init_root(memory, 1 << 30, 0);
    fixture->options.memory = memory;
    fixture_reopen(fixture);
    fixture_start_intent_log(fixture);
    const uint64_t commits = store_commits(fixture->store);
    for (txn_id txn = 1; txn <= 5; txn++)
        log_seal(fixture, txn);
    assert_readable(fixture, 3, SMALL);
    assert_int_equal(store_intent_syncs(fixture->store), 5);
    assert_int_equal(store_commits(fixture->store), commits);
    assert_true(memory->used >= 5 * SMALL);
    assert_int_equal(bind_first(fixture, 5, SMALL), PUBLISH_BOUND);
    assert_int_equal(store_commits(fixture->store), commits + 1);
    assert_int_equal(memory->used, 0);
    assert_int_equal(count_staged(fixture), 4);
    for (txn_id txn = 1; txn <= 5; txn++)
        assert_true(is_stored(fixture, txn));
    fixture_close(fixture);
    free(memory);
}

static void test_seal_is_committed_after_the_delay(void **state)
{
    struct fixture *fixture = *state;
    fixture->options.intent_delay_ms = 5;
    fixture_reopen(fixture);
    fixture_start_intent_log(fixture);
    assert_int_equal(load(fixture, 1, SMALL), 0);
    assert_int_equal(store_intent_syncs(fixture->store), 1);
    while (is_logged(fixture, 1))
        usleep(1000);
    assert_true(is_stored(fixture, 1));
}

static void test_only_whole_inline_rowsets_are_logged(void **state)
{
    struct fixture *fixture = *state;
    struct buf content = BUF_INIT;
    const uint64_t syncs = store_intent_syncs(fixture->store);
    assert_int_equal(load(fixture, 1, ROWSET_INLINE_BYTES_MAX + 1), 0);
    fixture_content(2, SMALL, &content);
    assert_int_equal(fixture_send(fixture, 2, 2, TABLET, 0, slice_of(content.data, 10), NULL), 0);
    assert_int_equal(send_from(fixture, 2, SMALL, 10), 0);
    assert_true(is_stored(fixture, 2));
    rowset_store_set_low_water(fixture->store, 4);
    assert_int_equal(load(fixture, 3, SMALL), TG_REFUSED);
    assert_int_equal(send_from(fixture, 4, SMALL, SMALL), TG_STALE);
    assert_int_equal(store_intent_syncs(fixture->store), syncs);
    buf_close(&content);
}

static void test_repeated_seal_is_compared(void **state)
{
    struct fixture *fixture = *state;
    log_seal(fixture, 1);
    assert_int_equal(load(fixture, 1, SMALL), 0);
    log_seal(fixture, 2);
    assert_int_equal(send_from(fixture, 2, SMALL, SMALL), 0);
    log_seal(fixture, 3);
    assert_int_equal(load(fixture, 3, SMALL + 1), TG_DIGEST);
    assert_int_equal(load(fixture, 3, SMALL + 1), TG_DIGEST); /* now against LMDB */
    assert_true(is_stored(fixture, 3));
}

static void test_lookups_and_shutdown_commit_the_seal(void **state)
{
    struct fixture *fixture = *state;
    enum rowset_presence presence;
    struct digest digest;
    struct rowset_listed *list;
    uint32_t count;
    char path[TEST_PATH_SIZE];
    log_seal(fixture, 1);
    assert_int_equal(rowset_store_find(fixture->store, 1, TABLET, 1, &presence, &digest), 0);
    assert_int_equal(presence, ROWSET_SEALED);
    log_seal(fixture, 2);
    assert_int_equal(rowset_list(fixture->store, &list, &count), 0);
    assert_int_equal(count, 2);
    free(list);
    log_seal(fixture, 3);
    fixture_close(fixture);
    assert_int_equal(unlink(test_dir_path(&fixture->dir, STORE_INTENT_LOG, path)), 0);
    fixture_open(fixture);
    assert_true(is_stored(fixture, 3));
}

/* ---- replay ---- */

static void test_replay_revives_nothing(void **state)
{
    struct fixture *fixture = *state;
    log_seal(fixture, 1);
    assert_int_equal(rowset_drop_tablet(fixture->store, TABLET), 0);
    log_seal(fixture, 2);
    assert_int_equal(rowset_drop_txn(fixture->store, 2), 0);
    log_seal(fixture, 3);
    assert_int_equal(rowset_drop_one(fixture->store, 3, TABLET, 3), 0);
    log_seal(fixture, 4);
    assert_int_equal(bind_first(fixture, 4, SMALL), PUBLISH_BOUND);
    log_seal(fixture, 5);
    crash(fixture);
    for (txn_id txn = 1; txn <= 5; txn++)
        assert_int_equal(is_stored(fixture, txn), txn >= 4);
    assert_int_equal(count_staged(fixture), 1);
    assert_int_equal(rowset_drop_txn(fixture->store, 5), 0);
    crash(fixture);
    assert_int_equal(count_staged(fixture), 0);
}

static void test_log_point_is_as_durable_as_its_seal(void **state)
{
    struct fixture *fixture = *state;
    log_seal(fixture, 7);
    for (int i = 0; i < 2; i++) { /* from the log, then from LMDB */
        crash(fixture);
        assert_int_equal(store_log_points(fixture->store).list[0].closed_us, 7);
    }
}

static void test_earlier_laps_are_not_replayed(void **state)
{
    struct fixture *fixture = *state;
    enum { LAST = 3 * RING_BLOCKS + 2 };
    use_small_ring(fixture);
    for (txn_id txn = 1; txn <= LAST; txn++) {
        /* Records of one or two blocks, so that one does not fit at the end of the file. */
        assert_int_equal(load(fixture, txn, txn > LAST - 5 || txn % 7 == 0 ? SMALL : 5 * SMALL), 0);
        assert_true(is_logged(fixture, txn));
        if (txn <= LAST - 5)
            assert_int_equal(rowset_drop_txn(fixture->store, txn), 0);
    }
    crash(fixture);
    assert_int_equal(count_staged(fixture), 5);
    for (txn_id txn = LAST - 4; txn <= LAST; txn++)
        assert_true(is_stored(fixture, txn));
}

static void test_log_of_a_copy_is_not_replayed(void **state)
{
    struct fixture *fixture = *state;
    size_t meta_len, log_len;
    char *meta = test_dir_read(&fixture->dir, META_FILE, &meta_len);
    fixture_reopen(fixture);
    fixture_start_intent_log(fixture);
    log_seal(fixture, 1);
    char *log = test_dir_read(&fixture->dir, STORE_INTENT_LOG, &log_len);
    fixture_close(fixture);
    test_dir_write(&fixture->dir, META_FILE, meta, meta_len);
    test_dir_write(&fixture->dir, STORE_INTENT_LOG, log, log_len);
    fixture_open(fixture);
    assert_int_equal(count_staged(fixture), 0);
    free(meta);
    free(log);
}

/* Each seal was a write of its own, so each has a block of its own. */
static void test_damage_loses_only_its_block(void **state)
{
    struct fixture *fixture = *state;
    /* In the checksum, the position, both lengths, the message and the payload. */
    static const size_t offsets[] = {0, 9, 19, 20, 25, 26, 60, 900};
    enum { COUNT = sizeof offsets / sizeof *offsets };
    size_t len;
    for (txn_id txn = 1; txn <= 2 * COUNT + 1; txn++)
        log_seal(fixture, txn);
    kill_store(fixture);
    char *log = test_dir_read(&fixture->dir, STORE_INTENT_LOG, &len);
    for (size_t i = 0; i < COUNT; i++)
        log[(2 * i + 1) * INTENT_LOG_BLOCK_BYTES + offsets[i]] ^= 0x40;
    test_dir_write(&fixture->dir, STORE_INTENT_LOG, log, len);
    free(log);
    fixture_open(fixture);
    for (txn_id txn = 1; txn <= 2 * COUNT + 1; txn++)
        assert_int_equal(is_stored(fixture, txn), txn % 2 == 1);
}

static void test_shrink_keeps_logged_seals(void **state)
{
    struct fixture *fixture = *state;
    uint64_t freed;
    struct tg_errmsg msg;
    log_seal(fixture, 1);
    kill_store(fixture);
    assert_int_equal(store_shrink(fixture->dir.path, &fixture->options, &freed, &msg), 0);
    fixture_open(fixture);
    assert_true(is_stored(fixture, 1));
}

/* ---- failures ---- */

struct held {
    struct store_work work; /* must be first */
    struct completion entered, released;
};

static int hold_writer(struct store_work *work, struct lmdb_txn *txn)
{
    struct held *held = (struct held *)work;
    completion_signal(&held->entered, 0);
    (void)completion_wait(&held->released);
    return txn->err;
}

static void ignore_done(struct store_work *work, int err)
{
    (void)work;
    (void)err;
}

static void test_full_ring_falls_back(void **state)
{
    struct fixture *fixture = *state;
    struct held held = {
        {.apply = hold_writer, .done = ignore_done}, COMPLETION_INIT, COMPLETION_INIT};
    struct completion last = COMPLETION_INIT;
    use_small_ring(fixture);
    assert_int_equal(store_writer_submit(fixture->store->meta_writer, &held.work), 0);
    (void)completion_wait(&held.entered);
    unsigned logged = 0;
    for (txn_id txn = 1; txn <= RING_BLOCKS; txn++)
        logged += load(fixture, txn, SMALL) == 0 && is_logged(fixture, txn);
    start_load(fixture, RING_BLOCKS + 1, SMALL, 0, &last);
    logged += is_logged(fixture, RING_BLOCKS + 1);
    completion_signal(&held.released, 0);
    assert_int_equal(completion_wait(&last), 0);
    assert_int_equal(logged, RING_BLOCKS);
    for (txn_id txn = 1; txn <= RING_BLOCKS + 1; txn++)
        assert_true(is_stored(fixture, txn));
}

static void test_failed_commit_is_repeated(void **state)
{
    struct fixture *fixture = *state;
    static const int errors[] = {ENOSPC, ENOMEM};
    for (txn_id txn = 1; txn <= 2; txn++) {
        log_seal(fixture, txn);
        commit_error = errors[txn - 1];
        assert_int_equal(bind_first(fixture, txn, SMALL), PUBLISH_FAILED);
        assert_int_not_equal(load(fixture, 9, SMALL), 0); /* nothing more is promised */
        commit_error = 0;
        fixture_start_intent_log(fixture);
        assert_true(is_stored(fixture, txn));
    }
    log_seal(fixture, 3);
    commit_error = ENOSPC;
    fixture_close(fixture);
    commit_error = 0;
    fixture_open(fixture);
    assert_true(is_stored(fixture, 3));
}

static void test_starts_although_replay_does_not_fit(void **state)
{
    struct fixture *fixture = *state;
    enum { COUNT = 80 };
    const uint64_t map_bytes = fixture->options.meta_map_bytes;
    enum rowset_presence presence;
    struct digest digest;
    fixture->options.intent_log_bytes = 4 << 20; /* a ring that is half full is committed */
    fixture_reopen(fixture);
    fixture_start_intent_log(fixture);
    for (txn_id txn = 1; txn <= COUNT; txn++)
        assert_int_equal(load(fixture, txn, ROWSET_INLINE_BYTES_MAX), 0);
    fixture->options.meta_map_bytes = 1 << 20;
    crash(fixture);
    fixture_start_intent_log(fixture);
    assert_int_equal(rowset_drop_tablet(fixture->store, TABLET + 1), 0);
    assert_readable(fixture, COUNT, ROWSET_INLINE_BYTES_MAX);
    /* These must not take the rowsets for missing. */
    assert_int_equal(bind_first(fixture, 1, ROWSET_INLINE_BYTES_MAX), PUBLISH_FAILED);
    assert_int_equal(rowset_store_find(fixture->store, 2, TABLET, 2, &presence, &digest),
                     TG_NOSPACE);
    /* Garbage collection may free space. What it overtakes is found again after the restart. */
    assert_int_equal(rowset_drop_txn(fixture->store, 1), 0);
    /* The map is large enough again, and the disk is below its reserve. */
    fixture->options.meta_map_bytes = map_bytes;
    fixture->options.disk_reserve_bytes = UINT64_C(1) << 60;
    fixture_reopen(fixture);
    for (txn_id txn = 1; txn <= COUNT; txn++)
        assert_int_equal(fixture_check(fixture, TABLET, txn, ROWSET_INLINE_BYTES_MAX), 0);
    txn_id first;
    uint32_t count;
    assert_int_equal(rowset_drop_list(fixture->store, 0, &first, 1, &count), 0);
    assert_int_equal(first, 1);
}

struct failing_seal {
    struct store_work work; /* must be first */
    atomic_int err;
    bool aborts;
    atomic_int result;
};

static int fail_seal(struct store_work *work, struct lmdb_txn *txn)
{
    struct failing_seal *seal = (struct failing_seal *)work;
    if (seal->aborts)
        txn->err = seal->err;
    return seal->err;
}

static void keep_result(struct store_work *work, int err)
{
    ((struct failing_seal *)work)->result = err;
}

static void log_failing(struct fixture *fixture, txn_id txn, struct failing_seal *seal)
{
    struct completion completion = COMPLETION_INIT;
    seal->work = (struct store_work){.apply = fail_seal, .done = keep_result};
    assert_true(intent_log_append(fixture->store->intents, &(struct intent){txn, txn, &seal->work},
                                  slice_str(""), slice_str(""), completion_signal, &completion));
    assert_int_equal(completion_wait(&completion), 0);
}

static void test_seal_outlasts_lack_of_memory(void **state)
{
    struct fixture *fixture = *state;
    static struct failing_seal seal = {.err = TG_NOMEM, .result = -1};
    log_failing(fixture, 1, &seal);
    assert_int_equal(store_writer_flush(fixture->store->meta_writer), TG_NOMEM);
    assert_true(is_logged(fixture, 1));
    seal.err = 0;
    while (store_writer_flush(fixture->store->meta_writer) != 0)
        continue; /* a retry may have been in progress */
    assert_int_equal(seal.result, 0);
}

static void test_corrupt_page_costs_only_its_seal(void **state)
{
    struct fixture *fixture = *state;
    static struct failing_seal seal = {.err = TG_CORRUPT, .aborts = true};
    log_seal(fixture, 1);
    log_failing(fixture, 2, &seal);
    log_seal(fixture, 3);
    assert_int_equal(bind_first(fixture, 3, SMALL), PUBLISH_BOUND);
    assert_int_equal(seal.result, TG_CORRUPT);
    assert_true(is_stored(fixture, 1));
}

static void test_log_is_not_used_near_a_full_map(void **state)
{
    struct fixture *fixture = *state;
    fixture->options.meta_map_bytes = 2 << 20;
    fixture_reopen(fixture);
    fixture_start_intent_log(fixture);
    assert_int_equal(load(fixture, 1, SMALL), 0);
    assert_int_equal(store_intent_syncs(fixture->store), 0);
}

static void test_write_errors(void **state)
{
    struct fixture *fixture = *state;
    write_error = EINVAL; /* O_DIRECT is refused */
    log_seal(fixture, 1);
    write_error = ENOSPC;
    assert_int_equal(load(fixture, 2, SMALL), TG_NOSPACE);
    log_seal(fixture, 3);
    crash(fixture);
    assert_true(is_stored(fixture, 1) && is_stored(fixture, 3));

    /* Without space for the file, seals go to LMDB. */
    write_error = ENOSPC;
    use_small_ring(fixture);
    assert_int_equal(write_error, 0);
    assert_int_equal(load(fixture, 4, SMALL), 0);
    fixture_reopen(fixture);
    assert_true(is_stored(fixture, 4));
}

static void test_failed_sync_exits(void **state)
{
    struct fixture *fixture = *state;
    int status;
    fixture_close(fixture);
    const pid_t child = fork();
    if (child == 0) {
        fixture_open(fixture);
        fixture_start_intent_log(fixture);
        write_error = EIO;
        (void)load(fixture, 1, SMALL);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 70);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_seal_takes_one_sync_and_shares_a_commit),
        TEST(test_seal_is_committed_after_the_delay),
        TEST(test_only_whole_inline_rowsets_are_logged),
        TEST(test_repeated_seal_is_compared),
        TEST(test_lookups_and_shutdown_commit_the_seal),
        TEST(test_replay_revives_nothing),
        TEST(test_log_point_is_as_durable_as_its_seal),
        TEST(test_earlier_laps_are_not_replayed),
        TEST(test_log_of_a_copy_is_not_replayed),
        TEST(test_damage_loses_only_its_block),
        TEST(test_shrink_keeps_logged_seals),
        TEST(test_full_ring_falls_back),
        TEST(test_failed_commit_is_repeated),
        TEST(test_starts_although_replay_does_not_fit),
        TEST(test_seal_outlasts_lack_of_memory),
        TEST(test_corrupt_page_costs_only_its_seal),
        TEST(test_log_is_not_used_near_a_full_map),
        TEST(test_write_errors),
        TEST(test_failed_sync_exits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
