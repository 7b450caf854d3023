/* SPDX-License-Identifier: Apache-2.0 */
/* The warnings and the error of a statement, for SHOW WARNINGS. */
#ifndef TG_SQL_PARSER_WARNINGS_H
#define TG_SQL_PARSER_WARNINGS_H

#include "common/operation/result.h"

enum { WARNINGS_MAX = 64 };

/* Initially zero. */
struct warnings {
    struct buf entries;
    uint16_t count, error_count; /* count includes the errors */
};

/* `code` is MySQL's error number. Warnings beyond WARNINGS_MAX are dropped. */
void warnings_add(struct warnings *warnings, bool is_error, uint16_t code, const char *message);
/* Also frees the memory. */
void warnings_clear(struct warnings *warnings);
void warnings_show(const struct warnings *warnings, bool only_errors, bool only_count,
                   struct result *out);

#endif
