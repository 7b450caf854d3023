/* SPDX-License-Identifier: Apache-2.0 */
/* Builds MSG_PUBLISH requests from the replicated state. Pure functions. */
#ifndef TG_COORDINATOR_LEADER_TXN_PUBLISH_MESSAGE_H
#define TG_COORDINATOR_LEADER_TXN_PUBLISH_MESSAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/proto/msg_publish.h"
#include "coordinator/machine/state/state.h"

enum publish_added {
    PUBLISH_ADDED_ALL,     /* the node needs no other bind, until a replica moves */
    PUBLISH_ADDED_TARGETS, /* it may, once a lagging replica is repaired */
    PUBLISH_MESSAGE_FULL
};

/* Adds a bind for each tablet of txn that message->node should bind (see tablet_publish_targets) and
 * has not. `bound` has a slot mask per publish tablet. *capacity is the number of rowsets that
 * still fit, initially PUBLISH_ROWSETS_MAX. Add transactions in commit order, which is that
 * of each tablet's versions. */
enum publish_added publish_message_add(const struct state *state, const struct txn *txn,
                                       const uint8_t *bound, uint32_t *capacity,
                                       struct msg_publish *message);
/* True if every awaited replica has bound the transaction. */
bool publish_message_is_complete(const struct state *state, const struct txn *txn,
                                 const uint8_t *bound);

#endif
