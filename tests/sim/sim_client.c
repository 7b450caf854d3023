/* SPDX-License-Identifier: Apache-2.0 */
/* The state machine of a simulated load. */
#include "tests/sim/sim_client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/proto/message.h"
#include "common/proto/msg_txn.h"
#include "tests/sim/sim_call.h"
#include "tests/sim/sim_content.h"
#include "tests/sim/sim_load.h"
#include "tests/sim/sim_rpc.h"

enum {
    SIM_TXN_TIMEOUT_MS = 4000,
    SIM_WAIT_VISIBLE_MS = 1500,
    SIM_THINK_US_MAX = 500 * 1000,
    SIM_SPREAD_US_MAX = 4 * 1000,
    SIM_WRITE_US_MAX = 600 * 1000,
    SIM_MISSED_PERMILLE = 10,  /* replica writes that are skipped */
    SIM_REPEAT_PERMILLE = 350, /* another load into the same table */
    SIM_OVERWRITE_PERMILLE = 40,
    SIM_CONDITION_PERMILLE = 100,
    SIM_RETRY_PERMILLE = 600
};

static void load_begin(struct sim_load *load);
static void load_finish(struct sim_load *load);

/* ---- lifecycle ---- */

static bool load_is_plain(const struct sim_load *load)
{
    return load->history->kind == SIM_PLAIN || load->history->kind == SIM_DUPLICATE;
}

static struct sim_participant *load_participant(const struct sim_load *load)
{
    return &load->clients->participants[load->ingest];
}

/* False once the ingesting participant has crashed or restarted. */
static bool load_is_alive(const struct sim_load *load)
{
    const struct sim_participant *participant = load_participant(load);
    return participant->up && participant->epoch == load->epoch;
}

/* An abandoned transaction must not block rebucketing for most of the run. */
static uint64_t load_timeout_ms(const struct sim_load *load)
{
    bool hurries = load->table == 0 && sim_net_ever_rebuckets(load->clients->net);
    return hurries ? SIM_TXN_TIMEOUT_MS / 4 : SIM_TXN_TIMEOUT_MS;
}

static void load_drop_plan(struct sim_load *load)
{
    if (!load->planned)
        return;
    msg_txn_begin_reply_close(&load->plan);
    for (unsigned i = 0; i < SIM_BUCKETS; i++) {
        rowset_meta_close(&load->metas[i]);
        buf_close(&load->contents[i]);
    }
    load->planned = false;
}

static void load_leave_participant(struct sim_load *load)
{
    if (load->request != 0 && load_is_alive(load))
        sim_participant_end_load(load_participant(load), load->request);
    load->request = 0;
}

/* A load with an unknown outcome is retried under the same label. */
struct sim_retry {
    struct sim_clients *clients;
    uint32_t label;
    unsigned table;
};

static void on_retry(void *data);

static void load_retry(struct sim_load *load)
{
    struct sim_clients *clients = load->clients;
    struct sim_world *world = &clients->net->world;
    struct sim_retry *retry = malloc(sizeof *retry);
    TG_CHECK(retry != NULL);
    *retry = (struct sim_retry){clients, load->history->label_number, load->table};
    clients->in_flight++;
    sim_world_after(world, sim_world_below(world, SIM_THINK_US_MAX), on_retry, retry, free);
}

static void load_end(struct sim_load *load)
{
    struct sim_clients *clients = load->clients;
    load->history->ended = true;
    if (load->batch == NULL && load->history->kind == SIM_PLAIN &&
        load->history->reported == OUTCOME_UNKNOWN && !clients->net->settling &&
        sim_world_chance(&clients->net->world, SIM_RETRY_PERMILLE))
        load_retry(load);
    load_leave_participant(load);
    load_drop_plan(load);
    if (load->prev != NULL)
        load->prev->next = load->next;
    else
        clients->loads = load->next;
    if (load->next != NULL)
        load->next->prev = load->prev;
    clients->in_flight--;
    free(load);
}

static void load_record_outcome(struct sim_load *load, enum sim_outcome reported)
{
    load->history->reported |= (unsigned)reported;
    sim_world_trace(&load->clients->net->world, "outcome label=%s txn=%lu outcome=%d",
                    load->history->label, (unsigned long)load->history->txn, reported);
}

