/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the mapping from input fields to table columns. */
#include "participant/format/row_mapping.h"

#include "participant/format/row_exprs.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/model/row_key.h"

#define ANALYSIS "[ANALYSIS_ERROR]TStatus: errCode = 2, detailMessage = "

void row_mapping_close(struct row_mapping *mapping)
{
    for (uint32_t i = 0; mapping->targets != NULL && i < mapping->target_count; i++)
        free(mapping->targets[i].absent);
    expr_program_close(mapping->program);
    free(mapping->targets);
    free(mapping->fields);
    *mapping = (struct row_mapping){.sign_field = -1};
}

/* The text a column gets when the row omits it, or NULL if it is required. */
static const char *default_text(const struct schema_column *column, bool is_unique_key,
                                uint64_t now_us, const struct time_zone *zone,
                                char buffer[TYPE_TEXT_MAX])
{
    struct column_type now_type = {.kind = column->type.kind, .scale = column->default_scale};
    union type_value now;

    if (column->default_kind == DEFAULT_TEXT)
        return column->default_text;
    if (column->default_kind == DEFAULT_AUTO_INCREMENT)
        return "\\N";
    if (column->default_kind == DEFAULT_NOW &&
        type_from_instant(now_type, (int64_t)now_us, zone, &now)) {
        type_print(column->type, &now, buffer);
        return buffer;
    }
    /* An implicit NULL key would merge all rows whose key field is misspelled. */
    return column->nullable && (!is_unique_key || column->default_kind == DEFAULT_NULL) ? "\\N"
                                                                                        : NULL;
}

static int fill_targets(const struct schema *schema, const struct load_options *options,
                        uint64_t now_us, struct row_mapping *mapping)
{
    char now[TYPE_TEXT_MAX];

    for (uint32_t i = 0; i < mapping->target_count; i++) {
        struct row_target *target = &mapping->targets[i];
        const char *absent;
        target->type = schema_stored_type(schema, i);
        target->column_id = schema_stored_id(schema, i);
        target->field = -1;
        if (i < schema->column_count) {
            const struct schema_column *column = &schema->columns[i];
            target->name = column->name;
            target->tree = column->tree;
            target->is_auto = column->default_kind == DEFAULT_AUTO_INCREMENT;
            target->nullable = column->nullable || target->is_auto;
            target->is_unique_key = mapping->unique && i < schema->key_count;
            absent = default_text(column, target->is_unique_key, now_us, &options->zone, now);
        } else {
            target->name = COLUMN_NAME_DELETE_SIGN;
            target->is_sign = true;
            absent = options->delete_rows ? "1" : "0";
        }
        if (absent != NULL && (target->absent = strdup(absent)) == NULL)
            return TG_NOMEM;
    }
    return 0;
}

/* Appends a field and links it to the column of the same name, if there is one. */
static int add_field(const struct schema *schema, const struct load_options *options,
                     struct row_mapping *mapping, const char *name, struct tg_errmsg *msg)
{
    struct row_field *field = &mapping->fields[mapping->field_count];

    snprintf(field->name, sizeof field->name, "%s", name);
    field->target = schema_find(schema, name, strlen(name));
    if (field->target < 0 && strcasecmp(name, "__DORIS_SEQUENCE_COL__") == 0)
        return tg_fail(msg, TG_INVALID, ANALYSIS "columns: %s is not supported", name);
    field->is_sign = field->target < 0 && load_text_is_sign_name(slice_str(name));
    if (field->is_sign && !mapping->unique)
        mapping->sign_field = (int)mapping->field_count;
    else if (field->is_sign && !options->delete_rows) /* merge_type DELETE overrides the field */
        field->target = (int)schema->column_count;
    if (field->target >= 0) {
        struct row_target *target = &mapping->targets[field->target];
        if (target->field >= 0)
            return tg_fail(msg, TG_INVALID, ANALYSIS "Duplicate column: %s", name);
        target->field = (int)mapping->field_count;
    }
    mapping->field_count++;
    return 0;
}

static bool is_sign_path(const struct json_path *path)
{
    const char *last = path->count > 0 ? path->steps[path->count - 1].name : NULL;

    return last != NULL && load_text_is_sign_name(slice_str(last));
}

static int fill_fields(const struct schema *schema, const struct load_options *options,
                       struct row_mapping *mapping, struct tg_errmsg *msg)
{
    const struct load_names *listed = &options->columns;
    uint32_t count = listed->count > 0 ? listed->count : schema->column_count;
    bool has_sign = false;
    bool has_column = false;

