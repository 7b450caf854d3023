/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the separator and column list headers. */
#include "formats/text/load_text.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/doris_status.h"
#include "common/base/utf8.h"
#include "common/catalog/schema.h"

static int separator_too_long(struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_INVALID, DORIS_ANALYSIS "a separator is longer than %d bytes",
                   LOAD_SEPARATOR_MAX);
}

/* As in Doris, every "\x" is ignored and the rest must be pairs of hex digits. */
static int separator_hex(const char *value, struct load_separator *separator, struct tg_errmsg *msg)
{
    int high = -1;

    for (const char *p = value; *p != 0; p++) {
        if (p[0] == '\\' && (p[1] == 'x' || p[1] == 'X')) {
            p++;
            continue;
        }
        int digit = ascii_hex_digit(*p);
        if (digit < 0)
            return tg_fail(msg, TG_INVALID, DORIS_ANALYSIS "Hex str format error");
        if (high < 0) {
            high = digit;
            continue;
        }
        if (separator->len == LOAD_SEPARATOR_MAX)
            return separator_too_long(msg);
        separator->bytes[separator->len++] = (uint8_t)(high << 4 | digit);
        high = -1;
    }
    if (high >= 0)
        return tg_fail(msg, TG_INVALID, DORIS_ANALYSIS "Hex str length error");
    if (separator->len == 0)
        return tg_fail(msg, TG_INVALID, DORIS_ANALYSIS "Hex str is empty");
    return 0;
}

static int separator_text(const char *value, struct load_separator *separator,
                          struct tg_errmsg *msg)
{
    for (const char *p = value; *p != 0; p++) {
        static const char FROM[] = "tnr\\'\"";
        static const char TO[] = "\t\n\r\\'\"";
        char c = *p;
        if (c == '\\' && p[1] != 0) {
            const char *escape = strchr(FROM, p[1]);
            if (escape != NULL) {
                c = TO[escape - FROM];
                p++;
            }
        }
        if (separator->len == LOAD_SEPARATOR_MAX)
            return separator_too_long(msg);
        separator->bytes[separator->len++] = (uint8_t)c;
    }
    if (separator->len == 0)
        return tg_fail(msg, TG_INVALID, DORIS_ANALYSIS "a separator is empty");
    return 0;
}

int load_text_separator(const char *value, struct load_separator *separator, struct tg_errmsg *msg)
{
    bool hex = value[0] == '\\' && (value[1] == 'x' || value[1] == 'X');

    separator->len = 0;
    int err = hex ? separator_hex(value, separator, msg) : separator_text(value, separator, msg);
    if (err == 0 && !utf8_valid(separator->bytes, separator->len))
        return tg_fail(msg, TG_INVALID, DORIS_ANALYSIS "a separator is not UTF-8");
    return err;
}

size_t load_separator_find_last(const struct load_separator *separator, struct slice text)
{
    const uint8_t first = separator->bytes[0];

    if (text.len < separator->len ||
        memchr(separator->bytes + 1, first, separator->len - 1) != NULL)
        return 0;
    for (const uint8_t *at = text.data + text.len - separator->len + 1;
         (at = memrchr(text.data, first, (size_t)(at - text.data))) != NULL;)
        if (memcmp(at, separator->bytes, separator->len) == 0)
            return (size_t)(at - text.data) + separator->len;
    return 0;
}

void load_text_print_separator(const struct load_separator *separator, struct buf *out)
{
    for (uint32_t i = 0; i < separator->len; i++) {
        uint8_t c = separator->bytes[i];
        if (c == '\n')
            buf_append_str(out, "\\n");
        else if (c == '\r')
            buf_append_str(out, "\\r");
        else if (c == '\t')
            buf_append_str(out, "\\t");
        else if (c < 0x20 || c >= 0x7F)
            buf_printf(out, "\\x%02x", c);
        else
            buf_append_u8(out, c);
    }
}

int load_text_failed(struct tg_errmsg *msg, int err, const char *header, const char *column)
{
    if (column != NULL)
        tg_wrap(msg, err, "%s", column);
    return tg_wrap(msg, err, "%s%s", err == TG_NOMEM ? DORIS_INTERNAL : DORIS_ANALYSIS, header);
}