static void load_call(struct sim_load *load, int from, uint16_t type, struct buf *header,
                      sim_call_done *done)
{
    sim_call_start(load->clients->net, load->clients->coordinators, from, type, header, done, load);
}

/* Call before requesting a commit. */
static void load_note_commit(struct sim_load *load)
{
    if (load->history->commit_us != 0)
        return;
    load->history->commit_us = load->clients->net->world.now_us;
    sim_check_floors(load->clients->check, &load->history->floors);
}

static void load_record_commit(struct sim_load *load, enum txn_state state)
{
    load_record_outcome(load, OUTCOME_COMMITTED);
    if (state == TXN_VISIBLE)
        sim_check_acknowledged(load->clients->check, load->history->txn);
}

/* ---- failure ---- */

static void on_failed(void *data, int err, struct slice header)
{
    struct sim_load *load = data;
    struct msg_txn_reply reply;
    /* Report failure only once the abort is in the log (rule 11 in docs/internals/transactions.md). */
    if (err == 0 && msg_txn_reply_decode(header, &reply) == 0 && reply.state == TXN_ABORTED)
        load_record_outcome(load, OUTCOME_ABORTED);
    load_end(load);
}

static void load_fail(struct sim_load *load)
{
    struct msg_load_failed message = {.node = load->ingest + 1,
                                      .epoch = load->epoch,
                                      .request_id = load->request,
                                      .txn = load->history->txn,
                                      .rowset = load->planned ? load->plan.rowset : 0,
                                      .reason = "simulated failure"};
    struct buf header = BUF_INIT;
    msg_load_failed_encode(&message, &header);
    load_call(load, sim_node(load->ingest), MSG_LOAD_FAILED, &header, on_failed);
}

/* ---- begin, stage, done ---- */

static void on_load_done(void *data, int err, struct slice header)
{
    struct sim_load *load = data;
    struct msg_txn_reply reply;
    if (!load_is_alive(load)) {
        load_end(load);
        return;
    }
    if (err == TG_TIMEOUT) {
        load_end(load);
        return;
    }
    if (err != 0) {
        if (err != TG_TXN_ABORTED) {
            load_fail(load);
            return;
        }
        load_record_outcome(load, OUTCOME_ABORTED);
        load_end(load);
        return;
    }
    TG_CHECK(msg_txn_reply_decode(header, &reply) == 0);
    load_leave_participant(load);
    load->history->accepted = true;
    if (load_is_plain(load)) {
        if (reply.state == TXN_COMMITTED || reply.state == TXN_VISIBLE)
            load_record_commit(load, reply.state);
        else
            sim_net_fail(load->clients->net, "load %s succeeded in state %s", load->history->label,
                         txn_state_name(reply.state));
        load_end(load);
    } else if (load->batch != NULL) {
        load_end(load);
    } else if (load->history->kind == SIM_MULTI && load->repeats + 1 < SIM_VERSION_LOADS_MAX &&
               sim_world_chance(&load->clients->net->world, SIM_REPEAT_PERMILLE)) {
        load_drop_plan(load);
        load->repeats++;
        load_begin(load);
    } else if (load->history->kind == SIM_MULTI && load->table + 1 < SIM_TABLES) {
        load_drop_plan(load);
        load->table++;
        load->repeats = 0;
        load_begin(load);
    } else {
        load_finish(load);
    }
}

