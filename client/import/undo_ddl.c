/* SPDX-License-Identifier: Apache-2.0 */
/* The server decides whether an undo is safe; see _undo_ddl in docs/reference/http-api.md. */
#include "client/import/undo_ddl.h"

#include <inttypes.h>
#include <stdio.h>

/* Returns TG_REFUSED if the statement certainly stays in effect. */
static int request_undo(const struct destination *d, struct tg_errmsg *msg)
{
    struct buf target = BUF_INIT;
    const struct json_value *data;

    if (!d->is_aborted)
        return tg_fail(msg, TG_REFUSED, "no abort of the load was confirmed");
    if (d->was_preempted) /* the server learns of that attempt only when it begins */
        return tg_fail(msg, TG_REFUSED, "a later attempt with label %s may need the table",
                       d->label);
    client_target(&target, d->db, d->table, "_undo_ddl");
    buf_printf(&target, "?table_id=%" PRIu64 "&version=%" PRIu64 "&label=", d->ddl.table_id,
               d->ddl.version);
    client_url_encode(d->label, &target);
    const int err = client_call(d->client, "POST", buf_cstr(&target), &data, msg);
    buf_close(&target);
    return err;
}

static void report_undone(const struct destination *d, struct buf *report)
{
    if (d->ddl.kind == OWN_DDL_CREATE) {
        buf_printf(report, "Dropped the new table %s.%s again.", d->db, d->table);
        if (d->lacks_database)
            buf_printf(report, " The new database %s stays.", d->db);
        buf_append_u8(report, '\n');
        return;
    }
    const uint64_t restored = d->ddl.version - 1;

    buf_printf(report, "Undid the ALTER TABLE of %s.%s by restoring version %" PRIu64 ".\n", d->db,
               d->table, restored);
    if (restored > 0)
        buf_printf(report,
                   "warning: the loads up to version %" PRIu64 " can no longer be reverted; "
                   "tidegate restore still returns to a version before them\n",
                   restored);
}

static void report_kept(const struct destination *d, bool is_certain, const char *reason,
                        struct buf *report)
{
    if (d->ddl.kind == OWN_DDL_CREATE)
        buf_printf(report, "warning: the new table %s.%s %s, with the columns of this input: %s\n",
                   d->db, d->table, is_certain ? "stays" : "may stay", reason);
    else
        buf_printf(report, "warning: the new columns and types of table %s.%s %s: %s\n", d->db,
                   d->table, is_certain ? "stay" : "may stay", reason);
}

void undo_ddl(const struct destination *d, struct buf *report)
{
    struct tg_errmsg reason = {0};

    if (d->ddl.kind == OWN_DDL_NONE)
        return;
    const int err = request_undo(d, &reason);
    if (err == 0)
        report_undone(d, report);
    else
        report_kept(d, err == TG_REFUSED, reason.text, report);
}

int undo_ddl_watch(struct destination *d, uint64_t *since_us)
{
    struct buf target = BUF_INIT;
    const struct json_value *data;

    client_target(&target, d->db, d->table, "_timeline?limit=1");
    const int err = client_call(d->client, "GET", buf_cstr(&target), &data, &d->msg);
    buf_close(&target);
    if (err == 0)
        *since_us = client_json_uint(data, "closed_us");
    return err;
}

static bool note_restore(void *is_restored, const struct json_value *instant)
{
    (void)instant;
    *(bool *)is_restored = true;
    return true;
}

int undo_ddl_check_watch(struct destination *d, uint64_t since_us)
{
    char filter[64];
    bool is_restored = false;

    snprintf(filter, sizeof filter, "action=restore&from=%" PRIu64, since_us + 1);
    const int err = destination_visit_instants(d, filter, note_restore, &is_restored);
    if (err != 0 || !is_restored)
        return err;
    return tg_fail(&d->msg, TG_ALTERED,
                   "table %s.%s was restored meanwhile, so its columns may not hold the input; run "
                   "the same command again",
                   d->db, d->table);
}
