/* SPDX-License-Identifier: Apache-2.0 */
/* The two formats of a log line. Nothing here allocates or takes the log's lock, so it also serves
 * a process that is out of memory or has crashed. Everything else uses log.h. */
#ifndef TG_COMMON_BASE_LOG_LINE_H
#define TG_COMMON_BASE_LOG_LINE_H

#include <stddef.h>

/* With its newline. This is PIPE_BUF, so lines of processes that share a pipe do not mix. */
enum { LOG_LINE_BYTES = 4096 };

/* Selects JSON, with this value of "program", or text for NULL. Call before starting threads. */
void log_line_use_json(const char *program);
/* Formats a line without its newline and returns its length. Truncates the message with "...", and
 * escapes it as terminal_char.h says, so that no value can forge a line. level is in upper case. */
size_t log_line_format(char out[LOG_LINE_BYTES], const char *time, const char *level,
                       const char *module, const char *message);
/* Adds the newline and writes to standard error. Ignores errors: a full disk must not stop the
 * process. */
void log_line_write(char line[LOG_LINE_BYTES], size_t len);
/* Writes a line of level ERROR. */
void log_line_error(const char *module, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
