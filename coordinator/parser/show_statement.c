/* SPDX-License-Identifier: Apache-2.0 */
/* The table of those statements. The headings are MariaDB's, or Doris's where only Doris has the statement. */
#include "coordinator/parser/show_statement.h"

#include <string.h>
#include <strings.h>

#include "common/expr/sql_lexer.h"

#define FIELD_AND_TYPE "Field=COLUMN_NAME,Type=RESULT_TYPE,"
#define NULL_TO_EXTRA  "Null=IS_NULLABLE,Key=COLUMN_KEY,Default=COLUMN_DEFAULT,Extra"
#define CHARSETS       "character_set_client,collation_connection,Database Collation"

static const struct show_form forms[] = {
    {"ALTER TABLE", DDL_SHOW_TABLES,
     /* A schema change is complete when its statement returns. */
     .columns = "JobId,TableName,CreateTime,FinishTime,IndexName,IndexId,OriginIndexId,"
                "SchemaVersion,TransactionId,State,Msg,Progress,Timeout"},
    {"CATALOGS", DDL_SHOW_DATABASES, "CATALOGS", "CatalogName",
     .columns = "CatalogId,CatalogName,Type,IsCurrent,CreateTime,LastUpdateTime,Comment"},
    {"CHARSET|CHARACTER SET|CHAR SET", DDL_SHOW_DATABASES, "CHARACTER_SETS", "CHARACTER_SET_NAME",
     .columns =
         "Charset=CHARACTER_SET_NAME,Description,Default collation=DEFAULT_COLLATE_NAME,Maxlen"},
    {"COLLATION", DDL_SHOW_DATABASES, "COLLATIONS", "COLLATION_NAME",
     .columns = "Collation=COLLATION_NAME,Charset=CHARACTER_SET_NAME,Id,Default=IS_DEFAULT,"
                "Compiled=IS_COMPILED,Sortlen"},
    {"COLUMNS|FIELDS", DDL_SHOW_COLUMNS, "COLUMNS", "COLUMN_NAME",
     .columns = FIELD_AND_TYPE NULL_TO_EXTRA,
     .full_columns = FIELD_AND_TYPE "Collation=COLLATION_NAME," NULL_TO_EXTRA
                                    ",Privileges,Comment=COLUMN_COMMENT"},
    {"DATABASES|SCHEMAS", DDL_SHOW_DATABASES, "SCHEMATA", "SCHEMA_NAME",
     .columns = "Database=SCHEMA_NAME"},
    {"ENGINES|STORAGE ENGINES", DDL_SHOW_DATABASES, "ENGINES", "ENGINE",
     .columns = "Engine,Support,Comment,Transactions,XA,Savepoints"},
    {"EVENTS", DDL_SHOW_TABLES,
     .columns = "Db,Name,Definer,Time zone,Type,Execute at,Interval value,Interval field,Starts,"
                "Ends,Status,Originator," CHARSETS},
    {"FUNCTION STATUS|PROCEDURE STATUS", DDL_SHOW_DATABASES,
     .columns = "Db,Name,Type,Definer,Modified,Created,Security_type,Comment," CHARSETS},
    {"INDEX|INDEXES|KEY|KEYS", DDL_SHOW_INDEX, "STATISTICS", "INDEX_NAME",
     .columns = "Table=TABLE_NAME,Non_unique,Key_name=INDEX_NAME,Seq_in_index,Column_name,"
                "Collation,Cardinality,Sub_part,Packed,Null=NULLABLE,Index_type,Comment,"
                "Index_comment,Ignored"},
    {"OPEN TABLES", DDL_SHOW_DATABASES, .columns = "Database,Table,In_use,Name_locked"},
    {"PLUGINS", DDL_SHOW_DATABASES, .columns = "Name,Status,Type,Library,License"},
    {"PRIVILEGES", DDL_SHOW_DATABASES, "PRIVILEGES", "Privilege",
     .columns = "Privilege,Context,Comment"},
    {"TABLES", DDL_SHOW_TABLES, "TABLES", "TABLE_NAME", .columns = "Tables_in_=TABLE_NAME",
     .full_columns = "Tables_in_=TABLE_NAME,Table_type"},
    {"TABLE STATUS", DDL_SHOW_TABLES, "TABLES", "TABLE_NAME",
     .columns = "Name=TABLE_NAME,Engine,Version,Row_format,Rows=TABLE_ROWS,Avg_row_length,"
                "Data_length,Max_data_length,Index_length,Data_free,Auto_increment,Create_time,"
                "Update_time,Check_time,Collation=TABLE_COLLATION,Checksum,Create_options,"
                "Comment=TABLE_COMMENT,Max_index_length,Temporary"},
    {"TRIGGERS", DDL_SHOW_TABLES,
     .columns = "Trigger,Event,Table,Statement,Timing,Created,sql_mode,Definer," CHARSETS},
};

