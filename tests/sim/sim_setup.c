/* SPDX-License-Identifier: Apache-2.0 */
/* Tables and statements. */
#include "tests/sim/sim_setup.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/proto/message.h"
#include "common/proto/msg_admin.h"
#include "common/proto/msg_query.h"

enum { SETUP_US_MAX = 30 * 1000 * 1000, SETUP_STEP_US = 10 * 1000 };

void sim_setup_init(struct sim_setup *setup, struct sim_net *net,
                    struct sim_coordinator **coordinators, struct sim_participant *participants)
{
    memset(setup, 0, sizeof *setup);
    setup->net = net;
    setup->coordinators = coordinators;
    setup->participants = participants;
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

static struct table_kind table_kind_of(const struct sim_net *net, unsigned number)
{
    /* Seven, so that the choice is independent of the others that the seed makes. */
    static const struct table_kind keyed[7] = {{KEY_AGGREGATE, ""},
                                               {KEY_UNIQUE, ""},
                                               {KEY_UNIQUE, ""},
                                               {KEY_UNIQUE, ""},
                                               {KEY_UNIQUE, MERGE_ON_WRITE},
                                               {KEY_UNIQUE, SEQUENCE},
                                               {KEY_UNIQUE, MERGE_ON_WRITE SEQUENCE}};
    const uint64_t seed = net->options->seed;
    if (sim_net_is_scripted(net))
        return (struct table_kind){KEY_UNIQUE, ""};
    return (seed / 3 + number) % 2 == 0 ? keyed[seed % 7] : (struct table_kind){KEY_DUPLICATE, ""};
}

struct sim_content sim_setup_content(const struct sim_net *net, unsigned number)
{
    const struct table_kind kind = table_kind_of(net, number);
    return (struct sim_content){.key_model = kind.model,
                                .merge_on_write = strstr(kind.properties, MERGE_ON_WRITE) != NULL};
}

/* In a script, a table without partitions has a replica on every participant. */
static int buckets_of(const struct sim_net *net)
{
    const int per_domain = (int)howmany(net->layout.participants, SIM_DOMAINS);
    return sim_net_is_scripted(net) ? MAX(SIM_BUCKETS, per_domain) : SIM_BUCKETS;
}

void sim_setup_create_text(const struct sim_net *net, unsigned number, struct buf *text)
{
    struct table_kind kind = table_kind_of(net, number);
    bool all = number == 1 && net->options->seed % 4 == 0 && !sim_net_is_scripted(net);
    bool partitioned = number == 0 && sim_setup_has_partitions(net);
    bool single = number == 0 && sim_net_has_single_copies(net);
    buf_printf(text,
               "CREATE TABLE IF NOT EXISTS t%u (%s) %s KEY(k) %s DISTRIBUTED BY HASH(k) "
               "BUCKETS %d PROPERTIES (\"replication_num\" = \"%d\"%s",
               number, kind.model == KEY_AGGREGATE ? SIM_AGGREGATES_SQL : SIM_COLUMNS_SQL,
               key_model_name(kind.model),
               partitioned ? "PARTITION BY LIST(k) (PARTITION p0 VALUES IN " SIM_P0_KEYS
                             " BUCKETS 2, PARTITION p1 VALUES IN " SIM_P1_KEYS ")"
                           : "",
               partitioned ? 1 : buckets_of(net), single ? 1 : 3,
               all ? ", \"write_quorum\" = \"all\"" : "");
    buf_append_str(text, kind.properties);
    if (net->options->seed % 5 == 3 && !sim_net_is_scripted(net))
        buf_append_str(text, ", \"erasure_seconds\" = \"8\"");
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
    for (unsigned i = 0; i < setup->net->layout.participants; i++)
        sim_participant_start(&setup->participants[i]);
    for (unsigned i = 0; i < setup->net->layout.participants; i++)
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
