/* SPDX-License-Identifier: Apache-2.0 */
/* Publishing binds staged rowsets to the versions assigned by the leader. It is idempotent and
 * takes one LMDB transaction. Until that is durable, only reads that require the version see it
 * (pending_binds.h). */
#ifndef TG_PARTICIPANT_STORAGE_TABLET_PUBLISH_H
#define TG_PARTICIPANT_STORAGE_TABLET_PUBLISH_H

#include "common/base/clock.h"
#include "common/proto/msg_publish.h"
#include "participant/storage/store/version_store.h"
#include "participant/storage/tablet/tablet_set.h"

/* Returns PUBLISH_BOUND if the bind is allowed or already applied, otherwise the reason. Pure. */
enum publish_status publish_decide(const struct publish_bind *bind, const struct bind_facts *facts);

/* The callee owns `reply` and must close it. If err is 0, it has one status per bind; otherwise the
 * leader should retry. */
typedef void (*publish_done)(void *data, int err, struct msg_publish_reply *reply);

/* Takes ownership of *message and clears it, even on failure. Does not block. `done` is called
 * once, on the meta writer's thread or synchronously. The caller must have checked the message's
 * node and epoch. `pending` is the number of the pending binds that success clears, or 0. */
void publish_apply(struct store *store, struct tablet_set *set, struct clock *clock,
                   struct msg_publish *message, uint64_t pending, publish_done done, void *data);

#endif
