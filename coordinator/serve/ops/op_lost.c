/* SPDX-License-Identifier: Apache-2.0 */
/* _declare_lost: one command for each tablet that has no healthy replica. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "coordinator/leader/replica/lost_plan.h"
#include "coordinator/serve/ops/op_call.h"

static char *key_text(const struct table *table, const uint8_t *key, uint32_t len)
{
    char text[ROW_KEY_TEXT_MAX];

    return row_key_print_first(schema_stored_type(&table->schema, 0), slice_of(key, len), text)
               ? tg_must_strdup(text)
               : NULL;
}

static struct lost_tablet describe_loss(const struct tablet *tablet,
                                        const struct command_lost *command)
{
    const struct key_range *keys = &command->salvage.damage.keys;

    return (struct lost_tablet){.tablet = tablet->id,
                                .kept = command->kept,
                                .down = command->down,
                                .last = tablet_last_touched(tablet),
                                .survivor = command->salvage.survivor,
                                .damage = command->salvage.damage,
                                .first_key = key_text(tablet->table, keys->from, keys->from_len),
                                .last_key = key_text(tablet->table, keys->to, keys->to_len)};
}

/* Tables in the recycle bin may share their names, so only a tablet's id selects one of them. */
static const struct table *find_table(const struct catalog *catalog,
                                      const struct msg_declare_lost *message)
{
    const struct tablet *tablet = catalog_tablet(catalog, message->tablet);
    const struct database *db = catalog_database(catalog, message->db);

    if (tablet != NULL && tablet->table->in_recycle_bin &&
        strcmp(tablet->table->name, message->table) == 0 &&
        strcmp(catalog_stored_database(catalog, tablet->table->db)->name, message->db) == 0)
        return tablet->table;
    return db != NULL ? catalog_table(db, message->table) : NULL;
}

/* A replica counts as healthy while its participant is down, until a rejoin shows that it is gone. */
#define IF_DISK_IS_LOST                                                        \
    "; if that replica is on a lost disk, replace its participant first; see " \
    "docs/operate/runbook.md#lost-data"

/* Fills the reply with the tablets that have no healthy replica and the version each can keep. */
static int find_lost(struct op_call *call, const struct msg_declare_lost *message,
                     struct tg_errmsg *msg)
{
    struct msg_declare_lost_reply *reply = &call->lost;
    const struct table *table = find_table(&op_state(call)->catalog, message);
    int err = 0;

    if (table == NULL)
        return tg_fail(
            msg, CAUSE_UNKNOWN_TABLE,
            "table not found, tableName=%s; if it is in the recycle bin, name one of its "
            "tablets",
            message->table);
    reply->tablets = tg_must_calloc(table->tablet_count, sizeof *reply->tablets);
    for (uint32_t i = 0; err == 0 && i < table->tablet_count; i++) {
        const struct tablet *tablet = table->tablets[i];

        if ((message->tablet != 0 && message->tablet != tablet->id) || tablet_healthy(tablet) != 0)
            continue;
        struct command_lost command;
        err = lost_plan(op_state(call), call->context.repairs, call->context.publisher, tablet,
                        message->force, &command, msg);
        reply->tablets[reply->count++] = describe_loss(tablet, &command);
    }
    if (reply->count > 0)
        return err;
    if (message->tablet != 0)
        return tg_fail(msg, TG_REFUSED,
                       "tablet %" PRIu64
                       " has a healthy replica or does not belong to table %s" IF_DISK_IS_LOST,
                       message->tablet, table->name);
    return tg_fail(msg, TG_REFUSED,
                   "table %s has no lost data: every tablet has a healthy replica" IF_DISK_IS_LOST,
                   table->name);
}

/* Records the outcome for the previous tablet and proposes the next. */
static int declare_next(struct op_call *call, struct tg_errmsg *msg)
{
    struct msg_declare_lost_reply *reply = &call->lost;

    (void)msg;
    if (call->lost_proposed > 0 && !call->applied->repeated) {
        struct lost_tablet *last = &reply->tablets[call->lost_proposed - 1];
        last->lost = true;
        log_warn("repair", "declared_lost tablet=%lu kept=%lu changes=%lu bulk=%lu-%lu",
                 last->tablet, last->kept, last->damage.changes, last->damage.bulk,
                 last->damage.bulk_last);
        if (last->damage.has_keys)
            log_warn("repair", "declared_lost_keys tablet=%lu first=%s last=%s", last->tablet,
                     log_quote(last->first_key != NULL ? last->first_key : ""),
                     log_quote(last->last_key != NULL ? last->last_key : ""));
    }
    if (call->lost_proposed == reply->count) {
        op_respond_record(call, msg_declare_lost_reply_record, reply);
        return 0;
    }
    const struct lost_tablet *next = &reply->tablets[call->lost_proposed++];
    struct command command = {.type = COMMAND_DECLARE_LOST,
                              .lost = {.tablet = next->tablet,
                                       .kept = next->kept,
                                       .down = next->down,
                                       .salvage = {next->survivor, next->damage}}};
    snprintf(call->note.detail, sizeof call->note.detail,
             "tablet=%" PRIu64 " kept_version=%" PRIu64, next->tablet, next->kept);
    op_propose(call, &command, declare_next);
    return 0;
}

void op_declare_lost(const struct op_context *context, const struct msg_declare_lost *message,
                     op_done *done, void *data)
{
    struct op_call *call = op_open(context, done, data);
    struct tg_errmsg msg = {0};
    char object[AUDIT_OBJECT_BYTES];

    snprintf(object, sizeof object, "%s.%s", message->db, message->table);
    op_begin_rpc(call, &message->requester);
    audit_note_init(&call->note, "declare_lost", call->client, object, "");
    int err = context->repairs != NULL ? find_lost(call, message, &msg) : TG_UNSUPPORTED;
    if (err != 0 || (err = declare_next(call, &msg)) != 0)
        op_fail(call, err, &msg);
}
