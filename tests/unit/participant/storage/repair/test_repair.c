/* SPDX-License-Identifier: Apache-2.0 */
/* Repairs compacted and cleaned replicas, and compares every retained version with the loaded rows. */
#include "participant/storage/compact/compaction.h"
#include "participant/storage/repair/clone_tablet.h"
#include "participant/storage/store/key_filter.h"
#include "participant/storage/store/rowset_drop.h"
#include "tests/lib/rowset_maker.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/repair/repair_world.h"

/* ---- snapshots ---- */

static void random_steps(unsigned count, bool restores)
{
    while (count-- > 0) {
        load_random(false);
        if (restores && below(4) == 0)
            restore_at_random();
        if (below(4) == 0)
            expire_at_random();
        for (struct replica *r = first; r < first + REPLICAS; r++)
            if (!r->down)
                maintain_at_random(r);
    }
}

static void rot_at_random(void)
{
    for (uint32_t i = 0; i < manifest()->run_count; i++) {
        const struct run *run = &manifest()->runs[i];
        rowset_id part = below(3) == 0 ? run->history.id : run->newest.id;

        for (uint32_t blocks = below(3); part != 0 && blocks > 0; blocks--)
            rot_block(first, part, below(1000));
    }
}

static void test_random_histories(void **state)
{
    unsigned snapshots = 0, rebuilds = 0;

    for (unsigned seed = 0; seed < 16; seed++) {
        open_world(seed < 13 && (seed % 3 != 0 || seed == 6), seed % 2 == 1, seed);
        if (seed >= 13)
            use_trim_marks();
        if (seed >= 6 && seed < 9)
            use_rules(seed > 6);
        for (int phase = 0; phase < 6; phase++) {
            first->down = phase % 3 == 0;
            load_keys(1);
            if (world.schema.key_model == KEY_DUPLICATE && phase == 3)
                load_random(true);
            random_steps(7, seed >= 9);
            if (!first->down) {
                assert_int_equal(adopt(first, &world.retention), 0);
                tablet_set_note_visible(local->tablets, TABLET, world.version);
                while (manifest()->flushed < tablet_set_last(local->tablets, TABLET))
                    assert_int_equal(flush(first), 0);
                rot_at_random();
            }
            assert_int_equal(repair(first, second, below(4) == 0), 0);
            snapshots += cloning.took_snapshot;
            rebuilds += cloning.rebuilt_runs;
            check_first();
            check_all_modes(world.version);
            /* An untrimmed replica discards corrupt runs instead, which lasts once it flushes. */
            if (tablet_set_run_stats(local->tablets).discards > 0) {
                assert_int_equal(flush(first), 0);
                restart(first);
            }
        }
        close_world(state);
    }
    assert_true(snapshots > 0 && rebuilds > 0);
}

/* The other replica has copied the restore and deleted its parent, which is corrupt here. */
static void test_range_repair_copies_expired_restore(void **state)
{
    for (int unique = 0; unique < 2; unique++) {
        open_cleaned_world(unique);
        restore(3);
        release_savepoint(0);
        for (int flushes = 0; flushes < 2; flushes++)
            expire_all(world.version, 0);
        while (merge_by(second, (struct merge_policy){.thorough = true}, false).count > 0)
            settle(second);
        rot_run(first, 0, 2);
        assert_int_equal(repair(first, second, false), 0);
        assert_true(cloning.rebuilt_runs && manifest()->run_count == 1);
        check_first();
        close_world(state);
    }
}

static void test_flush_finds_corrupt_previous_image(void **state)
{
    open_world(true, false, 1);
    use_rules(false);
    load_keys(10);
    assert_int_equal(flush(first), 0);
    rot_run(first, 0, 0);
    world.rule = RULE_KEEP;
    load_keys(10);
    assert_int_equal(flush(first), TG_CORRUPT);
    assert_int_equal(flush(first), 0);
    check_first();
    close_world(state);
}

