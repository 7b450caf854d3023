/* SPDX-License-Identifier: Apache-2.0 */
/* SHOW CATALOG RECYCLE BIN, RECOVER and PURGE (docs/guide/restore.md). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/utf8.h"
#include "coordinator/machine/apply/recycle_bin.h"
#include "coordinator/machine/state/recycle_bin.h"
#include "coordinator/serve/ops/op_call.h"

/* ---- Listing ---- */

struct listing {
    const struct op_call *call;
    const char *name; /* "" for all */
    struct buf entries;
};

static void collect(void *data, const struct recycle_entry *entry)
{
    struct listing *listing = data;

    /* The partitions of a dropped table are in its size, and can be recovered only after it. */
    if ((entry->kind != RECYCLE_PARTITION || table_is_live(entry->table)) &&
        (listing->name[0] == '\0' || strcmp(listing->name, entry->name) == 0) &&
        recycle_entry_allows(op_state(listing->call), entry, listing->call->user))
        buf_append(&listing->entries, entry, sizeof *entry);
}

static int newest_first(const void *a, const void *b)
{
    const struct recycle_entry *x = a, *y = b;

    if (x->recycled->dropped_us != y->recycled->dropped_us)
        return x->recycled->dropped_us > y->recycled->dropped_us ? -1 : 1;
    return (x->id < y->id) - (x->id > y->id);
}

struct size {
    uint64_t tablets, bytes;
};

static void add_tablets(const struct replica_reports *reports, struct tablet *const *tablets,
                        uint32_t count, struct size *size)
{
    size->tablets += count;
    for (uint32_t i = 0; i < count; i++)
        for (unsigned slot = 0; slot < tablets[i]->replica_count; slot++) {
            const struct replica_report *report =
                replica_reports_find(reports, tablets[i]->id, tablets[i]->replicas[slot].node);

            size->bytes += report != NULL ? report->live_bytes + report->reclaimable_bytes : 0;
        }
}

static struct size size_of(const struct replica_reports *reports, const struct recycle_entry *entry)
{
    struct size size = {0};

    if (entry->kind == RECYCLE_PARTITION)
        add_tablets(reports, entry->table->tablets + entry->partition->first_tablet,
                    entry->partition->bucket_count, &size);
    else if (entry->kind == RECYCLE_TABLE)
        add_tablets(reports, entry->table->tablets, entry->table->tablet_count, &size);
    else
        for (const struct table *t = entry->database->tables; t != NULL; t = t->hh_name.next)
            add_tablets(reports, t->tablets, t->tablet_count, &size);
    return size;
}

static void list_entry(const struct op_call *call, const struct recycle_entry *entry,
                       uint64_t now_ms, struct result *out)
{
    static const char *const types[] = {[RECYCLE_DATABASE] = "Database",
                                        [RECYCLE_TABLE] = "Table",
                                        [RECYCLE_PARTITION] = "Partition"};
    const struct size size = size_of(&call->context.health->reports, entry);
    const uint64_t expires_ms = entry->recycled->expires_ms;

    result_text(out, types[entry->kind]);
    result_text(out, entry->name);
    result_uint(out, entry->id);
    result_uint(out, entry->database->id);
    result_uint_or_null(out, entry->table != NULL ? entry->table->id : 0);
    result_uint_or_null(out, entry->partition != NULL ? entry->id : 0);
    result_time(out, entry->recycled->dropped_us);
    result_uint(out, size.bytes);
    result_uint(out, size.tablets);
    result_text(out, entry->database->name);
    result_text(out, entry->table != NULL ? entry->table->name : NULL);
    result_text(out, entry->recycled->user);
    result_uint(out, expires_ms > now_ms ? (expires_ms - now_ms + 999) / 1000 : 0);
}

int op_list_recycle_bin(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    struct listing listing = {call, op_call_arg(call, "name")->text, BUF_INIT};
    const uint64_t now_ms = call->context.consensus->ops->elapsed_ms(call->context.consensus);
    const uint64_t limit = op_call_arg(call, "limit")->number;

    recycle_bin_each(&op_state(call)->catalog, collect, &listing);
    struct recycle_entry *entries = (void *)listing.entries.data;
    const int err = listing.entries.err;
    const size_t count = err == 0 ? listing.entries.len / sizeof *entries : 0;

    if (count > 0)
        qsort(entries, count, sizeof *entries, newest_first);
    for (size_t i = 0; i < count && i < limit; i++)
        list_entry(call, &entries[i], now_ms, out);
    buf_close(&listing.entries);
    if (count > limit)
        return op_check_truncation(call, limit, "WHERE NAME = 'name'", msg);
    return err != 0 ? tg_fail(msg, err, "%s", tg_strerror(err)) : 0;
}

/* ---- Recovering and purging ---- */

static int list_name(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    (void)msg;
    result_text(out, call->draft.name);
    return 0;
}

