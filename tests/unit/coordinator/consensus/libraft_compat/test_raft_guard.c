/* SPDX-License-Identifier: Apache-2.0 */
/* Who closes raft asks the guard whether the disk is at work. */
#include "coordinator/consensus/libraft_compat/raft_guard.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* A backend that ends its requests when it is told to. */
static struct raft_io_append *append;
static raft_io_append_cb append_cb;
static struct raft_io_snapshot_put *put;
static raft_io_snapshot_put_cb put_cb;
static int put_code;
static unsigned told;

static raft_time time_now(struct raft_io *io)
{
    (void)io;
    return 1;
}

static int take_append(struct raft_io *io, struct raft_io_append *request,
                       const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
    (void)io;
    (void)entries;
    (void)n;
    append = request;
    append_cb = cb;
    return 0;
}

static int take_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
    (void)io;
    (void)trailing;
    (void)snapshot;
    put = request;
    put_cb = cb;
    return put_code;
}

static void on_append(struct raft_io_append *request, int status)
{
    (void)request;
    told += status == 0;
}

static void on_put(struct raft_io_snapshot_put *request, int status)
{
    (void)request;
    told += status == 0;
}

static void test_the_disk_is_at_work_until_the_last_write_has_ended(void **state)
{
    struct raft raft = {0};
    struct raft_guard guard = {0};
    struct raft_io io = {
        .data = &raft, .time = time_now, .append = take_append, .snapshot_put = take_put};
    struct raft_io_append entries = {0};
    struct raft_io_snapshot_put snapshot = {0};

    (void)state;
    raft.io = &io;
    raft.data = &guard;
    raft_guard_attach(&guard, &raft);
    assert_false(raft_guard_writes(&guard));
    assert_int_equal(io.append(&io, &entries, NULL, 0, on_append), 0);
    assert_int_equal(io.snapshot_put(&io, 1, &snapshot, NULL, on_put), 0);
    assert_true(raft_guard_writes(&guard));
    append_cb(append, 0);
    assert_true(raft_guard_writes(&guard));
    put_cb(put, 0);
    assert_false(raft_guard_writes(&guard));
    assert_int_equal(told, 2);
    /* One that did not even begin is none. */
    put_code = RAFT_CANCELED;
    assert_int_equal(io.snapshot_put(&io, 1, &snapshot, NULL, on_put), RAFT_CANCELED);
    assert_false(raft_guard_writes(&guard));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_disk_is_at_work_until_the_last_write_has_ended),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