static int load_and_clean(uint16_t type)
{
    if (type != MSG_CLONE_READ || calls < 4) {
        load_keys(10);
        expire_all(world.version, 0);
        merge(second, true, false);
    }
    return 0;
}

static void test_snapshot_converges_while_source_cleans(void **state)
{
    (void)state;
    open_world(true, false, 1);
    first->down = true;
    load_keys(10);
    before_call = load_and_clean;
    assert_int_equal(repair(first, second, true), 0);
    assert_true(cloning.took_snapshot);
    assert_true(result.bound > manifest()->flushed);
    check_first();
}

static unsigned failing_call;

static int fail_one_call(uint16_t type)
{
    (void)type;
    return calls == failing_call ? TG_UNREACHABLE : 0;
}

static void test_interrupted_snapshot_changes_nothing_and_resumes(void **state)
{
    uint64_t bytes = 0;

    (void)state;
    open_cleaned_world(false);
    first->down = true;
    for (int i = 0; i < 4; i++) {
        load_keys(i == 3 ? BULK_ROWS : 4000);
        expire_all(world.version, 0);
    }
    for (uint32_t i = world.row_count - BULK_ROWS; i < world.row_count; i++)
        world.rows[i].bulk = true;
    struct compaction source = begin_work(second);
    uint64_t stored =
        manifest_bytes(source.state.manifest) + changelog_bytes(&source.state, UINT64_MAX);
    tablet_state_close(&source.state);
    cloning.took_snapshot = false;
    for (failing_call = 0; !cloning.took_snapshot; failing_call++) {
        assert_int_equal(count_rows(4), 63);
        assert_int_equal(rowset_drop_txn(local->store, world.rowset), 0);
        assert_int_equal(tablet_set_collect_garbage(local->tablets), 0);
        before_call = fail_one_call;
        assert_true(repair(first, second, true) == TG_UNREACHABLE || cloning.took_snapshot);
        bytes += cloning.bytes;
    }
    assert_in_range(bytes, stored * 9 / 10, stored * 11 / 10);
    assert_no_garbage();
    check_first();
}

static unsigned packs_left;

static int fail_after_packs(uint16_t type)
{
    return type == MSG_CLONE_PACK && packs_left-- == 0 ? TG_STALE : 0;
}

/* The source has copied version 1 into a run, and is then cloned from a replica that has not. */
static void test_resumed_snapshot_has_all_bulk_versions(void **state)
{
    (void)state;
    open_world(true, false, 1);
    first->down = true;
    third->flush_bytes = 1;
    load_keys(10);
    expire_all(1, 0);
    packs_left = 1;
    before_call = fail_after_packs;
    assert_int_equal(repair(first, second, true), TG_STALE);
    struct snapshot_copy *unfinished = cloning.unfinished;
    cloning.unfinished = NULL;
    prepare(second, third, true);
    cloning.request.replace = true;
    assert_int_equal(run_round(), 0);
    cloning.unfinished = unfinished;
    assert_int_equal(repair(first, second, true), 0);
    assert_int_equal(count_rows(1), 10);
    check_first();
}

static void test_snapshot_frees_runs_of_delayed_trim(void **state)
{
    (void)state;
    open_cleaned_world(true);
    struct compaction reader = begin_work(first);
    expire_all(4, 0);
    tablet_state_close(&reader.state);
    rot_run(first, 0, 2);
    assert_int_equal(repair(first, second, true), 0);
    assert_no_garbage();
}

/* The second replica alone gets the even keys, with incompressible values. */
static void load_wide_rows(uint32_t count)
{
    enum { VALUE_BYTES = 256 };
    struct made_row *rows = calloc(count, sizeof *rows);
    char(*values)[VALUE_BYTES + 1] = calloc(count, sizeof *values);

    world.schema.columns[1].type.length = VALUE_BYTES;
    for (uint32_t i = 0; i < count; i++) {
        for (int at = 0; at < VALUE_BYTES; at++)
            values[i][at] = (char)(1 + below(255));
        rows[i] = (struct made_row){2 * (int32_t)i, values[i], false};
    }
    world.loads[world.load_count++].rowset = ++world.rowset;
    world.loads[0].digest = rowset_maker_write(second->options.store, &world.schema, TABLET,
                                               world.rowset, rows, &count, 1, 500);
    publish(false, true);
    free(rows);
    free(values);
}

