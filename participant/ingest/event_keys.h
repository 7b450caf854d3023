/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the change events of a load whose placeholder has no value to keep, because the key has no row,
 * and those that show two rows of the source under one key of the table.
 *
 * The load lists the key of each event, and examines the list at its end. A placeholder
 * does not matter if a later event replaces or deletes the row, as when Debezium repeats events after
 * a crash. Performs no I/O. One thread at a time. */
#ifndef TG_PARTICIPANT_INGEST_EVENT_KEYS_H
#define TG_PARTICIPANT_INGEST_EVENT_KEYS_H

#include "participant/ingest/partitioner.h"

struct event_key {
    struct event_origin origin;
    uint32_t tablet; /* index in the load's plan */
    uint32_t len;
    enum { EVENT_SETS, EVENT_DELETES, EVENT_KEEPS } kind;
    uint8_t bytes[]; /* the encoded key; private data follows it */
};

static inline struct slice event_key_slice(const struct event_key *key)
{
    return slice_of(key->bytes, key->len);
}

/* Starts zeroed. Its memory is charged to the current account. */
struct event_keys {
    struct buf list;
    size_t count;
    bool has_placeholder;
    const struct event_key **needed; /* must be in the table; ascending by tablet, then by key */
    size_t needed_count;
    const struct event_key *missing; /* the first event that is known to lack its row, or NULL */
    const struct event_key *merged;  /* one that would replace another row of the source, or NULL */
    version_t version;               /* in which `needed` was looked up, or 0 */
};

/* Adds the batch that the partitioner has just run on. Returns 0 or TG_NOMEM. */
int event_keys_add(struct event_keys *keys, const struct partitioner *partitioner,
                   const struct field_rows *rows, const struct row_batch *batch);
/* Sets `needed`, `missing` and, if asked, `merged`, after the last batch. Returns 0 or TG_NOMEM. */
int event_keys_finish(struct event_keys *keys, bool finds_merged);
void event_keys_set_missing(struct event_keys *keys, const struct event_key *key);
/* TG_DATA_QUALITY if a row is merged or missing. For the latter, sets *frame to that of its event. */
int event_keys_check(const struct event_keys *keys, const struct schema *schema,
                     struct frame_header *frame, struct tg_errmsg *msg);
void event_keys_close(struct event_keys *keys);

#endif
