/* SPDX-License-Identifier: Apache-2.0 */
/* Executes the actions chosen by members_plan. */
#include "coordinator/leader/membership/members_daemon.h"

#include <string.h>

#include "common/base/log.h"
#include "coordinator/leader/membership/members_plan.h"

struct members_daemon {
    struct daemon base;
    uint64_t not_before_ms;
};

static void back_off(struct daemon *daemon)
{
    ((struct members_daemon *)daemon)->not_before_ms = daemon_now_ms(daemon) + MEMBERS_RETRY_MS;
}

static void on_applied(struct daemon *daemon, const void *arg, int err,
                       const struct apply_result *result)
{
    (void)arg;
    if (err == 0)
        err = result->err;
    if (err != 0) {
        log_warn("members", "proposal_failed error=%s reason=%s", tg_err_name(err),
                 log_quote(result != NULL ? result->msg.text : ""));
        back_off(daemon);
    }
}

/* Copies an initial member's addresses. They stay empty if it is not listed. */
static void copy_initial_addresses(const struct coordinator_infos *configured,
                                   struct command_coordinator *command)
{
    for (uint32_t i = 0; i < configured->count; i++) {
        const struct coordinator_info *info = &configured->list[i];

        if (info->id != command->id)
            continue;
        memcpy(command->raft, info->raft, sizeof command->raft);
        memcpy(command->rpc, info->rpc, sizeof command->rpc);
        memcpy(command->http, info->http, sizeof command->http);
    }
}

static void propose(struct daemon *daemon, const struct members_plan *plan)
{
    struct command command = {.type = plan->command};

    command.coordinator.id = plan->id;
    if (plan->command == COMMAND_COORDINATOR_BOOTSTRAP)
        copy_initial_addresses(daemon->context->configured, &command.coordinator);
    log_info("members", "%s id=%lu",
             plan->command == COMMAND_COORDINATOR_BOOTSTRAP ? "initial_member"
             : plan->command == COMMAND_COORDINATOR_PROMOTE ? "caught_up"
                                                            : "removed",
             (unsigned long)plan->id);
    daemon_propose(daemon, &command, on_applied, DAEMON_NO_ARG);
}

static void record_own_address(struct daemon *daemon)
{
    const struct daemon_context *context = daemon->context;
    struct command command = {.type = COMMAND_COORDINATOR_SET_ADDRESS};

    for (uint32_t i = 0; i < context->configured->count; i++) {
        const struct coordinator_info *own = &context->configured->list[i];

        if (own->id != context->self ||
            !members_sole_has_moved(&daemon_state(daemon)->coordinators, own))
            continue;
        command.coordinator.id = own->id;
        copy_initial_addresses(context->configured, &command.coordinator);
        log_info("members", "moved id=%lu rpc=%s", (unsigned long)own->id, own->rpc);
        daemon_propose(daemon, &command, on_applied, DAEMON_NO_ARG);
    }
}

static void run(struct daemon *daemon)
{
    struct consensus *consensus = daemon->context->consensus;
    const struct coordinators *coordinators = &consensus_state(consensus)->coordinators;
    struct consensus_servers servers;
    const struct coordinator_record *record;
    int err = 0;

    if (daemon->calls != NULL || consensus->ops->servers == NULL ||
        daemon_now_ms(daemon) < ((struct members_daemon *)daemon)->not_before_ms)
        return;
    consensus->ops->servers(consensus, &servers);
    struct members_plan plan = members_plan(coordinators, &servers, daemon->context->self);
    switch (plan.action) {
    case MEMBERS_IDLE:
        record_own_address(daemon);
        return;
    case MEMBERS_PROPOSE:
        propose(daemon, &plan);
        return;
    case MEMBERS_STEP:
        record = coordinators_find(coordinators, plan.id);
        err =
            consensus->ops->step(consensus, plan.step, plan.id, record != NULL ? record->raft : "");
        break;
    case MEMBERS_TRANSFER:
        err = consensus->ops->transfer(consensus, 0);
        break;
    }
    if (err != 0)
        log_warn("members", "change_refused id=%lu error=%s", (unsigned long)plan.id,
                 tg_err_name(err));
    back_off(daemon);
}

const struct daemon_type members_daemon = {
    .name = "members", .size = sizeof(struct members_daemon), .run = run, .after_batch = run};