void load_names_close(struct load_names *names)
{
    for (uint32_t i = 0; i < names->assignment_count; i++)
        sql_tree_close(&names->assignments[i].value);
    free(names->assignments);
    free(names->names);
    *names = (struct load_names){0};
}

static const char *skip_blanks(const char *p)
{
    while (*p == ' ' || (*p >= '\t' && *p <= '\r'))
        p++;
    return p;
}

/* Parses one name and advances *at past it and any whitespace. */
static int parse_name(const char **at, char name[NAME_BYTES], struct tg_errmsg *msg)
{
    const char *p = skip_blanks(*at);
    const char *begin = p;
    size_t len = 0;

    if (*p == '`' || *p == '"' || *p == '\'') {
        const char quote = *p;

        for (begin = ++p; *p != 0 && (*p != quote || p[1] == quote); p += *p == quote ? 2 : 1)
            if (++len < NAME_BYTES)
                name[len - 1] = *p;
        if (*p == 0)
            return tg_fail(msg, TG_INVALID, DORIS_ANALYSIS "columns: unterminated quoted name");
        p++;
    } else {
        /* Stray syntax must not become part of a name: an unknown name discards its field. */
        for (; *p != 0 && strchr(" \t\r\n,;|*+=()[]{}\\`\"'", *p) == NULL; p++)
            if (++len < NAME_BYTES)
                name[len - 1] = *p;
    }
    if (len == 0)
        return tg_fail(msg, TG_INVALID, DORIS_ANALYSIS "columns: a name is expected at '%.20s'",
                       begin);
    if (len >= NAME_BYTES)
        return tg_fail(msg, TG_INVALID,
                       DORIS_ANALYSIS "columns: name '%.20s…' is longer than %d bytes", begin,
                       NAME_BYTES - 1);
    name[len] = 0;
    *at = skip_blanks(p);
    return 0;
}

/* Parses the expression after the '=' at *at. */
static int parse_assignment(const char **at, const char *name, struct load_names *names,
                            struct tg_errmsg *msg)
{
    struct load_assignment *all =
        realloc(names->assignments, (names->assignment_count + 1) * sizeof *all);
    size_t used;

    if (all == NULL)
        return tg_fail(msg, TG_NOMEM, DORIS_INTERNAL "out of memory");
    names->assignments = all;
    struct load_assignment *assignment = &all[names->assignment_count++];
    memcpy(assignment->name, name, NAME_BYTES);
    int err = sql_parse_expression(*at + 1, &used, &assignment->value, msg);
    if (err != 0)
        return load_text_failed(msg, err, "columns", name);
    *at += 1 + used;
    return 0;
}

int load_names_parse(const char *value, struct load_names *names, struct tg_errmsg *msg)
{
    const char *p = value;
    size_t capacity = 1;

    for (const char *q = value; *q != 0; q++)
        capacity += *q == ',';
    if (capacity > LOAD_COLUMNS_MAX)
        capacity = LOAD_COLUMNS_MAX;
    names->names = calloc(capacity, NAME_BYTES);
    if (names->names == NULL)
        return tg_fail(msg, TG_NOMEM, DORIS_INTERNAL "out of memory");
    for (;;) {
        if (names->count == LOAD_COLUMNS_MAX || names->assignment_count == LOAD_COLUMNS_MAX)
            return tg_fail(msg, TG_LIMIT, DORIS_ANALYSIS "columns: more than %d names",
                           LOAD_COLUMNS_MAX);
        char *name = names->names[names->count];
        int err = parse_name(&p, name, msg);
        if (err != 0)
            return err;
        if (*p != '=')
            names->count++;
        else if ((err = parse_assignment(&p, name, names, msg)) != 0)
            return err;
        if (*p != ',' && *p != 0)
            return tg_fail(msg, TG_INVALID, DORIS_ANALYSIS "columns: syntax error at '%.20s'", p);
        if (*p == 0)
            return 0;
        p++;
    }
}

bool load_text_is_sign_name(struct slice name)
{
    return ascii_equal_nocase(name, COLUMN_NAME_DELETE_SIGN) || ascii_equal_nocase(name, "__op");
}
