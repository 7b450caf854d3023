/* SPDX-License-Identifier: Apache-2.0 */
/* LMDB 0.9 is part of the stored format: the size of an extent depends on its page header, and
 * lmdb_env_punch_holes reads its free list. LMDB 0.9 and 1.0 report each other's files as
 * MDB_INVALID, as they do a corrupt file. These checks keep intact data from being called corrupt.
 * Both are thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_LMDB_FORMAT_H
#define TG_PARTICIPANT_STORAGE_STORE_LMDB_FORMAT_H

#include "common/base/err.h"

/* Returns TG_UNSUPPORTED unless this version, from mdb_version, has the format of LMDB 0.9. */
int lmdb_format_check_library(int major, int minor, int patch, struct tg_errmsg *msg);

/* Returns TG_UNSUPPORTED if the environment dir/name has another LMDB format. Writes nothing. A file
 * that is missing, unreadable or corrupt passes, and is left to lmdb_env_open. */
int lmdb_format_check_file(const char *dir, const char *name, struct tg_errmsg *msg);

#endif
