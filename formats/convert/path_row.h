/* SPDX-License-Identifier: Apache-2.0 */
/* The values of COLUMNS FROM PATH for one file, from directories named NAME=VALUE as Hive writes them. */
#ifndef TG_FORMATS_CONVERT_PATH_ROW_H
#define TG_FORMATS_CONVERT_PATH_ROW_H

#include "formats/text/load_text.h"

enum { PATH_COLUMNS_MAX = 32 };

/* Starts zeroed; the owner closes `text`. */
struct path_row {
    struct buf text;                       /* padded like field_rows.text */
    uint32_t bounds[PATH_COLUMNS_MAX + 1]; /* value i is text[bounds[i], bounds[i + 1]) */
};

/* Takes at most PATH_COLUMNS_MAX names. Returns 0, TG_NOMEM, or TG_INVALID if the path lacks one. */
int path_row_set(struct path_row *row, const struct load_names *names, const char *path,
                 struct tg_errmsg *msg);

#endif
