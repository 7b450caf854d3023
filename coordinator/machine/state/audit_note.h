/* SPDX-License-Identifier: Apache-2.0 */
/* What the audit trail says about a change, besides its user and its time. */
#ifndef TG_COORDINATOR_MACHINE_STATE_AUDIT_NOTE_H
#define TG_COORDINATOR_MACHINE_STATE_AUDIT_NOTE_H

#include "common/proto/msg_query.h"

enum { AUDIT_ACTION_BYTES = 32, AUDIT_OBJECT_BYTES = 2 * NAME_BYTES, AUDIT_DETAIL_BYTES = 1024 };

/* No member has a secret or a control character. The note is absent if `action` is "". */
#define AUDIT_NOTE_FIELDS(F)                                                                 \
    F(CHARS(AUDIT_ACTION_BYTES), action) /* the operation or the command, in lower case */   \
    F(CHARS(CLIENT_ADDRESS_BYTES), client)                                                   \
    F(CHARS(AUDIT_OBJECT_BYTES), object) /* "db", "db.table", "kind:name", or "" for none */ \
    F(CHARS(AUDIT_DETAIL_BYTES), detail) /* the statement or the parameters; may be cut short */
RECORD_DECLARE(audit_note, AUDIT_NOTE_FIELDS);

static inline bool audit_note_is_set(const struct audit_note *note)
{
    return note->action[0] != '\0';
}

/* Fills in a note, truncating arguments that are too long. */
void audit_note_init(struct audit_note *note, const char *action, const char *client,
                     const char *object, const char *detail);
/* Writes one line to the log. `err` is 0 if the change was made, TG_UNKNOWN_OUTCOME, or why it was
 * not. */
void audit_note_log(const struct audit_note *note, const char *user, int err);

#endif
