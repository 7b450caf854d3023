/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the columns that names refer to. Private to this module. */
#ifndef TG_SQL_SELECT_NAMES_H
#define TG_SQL_SELECT_NAMES_H

#include "sql/select/select.h"

/* The column of the select's source that the node is, or -1. An ambiguous name is an error. */
int names_find(struct sql_context *ctx, const struct sql_select *select,
               const struct sql_source_table *table, const struct sql_node *node);
bool names_is_ambiguous(const struct sql_source_table *table, const struct sql_node *node);
/* For n = 0..column_count-1, returns the columns of * or t.* in order, and -1 for the others. */
int names_star_column(const struct sql_select *select, const struct sql_source_table *table,
                      const struct sql_term *star, uint32_t n);
/* A node for which names_find() returns the column. */
struct sql_node *names_node(struct sql_builder *b, const struct sql_source_table *table,
                            uint32_t column);

#endif
