/* SPDX-License-Identifier: Apache-2.0 */
/* Sends one request to the participants and collects their replies. Needs no leader. Event loop only. */
#ifndef TG_COORDINATOR_API_SURVEY_H
#define TG_COORDINATOR_API_SURVEY_H

#include "common/model/ids.h"
#include "coordinator/api/api.h"

/* The first member of its owner's struct. The owner sets the first three members and zeroes the rest. */
struct survey {
    uint16_t type;
    /* Takes the header of a reply. After an error, the participant counts as not having responded. */
    int (*add)(struct survey *survey, node_id node, struct slice reply);
    /* Called once all calls have ended, possibly from survey_start(). It may free the survey. */
    void (*done)(struct survey *survey);
    uint32_t pending;
    uint32_t call_count;
    struct survey_call {
        struct survey *survey;
        node_id node;
        bool responded;
    } calls[NODES_MAX];
};

/* Asks participant `only`, or all if it is 0. Copies the header. */
void survey_start(struct survey *survey, struct api *api, struct slice header, node_id only);

#endif
