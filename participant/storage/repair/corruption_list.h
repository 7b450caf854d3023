/* SPDX-License-Identifier: Apache-2.0 */
/* The corrupt versions found on this node, reported in every heartbeat until they are repaired or
 * their tablet is dropped. Thread-safe.
 *
 * A verification may overlap a repair and find what that has since replaced. Reporting it would take a
 * healthy replica out of service, so a finding is accepted only if no repair ended since the verification began. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_CORRUPTION_LIST_H
#define TG_PARTICIPANT_STORAGE_REPAIR_CORRUPTION_LIST_H

#include <pthread.h>

#include "common/proto/msg_register.h"
#include "participant/storage/tablet/tablet_set.h"

enum { CORRUPTION_GENERATIONS = 1021 };

struct corruption_list {
    pthread_mutex_t lock;
    uint32_t count;
    _Atomic uint64_t seq; /* see struct corrupt_version; may be read without the lock */
    struct corrupt_version list[HEARTBEAT_CORRUPT_MAX]; /* the first corrupt version per tablet */
    /* Indexed by tablet id modulo the size. A collision only costs another verification. */
    uint32_t generations[CORRUPTION_GENERATIONS];
};

void corruption_list_init(struct corruption_list *self);
void corruption_list_close(struct corruption_list *self);
/* Changes when a repair of the tablet ends. Read it before verifying the tablet. */
uint32_t corruption_list_generation(struct corruption_list *self, tablet_id tablet);
/* Returns 0, TG_BUSY if the list is full, or TG_STALE if the tablet must be verified again. */
int corruption_list_add(struct corruption_list *self, tablet_id tablet, version_t version,
                        uint32_t generation);
/* The tablet's first corrupt version, or 0. */
version_t corruption_list_find(struct corruption_list *self, tablet_id tablet);
/* Records the end of a repair of the versions from `from` on, unless that is 0. An earlier version stays
 * listed. Returns the version that was removed, or 0. */
version_t corruption_list_remove(struct corruption_list *self, tablet_id tablet, version_t from);
/* Removes the entries of tablets that no longer exist. */
void corruption_list_prune(struct corruption_list *self, struct tablet_set *tablets);
/* The caller frees *list, which is NULL if there are no entries. Returns 0 or TG_NOMEM. */
int corruption_list_copy(struct corruption_list *self, struct corrupt_version **list,
                         uint32_t *count);

#endif