enum { FILTERED_ROWS = 2 * KEY_FILTER_PART_BYTES / 400 };

/* Only a snapshot can repair the first replica. Both parts of its second run need key filters. */
static void open_world_with_filters(void)
{
    open_world(true, false, 1);
    first->down = third->down = true;
    for (int load = 0; load < 3; load++) {
        load_wide_rows(load == 0 ? 1 : FILTERED_ROWS);
        if (load != 1)
            assert_int_equal(flush(second), 0);
    }
    expire_all(1, 0);
}

/* At one byte per microsecond, free_us counts the bytes. */
static struct throttle counting;
static uint64_t read_before_call, longest_silence_us;

static uint64_t never_waits(struct clock *clock)
{
    (void)clock;
    return counting.free_us;
}

static uint64_t reading_time_us(uint64_t bytes)
{
    return bytes * CLONE_LEASE_MS * 1000 / (2 * KEY_FILTER_PART_BYTES); /* a lease per part */
}

static uint64_t advances_with_reads(struct clock *clock)
{
    (void)clock;
    return reading_time_us(counting.free_us - cloning.bytes);
}

static int note_silence(uint16_t type)
{
    const uint64_t bytes = counting.free_us - cloning.bytes;

    (void)type;
    if (cloning.took_snapshot)
        return 0;
    if (longest_silence_us < reading_time_us(bytes - read_before_call))
        longest_silence_us = reading_time_us(bytes - read_before_call);
    read_before_call = bytes;
    return 0;
}

static void test_local_reads_are_throttled_and_keep_the_lease(void **state)
{
    (void)state;
    open_world_with_filters();
    prepare(first, second, false);
    throttle_init(&counting, &(struct clock){.monotonic_us = never_waits}, 1000000);
    cloning.throttle = &counting;
    cloning.clock = &(struct clock){advances_with_reads, advances_with_reads};
    before_call = note_silence;
    assert_int_equal(run_round(), 0);
    throttle_close(&counting);
    const struct run *run = &manifest()->runs[1];
    const uint64_t bytes = run->newest.bytes + run->history.bytes;

    /* Each part is read twice: to verify it, and to build its filters. */
    assert_in_range(read_before_call, bytes * 19 / 10, bytes * 21 / 10);
    assert_in_range(longest_silence_us, 1, CLONE_LEASE_MS * 1000 - 1);
}

static void test_cloned_runs_have_key_filters(void **state)
{
    enum { ROWS = FILTERED_ROWS };
    struct buf key = BUF_INIT, scratch = BUF_INIT;

    (void)state;
    open_world_with_filters();
    assert_int_equal(repair(first, second, false), 0);
    assert_true(cloning.took_snapshot && manifest()->run_count == 2);
    for (int history = 0; history < 2; history++) {
        const struct run *run = &manifest()->runs[1];
        struct rowset_reader reader;
        uint32_t excluded[2] = {0}; /* present and absent keys */

        assert_int_equal(rowset_reader_open(local->store, TABLET,
                                            history ? run->history.id : run->newest.id, &reader),
                         0);
        for (uint32_t k = 0; k < 2 * ROWS; k++) {
            buf_clear(&key);
            encode_key((int32_t)k, &key);
            excluded[k % 2] += rowset_reader_excludes(&reader, k / 2 / second->options.block_rows,
                                                      checksum64(key.data, key.len), &scratch);
        }
        assert_int_equal(excluded[0], 0);
        assert_in_range(excluded[1], ROWS * 99 / 100, ROWS);
        rowset_reader_close(&reader);
    }
    buf_close(&key);
    buf_close(&scratch);
}

