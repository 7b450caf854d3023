/* SPDX-License-Identifier: Apache-2.0 */
/* The result of an operation, or of a statement other than SELECT and the writes. A handler appends
 * typed cells. The node that has the client's connection encodes them for it. No I/O.
 *
 * The bytes are msgpack: an array with a name and a type for each column, and then the cells, row by
 * row, as nil or text. The result of a statement that returns no rows has no columns; its cells name
 * the clauses that had no effect. */
#ifndef TG_COMMON_OPERATION_RESULT_H
#define TG_COMMON_OPERATION_RESULT_H

#include "common/base/json.h"

enum { RESULT_COLUMNS_MAX = 40 };

enum result_type { RESULT_TEXT, RESULT_NUMBER, RESULT_JSON /* a JSON value; text in SQL */ };

struct result_heading {
    const char *name; /* if NULL, the column's cells are discarded */
    enum result_type type;
};

/* An array of columns and its length. */
#define RESULT_COLUMNS(array) (array), (sizeof(array) / sizeof((array)[0]))

/* ---- Writing. Errors are sticky in bytes.err. ---- */

/* Initially zero. The owner closes `bytes`. */
struct result {
    struct buf bytes;
    size_t column_count, next;
    enum result_type types[RESULT_COLUMNS_MAX];
    bool is_discarded[RESULT_COLUMNS_MAX];
};

void result_begin(struct result *out, const struct result_heading *columns, size_t count);
/* Each of these appends the next cell, which must be of its column's type. Invalid UTF-8 becomes
 * U+FFFD. */
void result_null(struct result *out);
void result_text(struct result *out, const char *text); /* may be NULL */
void result_slice(struct result *out, struct slice text);
/* Of at most 2 * TG_ERRMSG_MAX bytes. */
void result_printf(struct result *out, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void result_uint(struct result *out, uint64_t number);
void result_int(struct result *out, int64_t number);
void result_uint_if(struct result *out, bool present, uint64_t number); /* else NULL */
void result_cell(struct result *out, const char *text); /* of any type, as text; may be NULL */
/* NULL for "" and for 0. */
void result_text_or_null(struct result *out, const char *text);
void result_uint_or_null(struct result *out, uint64_t number);
/* Text or JSON. Takes over the buf's error, and closes it. */
void result_take(struct result *out, struct buf *text);
/* A time in UTC, or NULL for 0: "2026-01-31 12:00:00" as in Doris, or RFC 3339. */
void result_datetime(struct result *out, uint64_t us);
void result_time(struct result *out, uint64_t us);

/* ---- Reading. Slices point into the result. ---- */

struct result_reader {
    struct cursor cells;
    uint32_t column_count;
    struct slice names[RESULT_COLUMNS_MAX];
    enum result_type types[RESULT_COLUMNS_MAX];
};

/* Returns 0 or TG_CORRUPT. A result from another node must pass this before it is read. */
int result_check(struct slice result);
void result_open(struct result_reader *in, struct slice result);
bool result_has_more(const struct result_reader *in);
/* Reads the next cell. Returns false for NULL. */
bool result_read(struct result_reader *in, struct slice *text);

/* These stop with TG_TOO_LARGE once `json` is longer than `max`, and otherwise return json->err. */
/* The "data" of Doris's HTTP query API: a result_set or an exec_status. */
int result_print(struct slice result, uint64_t time_ms, size_t max, struct buf *json);
/* An object for each row, without its NULL cells: {"list":[...]}, or the only one if list is NULL. */
int result_print_objects(struct slice result, const char *list, size_t max, struct buf *json);

/* A cell of a result without columns names a clause that has no effect, unless it is a whole sentence.
 * Returns what to show after it and a space, or "". */
static inline const char *result_note_remark(struct slice note)
{
    return note.len > 0 && note.data[note.len - 1] == '.' ? "" : "has no effect";
}

#endif
