/* SPDX-License-Identifier: Apache-2.0 */
/* Several writers on one folder: only one wins a commit, and none deletes what another needs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "participant/export/lake_catalog.h"
#include "participant/export/lake_hint.h"
#include "participant/export/lake_keys.h"
#include "tests/lib/golden.h"
#include "tests/lib/test_dir.h"

static struct test_dir dir;

static int make_dir(void **state)
{
    (void)state;
    test_dir_make(&dir);
    return 0;
}

static int remove_dir(void **state)
{
    (void)state;
    test_dir_remove(&dir);
    return 0;
}

static struct lake_location load(void)
{
    struct lake_location l = {0};

    assert_int_equal(
        object_store_open(&(struct object_store_options){.location = dir.path, .folders = dir.path},
                          &l.store, NULL),
        0);
    assert_int_equal(lake_location_load(&l, 0, NULL), 0);
    if (l.state.location == NULL)
        l.state.location = tg_must_strdup(dir.path);
    return l;
}

/* Adds a snapshot that consists of only its list. */
static struct iceberg_object add(struct lake_location *l, version_t version)
{
    const struct iceberg_object list = lake_location_name(l);

    assert_int_equal(lake_location_add(l, list, ICEBERG_MANIFEST_LIST, &(struct buf){0}, NULL), 0);
    *ICEBERG_APPEND(l->state.snapshots, l->state.snapshot_count) =
        (struct iceberg_snapshot){.id = version, .list = list};
    l->state.current.version = version;
    return list;
}

static bool commit(struct lake_location *l)
{
    bool won;

    assert_int_equal(lake_location_commit(l, &won, NULL), 0);
    assert_int_equal(lake_location_tidy(l, true, NULL), 0);
    return won;
}

static bool exists(struct iceberg_object list)
{
    char name[ICEBERG_NAME_BYTES], path[TEST_PATH_SIZE];

    iceberg_object_name(list, ICEBERG_MANIFEST_LIST, name);
    return access(test_dir_path(&dir, name, path), F_OK) == 0;
}

/* So many files that some are uploaded in the background. */
static void test_closing_deletes_only_files_after_the_checkpoint(void **state)
{
    enum { FILES = 40, CHECKPOINTED = 20 };
    struct lake_location l = load();
    struct iceberg_object files[FILES];
    struct buf bytes = BUF_INIT;

    (void)state;
    for (int i = 0; i < FILES; i++) {
        buf_append_str(&bytes, "contents"); /* the last upload may have taken them */
        if (i == CHECKPOINTED)
            assert_int_equal(lake_location_add_private(&l, (struct iceberg_object){.number = 1},
                                                       ICEBERG_CHECKPOINT, &bytes, NULL),
                             0);
        files[i] = lake_location_name(&l);
        assert_int_equal(lake_location_add(&l, files[i], ICEBERG_MANIFEST_LIST, &bytes, NULL), 0);
    }
    lake_location_close(&l);
    for (int i = 0; i < FILES; i++)
        assert_int_equal(exists(files[i]), i < CHECKPOINTED);
    buf_close(&bytes);
}

static void test_one_writer_wins(void **state)
{
    struct lake_location a = load(), b = load();
    const struct iceberg_object winner = add(&a, 1), loser = add(&b, 2);

    (void)state;
    assert_true(commit(&a));
    assert_false(commit(&b));
    assert_int_equal(b.state.current.version, 1);
    assert_true(exists(winner));
    assert_false(exists(loser));
    lake_location_close(&a);
    lake_location_close(&b);
}

/* It would delete files that the catalog names. A later task may have no catalog again. */
static void test_task_from_before_the_catalog_stops(void **state)
{
    const struct lake_catalog_options owner = {{.type = CATALOG_REST}, .job = 7, .generation = 3};
    const struct {
        struct lake_catalog_options options;
        int err;
    } tasks[] = {{{.job = 7, .generation = 2}, TG_STALE},
                 {{.job = 6, .generation = 9}, TG_STALE},
                 {{.job = 7, .generation = 4}, 0},
                 {{.job = 8, .generation = 1}, 0}};
    const struct object_options s3 = {0};
    struct lake_catalog *catalog = lake_catalog_open(&owner, &s3, NULL, NULL);
    struct lake_location l = load();

    (void)state;
    assert_true(lake_catalog_claim(catalog, &l.state));
    assert_true(commit(&l));
    assert_int_equal(lake_location_load(&l, 1, NULL), 0);
    assert_false(lake_catalog_claim(catalog, &l.state));
    lake_catalog_close(catalog);
    for (size_t i = 0; i < sizeof tasks / sizeof tasks[0]; i++) {
        catalog = lake_catalog_open(&tasks[i].options, &s3, NULL, NULL);
        assert_int_equal(lake_catalog_follow(catalog, &l, &(struct tg_errmsg){0}), tasks[i].err);
        lake_catalog_close(catalog);
    }
    lake_location_close(&l);
}

