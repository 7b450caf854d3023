/* SPDX-License-Identifier: Apache-2.0 */
/* Applies loads_max, admission.h and the leader's back-pressure to loads. */
#include "participant/ingest/load_admission.h"

#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/doris_status.h"
#include "common/base/fair_share.h"
#include "formats/parquet/protocol.h"

enum {
    QUEUED_MS_UNREFUSED = 50 * 1000, /* the longest delay of a load that must not be refused */
    GUARANTEED_INPUT_BYTES = LOAD_MEMORY_GUARANTEED / 8,
    /* Estimates. A larger load works in pieces while memory is short. */
    COMPRESSION_RATIO = 8,
    MEMORY_PER_INPUT_BYTE = 4,
    LARGE_LOAD_MEMORY = 16 * 1024 * 1024,
    PARQUET_LOAD_MEMORY = LARGE_LOAD_MEMORY + CONVERTER_MEMORY_MIN,
    FIRST_BUFFERS_BYTES = 4 * 1024 * 1024 /* for an upload of unknown length, even if it is empty */
};

/* A copy is maintenance, which has its own limits.
 * A load of rejected messages would queue behind the load that waits for it. */
static bool needs_admission(const struct load_request *request)
{
    return !request->system && !request->is_empty && request->copy == NULL &&
           !request->options->commit_options.of_rejected;
}

static bool must_queue(const struct load *load)
{
    return needs_admission(&load->request) &&
           admission_is_full(&load->pipeline.context->admission, &load->ticket);
}

/* Flink probes labels with empty loads, and fails if one is refused. An upload of unknown length may be
 * empty. */
static bool may_be_empty(const struct load_request *request)
{
    return request->probe_client != NULL && request->size_hint == 0;
}

/* Only http_connections_max limits how many of these wait. */
static bool waits_for_slot(const struct load *load)
{
    return may_be_empty(&load->request) && (load->request.is_empty || must_queue(load) ||
                                            load->pipeline.context->admission.queued > 0);
}

static int fail_overloaded(struct load *load, const char *outcome)
{
    load->pipeline.context->overload_refusals++;
    return tg_fail(&load->pipeline.msg, TG_LIMIT,
                   DORIS_INTERNAL
                   "participant %u is overloaded: loads arrive faster than its disks, "
                   "CPUs or memory allow, and this one %s; retry later",
                   load->pipeline.node, outcome);
}

/* An upload of unknown length may be empty. Statements, jobs and transactions have done other work.
 * A load that tried a lease has read its body. */
static bool may_refuse(const struct load *load)
{
    return load->request.probe_client != NULL && load->request.size_hint > 0 &&
           load->request.options->join == 0 && !load->prefetched;
}

/* Whether the load may be delayed by `ms` more. Also checks that it still has a client. */
static bool may_wait(struct load *load, uint64_t ms)
{
    const struct load_context *context = load->pipeline.context;
    const struct load_request *request = &load->request;
    const uint64_t limit_ms =
        may_refuse(load) ? (uint64_t)ADMISSION_QUEUE_MS_MAX : QUEUED_MS_UNREFUSED;
    const uint64_t age_ms = clock_monotonic_ms(context->clock) - load->started_ms;

    if (request->probe_client != NULL &&
        admission_take_probe(&context->admission, &load->ticket, age_ms))
        request->probe_client(request->data);
    return age_ms + ms < MIN(limit_ms, request->options->timeout_ms / 2);
}

static uint64_t expected_memory(const struct load_request *request)
{
    const bool is_compressed = request->options->compression != LOAD_PLAIN;
    const uint64_t input =
        MIN(request->size_hint, LARGE_LOAD_MEMORY) * (is_compressed ? COMPRESSION_RATIO : 1);

    if (request->options->is_parquet && !request->is_empty)
        return PARQUET_LOAD_MEMORY;
    if (request->is_empty || request->system || (input > 0 && input <= GUARANTEED_INPUT_BYTES))
        return 0;
    return input == 0 ? LARGE_LOAD_MEMORY : MIN(MEMORY_PER_INPUT_BYTE * input, LARGE_LOAD_MEMORY);
}

