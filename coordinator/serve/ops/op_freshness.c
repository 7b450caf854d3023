/* SPDX-License-Identifier: Apache-2.0 */
/* _freshness (docs/reference/http-api.md#freshness). */
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/utf8.h"
#include "coordinator/serve/ops/op_call.h"

static bool parse_number(const struct json_value *value, uint64_t max, uint64_t *number)
{
    char text[24];

    ascii_copy(text, sizeof text, json_value_text(value));
    return json_value_kind(value) == JSON_NUMBER && ascii_parse_uint(text, 0, max, number);
}

/* Copies as much of a text as fits. Control characters become spaces, because terminals show it. */
static void copy_printable(struct slice text, char *out, size_t size)
{
    const size_t len = utf8_prefix_len(text.data, text.len, size - 1);

    for (size_t i = 0; i < len; i++)
        out[i] = (char)(text.data[i] < ' ' ? ' ' : text.data[i]);
    out[len] = '\0';
}

static bool parse_table(const struct json_value *object, struct incomplete_table *table)
{
    const struct json_value *value;
    struct json_iter iter;
    struct slice name;

    for (json_iter_init(&iter, object); json_iter_member(&iter, &name, &value);) {
        const struct slice text = json_value_text(value);
        const bool is_string = json_value_kind(value) == JSON_STRING;
        const bool is_name =
            is_string && text.len < NAME_BYTES && memchr(text.data, '\0', text.len) == NULL;

        if (slice_equal_str(name, "table") && is_name)
            copy_printable(text, table->name, sizeof table->name);
        else if (slice_equal_str(name, "reason") && is_string)
            copy_printable(text, table->reason, sizeof table->reason);
        else if (slice_equal_str(name, "stopped") && json_value_kind(value) == JSON_BOOL)
            table->is_stopped = json_value_bool(value);
        else
            return false;
    }
    return table->name[0] != '\0';
}

static bool parse_tables(const struct json_value *array, struct incomplete_tables *tables)
{
    const struct json_value *element;
    struct json_iter iter;

    if (json_value_kind(array) != JSON_ARRAY || json_value_count(array) > INCOMPLETE_TABLES_MAX)
        return false;
    tables->list = tg_must_calloc(json_value_count(array), sizeof *tables->list);
    for (json_iter_init(&iter, array); json_iter_element(&iter, &element);)
        if (!parse_table(element, &tables->list[tables->count++]))
            return false;
    return true;
}

/* Returns false if the member is unknown, repeated or invalid. */
static bool parse_member(struct slice name, const struct json_value *value,
                         struct command_freshness *command)
{
    uint64_t seconds = 0;

    if (slice_equal_str(name, "if_version") && !command->conditional) {
        command->conditional = true;
        return parse_number(value, INT64_MAX, &command->if_version);
    }
    if (slice_equal_str(name, "incomplete") && !command->has_incomplete) {
        command->has_incomplete = true;
        return parse_tables(value, &command->incomplete);
    }
    if (!slice_equal_str(name, "within_s") || command->has_deadline)
        return false;
    command->has_deadline = parse_number(value, UINT32_MAX, &seconds);
    command->within_s = (uint32_t)seconds;
    return command->has_deadline;
}

/* The caller closes the command, also after an error. */
static int parse_body(const struct op_call *call, struct command_freshness *command,
                      struct tg_errmsg *msg)
{
    const struct json_value *value;
    struct json_doc *doc = NULL;
    struct json_iter iter;
    struct slice name;
    bool is_valid = json_doc_parse(call->text.data, call->text.len, NULL, &doc, NULL) == 0;

    if (is_valid)
        json_iter_init(&iter, json_doc_root(doc));
    while (is_valid && json_iter_member(&iter, &name, &value))
        is_valid = parse_member(name, value, command);
    json_doc_close(doc);
    if (is_valid && (command->has_deadline || command->has_incomplete))
        return 0;
    return tg_fail(msg, TG_INVALID,
                   "invalid declaration for table %s; send {\"within_s\": SECONDS, \"incomplete\": "
                   "[{\"table\": NAME, \"reason\": TEXT, \"stopped\": BOOLEAN}]} or one of its two "
                   "members, with at most %d tables",
                   call->table, INCOMPLETE_TABLES_MAX);
}

static int list_declaration(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    const uint64_t now_ms = op_state(call)->elapsed_ms;
    const struct table *table = NULL;
    const int err = op_find_table(call, &table, msg);

    if (err != 0)
        return err;
    const uint64_t due_ms = table->freshness.due_ms;
    if (due_ms == 0)
        result_text(out, NULL);
    else
        result_uint(out, due_ms > now_ms ? (due_ms - now_ms + 999) / 1000 : 0);
    result_uint(out, table->freshness.incomplete.count);
    return 0;
}

/* Checks that the user may load each of the tables. */
static int authorize(const struct op_call *call, const struct incomplete_tables *tables,
                     struct tg_errmsg *msg)
{
    int err = 0;

    for (uint32_t i = 0; err == 0 && i < tables->count; i++) {
        const char *name = tables->list[i].name;

        err =
            op_authorize(call, PRIV_LOAD, call->db, strcmp(name, ANY_TABLE) == 0 ? "" : name, msg);
    }
    return err;
}

static int propose(struct op_call *call, struct command *command, struct tg_errmsg *msg)
{
    const struct incomplete_tables *incomplete = &command->freshness.incomplete;
    const struct table *table = NULL;
    int err = catalog_check_user_db(call->db, msg);

    if (err != 0 || (err = op_find_table(call, &table, msg)) != 0 ||
        (err = authorize(call, incomplete, msg)) != 0)
        return err;
    if (incomplete->count > table->freshness.incomplete.count &&
        (err = op_begin_growth(call, msg)) != 0)
        return err;
    command->freshness.table = table->id;
    call->list = list_declaration;
    op_propose(call, command, NULL);
    return 0;
}

int op_declare_freshness(struct op_call *call, struct tg_errmsg *msg)
{
    struct command command = {.type = COMMAND_FRESHNESS_DECLARE};
    int err = parse_body(call, &command.freshness, msg);

    if (err == 0)
        err = propose(call, &command, msg);
    command_close(&command);
    return err;
}

int op_clear_freshness(struct op_call *call, struct tg_errmsg *msg)
{
    struct command command = {.type = COMMAND_FRESHNESS_DECLARE,
                              .freshness = {.has_deadline = true, .has_incomplete = true}};

    return propose(call, &command, msg);
}
