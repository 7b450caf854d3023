/* SPDX-License-Identifier: Apache-2.0 */
/* Configuration file parsing with libinih. The library silently splits lines that exceed its
 * buffer, so each line's length is checked before it is passed on. */
#include <errno.h>
#include <ini.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/config.h"
#include "common/base/config_table.h"

enum { READ_CHUNK_BYTES = 4096 };

struct file_reader {
    const struct config_option *options;
    size_t count;
    const char *path;
    void *into;
    struct tg_errmsg *msg;
    struct slice rest; /* unparsed input */
    int line;          /* current line number */
    int err;
    int seen[CONFIG_OPTIONS_MAX]; /* line where each option was set, 0 if it was not */
};

/* Grows the buffer incrementally, since most files are far below the size limit. */
static int read_file(const char *path, struct buf *out, struct tg_errmsg *msg)
{
    FILE *file = fopen(path, "rbe");
    if (file == NULL)
        return tg_fail(msg, errno == ENOENT ? TG_NOT_FOUND : TG_IO, "%s: %s", path,
                       strerror(errno));
    size_t n = 1;
    while (n > 0 && out->len <= CONFIG_FILE_MAX && out->err == 0) {
        char chunk[READ_CHUNK_BYTES];
        n = fread(chunk, 1, sizeof chunk, file);
        buf_append(out, chunk, n);
    }
    bool failed = ferror(file) != 0;
    (void)fclose(file);
    if (out->err != 0)
        return tg_fail(msg, out->err, "%s: %s", path, tg_strerror(out->err));
    if (failed)
        return tg_fail(msg, TG_IO, "%s: read failed", path);
    return 0;
}

/* fgets for the library: the next line with its newline, NULL at the end or after a failure. */
static char *next_line(char *into, int size, void *data)
{
    struct file_reader *reader = data;
    if (reader->err != 0 || reader->rest.len == 0)
        return NULL;
    reader->line++;
    const uint8_t *end = memchr(reader->rest.data, '\n', reader->rest.len);
    size_t len = end == NULL ? reader->rest.len : (size_t)(end - reader->rest.data) + 1;
    size_t capacity = size > 2 ? (size_t)size - 2 : 0;
    if (len > capacity || len > CONFIG_LINE_MAX) {
        reader->err = tg_fail(reader->msg, TG_INVALID, "%s:%d: the line is too long", reader->path,
                              reader->line);
        return NULL;
    }
    memcpy(into, reader->rest.data, len);
    into[len] = '\0';
    reader->rest = slice_of(reader->rest.data + len, reader->rest.len - len);
    return into;
}

static int set_pair(struct file_reader *reader, const char *section, const char *name,
                    const char *value)
{
    if (section[0] != '\0')
        return tg_fail(reader->msg, TG_INVALID, "[%.60s]: sections are not supported", section);
    size_t index;
    int err = config_find(reader->options, reader->count, slice_str(name), &index, reader->msg);
    if (err != 0)
        return err;
    if (reader->seen[index] != 0)
        return tg_fail(reader->msg, TG_INVALID, "%s is already set on line %d",
                       reader->options[index].name, reader->seen[index]);
    reader->seen[index] = reader->line;

    char resolved[CONFIG_LINE_MAX];
    const char *slash = strrchr(reader->path, '/');
    if (reader->options[index].kind == CONFIG_PATH && slash != NULL && *value != '/' &&
        strcmp(value, "-") != 0 && *value != '\0') {
        if (snprintf(resolved, sizeof resolved, "%.*s/%s", (int)(slash - reader->path),
                     reader->path, value) >= (int)sizeof resolved)
            return tg_fail(reader->msg, TG_INVALID, "%s: the path is too long", name);
        value = resolved;
    }
    return config_set(&reader->options[index], value, reader->into, reader->msg);
}

/* Debian 13 builds inih with the line number as an extra argument. */
#if INI_HANDLER_LINENO
static int on_pair(void *data, const char *section, const char *name, const char *value, int line)
{
    (void)line;
#else
static int on_pair(void *data, const char *section, const char *name, const char *value)
{
#endif
    struct file_reader *reader = data;
    if (reader->err != 0)
        return 0;
    int err = set_pair(reader, section, name, value == NULL ? "" : value);
    if (err != 0)
        reader->err = tg_wrap(reader->msg, err, "%s:%d", reader->path, reader->line);
    return err == 0;
}

int config_read_text(const struct config_option *options, size_t count, struct slice text,
                     const char *path, void *into, struct tg_errmsg *msg)
{
    TG_CHECK(count <= CONFIG_OPTIONS_MAX);
    if (text.len > CONFIG_FILE_MAX)
        return tg_fail(msg, TG_INVALID, "%s: longer than %d bytes", path, CONFIG_FILE_MAX);
    if (text.len > 0 && memchr(text.data, 0, text.len) != NULL)
        return tg_fail(msg, TG_INVALID, "%s: contains a NUL byte; expected a text file", path);
#ifndef TG_INIH_PRECONFIGURED
    /* Debian's libinih is configured here; scripts/build-libraries compiles these options in. */
    ini_use_stack = false;
    ini_max_line = CONFIG_LINE_MAX + 3;
    ini_initial_alloc = CONFIG_LINE_MAX + 3;
    ini_allow_realloc = false;
    ini_allow_multiline = false;
    ini_allow_inline_comments = false;
    ini_stop_on_first_error = true;
#endif

    struct file_reader reader = {
        .options = options, .count = count, .path = path, .into = into, .msg = msg, .rest = text};
    int outcome = ini_parse_stream(next_line, &reader, on_pair, &reader);
    if (reader.err == 0 && outcome > 0)
        return tg_fail(msg, TG_INVALID, "%s:%d: not a 'key = value' line", path, reader.line);
    if (reader.err == 0 && outcome < 0)
        return tg_fail(msg, TG_NOMEM, "%s: out of memory", path);
    return reader.err;
}

int config_read_file(const struct config_option *options, size_t count, const char *path,
                     void *into, struct tg_errmsg *msg)
{
    struct buf text = BUF_INIT;
    int err = read_file(path, &text, msg);
    if (err == 0)
        err = config_read_text(options, count, slice_of(text.data, text.len), path, into, msg);
    buf_close(&text);
    return err;
}
