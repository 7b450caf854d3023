/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of the data directory's lock, owner id and join nonce. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "coordinator/consensus/raft_fsm.h"
#include "coordinator/process/data_dir.h"
#include "tests/lib/state_builder.h"
#include "tests/lib/test_dir.h"

static void test_owner(void **state)
{
    static const char *const TORN[] = {"", "7", "seven\n", "99999999999999999999999"};
    char raft_dir[DATA_DIR_RAFT_BYTES];
    struct tg_errmsg msg = {0};
    uint64_t id;
    int lock;

    assert_int_equal(data_dir_open(((struct test_dir *)*state)->path, &lock, raft_dir, &msg), 0);
    for (size_t i = 0; i < sizeof TORN / sizeof TORN[0]; i++) {
        test_dir_write(*state, "lock", TORN[i], strlen(TORN[i]));
        assert_int_equal(data_dir_owner(lock, &id, &msg), TG_REFUSED);
        assert_int_equal(data_dir_claim(lock, 12, &msg), 0);
        assert_int_equal(data_dir_claim(lock, 5, &msg), 0);
        assert_int_equal(data_dir_owner(lock, &id, &msg), 0);
        assert_int_equal(id, 5);
    }
    close(lock);
}

static void test_other_format_is_refused_untouched(void **state)
{
    static const char *const cases[][2] = {{"3\n", "pre-release build"}, {"3 999\n", "upgrade"}};
    char raft_dir[DATA_DIR_RAFT_BYTES];
    char path[TEST_PATH_SIZE];
    struct tg_errmsg msg;
    int lock;

    for (size_t i = 0; i < 2; i++) {
        test_dir_write(*state, "lock", cases[i][0], strlen(cases[i][0]));
        assert_int_equal(data_dir_open(((struct test_dir *)*state)->path, &lock, raft_dir, &msg),
                         TG_UNSUPPORTED);
        assert_non_null(strstr(msg.text, cases[i][1]));
        assert_int_not_equal(access(test_dir_path(*state, "raft", path), F_OK), 0);
        close(lock);
    }
}

/* Moves the builder's log, which has one entry, into a segment that lacks its last `torn` bytes. */
static void write_segment(struct test_dir *dir, const char *name, struct state_builder *b,
                          size_t torn)
{
    const size_t size = b->log.len - 8;
    /* The format, checksums, count, term, and type with size. */
    const uint64_t header[] = {1, 0, 1, 1, RAFT_COMMAND | (uint64_t)size << 32};
    struct buf segment = BUF_INIT;

    for (size_t i = 0; i < sizeof header / sizeof *header; i++)
        buf_append_u64le(&segment, header[i]);
    buf_append(&segment, b->log.data + 8, size);
    test_dir_write(dir, name, segment.data, segment.len - torn);
    buf_close(&segment);
    buf_clear(&b->log);
}

/* Checks that a refusal names `release` as the one to run. */
static bool is_refused_for(const struct test_dir *dir, const char *release)
{
    char raft_dir[DATA_DIR_RAFT_BYTES];
    struct tg_errmsg msg;
    int lock;
    const int err = data_dir_open(dir->path, &lock, raft_dir, &msg);

    close(lock);
    assert_true(err == 0 || strstr(msg.text, release) != NULL);
    return err != 0;
}

static bool is_refused(const struct test_dir *dir)
{
    return is_refused_for(dir, "run release 0.");
}

static void write_snapshot(struct test_dir *dir, const char *name, uint32_t level)
{
    struct buf snapshot = BUF_INIT;
    struct state_builder b;

    state_builder_init_at(&b, level);
    assert_int_equal(raft_fsm_encode_snapshot(&b.state, 1, &snapshot), 0);
    test_dir_write(dir, name, snapshot.data, snapshot.len);
    buf_close(&snapshot);
    state_builder_close(&b);
}

