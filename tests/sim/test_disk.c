/* SPDX-License-Identifier: Apache-2.0 */
/* Crash tests of the real store on a simulated disk: acknowledged writes survive, and a disk that
 * ignores syncs is detected. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/check.h"
#include "common/base/completion.h"
#include "participant/storage/store/rowset_store.h"
#include "tests/sim/fiber.h"
#include "tests/sim/fiber_pthread.h"
#include "tests/sim/sim_disk.h"
#include "tests/sim/sim_disk_calls.h"
#include "tests/sim/sim_scratch.h"
#include "tests/sim/sim_seeds.h"

enum {
    RESTARTS = 24,
    UPTIME_US_MAX = 60 * 1000,
    TABLETS = 3,
    ROWSETS_MAX = 8192,
    MAP_BYTES = 64 << 20,
    INTENT_LOG_BYTES = 128 << 10 /* a few laps per start */
};

struct rig {
    struct sim_world world;
    struct fiber_process process;
    struct sim_disk *disk;
    struct store *store;
    uint64_t next; /* rowset */
    bool acknowledged[ROWSETS_MAX];
    uint64_t acknowledged_count, lost, exits, opened;
    uint64_t torn_sectors;
    bool logs; /* small rowsets go through the intent log, and only they are written */
    bool open_may_fail;
    bool found;
};

static uint32_t content_bytes(const struct rig *rig, uint64_t rowset)
{
    if (rig->logs)
        return 100 + (uint32_t)(rowset * 997 % 9000);
    return rowset % 5 == 0 ? 70 * 1000 : 100 + (uint32_t)(rowset % 50);
}

static void make_content(const struct rig *rig, uint64_t rowset, struct buf *content)
{
    uint32_t bytes = content_bytes(rig, rowset);
    while (content->len < bytes)
        buf_append(content, &rowset, sizeof rowset);
    content->len = bytes;
}

static int put_rowset(struct rig *rig, uint64_t rowset)
{
    struct buf content = BUF_INIT;
    make_content(rig, rowset, &content);
    struct rowset_meta meta;
    rowset_meta_init(&meta);
    meta.tablet = 1 + rowset % TABLETS;
    meta.rowset = rowset;
    meta.table = 1;
    meta.txn = rowset;
    meta.rows = 1;
    meta.bytes = content.len;
    meta.digest = digest_of(content.data, content.len);
    TG_CHECK(rowset_meta_add_block(&meta, 0, (uint32_t)content.len, 1, 0, slice_str("k"),
                                   slice_str("k")) == 0);
    meta.bytes = content.len;
    struct replicate_piece piece = {.tablet = meta.tablet, .len = (uint32_t)content.len};
    struct msg_replicate message = {.txn = meta.txn,
                                    .rowset = rowset,
                                    .table = 1,
                                    .piece_count = 1,
                                    .pieces = &piece,
                                    .seal_count = 1,
                                    .seals = &meta};
    struct completion completion = COMPLETION_INIT;
    rowset_store_replicate_load(rig->store, &message, buf_slice(&content), completion_signal,
                                &completion);
    int err = completion_wait(&completion);
    rowset_meta_close(&meta);
    buf_close(&content);
    return err;
}

static void check_rowsets(struct rig *rig)
{
    for (uint64_t rowset = 1; rowset < rig->next; rowset++) {
        enum rowset_presence presence;
        struct digest digest;
        TG_CHECK(rowset_store_find(rig->store, rowset, 1 + rowset % TABLETS, rowset, &presence,
                                   &digest) == 0);
        if (rig->acknowledged[rowset] && presence != ROWSET_SEALED)
            rig->lost++;
        /* A rowset found after a restart would be acknowledged without another write. */
        rig->acknowledged[rowset] = presence == ROWSET_SEALED;
    }
}

