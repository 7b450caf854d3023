/* SPDX-License-Identifier: Apache-2.0 */
/* LMDB environment: page reuse, stale readers and fatal errors. */
#include "participant/storage/store/lmdb_env.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/crash.h"
#include "participant/storage/store/lmdb_txn.h"
#include "tests/lib/test_dir.h"

enum { MAP_BYTES = 16 * 1024 * 1024, VALUES = 40, VALUE_BYTES = 60000, FATAL = 70 };

static struct test_dir dir;
static struct lmdb_env env;
static MDB_dbi db;

static int setup(void **state)
{
    (void)state;
    test_dir_make(&dir);
    assert_int_equal(lmdb_env_open(&env, dir.path, "env", MAP_BYTES, NULL), 0);
    assert_int_equal(lmdb_env_database(&env, "db", &db), 0);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    lmdb_env_close(&env);
    test_dir_remove(&dir);
    return 0;
}

static void put_all(void)
{
    static uint8_t value[VALUE_BYTES];
    struct lmdb_txn txn;
    memset(value, 'v', sizeof value);
    assert_int_equal(lmdb_txn_write(&env, &txn), 0);
    for (uint8_t i = 0; i < VALUES; i++)
        lmdb_txn_put(&txn, db, slice_of(&i, 1), slice_of(value, sizeof value));
    assert_int_equal(lmdb_txn_commit(&txn), 0);
}

static void delete_all(void)
{
    struct lmdb_txn txn;
    assert_int_equal(lmdb_txn_write(&env, &txn), 0);
    for (uint8_t i = 0; i < VALUES; i++)
        lmdb_txn_delete(&txn, db, slice_of(&i, 1));
    assert_int_equal(lmdb_txn_commit(&txn), 0);
}

static struct lmdb_pages pages_now(void)
{
    struct lmdb_pages pages;
    assert_int_equal(lmdb_env_pages(&env, true, &pages), 0);
    return pages;
}

static void test_freed_pages_usable_after_next_commit(void **state)
{
    (void)state;
    put_all();
    delete_all();
    struct lmdb_pages pages = pages_now();
    assert_true(pages.fresh >= VALUES * VALUE_BYTES / 4096);
    assert_true(pages.usable < 16);
    assert_int_equal(lmdb_env_advance(&env), 0);
    pages = pages_now();
    assert_true(pages.usable >= VALUES * VALUE_BYTES / 4096);
    assert_true(pages.fresh < 16);
    /* LMDB agrees: the file does not grow. */
    uint64_t last = pages.last;
    put_all();
    assert_true(pages_now().last <= last + 8);
}

static void check_all(struct lmdb_txn *txn)
{
    struct slice value;
    for (uint8_t i = 0; i < VALUES; i++) {
        assert_true(lmdb_txn_get(txn, db, slice_of(&i, 1), &value));
        assert_int_equal(value.len, VALUE_BYTES);
        assert_null(memchr(value.data, 0, value.len));
    }
}

static unsigned steps; /* of the last punch() */

static uint64_t punch(uint64_t bytes)
{
    uint64_t wanted = bytes;
    for (steps = 1; lmdb_env_punch_holes(&env, &wanted) && wanted > 0; steps++)
        continue;
    return bytes - wanted;
}

static void test_holes_replace_only_usable_pages(void **state)
{
    enum { ALL_BYTES = VALUES * VALUE_BYTES };
    struct lmdb_txn reader;
    (void)state;
    env.is_sparse = true;
    put_all();
    assert_int_equal(lmdb_txn_read(&env, &reader), 0);
    put_all();
    assert_int_equal(lmdb_env_advance(&env), 0);
    assert_true(punch(MAP_BYTES) < VALUE_BYTES);
    check_all(&reader);
    lmdb_txn_abort(&reader);

    assert_int_equal(punch(ALL_BYTES / 4), ALL_BYTES / 4);
    assert_true(punch(MAP_BYTES) > ALL_BYTES / 3);
    assert_int_equal(punch(MAP_BYTES), 0);
    const struct lmdb_pages pages = pages_now();
    assert_true(pages.holes * env.page_bytes > ALL_BYTES / 10 * 9);
    assert_true(lmdb_pages_on_disk(&pages) < 32);

    /* The holes are reused, and the pages that the last commit freed are kept for the one before. */
    put_all();
    assert_true(pages_now().last <= pages.last + 32);
    assert_true(punch(MAP_BYTES) < VALUE_BYTES);
    assert_int_equal(lmdb_txn_read(&env, &reader), 0);
    check_all(&reader);
    lmdb_txn_abort(&reader);
}

