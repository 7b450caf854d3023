/* SPDX-License-Identifier: Apache-2.0 */
/* Makes and logs the notes of the audit trail. */
#include "coordinator/machine/state/audit_note.h"

#include <ctype.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/utf8.h"

RECORD_DEFINE(audit_note, AUDIT_NOTE_FIELDS, );

/* A line break or an escape sequence would let a user forge the lines of other events. */
static void copy_printable(char *out, size_t size, const char *text)
{
    size_t at = 0;

    for (size_t left = strlen(text), len; left > 0; text += len, left -= len) {
        const uint8_t *bytes = (const uint8_t *)text;

        len = utf8_char_len(text, left);
        const bool is_printable = len > 0 && bytes[0] >= ' ' && bytes[0] != 0x7F &&
                                  (bytes[0] != 0xC2 || bytes[1] >= 0xA0);
        const size_t size_out = is_printable ? len : 1;
        if (at + size_out >= size)
            break;
        memcpy(out + at, is_printable ? text : "?", size_out);
        at += size_out;
        len += len == 0;
    }
    out[at] = '\0';
}

void audit_note_init(struct audit_note *note, const char *action, const char *client,
                     const char *object, const char *detail)
{
    memset(note, 0, sizeof *note);
    copy_printable(note->action, sizeof note->action, action);
    copy_printable(note->client, sizeof note->client, client);
    copy_printable(note->object, sizeof note->object, object);
    copy_printable(note->detail, sizeof note->detail, detail);
    for (char *c = note->action; *c != '\0'; c++)
        *c = (char)tolower((unsigned char)*c);
}

void audit_note_log(const struct audit_note *note, const char *user, int err)
{
    const bool is_refused = err != 0 && err != TG_UNKNOWN_OUTCOME;

    log_write(err == 0 ? LOG_INFO : LOG_WARN, "audit",
              "%s action=%s user=%s address=%s object=%s detail=%s%s%s",
              err == 0     ? "changed"
              : is_refused ? "refused"
                           : "outcome_unknown",
              note->action, log_quote(user), note->client, log_quote(note->object),
              log_quote(note->detail), is_refused ? " error=" : "",
              is_refused ? tg_err_name(err) : "");
}
