/* SPDX-License-Identifier: Apache-2.0 */
/* Configuration changes and leadership transfer. */
#include <string.h>

#include "common/base/log.h"
#include "coordinator/consensus/libraft_compat/raft_err.h"
#include "coordinator/consensus/raft_core.h"

static struct raft_core *members_core(const struct consensus *consensus)
{
    return (struct raft_core *)(uintptr_t)consensus;
}

static bool members_running(const struct raft_core *core)
{
    return core->attached && !core->closed && core->shell.started;
}

static enum consensus_role members_role(int role)
{
    switch (role) {
    case RAFT_VOTER:
        return CONSENSUS_VOTER;
    case RAFT_STANDBY:
        return CONSENSUS_STANDBY;
    default:
        return CONSENSUS_SPARE;
    }
}

void raft_members_servers(const struct consensus *consensus, struct consensus_servers *servers)
{
    struct raft_core *core = members_core(consensus);
    memset(servers, 0, sizeof *servers);
    if (!members_running(core))
        return;
    const struct raft_configuration *configuration = raft_changes_configuration(&core->raft);
    bool leads = raft_state(&core->raft) == RAFT_LEADER;
    servers->last_index = raft_last_index(&core->raft);
    servers->changing = raft_changes_pending(&core->raft);
    for (unsigned i = 0; i < configuration->n && servers->count < COORDINATORS_MAX; i++) {
        struct consensus_server *server = &servers->list[servers->count++];
        raft_index match = 0;
        server->id = configuration->servers[i].id;
        server->role = members_role(configuration->servers[i].role);
        if (leads && raft_match_index(&core->raft, server->id, &match) == 0)
            server->match_index = match;
    }
}

static void members_on_changed(struct raft_change *change, int status)
{
    struct raft_core *core = change->data;
    if (status == 0)
        log_info("raft", "configuration changed servers=%u",
                 raft_changes_configuration(&core->raft)->n);
    else
        log_warn("raft", "configuration change failed error=%s", raft_err_name(status));
    core->shell.applied = true; /* notify the observer */
    core->options.wake(core->options.data);
}

int raft_members_step(struct consensus *consensus, enum consensus_step step, uint64_t id,
                      const char *address)
{
    struct raft_core *core = members_core(consensus);
    struct consensus_servers servers;
    int rc = 0;
    if (core->role != CORE_LEADER || !members_running(core))
        return TG_NOT_LEADER;
    raft_members_servers(consensus, &servers);
    if (servers.changing || core->transferring)
        return TG_BUSY;
    core->change.data = core;
    switch (step) {
    case CONSENSUS_STEP_ADD:
        rc = raft_changes_add(&core->raft, &core->change, id, address, members_on_changed);
        break;
    case CONSENSUS_STEP_STANDBY:
        rc = raft_changes_assign(&core->raft, &core->change, id, RAFT_STANDBY, members_on_changed);
        break;
    case CONSENSUS_STEP_VOTER:
        rc = raft_changes_assign(&core->raft, &core->change, id, RAFT_VOTER, members_on_changed);
        break;
    case CONSENSUS_STEP_REMOVE:
        rc = raft_remove(&core->raft, &core->change, id, members_on_changed);
        break;
    }
    log_info("raft", "change step=%d id=%lu address=%s result=%s", (int)step, (unsigned long)id,
             address != NULL ? address : "", raft_err_name(rc));
    core->options.wake(core->options.data);
    return raft_err(rc);
}

/* ---- leadership transfer ---- */

static void members_on_transferred(struct raft_transfer *transfer)
{
    struct raft_core *core = transfer->data;
    void (*done)(void *data, int err) = core->transfer_done;
    raft_id leader = 0;
    const char *address = NULL;
    core->transferring = false;
    core->transfer_done = NULL;
    if (!core->closed)
        raft_leader(&core->raft, &leader, &address);
    log_info("raft", "transfer finished leader=%lu", (unsigned long)leader);
    core->options.wake(core->options.data);
    if (done != NULL)
        done(core->transfer_data, leader != 0 && leader != core->options.id ? 0 : TG_UNREACHABLE);
}

/* Prefers healthy voters, then the longest log. Returns 0 if there is no other voter, or all are
 * outvoted. */
static uint64_t members_best_successor(struct raft_core *core)
{
    struct consensus_servers servers;
    const struct consensus_server *best = NULL;
    bool best_fits = false;
    raft_members_servers(&core->consensus, &servers);
    for (uint32_t i = 0; i < servers.count; i++) {
        const struct consensus_server *server = &servers.list[i];
        if (server->role != CONSENSUS_VOTER || server->id == core->options.id ||
            consensus_is_outvoted(&core->consensus, server->id))
            continue;
        bool fits = core->options.can_lead == NULL ||
                    core->options.can_lead(core->options.data, server->id);
        if (best == NULL || (fits && !best_fits) ||
            (fits == best_fits && server->match_index > best->match_index)) {
            best = server;
            best_fits = fits;
        }
    }
    return best != NULL ? best->id : 0;
}

int raft_core_transfer(struct raft_core *core, uint64_t id, void (*done)(void *data, int err),
                       void *data)
{
    if (!members_running(core) || raft_state(&core->raft) != RAFT_LEADER)
        return TG_NOT_LEADER;
    if (core->transferring)
        return TG_BUSY;
    uint64_t to = id != 0 ? id : members_best_successor(core);
    if (to == 0)
        return TG_NOT_FOUND;
    core->transfer.data = core;
    int rc = raft_transfer(&core->raft, &core->transfer, to, members_on_transferred);
    log_info("raft", "transfer to=%lu result=%s", (unsigned long)to, raft_err_name(rc));
    if (rc != 0)
        return rc == RAFT_BADID ? TG_NOT_FOUND : raft_err(rc);
    core->transferring = true;
    core->transfer_done = done;
    core->transfer_data = data;
    return 0;
}

int raft_members_transfer(struct consensus *consensus, uint64_t id)
{
    return raft_core_transfer(members_core(consensus), id, NULL, NULL);
}