static void test_reader_pins_pages(void **state)
{
    struct lmdb_txn reader;
    (void)state;
    put_all();
    assert_int_equal(lmdb_txn_read(&env, &reader), 0);
    delete_all();
    assert_int_equal(pages_now().fresh, 0);
    assert_int_equal(lmdb_env_advance(&env), 0);
    assert_int_equal(lmdb_env_advance(&env), 0);
    struct lmdb_pages pages = pages_now();
    assert_true(pages.pinned >= VALUES * VALUE_BYTES / 4096);
    assert_true(pages.usable < 16);
    lmdb_txn_abort(&reader);
    assert_true(pages_now().usable >= VALUES * VALUE_BYTES / 4096);
}

/* Without syncs, for tests with many commits. */
static void prepare_large(void)
{
    env.is_sparse = true;
    assert_int_equal(mdb_env_set_mapsize(env.env, 16 * MAP_BYTES), 0);
    assert_int_equal(mdb_env_set_flags(env.env, MDB_NOSYNC, 1), 0);
}

/* Commits values for some keys, or with 0 bytes deletes them. */
static void change(unsigned first, unsigned count, size_t bytes)
{
    static uint8_t value[VALUE_BYTES];
    struct lmdb_txn txn;
    memset(value, 'v', sizeof value);
    assert_int_equal(lmdb_txn_write(&env, &txn), 0);
    for (unsigned key = first; key < first + count; key++)
        if (bytes == 0)
            lmdb_txn_delete(&txn, db, slice_of(&key, sizeof key));
        else
            lmdb_txn_put(&txn, db, slice_of(&key, sizeof key), slice_of(value, bytes));
    assert_int_equal(lmdb_txn_commit(&txn), 0);
}

/* Checks that no value has a hole, and returns the pages in the free list. */
static uint64_t check_snapshot(struct lmdb_txn *txn)
{
    struct lmdb_cursor cursor;
    size_t pages = 0, count;
    assert_true(lmdb_cursor_open(&cursor, txn, db));
    while (lmdb_cursor_next(&cursor))
        assert_null(memchr(cursor.value.data, 0, cursor.value.len));
    lmdb_cursor_close(&cursor);
    assert_true(lmdb_cursor_open(&cursor, txn, 0));
    for (; lmdb_cursor_next(&cursor); pages += count)
        memcpy(&count, cursor.value.data, sizeof count);
    lmdb_cursor_close(&cursor);
    return pages;
}

static void test_counts_and_holes_under_random_changes(void **state)
{
    struct lmdb_txn old = {0}, now;
    (void)state;
    prepare_large();
    for (unsigned round = 0, seed = 1; round < 400; round++) {
        const unsigned first = (unsigned)rand_r(&seed) % 100, count = (unsigned)rand_r(&seed) % 60;
        change(first, count, rand_r(&seed) % 2 ? 0 : (size_t)rand_r(&seed) % VALUE_BYTES);
        punch((uint64_t)rand_r(&seed) % (4 * VALUE_BYTES));
        const struct lmdb_pages pages = pages_now();
        assert_int_equal(lmdb_txn_read(&env, &now), 0);
        assert_int_equal(pages.usable + pages.fresh + pages.pinned, check_snapshot(&now));
        if (round % 20 == 0)
            old = now;
        else
            lmdb_txn_abort(&now);
        if (round % 20 == 9) {
            punch(UINT64_MAX);
            check_snapshot(&old);
            lmdb_txn_abort(&old);
        }
        if (round % 20 == 19) { /* the position has skipped next to nothing */
            punch(UINT64_MAX);
            env.punched = (struct punch_position){0};
            assert_in_range(punch(UINT64_MAX), 0, 4 * VALUE_BYTES);
        }
    }
}

/* Sets the access to the usable records of the free list that have pages of their own. */
static unsigned protect_free_list(int access)
{
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    unsigned records = 0;
    assert_int_equal(lmdb_txn_read(&env, &txn), 0);
    assert_true(lmdb_cursor_open(&cursor, &txn, 0));
    while (lmdb_cursor_next(&cursor)) {
        const uintptr_t page = (uintptr_t)cursor.value.data / env.page_bytes * env.page_bytes;
        const size_t fresh = mdb_txn_id(txn.txn);
        if (cursor.value.len > env.page_bytes / 2 &&
            memcmp(cursor.key.data, &fresh, sizeof fresh) != 0)
            records += mprotect((void *)page, cursor.value.len, access) == 0;
    }
    lmdb_cursor_close(&cursor);
    lmdb_txn_abort(&txn);
    return records;
}

