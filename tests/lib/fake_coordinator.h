/* SPDX-License-Identifier: Apache-2.0 */
/* A scripted coordinator: a loopback RPC server that handles MSG_STATUS itself and, while it is the
 * leader, passes other requests to the test. */
#ifndef TG_TESTS_LIB_FAKE_COORDINATOR_H
#define TG_TESTS_LIB_FAKE_COORDINATOR_H

#include <stdatomic.h>

#include "common/rpc/rpc.h"
#include "tests/lib/loop_thread.h"

#define FAKE_COORDINATOR_SECRET "the cluster's secret"

struct fake_coordinator {
    struct loop_thread *thread;
    struct rpc_server *server; /* NULL while it is down */
    uint16_t port;
    char address[32];
    uint64_t id;
    atomic_uint probes; /* MSG_STATUS requests received */
    atomic_uint calls;  /* other requests received */
    pthread_mutex_t lock;
    uint64_t leader; /* id of the leader it reports, or 0 */
    char leader_address[32];
    /* Runs on the loop. If NULL, requests get an empty successful response. */
    void (*handle)(void *data, struct rpc_request *request);
    void *data;
};

/* Listens on a free port and reports no leader. */
void fake_coordinator_open(struct fake_coordinator *coordinator, struct loop_thread *thread,
                           uint64_t id);
/* Sets the leader to report; NULL for none. */
void fake_coordinator_follow(struct fake_coordinator *coordinator,
                             const struct fake_coordinator *leader);
void fake_coordinator_handle(struct fake_coordinator *coordinator,
                             void (*handle)(void *data, struct rpc_request *request), void *data);
/* Stops and restarts the server, keeping its port. */
void fake_coordinator_down(struct fake_coordinator *coordinator);
void fake_coordinator_up(struct fake_coordinator *coordinator);
void fake_coordinator_close(struct fake_coordinator *coordinator);

#endif