static void test_replacement_covers_the_tail(void **state)
{
    (void)state;
    open_cleaned_world(true);
    second->down = third->down = true;
    load_one(71, false);
    world.version--;
    world.row_count--;
    first->down = true;
    second->down = false;
    load_one(72, false);
    prepare(first, second, true);
    cloning.request.replace = true;
    assert_int_equal(run_round(), 0);
    check_first();
}

/* They may count in a quorum that the source is not part of. */
static void test_snapshot_keeps_later_and_staged_rowsets(void **state)
{
    (void)state;
    open_cleaned_world(true);
    second->down = true;
    load_one(71, false);
    add_row(72, false);
    stage(1, 1);
    rot_run(first, 0, 2);
    assert_int_equal(repair(first, second, true), 0);
    assert_true(cloning.took_snapshot);
    assert_int_equal(result.bound, 5);
    publish(false, true);
    check_first();
}

static void test_corrupt_snapshot_is_not_installed(void **state)
{
    (void)state;
    open_cleaned_world(true);
    rot_run(second, 0, 2);
    prepare(first, second, true);
    cloning.request.replace = true;
    assert_int_equal(run_round(), TG_DIGEST);
    assert_int_equal(tablet_set_take_suspect(second->options.tablets), TABLET);
    assert_no_garbage();
    check_first();
}

static void test_long_changelog_is_copied_as_snapshot(void **state)
{
    (void)state;
    open_world(true, false, 1);
    first->down = third->down = true;
    while (world.version < 300)
        load_keys(1);
    pack(second);
    assert_int_equal(repair(first, second, true), 0);
    assert_true(calls < 20);
    check_first();
}

/* ---- replicas that are all corrupt ---- */

static void test_corrupt_runs_heal_each_other(void **state)
{
    for (int unique = 0; unique < 2; unique++) {
        open_cleaned_world(unique);
        /* Keys 0, 20 and 40 are each intact on one replica only. */
        rot_run(first, 0, 0);
        rot_run(second, 0, 0);
        rot_run(first, 0, 20 / 3);
        rot_run(third, 0, 20 / 5);
        rot_run(second, 0, 40 / 4);
        rot_run(third, 0, 40 / 5);
        assert_int_equal(count_rows(4), TG_CORRUPT);
        assert_int_equal(tablet_set_take_suspect(local->tablets), TABLET);
        assert_int_equal(repair(first, second, false), TG_CORRUPT);
        assert_int_equal(repair_from_both(), 0);
        check_first();
        assert_int_equal(repair(second, first, false), 0);
        assert_int_equal(repair(third, first, true), 0);
        check_all_modes(1);
        check_all_modes(4);
        close_world(state);
    }
}

/* The corrupt run surrounds a bulk version, which a copied restore inherits. */
static void test_clustered_peer_heals_an_unclustered_run(void **state)
{
    open_world(false, false, 1);
    load_keys(9);
    load_bulk();
    load_keys(9);
    restore(2);
    expire(4, 3);
    clean();
    settle(first);
    world.clustered = 4;
    assert_int_equal(flush(second), 0);
    adopt_mark(second);
    assert_true(merge(second, false, false).clusters);
    rot_run(first, 0, 1);
    assert_int_not_equal(repair(first, second, false), 0);
    adopt_mark(first);
    assert_int_equal(repair(first, second, false), 0);
    assert_true(cloning.rebuilt_runs);
    check_first();
    close_world(state);
}

static void test_runs_heal_before_the_horizon_is_flushed(void **state)
{
    for (int unique = 0; unique < 2; unique++) {
        open_cleaned_world(unique);
        expire(4, 0);
        assert_int_equal(adopt(first, &world.retention), 0);
        assert_int_equal(adopt(second, &world.retention), 0);
        rot_run(first, 0, 0);
        rot_run(second, 0, 10);
        assert_int_equal(repair(first, second, false), 0);
        check_first();
        close_world(state);
    }
}