static int list_purged(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    (void)msg;
    result_text(out, call->draft.name);
    result_uint(out, call->applied->table);
    return 0;
}

static int finish_purge(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    call->list = list_purged;
    op_finish(call);
    return 0;
}

/* Gives a purge the id of its entry, for the audit trail. Errors are left to apply, which recognizes
 * a retry. */
static void resolve_id(struct op_call *call, struct command_recycled *command)
{
    struct recycle_entry entry;
    struct tg_errmsg msg;
    char id[24];

    if (command->id != 0 ||
        recycle_find(op_state(call), command, call->user, true, &entry, &msg) != 0)
        return;
    command->id = entry.id;
    snprintf(id, sizeof id, "%" PRIu64, entry.id);
    (void)op_args_put(&call->args, "id", id, &msg);
}

/* `partition` and `new_name` may be "". */
static int propose(struct op_call *call, enum command_type type, enum recycle_kind kind,
                   const char *partition, const char *new_name)
{
    struct command command = {
        .type = type,
        .recycled = {.key = call->key, .kind = kind, .id = op_call_arg(call, "id")->number}};
    const char *name = new_name[0] != '\0'         ? new_name
                       : kind == RECYCLE_PARTITION ? partition
                       : kind == RECYCLE_TABLE     ? call->table
                                                   : call->db;

    memcpy(command.recycled.db, call->db, sizeof call->db);
    memcpy(command.recycled.table, call->table, sizeof call->table);
    memcpy(command.recycled.partition, partition, strnlen(partition, NAME_BYTES - 1));
    memcpy(command.recycled.new_name, new_name, strnlen(new_name, NAME_BYTES - 1));
    memcpy(call->draft.name, name, strnlen(name, NAME_BYTES - 1));
    call->list = list_name;
    if (type == COMMAND_RECYCLE_PURGE)
        resolve_id(call, &command.recycled);
    op_propose(call, &command, type == COMMAND_RECYCLE_PURGE ? finish_purge : NULL);
    return 0;
}

static int recover(struct op_call *call, enum recycle_kind kind, const char *partition,
                   struct tg_errmsg *msg)
{
    const char *new_name = op_call_arg(call, "as")->text;
    const char *old_name = kind == RECYCLE_PARTITION ? partition
                           : kind == RECYCLE_TABLE   ? call->table
                                                     : call->db;
    const size_t db_len = strlen(call->db);

    if (strcmp(new_name, old_name) == 0)
        return propose(call, COMMAND_RECYCLE_RECOVER, kind, partition, new_name);
    if (kind == RECYCLE_TABLE && strncmp(new_name, call->db, db_len) == 0 &&
        new_name[db_len] == '.' && new_name[db_len + 1] != '\0')
        new_name += db_len + 1;
    if (strchr(new_name, '.') != NULL)
        return tg_fail(msg, TG_INVALID, "could not recover %s '%s' as '%s': %s",
                       recycle_kind_name(kind), old_name, new_name,
                       kind == RECYCLE_TABLE
                           ? "a table stays in its database; give a name without a dot"
                           : "give a name without a dot");
    if (strlen(new_name) >= NAME_BYTES)
        return tg_fail(msg, TG_INVALID, "the new name is longer than %d bytes", NAME_BYTES - 1);
    if (!utf8_valid(new_name, strlen(new_name)))
        return tg_fail(msg, TG_INVALID, "the new name is not valid UTF-8");
    if (kind == RECYCLE_DATABASE && statement_is_information_schema(new_name))
        return tg_fail(msg, TG_INVALID, "the name '%s' is reserved; use another", new_name);
    return propose(call, COMMAND_RECYCLE_RECOVER, kind, partition, new_name);
}

int op_recover_database(struct op_call *call, struct tg_errmsg *msg)
{
    return recover(call, RECYCLE_DATABASE, "", msg);
}

int op_recover_table(struct op_call *call, struct tg_errmsg *msg)
{
    return recover(call, RECYCLE_TABLE, "", msg);
}

int op_recover_partition(struct op_call *call, struct tg_errmsg *msg)
{
    return recover(call, RECYCLE_PARTITION, op_call_arg(call, "name")->text, msg);
}

int op_purge_database(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    return propose(call, COMMAND_RECYCLE_PURGE, RECYCLE_DATABASE, "", "");
}

int op_purge_table(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    return propose(call, COMMAND_RECYCLE_PURGE, RECYCLE_TABLE, "", "");
}

int op_purge_partition(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    return propose(call, COMMAND_RECYCLE_PURGE, RECYCLE_PARTITION, op_call_arg(call, "name")->text,
                   "");
}

int op_purge_all(struct op_call *call, struct tg_errmsg *msg)
{
    struct command command = {.type = COMMAND_RECYCLE_EXPIRE,
                              .recycle_expire = {.key = call->key, .all = true}};

    (void)msg;
    strcpy(call->draft.name, "recycle bin");
    call->list = list_name;
    op_propose(call, &command, NULL);
    return 0;
}
