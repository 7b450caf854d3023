/* SPDX-License-Identifier: Apache-2.0 */
/* Executes a SELECT: column batches in, column batches out. Performs no I/O. */
#ifndef TG_COMMON_SELECT_SELECT_H
#define TG_COMMON_SELECT_SELECT_H

#include "common/select/statement.h"

struct dml_column {
    const char *name;
    struct column_type type;
};

struct dml_scan {
    const struct dml_select *select; /* the table must apply its `where` and `partitions` */
    uint32_t column_count;           /* may be 0 */
    const uint32_t *columns;         /* indexes of those that are needed */
    uint64_t limit;                  /* rows that suffice, or DML_NO_LIMIT */
    bool combines_rows;              /* it groups or sorts them, or removes duplicates */
    bool
        any_order; /* of the rows gives the same result; threads may then take turns to call `rows` */
    /* `columns` is indexed like the table's. Returns false to end the scan. */
    bool (*rows)(void *data, const struct vector *columns, uint32_t count);
    void *data;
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
};

/* Arguments are valid during the call. Errors are reported with dml_fail(). */
struct dml_output {
    /* Optional. Called once, after the whole statement is checked and before any table is read. */
    void (*columns)(void *data, const struct dml_column *columns, uint32_t count);
    /* Returns false to end the statement early. */
    bool (*rows)(void *data, const struct vector *columns, uint32_t rows);
    void *data;
};

/* `tables` is parallel to the statement's. After a failure, rows that were output are a partial
 * result and must not be presented as complete. */
bool dml_run_query(struct dml_context *ctx, const struct dml_statement *statement,
                   const struct dml_table *tables, const struct dml_output *output);
/* The same for a single SELECT. */
bool dml_run_select(struct dml_context *ctx, const struct dml_select *select,
                    const struct dml_table *table, const struct dml_output *output);

#endif
