/* SPDX-License-Identifier: Apache-2.0 */
/* String functions. Positions count from 1: bytes if an argument is binary, otherwise characters. */
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <utf8proc.h>
#include <zlib.h>

#include "common/base/ascii.h"
#include "common/base/base64.h"
#include "common/base/utf8.h"
#include "common/base/uuid.h"
#include "common/types/type_binary.h"
#include "sql/expr/expr_node.h"

enum { LEFT = 1, RIGHT = 2 };

static int64_t chars(const struct expr *e, struct slice text)
{
    return (int64_t)(e->has_binary ? text.len : utf8_count(text.data, text.len));
}

static struct slice first_chars(const struct expr *e, struct slice text, __int128 count)
{
    size_t len = 0;

    for (; count > 0 && len < text.len; count--)
        len = e->has_binary ? len + 1 : expr_next_char(text, len);
    return slice_of(text.data, len);
}

static struct slice skip_bytes(struct slice text, size_t count)
{
    return slice_of(text.data + count, text.len - count);
}

static struct slice skip_chars(const struct expr *e, struct slice text, __int128 count)
{
    return skip_bytes(text, first_chars(e, text, count).len);
}

/* Splits *rest at the first separator. If there is none, *before is all of it. */
static bool split(struct slice *rest, struct slice separator, struct slice *before)
{
    const uint8_t *at = memmem(rest->data, rest->len, separator.data, separator.len);

    *before = *rest;
    if (at == NULL)
        return false;
    before->len = (size_t)(at - rest->data);
    *rest = skip_bytes(*rest, before->len + separator.len);
    return true;
}

/* Appends to the result. Returns false once that is too long, which expr_store then reports. */
static bool append(struct expr *e, struct slice part)
{
    struct buf *text = &e->program->text;

    if (text->len > STRING_BYTES_MAX)
        return false;
    buf_append(text, part.data, part.len);
    return text->err == 0;
}

static uint8_t length(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    out->i = (int64_t)v[0].s.len;
    return EXPR_VALUE;
}

static uint8_t char_length(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    out->i = chars(e, v[0].s);
    return EXPR_VALUE;
}

static uint8_t ascii(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    out->i = v[0].s.len > 0 ? v[0].s.data[0] : 0;
    return EXPR_VALUE;
}

const char *expr_unicode_version(void)
{
    return utf8proc_unicode_version();
}

/* Maps each character to one character, as MySQL does. */
static uint8_t change_case(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    enum { SHARP_S = 0xDF }; /* utf8proc gives it a capital, which Unicode's mapping does not */

    for (struct slice rest = v[0].s; rest.len > 0;) {
        uint8_t bytes[4];
        int32_t c;
        const utf8proc_ssize_t len = utf8proc_iterate(rest.data, (utf8proc_ssize_t)rest.len, &c);

        if (len < 0)
            return EXPR_MALFORMED;
        if (c != SHARP_S)
            c = e->function->variant == 'A' ? utf8proc_tolower(c) : utf8proc_toupper(c);
        append(e, slice_of(bytes, (size_t)utf8proc_encode_char(c, bytes)));
        rest = skip_bytes(rest, (size_t)len);
    }
    return expr_return_text(e, out);
}
EXPR_BATCH(change_case, 1)

/* Fast path for ASCII: flips the case of the 26 letters from `variant` on. */
static void case_batch(struct expr *e, uint32_t rows)
{
    const struct vector *from = e->args[0]->column;
    const uint8_t first = (uint8_t)e->function->variant;
    uint8_t bits = 0;

    for (size_t at = 0, len = from->ends[rows - 1]; at < len; at++)
        bits |= from->bytes[at];
    if (bits >= 0x80) {
        change_case_batch(e, rows);
        return;
    }
    if (!expr_reserve_text(e, from->bytes_len) ||
        vector_append_range(&e->result, from, 0, rows) != 0) {
        expr_no_memory(e->program);
        return;
    }
    /* Fixed-size steps vectorize; the last may extend into the vector's padding. */
    for (size_t at = 0; at < e->result.bytes_len; at += 16) {
        uint8_t *bytes = e->result.bytes + at;
        for (int i = 0; i < 16; i++)
            bytes[i] ^= (uint8_t)(bytes[i] - first) < 26 ? 0x20 : 0;
    }
}