static void test_files_of_a_catalog_are_foreign_only_without_ours(void **state)
{
    struct lake_location l = load();
    char path[TEST_PATH_SIZE];

    (void)state;
    assert_true(commit(&l));
    test_dir_write(&dir, "metadata/00001-a.metadata.json", "", 0);
    assert_int_equal(lake_location_load(&l, 0, NULL), 0);
    assert_int_equal(unlink(test_dir_path(&dir, "metadata/v1.metadata.json", path)), 0);
    assert_int_equal(lake_location_load(&l, 0, NULL), TG_CONFLICT);
    lake_location_close(&l);
}

static void test_late_tidy_spares_later_files(void **state)
{
    struct lake_location late = load();
    char path[TEST_PATH_SIZE];

    (void)state;
    assert_true(commit(&late));
    struct lake_location next = load();
    const struct iceberg_object pending = add(&next, 1);
    test_dir_write(&dir, "metadata/1-notes.txt", "", 0);
    assert_int_equal(lake_location_tidy(&late, true, NULL), 0);
    assert_true(exists(pending));
    assert_int_equal(access(test_dir_path(&dir, "metadata/1-notes.txt", path), F_OK), 0);
    lake_location_close(&next);
    assert_false(exists(pending));
    lake_location_close(&late);
}

static void test_sweep_finds_missing_files(void **state)
{
    struct lake_location l = load();
    const struct iceberg_object list = add(&l, 1);
    char name[ICEBERG_NAME_BYTES];

    (void)state;
    assert_true(commit(&l));
    assert_false(lake_location_lacks(&l, list, ICEBERG_MANIFEST_LIST));
    iceberg_object_name(list, ICEBERG_MANIFEST_LIST, name);
    assert_int_equal(object_store_delete(l.store, name, NULL), 0);
    assert_int_equal(lake_location_tidy(&l, true, NULL), 0);
    assert_true(lake_location_lacks(&l, list, ICEBERG_MANIFEST_LIST));
    assert_false(lake_location_lacks(&l, add(&l, 2), ICEBERG_MANIFEST_LIST));
    lake_location_close(&l);
}

static void test_late_commit_after_lost_metadata_deletes_nothing(void **state)
{
    struct lake_location late = load(), live = load();
    const struct iceberg_object needed = add(&live, 1);

    (void)state;
    assert_true(commit(&live) && commit(&live));
    assert_int_equal(object_store_delete(live.store, "metadata/v1.metadata.json", NULL), 0);
    assert_int_equal(object_store_delete(live.store, "metadata/v2.metadata.json", NULL), 0);
    commit(&late);
    assert_true(exists(needed));
    lake_location_close(&late);
    lake_location_close(&live);
}

static void test_repeated_number_is_no_commit(void **state)
{
    struct lake_location late = load(), live = load();
    const struct iceberg_object needed = add(&live, 1);

    (void)state;
    for (int i = 0; i < 33; i++)
        assert_true(commit(&live));
    add(&late, 2);
    assert_false(commit(&late));
    assert_true(exists(needed));
    lake_location_close(&late);
    lake_location_close(&live);
}

static void test_retired_files_stay_while_a_snapshot_has_them(void **state)
{
    struct iceberg_snapshot snapshots[] = {
        {.id = 10, .list.number = 1, .superseded_us = 9},
        {.id = 20, .list.number = 2, .superseded_us = 1},
        {.id = 5, .list.number = 3, .superseded_us = 9, .detached = true},
        {.id = 30, .list.number = 4}};
    struct iceberg_retired retired[] = {
        {{1, 1}, 2, false}, {{1, 2}, 4, false}, {{2, 3}, 4, false}, {{3, 4}, 4, false}};
    struct iceberg_state s = {.current.version = 30,
                              .snapshots = snapshots,
                              .snapshot_count = 4,
                              .retired = retired,
                              .retired_count = 4};

    (void)state;
    assert_true(iceberg_expire(&s, 10, 5));
    assert_int_equal(iceberg_next_expiry(&s, 5), 14);
    assert_int_equal(s.retired_count, 3);
    assert_int_equal(retired[2].object.id, 4);
    assert_true(iceberg_expire(&s, 14, 5));
    assert_int_equal(s.snapshot_count, 1);
    assert_int_equal(s.retired_count, 0);
}

