/* SPDX-License-Identifier: Apache-2.0 */
/* Parses SELECT, INSERT, UPDATE and DELETE (docs/guide/sql.md). Variables are replaced by their values, so
 * later steps see plain expressions. */
#ifndef TG_COMMON_SELECT_STATEMENT_H
#define TG_COMMON_SELECT_STATEMENT_H

#include "common/proto/msg_read.h"
#include "common/select/infile.h"

enum {
    DML_TABLES_MAX = 64,
    DML_SELECTS_MAX = 8192,
    DML_DEPTH_MAX = 64,
    DML_NO_TABLE = DML_TABLES_MAX
};
#define DML_NO_LIMIT UINT64_MAX

enum dml_kind { DML_NONE, DML_SELECT, DML_INSERT, DML_DELETE, DML_UPDATE };

struct dml_term {
    const struct sql_node *node; /* NULL for * and DEFAULT */
    const char *name;            /* of a result column, or of a column of an INSERT */
    bool descending, nulls_first;
    const struct sql_node *star_of; /* the t of t.* */
    struct slice star_text;         /* where a * is in the statement; empty if it is implied */
    struct slice name_text; /* an item with a subquery and no alias, which is named by its text */
};

struct dml_terms {
    uint32_t count;
    struct dml_term *list;
};

struct dml_order {
    struct dml_terms by;
    uint64_t offset, limit;
};

enum dml_source {
    DML_FROM_TABLE,
    DML_FROM_SUBQUERY, /* the rows of all inputs, as by UNION ALL */
    /* Of two inputs, which are subqueries or joins without clauses of their own. */
    DML_INNER_JOIN,
    DML_LEFT_JOIN,
    DML_RIGHT_JOIN
};

struct dml_select {
    enum dml_source source;
    uint32_t table;                 /* index in the statement's tables, or DML_NO_TABLE */
    const char *partitions;         /* comma-separated; NULL for all */
    const struct sql_node *tablets; /* its arguments are their ids; NULL for all */
    const char *alias, *db; /* what may qualify the columns of a table or subquery; may be NULL */
    struct slice
        db_text; /* what precedes the table's own name, if it may be replaced; may be empty */
    const struct dml_table_name *view; /* if it is the outermost select of one */
    uint32_t input_count;
    const struct dml_select **inputs; /* that of WITH is an input of every select that names it */
    struct dml_terms names;           /* new ones for a subquery's columns, or those of USING */
    const struct sql_node *on;        /* may be NULL */
    bool is_natural;

    bool distinct;
    struct dml_terms items, group_by;
    const struct sql_node *where, *having; /* may be NULL */
    struct dml_order order;
    struct dml_select *older;
};

struct dml_table_name {
    char db[NAME_BYTES];
    char table[NAME_BYTES];
    struct read_bound bound;
    bool may_be_view; /* it is read by a query, and not written */
    /* These two are set by dml_expand_view(). */
    const struct dml_select *view;
    const struct dml_table_name *read_by; /* the view that added it to the statement */
};

enum dml_insert_source { DML_INSERT_VALUES, DML_INSERT_QUERY, DML_INSERT_FILE };
enum dml_duplicates {
    DML_DUPLICATES_AS_TABLE,
    DML_DUPLICATES_REPLACE,
    DML_DUPLICATES_IGNORE,
    DML_DUPLICATES_UPDATE
};

/* INSERT, REPLACE, CREATE TABLE … SELECT and LOAD DATA. The statement's tables and selects are only those of its
 * query, if it has one. */
struct dml_insert {
    struct dml_table_name target;
    const char *partitions; /* comma-separated; NULL for all */
    bool overwrite;
    enum dml_insert_source source;
    enum dml_duplicates duplicates;
    struct dml_terms columns; /* empty for all; those of a file may be "@name" */
    struct dml_terms updated; /* by ON DUPLICATE KEY UPDATE, or with their nodes by a file's SET */
    struct sql_lexer values;  /* private; borrows the statement's text */

    bool creates, if_not_exists;
    /* The items of its list, as the text of nodes. A column has a name, which that text omits. */
    struct dml_terms definitions;
    const char *clauses; /* the text between the list and the query */

    struct slice file_name; /* terminated */
    struct infile_format format;
    bool has_free_names; /* Doris's SET (…), in which any name may stand for a field */
    struct dml_terms properties;
};

/* One in an expression. Running the statement sets the members after `select`; see subquery.c. */
struct dml_subquery {
    const struct dml_select *select;
    bool is_exists;
    struct sql_node *cast, *placeholder; /* its node, and that node's argument as parsed */
    struct sql_node *in, *operand;       /* of IN */
    struct sql_tree values;
};

struct dml_statement {
    enum dml_kind kind;
    struct sql_tree tree; /* owns all nodes and names */
    /* Without duplicates, so that all branches of a UNION read one version of a table. */
    uint32_t table_count;
    struct dml_table_name tables[DML_TABLES_MAX];
    struct dml_select *selects; /* the outermost one; that of an UPDATE or DELETE has no items */
    struct dml_select *newest_select; /* owns all, through `older` */
    uint32_t select_total;
    uint32_t subquery_count;
    struct dml_subquery *subqueries;

    struct dml_terms assignments; /* UPDATE; each has the name of its column */
    char label[LABEL_BYTES];      /* "" without WITH LABEL */
    struct dml_insert insert;
};

/* Close the statement even on failure. */
bool dml_parse(struct dml_context *ctx, struct slice text, struct dml_statement *statement);
/* Parses the rows of DML_INSERT_VALUES one by one, until `row` returns false. May be repeated. */
bool dml_insert_values(struct dml_context *ctx, const struct dml_statement *statement,
                       bool (*row)(void *data, const struct dml_terms *values), void *data);
void dml_statement_close(struct dml_statement *statement);

#endif
