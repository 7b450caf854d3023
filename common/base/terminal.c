/* SPDX-License-Identifier: Apache-2.0 */
/* A guarded stream allocates nothing, so it can report that there is no memory. */
#include "common/base/terminal.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/check.h"

enum { CHAR_BYTES_MAX = 4, PIECE_BYTES = 8192 };

/* ---- Escaping ---- */

void terminal_escape(struct slice text, enum terminal_layout layout, struct buf *out)
{
    char scratch[TERMINAL_ESCAPE_BYTES];

    while (text.len > 0) {
        const struct slice shown = terminal_next(&text, layout, scratch);

        buf_append(out, shown.data, shown.len);
    }
}

void terminal_print_inline(struct slice text, FILE *stream)
{
    char scratch[TERMINAL_ESCAPE_BYTES];

    while (text.len > 0) {
        const struct slice shown = terminal_next(&text, TERMINAL_ONE_LINE, scratch);

        fwrite(shown.data, 1, shown.len, stream);
    }
}

bool terminal_is_plain(struct slice text)
{
    char scratch[TERMINAL_ESCAPE_BYTES];

    for (const uint8_t *at = text.data; text.len > 0; at = text.data)
        if (terminal_next(&text, TERMINAL_ONE_LINE, scratch).data != at)
            return false;
    return true;
}

/* ---- Guarded streams ---- */

/* The lock of `stream` protects the last three members. */
struct guard {
    int fd;
    bool is_terminal;
    FILE *stream, *unguarded;
    bool is_exact;
    uint8_t held[CHAR_BYTES_MAX]; /* the start of a character that the last write has cut */
    size_t held_len;
};

static struct guard output = {.fd = STDOUT_FILENO}, errors = {.fd = STDERR_FILENO};

static bool write_all(int fd, const void *bytes, size_t len)
{
    for (size_t at = 0; at < len;) {
        const ssize_t n = write(fd, (const char *)bytes + at, len - at);

        if (n < 0 && errno != EINTR)
            return false;
        at += (size_t)MAX(n, 0);
    }
    return true;
}

/* Whether further bytes could make the text one character. */
static bool is_cut_character(struct slice text)
{
    const uint8_t lead = text.data[0];
    const size_t needed = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : lead >= 0xc0 ? 2 : 1;

    for (size_t i = 1; i < text.len && i < needed; i++)
        if ((text.data[i] & 0xc0) != 0x80)
            return false;
    return text.len < needed;
}

/* Takes at most PIECE_BYTES. Unless escapes make it longer, that is one write, so that the lines of processes
 * that share a pipe do not mix. */
static bool write_escaped(struct guard *guard, const char *bytes, size_t len)
{
    uint8_t input[CHAR_BYTES_MAX + PIECE_BYTES], shown[sizeof input];
    char scratch[TERMINAL_ESCAPE_BYTES];
    size_t shown_len = 0;

    memcpy(input, guard->held, guard->held_len);
    memcpy(input + guard->held_len, bytes, len);
    struct slice text = slice_of(input, guard->held_len + len);
    while (text.len > 0 && !is_cut_character(text)) {
        const struct slice next = terminal_next(&text, TERMINAL_LINES, scratch);

        if (shown_len + next.len > sizeof shown) {
            if (!write_all(guard->fd, shown, shown_len))
                return false;
            shown_len = 0;
        }
        memcpy(shown + shown_len, next.data, next.len);
        shown_len += next.len;
    }
    memcpy(guard->held, text.data, text.len);
    guard->held_len = text.len;
    return write_all(guard->fd, shown, shown_len);
}

static ssize_t write_guarded(void *data, const char *bytes, size_t len)
{
    struct guard *guard = data;

    if (guard->is_exact && !guard->is_terminal)
        return write_all(guard->fd, bytes, len) ? (ssize_t)len : 0;
    for (size_t at = 0; at < len; at += PIECE_BYTES)
        if (!write_escaped(guard, bytes + at, MIN(len - at, PIECE_BYTES)))
            return 0;
    return (ssize_t)len;
}

static FILE *open_guard(struct guard *guard, FILE *unguarded, int buffering)
{
    guard->unguarded = unguarded;
    guard->stream = fopencookie(guard, "w", (cookie_io_functions_t){.write = write_guarded});
    TG_CHECK_MEMORY(guard->stream != NULL && setvbuf(guard->stream, NULL, buffering, 0) == 0);
    return guard->stream;
}

void terminal_guard_streams(void)
{
    output.is_terminal = isatty(STDOUT_FILENO);
    stdout = open_guard(&output, stdout, output.is_terminal ? _IOLBF : _IOFBF);
    stderr = open_guard(&errors, stderr, _IONBF);
}

bool terminal_set_exact(bool is_exact)
{
    const bool was_exact = output.is_exact;

    if (is_exact != was_exact)
        fflush(stdout); /* the stream keeps an error */
    output.is_exact = is_exact;
    return was_exact;
}

FILE *terminal_unguarded(FILE *stream)
{
    if (stream == output.stream)
        return output.unguarded;
    return stream == errors.stream ? errors.unguarded : stream;
}

void terminal_control(FILE *stream, const char *sequence)
{
    fflush(stream);
    fputs(sequence, terminal_unguarded(stream));
    fflush(terminal_unguarded(stream));
}
