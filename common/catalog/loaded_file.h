/* SPDX-License-Identifier: Apache-2.0 */
/* An entry in a table's list of files; see "The list of files" in docs/internals/transactions.md. Pure. */
#ifndef TG_COMMON_CATALOG_LOADED_FILE_H
#define TG_COMMON_CATALOG_LOADED_FILE_H

#include "common/base/checksum.h"
#include "common/codec/record.h"

enum {
    LOADED_FILE_NAME_BYTES = 256, /* with the NUL */
    LOADED_FILES_MAX = 1000000    /* of a table */
};

/* Stored: append only. A listing shows FILE_REVERTED or FILE_REMOVED once a later version has had that
 * effect. */
enum file_state {
    FILE_LOADED,
    FILE_EMPTY,    /* it was loaded, and had no rows */
    FILE_COPY,     /* it was skipped, because an earlier file had its contents */
    FILE_IMPORTED, /* its rows came earlier: with a backup, or before the table had a list */
    FILE_REVERTED, /* by a revert or a restore */
    FILE_REMOVED   /* a truncation, an overwrite or a dropped partition may have removed its rows */
};

/* What becomes of new contents under a known name. Stored: append only. */
enum file_change { FILE_CHANGE_UNSET, FILE_CHANGE_REFUSE, FILE_CHANGE_ADD, FILE_CHANGE_REPLACE };

/* A file has a stamp only if it came with its folder, or this one from --assume-loaded or a backup. */
enum { LOADED_FILE_ASSUMED = 1 };

#define LOADED_FILE_FIELDS(F)                                                               \
    F(CHARS(LOADED_FILE_NAME_BYTES), name) /* without the directory; any bytes */           \
    F(RAW(struct digest), digest)                                                           \
    F(UINT(uint64_t), size)                                                                 \
    F(UINT(uint32_t), directory) /* a hash of its absolute path */                          \
    F(UINT(uint64_t), stamp)     /* a hash that changes whenever the file does, or 0 */     \
    F(RANGE(uint8_t, FILE_LOADED, FILE_REMOVED), state)                                     \
    F(RANGE(uint8_t, FILE_CHANGE_UNSET, FILE_CHANGE_REPLACE), on_change) /* from here on */ \
    F(BOOL, is_forced)                  /* the user has named it with --force */            \
    F(ADDED(UINT(uint32_t)), selection) /* a hash of the flags that chose rows and columns, or 0 */
RECORD_DECLARE(loaded_file, LOADED_FILE_FIELDS);

const char *file_state_name(enum file_state state);
/* Returns FILE_CHANGE_UNSET for an unknown name. */
enum file_change file_change_of_name(const char *name);

/* Appends the entry as printable ASCII without a comma. Backups store that text. */
void loaded_file_print(const struct loaded_file *file, struct buf *out);
/* Reads the entry at *at of a comma-separated list, and moves *at to the next or to the end of the text.
 * Returns false if the entry is malformed. */
bool loaded_file_parse(const char **at, struct loaded_file *file);
/* The number of entries in such a list, or 0 if one is malformed. */
uint32_t loaded_file_count(const char *list);
/* The mark of a table's list once a load has appended the entries in `list`. `required` is the mark that the
 * load's condition has named, or 0. Equal marks mean that the same run of loads has committed, so a client can
 * make a load depend on earlier ones that are still running. Never 0. Stored: must not change. */
uint64_t loaded_file_mark(uint64_t required, const char *list);

#endif
