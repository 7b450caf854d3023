/* SPDX-License-Identifier: Apache-2.0 */
/* Periodically reads all bound data on a throttled background thread, so that latent corruption is
 * found while other replicas are still healthy. Findings go to the corruption list. After a restart
 * it finishes the interrupted pass, if any, and then begins a new one. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_SCRUBBER_H
#define TG_PARTICIPANT_STORAGE_REPAIR_SCRUBBER_H

#include "common/base/clock.h"
#include "participant/storage/repair/corruption_list.h"
#include "participant/storage/store/store.h"
#include "participant/storage/tablet/tablet_set.h"

enum {
    SCRUB_SAVE_MS = 10000,   /* between two updates of the stored position and of the rate */
    SCRUB_PASS_PERCENT = 67, /* of the interval; the rest allows for a busy disk */
    SCRUB_POLL_MS = 200,     /* polling interval while waiting */
    SCRUB_RECHECK_MS = 500   /* delay before confirming corruption; a repair may be running */
};

struct scrubber_options {
    struct store *store;
    struct tablet_set *tablets;
    struct corruption_list *corruption;
    struct clock *clock;
    uint64_t bytes_per_s; /* raised if a pass needs more to end in time; 0: no limit */
    uint64_t interval_ms; /* between the starts of two passes; 0 disables scrubbing */
};

struct scrubber_state {
    bool running;         /* a pass is running */
    tablet_id tablet;     /* being read */
    uint64_t bytes_per_s; /* the current limit */
    uint64_t passes;      /* completed */
    uint64_t bytes;       /* read in total */
    uint64_t rowsets;     /* read in total */
    uint64_t corrupt;     /* tablets found corrupt */
    uint64_t pass_ms;     /* duration of the last complete pass */
    uint64_t pass_bytes;  /* bytes read by that pass */
};

struct scrubber;

struct scrubber *scrubber_open(const struct scrubber_options *options);
/* Interrupts the current pass and joins the thread. Accepts NULL. */
void scrubber_close(struct scrubber *scrubber);
/* Copies the statistics. Thread-safe; does no I/O. */
void scrubber_get_state(struct scrubber *scrubber, struct scrubber_state *state);

#endif
