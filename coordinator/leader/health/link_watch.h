/* SPDX-License-Identifier: Apache-2.0 */
/* Measures a coordinator's links: it pings every other node once per round. Loop thread only. */
#ifndef TG_COORDINATOR_LEADER_HEALTH_LINK_WATCH_H
#define TG_COORDINATOR_LEADER_HEALTH_LINK_WATCH_H

#include "common/base/clock.h"
#include "coordinator/leader/health/health.h"
#include "coordinator/leader/health/peer_status.h"
#include "coordinator/leader/link/network.h"
#include "coordinator/machine/state/state.h"

enum { LINK_SAMPLES = 12 };

/* Set the first four fields and zero the rest. It must outlive the network's calls. */
struct link_watch {
    struct network *network;
    struct clock *clock;
    uint64_t (*busy_us)(void); /* see struct coordinator_env */
    struct health *health;     /* receives the times of a leader's pings to participants */
    bool leads;                /* the owner keeps it up to date */

    uint64_t round, tick_us, tick_busy_us;
    struct link_probe {
        struct link_watch *watch;
        struct link_report report; /* its id is 0 if the slot is free */
        uint64_t round;            /* the last in which the node was a member */
        bool in_flight;
        uint64_t sent_us, sent_busy_us;
        uint64_t samples;
        uint32_t total_us[LINK_SAMPLES], idle_us[LINK_SAMPLES];
        uint32_t median_us;
    } probes[LINKS_MAX];
};

/* Call at least every 50 ms. Returns true if a round has ended, after updating the links and the round
 * trip in peers->own.vitals. */
bool link_watch_tick(struct link_watch *watch, struct peer_table *peers,
                     const struct participants *participants);

#endif
