/* SPDX-License-Identifier: Apache-2.0 */
/* Registration, heartbeats, tables. */
#include "tests/sim/sim_setup.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/proto/message.h"
#include "common/proto/msg_admin.h"
#include "common/proto/msg_query.h"
#include "tests/sim/sim_content.h"

enum {
    HEARTBEAT_US = 300 * 1000,
    REGISTER_US = 20 * 1000,
    SETUP_US_MAX = 30 * 1000 * 1000,
    SETUP_STEP_US = 10 * 1000
};

/* ---- heartbeats ---- */

struct sim_heartbeat {
    struct sim_setup *setup;
    unsigned participant, coordinator;
    uint64_t incarnation;
    struct buf message;
    struct msg_heartbeat_reply reply;
    int err;
};

static void heartbeat_drop(void *data)
{
    struct sim_heartbeat *heartbeat = data;
    buf_close(&heartbeat->message);
    msg_heartbeat_reply_close(&heartbeat->reply);
    free(heartbeat);
}

static void apply_heartbeat_response(struct sim_participant *participant, void *data)
{
    struct sim_heartbeat *heartbeat = data;
    struct msg_heartbeat_reply reply = heartbeat->reply;
    memset(&heartbeat->reply, 0, sizeof heartbeat->reply);
    heartbeat_drop(heartbeat);
    sim_participant_heartbeat_response(participant, &reply);
}

static void on_heartbeat_response(void *data)
{
    struct sim_heartbeat *heartbeat = data;
    struct sim_participant *participant = &heartbeat->setup->participants[heartbeat->participant];
    bool current = participant->up && participant->process.incarnation == heartbeat->incarnation;
    if (current && heartbeat->err == TG_FENCED)
        sim_net_fail(participant->net, "participant %u was fenced although it has no duplicate",
                     participant->node);
    if (current && heartbeat->err == 0)
        sim_participant_spawn(participant, apply_heartbeat_response, heartbeat);
    else
        heartbeat_drop(heartbeat);
}

static void on_heartbeat_handled(void *data, int err, const char *error, struct slice header)
{
    struct sim_heartbeat *heartbeat = data;
    (void)error;
    heartbeat->err = err;
    if (err == 0)
        TG_CHECK(msg_heartbeat_reply_decode(header, &heartbeat->reply) == 0);
    sim_net_send(heartbeat->setup->net, (int)heartbeat->coordinator,
                 sim_node(heartbeat->participant), on_heartbeat_response, heartbeat,
                 heartbeat_drop);
}

static void on_heartbeat(void *data)
{
    struct sim_heartbeat *heartbeat = data;
    struct sim_coordinator *coordinator = heartbeat->setup->coordinators[heartbeat->coordinator];
    if (!sim_coordinator_is_up(coordinator))
        heartbeat_drop(heartbeat);
    else
        sim_coordinator_call(coordinator, MSG_HEARTBEAT,
                             slice_of(heartbeat->message.data, heartbeat->message.len),
                             on_heartbeat_handled, heartbeat);
}

static void send_heartbeats(struct sim_participant *participant, void *data)
{
    struct sim_setup *setup = data;
    struct msg_heartbeat message;
    if (participant->epoch == 0)
        return;
    sim_participant_fill_heartbeat(participant, &message);
    for (unsigned k = 0; k < SIM_COORDINATORS; k++) {
        if (!setup->net->coordinator_present[k])
            continue;
        struct sim_heartbeat *heartbeat = calloc(1, sizeof *heartbeat);
        TG_CHECK(heartbeat != NULL);
        heartbeat->setup = setup;
        heartbeat->participant = participant->node - 1;
        heartbeat->coordinator = k;
        heartbeat->incarnation = participant->process.incarnation;
        msg_heartbeat_encode(&message, &heartbeat->message);
        sim_net_send(setup->net, sim_node(participant->node - 1), (int)k, on_heartbeat, heartbeat,
                     heartbeat_drop);
    }
    msg_heartbeat_close(&message);
}

struct heartbeat_timer {
    struct sim_setup *setup;
    unsigned participant;
    uint64_t incarnation;
};

static void on_heartbeat_timer(void *data)
{
    struct heartbeat_timer *timer = data;
    struct sim_participant *participant = &timer->setup->participants[timer->participant];
    if (!participant->up || participant->process.incarnation != timer->incarnation) {
        free(timer);
        return;
    }
    sim_participant_spawn(participant, send_heartbeats, timer->setup);
    sim_world_after(&timer->setup->net->world, HEARTBEAT_US, on_heartbeat_timer, timer, free);
}

/* ---- registration ---- */

struct sim_registration {
    struct sim_setup *setup;
    unsigned participant;
    uint64_t incarnation;
    struct msg_register_reply reply;
};

static void schedule_registration(struct sim_setup *setup, unsigned i);

