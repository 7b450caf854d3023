/* SPDX-License-Identifier: Apache-2.0 */
/* Parser for CREATE, ALTER, DROP, SHOW and the like, in the syntax of Doris and MySQL. It does not
 * consult the catalog and may be called from any thread. */
#ifndef TG_COORDINATOR_PARSER_DDL_H
#define TG_COORDINATOR_PARSER_DDL_H

#include <stdbool.h>
#include <stdint.h>

#include "common/access/user_change.h"
#include "common/base/err.h"
#include "common/catalog/dynamic_partition.h"
#include "common/catalog/index.h"
#include "common/catalog/load_job.h"
#include "common/catalog/schema.h"
#include "common/catalog/schema_change.h"
#include "common/catalog/table_change.h"
#include "common/proto/msg_view.h"
#include "common/types/ids.h"

enum { DDL_BUCKETS_DEFAULT = 10, DDL_PATTERN_BYTES = 256 };

enum ddl_kind {
    DDL_CREATE_DATABASE,
    DDL_DROP_DATABASE,
    DDL_CREATE_TABLE,
    DDL_CREATE_TABLE_LIKE,
    DDL_ALTER_TABLE,
    DDL_ALTER_COLUMNS,
    DDL_RENAME_TABLE,
    DDL_CHANGE_TABLES, /* DROP or RENAME of several tables; REPLACE WITH TABLE */
    DDL_RENAME_DATABASE,
    DDL_DROP_TABLE,
    DDL_TRUNCATE_TABLE,
    DDL_ADD_PARTITIONS,
    DDL_DROP_PARTITIONS,
    DDL_TRUNCATE_PARTITIONS,
    DDL_CREATE_VIEW,
    DDL_REPLACE_VIEW, /* also ALTER VIEW */
    DDL_DROP_VIEW,
    DDL_CREATE_INDEX,
    DDL_DROP_INDEX,
    DDL_BUILD_INDEX,
    DDL_SET_BLOOM_FILTERS,
    DDL_SHOW_INDEX, /* this and the next three: see struct show_form */
    DDL_SHOW_DATABASES,
    DDL_SHOW_TABLES,
    DDL_SHOW_COLUMNS,
    DDL_SET_TIME_ZONE,
    DDL_SHOW_TRANSACTION,
    DDL_CHANGE_USER, /* CREATE and DROP USER, GRANT, REVOKE */
    DDL_SET_PASSWORD,
    DDL_SHOW_GRANTS,
    DDL_CREATE_JOB, /* CREATE ROUTINE LOAD, LOAD LABEL, CREATE EXPORT */
    DDL_ALTER_JOB,
    DDL_CONTROL_JOBS, /* PAUSE, RESUME, STOP, CANCEL */
    DDL_SHOW_JOBS,
    DDL_SHOW_TASKS,
};

/* A SHOW statement that is a projection of a table of information_schema. */
struct show_form {
    /* What it lists the contents of: DDL_SHOW_DATABASES the server, DDL_SHOW_TABLES a database,
     * and the other two a table. */
    enum ddl_kind kind;
    const char *source; /* the table; NULL if the result is always empty */
    const char *like;   /* the source's column to which LIKE applies */
    /* "Heading=SOURCE_COLUMN,...", where the second part may be left out if it differs only in
     * case. A heading that ends in '_' is followed by the name of the database. */
    const char *columns;
    const char *full_columns; /* after FULL; NULL for the same */
};

enum ddl_filter {
    DDL_FILTER_NONE,
    DDL_FILTER_ID,
    DDL_FILTER_LABEL,
    DDL_FILTER_LIKE,
    DDL_FILTER_STATUS
};

/* What a column's definition says beyond its schema_column. */
struct column_form {
    bool is_widened; /* its type already holds what MySQL's does */
    bool is_primary;
    bool is_marked; /* it has the attribute MYSQL, as SHOW CREATE TABLE prints it */
};

