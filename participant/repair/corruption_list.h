/* SPDX-License-Identifier: Apache-2.0 */
/* The corrupt versions found on this node, reported in every heartbeat until they are repaired or
 * their tablet is dropped. Thread-safe. */
#ifndef TG_PARTICIPANT_REPAIR_CORRUPTION_LIST_H
#define TG_PARTICIPANT_REPAIR_CORRUPTION_LIST_H

#include <pthread.h>
#include <stdbool.h>

#include "common/proto/msg_register.h"
#include "participant/tablet/tablet_set.h"

struct corruption_list {
    pthread_mutex_t lock;
    uint32_t count;
    struct corrupt_version list[HEARTBEAT_CORRUPT_MAX]; /* the first corrupt version per tablet */
};

void corruption_list_init(struct corruption_list *self);
void corruption_list_close(struct corruption_list *self);
/* Returns false if the list is full. */
bool corruption_list_add(struct corruption_list *self, tablet_id tablet, version_t version);
/* The tablet's first corrupt version, or 0. */
version_t corruption_list_find(struct corruption_list *self, tablet_id tablet);
void corruption_list_remove(struct corruption_list *self, tablet_id tablet);
/* Removes the entries of tablets that no longer exist. */
void corruption_list_prune(struct corruption_list *self, struct tablet_set *tablets);
/* The caller frees *list, which is NULL if there are no entries. Returns 0 or TG_NOMEM. */
int corruption_list_copy(struct corruption_list *self, struct corrupt_version **list,
                         uint32_t *count);

#endif
