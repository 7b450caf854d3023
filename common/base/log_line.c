/* SPDX-License-Identifier: Apache-2.0 */
/* Formats a log line as text or JSON. */
#include "common/base/log_line.h"

#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/terminal_char.h"
#include "common/base/time_text.h"

enum { TAIL_BYTES = sizeof "...\"}" /* its NUL becomes the newline */ };

static const char *json_program;

void log_line_use_json(const char *program)
{
    json_program = program;
}

static size_t format_head(char out[LOG_LINE_BYTES], const char *time, const char *level,
                          const char *module)
{
    if (json_program == NULL)
        return (size_t)snprintf(out, LOG_LINE_BYTES, "%.32s %.8s %.64s ", time, level, module);
    return (size_t)snprintf(out, LOG_LINE_BYTES,
                            "{\"time\":\"%.32s\",\"level\":\"%.8s\",\"program\":\"%.32s\","
                            "\"module\":\"%.64s\",\"message\":\"",
                            time, level, json_program, module);
}

size_t log_line_format(char out[LOG_LINE_BYTES], const char *time, const char *level,
                       const char *module, const char *message)
{
    const bool json = json_program != NULL;
    size_t len = format_head(out, time, level, module);
    struct slice rest = slice_of(message, strlen(message));
    char scratch[TERMINAL_ESCAPE_BYTES];

    while (rest.len > 0) {
        struct slice after = rest;
        const struct slice shown = terminal_next(&after, TERMINAL_ONE_LINE, scratch);
        const bool escaped = json && (shown.data[0] == '"' || shown.data[0] == '\\');

        if (len + escaped + shown.len > LOG_LINE_BYTES - TAIL_BYTES)
            break;
        if (escaped)
            out[len++] = '\\';
        memcpy(out + len, shown.data, shown.len);
        len += shown.len;
        rest = after;
    }
    return len + (size_t)snprintf(out + len, TAIL_BYTES, "%s%s", rest.len > 0 ? "..." : "",
                                  json ? "\"}" : "");
}

void log_line_write(char line[LOG_LINE_BYTES], size_t len)
{
    line[len++] = '\n';
    for (size_t at = 0; at < len;) {
        ssize_t n = write(STDERR_FILENO, line + at, len - at);
        if (n <= 0)
            return;
        at += (size_t)n;
    }
}

/* Signal handlers call this, so it avoids gmtime_r, which locks and may allocate. */
void log_line_error(const char *module, const char *format, ...)
{
    char message[LOG_LINE_BYTES], line[LOG_LINE_BYTES], time[TIME_TEXT_SIZE];
    struct timespec now = {0};
    va_list args;

    clock_gettime(CLOCK_REALTIME, &now);
    time_text_print((uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000, time);
    va_start(args, format);
    vsnprintf(message, sizeof message, format, args);
    va_end(args);
    log_line_write(line, log_line_format(line, time, "ERROR", module, message));
}
