/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps data private to the user who runs Tidegate: files are 0600 and directories 0700. */
#ifndef TG_COMMON_BASE_PRIVATE_DIR_H
#define TG_COMMON_BASE_PRIVATE_DIR_H

#include <stddef.h>

/* Sets the umask, which also covers files created by libraries. Call it early in main(). */
void private_dir_set_umask(void);

/* Removes group and other permissions from `dir` and, recursively, from its `entries` (a
 * NULL-terminated list of names, which need not exist). Other entries, symbolic links and a sticky
 * `dir` such as /tmp are left alone, because they may not be ours. A failure is only logged: the
 * root of a mounted volume often belongs to another user. Call it before starting to serve. */
void private_dir_tighten(const char *dir, const char *const *entries);

/* Reads the start of the file `name` in `dir` as a string of at most size - 1 bytes. Returns 0 or an
 * errno. */
int private_dir_read(const char *dir, const char *name, char *text, size_t size);
/* Replaces the file `name` in `dir` with the text, atomically and durably. Returns 0 or an errno. */
int private_dir_write(const char *dir, const char *name, const char *text);

#endif
