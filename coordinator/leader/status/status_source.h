/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the facts from a coordinator's memory, and keeps them briefly, so that any number of callers
 * cost few passes over the tablets. Event loop only. */
#ifndef TG_COORDINATOR_LEADER_STATUS_STATUS_SOURCE_H
#define TG_COORDINATOR_LEADER_STATUS_STATUS_SOURCE_H

#include "coordinator/leader/daemon/daemon.h"
#include "coordinator/leader/daemon/quarantine_source.h"
#include "coordinator/leader/status/status_facts.h"

struct status_source {
    /* Set by the owner. The pointers are borrowed. */
    const struct daemon_context *context;
    struct daemon *const *jobs;                 /* *jobs may be NULL */
    struct daemon *const *repairs;              /* likewise */
    const struct quarantine_source *quarantine; /* may be NULL */
    enum status_disk disk;                      /* these four describe this coordinator */
    uint64_t disk_free_bytes;
    uint32_t alarms;
    struct activity_report activities;

    /* Private; starts zeroed. */
    struct status_facts facts;
    size_t capacity;
    uint64_t until_ms;
    uint64_t applied[2], mark_ms; /* the applied index of one and two periods ago */
    uint64_t started_ms;          /* of the first tick */
};

/* Call several times a second. */
void status_source_tick(struct status_source *source);
/* The result is valid until the next call of any of these functions. */
const struct status_facts *status_source_facts(struct status_source *source);
void status_source_close(struct status_source *source);

#endif