static void load_report(struct sim_load *load)
{
    struct load_report_tablet tablets[SIM_BUCKETS];
    struct msg_load_done message = {.node = load->ingest + 1,
                                    .epoch = load->epoch,
                                    .request_id = load->request,
                                    .txn = load->plan.txn,
                                    .rowset = load->plan.rowset,
                                    .placement_epoch = load->plan.placement_epoch,
                                    .wait_visible_ms = SIM_WAIT_VISIBLE_MS,
                                    .rows = SIM_BUCKETS,
                                    .bytes = 100,
                                    .tablet_count = load->plan.tablet_count,
                                    .tablets = tablets};
    message.finish = load_is_plain(load)                ? LOAD_FINISH_COMMIT
                     : load->history->kind == SIM_MULTI ? LOAD_FINISH_NONE
                                                        : LOAD_FINISH_PRECOMMIT;
    for (unsigned i = 0; i < load->plan.tablet_count; i++)
        tablets[i] = (struct load_report_tablet){.tablet = load->plan.tablets[i].tablet,
                                                 .sealed = load->sealed[i],
                                                 .rows = load->metas[i].rows,
                                                 .bytes = load->metas[i].bytes,
                                                 .digest = load->metas[i].digest};
    struct buf header = BUF_INIT;
    if (load->batch != NULL && load_is_plain(load))
        message.batch = *load->batch;
    msg_load_done_encode(&message, &header);
    if (load_is_plain(load))
        load_note_commit(load);
    load_call(load, sim_node(load->ingest), MSG_LOAD_DONE, &header, on_load_done);
}

/* A write to one replica. Pieces are sent in order; the last carries the seal. */
struct sim_write {
    struct sim_load *load;
    unsigned bucket, slot;
    uint32_t sent;
};

static void load_on_staged(struct sim_load *load)
{
    if (!load_is_alive(load)) {
        load_end(load);
        return;
    }
    if (load->history->kind == SIM_FAILS)
        load_fail(load);
    else
        load_report(load);
}

static void write_next(struct sim_write *write);

static void write_end(struct sim_write *write, bool sealed)
{
    struct sim_load *load = write->load;
    if (sealed)
        load->sealed[write->bucket] |= (uint8_t)(1u << write->slot);
    free(write);
    if (--load->staging == 0)
        load_on_staged(load);
}

static void on_written(void *data, int err, struct slice header, struct slice payload)
{
    struct sim_write *write = data;
    (void)header;
    (void)payload;
    if (err != 0 || !load_is_alive(write->load))
        write_end(write, false);
    else if (write->sent == write->load->contents[write->bucket].len)
        write_end(write, true);
    else
        write_next(write);
}

static void write_next(struct sim_write *write)
{
    struct sim_load *load = write->load;
    struct sim_clients *clients = load->clients;
    const struct load_plan_tablet *tablet = &load->plan.tablets[write->bucket];
    struct sim_participant *target = &clients->participants[tablet->replicas[write->slot] - 1];
    struct msg_replicate message = {.sender = load->ingest + 1,
                                    .sender_epoch = load->epoch,
                                    .receiver = target->node,
                                    .txn = load->plan.txn,
                                    .rowset = load->plan.rowset,
                                    .table = load->plan.table};
    struct buf header = BUF_INIT;
    struct buf payload = BUF_INIT;
    write->sent +=
        sim_content_piece(&message, &load->metas[write->bucket], &load->contents[write->bucket],
                          write->sent, &header, &payload);
    sim_rpc_call(clients->net, sim_node(load->ingest), target, MSG_REPLICATE, &header, &payload,
                 SIM_WRITE_US_MAX, on_written, write);
}

static void on_write(void *data)
{
    struct sim_write *write = data;
    struct sim_net *net = write->load->clients->net;
    if (!load_is_alive(write->load) ||
        (!net->settling && sim_world_chance(&net->world, SIM_MISSED_PERMILLE)))
        write_end(write, false);
    else
        write_next(write);
}

static void load_stage(struct sim_load *load)
{
    TG_CHECK(load->plan.tablet_count <= SIM_BUCKETS);
    load->staging = 0;
    sim_content_set_rules(&load->plan.schema, load->plan.rowset);
    for (unsigned bucket = 0; bucket < load->plan.tablet_count; bucket++) {
        load->sealed[bucket] = 0;
        const struct load_plan_tablet *tablet = &load->plan.tablets[bucket];
        load->metas[bucket] = (struct rowset_meta){.tablet = tablet->tablet,
                                                   .rowset = load->plan.rowset,
                                                   .table = load->plan.table,
                                                   .txn = load->plan.txn,
                                                   .load_no = load->plan.load_no};
        sim_content_make(&load->plan.schema, &load->metas[bucket], &load->contents[bucket]);
        for (unsigned slot = 0; slot < tablet->replica_count; slot++) {
            if (((tablet->lagging & ~tablet->catching_up) >> slot & 1) != 0)
                continue; /* skip lagging replicas */
            struct sim_write *write = calloc(1, sizeof *write);
            TG_CHECK(write != NULL);
            write->load = load;
            write->bucket = bucket;
            write->slot = slot;
            load->staging++;
            sim_world_after(&load->clients->net->world,
                            sim_world_between(&load->clients->net->world, 1, SIM_SPREAD_US_MAX),
                            on_write, write, NULL);
        }
    }
}

