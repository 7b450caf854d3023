/* SPDX-License-Identifier: Apache-2.0 */
/* The records of the intent log (intent_log.h); see "Intent log" in docs/internals/formats.md.
 *
 *   │ checksum 8 │ position 8 │ message length 4 │ payload length 4 │ message │ payload │
 *
 * A record starts at a multiple of INTENT_RECORD_ALIGN and is found without the help of any
 * other. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_INTENT_RECORD_H
#define TG_PARTICIPANT_STORAGE_STORE_INTENT_RECORD_H

#include <stdint.h>

#include "common/base/buf.h"

enum { INTENT_RECORD_ALIGN = 32 };

struct intent_record {
    uint64_t position;    /* in the log, in bytes */
    struct slice message; /* the header of a MSG_REPLICATE */
    struct slice payload;
};

/* The space that the record takes, including its alignment. */
size_t intent_record_bytes(const struct intent_record *record);
/* `out` has intent_record_bytes() bytes. Each slice must be shorter than 4 GiB; afterwards it
 * points into `out`. */
void intent_record_encode(struct intent_record *record, uint8_t *out);

struct intent_records {
    struct intent_record *list; /* by ascending position; the caller frees it */
    size_t count;
    size_t damaged; /* records that were skipped, as far as their positions were intact */
};
/* Finds the intact records in `file` whose positions are at least `from` and less than 4 GiB beyond
 * it. Their slices point into `file`. Returns 0 or TG_NOMEM. */
int intent_records_find(struct slice file, uint64_t from, struct intent_records *found);

#endif
