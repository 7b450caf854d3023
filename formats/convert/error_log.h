/* SPDX-License-Identifier: Apache-2.0 */
/* Filtered rows, as served at ErrorURL: one UTF-8 text file per load. Files are limited in age,
 * number and total size; the oldest are evicted first. */
#ifndef TG_FORMATS_CONVERT_ERROR_LOG_H
#define TG_FORMATS_CONVERT_ERROR_LOG_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/random.h"
#include "formats/text/field_rows.h"
#include "formats/text/frame.h"

enum {
    ERROR_LOG_ROWS_MAX = 50,
    ERROR_LOG_LINE_MAX = 64 * 1024, /* bytes logged per row */
    ERROR_LOG_FILES_MAX = 1000,
    ERROR_LOG_NAME_BYTES = 64
};
#define ERROR_LOG_NO_REASON       "the row is bad, and there was no memory to say why"
#define ERROR_LOG_KEEP_US         (UINT64_C(48) * 3600 * 1000000)
#define ERROR_LOG_TOTAL_BYTES_MAX (UINT64_C(256) * 1024 * 1024)

/* The directory of all error logs. Thread-safe. */
struct error_logs;
/* Creates `dir` if it is missing. Returns 0 or TG_IO. */
int error_logs_open(const char *dir, struct clock *clock, struct random_source *random,
                    struct error_logs **logs, struct tg_errmsg *msg);
void error_logs_close(struct error_logs *logs);
/* Whether a file is older than ERROR_LOG_KEEP_US; false if `logs` is NULL. Never blocks. */
bool error_logs_has_expired(const struct error_logs *logs);
/* Deletes those files, which have rows of input. Blocks on the disk. */
void error_logs_remove_expired(struct error_logs *logs);
/* Appends the file that ErrorURL names to `out`. Returns 0, TG_NOT_FOUND, TG_IO or TG_NOMEM. */
int error_logs_read(struct error_logs *logs, const char *name, struct buf *out);

/* Takes a message that has a bad row, once, with the reason of the first. */
typedef void error_log_reject(void *data, struct frame_header header, struct slice message,
                              const char *reason);

/* The log of one load, buffered in memory. Best effort: a write failure does not fail the load.
 *
 * Several stages reject the rows of a batch, one after the other, so rows are not added in the order of the
 * input. The log sorts them by their `index`, which counts all rows of the batch (field_rows_index), and keeps
 * the earliest. */
struct error_log {
    struct error_logs *logs; /* NULL to write no file */
    char name[ERROR_LOG_NAME_BYTES];
    const char *input; /* the file that rows now come from, or NULL; borrowed */
    /* Of the current batch: field_rows.frames, and the frame of the last line. Borrowed. */
    uint8_t *frames, *frame;
    error_log_reject *reject; /* optional, for framed input */
    void *reject_data;
    bool is_avro; /* the format of the messages */
    struct error_log_batch {
        bool is_numbered;
        struct slice input;             /* as in field_rows */
        uint64_t first_row, first_line; /* from 0; of the load and of the file */
        uint64_t rows, line_breaks;
    } batch;
    uint64_t file_first_row;
    uint32_t rows;
    struct error_log_entry {
        uint64_t row; /* of the load */
        size_t bytes; /* in `text` */
    } entries[ERROR_LOG_ROWS_MAX];
    struct buf text;
    char first[256];       /* the position and the reason of the first row */
    char first_input[256]; /* its file, or "" */
    /* Why the load fails. With stops_at_bad_row, that is the first row. */
    bool stops_at_bad_row;
    struct tg_errmsg fatal;
    uint64_t fatal_row;
    struct frame_header fatal_frame; /* zeroed without one */
    bool is_probe; /* only tells whether any row is bad, so it is full after one */
};
void error_log_init(struct error_log *log, struct error_logs *logs);
/* `name` may be NULL, and is borrowed. */
void error_log_begin_file(struct error_log *log, const char *name);
/* Call it for every batch, in order. If `is_numbered`, a reason starts with "line N: " or else "row N: ",
 * counted in the file from 1. A message has its position instead. */
void error_log_begin_batch(struct error_log *log, const struct field_rows *rows, bool is_numbered);
/* The number of line feeds. */
uint64_t error_log_count_lines(struct slice text);
/* Whether that row of the batch is needed. If not, neither is a later one. */
bool error_log_wants(const struct error_log *log, uint32_t index);
/* The header of the message that has this line of the current batch, which must be framed. */
struct frame_header error_log_find_frame(struct error_log *log, struct slice line);
/* With framed input, `line` must be part of a message, whose position then precedes the reason. */
void error_log_add(struct error_log *log, uint32_t index, const char *reason, struct slice line);
/* The same for text that holds no row. With `reject`, it never sets `fatal`. */
void error_log_add_malformed(struct error_log *log, uint32_t index, const char *reason,
                             struct slice line);
/* The same for a row that fails the load whatever stops_at_bad_row says. */
void error_log_add_fatal(struct error_log *log, uint32_t index, const char *reason,
                         struct slice line);
/* Sets `fatal` unless it is set, for a line of framed input that is not bad, but must stop the load. */
void error_log_fail(struct error_log *log, const char *reason, struct slice line);
/* Writes the file if there are rows. Returns its name, NULL if there is none. */
const char *error_log_finish(struct error_log *log);
void error_log_close(struct error_log *log);

#endif