/* "Label Already Exists" counts as success if the existing transaction committed. */
static void load_on_label_exists(struct sim_load *load, struct slice header)
{
    struct msg_txn_begin_reply reply;
    msg_txn_begin_reply_init(&reply);
    if (msg_txn_begin_reply_decode(header, &reply) == 0 &&
        (reply.state == TXN_COMMITTED || reply.state == TXN_VISIBLE)) {
        load->history->txn = reply.txn;
        load->history->deduplicated = true;
        load_record_commit(load, reply.state);
    }
    msg_txn_begin_reply_close(&reply);
}

static void on_begun(void *data, int err, struct slice header)
{
    struct sim_load *load = data;
    if (!load_is_alive(load)) {
        load_end(load);
        return;
    }
    if (err == TG_TIMEOUT) {
        load_fail(load);
        return;
    }
    if (err == TG_LABEL_EXISTS)
        load_on_label_exists(load, header);
    if (err != 0) {
        load_record_outcome(load, OUTCOME_REFUSED);
        load_end(load);
        return;
    }
    msg_txn_begin_reply_init(&load->plan);
    TG_CHECK(msg_txn_begin_reply_decode(header, &load->plan) == 0);
    load->planned = true;
    load->history->txn = load->plan.txn;
    sim_check_load(load->clients->check, &load->plan, &load->intent, load->copied);
    if (load->plan.tablet_count == 0) /* its only partition is being rebucketed */
        load_fail(load);
    else
        load_stage(load);
}

static struct load_intent choose_intent(const struct sim_load *load)
{
    static char partition[] = "p0";
    struct sim_world *world = &load->clients->net->world;
    const struct table *table = sim_check_find_table(load->clients->check, load->table);
    struct load_intent intent = {.overwrite = sim_world_chance(world, SIM_OVERWRITE_PERMILLE)};
    if (table == NULL)
        return intent;
    if (intent.overwrite && table->partitions.kind != PARTITION_NONE &&
        sim_world_below(world, 2) == 0)
        intent.partitions = partition;
    if (sim_world_chance(world, SIM_CONDITION_PERMILLE)) {
        intent.condition.version = intent.condition.since = table->visible;
        intent.condition.has_version = sim_world_below(world, 2) == 0;
        intent.condition.has_since = !intent.condition.has_version;
    }
    return intent;
}

static void load_begin(struct sim_load *load)
{
    struct msg_txn_begin message = {.node = load->ingest + 1,
                                    .epoch = load->epoch,
                                    .join =
                                        load->history->kind == SIM_MULTI ? load->history->txn : 0,
                                    .two_phase = !load_is_plain(load),
                                    .timeout_ms = load_timeout_ms(load)};
    load->request = load_is_alive(load) ? sim_participant_begin_load(load_participant(load)) : 0;
    if (load->request == 0) {
        load_end(load);
        return;
    }
    message.request_id = load->request;
    if (load->intent.staged == 0 && load->batch == NULL)
        load->intent = choose_intent(load);
    message.intent = load->intent;
    snprintf(message.db, sizeof message.db, "db");
    snprintf(message.table, sizeof message.table, "t%u", load->table);
    snprintf(message.user, sizeof message.user, "root");
    if (message.join == 0)
        snprintf(message.label, sizeof message.label, "%s%s", load->history->label,
                 load->renamed ? "_twin" : "");
    struct buf header = BUF_INIT;
    msg_txn_begin_encode(&message, &header);
    load_call(load, sim_node(load->ingest), MSG_TXN_BEGIN, &header, on_begun);
}

/* ---- two-phase commit ---- */

