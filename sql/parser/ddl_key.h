/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the key of a new table, and stores its columns first. Pure. */
#ifndef TG_SQL_PARSER_DDL_KEY_H
#define TG_SQL_PARSER_DDL_KEY_H

#include "sql/parser/statement.h"

/* Indexes of columns, in the order of the key. */
struct ddl_key {
    uint32_t count;
    uint32_t columns[COLUMNS_MAX];
};

/* For a table without a key clause. Doris uses up to three leading columns. If the first cannot be a key,
 * this takes the first that can, or else a hidden one. Returns 0, TG_INVALID or an error of
 * schema_add_column. */
int ddl_key_choose(struct statement *stmt, struct ddl_key *key, struct tg_errmsg *msg);
/* Appends the hidden column, and makes it the key. Fails like ddl_key_choose. */
int ddl_key_hide(struct statement *stmt, struct ddl_key *key, struct tg_errmsg *msg);
/* Marks the columns and moves them to the front of stmt->schema, which remembers where they were declared.
 * The columns of the distribution and the partitions follow. */
void ddl_key_apply(struct statement *stmt, const struct ddl_key *key);

#endif
