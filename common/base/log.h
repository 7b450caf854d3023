/* SPDX-License-Identifier: Apache-2.0 */
/* Thread-safe logging, one event per line with key=value pairs:
 *
 *   2026-01-31T12:00:00.123456Z INFO consensus elected term=4 leader=2 */
#ifndef TG_COMMON_BASE_LOG_H
#define TG_COMMON_BASE_LOG_H

enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARN, LOG_ERROR };

struct tg_errmsg;

/* Applies the options log_level and log_format. For JSON it also replaces the stream stderr with
 * one that converts each line. Call once, before starting threads. Errors: TG_INVALID, TG_NOMEM. */
int log_configure(const char *program, const char *level, const char *format,
                  struct tg_errmsg *msg);
/* Drops lines below this level. The default is LOG_INFO. */
void log_set_level(enum log_level level);
/* Parses "debug", "info", "warn" or "error". Returns 0 or TG_INVALID. */
int log_level_parse(const char *text, enum log_level *level);
/* Redirects lines (without their newline); NULL restores stderr. Call before starting threads. */
void log_set_sink(void (*sink)(void *data, enum log_level level, const char *line), void *data);

/* Example: component "load", format "begin txn=%lu label=%s". Pass values that may contain spaces
 * or quotes through log_quote. */
void log_write(enum log_level level, const char *component, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#define log_debug(component, ...) log_write(LOG_DEBUG, component, __VA_ARGS__)
#define log_info(component, ...)  log_write(LOG_INFO, component, __VA_ARGS__)
#define log_warn(component, ...)  log_write(LOG_WARN, component, __VA_ARGS__)
#define log_error(component, ...) log_write(LOG_ERROR, component, __VA_ARGS__)

/* Quotes and escapes text, truncating it at 400 bytes. The result is in a rotating thread-local
 * buffer; use it within the same statement. */
const char *log_quote(const char *text);

#endif