static void apply_registration(struct sim_participant *participant, void *data)
{
    struct sim_registration registration = *(struct sim_registration *)data;
    struct sim_setup *setup = registration.setup;
    free(data);
    if (!sim_participant_accept(participant, &registration.reply)) {
        schedule_registration(setup, registration.participant);
        return;
    }
    sim_world_trace(&setup->net->world, "joined participant=%u epoch=%lu", participant->node,
                    (unsigned long)participant->epoch);
    struct heartbeat_timer *timer = malloc(sizeof *timer);
    TG_CHECK(timer != NULL);
    *timer = (struct heartbeat_timer){setup, registration.participant, registration.incarnation};
    sim_world_after(&setup->net->world, 1000, on_heartbeat_timer, timer, free);
}

static bool registration_is_stale(const struct sim_registration *registration)
{
    const struct sim_participant *participant =
        &registration->setup->participants[registration->participant];
    return !participant->up || participant->process.incarnation != registration->incarnation ||
           participant->epoch != 0;
}

static void on_registered(void *data, int err, struct slice header)
{
    struct sim_registration *registration = data;
    struct sim_setup *setup = registration->setup;
    unsigned i = registration->participant;
    if (registration_is_stale(registration)) {
        free(registration);
        return;
    }
    if (err == TG_FENCED)
        sim_net_fail(setup->net, "participant %u was fenced although it has no duplicate", i + 1);
    if (err != 0) {
        free(registration);
        schedule_registration(setup, i);
        return;
    }
    TG_CHECK(msg_register_reply_decode(header, &registration->reply) == 0);
    sim_participant_spawn(&setup->participants[i], apply_registration, registration);
}

static void on_register(void *data)
{
    struct sim_registration *registration = data;
    struct sim_setup *setup = registration->setup;
    struct msg_register message;
    struct buf header = BUF_INIT;
    if (registration_is_stale(registration)) {
        free(registration);
        return;
    }
    sim_participant_fill_register(&setup->participants[registration->participant], &message);
    msg_register_encode(&message, &header);
    sim_call_start(setup->net, setup->coordinators, sim_node(registration->participant),
                   MSG_REGISTER, &header, on_registered, registration);
}

static void schedule_registration(struct sim_setup *setup, unsigned i)
{
    struct sim_registration *registration = calloc(1, sizeof *registration);
    TG_CHECK(registration != NULL);
    registration->setup = setup;
    registration->participant = i;
    registration->incarnation = setup->participants[i].process.incarnation;
    sim_world_after(&setup->net->world, REGISTER_US, on_register, registration, free);
}

static void on_opened(void *data, unsigned i)
{
    schedule_registration(data, i);
}

void sim_setup_init(struct sim_setup *setup, struct sim_net *net,
                    struct sim_coordinator **coordinators, struct sim_participant *participants)
{
    memset(setup, 0, sizeof *setup);
    setup->net = net;
    setup->coordinators = coordinators;
    setup->participants = participants;
    for (unsigned i = 0; i < SIM_PARTICIPANTS; i++) {
        participants[i].opened = on_opened;
        participants[i].data = setup;
    }
}

/* ---- tables ---- */

/* Takes ownership of the message's text. */
static void send_query(struct sim_net *net, struct sim_coordinator **coordinators,
                       struct msg_query *message, sim_call_done *done, void *data)
{
    struct buf header = BUF_INIT;
    snprintf(message->db, sizeof message->db, "db");
    snprintf(message->user, sizeof message->user, "root");
    msg_query_encode(message, &header);
    msg_query_close(message);
    sim_call_start(net, coordinators, SIM_CLIENT, MSG_QUERY, &header, done, data);
}

void sim_setup_statement(struct sim_net *net, struct sim_coordinator **coordinators,
                         struct buf *text, sim_call_done *done, void *data)
{
    struct msg_query message = {.kind = QUERY_STATEMENT, .text = *text};
    buf_init(text);
    send_query(net, coordinators, &message, done, data);
}

void sim_setup_table_query(struct sim_net *net, struct sim_coordinator **coordinators,
                           enum query_kind kind, unsigned number, struct buf *parameters,
                           sim_call_done *done, void *data)
{
    struct msg_query message = {.kind = kind,
                                .text = *parameters,
                                .request_lo = sim_world_between(&net->world, 1, UINT64_MAX / 2)};
    buf_init(parameters);
    snprintf(message.table, sizeof message.table, "t%u", number);
    send_query(net, coordinators, &message, done, data);
}

void sim_setup_declare_lost(struct sim_net *net, struct sim_coordinator **coordinators,
                            unsigned number, bool force, sim_call_done *done, void *data)
{
    struct msg_declare_lost message = {.db = "db", .force = force};
    struct buf header = BUF_INIT;
    snprintf(message.table, sizeof message.table, "t%u", number);
    msg_declare_lost_encode(&message, &header);
    sim_call_start(net, coordinators, SIM_CLIENT, MSG_DECLARE_LOST, &header, done, data);
}

