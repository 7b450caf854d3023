/* SPDX-License-Identifier: Apache-2.0 */
/* Executes a SELECT: column batches in, column batches out. Performs no I/O. */
#ifndef TG_COMMON_SELECT_SELECT_H
#define TG_COMMON_SELECT_SELECT_H

#include "common/select/statement.h"

struct dml_column {
    const char *name;
    struct column_type type;
    const struct type_node *tree; /* of a nested column of a table, from its schema; else NULL */
    uint8_t mysql_int;            /* enum mysql_int of msg_sql.h */
    const struct schema_column *declared; /* for expr_declare; may be NULL */
};

struct dml_scan {
    const struct dml_select
        *select;             /* the table must apply its `where`, `partitions` and `tablets` */
    uint32_t column_count;   /* may be 0 */
    const uint32_t *columns; /* indexes of those that are needed */
    uint64_t limit;          /* rows that suffice, which may be 0, or DML_NO_LIMIT */
    bool combines_rows;      /* it groups or sorts them, or removes duplicates */
    bool
        any_order; /* of the rows gives the same result; threads may then take turns to call `rows` */
    /* `columns` is indexed like the table's. Returns false to end the scan. */
    bool (*rows)(void *data, const struct vector *columns, uint32_t count);
    void *data;
};

/* How a column of a join is named. */
struct dml_origin {
    const char *alias, *db; /* as in a dml_select */
    bool is_merged;         /* by USING into another column, so it needs a qualifier */
};

struct dml_table {
    uint32_t column_count;
    uint32_t hidden_count; /* the last columns, which * omits */
    const struct dml_column *columns;
    /* Reports errors with dml_fail(). If NULL, the rows are in `vectors`. */
    void (*scan)(void *data, const struct dml_scan *scan);
    void *data;
    const struct vector *vectors;
    uint32_t rows;
    /* A subquery or join. Its scan may return rows that do not match, and ignore the limit then. */
    bool is_derived;
    const struct dml_origin *origins; /* parallel to `columns`; NULL unless it is a join */
    const uint32_t *star;             /* of a join: the columns of *, in order */
};

/* Arguments are valid during the call. Errors are reported with dml_fail(). */
struct dml_output {
    /* Optional. Called once, after the whole statement is checked and before any table is read. */
    void (*columns)(void *data, const struct dml_column *columns, uint32_t count);
    /* Returns false to end the statement early. */
    bool (*rows)(void *data, const struct vector *columns, uint32_t rows);
    void *data;
};

/* Runs a SELECT on the table or other source that it names. After a failure, rows that were output are a
 * partial result and must not be presented as complete. */
bool dml_run_select(struct dml_context *ctx, const struct dml_select *select,
                    const struct dml_table *table, const struct dml_output *output);
/* The same for a subquery. Result columns that `outer` does not need may be NULL, of any type. */
bool dml_run_subquery(struct dml_context *ctx, const struct dml_select *select,
                      const struct dml_table *table, const struct dml_scan *outer,
                      const struct dml_output *output);

#endif