static void test_snapshots_that_keep_many_bytes_expire_after_ten_minutes(void **state)
{
    const uint64_t gib = 1 << 30, day_us = 86400 * UINT64_C(1000000),
                   later_us = 600 * UINT64_C(1000000) + 1;
    struct iceberg_snapshot snapshots[5];
    struct iceberg_state s = {.current.version = 5,
                              .snapshots = snapshots,
                              .snapshot_count = 5,
                              .tags = &(struct iceberg_tag){.version = 1},
                              .tag_count = 1};

    (void)state;
    for (uint64_t i = 0; i < 5; i++) /* each rewrites the table */
        snapshots[i] = (struct iceberg_snapshot){.id = i + 1,
                                                 .list.number = i + 1,
                                                 .total.bytes = gib,
                                                 .removed.bytes = gib,
                                                 .superseded_us = i < 4};
    assert_int_equal(iceberg_next_expiry(&s, day_us), later_us);
    assert_false(iceberg_expire(&s, later_us - 1, day_us));
    assert_true(iceberg_expire(&s, later_us, day_us));
    assert_int_equal(s.snapshot_count, 4);
    assert_null(iceberg_find_snapshot(&s, 2));
    assert_int_equal(iceberg_next_expiry(&s, day_us), day_us + 1);
}

static int write_below(const char *suffix)
{
    char location[2 * TEST_PATH_SIZE], folders[2 * TEST_PATH_SIZE];
    struct object_store *store;

    snprintf(location, sizeof location, "file://%s/%s", dir.path, suffix);
    snprintf(folders, sizeof folders, "/nowhere, %s/in/", dir.path);
    int err = object_store_open(
        &(struct object_store_options){.location = location, .folders = folders}, &store, NULL);
    if (err == 0)
        err = object_store_add(store, "data/x", slice_str("x"), NULL);
    object_store_close(store);
    return err;
}

static void test_no_escape_from_the_allowed_folder(void **state)
{
    char path[TEST_PATH_SIZE];

    (void)state;
    assert_int_equal(mkdir(test_dir_path(&dir, "in", path), 0700), 0);
    assert_int_equal(symlink(dir.path, test_dir_path(&dir, "in/data", path)), 0);
    assert_int_equal(write_below("in/a/..b/"), 0);
    assert_int_equal(write_below("in/../out"), TG_INVALID);
    assert_int_equal(write_below("in/.."), TG_INVALID);
    assert_int_equal(write_below("inn"), TG_REFUSED);
    assert_int_equal(write_below("in"), TG_REFUSED);
    assert_int_equal(write_below("in/data/t"), TG_REFUSED);
}

static void test_tiny_files_are_charged_in_full(void **state)
{
    enum { FILES = 1000 };
    static struct memory_budget budget = {.limit = 1 << 30};
    struct memory_account *account = memory_account_open_unlimited(&budget);
    struct lake_location l = load();
    struct iceberg_contents *c = &l.state.current;
    struct iceberg_partition *p = ICEBERG_APPEND(c->partitions, c->partition_count);
    size_t used = 0;
    bool won;

    (void)state;
    *ICEBERG_APPEND(c->fields, c->field_count) =
        (struct iceberg_field){.id = 1, .type.kind = TYPE_BOOLEAN};
    p->manifest.number = 1;
    for (int i = 0; i < FILES; i++) {
        struct iceberg_file *file = ICEBERG_APPEND(p->files, p->file_count);

        buf_append(&file->from, "k", i > 0);
        buf_append(&file->stats, "s", 1);
        used += sizeof *file + file->from.capacity + file->stats.capacity;
    }
    assert_int_equal(lake_location_commit(&l, &won, NULL), 0);
    lake_location_close(&l);
    memory_account_enter(account);
    l = load();
    assert_in_range(l.charge.bytes, used, used + used / 4);
    lake_location_close(&l);
    memory_account_enter(NULL);
    memory_account_close(account);
}

/* Garbage files that only the listing of data/ has. */
static struct {
    unsigned count, listings;
    bool ignores_deletes;
} garbage;

__typeof__(object_store_list) __real_object_store_list, __wrap_object_store_list;
__typeof__(object_store_delete) __real_object_store_delete, __wrap_object_store_delete;

int __wrap_object_store_list(struct object_store *store, const char *prefix,
                             object_store_visit *visit, void *data, struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES];
    int err = 0;

    if (garbage.count == 0 || strcmp(prefix, "data/") != 0)
        return __real_object_store_list(store, prefix, visit, data, msg);
    assert_true(++garbage.listings < 10);
    for (unsigned i = 0; i < garbage.count && err == 0; i++) {
        iceberg_object_name((struct iceberg_object){1, i}, ICEBERG_DATA, name);
        err = visit(data, name);
    }
    return err;
}

int __wrap_object_store_delete(struct object_store *store, const char *name, struct tg_errmsg *msg)
{
    if (garbage.count == 0)
        return __real_object_store_delete(store, name, msg);
    garbage.count -= !garbage.ignores_deletes;
    return 0;
}