void sim_setup_load_state(struct sim_net *net, struct sim_coordinator **coordinators,
                          const char *label, sim_call_done *done, void *data)
{
    struct msg_query message = {.kind = QUERY_LOAD_STATE, .text = BUF_INIT};
    snprintf(message.label, sizeof message.label, "%s", label);
    send_query(net, coordinators, &message, done, data);
}

bool sim_setup_has_partitions(const struct sim_net *net)
{
    return net->options->seed % 5 >= 3;
}

#define MERGE_ON_WRITE ", \"enable_unique_key_merge_on_write\" = \"true\""
#define SEQUENCE       ", \"function_column.sequence_col\" = \"id\""

struct table_kind {
    enum key_model model;
    const char *properties;
};

static struct table_kind table_kind_of(uint64_t seed, unsigned number)
{
    /* Seven, so that the choice is independent of the others that the seed makes. */
    static const struct table_kind keyed[7] = {{KEY_AGGREGATE, ""},
                                               {KEY_UNIQUE, ""},
                                               {KEY_UNIQUE, ""},
                                               {KEY_UNIQUE, ""},
                                               {KEY_UNIQUE, MERGE_ON_WRITE},
                                               {KEY_UNIQUE, SEQUENCE},
                                               {KEY_UNIQUE, MERGE_ON_WRITE SEQUENCE}};
    return (seed / 3 + number) % 2 == 0 ? keyed[seed % 7] : (struct table_kind){KEY_DUPLICATE, ""};
}

void sim_setup_create_text(const struct sim_net *net, unsigned number, struct buf *text)
{
    struct table_kind kind = table_kind_of(net->options->seed, number);
    bool all = number == 1 && net->options->seed % 4 == 0;
    bool partitioned = number == 0 && sim_setup_has_partitions(net);
    bool single = number == 0 && sim_net_has_single_copies(net);
    buf_printf(text,
               "CREATE TABLE IF NOT EXISTS t%u (%s) %s KEY(k) %s DISTRIBUTED BY HASH(k) "
               "BUCKETS %d PROPERTIES (\"replication_num\" = \"%d\"%s",
               number, kind.model == KEY_AGGREGATE ? SIM_AGGREGATES_SQL : SIM_COLUMNS_SQL,
               key_model_name(kind.model),
               partitioned ? "PARTITION BY LIST(k) (PARTITION p0 VALUES IN (0) BUCKETS 2, "
                             "PARTITION p1 VALUES IN (1))"
                           : "",
               partitioned ? 1 : SIM_BUCKETS, single ? 1 : 3,
               all ? ", \"write_quorum\" = \"all\"" : "");
    buf_append_str(text, kind.properties);
    struct sim_policy policy = sim_net_policy(net, number);
    buf_printf(text, ", \"retention_seconds\" = \"%u\", \"retention_versions\" = \"%u\")",
               policy.seconds, policy.versions);
}

static void on_statement(void *data, int err, struct slice header)
{
    struct sim_setup *setup = data;
    (void)header;
    setup->done = true;
    setup->err = err;
}

static bool run_statement(struct sim_setup *setup, struct buf *text)
{
    uint64_t until = setup->net->world.now_us + SETUP_US_MAX;
    while (setup->net->world.now_us < until) {
        struct buf copy = BUF_INIT;
        buf_append(&copy, text->data, text->len);
        setup->done = false;
        sim_setup_statement(setup->net, setup->coordinators, &copy, on_statement, setup);
        while (!setup->done)
            sim_world_run(&setup->net->world, SETUP_STEP_US);
        if (setup->err == 0 || setup->err == TG_EXISTS)
            break;
    }
    buf_close(text);
    return setup->err == 0 || setup->err == TG_EXISTS;
}

bool sim_setup_prepare(struct sim_setup *setup)
{
    struct buf text = BUF_INIT;
    uint64_t until = setup->net->world.now_us + SETUP_US_MAX;
    for (unsigned i = 0; i < SIM_INITIAL_PARTICIPANTS; i++)
        sim_participant_start(&setup->participants[i]);
    for (unsigned i = 0; i < SIM_INITIAL_PARTICIPANTS; i++)
        while (setup->participants[i].epoch == 0) {
            if (setup->net->world.now_us >= until)
                return false;
            sim_world_run(&setup->net->world, SETUP_STEP_US);
        }
    buf_append_str(&text, "CREATE DATABASE IF NOT EXISTS db");
    if (!run_statement(setup, &text))
        return false;
    for (unsigned table = 0; table < SIM_TABLES; table++) {
        sim_setup_create_text(setup->net, table, &text);
        if (!run_statement(setup, &text))
            return false;
    }
    return true;
}
