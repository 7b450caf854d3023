/* SPDX-License-Identifier: Apache-2.0 */
/* Sends one request to the participants and collects their replies. Needs no leader. Event loop only. */
#ifndef TG_COORDINATOR_SERVE_STATEMENT_FAN_OUT_H
#define TG_COORDINATOR_SERVE_STATEMENT_FAN_OUT_H

#include "common/types/ids.h"
#include "coordinator/serve/statement/frontend.h"

/* The first member of its owner's struct. The owner sets the first three members and zeroes the rest. */
struct fan_out {
    uint16_t type;
    /* Takes the header of a reply. After an error, the participant counts as not having responded. */
    int (*add)(struct fan_out *fan_out, node_id node, struct slice reply);
    /* Called once all calls have ended, possibly from fan_out_start(). It may free the struct. */
    void (*done)(struct fan_out *fan_out);
    uint32_t pending;
    uint32_t call_count;
    struct fan_out_call {
        struct fan_out *fan_out;
        node_id node;
        bool responded;
    } calls[NODES_MAX];
};

/* Asks participant `only`, or all if it is 0. Copies the header. */
void fan_out_start(struct fan_out *fan_out, struct frontend *frontend, struct slice header,
                   node_id only);

#endif