static uint8_t concat(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    for (uint32_t i = 0; i < e->count; i++)
        append(e, v[i].s);
    return expr_return_text(e, out);
}

static uint8_t concat_ws(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    uint8_t state = v[0].state;

    for (uint32_t i = 1, parts = 0; i < e->count; i++) {
        state |= v[i].state & EXPR_FAULTS;
        if (v[i].state != EXPR_VALUE)
            continue;
        if (parts++ > 0)
            append(e, v[0].s);
        append(e, v[i].s);
    }
    return state | expr_return_text(e, out);
}

static uint8_t substring(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    __int128 start = v[1].i < 0 ? chars(e, v[0].s) + v[1].i : v[1].i - 1;

    if (start >= 0)
        out->s = skip_chars(e, v[0].s, start);
    if (e->count > 2)
        out->s = first_chars(e, out->s, v[2].i);
    return EXPR_VALUE;
}

static uint8_t left(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    out->s = first_chars(e, v[0].s, v[1].i);
    return EXPR_VALUE;
}

/* As in Doris, a negative length is a position from the start. */
static uint8_t right(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    out->s = skip_chars(e, v[0].s, v[1].i < 0 ? -v[1].i - 1 : chars(e, v[0].s) - v[1].i);
    return EXPR_VALUE;
}

static bool has_affix(struct slice text, struct slice affix, int64_t side)
{
    return affix.len <= text.len && memcmp(text.data + (side == LEFT ? 0 : text.len - affix.len),
                                           affix.data, affix.len) == 0;
}

static uint8_t starts_or_ends(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    out->i = has_affix(v[0].s, v[1].s, e->function->variant);
    return EXPR_VALUE;
}

static uint8_t trim(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const struct slice affix = e->count > 1 ? v[1].s : slice_of(" ", 1);
    const int64_t sides = affix.len > 0 ? e->function->variant : 0;

    out->s = v[0].s;
    while ((sides & LEFT) && has_affix(out->s, affix, LEFT))
        out->s = skip_bytes(out->s, affix.len);
    while ((sides & RIGHT) && has_affix(out->s, affix, RIGHT))
        out->s.len -= affix.len;
    return EXPR_VALUE;
}

static uint8_t pad(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const int64_t step = chars(e, v[2].s);
    __int128 missing = v[1].i - chars(e, v[0].s);

    if (v[1].i < 0)
        return EXPR_NULL;
    if (missing <= 0)
        return left(e, v, out);
    if (step == 0)
        return EXPR_VALUE;
    if (missing > STRING_BYTES_MAX)
        return EXPR_TOO_LONG;
    if (e->function->variant == RIGHT)
        append(e, v[0].s);
    while (missing > 0 && append(e, first_chars(e, v[2].s, missing)))
        missing -= step;
    if (e->function->variant == LEFT)
        append(e, v[0].s);
    return expr_return_text(e, out);
}

static uint8_t repeat(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    if (v[1].i * (int64_t)v[0].s.len > STRING_BYTES_MAX)
        return EXPR_TOO_LONG;
    for (int64_t i = 0; v[0].s.len > 0 && i < v[1].i; i++)
        append(e, v[0].s);
    return expr_return_text(e, out);
}

static uint8_t replace(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    struct slice rest = v[0].s, part;

    while (v[1].s.len > 0 && split(&rest, v[1].s, &part) && append(e, part))
        append(e, v[2].s);
    append(e, rest);
    return expr_return_text(e, out);
}

static uint8_t reverse(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const struct slice text = v[0].s;
    uint8_t *to = text.len > 0 ? buf_extend(&e->program->text, text.len) : NULL;

    for (size_t at = 0, end; to != NULL && at < text.len; at = end) {
        end = e->has_binary ? at + 1 : expr_next_char(text, at);
        memcpy(to + text.len - end, text.data + at, end - at);
    }
    return expr_return_text(e, out);
}

/* `variant` is the index of the argument that is searched. */
static uint8_t locate(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    const struct slice text = v[e->function->variant].s;
    const __int128 start = e->count > 2 ? v[2].i : 1;
    struct slice rest = skip_chars(e, text, start - 1), before;

    if (start >= 1 && start <= chars(e, text) + 1 &&
        split(&rest, v[1 - e->function->variant].s, &before))
        out->i = start + chars(e, before);
    return EXPR_VALUE;
}