static void test_counting_reads_no_usable_record(void **state)
{
    (void)state;
    put_all();
    delete_all();
    assert_int_equal(lmdb_env_advance(&env), 0);
    assert_true(protect_free_list(PROT_NONE) > 0);
    assert_true(pages_now().usable >= VALUES * VALUE_BYTES / 4096);
    protect_free_list(PROT_READ);
}

static void test_punching_takes_bounded_steps_and_repeats_none(void **state)
{
    enum { BYTES = 16000 };
    for (unsigned ranges = 128; ranges <= 2048; ranges *= 4) {
        teardown(state);
        setup(state);
        prepare_large();
        change(0, ranges + 1, BYTES);
        struct lmdb_txn reader; /* keeps LMDB from merging the records */
        assert_int_equal(lmdb_txn_read(&env, &reader), 0);
        for (unsigned key = 0; key < ranges; key++)
            change(key, 1, 0);
        assert_int_equal(lmdb_env_advance(&env), 0);
        lmdb_txn_abort(&reader);
        assert_true(punch(UINT64_MAX) >= ranges * BYTES);
        assert_in_range(steps, ranges / 64, ranges / 16);
        change(ranges, 1, 0);
        assert_int_equal(lmdb_env_advance(&env), 0);
        assert_true(punch(UINT64_MAX) >= BYTES);
        assert_int_equal(steps, 1);
    }
}

/* Simulates an external tool that was killed while reading. */
static void test_stale_reader_is_cleared(void **state)
{
    int ends[2];
    char word;
    (void)state;
    put_all();
    assert_int_equal(pipe(ends), 0);
    pid_t child = fork();
    if (child == 0) {
        MDB_env *other;
        MDB_txn *txn;
        bool good = mdb_env_create(&other) == 0 && mdb_env_set_mapsize(other, MAP_BYTES) == 0 &&
                    mdb_env_open(other, env.path, MDB_RDONLY, 0644) == 0 &&
                    mdb_txn_begin(other, NULL, MDB_RDONLY, &txn) == 0;
        (void)!write(ends[1], good ? "g" : "b", 1);
        pause();
        _exit(0);
    }
    assert_true(child > 0);
    assert_int_equal(read(ends[0], &word, 1), 1);
    assert_int_equal(word, 'g');
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
    close(ends[0]);
    close(ends[1]);
    delete_all();
    assert_int_equal(lmdb_env_advance(&env), 0);
    assert_int_equal(lmdb_env_advance(&env), 0);
    assert_true(pages_now().pinned >= VALUES * VALUE_BYTES / 4096);
    lmdb_env_check_readers(&env);
    struct lmdb_pages pages = pages_now();
    assert_int_equal(pages.pinned, 0);
    assert_true(pages.usable >= VALUES * VALUE_BYTES / 4096);
}

/* Returns the exit status after a commit fails with this code, or -1 if the process survives. */
static int status_after_commit(int code)
{
    int status;
    pid_t child = fork();
    if (child == 0) {
        (void)lmdb_env_commit_err(&env, code);
        _exit(0);
    }
    assert_true(child > 0);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status) == 0 ? -1 : WEXITSTATUS(status);
}

static void test_failed_commit_exits(void **state)
{
    (void)state;
    assert_int_equal(status_after_commit(EIO), FATAL);
    assert_int_equal(status_after_commit(EROFS), FATAL);
    assert_int_equal(status_after_commit(MDB_PANIC), FATAL);
    assert_int_equal(status_after_commit(MDB_CORRUPTED), FATAL);
    assert_int_equal(status_after_commit(ENOSPC), -1);
    assert_int_equal(status_after_commit(MDB_MAP_FULL), -1);
    assert_int_equal(status_after_commit(ENOMEM), -1);
    assert_int_equal(lmdb_env_commit_err(&env, ENOSPC), TG_NOSPACE);
    assert_int_equal(lmdb_env_commit_err(&env, MDB_MAP_FULL), TG_NOSPACE);
    assert_int_equal(lmdb_env_commit_err(&env, 0), 0);
}

/* The limit on the file's size shortens the write, like a full disk on which space is freed right after. */
static void test_short_write_is_not_fatal(void **state)
{
    (void)state;
    static uint8_t value[VALUE_BYTES];
    struct rlimit before;
    struct lmdb_txn txn;
    assert_int_equal(lmdb_txn_write(&env, &txn), 0);
    lmdb_txn_put(&txn, db, slice_str("k"), slice_of(value, sizeof value));
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
    const rlim_t limit = pages_now().last * env.page_bytes + VALUE_BYTES / 2;
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){limit, before.rlim_max}), 0);
    const int err = lmdb_txn_commit(&txn);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
    assert_int_equal(err, TG_NOSPACE);
    put_all();
}