static void *put_rowsets(void *data)
{
    struct rig *rig = data;
    for (;;) {
        uint64_t rowset = rig->next++;
        TG_CHECK(rowset < ROWSETS_MAX);
        if (put_rowset(rig, rowset) == 0) {
            rig->acknowledged[rowset] = true;
            rig->acknowledged_count++;
        }
    }
}

static void *process_main(void *data)
{
    struct rig *rig = data;
    struct store_options options;
    struct tg_errmsg msg;
    store_options_init(&options);
    options.meta_map_bytes = MAP_BYTES;
    options.blocks_map_bytes = MAP_BYTES;
    options.intent_log_bytes = INTENT_LOG_BYTES;
    int err = store_open(sim_disk_root(rig->disk), &options, &rig->store, &msg);
    if (err != 0) {
        if (!rig->open_may_fail)
            fail_msg("could not reopen the store: %s", msg.text);
        rig->lost++;
        return NULL;
    }
    rig->opened++;
    check_rowsets(rig);
    if (rig->logs)
        (void)store_identity_save(rig->store, &(struct store_identity){0});
    for (int i = 0; i < 4; i++)
        fiber_spawn(&rig->process, true, put_rowsets, rig);
    return NULL;
}

static void on_exit_(void *data, int code)
{
    struct rig *rig = data;
    (void)code;
    rig->exits++;
    sim_disk_crash(rig->disk, SIM_LOSS_PAGES);
}

enum { IGNORES_SYNC = 1, FAULTS = 2, LOGS = 4 };

static uint64_t run_crash_loop(uint64_t seed, unsigned flags, struct rig *rig)
{
    const bool ignore_sync = (flags & IGNORES_SYNC) != 0, faults = (flags & FAULTS) != 0;
    char root[SIM_SCRATCH_BYTES];
    memset(rig, 0, sizeof *rig);
    rig->next = 1;
    rig->open_may_fail = ignore_sync;
    rig->logs = (flags & LOGS) != 0;
    sim_world_init(&rig->world, seed);
    sim_scratch_make(root);
    rig->disk = sim_disk_open(&rig->world, 0, root);
    sim_disk_set_speed(rig->disk, 50, 2000);
    sim_disk_set_ignore_sync(rig->disk, ignore_sync);
    fiber_process_init(&rig->process, &rig->world, 0);
    rig->process.on_exit = on_exit_;
    rig->process.data = rig;
    for (int i = 0; i < RESTARTS && rig->lost == 0; i++) {
        fiber_process_start(&rig->process);
        fiber_spawn(&rig->process, true, process_main, rig);
        for (uint64_t opened = rig->opened;
             rig->opened == opened && rig->lost == 0 && rig->process.alive;)
            sim_world_run(&rig->world, 1000);
        if (faults)
            sim_disk_set_fault(
                rig->disk, (enum sim_disk_fault)sim_world_between(&rig->world, 1, SIM_FAULTS - 1),
                (unsigned)sim_world_below(&rig->world, 40));
        sim_world_run(&rig->world, sim_world_between(&rig->world, 1, UPTIME_US_MAX));
        if (!rig->process.alive)
            continue;
        fiber_process_kill(&rig->process);
        sim_disk_crash(rig->disk,
                       ignore_sync ? SIM_LOSS_ALL
                                   : (enum sim_disk_loss)sim_world_below(&rig->world, SIM_LOSSES));
    }
    sim_world_trace(&rig->world, "end rowsets=%lu acknowledged=%lu", rig->next,
                    rig->acknowledged_count);
    uint64_t trace = rig->world.trace;
    rig->torn_sectors = sim_disk_stats(rig->disk)->sectors_torn;
    fiber_kill_all();
    sim_world_close(&rig->world);
    sim_disk_close(rig->disk);
    return trace;
}

