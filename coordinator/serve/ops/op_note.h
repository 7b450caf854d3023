/* SPDX-License-Identifier: Apache-2.0 */
/* Describes a user's request for the audit trail, without its secrets. Pure functions. */
#ifndef TG_COORDINATOR_SERVE_OPS_OP_NOTE_H
#define TG_COORDINATOR_SERVE_OPS_OP_NOTE_H

#include "common/operation/operation.h"
#include "coordinator/machine/state/audit_note.h"
#include "sql/parser/statement.h"

/* Whether the operation asks for an audited change: it has a route that is not GET, and is no dry run. */
bool note_is_change(const struct op_args *args);

/* `db` and `table` are those that the request names, or "". */
void note_operation(struct audit_note *note, const char *client, const char *db, const char *table,
                    const struct op_args *args);
/* `stmt` was parsed from `text`. If that was only in part, the note has just the first words.
 * `job` is the valid job that the statement has created or altered, or NULL. */
void note_statement(struct audit_note *note, const char *action, const char *client, const char *db,
                    const struct statement *stmt, const struct job *job, struct slice text);

#endif
