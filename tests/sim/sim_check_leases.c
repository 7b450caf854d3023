/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers of each id whether its rows could be collected, and of each lease what its plan had. */
#include "tests/sim/sim_check_leases.h"

#include <string.h>

#include "common/base/check.h"
#include "tests/sim/sim_check_model.h"

struct check_id {
    bool collectable; /* while it had no transaction */
    /* If it is the first id of a lease. */
    uint32_t schema;
    uint64_t placement_epoch;
};

static void check_lease(struct sim_check *check, const struct state *state,
                        const struct load_lease *lease, struct check_id *granted)
{
    const struct table *table = catalog_table_by_id(&state->catalog, lease->table);
    if (table != NULL && granted->placement_epoch == 0) {
        granted->schema = table->schema.id;
        granted->placement_epoch = table->placement_epoch;
    }
    if (table == NULL || table->purged || table->schema.id != granted->schema ||
        table->placement_epoch != granted->placement_epoch ||
        !participants_is_current(&state->participants, lease->node, lease->epoch))
        sim_net_fail(check->net, "the load lease from id %lu has outlived its plan or its holder",
                     lease->first_txn);
}

void sim_check_leases(struct sim_check *check, const struct state *state)
{
    const size_t added = state->next_txn * sizeof(struct check_id) - check->ids.len;
    uint8_t *end = added > 0 ? buf_extend(&check->ids, added) : NULL;
    TG_CHECK(check->ids.err == 0);
    if (end != NULL)
        memset(end, 0, added);
    struct check_id *ids = (void *)check->ids.data;

    for (txn_id id = 1; id < state->next_txn; id++) {
        if (txn_table_find(&state->txns, id) == NULL)
            ids[id].collectable |=
                id < state->txn_low_water || state_staged_is_garbage(state, id, false);
        else if (ids[id].collectable)
            sim_net_fail(check->net, "transaction %lu began after its rows could be collected", id);
    }
    for (uint32_t i = 0; i < state->load_leases.count; i++)
        check_lease(check, state, &state->load_leases.list[i],
                    &ids[state->load_leases.list[i].first_txn]);
}
