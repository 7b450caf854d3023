/* SPDX-License-Identifier: Apache-2.0 */
/* Opening, identity, format, and the lock on the directory. */
#include "participant/storage/store/store.h"

#include <stdio.h>

#include "participant/storage/store/lmdb_format.h"
#include "participant/storage/store/store_internal.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/store/store_fixture.h"

static void test_identity_survives_restart(void **state)
{
    struct fixture *fixture = *state;
    struct store_identity identity;
    assert_int_equal(store_identity_load(fixture->store, &identity), 0);
    assert_string_equal(identity.node_uuid, "");
    assert_int_equal(identity.nonce, 0);
    strcpy(identity.node_uuid, "6ecd8c99-4036-403d-bf84-cf8400f67836");
    strcpy(identity.cluster_uuid, "3f333df6-90a4-4fda-8dd3-9485d27cee36");
    identity.node = 3;
    identity.nonce = UINT64_MAX;
    identity.epoch = 12;
    assert_int_equal(store_identity_save(fixture->store, &identity), 0);
    fixture_reopen(fixture);
    struct store_identity again;
    assert_int_equal(store_identity_load(fixture->store, &again), 0);
    assert_memory_equal(again.node_uuid, identity.node_uuid, STORE_UUID_BYTES);
    assert_memory_equal(again.cluster_uuid, identity.cluster_uuid, STORE_UUID_BYTES);
    assert_int_equal(again.node, 3);
    assert_true(again.nonce == UINT64_MAX);
    assert_int_equal(again.epoch, 12);
}

static void put_bytes(struct lmdb_txn *txn, struct store *store, const char *name,
                      const void *bytes, size_t len)
{
    lmdb_txn_put(txn, store->db_meta, slice_str(name), slice_of(bytes, len));
}

struct meta_change {
    struct store *store;
    const char *name;
    const char *bytes; /* NULL: delete the key */
    size_t len;
};

static int change_meta(void *data, struct lmdb_txn *txn)
{
    struct meta_change *change = data;
    if (change->bytes == NULL)
        lmdb_txn_delete(txn, change->store->db_meta, slice_str(change->name));
    else
        put_bytes(txn, change->store, change->name, change->bytes, change->len);
    return txn->err;
}

/* A node that has lost its identity must not register as a new node. */
static void test_missing_identity_is_corrupt(void **state)
{
    struct fixture *fixture = *state;
    struct store_identity identity;
    struct meta_change change = {.store = fixture->store, .name = "identity"};
    assert_int_equal(store_writer_run(fixture->store->meta_writer, true, 100, change_meta, &change),
                     0);
    assert_int_equal(store_identity_load(fixture->store, &identity), TG_CORRUPT);
}

/* Hashes all names and contents. */
static void hash_directory(const char *dir, char hash[64])
{
    struct buf command = BUF_INIT;
    buf_printf(&command, "find '%s' -type f -exec cksum {} + | sort | cksum", dir);
    FILE *output = popen(buf_cstr(&command), "r");
    assert_non_null(fgets(hash, 64, output));
    assert_int_equal(pclose(output), 0);
    buf_close(&command);
}

static void assert_format_refused(struct fixture *fixture, const char *format, const char *text)
{
    struct store *second;
    struct tg_errmsg msg = {0};
    struct meta_change change = {fixture->store, "format", format, 4};
    char before[64], after[64];
    assert_int_equal(store_writer_run(fixture->store->meta_writer, true, 100, change_meta, &change),
                     0);
    fixture_close(fixture);
    hash_directory(fixture->dir.path, before);
    fixture->options.disk_reserve_bytes += 1 << 20; /* would resize the reserve file */
    assert_int_equal(store_open(fixture->dir.path, &fixture->options, &second, &msg),
                     TG_UNSUPPORTED);
    assert_non_null(strstr(msg.text, text));
    hash_directory(fixture->dir.path, after);
    assert_string_equal(before, after);
}

static void test_older_format_refused(void **state)
{
    assert_format_refused(*state, "\2\0\0\0", "store format 2 is not supported");
}

static void test_level_1_refused_once_it_has_joined(void **state)
{
    struct fixture *fixture = *state;
    struct meta_change change = {fixture->store, "format", "\5\0\0\0", 4};
    assert_int_equal(store_writer_run(fixture->store->meta_writer, true, 100, change_meta, &change),
                     0);
    fixture_reopen(fixture);
    assert_int_equal(store_identity_save(fixture->store, &(struct store_identity){.node = 1}), 0);
    fixture_reopen(fixture);
    assert_format_refused(fixture, "\5\0\0\0", "run release 0.2.0");
}

