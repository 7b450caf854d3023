/* SPDX-License-Identifier: Apache-2.0 */
/* Declares the tables. Those without a source of rows describe features that Tidegate lacks. */
#include "coordinator/serve/ops/information_tables.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/check.h"

/* Drivers look up the collation of a result column here. All compare bytewise. */
#define COLLATIONS(ROW)                            \
    ROW("binary", "binary", "63", "Yes")           \
    ROW("utf8_bin", "utf8", "83", "Yes")           \
    ROW("utf8_general_ci", "utf8", "33", "")       \
    ROW("utf8_unicode_ci", "utf8", "192", "")      \
    ROW("utf8mb4_bin", "utf8mb4", "46", "Yes")     \
    ROW("utf8mb4_general_ci", "utf8mb4", "45", "") \
    ROW("utf8mb4_unicode_ci", "utf8mb4", "224", "")
#define COLLATION_ROW(name, charset, id, is_default) \
    name "|" charset "|" id "|" is_default "|Yes|1|"
#define APPLICABILITY_ROW(name, charset, id, is_default) \
    name "|" charset "|" name "|" id "|" is_default "|"

/* COLUMN_SIZE and DECIMAL_DIGITS are Doris's, for its connectors. */
const struct information_table information_tables[] = {
    {"CHARACTER_SETS", .columns = "CHARACTER_SET_NAME,DEFAULT_COLLATE_NAME,DESCRIPTION,MAXLEN#",
     .constants = "binary|binary|Binary pseudo charset|1|"
                  "utf8|utf8_bin|UTF-8 Unicode|3|"
                  "utf8mb4|utf8mb4_bin|UTF-8 Unicode|4|"},
    {"CHECK_CONSTRAINTS",
     .columns = "CONSTRAINT_CATALOG,CONSTRAINT_SCHEMA,TABLE_NAME,CONSTRAINT_NAME,LEVEL,"
                "CHECK_CLAUSE"},
    {"COLLATIONS",
     .columns = "COLLATION_NAME,CHARACTER_SET_NAME,ID#,IS_DEFAULT,IS_COMPILED,SORTLEN#",
     .constants = COLLATIONS(COLLATION_ROW)},
    {"COLLATION_CHARACTER_SET_APPLICABILITY",
     .columns = "COLLATION_NAME,CHARACTER_SET_NAME,FULL_COLLATION_NAME,ID#,IS_DEFAULT",
     .constants = COLLATIONS(APPLICABILITY_ROW)},
    {"COLUMNS",
     .columns = "TABLE_CATALOG,TABLE_SCHEMA,TABLE_NAME,COLUMN_NAME,ORDINAL_POSITION#,"
                "COLUMN_DEFAULT,IS_NULLABLE,DATA_TYPE,CHARACTER_MAXIMUM_LENGTH#,"
                "CHARACTER_OCTET_LENGTH#,NUMERIC_PRECISION#,NUMERIC_SCALE#,DATETIME_PRECISION#,"
                "CHARACTER_SET_NAME,COLLATION_NAME,COLUMN_TYPE,COLUMN_KEY,EXTRA,PRIVILEGES,"
                "COLUMN_COMMENT,IS_GENERATED,GENERATION_EXPRESSION,COLUMN_SIZE#,"
                "DECIMAL_DIGITS#;RESULT_TYPE,DECLARED_TYPE",
     .rows = ROWS_OF_COLUMNS},
    {"COLUMN_PRIVILEGES",
     .columns = "GRANTEE,TABLE_CATALOG,TABLE_SCHEMA,TABLE_NAME,COLUMN_NAME,PRIVILEGE_TYPE,"
                "IS_GRANTABLE"},
    {"ENGINES", .columns = "ENGINE,SUPPORT,COMMENT,TRANSACTIONS,XA,SAVEPOINTS",
     .constants = "Tidegate|DEFAULT|Replicated columnar tables|YES|NO|NO|"},
    {"EVENTS", .columns =
                   "EVENT_CATALOG,EVENT_SCHEMA,EVENT_NAME,DEFINER,TIME_ZONE,EVENT_BODY,"
                   "EVENT_DEFINITION,EVENT_TYPE,EXECUTE_AT,INTERVAL_VALUE,INTERVAL_FIELD,SQL_MODE,"
                   "STARTS,ENDS,STATUS,ON_COMPLETION,CREATED,LAST_ALTERED,LAST_EXECUTED,"
                   "EVENT_COMMENT,ORIGINATOR#,CHARACTER_SET_CLIENT,COLLATION_CONNECTION,"
                   "DATABASE_COLLATION"},
    {"FILES", .columns =
                  "FILE_ID#,FILE_NAME,FILE_TYPE,TABLESPACE_NAME,TABLE_CATALOG,TABLE_SCHEMA,"
                  "TABLE_NAME,LOGFILE_GROUP_NAME,LOGFILE_GROUP_NUMBER#,ENGINE,FULLTEXT_KEYS,"
                  "DELETED_ROWS#,UPDATE_COUNT#,FREE_EXTENTS#,TOTAL_EXTENTS#,EXTENT_SIZE#,"
                  "INITIAL_SIZE#,MAXIMUM_SIZE#,AUTOEXTEND_SIZE#,CREATION_TIME,LAST_UPDATE_TIME,"
                  "LAST_ACCESS_TIME,RECOVER_TIME#,TRANSACTION_COUNTER#,VERSION#,ROW_FORMAT,"
                  "TABLE_ROWS#,AVG_ROW_LENGTH#,DATA_LENGTH#,MAX_DATA_LENGTH#,INDEX_LENGTH#,"
                  "DATA_FREE#,CREATE_TIME,UPDATE_TIME,CHECK_TIME,CHECKSUM#,STATUS,EXTRA"},
    {"KEYWORDS", .columns = "WORD"},
    {"KEY_COLUMN_USAGE",
     .columns = "CONSTRAINT_CATALOG,CONSTRAINT_SCHEMA,CONSTRAINT_NAME,TABLE_CATALOG,TABLE_SCHEMA,"
                "TABLE_NAME,COLUMN_NAME,ORDINAL_POSITION#,POSITION_IN_UNIQUE_CONSTRAINT#,"
                "REFERENCED_TABLE_SCHEMA,REFERENCED_TABLE_NAME,REFERENCED_COLUMN_NAME",
     .rows = ROWS_OF_KEY_COLUMNS},
    {"PARAMETERS",
     .columns = "SPECIFIC_CATALOG,SPECIFIC_SCHEMA,SPECIFIC_NAME,ORDINAL_POSITION#,PARAMETER_MODE,"
                "PARAMETER_NAME,DATA_TYPE,CHARACTER_MAXIMUM_LENGTH#,CHARACTER_OCTET_LENGTH#,"
                "NUMERIC_PRECISION#,NUMERIC_SCALE#,DATETIME_PRECISION#,CHARACTER_SET_NAME,"
                "COLLATION_NAME,DTD_IDENTIFIER,ROUTINE_TYPE"},
    {"PARTITIONS",
     .columns = "TABLE_CATALOG,TABLE_SCHEMA,TABLE_NAME,PARTITION_NAME,SUBPARTITION_NAME,"
                "PARTITION_ORDINAL_POSITION#,SUBPARTITION_ORDINAL_POSITION#,PARTITION_METHOD,"
                "SUBPARTITION_METHOD,PARTITION_EXPRESSION,SUBPARTITION_EXPRESSION,"
                "PARTITION_DESCRIPTION,TABLE_ROWS#,AVG_ROW_LENGTH#,DATA_LENGTH#,MAX_DATA_LENGTH#,"
                "INDEX_LENGTH#,DATA_FREE#,CREATE_TIME,UPDATE_TIME,CHECK_TIME,CHECKSUM#,"
                "PARTITION_COMMENT,NODEGROUP,TABLESPACE_NAME",
     .rows = ROWS_OF_PARTITIONS},
    {"PLUGINS", .columns =
                    "PLUGIN_NAME,PLUGIN_VERSION,PLUGIN_STATUS,PLUGIN_TYPE,PLUGIN_TYPE_VERSION,"
                    "PLUGIN_LIBRARY,PLUGIN_LIBRARY_VERSION,PLUGIN_AUTHOR,PLUGIN_DESCRIPTION,"
                    "PLUGIN_LICENSE,LOAD_OPTION,PLUGIN_MATURITY,PLUGIN_AUTH_VERSION"},
    {"REFERENTIAL_CONSTRAINTS",
     .columns = "CONSTRAINT_CATALOG,CONSTRAINT_SCHEMA,CONSTRAINT_NAME,UNIQUE_CONSTRAINT_CATALOG,"
                "UNIQUE_CONSTRAINT_SCHEMA,UNIQUE_CONSTRAINT_NAME,MATCH_OPTION,UPDATE_RULE,"
                "DELETE_RULE,TABLE_NAME,REFERENCED_TABLE_NAME"},
    {"ROUTINES",
     .columns = "SPECIFIC_NAME,ROUTINE_CATALOG,ROUTINE_SCHEMA,ROUTINE_NAME,ROUTINE_TYPE,DATA_TYPE,"
                "CHARACTER_MAXIMUM_LENGTH#,CHARACTER_OCTET_LENGTH#,NUMERIC_PRECISION#,"
                "NUMERIC_SCALE#,DATETIME_PRECISION#,CHARACTER_SET_NAME,COLLATION_NAME,"
                "DTD_IDENTIFIER,ROUTINE_BODY,ROUTINE_DEFINITION,EXTERNAL_NAME,EXTERNAL_LANGUAGE,"
                "PARAMETER_STYLE,IS_DETERMINISTIC,SQL_DATA_ACCESS,SQL_PATH,SECURITY_TYPE,CREATED,"
                "LAST_ALTERED,SQL_MODE,ROUTINE_COMMENT,DEFINER,CHARACTER_SET_CLIENT,"
                "COLLATION_CONNECTION,DATABASE_COLLATION"},
    {"SCHEMATA",
     .columns = "CATALOG_NAME,SCHEMA_NAME,DEFAULT_CHARACTER_SET_NAME,DEFAULT_COLLATION_NAME,"
                "SQL_PATH,SCHEMA_COMMENT",
     .rows = ROWS_OF_DATABASES},
    {"SCHEMA_PRIVILEGES",
     .columns = "GRANTEE,TABLE_CATALOG,TABLE_SCHEMA,PRIVILEGE_TYPE,IS_GRANTABLE"},
    {"STATISTICS",
     .columns = "TABLE_CATALOG,TABLE_SCHEMA,TABLE_NAME,NON_UNIQUE#,INDEX_SCHEMA,INDEX_NAME,"
                "SEQ_IN_INDEX#,COLUMN_NAME,COLLATION,CARDINALITY#,SUB_PART#,PACKED,NULLABLE,"
                "INDEX_TYPE,COMMENT,INDEX_COMMENT,IGNORED",
     .rows = ROWS_OF_INDEXES},
    {"TABLES",
     .columns = "TABLE_CATALOG,TABLE_SCHEMA,TABLE_NAME,TABLE_TYPE,ENGINE,VERSION#,ROW_FORMAT,"
                "TABLE_ROWS#,AVG_ROW_LENGTH#,DATA_LENGTH#,MAX_DATA_LENGTH#,INDEX_LENGTH#,"
                "DATA_FREE#,AUTO_INCREMENT#,CREATE_TIME,UPDATE_TIME,CHECK_TIME,TABLE_COLLATION,"
                "CHECKSUM#,CREATE_OPTIONS,TABLE_COMMENT,MAX_INDEX_LENGTH#,TEMPORARY",
     .rows = ROWS_OF_TABLES},
    {"TABLE_CONSTRAINTS",
     .columns = "CONSTRAINT_CATALOG,CONSTRAINT_SCHEMA,CONSTRAINT_NAME,TABLE_SCHEMA,TABLE_NAME,"
                "CONSTRAINT_TYPE",
     .rows = ROWS_OF_KEYS},
    {"TABLE_PRIVILEGES",
     .columns = "GRANTEE,TABLE_CATALOG,TABLE_SCHEMA,TABLE_NAME,PRIVILEGE_TYPE,IS_GRANTABLE"},
    {"TRIGGERS",
     .columns = "TRIGGER_CATALOG,TRIGGER_SCHEMA,TRIGGER_NAME,EVENT_MANIPULATION,"
                "EVENT_OBJECT_CATALOG,EVENT_OBJECT_SCHEMA,EVENT_OBJECT_TABLE,ACTION_ORDER#,"
                "ACTION_CONDITION,ACTION_STATEMENT,ACTION_ORIENTATION,ACTION_TIMING,"
                "ACTION_REFERENCE_OLD_TABLE,ACTION_REFERENCE_NEW_TABLE,ACTION_REFERENCE_OLD_ROW,"
                "ACTION_REFERENCE_NEW_ROW,CREATED,SQL_MODE,DEFINER,CHARACTER_SET_CLIENT,"
                "COLLATION_CONNECTION,DATABASE_COLLATION"},
    {"USER_PRIVILEGES", .columns = "GRANTEE,TABLE_CATALOG,PRIVILEGE_TYPE,IS_GRANTABLE"},
    {"VIEWS",
     .columns = "TABLE_CATALOG,TABLE_SCHEMA,TABLE_NAME,VIEW_DEFINITION,CHECK_OPTION,IS_UPDATABLE,"
                "DEFINER,SECURITY_TYPE,CHARACTER_SET_CLIENT,COLLATION_CONNECTION,ALGORITHM",
     .rows = ROWS_OF_VIEWS},
    {0}};

