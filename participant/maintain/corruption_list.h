/* SPDX-License-Identifier: Apache-2.0 */
/* The corrupt versions found on this node, reported in every heartbeat until they are repaired.
 * Thread-safe. */
#ifndef TG_PARTICIPANT_MAINTAIN_CORRUPTION_LIST_H
#define TG_PARTICIPANT_MAINTAIN_CORRUPTION_LIST_H

#include <pthread.h>
#include <stdbool.h>

#include "common/proto/msg_member.h"

struct damage_list {
    pthread_mutex_t lock;
    uint32_t count;
    struct damaged_version list[HEARTBEAT_DAMAGED_MAX]; /* the first corrupt version per tablet */
};

void damage_list_init(struct damage_list *self);
void damage_list_close(struct damage_list *self);
/* Returns false if the list is full. */
bool damage_list_add(struct damage_list *self, tablet_id tablet, version_t version);
bool damage_list_has(struct damage_list *self, tablet_id tablet);
void damage_list_remove(struct damage_list *self, tablet_id tablet);
/* The caller frees *list, which is NULL if there are no entries. Returns 0 or TG_NOMEM. */
int damage_list_copy(struct damage_list *self, struct damaged_version **list, uint32_t *count);

#endif
