/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the copies of precommitted rowsets, and names their transactions. */
#include "coordinator/machine/state/precommit.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/check.h"

const struct txn_load_tablet *precommit_find_lost(const struct txn *txn)
{
    for (uint32_t i = 0; i < txn->load_count; i++)
        for (uint32_t j = 0; j < txn->loads[i].tablet_count; j++)
            if (txn->loads[i].tablets[j].sealed == 0)
                return &txn->loads[i].tablets[j];
    return NULL;
}

struct precommit_phrases precommit_phrases_of(const struct catalog *catalog, const struct txn *txn)
{
    const struct database *database = catalog_stored_database(catalog, txn->db);
    const char *db = database != NULL ? database->name : "";
    struct precommit_phrases phrases;

    snprintf(phrases.name, sizeof phrases.name, "transaction [%" PRIu64 "] (database %s, label %s)",
             txn->id, db, txn->label);
    snprintf(phrases.abort, sizeof phrases.abort, "`tidegate txn abort --db %s --txn %" PRIu64 "`",
             db, txn->id);
    return phrases;
}

void precommit_explain_wait(const struct catalog *catalog, const struct txn *txn,
                            struct tg_errmsg *msg)
{
    const struct precommit_phrases phrases = precommit_phrases_of(catalog, txn);

    tg_fail(msg, TG_BUSY, "%s %s; %s ends the wait, but loses its rows", phrases.name,
            txn->state == TXN_PRECOMMITTED
                ? "is precommitted, and its rows are not on enough replicas yet; copying them "
                  "needs the participants to be running and to have space"
                : "began before the change, and is still open",
            phrases.abort);
}

static void adjust(uint32_t *count, bool adds)
{
    TG_CHECK(adds || *count > 0);
    *count = adds ? *count + 1 : *count - 1;
}

static void adjust_all(struct catalog *catalog, const struct txn *txn, bool adds)
{
    for (uint32_t i = 0; txn->state == TXN_PRECOMMITTED && i < txn->load_count; i++) {
        for (uint32_t j = 0; j < txn->loads[i].tablet_count; j++) {
            const struct txn_load_tablet *part = &txn->loads[i].tablets[j];
            struct tablet *tablet = catalog_tablet(catalog, part->tablet);

            adjust(&tablet->precommitted, adds);
            for (unsigned slots = part->sealed & tablet_all(tablet); slots != 0; slots &= slots - 1)
                adjust(&tablet->replicas[__builtin_ctz(slots)].precommitted, adds);
        }
    }
}

void precommit_count(struct catalog *catalog, const struct txn *txn)
{
    adjust_all(catalog, txn, true);
}

void precommit_uncount(struct catalog *catalog, const struct txn *txn)
{
    adjust_all(catalog, txn, false);
}

void precommit_set_sealed(const struct txn *txn, struct txn_load_tablet *part,
                          struct tablet *tablet, unsigned slot, bool is_sealed)
{
    TG_CHECK(part->tablet == tablet->id && tablet->replicas[slot].node != 0);
    if (((part->sealed >> slot & 1) != 0) == is_sealed)
        return;
    part->sealed ^= (uint8_t)(1u << slot);
    if (txn->state == TXN_PRECOMMITTED)
        adjust(&tablet->replicas[slot].precommitted, is_sealed);
}