static void load_2pc(struct sim_load *load, const char *operation, sim_call_done *done)
{
    struct msg_txn_2pc message = {.request_hi = load->request_hi,
                                  .request_lo = load->request_lo++,
                                  .timeout_ms = load_timeout_ms(load),
                                  .wait_visible_ms = SIM_WAIT_VISIBLE_MS};
    snprintf(message.db, sizeof message.db, "db");
    snprintf(message.operation, sizeof message.operation, "%s", operation);
    snprintf(message.user, sizeof message.user, "root");
    if (strcmp(operation, "begin") == 0)
        snprintf(message.label, sizeof message.label, "%s", load->history->label);
    else
        snprintf(message.txn_text, sizeof message.txn_text, "%lu",
                 (unsigned long)load->history->txn);
    struct buf header = BUF_INIT;
    msg_txn_2pc_encode(&message, &header);
    if (strcmp(operation, "commit") == 0)
        load_note_commit(load);
    load_call(load, SIM_CLIENT, MSG_TXN_2PC, &header, done);
}

static void load_on_finished(struct sim_load *load, int err, struct slice header,
                             enum sim_outcome reported)
{
    struct msg_txn_2pc_reply reply;
    if (err == 0 && msg_txn_2pc_reply_decode(header, &reply) == 0 &&
        strcmp(reply.status, "Success") == 0) {
        if (reported == OUTCOME_COMMITTED)
            load_record_commit(load, reply.state);
        else
            load_record_outcome(load, reported);
    }
    if (--load->finishing == 0)
        load_end(load);
}

static void on_commit(void *data, int err, struct slice header)
{
    load_on_finished(data, err, header, OUTCOME_COMMITTED);
}

static void on_abort(void *data, int err, struct slice header)
{
    load_on_finished(data, err, header, OUTCOME_ABORTED);
}

static void on_think_time_elapsed(void *data)
{
    struct sim_load *load = data;
    enum sim_load_kind kind = load->history->kind;
    load->finishing = kind == SIM_RACE ? 2 : 1;
    if (kind == SIM_2PC || kind == SIM_RACE || kind == SIM_MULTI)
        load_2pc(load, "commit", on_commit);
    if (kind == SIM_ABORT || kind == SIM_RACE)
        load_2pc(load, "abort", on_abort);
}

static void load_finish(struct sim_load *load)
{
    if (load->history->kind == SIM_ABANDONED) {
        load_end(load);
        return;
    }
    sim_world_after(&load->clients->net->world,
                    sim_world_below(&load->clients->net->world, SIM_THINK_US_MAX),
                    on_think_time_elapsed, load, NULL);
}

static void on_begun_2pc(void *data, int err, struct slice header)
{
    struct sim_load *load = data;
    struct msg_txn_2pc_reply reply;
    if (err != 0 || msg_txn_2pc_reply_decode(header, &reply) != 0 ||
        strcmp(reply.status, "Success") != 0) {
        load_end(load);
        return;
    }
    load->history->txn = reply.txn;
    load_begin(load);
}

static struct sim_load *load_open(struct sim_clients *clients, enum sim_load_kind kind,
                                  unsigned ingest, uint32_t label)
{
    struct sim_world *world = &clients->net->world;
    struct sim_load *load = calloc(1, sizeof *load);
    TG_CHECK(load != NULL);
    load->clients = clients;
    load->history = &clients->history[clients->count++];
    load->history->kind = kind;
    load->history->label_number = label;
    snprintf(load->history->label, sizeof load->history->label, "label_%u", label);
    load->ingest = ingest;
    load->epoch = clients->participants[ingest].epoch;
    load->request_hi = sim_world_between(world, 1, UINT64_MAX / 2);
    load->request_lo = 1;
    load->next = clients->loads;
    if (load->next != NULL)
        load->next->prev = load;
    clients->loads = load;
    clients->in_flight++;
    load->table =
        kind == SIM_MULTI ? sim_net_rebuckets(clients->net) : sim_net_pick_table(clients->net);
    return load;
}

