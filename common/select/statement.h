/* SPDX-License-Identifier: Apache-2.0 */
/* Parses SELECT, INSERT and DELETE (docs/guide/sql.md). Variables are replaced by their values and
 * qualifiers are checked, so later steps see plain expressions. */
#ifndef TG_COMMON_SELECT_STATEMENT_H
#define TG_COMMON_SELECT_STATEMENT_H

#include "common/proto/msg_read.h"
#include "common/select/context.h"

enum { DML_TABLES_MAX = 64, DML_SELECTS_MAX = 4096, DML_NO_TABLE = DML_TABLES_MAX };
#define DML_NO_LIMIT UINT64_MAX

enum dml_kind { DML_NONE, DML_SELECT, DML_INSERT, DML_DELETE };

struct dml_term {
    const struct sql_node *node; /* NULL for * and DEFAULT */
    const char *name;            /* of a result column, or of a column of an INSERT */
    bool descending, nulls_first;
};

struct dml_terms {
    uint32_t count;
    struct dml_term *list;
};

struct dml_order {
    struct dml_terms by;
    uint64_t offset, limit;
};

struct dml_select {
    uint32_t table;         /* index in the statement's tables, or DML_NO_TABLE */
    const char *partitions; /* comma-separated; NULL for all */
    bool distinct;
    struct dml_terms items, group_by;
    const struct sql_node *where, *having; /* may be NULL */
    struct dml_order order;
};

struct dml_table_name {
    char db[NAME_BYTES];
    char table[NAME_BYTES];
    struct read_bound bound;
};

struct dml_statement {
    enum dml_kind kind;
    struct sql_tree tree; /* owns all nodes and names */
    /* Without duplicates, so that all branches of a UNION read one version of a table. */
    uint32_t table_count;
    struct dml_table_name tables[DML_TABLES_MAX];
    /* INSERT and DELETE have one, without items. */
    uint32_t select_count;
    struct dml_select *selects;
    /* If it has an item, a SELECT * over the rows of all `selects`. */
    struct dml_select outer;

    char label[LABEL_BYTES];  /* "" without WITH LABEL */
    struct dml_terms columns; /* INSERT; empty for all */
    struct dml_terms values;  /* row after row */
    uint32_t row_width;
};

/* Close the statement even on failure. */
bool dml_parse(struct dml_context *ctx, struct slice text, struct dml_statement *statement);
void dml_statement_close(struct dml_statement *statement);

#endif