static void test_newer_format_refused(void **state)
{
    assert_format_refused(*state, "\377\0\0\0", "store format 255 is not supported");
}

static void test_only_lmdb_0_9_is_accepted(void **state)
{
    struct tg_errmsg msg = {0};
    (void)state;
    assert_int_equal(lmdb_format_check_library(0, 9, 24, &msg), 0);
    assert_int_equal(lmdb_format_check_library(0, 9, 90, &msg), TG_UNSUPPORTED);
    assert_int_equal(lmdb_format_check_library(1, 9, 0, &msg), TG_UNSUPPORTED);
    assert_int_equal(lmdb_format_check_library(1, 0, 2, &msg), TG_UNSUPPORTED);
    assert_non_null(strstr(msg.text, "has loaded LMDB 1.0.2"));
}

static void test_missing_format_is_corrupt(void **state)
{
    struct fixture *fixture = *state;
    struct store *second;
    struct tg_errmsg msg = {0};
    struct meta_change change = {.store = fixture->store, .name = "format"};
    assert_int_equal(store_writer_run(fixture->store->meta_writer, true, 100, change_meta, &change),
                     0);
    fixture_close(fixture);
    assert_int_equal(store_open(fixture->dir.path, &fixture->options, &second, &msg), TG_CORRUPT);
}

static void test_truncated_file_is_not_recreated(void **state)
{
    static const char *const names[] = {"blocks-256k/data.mdb", "blocks-64k/data.mdb",
                                        "meta/data.mdb"};
    struct fixture *fixture = *state;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        size_t len;
        fixture_close(fixture);
        char *bytes = test_dir_read(&fixture->dir, names[i], &len);
        test_dir_write(&fixture->dir, names[i], bytes, 4096);
        assert_int_equal(store_open(fixture->dir.path, &fixture->options, &fixture->store, NULL),
                         TG_CORRUPT);
        test_dir_write(&fixture->dir, names[i], bytes, len);
        free(bytes);
        fixture_open(fixture);
    }
}

static void test_directory_is_locked(void **state)
{
    struct fixture *fixture = *state;
    struct store *second;
    struct tg_errmsg msg = {0};
    assert_int_equal(store_open(fixture->dir.path, &fixture->options, &second, &msg), TG_BUSY);
    assert_non_null(strstr(msg.text, "another process"));
}

static void test_missing_directory_fails(void **state)
{
    struct fixture *fixture = *state;
    struct store *second;
    struct tg_errmsg msg = {0};
    assert_int_equal(store_open("/nonexistent/tidegate", &fixture->options, &second, &msg), TG_IO);
    assert_string_equal(
        msg.text,
        "directory \"/nonexistent/tidegate\" does not exist; create it or mount its disk");
}

static void test_usage_grows_with_content(void **state)
{
    struct fixture *fixture = *state;
    struct store_usage before;
    struct store_usage after;
    assert_int_equal(store_measure(fixture->store, &before), 0);
    assert_int_equal(fixture_put(fixture, 1, 1, 1, 1000000, 100000), 0);
    assert_int_equal(store_measure(fixture->store, &after), 0);
    assert_true(after.blocks_256k_bytes >= before.blocks_256k_bytes + 3 * 262128);
    assert_true(after.blocks_64k_bytes > before.blocks_64k_bytes);
    uint64_t free_bytes;
    uint64_t total_bytes;
    assert_int_equal(store_disk(fixture->store, &free_bytes, &total_bytes), 0);
    assert_true(free_bytes > 0 && free_bytes <= total_bytes);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_identity_survives_restart),
        TEST(test_older_format_refused),
        TEST(test_level_1_refused_once_it_has_joined),
        TEST(test_newer_format_refused),
        cmocka_unit_test(test_only_lmdb_0_9_is_accepted),
        TEST(test_missing_identity_is_corrupt),
        TEST(test_missing_format_is_corrupt),
        TEST(test_directory_is_locked),
        TEST(test_missing_directory_fails),
        TEST(test_usage_grows_with_content),
        TEST(test_truncated_file_is_not_recreated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