static bool lacks_memory(const struct load *load)
{
    struct memory_budget *memory = load->pipeline.context->memory;
    const uint64_t needed =
        may_be_empty(&load->request) ? (uint64_t)FIRST_BUFFERS_BYTES : LOAD_MEMORY_GUARANTEED;
    const uint64_t converter_bytes = load->request.options->is_parquet ? CONVERTER_MEMORY_MIN : 0;

    /* A load of unknown length, or with a lower estimate, may still fit in a small account.
     * A load that is never queued would be refused here, so it needs only its guaranteed memory. */
    if (load->ticket.memory >= LARGE_LOAD_MEMORY && load->request.size_hint > 0 &&
        needs_admission(&load->request))
        return memory_available_for_large(memory, load->ticket.user) <=
               LOAD_SMALL_ACCOUNT_BYTES + converter_bytes;
    return load->ticket.memory > 0 && memory_budget_available(memory) <= needed &&
           memory_budget_share(memory, memory_budget_user(memory, load->ticket.user), 0) <= needed;
}

/* Refusing a write of an SQL transaction would lose the transaction's other writes. */
static bool is_of_sql_transaction(const struct load_request *request)
{
    return request->options->join != 0 && request->probe_client == NULL;
}

/* A load that lacks memory stays queued while active loads will free some, and then for as long as
 * a running load would wait. */
static int check_memory(struct load *load)
{
    struct load_context *context = load->pipeline.context;
    const struct load_request *request = &load->request;
    const uint64_t now_ms = clock_monotonic_ms(context->clock);

    if (load->memory_deadline_ms == 0 || !load->ticket.lacks_memory ||
        context->admission.active > 0)
        load->memory_deadline_ms = now_ms + LOAD_MEMORY_WAIT_MS;
    if (!load->ticket.lacks_memory || may_be_empty(request))
        return 0;
    if (needs_admission(request) &&
        (now_ms < load->memory_deadline_ms || is_of_sql_transaction(request)))
        return 0;
    memory_budget_fail(context->memory, load->ticket.memory, &load->pipeline.msg);
    return load_pipeline_no_memory(&load->pipeline);
}

int load_admission_poll(struct load *load)
{
    struct load_pipeline *pipeline = &load->pipeline;
    struct load_context *context = pipeline->context;
    const int err = load_pipeline_check(pipeline, &pipeline->msg);

    load->result.begin_ms = clock_monotonic_ms(context->clock) - load->started_ms;
    if (load->kill_reason[0] != 0)
        return tg_fail(&pipeline->msg, TG_CANCELED, DORIS_CANCELLED "%s", load->kill_reason);
    if (err != 0)
        return err;
    if (atomic_load(&pipeline->canceled))
        return fail_overloaded(load, "was queued until its client gave up");
    if (load->ticket.state == TICKET_QUEUED) {
        load->ticket.lacks_memory = lacks_memory(load);
        if (check_memory(load) != 0)
            return TG_NOMEM;
        if (may_wait(load, 0))
            return 0;
        if (may_refuse(load))
            return fail_overloaded(load, "was queued for too long");
        admission_run(&context->admission, &load->ticket);
    }
    /* The other half of the reserve is for new loads of other users. */
    return context->begun < context->loads_max + fair_share_reserve(context->loads_max) / 2;
}

enum backlog_action load_admission_on_backlog(struct load *load)
{
    const struct load_context *context = load->pipeline.context;

    if (load->request.is_empty)
        return BACKLOG_IGNORE;
    if (atomic_load(&load->pipeline.canceled))
        return BACKLOG_REFUSE;
    /* A deferred load keeps its slot, and must leave some for other tables. */
    if (context->begun <= context->loads_max / 2 && may_wait(load, TXN_BEGIN_DELAY_MS_MAX))
        return BACKLOG_DEFER;
    return may_refuse(load) ? BACKLOG_REFUSE : BACKLOG_ADMIT;
}

static void wake_admitted(struct load_context *context)
{
    const uint64_t now = clock_monotonic_ms(context->clock);

    for (struct admission_ticket *t; (t = admission_next(&context->admission, now)) != NULL;)
        loop_timer_start(((struct load *)t->data)->timer, 0, 0);
}

static enum admission_activity activity_of(const struct load *load)
{
    if (load->state == SEALING)
        return replicator_has_quorum(load->pipeline.replicator) ? ADMISSION_FINISHING
                                                                : ADMISSION_BUSY;
    if (load->state == WRITING)
        return atomic_load(&load->pipeline.is_reading) ? ADMISSION_IDLE : ADMISSION_BUSY;
    if (load->state == REPORTING)
        return ADMISSION_FINISHING;
    if (load->state == BEGINNING)
        return ADMISSION_BEGINNING;
    /* The intent log can seal faster than the stores publish. */
    return load->turn.waiting || load->state == PUBLISHING ? ADMISSION_BUSY : ADMISSION_IDLE;
}

