/* SPDX-License-Identifier: Apache-2.0 */
/* The list of load leases. */
#include "coordinator/machine/state/load_leases.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"

RECORD_DEFINE(load_lease, LOAD_LEASE_FIELDS, );
RECORD_DEFINE(load_leases, LOAD_LEASES_FIELDS, );

static int compare_with_range(const void *key, const void *element)
{
    const txn_id id = *(const txn_id *)key;
    const struct load_lease *lease = element;

    return id < lease->first_txn ? -1 : id - lease->first_txn >= lease->count;
}

static struct load_lease *find_open(const struct load_leases *leases, txn_id id)
{
    struct load_lease *lease = leases->count == 0 ? NULL
                                                  : bsearch(&id, leases->list, leases->count,
                                                            sizeof *lease, compare_with_range);

    if (lease == NULL)
        return NULL;
    const uint64_t i = id - lease->first_txn;
    return (lease->closed.bytes[i / 8] >> i % 8 & 1) == 0 ? lease : NULL;
}

const struct load_lease *load_leases_find_open(const struct load_leases *leases, txn_id id)
{
    return find_open(leases, id);
}

uint32_t load_leases_of_node(const struct load_leases *leases, node_id node)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < leases->count; i++)
        count += leases->list[i].node == node;
    return count;
}

bool load_leases_have_expired(const struct load_leases *leases, uint64_t elapsed_ms)
{
    return leases->count > 0 && leases->list[0].ends_ms <= elapsed_ms;
}

bool load_leases_are_within(const struct load_leases *leases, txn_id low, txn_id next)
{
    for (uint32_t i = 0; i < leases->count; i++) {
        const struct load_lease *lease = &leases->list[i];

        if (lease->first_txn < low || lease->first_txn > next ||
            lease->count > next - lease->first_txn)
            return false;
        low = lease->first_txn + lease->count;
    }
    return true;
}

void load_leases_add(struct load_leases *leases, const struct load_lease *lease)
{
    TG_CHECK(leases->count < LOAD_LEASES_MAX);
    leases->list = tg_must_reallocarray(leases->list, leases->count + 1u, sizeof *leases->list);
    leases->list[leases->count++] = *lease;
}

static void remove_lease(struct load_leases *leases, struct load_lease *lease)
{
    leases->count--;
    memmove(lease, lease + 1, (size_t)(leases->list + leases->count - lease) * sizeof *lease);
}

void load_leases_close_id(struct load_leases *leases, txn_id id)
{
    struct load_lease *lease = find_open(leases, id);
    uint32_t closed = 0;

    TG_CHECK(lease != NULL);
    const uint64_t at = id - lease->first_txn;
    lease->closed.bytes[at / 8] |= (uint8_t)(1u << at % 8);
    for (size_t i = 0; i < sizeof lease->closed.bytes; i++)
        closed += (uint32_t)__builtin_popcount(lease->closed.bytes[i]);
    if (closed == lease->count)
        remove_lease(leases, lease);
}

static void end_matching(struct load_leases *leases, table_id table, uint64_t until_ms)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < leases->count; i++)
        if ((table != 0 && leases->list[i].table != table) || leases->list[i].ends_ms > until_ms)
            leases->list[kept++] = leases->list[i];
    leases->count = kept;
}

void load_leases_end(struct load_leases *leases, table_id table)
{
    end_matching(leases, table, UINT64_MAX);
}

void load_leases_expire(struct load_leases *leases, uint64_t elapsed_ms)
{
    if (load_leases_have_expired(leases, elapsed_ms))
        end_matching(leases, 0, elapsed_ms);
}
