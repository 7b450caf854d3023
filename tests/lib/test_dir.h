/* SPDX-License-Identifier: Apache-2.0 */
/* Temporary directories for tests. */
#ifndef TG_TESTS_LIB_TEST_DIR_H
#define TG_TESTS_LIB_TEST_DIR_H

#include <stddef.h>

enum { TEST_PATH_SIZE = 512 }; /* including the terminating NUL */

struct test_dir {
    char path[TEST_PATH_SIZE];
};

/* Creates an empty directory in $TMPDIR (or /tmp). Aborts on failure. */
void test_dir_make(struct test_dir *dir);
/* Removes the directory recursively. */
void test_dir_remove(struct test_dir *dir);
/* Writes the path of `name` to out (TEST_PATH_SIZE bytes) and returns out. */
const char *test_dir_path(const struct test_dir *dir, const char *name, char out[TEST_PATH_SIZE]);
/* Creates or replaces a file. */
void test_dir_write(const struct test_dir *dir, const char *name, const void *bytes, size_t len);
/* Returns a file's contents, NUL-terminated, and its size in *len. The caller frees them. */
char *test_dir_read(const struct test_dir *dir, const char *name, size_t *len);

#endif