static void test_acknowledged_writes_survive_crashes(void **state)
{
    (void)state;
    struct rig rig;
    uint64_t acknowledged = 0;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        run_crash_loop(seed, 0, &rig);
        if (rig.lost > 0)
            fail_msg("seed %lu: %lu acknowledged rowsets are lost", seed, rig.lost);
        assert_int_equal(rig.exits, 0);
        assert_int_equal(rig.opened, RESTARTS);
        acknowledged += rig.acknowledged_count;
    }
    assert_true(acknowledged > 100);
}

static void test_io_error_exits_without_data_loss(void **state)
{
    (void)state;
    struct rig rig;
    uint64_t exits = 0;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        run_crash_loop(seed, FAULTS, &rig);
        if (rig.lost > 0)
            fail_msg("seed %lu: %lu acknowledged rowsets are lost", seed, rig.lost);
        exits += rig.exits;
    }
    assert_true(exits > 5);
}

/* Power is lost with seals only in the intent log, and during its creation, its writes and its replay. */
static void test_logged_seals_survive_crashes(void **state)
{
    (void)state;
    struct rig rig;
    uint64_t acknowledged = 0, torn = 0, exits = 0;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        run_crash_loop(seed, LOGS | (seed % 2 == 0 ? FAULTS : 0), &rig);
        if (rig.lost > 0)
            fail_msg("seed %lu: %lu acknowledged rowsets are lost", seed, rig.lost);
        acknowledged += rig.acknowledged_count;
        torn += rig.torn_sectors;
        exits += rig.exits;
    }
    assert_true(acknowledged > 1000 && torn > 0 && exits > 0);
}

static void *probe_main(void *data)
{
    struct rig *rig = data;
    struct store_options options;
    struct tg_errmsg msg;
    enum rowset_presence presence;
    struct digest digest;
    store_options_init(&options);
    options.meta_map_bytes = MAP_BYTES;
    options.blocks_map_bytes = MAP_BYTES;
    TG_CHECK(store_open(sim_disk_root(rig->disk), &options, &rig->store, &msg) == 0);
    TG_CHECK(rowset_store_find(rig->store, 1, 1 + 1 % TABLETS, 1, &presence, &digest) == 0);
    rig->found = presence == ROWSET_SEALED;
    rig->opened++;
    if (rig->next == 1) {
        rig->next++;
        put_rowset(rig, 1);
        rig->acknowledged_count++;
    }
    return NULL;
}

static void probe_then_crash(struct rig *rig, uint64_t us, enum sim_disk_loss loss)
{
    fiber_process_start(&rig->process);
    fiber_spawn(&rig->process, true, probe_main, rig);
    uint64_t opened = rig->opened;
    while (rig->opened == opened)
        sim_world_run(&rig->world, 10);
    sim_world_run(&rig->world, us);
    fiber_process_kill(&rig->process);
    sim_disk_crash(rig->disk, loss);
}

/* A kill between a write and its sync leaves the data in the page cache. The restarted process
 * reports that data as stored, so it must sync it first. */
static void test_recovered_writes_survive_power_loss(void **state)
{
    (void)state;
    struct rig *rig = calloc(1, sizeof *rig);
    unsigned found = 0;
    unsigned early = 0;
    assert_non_null(rig);
    for (uint64_t us = 20; us < 3000; us += 20) {
        char root[SIM_SCRATCH_BYTES];
        memset(rig, 0, sizeof *rig);
        rig->next = 1;
        sim_world_init(&rig->world, us);
        sim_scratch_make(root);
        rig->disk = sim_disk_open(&rig->world, 0, root);
        sim_disk_set_speed(rig->disk, 500, 1000);
        fiber_process_init(&rig->process, &rig->world, 0);
        probe_then_crash(rig, us, SIM_LOSS_NONE);
        bool acknowledged = rig->acknowledged_count > 0;
        probe_then_crash(rig, 0, SIM_LOSS_ALL);
        bool before = rig->found;
        probe_then_crash(rig, 0, SIM_LOSS_NONE);
        if (before && !rig->found)
            fail_msg("killed %lu us after opening: a recovered rowset was lost", us);
        assert_true(!acknowledged || rig->found);
        found += before;
        early += before && !acknowledged;
        fiber_kill_all();
        sim_world_close(&rig->world);
        sim_disk_close(rig->disk);
    }
    free(rig);
    assert_true(found > 10 && early > 0);
}

