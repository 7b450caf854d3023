/* SPDX-License-Identifier: Apache-2.0 */
/* The table of operations, and the checks of their parameters. */
#include "common/operation/operation.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/access/users.h"
#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/percent.h"
#include "common/base/time_text.h"

const struct operation op_table[] = {
#define OPERATION(id, number, type, handler, ...) {.kind = QUERY_##id, .name = #id, __VA_ARGS__},
#define RPC_OPERATION(id, number, sender, ...) \
    {.kind = QUERY_##id, .name = #id, .has_rpc = true, __VA_ARGS__},
#include "common/proto/operation_list.h"
    {.kind = 0}};

const struct operation *operation_of_kind(enum query_kind kind)
{
    for (const struct operation *op = op_table; op->kind != 0; op++)
        if (op->kind == kind)
            return op;
    return NULL;
}

const struct op_parameter *op_parameter(const struct operation *op, struct slice name)
{
    const struct op_parameter *p = op->parameters;

    while (p->name != NULL && !slice_equal_str(name, p->name))
        p++;
    TG_CHECK(p->name != NULL);
    return p;
}

const struct op_value *op_arg(const struct op_args *args, const char *name)
{
    return &args->values[op_parameter(args->op, slice_str(name)) - args->op->parameters];
}

const char *op_spell(const struct op_parameter *p, enum op_syntax syntax, char out[NAME_BYTES])
{
    const bool is_flag = syntax == OP_FLAGS && p->flag.help != NULL;

    snprintf(out, NAME_BYTES, "%s%s", is_flag ? "--" : "",
             syntax == OP_SQL && p->keyword != NULL ? p->keyword : p->name);
    for (char *c = out; is_flag && (c = strchr(c, '_')) != NULL;)
        *c = '-';
    return out;
}

void op_args_init(struct op_args *args, const struct operation *op, enum op_syntax syntax)
{
    *args = (struct op_args){.op = op, .syntax = syntax};
    for (size_t i = 0; i < OP_PARAMETERS_MAX; i++)
        args->values[i].number = op->parameters[i].fallback;
}

static bool parse_choice(const char *choices, struct op_value *value)
{
    value->number = 0;
    for (size_t len; *choices != '\0'; choices += len + strspn(choices + len, ", ")) {
        len = strcspn(choices, ",");
        if (ascii_equal_nocase(slice_of(choices, len), value->text)) {
            memcpy(value->text, choices, len);
            return true;
        }
        value->number++;
    }
    return false;
}

size_t op_text_max(const struct op_parameter *p)
{
    return p->type == OP_TEXT ? p->max : NAME_BYTES - 1;
}

int op_args_set(struct op_args *args, const struct op_parameter *p, const char *text,
                struct tg_errmsg *msg)
{
    static const char NAME_CHARS[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.:";
    struct op_value *value = &args->values[p - args->op->parameters];
    const char *choices = p->type == OP_SWITCH ? "true, false" : p->choices;
    const char *noun = args->syntax == OP_URL ? "parameter " : "";
    const size_t len = strlen(text), max = op_text_max(p);
    char name[NAME_BYTES];

    op_spell(p, args->syntax, name);
    if (value->given)
        return tg_fail(msg, TG_INVALID, "%s%s was given more than once", noun, name);
    if (len > max)
        return tg_fail(msg, TG_INVALID, "%s%s is longer than %zu bytes", noun, name, max);
    TG_CHECK(len < sizeof value->text);
    memcpy(value->text, text, len + 1);
    value->given = true;
    if (p->type == OP_NUMBER && !ascii_parse_uint(value->text, p->min, p->max, &value->number))
        return tg_fail(msg, TG_INVALID,
                       "invalid %s '%s'; expected an integer in %" PRIu64 "..%" PRIu64, name, text,
                       p->min, p->max);
    if (choices != NULL && !parse_choice(choices, value))
        return tg_fail(msg, TG_INVALID, "invalid %s '%s'; expected one of %s", name, text, choices);
    if (p->type == OP_SWITCH)
        value->number = strcmp(value->text, "true") == 0;
    if (p->type == OP_TIME && time_text_parse(text, &value->number, msg) != 0)
        return tg_wrap(msg, TG_INVALID, "%s%s", noun, name);
    if (p->type == OP_NAME && (len == 0 || strspn(text, NAME_CHARS) < len))
        return tg_fail(msg, TG_INVALID, "%s%s must consist of letters, digits and -_.:", noun,
                       name);
    if (p->type == OP_TEXT && len < p->min)
        return tg_fail(msg, TG_INVALID, "%s%s must not be empty", noun, name);
    return 0;
}

int op_args_put(struct op_args *args, const char *name, const char *text, struct tg_errmsg *msg)
{
    return op_args_set(args, op_parameter(args->op, slice_str(name)), text, msg);
}

int op_args_check(const struct op_args *args, struct tg_errmsg *msg)
{
    char name[NAME_BYTES], names[OP_PARAMETERS_MAX * (NAME_BYTES + 2)] = "";
    unsigned chosen = 0;

    for (size_t i = 0; i < OP_PARAMETERS_MAX; i++) {
        const struct op_parameter *p = &args->op->parameters[i];

        if (p->rule == OP_REQUIRED && !args->values[i].given)
            return tg_fail(msg, TG_INVALID,
                           args->syntax == OP_URL ? "parameter '%s' is required" : "%s is required",
                           op_spell(p, args->syntax, name));
        if (p->rule == OP_ONE_OF) {
            chosen += args->values[i].given;
            strcat(strcat(names, names[0] != '\0' ? ", " : ""), op_spell(p, args->syntax, name));
        }
    }
    return names[0] == '\0' || chosen == 1
               ? 0
               : tg_fail(msg, TG_INVALID, "exactly one of %s is required", names);
}

bool op_next_placeholder(const char **pattern, char name[NAME_BYTES], struct buf *out)
{
    const size_t len = strcspn(*pattern, "{");

    buf_append(out, *pattern, len);
    if (sscanf(*pattern + len, "{%64[^}]", name) != 1)
        return false;
    *pattern += len + strlen(name) + 2;
    return true;
}

void op_args_url(const struct op_args *args, const char *db, const char *table, struct buf *out)
{
    const char *pattern = args->op->path;
    bool in_path[OP_PARAMETERS_MAX] = {false};
    char separator = '?';

    for (char name[NAME_BYTES]; op_next_placeholder(&pattern, name, out);) {
        const char *text = strcmp(name, "db") == 0 ? db : table;

        if (strcmp(name, "db") != 0 && strcmp(name, "table") != 0) {
            const struct op_value *value = op_arg(args, name);

            in_path[value - args->values] = true;
            text = value->text;
        }
        percent_encode(slice_str(text), "", out);
    }
    for (size_t i = 0; i < OP_PARAMETERS_MAX; i++) {
        if (!args->values[i].given || in_path[i])
            continue;
        buf_printf(out, "%c%s=", separator, args->op->parameters[i].name);
        percent_encode(slice_str(args->values[i].text), "", out);
        separator = '&';
    }
}
