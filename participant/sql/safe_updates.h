/* SPDX-License-Identifier: Apache-2.0 */
/* MySQL's sql_safe_updates, which GUIs turn on to prevent accidents. */
#ifndef TG_PARTICIPANT_SQL_SAFE_UPDATES_H
#define TG_PARTICIPANT_SQL_SAFE_UPDATES_H

#include "common/catalog/schema.h"
#include "sql/select/statement.h"

/* If the session has it on, fails an UPDATE or DELETE that has neither a condition on a key column
 * nor a LIMIT, and returns false. */
bool safe_updates_check(struct sql_context *ctx, const struct sql_statement *statement,
                        const struct schema *schema);

#endif
