/* SPDX-License-Identifier: Apache-2.0 */
/* Result sets in the format of Doris's HTTP query API. */
#ifndef TG_COORDINATOR_OPS_QUERY_RESULT_H
#define TG_COORDINATOR_OPS_QUERY_RESULT_H

#include <stdint.h>

#include "common/base/json.h"

struct query_column {
    const char *name;
    const char *type; /* "CHAR", "BIGINT" */
};

/* An array of columns and its length. */
#define QUERY_COLUMNS(array) (array), (sizeof(array) / sizeof((array)[0]))

/* Between these two calls the caller writes one JSON array per row. A cell is a string, a number or
 * null. */
void query_result_begin(struct json_writer *out, const struct query_column *columns, size_t count);
void query_result_end(struct json_writer *out, uint64_t time_ms);
/* Writes a cell; text may be NULL. */
void query_result_text(struct json_writer *out, const char *text);
/* Writes "2026-01-31 12:00:00" in UTC, or null for 0. */
void query_result_time(struct json_writer *out, uint64_t us);

#endif
