/* SPDX-License-Identifier: Apache-2.0 */
/* LIKE and backups parse these names again, so each must give the type that its column has. */
#include "sql/parser/ddl_type_name.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/check.h"

enum shape { PLAIN, INTEGER, YEAR, BITS, EXACT, FLOATING, TIME, SIZED, LARGE, MEMBERS };

static const struct type_name {
    const char *name;
    enum shape shape;
    const char *aliases[6];
    uint32_t size;                 /* INTEGER: digits; LARGE: bytes */
    uint8_t width, unsigned_width; /* INTEGER: the default display widths */
} NAMES[] = {{.name = "tinyint", INTEGER, {"int1", "bool", "boolean"}, 3, 4, 3},
             {.name = "smallint", INTEGER, {"int2"}, 5, 6, 5},
             {.name = "mediumint", INTEGER, {"int3"}, 7, 9, 8},
             {.name = "int", INTEGER, {"int4", "integer"}, 10, 11, 10},
             {.name = "bigint", INTEGER, {"int8", "serial"}, 19, 20, 20},
             {.name = "year", YEAR},
             {.name = "bit", BITS},
             {.name = "decimal", EXACT, {"numeric", "dec", "fixed", "decimalv2", "decimalv3"}},
             {.name = "float", FLOATING, {"float4"}},
             {.name = "double", FLOATING, {"float8", "real"}},
             {.name = "date", PLAIN, {"datev1", "datev2"}},
             {.name = "datetime", TIME, {"datetimev1", "datetimev2"}},
             {.name = "timestamp", TIME},
             {.name = "time", TIME},
             {.name = "char", SIZED, {"character", "nchar"}},
             {.name = "varchar", SIZED, {"nvarchar"}},
             {.name = "binary", SIZED},
             {.name = "varbinary", SIZED},
             {.name = "tinytext", LARGE, .size = UINT8_MAX},
             {.name = "text", LARGE, .size = UINT16_MAX},
             {.name = "mediumtext", LARGE, .size = 0xFFFFFF},
             {.name = "longtext", LARGE, .size = UINT32_MAX},
             {.name = "tinyblob", LARGE, .size = UINT8_MAX},
             {.name = "blob", LARGE, .size = UINT16_MAX},
             {.name = "mediumblob", LARGE, .size = 0xFFFFFF},
             {.name = "longblob", LARGE, .size = UINT32_MAX},
             {.name = "enum", MEMBERS},
             {.name = "set", MEMBERS},
             {.name = "json"},
             {.name = "uuid"},
             {.name = "inet4"},
             {.name = "inet6"}};

static const struct type_name *find(const char *word)
{
    for (const struct type_name *n = NAMES; n < NAMES + sizeof NAMES / sizeof *NAMES; n++) {
        if (strcasecmp(word, n->name) == 0)
            return n;
        for (const char *const *alias = n->aliases; *alias != NULL; alias++)
            if (strcasecmp(word, *alias) == 0)
                return n;
    }
    return NULL;
}

static void append_member(const char *text, struct buf *out)
{
    buf_append_str(out, out->len > 0 ? ",'" : "'");
    for (; *text != '\0'; text++) {
        const bool ends_line = *text == '\n' || *text == '\r';

        if (*text == '\'' || *text == '\\' || ends_line)
            buf_append_u8(out, *text == '\'' ? '\'' : '\\');
        buf_append_u8(out, (uint8_t)(!ends_line ? *text : *text == '\n' ? 'n' : 'r'));
    }
    buf_append_u8(out, '\'');
}

void ddl_type_name_peek(struct sql_lexer *lexer, struct written_type *written)
{
    struct sql_lexer trial = *lexer;

    *written = (struct written_type){.number_count = 0};
    if (lexer->err != 0 || lexer->token.kind == SQL_END)
        return;
    trial.msg = NULL;
    snprintf(written->word, sizeof written->word, "%s", trial.token.text);
    sql_lexer_step(&trial);
    sql_lexer_take(&trial, "PRECISION");
    for (bool more = sql_lexer_take(&trial, "("); more; more = sql_lexer_take(&trial, ",")) {
        if (trial.token.kind == SQL_STRING)
            append_member(trial.token.text, &written->members);
        else if (trial.token.kind == SQL_NUMBER && written->number_count < 2)
            written->numbers[written->number_count++] =
                (uint32_t)strtoul(trial.token.text, NULL, 10);
        sql_lexer_step(&trial);
    }
    /* The two share the buffer of the token's text. */
    lexer->next = (size_t)(lexer->token.at - lexer->text);
    sql_lexer_step(lexer);
}

static void print_name(const struct type_name *n, const struct written_type *written,
                       struct column_type parsed, bool is_unsigned, struct buf *out)
{
    const uint32_t first = written->numbers[0];
    const uint32_t width = parsed.kind == TYPE_BOOLEAN ? 1
                           : is_unsigned               ? n->unsigned_width
                                                       : n->width;