/* Cuts the power during each sync of a store's creation, or shortens one of its writes. */
static void test_interrupted_creation_is_resumed(void **state)
{
    (void)state;
    enum { SYNC_US = 100, STEPS = 16, ROUNDS = 12 };
    struct rig rig;
    for (unsigned i = 0; i < STEPS * ROUNDS; i++) {
        char root[SIM_SCRATCH_BYTES];
        bool short_write = i < STEPS;
        rig = (struct rig){.next = 1, .open_may_fail = true};
        sim_world_init(&rig.world, i + 1);
        sim_scratch_make(root);
        rig.disk = sim_disk_open(&rig.world, 0, root);
        sim_disk_set_speed(rig.disk, SYNC_US, SYNC_US);
        sim_disk_set_fault(rig.disk, short_write ? SIM_FAULT_WRITE_SHORT : SIM_FAULT_NONE, i);
        fiber_process_init(&rig.process, &rig.world, 0);
        rig.process.on_exit = on_exit_;
        rig.process.data = &rig;
        fiber_process_start(&rig.process);
        fiber_spawn(&rig.process, true, process_main, &rig);
        sim_world_run(&rig.world, (short_write ? STEPS : i % STEPS) * SYNC_US + SYNC_US / 2);
        if (rig.process.alive) {
            fiber_process_kill(&rig.process);
            sim_disk_crash(rig.disk, short_write ? SIM_LOSS_NONE : SIM_LOSS_SECTORS);
        }
        assert_int_equal(rig.opened, 0);
        probe_then_crash(&rig, 0, SIM_LOSS_NONE); /* aborts unless the store opens */
        fiber_kill_all();
        sim_world_close(&rig.world);
        sim_disk_close(rig.disk);
    }
}

static void test_ignored_sync_detected(void **state)
{
    (void)state;
    struct rig rig;
    run_crash_loop(1, IGNORES_SYNC, &rig);
    assert_true(rig.lost > 0);
}

static void test_deterministic(void **state)
{
    (void)state;
    struct rig rig;
    uint64_t first = run_crash_loop(3, FAULTS, &rig);
    assert_true(run_crash_loop(3, FAULTS, &rig) == first);
    assert_true(run_crash_loop(4, FAULTS, &rig) != first);
}

static void *keep_own_value(void *kept)
{
    static _Thread_local void *volatile own;

    own = kept;
    fiber_sleep(2 * FIBER_JITTER_US);
    *(bool *)kept = own == kept;
    return NULL;
}

static void test_each_fiber_has_its_own_thread_locals(void **state)
{
    (void)state;
    struct sim_world world;
    struct fiber_process process;
    bool kept[2] = {false};

    sim_world_init(&world, 1);
    fiber_process_init(&process, &world, 0);
    fiber_process_start(&process);
    fiber_spawn(&process, true, keep_own_value, &kept[0]);
    fiber_spawn(&process, true, keep_own_value, &kept[1]);
    sim_world_run(&world, 1000);
    fiber_kill_all();
    sim_world_close(&world);
    assert_true(kept[0] && kept[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_acknowledged_writes_survive_crashes),
        cmocka_unit_test(test_io_error_exits_without_data_loss),
        cmocka_unit_test(test_logged_seals_survive_crashes),
        cmocka_unit_test(test_recovered_writes_survive_power_loss),
        cmocka_unit_test(test_interrupted_creation_is_resumed),
        cmocka_unit_test(test_ignored_sync_detected),
        cmocka_unit_test(test_deterministic),
        cmocka_unit_test(test_each_fiber_has_its_own_thread_locals),
    };
    fiber_pthread_use();
    sim_disk_calls_use();
    sim_log_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
