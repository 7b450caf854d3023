/* SPDX-License-Identifier: Apache-2.0 */
/* Fixture: three fake coordinators and a leader client configured with all of them. */
#ifndef TG_TESTS_LIB_COORDINATOR_TRIO_H
#define TG_TESTS_LIB_COORDINATOR_TRIO_H

#include <stdatomic.h>
#include <stdbool.h>

#include "common/leader/leader_client.h"
#include "tests/lib/fake_coordinator.h"

enum { COORDINATOR_TRIO = 3, COORDINATOR_TRIO_HELD_MAX = 64 };

struct coordinator_trio {
    struct loop_thread thread;
    struct fake_coordinator coordinators[COORDINATOR_TRIO];
    struct leader_client *client;
    /* Requests are held while hold is set. Otherwise they get these errors in order, then an
     * echo. */
    int errors[8];
    atomic_uint error_count, errors_given;
    atomic_bool hold;
    struct rpc_request *held[COORDINATOR_TRIO_HELD_MAX];
    atomic_uint held_count;
};

/* cmocka setup and teardown. There is no leader initially. */
int coordinator_trio_setup(void **state);
int coordinator_trio_teardown(void **state);
/* Closes the client before teardown. */
void coordinator_trio_close_client(struct coordinator_trio *f);
/* Makes all three report the leader with this index, or none for -1. */
void coordinator_trio_follow(struct coordinator_trio *f, int leader);

#endif