/* Finds the nth part, counting from the end if n < 0. The separator is not empty. */
static bool find_part(struct slice text, struct slice separator, __int128 n, struct slice *part)
{
    if (n < 0) {
        n += 2;
        for (struct slice rest = text; split(&rest, separator, part);)
            n++;
    }
    while (split(&text, separator, part) && n > 1)
        n--;
    return n == 1;
}

static uint8_t split_part(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    if (v[1].s.len == 0)
        return EXPR_VALUE;
    if (!find_part(v[0].s, v[1].s, v[2].i, &out->s))
        return EXPR_NULL;
    /* As in Doris, text without the separator has no parts. Asking for its only one loses it. */
    return out->s.len < v[0].s.len ? EXPR_VALUE : v[0].s.len > 0 ? EXPR_MALFORMED : EXPR_NULL;
}

static uint8_t substring_index(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    struct slice part;

    if (v[1].s.len == 0 || v[2].i == 0)
        return EXPR_VALUE;
    out->s = v[0].s;
    if (find_part(v[0].s, v[1].s, v[2].i, &part)) {
        size_t at = (size_t)(part.data - v[0].s.data);
        out->s = v[2].i > 0 ? slice_of(v[0].s.data, at + part.len) : skip_bytes(v[0].s, at);
    }
    return EXPR_VALUE;
}

/* ---- Encodings and hashes ---- */

static void check_hex(struct expr *e)
{
    if (e->args[0]->family != CLASS_TEXT && e->args[0]->type.kind > TYPE_LARGEINT)
        expr_fail(e->program, TG_INVALID,
                  "hex takes an integer, text or a binary value; add a CAST");
}

/* As in MySQL, a negative number is shown in two's complement, with 64 bits. */
static uint8_t hex(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    if (e->args[0]->family != CLASS_TEXT) {
        if (v[0].i < INT64_MIN || v[0].i > UINT64_MAX)
            return EXPR_OVERFLOW;
        buf_printf(&e->program->text, "%" PRIX64, (uint64_t)v[0].i);
        return expr_return_text(e, out);
    }
    binary_append_text(v[0].s, &e->program->text);
    const uint8_t state = expr_return_text(e, out);
    if (state == EXPR_VALUE)
        out->s = skip_bytes(out->s, binary_text_len(0));
    return state;
}

/* An odd number of digits has an implied leading zero. */
static uint8_t unhex(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    int byte = 0;

    for (size_t i = 0; i < v[0].s.len; i++) {
        const int digit = ascii_hex_digit(v[0].s.data[i]);

        if (digit < 0)
            return EXPR_MALFORMED;
        byte = (byte << 4 | digit) & 0xFF;
        if ((v[0].s.len - i) % 2 == 1)
            buf_append_u8(&e->program->text, (uint8_t)byte);
    }
    return expr_return_text(e, out);
}

static uint8_t to_base64(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    base64_encode(v[0].s, &e->program->text);
    return expr_return_text(e, out);
}

static uint8_t from_base64(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    struct buf *text = &e->program->text;

    if (base64_decode(v[0].s, text) == TG_INVALID ||
        (e->type.kind != TYPE_VARBINARY && text->len > 0 && !utf8_valid(text->data, text->len)))
        return EXPR_MALFORMED;
    return expr_return_text(e, out);
}

static void open_digest(struct expr *e)
{
    char name[32];

    if (e->count > 1)
        snprintf(name, sizeof name, "SHA2-%" PRId64, (int64_t)expr_constant(e->args[1]).i);
    else
        snprintf(name, sizeof name, "%s", OBJ_nid2sn((int)e->function->variant));
    e->data = EVP_MD_fetch(NULL, name, NULL);
    if (e->data == NULL)
        expr_fail(e->program, TG_INVALID, "the digest %s is not available", name);
}

static void close_digest(void *data)
{
    EVP_MD_free(data);
}

static uint8_t digest(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    static const char HEX[] = "0123456789abcdef";
    uint8_t bytes[EVP_MAX_MD_SIZE];
    unsigned len;

    if (EVP_Digest(v[0].s.data, v[0].s.len, bytes, &len, e->data, NULL) != 1)
        return expr_no_memory(e->program);
    for (unsigned i = 0; i < len; i++)
        append(e, slice_of((char[]){HEX[bytes[i] >> 4], HEX[bytes[i] & 15]}, 2));
    return expr_return_text(e, out);
}

