/* SPDX-License-Identifier: Apache-2.0 */
/* Builds MSG_PUBLISH requests from the replicated state. Pure functions. */
#ifndef TG_COORDINATOR_TXN_PUBLISH_MESSAGE_H
#define TG_COORDINATOR_TXN_PUBLISH_MESSAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/proto/msg_publish.h"
#include "coordinator/state/state.h"

/* Adds a bind for each tablet of txn that message->node should bind (see tablet_publish_targets) and
 * has not. `bound` has a slot mask per publish tablet. *capacity is the number of rowsets that
 * still fit, initially PUBLISH_ROWSETS_MAX. Returns false when the message is full. */
bool publish_message_add(const struct state *state, const struct txn *txn, const uint8_t *bound,
                         uint32_t *capacity, struct msg_publish *message);
/* Sorts by version, then tablet, so that each tablet's versions are in order. */
void publish_message_sort(struct msg_publish *message);
/* True if every awaited replica has bound the transaction. */
bool publish_message_is_complete(const struct state *state, const struct txn *txn,
                                 const uint8_t *bound);

#endif
