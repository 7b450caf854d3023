/* SPDX-License-Identifier: Apache-2.0 */
/* The interface through which a coordinator calls participants. It is implemented with RPC in
 * production and with a simulated network in tests. */
#ifndef TG_COORDINATOR_HEALTH_PARTICIPANT_CALLS_H
#define TG_COORDINATOR_HEALTH_PARTICIPANT_CALLS_H

#include <stdint.h>

#include "common/proto/msg_clone.h"
#include "common/proto/msg_publish.h"
#include "common/proto/msg_read.h"
#include "common/proto/msg_task.h"
#include "common/types/ids.h"

/* reply is NULL unless err is 0. After any error the publish may still have been applied. */
typedef void participants_publish_done(void *data, int err, const struct msg_publish_reply *reply);

/* Likewise for a clone. */
typedef void participants_clone_done(void *data, int err, const struct msg_clone_reply *reply);

/* Likewise for a read, whose payload is discarded. */
typedef void participants_read_done(void *data, int err, const struct msg_read_tablet_reply *reply);

/* Likewise for a task. */
typedef void participants_task_done(void *data, int err, const struct msg_task_reply *reply);

struct participant_calls {
    const struct participants_ops *ops;
};
struct participants_ops {
    /* address is the participant's RPC address. `done` is called once, asynchronously. The caller keeps
     * ownership of message. */
    void (*publish)(struct participant_calls *participants, node_id node, const char *address,
                    const struct msg_publish *message, uint64_t timeout_ms,
                    participants_publish_done *done, void *data);
    void (*clone)(struct participant_calls *participants, node_id node, const char *address,
                  const struct msg_clone *message, uint64_t timeout_ms,
                  participants_clone_done *done, void *data);
    void (*read)(struct participant_calls *participants, node_id node, const char *address,
                 const struct msg_read_tablet *message, uint64_t timeout_ms,
                 participants_read_done *done, void *data);
    void (*task)(struct participant_calls *participants, node_id node, const char *address,
                 const struct msg_task *message, uint64_t timeout_ms, participants_task_done *done,
                 void *data);
};

#endif
