/* SPDX-License-Identifier: Apache-2.0 */
/* The holds of a backup, and the ids of a cluster that restores one. */
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/state/backup_holds.h"

static uint64_t hold_expiry(const struct state *state)
{
    return state->elapsed_ms + (uint64_t)BACKUP_HOLD_TTL_S * 1000;
}

/* A table without room is left out. The backup misses it only if its version expires too early. */
int apply_backup_hold(struct state *state, const struct command_backup_hold *command,
                      struct apply_result *result)
{
    struct hold hold = {
        .ttl_s = BACKUP_HOLD_TTL_S, .expires_ms = hold_expiry(state), .for_backup = true};

    (void)result;
    memcpy(hold.name, command->name, sizeof hold.name);
    memcpy(hold.user, state->acting_user, sizeof hold.user);
    for (struct table *table = state->catalog.tables; table != NULL; table = table->hh.next) {
        struct table_retention *retention = &table->retention;

        if (!backup_hold_is_due(state, table, command->db, hold.name, hold.user))
            continue;
        hold.version = table->visible;
        retention->holds =
            tg_must_reallocarray(retention->holds, retention->hold_count + 1, sizeof hold);
        retention->holds[retention->hold_count++] = hold;
    }
    return 0;
}

static void keep_until(struct recycled *recycled, uint64_t expires_ms)
{
    if (is_recycled(recycled))
        recycled->expires_ms = MAX(recycled->expires_ms, expires_ms);
}

static bool may_keep(const struct state *state, const struct recycled *recycled)
{
    return !is_recycled(recycled) ||
           state->timestamp_us <
               recycled->dropped_us + BACKUP_DROPPED_RENEW_S * UINT64_C(1000000) ||
           users_allow(&state->users, state->acting_user, PRIV_ADMIN, "", "");
}

int apply_backup_renew(struct state *state, const struct command_backup_hold *command,
                       struct apply_result *result)
{
    (void)result;
    for (struct table *table = state->catalog.tables; table != NULL; table = table->hh.next) {
        struct table_retention *retention = &table->retention;
        struct hold *hold = backup_hold_find(table, command->name, state->acting_user);

        if (hold == NULL)
            continue;
        struct database *db = catalog_stored_database(&state->catalog, table->db);
        if (table->id < command->first_table || !may_keep(state, &table->recycled) ||
            !may_keep(state, &db->recycled) ||
            !users_allow(&state->users, hold->user, PRIV_SELECT, db->name, "")) {
            retention->hold_count--;
            memmove(hold, hold + 1,
                    (size_t)(retention->holds + retention->hold_count - hold) * sizeof *hold);
            continue;
        }
        hold->expires_ms = hold_expiry(state);
        keep_until(&table->recycled, hold->expires_ms);
        keep_until(&db->recycled, hold->expires_ms);
    }
    return 0;
}

/* The margin is what the other cluster may use after its backup: for transactions, 2,000 a second
 * for 8 years. Skipping ends at half of what JSON clients read exactly, and of SYSTEM_DB_ID. */
static const struct id_space {
    uint64_t margin, end;
} TXN_IDS = {UINT64_C(1) << 39, UINT64_C(1) << 52},
  OBJECT_IDS = {UINT64_C(1) << 34, SYSTEM_DB_ID / 2};

/* A counter that is past the margin stays, so repeated restores use up no ids. The random part
 * separates clusters that restore one backup. It is a share of the remaining ids, which lasts for
 * about 500 generations of clusters. */
static uint64_t skip(uint64_t own, uint64_t theirs, struct id_space space, uint64_t random)
{
    const uint64_t least = theirs + space.margin;

    return own >= least ? own : least + random % ((space.end - least) / 64 + 1);
}

int apply_skip_ids(struct state *state, const struct command_skip_ids *command,
                   struct apply_result *result)
{
    uint64_t *counters[] = {&state->next_db, &state->next_table, &state->next_partition,
                            &state->next_tablet};

    if (command->next_txn > TXN_IDS.end - TXN_IDS.margin ||
        command->next_object > OBJECT_IDS.end - OBJECT_IDS.margin)
        return tg_fail(&result->msg, TG_INVALID,
                       "no ids are left above those of the backup; load its files into new tables");
    for (size_t i = 0; i < sizeof counters / sizeof counters[0]; i++)
        *counters[i] = skip(*counters[i], command->next_object, OBJECT_IDS, command->random);
    const txn_id next = skip(state->next_txn, command->next_txn, TXN_IDS, command->random);
    if (next > state->next_txn)
        id_skips_add(&state->txn_skips, (struct id_skip){state->next_txn, next});
    state->next_txn = next;
    return 0;
}