struct ddl {
    enum ddl_kind kind;
    uint32_t need;       /* as in its row of statement_list.h */
    bool if_exists;      /* IF EXISTS, or IF NOT EXISTS for CREATE */
    bool force;          /* DROP … FORCE */
    char db[NAME_BYTES]; /* "" = the database of the request */
    char table[NAME_BYTES];
    bool stops_at_target; /* this and the next: see ddl_parse_target */
    bool is_partial;
    /* CREATE TABLE */
    struct schema schema; /* owned */
    uint32_t distribution_count;
    uint32_t distribution[DISTRIBUTION_COLUMNS_MAX];
    bool has_distribution; /* DISTRIBUTED BY was given */
    uint32_t bucket_count; /* in ADD PARTITION, 0 for the table's */
    uint8_t replication;   /* 0 = not given */
    bool write_all;
    bool occ;
    char sequence_column[NAME_BYTES];                     /* "" if none */
    char *comment;                                        /* owned, NULL if none */
    char source_db[NAME_BYTES], source_table[NAME_BYTES]; /* LIKE */
    uint32_t constraint_count;
    /* ALTER TABLE */
    char assumed_db
        [NAME_BYTES]; /* unless "", the request's database must be this, or a table would move */
    struct table_changes tables; /* owned; a db of "" is that of the request */
    struct schema_change change; /* owned */
    char new_name[NAME_BYTES];
    /* CREATE TABLE and ALTER TABLE */
    struct column_form forms[COLUMNS_MAX]; /* by declared position, or by clause of `change` */
    struct partition_map partitions;       /* owned; only names for DROP and TRUNCATE */
    struct dynamic_properties dynamic;
    size_t definitions_at; /* ADD PARTITION: offset of the text that is not parsed yet */
    bool has_retention_seconds;
    uint64_t retention_seconds;
    bool has_clustering;
    uint64_t clustering_loads;   /* 0 = auto, UINT64_MAX = off */
    uint64_t retention_versions; /* 0 = not given */
    struct buf no_effect;        /* ignored clauses and properties, each followed by a NUL; owned */
    void *no_effect_set;         /* the same, as a tree of <search.h>; owned */
    char timestamp_column[NAME_BYTES]; /* the last that was declared as TIMESTAMP, or "" */
    uint32_t ignored_columns;          /* that those clauses have named */
    /* CREATE TABLE and statements on indexes */
    char index[NAME_BYTES];
    uint32_t bloom_columns;    /* that properties have named */
    struct index_list indexes; /* to add; owned; see ddl_index_resolve */

    /* CREATE and ALTER VIEW */
    enum view_mode view_mode;
    struct view_def view; /* owned; the query as written, and only names in the columns, if any */

    char time_zone[TIME_ZONE_RECORDED_BYTES]; /* SET GLOBAL */

    /* Statements on users. An empty name is the current user. */
    struct user_change user;
    char password[PASSWORD_LENGTH_MAX + 1]; /* "" if it is empty, or given as a hash */
    enum { DDL_PLUGIN_DEFAULT, DDL_PLUGIN_NATIVE, DDL_PLUGIN_SALTED } plugin;
    bool shows_create_user; /* instead of the grants */

    /* Statements on load jobs; all owned. The properties are as written; see job_settings.h. */
    struct load_job job; /* kind, name, comment, targets without ids, and the state to set */
    struct properties job_properties, source_properties;
    char job_state[DDL_PATTERN_BYTES]; /* WHERE STATE = */

    /* SHOW */
    const struct show_form *show; /* of a statement that lists the catalog */
    bool full;                    /* FULL or ALL */
    enum ddl_filter filter;
    uint64_t filter_id;
    char pattern[DDL_PATTERN_BYTES]; /* LIKE pattern, label or status */
};

/* Parses one statement, with an optional trailing ';'. Errors carry a line and column: TG_SYNTAX,
 * TG_UNSUPPORTED (valid in Doris only), TG_INVALID (such as a STRING key). Call ddl_close only
 * after success. */
int ddl_parse(const char *text, size_t len, struct ddl *ddl, struct tg_errmsg *msg);
/* Like ddl_parse, but in time linear in the text, with a bounded number of tokens. If the statement
 * may go on at length, this stops after the name of its object and sets is_partial. Then only db,
 * table and need are valid, and kind is that of a related statement. */
int ddl_parse_target(const char *text, size_t len, struct ddl *ddl, struct tg_errmsg *msg);
/* Partition values have the types of their columns, so ddl_parse stops after ADD PARTITION. This
 * parses the rest of the same text. The caller first gives ddl the table's schema and an empty map
 * like its partitions, and still closes it. */
int ddl_parse_added(const char *text, size_t len, struct ddl *ddl, struct tg_errmsg *msg);
void ddl_close(struct ddl *ddl);

/* Parts of statements, for other parsers. They return lexer->err. */
struct sql_lexer;
/* [db .] table. Leaves db unchanged if it is not given. */
int ddl_parse_table_name(struct sql_lexer *lexer, char db[NAME_BYTES], char table[NAME_BYTES]);
/* [internal.]db */
int ddl_parse_database_name(struct sql_lexer *lexer, char db[NAME_BYTES]);
/* [FROM|IN db], into ddl->db. */
int ddl_parse_from(struct sql_lexer *lexer, struct ddl *ddl);
/* A string literal that fits in `size` bytes with its NUL. */
int ddl_parse_string(struct sql_lexer *lexer, char *out, size_t size);
int ddl_parse_end(struct sql_lexer *lexer);
/* Marks the place at which ddl_parse_target stops. */
int ddl_end_target(struct sql_lexer *lexer, struct ddl *ddl);

/* Consumes IF EXISTS, or IF NOT EXISTS if `negated`. Returns false if IF does not follow. */
bool ddl_take_if_exists(struct sql_lexer *lexer, bool negated);

#define DDL_MOVE_ERROR     "a table cannot move to another database; copy its rows instead"

#define INFORMATION_SCHEMA "information_schema"
bool ddl_is_information_schema(const char *db);

/* A column's default as DESCRIBE shows it, or NULL. */
const char *ddl_default_text(const struct schema_column *column);
/* Returns the SQL for a DEFAULT_NOW default, as a static string. */
const char *ddl_now_default_text(const struct schema_column *column);

#endif
