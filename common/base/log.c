/* SPDX-License-Identifier: Apache-2.0 */
/* Log lines are formatted on the caller's stack and written under one lock. */
#include "common/base/log.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/log_line.h"
#include "common/base/time_text.h"

enum {
    QUOTE_TEXT_MAX = 400, /* input bytes that log_quote keeps */
    QUOTE_BUFFERS = 8     /* log_quote calls allowed per statement */
};

static const char *const level_names[] = {"DEBUG", "INFO", "WARN", "ERROR"};
static const char *const level_words[] = {"debug", "info", "warn", "error"};
enum { LEVELS = sizeof level_names / sizeof level_names[0] };

static atomic_int min_level = LOG_INFO;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static void (*sink)(void *data, enum log_level level, const char *line);
static void *sink_data;

void log_set_level(enum log_level level)
{
    atomic_store_explicit(&min_level, (int)level, memory_order_relaxed);
}

int log_level_parse(const char *text, enum log_level *level)
{
    for (int i = 0; i < LEVELS; i++) {
        if (strcmp(text, level_words[i]) == 0) {
            *level = (enum log_level)i;
            return 0;
        }
    }
    return TG_INVALID;
}

void log_set_sink(void (*new_sink)(void *data, enum log_level level, const char *line), void *data)
{
    pthread_mutex_lock(&lock);
    sink = new_sink;
    sink_data = data;
    pthread_mutex_unlock(&lock);
}

/* Libraries, assertions and fatal errors print to the stream stderr. Its lock protects
 * `pending`. */
static ssize_t convert_stderr(void *data, const char *bytes, size_t len)
{
    static char pending[LOG_LINE_BYTES];
    static size_t pending_len;

    (void)data;
    for (size_t i = 0; i < len; i++) {
        if (bytes[i] == '\n') {
            log_line_error("process", "%.*s", (int)pending_len, pending);
            pending_len = 0;
        } else if (pending_len < sizeof pending) {
            pending[pending_len++] = bytes[i];
        }
    }
    return (ssize_t)len;
}

int log_configure(const char *program, const char *level, const char *format, struct tg_errmsg *msg)
{
    enum log_level parsed;

    if (strcmp(format, "json") == 0) {
        FILE *stream = fopencookie(NULL, "w", (cookie_io_functions_t){.write = convert_stderr});

        log_line_use_json(program);
        if (stream == NULL || setvbuf(stream, NULL, _IONBF, 0) != 0)
            return tg_fail(msg, TG_NOMEM, "out of memory");
        stderr = stream;
    } else if (strcmp(format, "text") != 0) {
        return tg_fail(msg, TG_INVALID, "log_format must be text or json, not \"%s\"", format);
    }
    if (log_level_parse(level, &parsed) != 0)
        return tg_fail(msg, TG_INVALID, "log_level must be debug, info, warn or error, not \"%s\"",
                       level);
    log_set_level(parsed);
    return 0;
}

void log_write(enum log_level level, const char *component, const char *format, ...)
{
    if ((int)level < atomic_load_explicit(&min_level, memory_order_relaxed))
        return;
    char message[LOG_LINE_BYTES], line[LOG_LINE_BYTES];
    char timestamp[TIME_TEXT_SIZE];
    time_text_print(clock_wall_us(clock_system()), timestamp);
    va_list args;
    va_start(args, format);
    if (vsnprintf(message, sizeof message, format, args) < 0)
        message[0] = '\0';
    va_end(args);
    const size_t len = log_line_format(line, timestamp, level_names[level], component, message);
    pthread_mutex_lock(&lock);
    if (sink != NULL)
        sink(sink_data, level, line);
    else
        log_line_write(line, len);
    pthread_mutex_unlock(&lock);
}

const char *log_quote(const char *text)
{
    /* A byte may expand to two; add quotes, ellipsis and NUL. */
    static _Thread_local char buffers[QUOTE_BUFFERS][QUOTE_TEXT_MAX * 2 + 8];
    static _Thread_local unsigned next;
    char *start = buffers[next++ % QUOTE_BUFFERS];
    char *out = start;
    *out++ = '"';
    size_t i = 0;
    for (; text != NULL && text[i] != '\0' && i < QUOTE_TEXT_MAX; i++) {
        if (text[i] == '"' || text[i] == '\\')
            *out++ = '\\';
        *out++ = text[i];
    }
    if (text != NULL && text[i] != '\0' && i == QUOTE_TEXT_MAX) {
        memcpy(out, "...", 3);
        out += 3;
    }
    *out++ = '"';
    *out = '\0';
    return start;
}