/* Returns the exit status after a SIGBUS with this si_code and address, or -1 if the signal kills. */
static int status_after_signal(int code, const void *address)
{
    int status;
    pid_t child = fork();
    if (child == 0) {
        siginfo_t info = {.si_signo = SIGBUS, .si_code = code};

        info.si_addr = (void *)(uintptr_t)address;
        setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
        signal(SIGBUS, SIG_DFL);
        crash_install("test", "1");
        syscall(SYS_rt_tgsigqueueinfo, getpid(), gettid(), SIGBUS, &info);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

/* The guard advises wiping the node, so it must not claim an ordinary NULL dereference. */
static void test_guard_covers_only_the_map(void **state)
{
    (void)state;
    struct lmdb_txn txn;
    struct slice value;
    assert_int_equal(lmdb_txn_write(&env, &txn), 0);
    lmdb_txn_put(&txn, db, slice_str("k"), slice_str("v"));
    assert_int_equal(lmdb_txn_commit(&txn), 0);
    assert_int_equal(lmdb_txn_read(&env, &txn), 0);
    assert_true(lmdb_txn_get(&txn, db, slice_str("k"), &value));
    lmdb_txn_abort(&txn);
    assert_int_equal(status_after_signal(BUS_ADRERR, NULL), -1);
    assert_int_equal(status_after_signal(SI_QUEUE, value.data), -1);
    assert_int_equal(status_after_signal(BUS_ADRERR, value.data), FATAL);
}

/* Without this lock, a tool such as mdb_stat would reset the reader table of a running node. */
static void test_lock_file_stays_locked(void **state)
{
    (void)state;
    struct buf path = BUF_INIT;
    struct flock lock = {.l_type = F_WRLCK, .l_len = 1};
    buf_printf(&path, "%s/lock.mdb", env.path);
    int fd = open(buf_cstr(&path), O_RDWR);
    assert_int_equal(fcntl(fd, F_OFD_GETLK, &lock), 0);
    close(fd);
    buf_close(&path);
    assert_int_equal(lock.l_type, F_RDLCK);
}

/* Commits a value at the end of the file. Returns the descriptor of the file. */
static int append_value(bool delete_again)
{
    static uint8_t value[VALUE_BYTES];
    struct lmdb_txn txn;
    int fd;

    for (int i = 0; i < 8; i++) { /* leaves free pages for everything but the value */
        assert_int_equal(lmdb_txn_write(&env, &txn), 0);
        lmdb_txn_put(&txn, db, slice_str("small"), slice_of(&i, sizeof i));
        assert_int_equal(lmdb_txn_commit(&txn), 0);
    }
    assert_int_equal(lmdb_txn_write(&env, &txn), 0);
    lmdb_txn_put(&txn, db, slice_str("large"), slice_of(value, sizeof value));
    if (delete_again)
        lmdb_txn_delete(&txn, db, slice_str("large"));
    assert_int_equal(lmdb_txn_commit(&txn), 0);
    assert_int_equal(mdb_env_get_fd(env.env, &fd), 0);
    return fd;
}

static void test_unwritten_free_pages_are_not_corruption(void **state)
{
    struct stat file;

    (void)state;
    assert_int_equal(fstat(append_value(true), &file), 0);
    assert_true((uint64_t)file.st_size < pages_now().last * env.page_bytes);
    lmdb_env_close(&env);
    assert_true(lmdb_env_open_read_only(&env, dir.path, "env"));
    lmdb_env_close(&env);
    assert_int_equal(lmdb_env_open(&env, dir.path, "env", MAP_BYTES, NULL), 0);
}

static void test_missing_used_page_is_corruption(void **state)
{
    int fd = append_value(false);

    (void)state;
    assert_int_equal(ftruncate(fd, (off_t)((pages_now().last - 1) * env.page_bytes)), 0);
    lmdb_env_close(&env);
    assert_int_equal(lmdb_env_open(&env, dir.path, "env", MAP_BYTES, NULL), TG_CORRUPT);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_freed_pages_usable_after_next_commit),
        TEST(test_holes_replace_only_usable_pages),
        TEST(test_reader_pins_pages),
        TEST(test_counts_and_holes_under_random_changes),
        TEST(test_counting_reads_no_usable_record),
        TEST(test_punching_takes_bounded_steps_and_repeats_none),
        TEST(test_unwritten_free_pages_are_not_corruption),
        TEST(test_missing_used_page_is_corruption),
        TEST(test_stale_reader_is_cleared),
        TEST(test_failed_commit_exits),
        TEST(test_short_write_is_not_fatal),
        TEST(test_guard_covers_only_the_map),
        TEST(test_lock_file_stays_locked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