    for (uint32_t i = 0; i < count; i++) {
        if (listed->count == 0 && row_exprs_is_constant(listed, schema->columns[i].name))
            continue;
        int err = add_field(schema, options, mapping,
                            listed->count > 0 ? listed->names[i] : schema->columns[i].name, msg);
        if (err != 0)
            return err;
        const struct row_field *field = &mapping->fields[mapping->field_count - 1];
        has_sign |= field->is_sign;
        has_column |= field->target >= 0 && !field->is_sign;
    }
    if (mapping->field_count == 0)
        return tg_fail(msg, TG_INVALID,
                       ANALYSIS "columns: every column is constant; name the input fields");
    for (uint32_t i = 0; i < listed->assignment_count; i++) {
        const char *name = listed->assignments[i].name;
        has_column |= schema_find(schema, name, strlen(name)) >= 0;
    }
    if (!has_column)
        return tg_fail(msg, TG_INVALID,
                       ANALYSIS
                       "columns: no name matches a column of the table (the first name is '%s')",
                       mapping->fields[0].name);
    if (has_sign || !options->hidden_delete_sign)
        return 0;
    mapping->sign_optional = listed->count > 0;
    /* Doris ignores a path beyond `columns`, so it may select any value; that must not delete. */
    if (mapping->sign_optional && options->jsonpaths.count > count &&
        !is_sign_path(&options->jsonpaths.paths[count]))
        return tg_fail(msg, TG_INVALID,
                       ANALYSIS "jsonpaths has more entries than columns; remove the extra paths, "
                                "or list " COLUMN_NAME_DELETE_SIGN " in columns");
    return add_field(schema, options, mapping, COLUMN_NAME_DELETE_SIGN, msg);
}

struct csv_format row_mapping_csv_format(const struct row_mapping *mapping,
                                         const struct load_options *options)
{
    return (struct csv_format){.column = options->column_separator,
                               .line = options->line_delimiter,
                               .strip_cr = options->strip_cr,
                               .enclose = options->enclose,
                               .escape = options->escape,
                               .dialect = options->dialect,
                               .trim_double_quotes = options->trim_double_quotes,
                               .columns = mapping->field_count,
                               .last_optional = mapping->sign_optional,
                               .skip_lines = options->skip_lines,
                               .named_header = options->named_header};
}

int row_mapping_build(const struct schema *schema, const struct load_options *options,
                      uint64_t now_us, struct row_mapping *mapping, struct tg_errmsg *msg)
{
    *mapping = (struct row_mapping){.sign_field = -1, .unique = schema->key_model == KEY_UNIQUE};
    if ((options->delete_rows || options->delete_when.root != NULL) && !mapping->unique)
        return tg_fail(msg, TG_INVALID,
                       ANALYSIS "load by MERGE or DELETE is only supported in unique tables.");
    uint32_t capacity =
        (options->columns.count > 0 ? options->columns.count : schema->column_count) + 1;
    mapping->long_key_count = row_key_may_be_too_long(schema) ? schema->key_count : 0;
    mapping->target_count = schema_stored_count(schema);
    mapping->targets = calloc(mapping->target_count, sizeof *mapping->targets);
    mapping->fields = calloc(capacity, sizeof *mapping->fields);
    if (mapping->targets == NULL || mapping->fields == NULL ||
        fill_targets(schema, options, now_us, mapping) != 0)
        return tg_fail(msg, TG_NOMEM, "[INTERNAL_ERROR]out of memory");
    int err = fill_fields(schema, options, mapping, msg);
    if (err == 0)
        err = row_exprs_bind(schema, options, now_us, mapping, msg);
    /* A delete needs only its key; other rows that lack a value are filtered one by one. */
    bool may_delete =
        mapping->unique &&
        (options->delete_rows || row_target_is_loaded(&mapping->targets[schema->column_count]));
    for (uint32_t i = 0; i < mapping->target_count && err == 0; i++) {
        const struct row_target *target = &mapping->targets[i];
        if (!row_target_is_loaded(target) && target->absent == NULL &&
            (target->is_unique_key || !may_delete))
            err = tg_fail(msg, TG_INVALID, ANALYSIS "Column has no default value. column: %s",
                          target->name);
    }
    return err;
}
