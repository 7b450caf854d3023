/* SPDX-License-Identifier: Apache-2.0 */
/* The tables of information_schema: their columns, which are MariaDB's, and their constant rows. */
#ifndef TG_COORDINATOR_SERVE_OPS_INFORMATION_TABLES_H
#define TG_COORDINATOR_SERVE_OPS_INFORMATION_TABLES_H

#include "common/operation/result.h"
#include "coordinator/machine/state/views.h"

/* Where the rows come from. */
enum information_rows {
    ROWS_CONSTANT,
    ROWS_OF_DATABASES,
    ROWS_OF_TABLES,
    ROWS_OF_COLUMNS,
    ROWS_OF_INDEXES,
    ROWS_OF_KEYS,
    ROWS_OF_KEY_COLUMNS,
    ROWS_OF_PARTITIONS,
    ROWS_OF_VIEWS
};

struct information_table {
    const char *name;
    /* Separated by commas. '#' follows the name of a number. Those after a ';' are only for SHOW. */
    const char *columns;
    enum information_rows rows;
    const char *constants; /* each cell is followed by '|'; may be NULL */
};

/* Sorted by name, up to one without a name. */
extern const struct information_table information_tables[];

/* Ignores case. Returns NULL if there is none. for_show includes the tables that only SHOW reads. */
const struct information_table *information_table_find(const char *name, bool for_show);

struct information_columns {
    size_t count, visible_count;
    char names[RESULT_COLUMNS_MAX][NAME_BYTES];
    struct result_heading list[RESULT_COLUMNS_MAX]; /* points into `names` */
};
void information_columns_parse(const char *columns, struct information_columns *out);

/* Describes it as a table with the id 0, of which only the name and the schema are set. The caller closes
 * the schema. */
void information_table_describe(const struct information_table *source, struct table *out);
/* The same for a view, with its comment, which is borrowed. */
void information_describe_view(const struct view_def *view, struct table *out);

#endif
