/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a node's copy of the table of users current, by long-polling the leader. Each poll also
 * acknowledges a version; GRANT and the like wait for that. Event loop only. */
#ifndef TG_COMMON_LOGIN_USER_SYNC_H
#define TG_COMMON_LOGIN_USER_SYNC_H

#include "common/leader/leader_client.h"
#include "common/login/guard.h"
#include "common/proto/msg_query.h"

/* Private. It must outlive the leader client. */
struct user_sync {
    struct guard *guard;
    struct leader_client *leader;
    struct loop_timer *timer; /* NULL unless started */
    struct users_poll poll;
    uint64_t asked_ms;
};

/* The guard must use the system clock. id is this coordinator's or participant's. */
void user_sync_start(struct user_sync *sync, struct loop *loop, struct leader_client *leader,
                     struct guard *guard, bool is_coordinator, uint64_t id);
/* Accepts a zeroed struct. */
void user_sync_stop(struct user_sync *sync);

#endif
