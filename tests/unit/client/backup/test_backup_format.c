/* SPDX-License-Identifier: Apache-2.0 */
/* Damage to any byte of a backup is detected. */
#include "client/backup/backup_format.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "tests/lib/test_dir.h"

static int verify(struct storage *storage)
{
    struct backup_manifest manifest;
    struct tg_errmsg msg;
    int err = backup_get_manifest(storage, BACKUP_MANIFEST, "name", &manifest, &msg);

    if (err == 0)
        err = backup_verify(storage, &manifest, NULL, NULL, &msg);
    backup_manifest_close(&manifest);
    return err;
}

static void damage(const struct test_dir *dir, struct storage *storage, const char *name)
{
    size_t len;
    char *bytes = test_dir_read(dir, name, &len);

    for (size_t at = 0; at < len; at++) {
        bytes[at] ^= 1;
        test_dir_write(dir, name, bytes, len);
        assert_int_equal(verify(storage), TG_CORRUPT);
        bytes[at] ^= 1;
        test_dir_write(dir, name, bytes, at);
        assert_int_equal(verify(storage), TG_CORRUPT);
    }
    test_dir_write(dir, name, bytes, len);
    assert_int_equal(verify(storage), 0);
    free(bytes);
}

static void test_any_damage_is_detected(void **state)
{
    const struct slice snapshot = slice_str("{\"tables\":[]}");
    struct backup_part files = {.db = "d", .table = "", .key = "1"};
    struct buf missing = BUF_INIT, names = BUF_INIT;
    struct storage *storage, *second;
    struct json_doc *doc;
    struct test_dir dir;

    (void)state;
    test_dir_make(&dir);
    assert_int_equal(storage_open(dir.path, true, 0, &storage, NULL), 0);
    assert_int_equal(storage_open(dir.path, true, 0, &second, NULL), TG_EXISTS);
    storage_close(second);
    assert_int_equal(backup_put_file(storage, &files, slice_str("a\nb\n"), 2, NULL), 0);
    assert_int_equal(storage_list(storage, &names, NULL), 0);
    assert_int_equal(verify(storage), TG_NOT_FOUND);
    assert_int_equal(json_doc_parse(snapshot.data, snapshot.len, NULL, &doc, NULL), 0);
    assert_int_equal(
        backup_put_manifest(storage, json_doc_root(doc), NULL, &files.entries, &missing, NULL), 0);
    damage(&dir, storage, buf_cstr(&names));
    buf_close(&names);
    damage(&dir, storage, BACKUP_MANIFEST);
    json_doc_close(doc);
    buf_close(&files.entries);
    storage_close(storage);
    test_dir_remove(&dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_damage_is_detected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
