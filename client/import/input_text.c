/* SPDX-License-Identifier: Apache-2.0 */
/* Converts with iconv, which stops at bytes that it cannot convert instead of replacing them. */
#include "client/import/input_text.h"

#include <ctype.h>
#include <errno.h>
#include <iconv.h>
#include <inttypes.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/utf8.h"
#include "formats/text/decompressor.h"

enum { CHUNK_BYTES = 64 * 1024, ENCODING_BYTES = 64, MARK_BYTES_MAX = 4 };

struct input_text {
    struct load_source source;
    struct input_form form;
    struct load_source *inner;
    struct decompressor *decompressor;
    const char *encoding; /* if set, `converter` is open */
    iconv_t converter;
    bool started, overridden, ended;
    bool has_non_ascii;
    uint64_t converted; /* input bytes */
    size_t in_len, out_at, out_len;
    char in[CHUNK_BYTES], out[CHUNK_BYTES];
};

/* Compares the letters and digits only. `prefix` has nothing else. */
static bool begins_like(const char *name, const char *prefix, bool whole)
{
    for (; *name != '\0' && (whole || *prefix != '\0'); name++)
        if (isalnum((uint8_t)*name) && tolower((uint8_t)*name) != *prefix++)
            return false;
    return *prefix == '\0';
}

static bool open_converter(const char *name, iconv_t *converter)
{
    char joined[ENCODING_BYTES];
    size_t len = 0;

    /* iconv ignores some characters, and suffixes such as //IGNORE make it drop text. */
    for (const char *c = name; *c != '\0'; c++) {
        if (len + 1 == sizeof joined || (!isalnum((uint8_t)*c) && strchr("-_.:", *c) == NULL))
            return false;
        if (isalnum((uint8_t)*c))
            joined[len++] = *c;
    }
    joined[len] = '\0';
    return len > 0 && ((intptr_t)(*converter = iconv_open("UTF-8", name)) != -1 ||
                       (intptr_t)(*converter = iconv_open("UTF-8", joined)) != -1);
}

bool input_text_is_encoding(const char *name)
{
    iconv_t converter;

    return open_converter(name, &converter) && iconv_close(converter) == 0;
}

static int fill(struct input_text *t, struct tg_errmsg *msg)
{
    while (!t->ended && t->in_len < sizeof t->in) {
        size_t n;
        int err = t->inner->read(t->inner, (uint8_t *)t->in + t->in_len, sizeof t->in - t->in_len,
                                 UINT64_MAX, &n, msg);

        if (err != 0)
            return err;
        t->in_len += n;
        t->ended = n == 0;
    }
    return 0;
}

/* A byte order mark is converted like any character. The server skips the result. */
static const char *choose_encoding(struct input_text *t)
{
    static const struct {
        const char *bytes, *family, *name;
        size_t len;
    } MARKS[] = {{"\xFF\xFF\xFF\xFF", "arrow", NULL, 4}, /* not text */
                 {"PAR1\x15", "parquet", NULL, 5},       /* likewise */
                 {"\xEF\xBB\xBF", "utf8", NULL, 3},        {"\xFF\xFE\0\0", "utf32", "UTF-32LE", 4},
                 {"\0\0\xFE\xFF", "utf32", "UTF-32BE", 4}, {"\xFF\xFE", "utf16", "UTF-16LE", 2},
                 {"\xFE\xFF", "utf16", "UTF-16BE", 2}};
    const char *name = t->form.encoding;

    for (size_t i = 0; i < sizeof MARKS / sizeof MARKS[0]; i++) {
        if (t->in_len >= MARKS[i].len && memcmp(t->in, MARKS[i].bytes, MARKS[i].len) == 0) {
            t->overridden = !begins_like(name, MARKS[i].family, false);
            return MARKS[i].name;
        }
    }
    /* Line breaks and separators are ASCII, so the first NUL byte shows the byte order. */
    const char *nul = memchr(t->in, 0, t->in_len);
    if (begins_like(name, "utf16", true))
        return nul != NULL && (nul - t->in) % 2 == 0 ? "UTF-16BE" : "UTF-16LE";
    return begins_like(name, "utf8", true) ? NULL : name;
}

