/* SPDX-License-Identifier: Apache-2.0 */
/* Lookups in the list of coordinators. */
#include "coordinator/machine/state/coordinators.h"

#include <string.h>

const struct coordinator_record *coordinators_find(const struct coordinators *coordinators,
                                                   uint64_t id)
{
    for (uint32_t i = 0; i < coordinators->count; i++)
        if (coordinators->list[i].id == id)
            return &coordinators->list[i];
    return NULL;
}

const struct coordinator_record *coordinators_changing(const struct coordinators *coordinators)
{
    for (uint32_t i = 0; i < coordinators->count; i++)
        if (coordinators->list[i].status != COORDINATOR_VOTING)
            return &coordinators->list[i];
    return NULL;
}

bool coordinators_was_removed(const struct coordinators *coordinators, uint64_t id)
{
    return id < coordinators->next_id && coordinators_find(coordinators, id) == NULL;
}

bool coordinator_is_at(const struct coordinator_record *record, const char *raft, const char *rpc,
                       const char *http)
{
    return strcmp(record->raft, raft) == 0 && strcmp(record->rpc, rpc) == 0 &&
           strcmp(record->http, http) == 0;
}
