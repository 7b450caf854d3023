/* SPDX-License-Identifier: Apache-2.0 */
/* The versions that this participant's running reads need, which clean must not remove.
 *
 * A read opens its tablets one by one, on any node, so it pins its version at the leader, through
 * heartbeats. The read epoch covers the time between resolving a version and pinning it: expiring a
 * version raises the epoch, and a read point from before the epoch that this node knows cannot be
 * pinned. A heartbeat with epoch E thus lists every read here that will ever use a version that had
 * expired by E.
 *
 * Pins protect availability, not correctness. If one is lost, as with the node's lease, the replicas
 * fail the read with TG_EXPIRED.
 *
 * All functions are thread-safe and perform no I/O. */
#ifndef TG_PARTICIPANT_READ_READ_PINS_H
#define TG_PARTICIPANT_READ_READ_PINS_H

#include <pthread.h>

#include "common/proto/msg_read.h"
#include "common/proto/msg_register.h"

/* Part of a read. It starts zeroed and must not move while it is pinned. */
struct read_pins_entry {
    struct read_pins *pins; /* NULL unless pinned */
    struct read_pin pin;
    struct read_pins_entry *prev, *next;
};

struct read_pins {
    pthread_mutex_t lock;
    uint64_t epoch;
    uint32_t count;
    struct read_pins_entry *entries;
};

#define READ_PINS_INIT ((struct read_pins){.lock = PTHREAD_MUTEX_INITIALIZER})

/* Sets the epoch from a heartbeat response. It can decrease, because a cluster that was recovered
 * from a single coordinator may have lost the end of its log. */
void read_pins_set_epoch(struct read_pins *pins, uint64_t epoch);
uint64_t read_pins_epoch(struct read_pins *pins);
uint32_t read_pins_count(struct read_pins *pins);

/* Pins the point's version. with_history also pins what happened after point->after, for reads of
 * changes or deleted rows. Returns false if the point is stale and must be resolved again. */
bool read_pins_acquire(struct read_pins *pins, const struct msg_read_point_reply *point,
                       bool with_history, struct read_pins_entry *entry);
/* Does nothing unless the entry is pinned. */
void read_pins_release(struct read_pins_entry *entry);

/* Fills in the heartbeat's epoch and distinct pins. If they do not all fit, the epoch is 0, which
 * makes clean wait. Returns 0 or TG_NOMEM. */
int read_pins_report(struct read_pins *pins, struct msg_heartbeat *message);

#endif
