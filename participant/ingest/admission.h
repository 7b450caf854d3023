/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when a new load may begin, from how long the running ones wait for CPU and for a quorum
 * of stores. No I/O and no clock; not thread-safe. Times are monotonic milliseconds.
 *
 * Loads are classed by size, so that small ones do not queue behind large ones. A class has no
 * limit until its loads wait longer than the target. It then runs only as much as it has recently
 * finished within that time, which by Little's law keeps the wait near the target. PIE (RFC 8033)
 * estimates a queue's delay in the same way.
 *
 * Loads beyond the limit are queued. From a queue that does not drain, the newest load is taken,
 * because its client still has time (adaptive LIFO: B. Maurer, "Fail at Scale", ACM Queue, 2015).
 * So that none starves, a load goes first once it has waited longer than the clients that give
 * up.
 *
 * A load also stays queued while its owner says that it lacks memory (load_admission.c). */
#ifndef TG_PARTICIPANT_INGEST_ADMISSION_H
#define TG_PARTICIPANT_INGEST_ADMISSION_H

#include <stdbool.h>
#include <stdint.h>

enum {
    ADMISSION_TICK_MS = 50,
    ADMISSION_TARGET_MS = 1000,         /* more if syncs are slow */
    ADMISSION_CLIENT_TIMEOUT_MS = 6000, /* assumed until a client gives up later */
    ADMISSION_QUEUE_MS_MAX = 300 * 1000,
    ADMISSION_CLASSES = 5,
    ADMISSION_USERS = 61 /* users whose hashes collide are treated as one */
};

enum admission_activity {
    ADMISSION_IDLE,     /* waits for its input or for the leader */
    ADMISSION_BUSY,     /* needs CPU or a quorum of stores */
    ADMISSION_FINISHING /* waits only for replicas beyond the quorum, or for its commit */
};

/* One load. Its owner zeroes it, sets the first group of fields, and updates the second group
 * before each tick. */
struct admission_ticket {
    void *data;
    uint64_t user; /* from fair_share_user() */
    uint64_t size; /* input bytes, or 0 if unknown */

    enum admission_activity activity;
    uint64_t progress; /* bytes read and written */
    bool lacks_memory; /* its minimum of memory is not available */

    enum { TICKET_OUTSIDE, TICKET_QUEUED, TICKET_RUNNING } state; /* may be read */
    /* Private. */
    bool is_counted;     /* in running_bytes */
    uint64_t arrived_ms; /* 0 unless it was queued */
    uint64_t probed_age_ms;
    uint64_t run_ms, idle_ms;
    uint64_t step_ms, step_start; /* time spent busy since `progress` was step_start */
    struct admission_ticket *prev, *next;
};

struct admission_class {
    struct admission_ticket *queued, *running; /* oldest first */
    bool is_limited;
    uint64_t running_bytes;
    double finished_bytes;              /* per target time; a moving average */
    double user_bytes[ADMISSION_USERS]; /* recently admitted */
    uint64_t peak_ms;                   /* the longest wait under this limit */
    uint64_t calm_ms;                   /* time during which no load has waited long */
    uint64_t queued_ms;                 /* time during which loads were queued under this limit */
    uint64_t client_timeout_ms; /* the highest age at which a client gave up a running load */
};

/* Starts zeroed. */
struct admission {
    struct admission_class classes[ADMISSION_CLASSES];
    uint64_t ticked_ms;
    uint64_t lag_ms; /* how late ticks are, for lack of CPU; a moving average */
    unsigned queued; /* loads; may be read */
};

/* Whether a new load has to be queued. */
bool admission_is_full(const struct admission *admission, const struct admission_ticket *ticket);
void admission_enqueue(struct admission *admission, struct admission_ticket *ticket,
                       uint64_t now_ms);
/* Counts a new or queued load as running, even if that exceeds the limit of its class. */
void admission_run(struct admission *admission, struct admission_ticket *ticket);
/* Returns a queued load that the limits allow, or NULL. The caller either runs it or sets its
 * lacks_memory. After admission_leave and admission_tick, call it until it returns NULL. */
struct admission_ticket *admission_next(const struct admission *admission, uint64_t now_ms);

/* Whether to check now that a queued load still has a client, because the load is about to go
 * first. */
bool admission_take_probe(const struct admission *admission, struct admission_ticket *ticket,
                          uint64_t age_ms);

/* Removes a ticket, if it is queued or running. */
void admission_leave(struct admission *admission, struct admission_ticket *ticket, bool is_stored,
                     bool is_abandoned, uint64_t now_ms);
/* Call every ADMISSION_TICK_MS while there are tickets, and before the first. commit_ms is what the
 * store needs for a commit of hardly any data. */
void admission_tick(struct admission *admission, uint64_t commit_ms, uint64_t now_ms);

/* Whether loads have had to queue for several seconds, and still do. */
bool admission_is_overloaded(const struct admission *admission, uint64_t now_ms);

#endif
