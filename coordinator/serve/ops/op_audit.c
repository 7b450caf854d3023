/* SPDX-License-Identifier: Apache-2.0 */
/* _audit: the events of the audit trail, newest first. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "coordinator/leader/archive/timeline_scan.h"
#include "coordinator/serve/ops/op_call.h"

enum {
    AUDIT_SCAN_MS = 3000, /* a longer search responds with what it has, and a cursor */
    AUDIT_DATA_MAX = QUERY_DATA_MAX / 4 /* rows grow when they are printed as JSON */
};

struct listing {
    struct op_call *call;
    struct audit_note wanted; /* its object, spelled as in events */
    uint64_t count;
    struct result result;
    struct timeline_scan scan;
};

/* A database includes its tables. */
static bool is_within(const char *object, const char *wanted)
{
    const size_t len = strlen(wanted);

    return len == 0 ||
           (strncmp(object, wanted, len) == 0 && (object[len] == '\0' || object[len] == '.'));
}

static bool concerns(const struct audit_note *note, const char *wanted)
{
    static const char on_all_tables[] =
        "drop_db rename_db recover_database purge_database purge_all cluster_restore";
    const char *on = strstr(note->detail, " ON "); /* see grant_describe */
    char scope[AUDIT_OBJECT_BYTES];

    if (is_within(note->object, wanted))
        return true;
    if (wanted[strcspn(wanted, ":")] == ':' &&
        ascii_list_has("user participant coordinator", ' ', slice_of(wanted, strcspn(wanted, ":"))))
        return false;
    if (ascii_list_has(on_all_tables, ' ', slice_str(note->action)))
        return is_within(wanted, note->object);
    if (on == NULL || !ascii_list_has("grant revoke", ' ', slice_str(note->action)))
        return false;
    ascii_copy(scope, sizeof scope, slice_str(on + strlen(" ON ")));
    char *last = strrchr(scope, '.');
    if (last != NULL && strcmp(last, ".*") == 0)
        *last = '\0';
    return strcmp(scope, "*") == 0 || is_within(scope, wanted) || is_within(wanted, scope);
}

/* Leaves out NextCursor, which is known only with the next row or at the end. */
static bool add_event(void *data, const struct instant *event)
{
    struct listing *listing = data;
    const struct op_call *call = listing->call;
    struct result *out = &listing->result;
    const struct op_value *user = op_call_arg(call, "by");

    if ((user->given && strcmp(user->text, event->user) != 0) ||
        !concerns(&event->note, listing->wanted.object))
        return true;
    if (listing->count == op_call_arg(call, "limit")->number || out->bytes.len > AUDIT_DATA_MAX)
        return false;
    if (listing->count++ > 0)
        result_null(out);
    result_time(out, event->completed_us);
    result_text(out, event->user);
    result_text(out, event->note.client);
    result_text(out, event->note.action);
    result_text(out, event->note.object);
    result_text(out, event->note.detail);
    return true;
}

static void on_scanned(void *data, int err, const char *error)
{
    struct listing *listing = data;
    struct tg_errmsg msg;

    if (err != 0) {
        op_fail(listing->call, err, TG_ERRMSG(error));
    } else if (listing->scan.to_us != 0 &&
               op_check_truncation(listing->call, listing->count, "SINCE", &msg) != 0) {
        op_fail(listing->call, TG_TOO_LARGE, &msg);
    } else if (listing->count == 0 && listing->scan.to_us != 0) {
        /* No row could carry the cursor, and an empty result would claim that nothing matches. */
        tg_fail(&msg, TG_LIMIT,
                "the search found no event within its time limit; continue it with cursor %" PRIu64,
                listing->scan.to_us);
        op_fail(listing->call, TG_LIMIT, &msg);
    } else {
        if (listing->count > 0)
            result_uint_or_null(&listing->result, listing->scan.to_us);
        op_respond_result(listing->call, &listing->result);
    }
    buf_close(&listing->result.bytes);
    free(listing);
}

int op_audit(struct op_call *call, struct tg_errmsg *msg)
{
    struct listing *listing = tg_must_calloc(1, sizeof *listing);

    (void)msg;
    listing->call = call;
    audit_note_init(&listing->wanted, "", "", op_call_arg(call, "object")->text, "");
    listing->scan = (struct timeline_scan){
        .timeline = TIMELINE_AUDIT,
        .from_us = MAX(op_call_arg(call, "from")->number, op_state(call)->timeline.expired_us + 1),
        .to_us = MIN(op_call_arg(call, "to")->number, op_call_arg(call, "cursor")->number),
        .archive = call->context.archive,
        .clock = call->context.clock,
        .deadline_ms = op_now_ms(call) + AUDIT_SCAN_MS,
        .visit = add_event,
        .done = on_scanned,
        .data = listing};
    op_begin_result(call, &listing->result);
    timeline_scan_start(&listing->scan, &op_state(call)->timeline);
    return 0;
}