/* No version has expired, and the peer has trimmed further. */
static void test_runs_heal_below_different_trim_marks(void **state)
{
    open_world(false, false, 1);
    second->options.block_rows = 4;
    for (int i = 0; i < 3; i++)
        load_keys(20);
    trim_to(first, 2);
    trim_to(second, 3);
    rot_run(first, 0, 0);
    rot_run(second, 0, 10);
    assert_int_equal(repair(first, first, false), TG_CORRUPT);
    assert_true(cloning.damage.has_keys && cloning.damage.changes == 2);
    assert_int_equal(repair(first, second, false), 0);
    assert_int_equal(manifest()->trim_mark, 2);
    check_first();
    close_world(state);
}

/* The span of the bulk version keeps the TRUNCATE in the version map, where it stays after clustering. */
static void test_snapshot_copies_empty_version_below_trim_mark(void **state)
{
    open_world(false, false, 1);
    first->down = true;
    publish(true, true);
    load_bulk();
    load_keys(5);
    trim_to(second, 3);
    world.clustered = 2;
    adopt_mark(second);
    assert_true(merge(second, false, false).clusters);
    assert_int_equal(repair(first, second, true), 0);
    assert_true(cloning.took_snapshot);
    check_first();
    close_world(state);
}

static void test_corrupt_run_stops_the_trim_mark(void **state)
{
    open_world(false, false, 1);
    load_keys(20);
    assert_int_equal(flush(first), 0);
    rot_run(first, 0, 3);
    assert_int_equal(raise_trim_mark(first, 1), TG_CORRUPT);
    trim_to(first, 1);
    assert_int_equal(manifest()->trim_mark, 1);
    check_first();
    close_world(state);
}

static void test_lost_keys_are_reported_and_omitted(void **state)
{
    struct buf key = BUF_INIT;

    (void)state;
    open_cleaned_world(true);
    rot_run(first, 0, 1);
    rot_run(first, 0, 9);
    assert_int_equal(repair(first, first, false), TG_CORRUPT);
    assert_int_equal(result.corrupt, 1);
    assert_true(cloning.damage.has_keys);
    encode_key(3, &key);
    assert_memory_equal(cloning.damage.keys.from, key.data, key.len);
    buf_clear(&key);
    encode_key(29, &key);
    assert_memory_equal(cloning.damage.keys.to, key.data, key.len);
    buf_close(&key);
    const struct clone_damage declared = cloning.damage;
    /* A replica that does not respond may have the keys. */
    prepare(first, second, false);
    failing_call = 0;
    before_call = fail_one_call;
    assert_int_equal(range_repair(&cloning, UINT64_MAX, true, NULL), TG_UNREACHABLE);
    close_sources();
    prepare(first, first, false);
    cloning.request.discard = declared;
    assert_int_equal(range_repair(&cloning, UINT64_MAX, true, NULL), 0);
    assert_int_equal(count_rows(4), 60 - 6);
    check_read((struct msg_read_tablet){.version = 1}, 6, 27, false);
}

static void test_versions_are_cut_inside_a_run(void **state)
{
    for (int unique = 0; unique < 2; unique++) {
        open_world(unique, false, 1);
        for (uint32_t keys = 8; keys > 3; keys--)
            load_keys(keys);
        pack(first);
        expire_all(3, 1);
        prepare(first, first, false);
        assert_int_equal(range_repair(&cloning, 2, false, NULL), TG_EXPIRED);
        assert_int_equal(range_repair(&cloning, 4, false, NULL), 0);
        world.row_count -= 4; /* version 5 no longer touches the tablet */
        check_first();
        close_world(state);
    }
}

static void test_peer_with_other_versions_is_not_used(void **state)
{
    (void)state;
    open_world(true, false, 1);
    load_keys(10);
    second->down = true;
    load_keys(10);
    expire_all(2, 0);
    rot_run(first, 0, 1);
    assert_int_equal(repair_from_both(), 0);
    check_first();
}