static void on_retry(void *data)
{
    struct sim_retry retry = *(struct sim_retry *)data;
    struct sim_clients *clients = retry.clients;
    unsigned ingest = (unsigned)sim_world_below(&clients->net->world, SIM_PARTICIPANTS);
    free(data);
    clients->in_flight--;
    if (clients->net->settling || clients->count + 2 > SIM_LOADS_MAX ||
        clients->participants[ingest].epoch == 0)
        return;
    struct sim_load *load = load_open(clients, SIM_PLAIN, ingest, retry.label);
    load->table = retry.table;
    load_begin(load);
}

/* Follows the protocol of participant/sql/rebucketer.c, but writes generated rows like any load. The
 * checker verifies that the rows it would have read are still current at the commit. */
void sim_clients_copy(struct sim_clients *clients)
{
    const struct table *table = sim_check_find_table(clients->check, 0);
    for (unsigned i = 0; i < SIM_PARTICIPANTS && clients->count + 2 <= SIM_LOADS_MAX; i++) {
        struct sim_participant *participant = &clients->participants[i];
        if (table == NULL || participant->offer.staged == 0 || participant->epoch == 0)
            continue;
        struct sim_load *load = load_open(clients, SIM_PLAIN, i, clients->count);
        load->table = 0;
        load->intent.staged = participant->offer.staged;
        load->copied = sim_check_version_at(clients->check, table->id, UINT64_MAX);
        participant->offer.staged = 0;
        load_begin(load);
    }
}

const struct sim_history *sim_clients_task(struct sim_clients *clients, unsigned ingest,
                                           unsigned table, txn_id join,
                                           const struct job_batch *batch)
{
    TG_CHECK(clients->count < SIM_LOADS_MAX);
    struct sim_load *load =
        load_open(clients, join != 0 ? SIM_MULTI : SIM_PLAIN, ingest, clients->count);
    struct sim_history *history = load->history;
    load->table = table;
    load->batch = batch;
    history->txn = join;
    history->deduplicated = join != 0; /* the job commits it */
    load_begin(load);
    return history;
}

void sim_clients_load(struct sim_clients *clients)
{
    struct sim_world *world = &clients->net->world;
    unsigned ingest = (unsigned)sim_world_below(world, SIM_PARTICIPANTS);
    enum sim_load_kind kind = (enum sim_load_kind)sim_world_below(world, SIM_KINDS);
    uint32_t label = clients->count;
    if (clients->net->settling || clients->count + 2 > SIM_LOADS_MAX ||
        clients->participants[ingest].epoch == 0)
        return;
    struct sim_load *load = load_open(clients, kind, ingest, label);
    unsigned table = load->table;
    if (kind == SIM_MULTI)
        load_2pc(load, "begin", on_begun_2pc);
    else
        load_begin(load);
    unsigned other = (unsigned)sim_world_below(world, SIM_PARTICIPANTS);
    if (kind != SIM_DUPLICATE || clients->participants[other].epoch == 0)
        return;
    load = load_open(clients, kind, other, label);
    load->table = table;
    load->renamed = clients->net->options->mutant == MUTANT_DUPLICATE_LABEL;
    load_begin(load);
}

/* ---- client set ---- */

struct sim_clients *sim_clients_open(struct sim_net *net, struct sim_coordinator **coordinators,
                                     struct sim_participant *participants, struct sim_check *check)
{
    struct sim_clients *clients = calloc(1, sizeof *clients);
    TG_CHECK(clients != NULL);
    clients->net = net;
    clients->coordinators = coordinators;
    clients->participants = participants;
    clients->check = check;
    clients->history = calloc(SIM_LOADS_MAX, sizeof *clients->history);
    TG_CHECK(clients->history != NULL);
    return clients;
}

void sim_clients_close(struct sim_clients *clients)
{
    for (struct sim_load *load = clients->loads, *next; load != NULL; load = next) {
        next = load->next;
        load_drop_plan(load);
        free(load);
    }
    free(clients->history);
    free(clients);
}

uint32_t sim_clients_in_flight(const struct sim_clients *clients)
{
    return clients->in_flight;
}

const struct sim_history *sim_clients_history(const struct sim_clients *clients, uint32_t *count)
{
    *count = clients->count;
    return clients->history;
}