/* The alternative whose first word is the current token, or NULL. */
static const char *match(const struct sql_lexer *lexer, const char *keywords)
{
    for (const char *at = keywords; lexer->token.kind == SQL_WORD; at++) {
        if (strcspn(at, " |") == lexer->token.len &&
            strncasecmp(at, lexer->token.text, lexer->token.len) == 0)
            return at;
        if ((at = strchr(at, '|')) == NULL)
            break;
    }
    return NULL;
}

static const struct show_form *find_form(const struct sql_lexer *lexer)
{
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++)
        if (match(lexer, forms[i].keywords) != NULL)
            return &forms[i];
    return NULL;
}

static void take_keywords(struct sql_lexer *lexer, const char *words)
{
    char second[NAME_BYTES] = "";

    sql_lexer_step(lexer);
    words += strcspn(words, " |");
    if (*words != ' ')
        return;
    memcpy(second, words + 1, strcspn(words + 1, "|"));
    sql_lexer_expect(lexer, second);
}

/* COLUMN | ROLLUP | MATERIALIZED VIEW */
static void parse_job_type(struct sql_lexer *lexer)
{
    if (sql_lexer_take(lexer, "MATERIALIZED"))
        sql_lexer_expect(lexer, "VIEW");
    else if (!sql_lexer_take(lexer, "ROLLUP"))
        sql_lexer_expect(lexer, "COLUMN");
}

static void parse_catalog(struct sql_lexer *lexer)
{
    if (lexer->token.kind == SQL_END || strcasecmp(lexer->token.text, "internal") != 0)
        sql_lexer_fail(lexer, "internal, which is the only catalog");
    sql_lexer_step(lexer);
}

bool show_statement_parse(struct sql_lexer *lexer, struct ddl *ddl)
{
    const struct show_form *form = find_form(lexer);
    const bool is_alter = sql_lexer_is(lexer, "ALTER");

    if (form == NULL)
        return false;
    ddl->show = form;
    ddl->kind = form->kind;
    take_keywords(lexer, match(lexer, form->keywords));
    if (is_alter)
        parse_job_type(lexer);
    if (form->kind == DDL_SHOW_COLUMNS || form->kind == DDL_SHOW_INDEX) {
        if (!sql_lexer_take(lexer, "IN"))
            sql_lexer_expect(lexer, "FROM");
        ddl_parse_table_name(lexer, ddl->db, ddl->table);
    }
    if (form->kind != DDL_SHOW_DATABASES || form->source == NULL)
        ddl_parse_from(lexer, ddl);
    else if (sql_lexer_take(lexer, "FROM"))
        parse_catalog(lexer);
    if (sql_lexer_take(lexer, "LIKE")) {
        ddl->filter = DDL_FILTER_LIKE;
        ddl_parse_string(lexer, ddl->pattern, sizeof ddl->pattern);
    }
    return true;
}

size_t show_statement_find_filter(struct slice text)
{
    enum { TOKENS_MAX = 16 };
    struct sql_lexer lexer;
    size_t offset = 0;

    if (sql_lexer_open(&lexer, (const char *)text.data, text.len, NULL) == 0 &&
        sql_lexer_take(&lexer, "SHOW")) {
        sql_lexer_take(&lexer, "FULL");
        const bool has_filter =
            find_form(&lexer) != NULL || match(&lexer, "BACKENDS|FRONTENDS|PARTITIONS") != NULL;
        bool is_name = false;

        for (int i = 0; has_filter && i < TOKENS_MAX && offset == 0; i++) {
            if (!is_name && match(&lexer, "WHERE|ORDER|LIMIT") != NULL)
                offset = (size_t)(lexer.token.at - lexer.text);
            is_name = match(&lexer, "FROM|IN") != NULL || sql_lexer_is(&lexer, ".");
            sql_lexer_step(&lexer);
        }
    }
    sql_lexer_close(&lexer);
    return offset;
}
