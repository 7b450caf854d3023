/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the completed instants of a timeline, newest first: from memory, then from the archive. */
#ifndef TG_COORDINATOR_LEADER_ARCHIVE_TIMELINE_SCAN_H
#define TG_COORDINATOR_LEADER_ARCHIVE_TIMELINE_SCAN_H

#include "common/base/clock.h"
#include "coordinator/leader/archive/archive_store.h"
#include "coordinator/machine/state/timeline.h"

/* Filled in and owned by the caller; must stay valid until done is called. */
struct timeline_scan {
    timeline_id timeline;
    /* The completion times that remain to be read, inclusive. The scan lowers to_us, and sets it to
     * 0 when nothing remains. Another scan can continue from there. */
    uint64_t from_us, to_us;
    struct archive_store *archive;
    struct clock *clock;
    uint64_t deadline_ms; /* monotonic; the scan ends early, without an error, once it has passed */
    /* Returns false to end the scan before this instant. It may get expired instants that are not
     * deleted yet; see archive_expiry.h. */
    bool (*visit)(void *data, const struct instant *instant);
    /* Called once, possibly before timeline_scan_start returns. Errors: TG_QUORUM (the archive is
     * unavailable), TG_CORRUPT (it lacks a page that has not expired). */
    void (*done)(void *data, int err, const char *error);
    void *data;
    /* Private. */
    uint32_t fetch_pages;
    uint64_t expired_us;
    timeline_id source; /* whose pages are being read; if not `timeline`, */
    uint64_t source_us; /* only down to this time, exclusive */
};

/* Uses `timeline` only during the call. Loop only. */
void timeline_scan_start(struct timeline_scan *scan, const struct timeline *timeline);

#endif