static void test_single_replica_rebuilds_recent_runs(void **state)
{
    (void)state;
    open_cleaned_world(true);
    pack(first);
    rot_run(first, 1, 0);
    assert_int_equal(repair(first, first, false), 0);
    check_first();
    assert_int_equal(flush(first), 0);
    check_first();
}

static void test_corrupt_packs_heal_each_other(void **state)
{
    (void)state;
    open_world(true, false, 1);
    for (int v = 1; v <= 12; v++) {
        load_keys(5);
        if (v % 4 == 0)
            pack(first);
        if (v % 3 == 0)
            pack(second);
    }
    rot_pack(first, 8);
    rot_pack(second, 3);
    rot_pack(second, 12);
    assert_int_equal(repair(first, first, false), TG_CORRUPT);
    assert_int_equal(cloning.damage.changes, 8);
    assert_int_equal(cloning.damage.last, 8);
    assert_int_equal(repair(second, first, false), 0);
    assert_int_equal(first_corrupt(second), 0);
    assert_int_equal(repair(first, second, false), 0);
    check_first();
}

static void test_corrupt_bulk_rowsets_heal_each_other(void **state)
{
    (void)state;
    open_world(false, false, 1);
    load_keys(5 * BULK_ROWS);
    expire_all(1, 0);
    rot_block(first, 1, 2);
    rot_block(first, 1, 7);
    rot_block(second, 1, 7);
    rot_block(third, 1, 20);
    assert_int_equal(repair(first, second, false), TG_CORRUPT);
    assert_int_equal(cloning.damage.bulk, 1);
    assert_int_equal(repair(first, third, false), 0);
    check_first();
}

/* Neither copy is intact, so this works only without dropping the local one. */
static void test_inline_and_incomplete_rowsets_heal_in_place(void **state)
{
    for (int large = 0; large < 2; large++) {
        open_world(true, false, 1);
        load_keys(large ? 100000 : 60);
        if (large)
            assert_int_equal(rowset_drop_extents(local->store, TABLET, 1, 1), 0);
        else
            rot_block(first, 1, 9);
        assert_int_equal(first_corrupt(first), 1);
        rot_block(second, 1, 0);
        assert_int_equal(repair(first, second, false), 0);
        assert_int_equal(count_rows(1), world.row_count);
        restart(first);
        assert_int_equal(first_corrupt(first), 0);
        close_world(state);
    }
}

/* ---- corrupt records ---- */

/* As after a downgrade. The runs are the only copy of their rows. */
static void test_manifest_of_newer_format_is_not_discarded(void **state)
{
    struct buf record = BUF_INIT;
    struct tablet_set *set;

    (void)state;
    open_cleaned_world(true);
    manifest_encode(manifest(), &record);
    record.data[1]++; /* the format version */
    assert_int_equal(
        run_store_set_manifest(local->store, TABLET, slice_of(record.data, record.len)), 0);
    buf_close(&record);
    for (int attempt = 0; attempt < 2; attempt++)
        assert_int_equal(tablet_set_open(local->store, &set), TG_UNSUPPORTED);
}

static void test_corrupt_records_never_yield_an_empty_tablet(void **state)
{
    for (int i = 0; i < 6; i++) {
        bool restarted = i >= 3;

        open_cleaned_world(true);
        assert_int_equal(flush(first), 0);
        const MDB_dbi databases[] = {local->store->db_manifest, local->store->db_checkpoint,
                                     local->store->db_version};
        struct rot rot = {databases[i % 3], .from_end = 1};
        store_key_tablet(&rot.key, TABLET);
        if (i % 3 == 2)
            store_key_version(&rot.key, TABLET, 4);
        rot_record(local->store, rot);
        if (restarted) {
            restart(first);
            assert_int_equal(tablet_set_take_suspect(local->tablets), TABLET);
            assert_true(count_rows(4) < 0);
            assert_true(i == 5 ? count_rows(1) == 60 : count_rows(1) < 0);
        }
        /* While the process runs, records are rewritten from memory. */
        assert_int_equal(repair(first, first, false), restarted ? TG_CORRUPT : 0);
        if (restarted)
            assert_int_equal(repair(first, second, false), 0);
        check_first();
        close_world(state);
    }
}