static void tick_admission(void *data)
{
    struct load_context *context = data;
    const struct load_calls *calls = context->calls;

    for (struct load *load = context->admitted; load != NULL; load = load->next) {
        load->ticket.activity = activity_of(load);
        load->ticket.progress = atomic_load(&load->pipeline.progress);
        if (load->ticket.state == TICKET_QUEUED)
            load->ticket.lacks_memory = lacks_memory(load);
    }
    context->admission.free_memory = memory_budget_available(context->memory);
    context->admission.free_for_large = memory_available_for_large(context->memory, 0);
    context->admission.has_memory_waiters =
        context->memory != NULL && atomic_load(&context->memory->borrow_waiters) > 0;
    admission_tick(&context->admission, calls->pace != NULL ? calls->pace(calls->ctx).commit_ms : 0,
                   clock_monotonic_ms(context->clock));
    wake_admitted(context);
}

bool load_admission_enter(struct load *load)
{
    struct load_context *context = load->pipeline.context;

    DL_APPEND(context->admitted, load);
    if (context->ticker == NULL) {
        context->ticker = loop_timer_open(context->loop, tick_admission, context);
        loop_timer_start(context->ticker, ADMISSION_TICK_MS, ADMISSION_TICK_MS);
        tick_admission(context);
    }
    if (must_queue(load)) {
        admission_enqueue(&context->admission, &load->ticket, load->started_ms);
        context->queued_total++;
        return false;
    }
    if (needs_admission(&load->request))
        admission_run(&context->admission, &load->ticket);
    return context->begun < context->loads_max || !waits_for_slot(load);
}

void load_admission_leave(struct load *load)
{
    struct load_context *context = load->pipeline.context;

    if (load->pipeline.live.id != 0)
        live_requests_end(context->live, &load->pipeline.live);
    if (load->prev != NULL)
        DL_DELETE(context->admitted, load);
    context->begun -= load->has_begun;
    admission_leave(&context->admission, &load->ticket, load->written_ms != 0,
                    atomic_load(&load->pipeline.canceled), clock_monotonic_ms(context->clock));
    wake_admitted(context);
    if (context->admitted == NULL) {
        loop_timer_close(context->ticker);
        context->ticker = NULL;
    }
}

static bool has_slot(const struct load *load)
{
    const struct load_context *context = load->pipeline.context;
    const unsigned others = atomic_load(&context->active) - 1;
    const bool queues = must_queue(load);
    unsigned held = 0, total = 0;

    /* A load of rejected messages uses the slot of the load that waits for it. */
    if (others < context->loads_max || waits_for_slot(load) ||
        load->request.options->commit_options.of_rejected)
        return true;
    for (const struct load *other = context->admitted; other != NULL; other = other->next) {
        /* A full queue must not keep out other loads, nor must uploads that wait without a slot. */
        if (other->state == QUEUED && (!queues || waits_for_slot(other)))
            continue;
        total++;
        held += load->request.system ? other->request.system
                                     : strcmp(other->request.user, load->request.user) == 0;
    }
    return load->request.system ? held < SYSTEM_LOADS_MAX || total < context->loads_max
                                : fair_share_available(context->loads_max, total, held) > 0;
}

int load_admission_check(struct load *load)
{
    struct load_pipeline *pipeline = &load->pipeline;
    struct load_context *context = pipeline->context;

    load->ticket = (struct admission_ticket){.data = load,
                                             .user = fair_share_user(load->request.user),
                                             .size = load->request.size_hint,
                                             .memory = expected_memory(&load->request)};
    pipeline->is_memory_exempt = load->ticket.memory == 0;
    load->ticket.is_large = load->ticket.memory > LOAD_SMALL_ACCOUNT_BYTES;
    load->ticket.lacks_memory = lacks_memory(load);
    if (pipeline->node == 0)
        return tg_fail(&pipeline->msg, TG_BUSY,
                       DORIS_INTERNAL "node has not joined the cluster yet");
    int err = has_slot(load) ? live_requests_begin(context->live, &pipeline->live) : TG_LIMIT;
    if (err == TG_CLOSED)
        return tg_fail(&pipeline->msg, err, DORIS_INTERNAL "node is shutting down");
    if (err != 0 && must_queue(load))
        return fail_overloaded(load, "would exceed loads_max");
    if (err != 0)
        return tg_fail(&pipeline->msg, err,
                       DORIS_INTERNAL "too many loads are running on this node; retry later or "
                                      "raise loads_max");
    return check_memory(load);
}
