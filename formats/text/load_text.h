/* SPDX-License-Identifier: Apache-2.0 */
/* The syntax of the separator and column list headers. */
#ifndef TG_FORMATS_TEXT_LOAD_TEXT_H
#define TG_FORMATS_TEXT_LOAD_TEXT_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/types/ids.h"
#include "sql/expr/sql_parse.h"

enum { LOAD_SEPARATOR_MAX = 64, LOAD_COLUMNS_MAX = COLUMNS_MAX + 64 };

struct load_separator {
    uint8_t bytes[LOAD_SEPARATOR_MAX];
    uint32_t len; /* 1 or more */
};

static inline bool load_separator_has(const struct load_separator *separator, int byte)
{
    return memchr(separator->bytes, byte, separator->len) != NULL;
}

/* The offset after the last separator in `text`. 0 if there is none, or if separators could overlap, so
 * that only a scan from the start could tell. */
size_t load_separator_find_last(const struct load_separator *separator, struct slice text);

/* Parses "\x0102", "\x01\x02", or text with \t \n \r \\ \' \". Returns 0 or TG_INVALID. The result
 * must be valid UTF-8, or it could match inside a character. */
int load_text_separator(const char *value, struct load_separator *separator, struct tg_errmsg *msg);
/* Appends the separator with unprintable bytes escaped. */
void load_text_print_separator(const struct load_separator *separator, struct buf *out);

/* Whether a field of this name is a delete sign: Doris's hidden column or StarRocks's __op. */
bool load_text_is_sign_name(struct slice name);
/* Rewrites the error of an expression as a load's message. `column` may be NULL. Returns err. */
int load_text_failed(struct tg_errmsg *msg, int err, const char *header, const char *column);

struct load_assignment {
    char name[NAME_BYTES];
    struct sql_tree value;
};

/* The unquoted field names and the assignments of `columns`, each in header order. */
struct load_names {
    uint32_t count;
    char (*names)[NAME_BYTES]; /* owned */
    uint32_t assignment_count;
    struct load_assignment *assignments; /* owned */
};
void load_names_close(struct load_names *names);
/* Parses "a, `b`, c = a + 1" into a zeroed *names, which the caller closes in either case. Returns
 * 0, TG_SYNTAX, TG_UNSUPPORTED, TG_INVALID, TG_LIMIT or TG_NOMEM. */
int load_names_parse(const char *value, struct load_names *names, struct tg_errmsg *msg);

#endif
