/* SPDX-License-Identifier: Apache-2.0 */
/* Commands that set cluster-wide properties. */
#include <string.h>

#include "coordinator/apply/handlers.h"

int apply_cluster_init(struct state *state, const struct command_cluster_init *command,
                       struct apply_result *result)
{
    if (command->uuid[0] == '\0')
        return tg_fail(&result->msg, TG_INVALID, "cluster uuid must not be empty");
    if (state->cluster_uuid[0] != '\0') {
        result->repeated = true;
        return 0;
    }
    memcpy(state->cluster_uuid, command->uuid, sizeof state->cluster_uuid);
    return 0;
}

int apply_set_limits(struct state *state, const struct command_limits *command,
                     struct apply_result *result)
{
    const struct limits *limits = &command->limits;
    if (limits->running_txns_per_db_max == 0 || limits->unpublished_per_table_max == 0 ||
        limits->label_memory_max == 0 || limits->label_keep_ms == 0)
        return tg_fail(&result->msg, TG_INVALID, "limits must be greater than 0");
    state->limits.running_txns_per_db_max = limits->running_txns_per_db_max;
    state->limits.unpublished_per_table_max = limits->unpublished_per_table_max;
    state->limits.label_memory_max = limits->label_memory_max;
    state->limits.label_keep_ms = limits->label_keep_ms;
    state->limits.state_full = limits->state_full;
    return 0;
}