static uint8_t checksum(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    out->i = crc32_z(0, v[0].s.data, v[0].s.len);
    return EXPR_VALUE;
}

/* Random bytes are fetched for many rows at once, because each fetch may be a system call. */
static void uuid_batch(struct expr *e, uint32_t rows)
{
    enum { GROUP = 64 };
    uint8_t bytes[GROUP][16];
    char text[UUID_TEXT_SIZE];

    for (uint32_t row = 0; row < rows; row++) {
        if (row % GROUP == 0)
            random_fill(e->program->env.random, bytes, sizeof bytes);
        struct uuid uuid = uuid_v4(bytes[row % GROUP]);
        uuid_print(&uuid, text);
        expr_store(e, row, EXPR_VALUE, &(struct expr_value){.s = slice_str(text)});
    }
}

static uint8_t compare_text(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    const int sign = slice_compare(v[0].s, v[1].s);

    out->i = (sign > 0) - (sign < 0);
    return EXPR_VALUE;
}

static uint8_t find_in_set(struct expr *e, const struct expr_value *v, struct expr_value *out)
{
    (void)e;
    const struct slice set = v[1].s;

    for (size_t at = 0, number = 1; set.len > 0 && at <= set.len && out->i == 0; number++) {
        const uint8_t *comma = memchr(set.data + at, ',', set.len - at);
        const size_t len = comma != NULL ? (size_t)(comma - set.data) - at : set.len - at;

        out->i = slice_equal(v[0].s, slice_of(set.data + at, len)) ? (__int128)number : 0;
        at += len + 1;
    }
    return EXPR_VALUE;
}

#define DIGEST .prepare = open_digest, .release = close_digest

const struct expr_function EXPR_STRING[] = {
    {"length octet_length", "x:i", .row = length},
    {"char_length character_length", "x:i", .row = char_length},
    {"ascii", "x:i", .row = ascii},
    {"lower lcase", "s:s", .batch = case_batch, .variant = 'A'},
    {"upper ucase", "s:s", .batch = case_batch, .variant = 'a'},
    {"concat", "x*:x", .row = concat},
    {"concat_ws", "xx*:x", .row = concat_ws, .sees_nulls = true},
    {"substring substr mid", "xi|i:x", .row = substring},
    {"left strleft", "xi:x", .row = left},
    {"right strright", "xi:x", .row = right},
    {"starts_with", "xx:b", .row = starts_or_ends, .variant = LEFT},
    {"ends_with", "xx:b", .row = starts_or_ends, .variant = RIGHT},
    {"trim", "x|x:x", .row = trim, .variant = LEFT | RIGHT},
    {"ltrim", "x|x:x", .row = trim, .variant = LEFT},
    {"rtrim", "x|x:x", .row = trim, .variant = RIGHT},
    {"lpad", "xix:x", .row = pad, .variant = LEFT},
    {"rpad", "xix:x", .row = pad, .variant = RIGHT},
    {"repeat", "xi:x", .row = repeat},
    {"replace", "xxx:x", .row = replace},
    {"reverse", "x:x", .row = reverse},
    {"instr", "xx:i", .row = locate, .variant = 0},
    {"locate", "xx|i:i", .row = locate, .variant = 1},
    {"strcmp", "xx:i", .row = compare_text},
    {"find_in_set", "ss:i", .row = find_in_set},
    {"split_part", "xxi:x", .row = split_part, .null_is_result = true},
    {"substring_index", "xxi:x", .row = substring_index},
    {"hex", "a:s", .row = hex, .prepare = check_hex},
    {"unhex", "s:y", .row = unhex},
    {"to_base64 to_base64_binary", "x:s", .row = to_base64},
    {"from_base64", "s:s", .row = from_base64, .decodes = true},
    {"from_base64_binary", "s:y", .row = from_base64},
    {"md5", "x:s", .row = digest, .variant = NID_md5, DIGEST},
    {"sha1 sha", "x:s", .row = digest, .variant = NID_sha1, DIGEST},
    {"sha2", "xI:s", .row = digest, DIGEST},
    {"crc32", "x:i", .row = checksum},
    {"uuid", ":s", .batch = uuid_batch, .is_random = true},
    {0},
};