static void test_sweep_continues_only_while_deletes_work(void **state)
{
    struct lake_location l = load();

    (void)state;
    garbage.count = 100001;
    garbage.ignores_deletes = true;
    assert_true(commit(&l));
    garbage.ignores_deletes = false;
    assert_true(commit(&l));
    assert_int_equal(garbage.count, 0);
    lake_location_close(&l);
}

static bool alias_has_metadata(uint64_t number)
{
    char name[ICEBERG_NAME_BYTES], in_alias[sizeof EXPORT_ALIAS + sizeof name],
        path[TEST_PATH_SIZE];

    iceberg_metadata_name(number, name);
    snprintf(in_alias, sizeof in_alias, EXPORT_ALIAS "/%s", name);
    return access(test_dir_path(&dir, in_alias, path), F_OK) == 0;
}

static void test_alias_keeps_only_the_latest_metadata_files(void **state)
{
    enum {
        COMMITS = 15,
        KEPT = 11
    }; /* the current one, and ten for readers with an earlier hint */
    const struct object_store_options location = {.location = dir.path, .folders = dir.path};
    struct lake_location l = load();

    (void)state;
    for (uint64_t number = 1; number <= COMMITS; number++) {
        assert_true(commit(&l));
        assert_int_equal(lake_alias_update(&location, number, NULL), 0);
    }
    lake_location_close(&l);
    for (uint64_t number = 1; number <= COMMITS; number++)
        assert_int_equal(alias_has_metadata(number), number > COMMITS - KEPT);
}

static void assert_is_golden(struct lake_location *l, const char *name, const char *sample)
{
    static uint8_t bytes[GOLDEN_BYTES_MAX];
    struct buf written = BUF_INIT;

    assert_int_equal(object_store_get(l->store, name, sizeof bytes, &written, NULL), 0);
    assert_true(slice_equal(golden_read(sample, &written, bytes), buf_slice(&written)));
    buf_close(&written);
}

/* Later releases find exported rows by these hashes and positions. */
static void test_golden_keys_and_positions(void **state)
{
    const struct iceberg_file file = {
        .rows = 3, .keys.object = {1, 0xA}, .deletes = {.object = {1, 0xB}, .rows = 2}};
    struct lake_location l = load();
    struct lake_key_file all = {0}, kept = {0};
    struct buf deleted = BUF_INIT;

    (void)state;
    for (char key[] = "a"; key[0] <= 'c'; key[0]++)
        lake_key_file_add(&all, slice_str(key));
    assert_int_equal(
        lake_location_add_private(&l, file.keys.object, ICEBERG_KEYS, &all.hashes, NULL), 0);
    assert_int_equal(lake_deleted_write(&l, file.deletes.object, slice_str("\x06"), NULL), 0);
    assert_is_golden(&l, "metadata/1-000000000000000a.keys", "export-keys-level3.bin");
    assert_is_golden(&l, "metadata/1-000000000000000b.positions", "export-positions-level3.bin");
    assert_int_equal(lake_deleted_read(&l, &file, &deleted, NULL), 0);
    assert_int_equal(deleted.data[0], 0x06);
    assert_int_equal(lake_key_file_copy(&kept, &l, &file, buf_slice(&deleted), NULL), 0);
    assert_int_equal(kept.hashes.len, 8);
    assert_memory_equal(kept.hashes.data, "\x1f\x4e\x96\x1e\xb6\x32\xc6\xe6",
                        8); /* XXH3-64 of "a" */
    buf_close(&all.hashes);
    buf_close(&kept.hashes);
    buf_close(&deleted);
    lake_location_close(&l);
}

#define IN_DIR(test) cmocka_unit_test_setup_teardown(test, make_dir, remove_dir)

int main(void)
{
    const struct CMUnitTest tests[] = {
        IN_DIR(test_closing_deletes_only_files_after_the_checkpoint),
        IN_DIR(test_one_writer_wins),
        IN_DIR(test_task_from_before_the_catalog_stops),
        IN_DIR(test_files_of_a_catalog_are_foreign_only_without_ours),
        IN_DIR(test_tiny_files_are_charged_in_full),
        IN_DIR(test_late_tidy_spares_later_files),
        IN_DIR(test_sweep_finds_missing_files),
        IN_DIR(test_late_commit_after_lost_metadata_deletes_nothing),
        IN_DIR(test_repeated_number_is_no_commit),
        IN_DIR(test_no_escape_from_the_allowed_folder),
        cmocka_unit_test(test_retired_files_stay_while_a_snapshot_has_them),
        cmocka_unit_test(test_snapshots_that_keep_many_bytes_expire_after_ten_minutes),
        IN_DIR(test_sweep_continues_only_while_deletes_work),
        IN_DIR(test_alias_keeps_only_the_latest_metadata_files),
        IN_DIR(test_golden_keys_and_positions),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