static const struct information_table show_tables[] = {
    {"CATALOGS",
     .columns = "CatalogId#,CatalogName,Type,IsCurrent,CreateTime,LastUpdateTime,Comment",
     .constants = "0|internal|internal|Yes|||The only catalog|"},
    {"PRIVILEGES", .columns = "Privilege,Context,Comment",
     .constants = "Admin_priv|Server Admin|To do anything|"
                  "Alter_priv|Databases,Tables|To alter tables|"
                  "Create_priv|Databases,Tables|To create databases and tables|"
                  "Drop_priv|Databases,Tables|To drop databases and tables|"
                  "Load_priv|Databases,Tables|To write rows|"
                  "Select_priv|Databases,Tables|To read rows|"},
    {0}};

static const struct information_table *find(const struct information_table *list, const char *name)
{
    while (list->name != NULL && strcasecmp(list->name, name) != 0)
        list++;
    return list->name != NULL ? list : NULL;
}

const struct information_table *information_table_find(const char *name, bool for_show)
{
    const struct information_table *table = find(information_tables, name);

    return table == NULL && for_show ? find(show_tables, name) : table;
}

void information_columns_parse(const char *columns, struct information_columns *out)
{
    bool is_visible = true;

    out->count = out->visible_count = 0;
    for (const char *at = columns; *at != '\0'; at += *at != '\0') {
        const size_t len = strcspn(at, "#,;"), i = out->count++;

        TG_CHECK(i < RESULT_COLUMNS_MAX && len < NAME_BYTES);
        snprintf(out->names[i], NAME_BYTES, "%.*s", (int)len, at);
        out->list[i] =
            (struct result_heading){out->names[i], at[len] == '#' ? RESULT_NUMBER : RESULT_TEXT};
        out->visible_count += is_visible;
        at += strcspn(at, ",;");
        is_visible = is_visible && *at != ';';
    }
}

