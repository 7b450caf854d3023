/* SPDX-License-Identifier: Apache-2.0 */
/* Runs daemons and tracks their calls. A call cannot be cancelled, so it owns its memory:
 * a reset only detaches it from the daemon, and its completion frees it. */
#include "coordinator/leader/daemon/daemon.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "common/base/activity.h"
#include "common/base/check.h"
#include "common/proto/message.h"

struct daemon_call {
    struct daemon *daemon; /* NULL after a reset */
    struct daemon_call *prev, *next;
    struct consensus_request request; /* of a proposal */
    daemon_applied *applied;
    daemon_replied *replied;
    record_type *reply; /* of a request to a participant */
    bool is_refused;    /* a proposal whose command is quarantined */
    size_t arg_bytes;
    max_align_t arg[];
};

/* ---- lifecycle ---- */

struct daemon *daemon_open(const struct daemon_type *type, struct daemon_context *context)
{
    TG_CHECK(type->size >= sizeof(struct daemon));
    struct daemon *daemon = tg_must_calloc(1, type->size);

    *daemon = (struct daemon){.type = type, .context = context};
    return daemon;
}

void daemon_reset(struct daemon *daemon)
{
    const struct daemon initial = {.type = daemon->type, .context = daemon->context};

    TG_CHECK(!daemon->running);
    if (daemon->type->release != NULL)
        daemon->type->release(daemon);
    for (struct daemon_call *call = daemon->calls; call != NULL; call = call->next)
        call->daemon = NULL;
    memset(daemon, 0, initial.type->size);
    *daemon = initial;
}

void daemon_close(struct daemon *daemon)
{
    if (daemon != NULL)
        daemon_reset(daemon);
    free(daemon);
}

static bool may_run(const struct daemon *daemon)
{
    const struct consensus *consensus = daemon->context->consensus;

    return consensus_is_leader(consensus) &&
           (consensus->log_check == LOG_CURRENT || daemon->type->checks_log);
}

static struct activity activity_of(const struct daemon *daemon)
{
    return activity_of_node(ACTIVITY_DAEMON, daemon->type->name);
}

static bool is_quarantined(const struct daemon *daemon, enum activity_kind kind, const char *name)
{
    const struct quarantine *list = daemon->context->quarantine;

    if (list == NULL || list->count == 0 || daemon->type->quarantine_effect == NULL)
        return false;
    const struct activity work = activity_of_node(kind, name);
    return quarantine_find(list, &work) != NULL;
}

/* Sending can cancel an earlier request, whose callback may try to run the daemon again. */
static void enter(struct daemon *daemon, void (*step)(struct daemon *daemon))
{
    if (step == NULL || daemon->running || !may_run(daemon) ||
        is_quarantined(daemon, ACTIVITY_DAEMON, daemon->type->name))
        return;
    daemon->running = true;
    IN_ACTIVITY(activity_of(daemon), step(daemon));
    daemon->running = false;
}

void daemon_run(struct daemon *daemon)
{
    enter(daemon, daemon->type->run);
}

void daemon_tick(struct daemon *daemon)
{
    const uint64_t now_ms = daemon_now_ms(daemon), period_ms = daemon->type->period_ms;

    if (now_ms < daemon->due_ms || !may_run(daemon))
        return;
    /* Keep the phase, so that late ticks do not lengthen the period. */
    daemon->due_ms = period_ms > 0 ? now_ms - (now_ms - daemon->due_ms) % period_ms + period_ms : 0;
    daemon_run(daemon);
}

void daemon_after_batch(struct daemon *daemon)
{
    enter(daemon, daemon->type->after_batch);
}

/* ---- calls ---- */

struct daemon_call *daemon_call_begin(struct daemon *daemon, daemon_replied *done, struct slice arg)
{
    struct daemon_call *call = tg_must_malloc(sizeof *call + arg.len);

    *call = (struct daemon_call){.daemon = daemon, .replied = done, .arg_bytes = arg.len};
    if (arg.len > 0)
        memcpy(call->arg, arg.data, arg.len);
    DL_APPEND(daemon->calls, call);
    return call;
}

