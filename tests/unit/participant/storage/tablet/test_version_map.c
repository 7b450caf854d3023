/* SPDX-License-Identifier: Apache-2.0 */
/* Version map: visibility and bind checks. */
#include "common/catalog/version_chain.h"
#include "participant/storage/tablet/version_map.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/base/err.h"
#include "tests/lib/test_violation.h"

static int setup(void **state)
{
    struct version_map *map = malloc(sizeof *map);
    assert_non_null(map);
    version_map_init(map);
    *state = map;
    return 0;
}

static int teardown(void **state)
{
    version_map_close(*state);
    free(*state);
    return 0;
}

static struct publish_bind bind_of(version_t version, version_t prev,
                                   struct publish_rowset *rowsets, uint32_t count)
{
    return (struct publish_bind){.tablet = 1,
                                 .table = 2,
                                 .version = version,
                                 .prev = prev,
                                 .txn = 100 + version,
                                 .rowset_count = count,
                                 .rowsets = rowsets};
}

/* Appends a version with one rowset, whose id is ten times the version. */
static int append(struct version_map *map, version_t version, version_t prev)
{
    struct publish_rowset rowset = {.rowset = version * 10};
    struct publish_bind bind = bind_of(version, prev, &rowset, 1);
    return version_map_append(map, &bind);
}

static void assert_view(const struct version_view *view, const rowset_id *rowsets, uint32_t count)
{
    assert_int_equal(view->count, count);
    for (uint32_t i = 0; i < count; i++)
        assert_int_equal(view->rowsets[i].rowset, rowsets[i]);
}

static void test_empty_map(void **state)
{
    struct version_view view;
    assert_int_equal(version_map_at(*state, 5, 0, &view), 0);
    assert_int_equal(view.count, 0);
    assert_int_equal(version_map_at(*state, 5, 3, &view), TG_BEHIND);
    assert_int_equal(version_map_last(*state), 0);
    assert_false(version_map_has(*state, 1));
}

static void test_rowsets_at_version(void **state)
{
    struct version_view view;
    struct publish_rowset two[] = {{.rowset = 41}, {.rowset = 42}};
    struct publish_bind bind = bind_of(4, 2, two, 2);
    assert_int_equal(append(*state, 2, 0), 0);
    assert_int_equal(version_map_append(*state, &bind), 0);
    assert_int_equal(append(*state, 9, 4), 0);
    assert_int_equal(version_map_at(*state, 1, 0, &view), 0);
    assert_view(&view, NULL, 0);
    assert_int_equal(version_map_at(*state, 3, 2, &view), 0);
    assert_view(&view, (rowset_id[]){20}, 1);
    assert_int_equal(version_map_at(*state, 8, 4, &view), 0);
    assert_view(&view, (rowset_id[]){20, 41, 42}, 3);
    assert_int_equal(view.rowsets[2].version, 4);
    assert_int_equal(version_map_at(*state, 100, 9, &view), 0);
    assert_view(&view, (rowset_id[]){20, 41, 42, 90}, 4);
}

static void test_missing_version_is_not_stale_read(void **state)
{
    struct version_view view;
    assert_int_equal(append(*state, 2, 0), 0);
    assert_int_equal(version_map_at(*state, 7, 5, &view), TG_BEHIND);
    assert_int_equal(view.count, 0);
    assert_int_equal(version_map_at(*state, 1, 1, &view), 0);
    assert_int_equal(version_map_between(*state, 0, 7, 5, &view), TG_BEHIND);
    assert_int_equal(version_map_at(*state, 2, 5, &view), TG_INVALID);
}

static void test_replace_hides_older_versions(void **state)
{
    struct version_view view;
    struct publish_bind truncate = bind_of(3, 2, NULL, 0);
    truncate.replace = true;
    assert_int_equal(append(*state, 1, 0), 0);
    assert_int_equal(append(*state, 2, 1), 0);
    assert_int_equal(version_map_append(*state, &truncate), 0);
    assert_int_equal(version_map_at(*state, 3, 3, &view), 0);
    assert_view(&view, NULL, 0);
    assert_int_equal(append(*state, 5, 3), 0);
    assert_int_equal(version_map_at(*state, 5, 5, &view), 0);
    assert_view(&view, (rowset_id[]){50}, 1);
    assert_int_equal(version_map_at(*state, 2, 2, &view), 0);
    assert_view(&view, (rowset_id[]){10, 20}, 2);
    assert_int_equal(version_map_between(*state, 1, 5, 5, &view), 0);
    assert_view(&view, (rowset_id[]){20, 50}, 2);
}

static void test_changes_between_versions(void **state)
{
    struct version_view view;
    for (version_t version = 1; version <= 5; version++)
        assert_int_equal(append(*state, version, version - 1), 0);
    assert_int_equal(version_map_between(*state, 2, 4, 4, &view), 0);
    assert_view(&view, (rowset_id[]){30, 40}, 2);
    assert_int_equal(version_map_between(*state, 4, 4, 4, &view), 0);
    assert_view(&view, NULL, 0);
    assert_int_equal(version_map_between(*state, 9, 4, 4, &view), 0);
    assert_view(&view, NULL, 0);
}

static void test_bind_must_extend_chain(void **state)
{
    bool already;
    struct publish_rowset rowset = {.rowset = 20};
    struct publish_bind bind = bind_of(2, 0, &rowset, 1);
    assert_int_equal(version_map_bind_check(*state, &bind, &already), PUBLISH_BOUND);
    assert_false(already);
    assert_int_equal(version_map_append(*state, &bind), 0);
    assert_int_equal(version_map_bind_check(*state, &bind, &already), PUBLISH_BOUND);
    assert_true(already);

    struct publish_bind gap = bind_of(5, 4, &rowset, 1);
    assert_int_equal(version_map_bind_check(*state, &gap, &already), PUBLISH_LAGGING);
    assert_int_equal(version_map_append(*state, &gap), TG_INVALID);

    rowset.digest.bytes[0] = 1;
    assert_int_equal(version_map_bind_check(*state, &bind, &already), PUBLISH_LAGGING);
    assert_false(already);
}

