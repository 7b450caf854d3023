/* SPDX-License-Identifier: Apache-2.0 */
/* A bounded list in order of time. */
#include "coordinator/machine/state/expired_precommits.h"

#include <string.h>

#include "common/base/check.h"

RECORD_DEFINE(expired_precommit, EXPIRED_PRECOMMIT_FIELDS, );
RECORD_DEFINE(expired_precommits, EXPIRED_PRECOMMITS_FIELDS, );

uint64_t expired_precommits_count(const struct expired_precommits *all, uint64_t now_ms)
{
    uint64_t count = expiry_is_reported(all->unlisted_ms, now_ms) ? all->unlisted : 0;

    for (uint32_t i = 0; i < all->count; i++)
        count += expiry_is_reported(all->list[i].expired_ms, now_ms);
    return count;
}

static void remove_at(struct expired_precommits *all, uint32_t at)
{
    all->count--;
    memmove(all->list + at, all->list + at + 1, (all->count - at) * sizeof *all->list);
}

void expired_precommits_add(struct expired_precommits *all, const struct expired_precommit *entry)
{
    if (!expiry_is_reported(all->unlisted_ms, entry->expired_ms))
        all->unlisted = all->unlisted_ms = 0;
    while (all->count > 0 && !expiry_is_reported(all->list[0].expired_ms, entry->expired_ms))
        remove_at(all, 0);
    if (all->count == EXPIRED_PRECOMMITS_MAX) {
        all->unlisted++;
        all->unlisted_ms = all->list[0].expired_ms;
        remove_at(all, 0);
    }
    all->list = tg_must_reallocarray(all->list, all->count + 1, sizeof *entry);
    all->list[all->count++] = *entry;
}

bool expired_precommits_remove(struct expired_precommits *all, txn_id txn)
{
    for (uint32_t i = 0; i < all->count; i++) {
        if (all->list[i].txn == txn) {
            remove_at(all, i);
            return true;
        }
    }
    return false;
}