static int start(struct input_text *t, struct tg_errmsg *msg)
{
    int err = 0;

    t->started = true;
    if (t->form.compression != LOAD_PLAIN) {
        if ((err = decompressor_open(t->form.compression, t->inner, UINT64_MAX, &t->decompressor)))
            return tg_fail(msg, err, "could not decompress it: %s", tg_strerror(err));
        t->inner = decompressor_source(t->decompressor);
    }
    if (t->form.encoding == NULL || (err = fill(t, msg)) != 0)
        return err;
    const char *encoding = choose_encoding(t);
    if (encoding == NULL) {
        memcpy(t->out, t->in, t->out_len = t->in_len);
        return 0;
    }
    if (!open_converter(encoding, &t->converter))
        return tg_fail(msg, TG_UNSUPPORTED, "this system's iconv cannot read %s", encoding);
    t->encoding = encoding;
    return 0;
}

/* Text in an 8-bit encoding is hardly ever valid UTF-8 too. Examines the first chunk that is not ASCII. */
static bool looks_like_utf8(struct input_text *t)
{
    size_t at = 0, n = 1, wide = 0;

    if (t->has_non_ascii || begins_like(t->encoding, "utf", false))
        return false;
    for (; at < t->in_len && (n = utf8_char_len(t->in + at, t->in_len - at)) > 0; at += n)
        wide += n > 1;
    bool is_valid = n > 0 || (!t->ended && t->in_len - at < MARK_BYTES_MAX);
    t->has_non_ascii = wide > 0 || !is_valid;
    return wide > 0 && is_valid;
}

/* Refills `out`, which stays empty only at the end. */
static int convert(struct input_text *t, struct tg_errmsg *msg)
{
    char *out = t->out;
    size_t space = sizeof t->out;

    while (out == t->out) {
        int err = fill(t, msg);
        char *in = t->in;

        if (err != 0)
            return err;
        if (t->in_len == 0) { /* some encodings hold back a character that may be combined */
            iconv(t->converter, NULL, NULL, &out, &space);
            break;
        }
        if (looks_like_utf8(t))
            return tg_fail(msg, TG_INVALID,
                           "it looks like UTF-8, which %s would garble; load it without --encoding",
                           t->encoding);
        bool stopped = iconv(t->converter, &in, &t->in_len, &out, &space) == (size_t)-1;
        t->converted += (size_t)(in - t->in);
        if (stopped && (errno == EILSEQ || (errno == EINVAL && t->ended)))
            return tg_fail(msg, TG_INVALID,
                           "it is not valid %s at byte %" PRIu64 "; check --encoding", t->encoding,
                           t->converted + 1);
        memmove(t->in, in, t->in_len);
    }
    t->out_at = 0;
    t->out_len = (size_t)(out - t->out);
    return 0;
}

static int read_some(struct input_text *t, uint8_t *out, size_t cap, size_t *n,
                     struct tg_errmsg *msg)
{
    int err = t->started ? 0 : start(t, msg);

    *n = 0;
    if (err == 0 && t->out_at == t->out_len) {
        if (t->encoding == NULL)
            return t->ended ? 0 : t->inner->read(t->inner, out, cap, UINT64_MAX, n, msg);
        err = convert(t, msg);
    }
    if (err != 0)
        return err;
    *n = MIN(cap, t->out_len - t->out_at);
    memcpy(out, t->out + t->out_at, *n);
    t->out_at += *n;
    return 0;
}

static int read_text(struct load_source *source, uint8_t *out, size_t cap, uint64_t deadline_ms,
                     size_t *n, struct tg_errmsg *msg)
{
    struct input_text *t = source->ctx;

    (void)deadline_ms;
    for (; t->form.skip > 0; t->form.skip -= *n) {
        int err = read_some(t, out, MIN(cap, t->form.skip), n, msg);

        if (err != 0 || *n == 0)
            return err;
    }
    return read_some(t, out, cap, n, msg);
}

struct input_text *input_text_open(const struct input_form *form, struct load_source *inner)
{
    struct input_text *t = tg_must_calloc(1, sizeof *t);

    t->source = (struct load_source){.read = read_text, .ctx = t};
    t->form = *form;
    t->inner = inner;
    return t;
}

void input_text_close(struct input_text *text)
{
    if (text->encoding != NULL)
        iconv_close(text->converter);
    decompressor_close(text->decompressor);
    free(text);
}

struct load_source *input_text_source(struct input_text *text)
{
    return &text->source;
}

const char *input_text_encoding(const struct input_text *text)
{
    return text->encoding;
}

bool input_text_is_overridden(const struct input_text *text)
{
    return text->overridden;
}
