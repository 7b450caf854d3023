/* SPDX-License-Identifier: Apache-2.0 */
/* Prints a result set {"meta":[…],"data":[[…]]} with aligned columns. */
#ifndef TG_CLIENT_CLI_TABLE_PRINT_H
#define TG_CLIENT_CLI_TABLE_PRINT_H

#include <stdio.h>

#include "common/base/json.h"

enum { TABLE_COLUMNS_MAX = 4096, TABLE_WIDTH_MAX = 60 /* longer cells do not widen a column */ };

/* Returns false, printing nothing, if value is not a result set. */
bool table_print(const struct json_value *value, FILE *out);
/* The same for at most `rows_max` rows, with values truncated to TABLE_WIDTH_MAX characters. */
bool table_print_sample(const struct json_value *value, size_t rows_max, FILE *out);
/* Like table_print, but as CSV with a header, in the dialect of `tidegate scan`: NULL is \N. */
bool table_print_csv(const struct json_value *value, FILE *out);
/* Like table_print, with a line for each column, and a blank line between rows. */
bool table_print_vertical(const struct json_value *value, FILE *out);

/* Length of the longest value of `key` in an array of objects, but at least `min`. */
int table_column_width(const struct json_value *rows, const char *key, int min);

/* The text of a string or number in an object; empty if it is missing or null. */
struct slice member_text(const struct json_value *object, const char *key);
/* The same as arguments for "%.*s". */
#define MEMBER(object, key) \
    (int)member_text(object, key).len, (const char *)member_text(object, key).data

/* Formats a size as "512 B" or "1.5 GiB", or "-" for 0. Returns `out`. */
enum { SIZE_TEXT_BYTES = 32 };
const char *size_text(uint64_t bytes, char out[SIZE_TEXT_BYTES]);

#endif
