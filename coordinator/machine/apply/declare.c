/* SPDX-License-Identifier: Apache-2.0 */
/* Records a writer's declaration of freshness. It takes no version, so an idle writer adds nothing to
 * the table's history or exports. */
#include <inttypes.h>

#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/txn_check.h"

int apply_freshness_declare(struct state *state, const struct command_freshness *command,
                            struct apply_result *result)
{
    struct table *table = catalog_live_table(&state->catalog, command->table);

    if (table == NULL)
        return tg_fail(&result->msg, TG_NOT_FOUND, "the table has been dropped");
    if (command->conditional && command->if_version != table->committed)
        return tg_fail(&result->msg, TG_CONFLICT,
                       "could not declare the freshness of table %s: its version is %" PRIu64
                       ", not %" PRIu64 "; check for another writer",
                       table->name, table->committed, command->if_version);
    struct freshness *freshness = &table->freshness;
    const bool grows = command->incomplete.count > freshness->incomplete.count;
    if (grows && txn_check_state_size(state, &result->msg) != 0)
        return TG_LIMIT;

    state->growth_steps += grows;
    if (command->has_deadline)
        freshness->due_ms =
            command->within_s > 0 ? state->elapsed_ms + command->within_s * UINT64_C(1000) : 0;
    if (command->has_incomplete) {
        record_close(incomplete_tables_record, &freshness->incomplete);
        record_copy(incomplete_tables_record, &command->incomplete, &freshness->incomplete);
    }
    return 0;
}