    /* FLOAT(53) is DOUBLE, and CHAR VARYING is VARCHAR. */
    if (n->shape == FLOATING && written->number_count < 2 && parsed.kind == TYPE_DOUBLE)
        buf_append_str(out, "double");
    else
        buf_append_str(out, n->shape == SIZED && parsed.kind == TYPE_VARCHAR ? "varchar" : n->name);
    if (n->shape == INTEGER)
        buf_printf(out, "(%u)", first > 0 && first <= UINT8_MAX ? first : width);
    else if (n->shape == YEAR)
        buf_append_str(out, "(4)");
    else if (n->shape == BITS || (n->shape == TIME && first > 0))
        buf_printf(out, "(%u)", MAX(first, 1u));
    else if (n->shape == EXACT)
        buf_printf(out, "(%u,%u)", (unsigned)parsed.precision, (unsigned)parsed.scale);
    else if (n->shape == FLOATING && written->number_count == 2)
        buf_printf(out, "(%u,%u)", first, written->numbers[1]);
    else if (n->shape == SIZED)
        buf_printf(out, "(%u)", parsed.length);
    else if (n->shape == MEMBERS)
        buf_printf(out, "(%.*s)", (int)written->members.len,
                   written->members.len > 0 ? (const char *)written->members.data : "");
}

char *ddl_type_name_finish(struct written_type *written, struct column_type parsed,
                           bool is_unsigned, bool is_zerofill)
{
    /* BLOB(n) is stored with that length. */
    const bool is_limited = parsed.kind == TYPE_VARBINARY && written->number_count > 0;
    const struct type_name *n = find(written->word);
    struct buf out = BUF_INIT;
    char *name = NULL;

    if (n != NULL && n->shape == LARGE && is_limited)
        n = find("varbinary");
    if (n != NULL) {
        is_unsigned |= strcasecmp(written->word, "serial") == 0;
        print_name(n, written, parsed, is_unsigned, &out);
        buf_append_str(&out, is_zerofill ? " unsigned zerofill" : is_unsigned ? " unsigned" : "");
        TG_CHECK_MEMORY(written->members.err == 0 && buf_cstr(&out) != NULL);
        name = tg_must_strdup(buf_cstr(&out));
    }
    buf_close(&out);
    buf_close(&written->members);
    return name;
}

/* Of the longest value of an ENUM or a SET. */
static int64_t count_characters(const char *members, bool is_set)
{
    int64_t longest = 0, count = 0;
    bool is_quoted = false;

    for (const char *at = members; at[0] != '\0' && at[1] != '\0'; at++) {
        if (is_quoted && (at[0] == '\\' || (at[0] == '\'' && at[1] == '\''))) {
            at++;
            count++;
        } else if (*at == '\'') {
            is_quoted = !is_quoted;
        } else if (is_quoted) {
            count += ((uint8_t)*at & 0xC0) != 0x80;
        } else if (*at == ',') {
            count = is_set ? count + 1 : 0;
        }
        longest = MAX(longest, count);
    }
    return longest;
}

struct type_sizes ddl_type_name_sizes(const struct schema_column *column)
{
    enum { CHARACTER_BYTES = 4, FLOAT_DIGITS = 12, DOUBLE_DIGITS = 22 };
    const char *text = column->mysql_type, *rest = text + strcspn(text, "( ");
    struct type_sizes sizes = {-1, -1, -1, -1, -1, false};
    char word[NAME_BYTES], *end = NULL;

    snprintf(word, sizeof word, "%.*s", (int)(rest - text), text);
    const struct type_name *n = find(word);
    const int64_t first = *rest == '(' ? (uint32_t)strtoul(rest + 1, &end, 10) : 0;
    const int64_t second = end != NULL && *end == ',' ? (int64_t)strtol(end + 1, NULL, 10) : -1;

    if (n == NULL || n->shape == PLAIN || n->shape == YEAR)
        return sizes;
    if (n->shape == TIME) {
        sizes.fraction = first;
    } else if (n->shape == INTEGER) {
        const bool has_more = strcmp(word, "mediumint") == 0 || strcmp(word, "bigint") == 0;

        sizes.precision = n->size + (has_more && strstr(rest, "unsigned") != NULL);
        sizes.scale = 0;
    } else if (n->shape < TIME) {
        sizes.precision = first > 0 ? first : word[0] == 'f' ? FLOAT_DIGITS : DOUBLE_DIGITS;
        sizes.scale = second;
    } else {
        sizes.is_text = column->type.kind != TYPE_VARBINARY;
        sizes.characters = n->shape == LARGE   ? n->size
                           : n->shape == SIZED ? first
                                               : count_characters(rest, word[0] == 's');
        sizes.bytes = sizes.characters * (sizes.is_text && n->shape != LARGE ? CHARACTER_BYTES : 1);
    }
    return sizes;
}
