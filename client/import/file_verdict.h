/* SPDX-License-Identifier: Apache-2.0 */
/* Decides from a table's list of files whether a file is loaded, skipped or refused. Pure.
 *
 * A wrong load doubles rows or overwrites newer ones, and a wrong skip loses a delivery. So a file is
 * loaded or skipped only if the list leaves no doubt, and is otherwise refused. */
#ifndef TG_CLIENT_IMPORT_FILE_VERDICT_H
#define TG_CLIENT_IMPORT_FILE_VERDICT_H

#include "client/import/known_files.h"

struct file_rules {
    bool is_keyed;  /* the later of two rows with one key wins, or the two are aggregated */
    bool in_folder; /* the user has named the file's folder, and not the file */
    bool overwrites;
    bool overwrites_table; /* and not only partitions */
    bool is_forced;
    enum file_change on_change;
    struct file_order order; /* borrowed */
};

enum file_verdict_kind {
    VERDICT_LOAD,
    VERDICT_REPLACE,       /* load it, and revert `other` */
    VERDICT_SKIP_KNOWN,    /* `other` is this file */
    VERDICT_SKIP_COPY,     /* `other` has its contents under another name */
    VERDICT_SKIP_REVERTED, /* `other` had its contents */
    VERDICT_REFUSE_CHANGED,
    VERDICT_REFUSE_IRREPLACEABLE, /* `other` cannot be reverted by itself */
    VERDICT_REFUSE_RETURNED,      /* its contents were loaded, and then `other` */
    VERDICT_REFUSE_OLDER,         /* than `other` */
    VERDICT_REFUSE_CHANGED_OLDER, /* likewise, and its name has had other contents */
    VERDICT_REFUSE_UNORDERED,     /* it may be older than `other` */
    VERDICT_REFUSE_SELECTED,      /* `other` had its contents, but chose other rows or columns */
    VERDICT_REFUSE_REMOVED        /* `other` had its contents, and its rows may be gone */
};

struct file_verdict {
    enum file_verdict_kind kind;
    const struct known_file *other; /* in the list; NULL for VERDICT_LOAD */
};

static inline bool file_verdict_loads(enum file_verdict_kind kind)
{
    return kind <= VERDICT_REPLACE;
}

static inline bool file_verdict_refuses(enum file_verdict_kind kind)
{
    return kind >= VERDICT_REFUSE_CHANGED;
}

struct file_verdict file_verdict_of(const struct known_files *list, const struct loaded_file *file,
                                    const struct file_rules *rules);
/* Appends why the file is skipped or refused, and the flag that changes that. */
void file_verdict_explain(const struct file_verdict *verdict, const char *name,
                          const struct file_rules *rules, struct buf *out);

#endif