/* Returns false if the call's result is to be dropped. */
static bool untrack(struct daemon_call *call)
{
    if (call->daemon != NULL)
        DL_DELETE(call->daemon->calls, call);
    return call->daemon != NULL;
}

static void finish(struct daemon_call *call, int err, const char *error, const void *reply)
{
    if (untrack(call))
        IN_ACTIVITY(activity_of(call->daemon),
                    call->replied(call->daemon, call->arg, err, error, reply));
    free(call);
}

void daemon_call_end(void *call, int err, const char *error, struct slice rows)
{
    finish(call, err, error, err == 0 ? &rows : NULL);
}

static void on_applied(struct consensus_request *request, int err,
                       const struct apply_result *result)
{
    struct daemon_call *call = request->data;

    if (call->is_refused)
        err = TG_REFUSED;
    if (untrack(call) && call->applied != NULL)
        IN_ACTIVITY(activity_of(call->daemon), call->applied(call->daemon, call->arg, err, result));
    free(call);
}

bool daemon_may_propose(const struct daemon *daemon, enum command_type type)
{
    return !is_quarantined(daemon, ACTIVITY_COMMAND, command_type_name(type));
}

void daemon_propose(struct daemon *daemon, const struct command *command, daemon_applied *done,
                    struct slice arg)
{
    struct daemon_call *call = daemon_call_begin(daemon, NULL, arg);

    call->applied = done;
    call->request = (struct consensus_request){.done = on_applied, .data = call};
    call->is_refused = !daemon_may_propose(daemon, command->type);
    /* A read barrier writes nothing, and completes later, as the caller expects. */
    if (call->is_refused)
        consensus_read_barrier(daemon->context->consensus, &call->request);
    else
        consensus_propose(daemon->context->consensus, command, &call->request);
}

void daemon_barrier(struct daemon *daemon)
{
    struct daemon_call *call = daemon_call_begin(daemon, NULL, DAEMON_NO_ARG);

    call->request = (struct consensus_request){.done = on_applied, .data = call};
    consensus_barrier(daemon->context->consensus, 0, &call->request);
}

void daemon_read_barrier(struct daemon *daemon, daemon_applied *done, struct slice arg)
{
    struct daemon_call *call = daemon_call_begin(daemon, NULL, arg);

    call->applied = done;
    call->request = (struct consensus_request){.done = on_applied, .data = call};
    consensus_read_barrier(daemon->context->consensus, &call->request);
}

bool daemon_is_proposing(const struct daemon *daemon, daemon_applied *done, struct slice arg)
{
    for (const struct daemon_call *call = daemon->calls; call != NULL; call = call->next)
        if (call->applied == done && slice_equal(slice_of(call->arg, call->arg_bytes), arg))
            return true;
    return false;
}

static void on_reply(void *data, const struct rpc_reply *reply)
{
    struct daemon_call *call = data;
    record_type *type = call->reply;

    if (reply->err != 0) {
        finish(call, reply->err, reply->message, NULL);
        return;
    }
    void *record = tg_must_calloc(1, type()->size);
    int err = record_decode(type, reply->header, record);
    finish(call, err, err == 0 ? "" : tg_strerror(err), err == 0 ? record : NULL);
    record_close(type, record);
    free(record);
}

void daemon_send(struct daemon *daemon, const struct participant_info *to, uint16_t type,
                 const void *message, uint64_t timeout_ms, daemon_replied *done, struct slice arg)
{
    const struct message_info *info = message_find(type);
    struct network *network = daemon->context->network;
    struct daemon_call *call = daemon_call_begin(daemon, done, arg);
    struct buf header = BUF_INIT;

    TG_CHECK(info->request != NULL && info->reply != NULL);
    call->reply = info->reply;
    record_encode(info->request, message, &header);
    network->call(network, (struct network_node){NETWORK_PARTICIPANT, to->node, to->rpc}, type,
                  &header, timeout_ms, on_reply, call);
}
