/* SPDX-License-Identifier: Apache-2.0 */
/* The names of a column's type, for the different readers of the catalog (docs/reference/mysql.md). */
#ifndef TG_COORDINATOR_SERVE_OPS_COLUMN_TEXT_H
#define TG_COORDINATOR_SERVE_OPS_COLUMN_TEXT_H

#include "common/catalog/schema.h"

enum type_form {
    TYPE_AS_DECLARED,  /* as Doris prints it, and CREATE TABLE accepts it */
    TYPE_AS_DATA_TYPE, /* this and the next: columns of information_schema, with Doris's values */
    TYPE_AS_COLUMN_TYPE,
    TYPE_AS_RESULT,  /* the MySQL type that a result has */
    TYPE_AS_MARIADB, /* a MariaDB type that holds all its values unchanged */
    TYPE_FORMS
};

/* Appends the name, in lower case. A mysql_type replaces all forms but TYPE_AS_MARIADB. */
void column_text_type(const struct schema_column *column, enum type_form form, struct buf *out);

/* Whether a key has one row, so that MySQL clients see it as the PRIMARY KEY. */
static inline bool has_primary_key(const struct schema *schema)
{
    return schema->key_model != KEY_DUPLICATE;
}

#endif