static void test_replay_must_begin_at_a_supported_level(void **state)
{
    const struct command raise = {.type = COMMAND_RAISE_FEATURE_LEVEL,
                                  .feature_level.level = FEATURE_LEVEL_MAX};
    struct test_dir *dir = *state;
    struct state_builder b;

    assert_false(is_refused(dir));
    for (size_t torn = 1; torn < 60; torn++) {
        state_builder_init_at(&b, FEATURE_LEVEL_MIN);
        write_segment(dir, "raft/1-1", &b, torn);
        assert_false(is_refused(dir));
        state_builder_close(&b);
    }
    for (uint32_t level = FEATURE_LEVEL_MAX + 1; level-- > 0;) {
        state_builder_init_at(&b, level);
        write_segment(dir, "raft/1-1", &b, 0);
        assert_int_equal(state_builder_apply(&b, &raise), 0);
        write_segment(dir, "raft/open-1", &b, 0);
        assert_int_equal(is_refused(dir), level < FEATURE_LEVEL_MIN);
        state_builder_close(&b);
    }
    write_snapshot(dir, "raft/snapshot-1-9-1", FEATURE_LEVEL_MIN - 1);
    test_dir_write(dir, "raft/snapshot-1-9-1.meta", "m", 1);
    assert_true(is_refused(dir));
    write_snapshot(dir, "raft/snapshot-1-10-1", FEATURE_LEVEL_MIN);
    assert_true(is_refused(dir)); /* libraft ignores a snapshot without metadata */
    test_dir_write(dir, "raft/snapshot-1-10-1.meta", "m", 1);
    assert_false(is_refused(dir));
}

/* 0.2.0 cannot run a cluster that has reached level 3, and 0.4.0 needs a snapshot at that level. */
static void test_refusal_names_the_next_release(void **state)
{
    const struct command raise = {.type = COMMAND_RAISE_FEATURE_LEVEL, .feature_level.level = 3};
    struct test_dir *dir = *state;
    struct state_builder b;

    assert_false(is_refused(dir));
    state_builder_init_at(&b, 1);
    write_segment(dir, "raft/1-1", &b, 0);
    assert_true(is_refused_for(dir, "run release 0.2.0"));
    assert_int_equal(state_builder_apply(&b, &raise), 0);
    write_segment(dir, "raft/open-1", &b, 0);
    assert_true(is_refused_for(dir, "run release 0.3.0"));
    state_builder_close(&b);

    test_dir_write(dir, "raft/snapshot-1-9-1.meta", "m", 1);
    for (uint32_t level = 1; level <= 3; level++) {
        write_snapshot(dir, "raft/snapshot-1-9-1", level);
        assert_true(is_refused_for(dir, level < 3 ? "run release 0.3.0" : "run release 0.4.0"));
    }
}

static void test_unreadable_lock_fails(void **state)
{
    char path[TEST_PATH_SIZE];
    struct tg_errmsg msg = {0};
    uint64_t id;

    test_dir_write(*state, "lock", "", 0);
    int lock = open(test_dir_path(*state, "lock", path), O_WRONLY | O_CLOEXEC);
    assert_true(lock >= 0);
    assert_int_equal(data_dir_owner(lock, &id, &msg), TG_IO);
    close(lock);
}

static void test_join_nonce_is_stable(void **state)
{
    const char *path = ((struct test_dir *)*state)->path;
    char file[TEST_PATH_SIZE];
    struct tg_errmsg msg = {0};
    uint64_t first, again;

    assert_int_equal(data_dir_nonce(path, random_system(), &first, &msg), 0);
    assert_int_equal(data_dir_nonce(path, random_system(), &again, &msg), 0);
    assert_int_equal(again, first);
    /* 0.2.0 kept the nonce of a configured id, with which the directory may have voted. */
    test_dir_write(*state, "join", "4 0000000000000007\n", 19);
    assert_int_equal(data_dir_nonce(path, random_system(), &again, &msg), 0);
    assert_int_not_equal(again, 7);
    /* A symlink loop exists but cannot be read, even by root. */
    assert_int_equal(unlink(test_dir_path(*state, "join", file)), 0);
    assert_int_equal(symlink("join", file), 0);
    assert_int_equal(data_dir_nonce(path, random_system(), &again, &msg), TG_IO);
}

static void test_lock_is_exclusive(void **state)
{
    const char *path = ((struct test_dir *)*state)->path;
    char raft_dir[DATA_DIR_RAFT_BYTES];
    struct tg_errmsg msg = {0};
    int lock, other;

    assert_int_equal(data_dir_open(path, &lock, raft_dir, &msg), 0);
    assert_int_equal(data_dir_open(path, &other, raft_dir, &msg), TG_BUSY);
    assert_int_equal(other, -1);
    close(lock);
}

static int set_up(void **state)
{
    static struct test_dir dir;

    test_dir_make(&dir);
    *state = &dir;
    return 0;
}

static int tear_down(void **state)
{
    test_dir_remove(*state);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_owner, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_other_format_is_refused_untouched, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_unreadable_lock_fails, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_replay_must_begin_at_a_supported_level, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_refusal_names_the_next_release, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_join_nonce_is_stable, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_lock_is_exclusive, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