/* Packing deletes the first record. Its rowset is an orphan, but cannot be dropped before the second is repaired. */
static void test_repair_resumes_dropping_orphans(void **state)
{
    (void)state;
    open_world(false, false, 1);
    load_keys(3);
    assert_int_equal(flush(first), 0);
    load_keys(3);
    for (version_t v = 1; v <= 2; v++) {
        struct rot rot = {local->store->db_version, .from_end = 1};
        store_key_version(&rot.key, TABLET, v);
        rot_record(local->store, rot);
    }
    struct compaction work = begin_work(first);
    assert_int_equal(changelog_pack(local->tablets, &work.state, &(struct pack_stats){0}), 0);
    tablet_state_close(&work.state);
    assert_int_equal(rowset_drop_next_leaked(local->store, 0), TABLET);
    assert_int_equal(repair(first, second, true), 0);
    assert_int_equal(rowset_drop_next_leaked(local->store, 0), 0);
    check_first();
}

static void test_missing_part_keeps_other_runs(void **state)
{
    (void)state;
    open_cleaned_world(true);
    assert_int_equal(flush(first), 0);
    assert_int_equal(run_store_drop(local->store, &manifest()->runs[1].newest.pin->key, 1), 0);
    restart(first);
    assert_int_equal(repair(first, first, false), 0);
    check_first();
}

int main(void)
{
#define TEST(f) cmocka_unit_test_teardown(f, close_world)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_histories),
        cmocka_unit_test(test_flush_finds_corrupt_previous_image),
        TEST(test_snapshot_converges_while_source_cleans),
        TEST(test_interrupted_snapshot_changes_nothing_and_resumes),
        TEST(test_resumed_snapshot_has_all_bulk_versions),
        TEST(test_snapshot_frees_runs_of_delayed_trim),
        TEST(test_cloned_runs_have_key_filters),
        TEST(test_local_reads_are_throttled_and_keep_the_lease),
        TEST(test_replacement_covers_the_tail),
        TEST(test_snapshot_keeps_later_and_staged_rowsets),
        TEST(test_corrupt_snapshot_is_not_installed),
        TEST(test_long_changelog_is_copied_as_snapshot),
        cmocka_unit_test(test_corrupt_runs_heal_each_other),
        cmocka_unit_test(test_clustered_peer_heals_an_unclustered_run),
        cmocka_unit_test(test_runs_heal_before_the_horizon_is_flushed),
        cmocka_unit_test(test_runs_heal_below_different_trim_marks),
        cmocka_unit_test(test_snapshot_copies_empty_version_below_trim_mark),
        cmocka_unit_test(test_corrupt_run_stops_the_trim_mark),
        TEST(test_lost_keys_are_reported_and_omitted),
        cmocka_unit_test(test_versions_are_cut_inside_a_run),
        TEST(test_peer_with_other_versions_is_not_used),
        TEST(test_single_replica_rebuilds_recent_runs),
        TEST(test_corrupt_packs_heal_each_other),
        TEST(test_corrupt_bulk_rowsets_heal_each_other),
        cmocka_unit_test(test_inline_and_incomplete_rowsets_heal_in_place),
        TEST(test_manifest_of_newer_format_is_not_discarded),
        cmocka_unit_test(test_corrupt_records_never_yield_an_empty_tablet),
        TEST(test_repair_resumes_dropping_orphans),
        TEST(test_missing_part_keeps_other_runs),
        cmocka_unit_test(test_range_repair_copies_expired_restore),
    };

    throttle_init(&unlimited, clock_system(), 0);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
