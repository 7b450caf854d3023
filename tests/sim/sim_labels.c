/* SPDX-License-Identifier: Apache-2.0 */
/* Label state queries. */
#include "tests/sim/sim_labels.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/catalog/txn.h"
#include "common/proto/msg_query.h"
#include "tests/sim/sim_setup.h"

struct sim_labels {
    struct sim_net *net;
    struct sim_coordinator **coordinators;
    const struct sim_clients *clients;
    uint32_t in_flight;
    uint8_t observed[SIM_LOADS_MAX]; /* last enum txn_state seen, per label number */
};

struct label_request {
    struct sim_labels *labels;
    uint32_t number;
    uint64_t started_us; /* of the first load with the label */
    uint8_t before;      /* the state known when the request was sent */
};

static uint8_t state_of(struct slice header)
{
    struct msg_query_reply reply = {.data = BUF_INIT};
    uint8_t found = TXN_UNKNOWN;
    TG_CHECK(msg_query_reply_decode(header, &reply) == 0);
    for (unsigned state = 0; state <= TXN_PRECOMMITTED; state++) {
        const char *name = txn_state_name((enum txn_state)state);
        size_t len = strlen(name);
        if (reply.data.len == len + 2 && memcmp(reply.data.data + 1, name, len) == 0)
            found = (uint8_t)state;
    }
    msg_query_reply_close(&reply);
    return found;
}

/* An aborted label may be reused, so only a commit is final. */
static bool may_follow(uint8_t before, uint8_t now)
{
    if (before == TXN_VISIBLE)
        return now == TXN_VISIBLE;
    if (before == TXN_COMMITTED)
        return now == TXN_COMMITTED || now == TXN_VISIBLE;
    return before == TXN_UNKNOWN || now != TXN_UNKNOWN;
}

static void on_state(void *data, int err, struct slice header)
{
    struct label_request request = *(struct label_request *)data;
    struct sim_labels *labels = request.labels;
    struct sim_net *net = labels->net;
    free(data);
    labels->in_flight--;
    if (err != 0 || (net->options->short_archive &&
                     net->world.now_us - request.started_us >= SIM_ARCHIVE_KEEP_MS * 1000))
        return;
    uint8_t state = state_of(header);
    uint8_t *observed = &labels->observed[request.number];
    if (net->options->mutant == MUTANT_STALE_LABEL && *observed != TXN_UNKNOWN &&
        sim_world_chance(&net->world, 500))
        state = *observed;
    net->result->states++;
    if (!may_follow(request.before, state))
        sim_net_fail(net, "label_%u regressed from %s to %s", request.number,
                     txn_state_name((enum txn_state)request.before),
                     txn_state_name((enum txn_state)state));
    if (may_follow(*observed, state))
        *observed = state;
}

void sim_labels_query(struct sim_labels *labels)
{
    uint32_t count;
    const struct sim_history *history = sim_clients_history(labels->clients, &count);
    if (count == 0)
        return;
    const struct sim_history *one = &history[sim_world_below(&labels->net->world, count)];
    struct label_request *request = malloc(sizeof *request);
    TG_CHECK(request != NULL);
    *request =
        (struct label_request){labels, one->label_number, history[one->label_number].started_us,
                               labels->observed[one->label_number]};
    if ((one->reported & OUTCOME_COMMITTED) != 0 && request->before != TXN_VISIBLE)
        request->before = TXN_COMMITTED;
    labels->in_flight++;
    sim_setup_load_state(labels->net, labels->coordinators, one->label, on_state, request);
}

uint32_t sim_labels_in_flight(const struct sim_labels *labels)
{
    return labels->in_flight;
}

struct sim_labels *sim_labels_open(struct sim_net *net, struct sim_coordinator **coordinators,
                                   const struct sim_clients *clients)
{
    struct sim_labels *labels = calloc(1, sizeof *labels);
    TG_CHECK(labels != NULL);
    labels->net = net;
    labels->coordinators = coordinators;
    labels->clients = clients;
    return labels;
}

void sim_labels_close(struct sim_labels *labels)
{
    free(labels);
}
