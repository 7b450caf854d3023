/* SPDX-License-Identifier: Apache-2.0 */
/* Three coordinators that say what a test tells them to (fake_coordinator.h), and a participant's
 * client of all three. */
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
    /* What calls are answered with first, before they are answered well; or kept. */
    int errors[8];
    atomic_uint error_count, errors_given;
    atomic_bool hold;
    struct rpc_request *held[COORDINATOR_TRIO_HELD_MAX];
    atomic_uint held_count;
};

/* As cmocka wants them; *state is the trio. Nobody leads at first. */
int coordinator_trio_setup(void **state);
int coordinator_trio_teardown(void **state);
/* Ends the client early. */
void coordinator_trio_close_client(struct coordinator_trio *f);
/* All name that one, from 0; -1: nobody. */
void coordinator_trio_follow(struct coordinator_trio *f, int leader);

#endif