void information_table_describe(const struct information_table *source, struct table *out)
{
    struct information_columns columns;

    *out = (struct table){0};
    snprintf(out->name, sizeof out->name, "%s", source->name);
    schema_init(&out->schema);
    out->schema.key_model = KEY_DUPLICATE;
    information_columns_parse(source->columns, &columns);
    for (uint32_t i = 0; i < columns.visible_count; i++) {
        struct schema_column column = {.id = i + 1, .nullable = true};

        column.type.kind = columns.list[i].type == RESULT_NUMBER ? TYPE_BIGINT : TYPE_STRING;
        strcpy(column.name, columns.names[i]);
        TG_CHECK_MEMORY(schema_append_column(&out->schema, &column) == 0);
    }
}

void information_describe_view(const struct view_def *view, struct table *out)
{
    *out = (struct table){.comment = view->comment};
    memcpy(out->name, view->name, sizeof out->name);
    schema_init(&out->schema);
    out->schema.key_model = KEY_DUPLICATE;
    for (uint32_t i = 0; i < view->column_count; i++) {
        const struct sql_column *c = &view->columns[i];
        struct schema_column column = {
            .id = i + 1, .type = {c->kind, c->precision, c->scale, c->length}, .nullable = true};

        if (type_is_nested(column.type)) /* a result has no element types */
            column.type.kind = TYPE_JSON;
        snprintf(column.name, sizeof column.name, "%.*s", NAME_BYTES - 1, c->name);
        TG_CHECK_MEMORY(schema_append_column(&out->schema, &column) == 0);
    }
}