static void test_snapshot_is_stable(void **state)
{
    struct version_map share;
    struct version_view view;
    assert_int_equal(append(*state, 1, 0), 0);
    version_map_snapshot(*state, &share);
    for (version_t version = 2; version <= 200; version++)
        assert_int_equal(append(*state, version, version - 1), 0);
    assert_int_equal(version_map_last(&share), 1);
    assert_int_equal(version_map_at(&share, 200, 200, &view), TG_BEHIND);
    assert_int_equal(version_map_at(&share, 200, 1, &view), 0);
    assert_view(&view, (rowset_id[]){10}, 1);
    assert_int_equal(version_map_at(*state, 200, 200, &view), 0);
    assert_int_equal(view.count, 200);
    version_map_close(&share);
}

/* A repeated bind must match in every field. */
static void test_conflicting_bind_rejected(void **state)
{
    struct publish_rowset two[] = {{.rowset = 41, .digest = {{1}}}, {.rowset = 42}};
    struct publish_rowset other[] = {{.rowset = 41, .digest = {{2}}}, {.rowset = 42}};
    struct publish_bind bind = bind_of(4, 0, two, 2);
    bool already;
    assert_int_equal(version_map_append(*state, &bind), 0);
    assert_int_equal(version_map_bind_check(*state, &bind, &already), PUBLISH_BOUND);
    assert_true(already);
    struct publish_bind wrong[] = {bind, bind, bind, bind, bind, bind};
    wrong[0].txn++;
    wrong[1].prev = 3;
    wrong[2].replace = true;
    wrong[3].rowset_count = 1;
    wrong[4].rowsets = other;
    struct publish_rowset swapped[] = {two[1], two[0]};
    wrong[5].rowsets = swapped;
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        assert_int_equal(version_map_bind_check(*state, &wrong[i], &already), PUBLISH_LAGGING);
        assert_false(already);
    }
}

static void test_non_increasing_version_rejected(void **state)
{
    bool already;
    struct publish_bind bind = bind_of(4, 4, NULL, 0);
    assert_int_equal(append(*state, 4, 0), 0);
    assert_int_equal(version_map_append(*state, &bind), TG_INVALID);
    bind.version = 3;
    assert_int_equal(version_map_append(*state, &bind), TG_INVALID);
    assert_int_equal(version_map_bind_check(*state, &bind, &already), PUBLISH_LAGGING);
    assert_false(already);
}

static void test_long_chain_matches_incremental_digest(void **state)
{
    struct version_map map;
    struct digest expected = {0};
    struct digest chain;
    (void)state;
    version_map_init(&map);
    for (version_t v = 1; v <= 40000; v++) {
        struct publish_rowset rowset = {v, digest_of(&v, sizeof v)};
        struct publish_bind bind = {
            .version = v, .prev = v - 1, .txn = v, .rowset_count = 1, .rowsets = &rowset};
        assert_int_equal(version_map_append(&map, &bind), 0);
        if (v < 600 || v % 997 == 0) {
            assert_int_equal(version_map_chain(&map, v - 1, &chain), 0);
            assert_true(digest_equal(&chain, &expected));
        }
        version_chain_add(&expected, &(struct chain_version){
                                         .version = v, .prev = v - 1, .txn = v, .rowset_count = 1});
        version_chain_add_rowset(&expected, v, &rowset.digest);
    }
    version_map_close(&map);
}

static void test_check_reports_each_violation(void **state)
{
    struct version_map *map = *state;
    struct version_view view;
    struct publish_bind restore = bind_of(9, 7, NULL, 0);
    map->checkpoint = (struct checkpoint){.version = 5, .resident = 2};
    assert_int_equal(append(map, 2, 0), 0);
    assert_int_equal(append(map, 2, 0), TG_INVALID); /* out of order */
    assert_int_equal(append(map, 4, 0), 0);
    assert_int_equal(append(map, 7, 5), 0);
    restore.parent = 9;
    assert_int_equal(version_map_append(map, &restore), TG_INVALID);
    assert_int_equal(version_map_at(map, 7, 7, &view), 0);
    struct version_rowset *rowsets = (void *)(uintptr_t)view.rowsets;

#define BREAK(...) assert_violation(version_map_check(map), __VA_ARGS__)
    BREAK(map->unusable, true, "an unusable map has versions");
    BREAK(map->checkpoint.version, 3, "the resident versions are not those up to the checkpoint");
    BREAK(map->checkpoint.version, 7, "the resident versions are not those up to the checkpoint");
    BREAK(map->checkpoint.resident, 4, "a resident version is missing");
    BREAK(map->rowset_count, 2, "the map miscounts its rowsets");
    BREAK(rowsets[1].version, 7, "a rowset is listed under another version");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_long_chain_matches_incremental_digest),
        TEST(test_conflicting_bind_rejected),
        TEST(test_non_increasing_version_rejected),
        TEST(test_empty_map),
        TEST(test_check_reports_each_violation),
        TEST(test_rowsets_at_version),
        TEST(test_missing_version_is_not_stale_read),
        TEST(test_replace_hides_older_versions),
        TEST(test_changes_between_versions),
        TEST(test_bind_must_extend_chain),
        TEST(test_snapshot_is_stable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
