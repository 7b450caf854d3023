/* SPDX-License-Identifier: Apache-2.0 */
/* How timeline pages are stored in the archive, one per row. Pure functions; see "Archive table" in
 * docs/internals/formats.md.
 *
 * A database's timeline has every instant of its tables. A table's page therefore
 * only refers to that timeline if the same put has the pages with its instants. A put is stored or lost
 * as a whole, so a reference never outlives them. */
#ifndef TG_COORDINATOR_LEADER_ARCHIVE_TIMELINE_ROWS_H
#define TG_COORDINATOR_LEADER_ARCHIVE_TIMELINE_ROWS_H

#include "coordinator/leader/archive/archive_store.h"
#include "coordinator/machine/state/state.h"

/* Sets `key`. A timeline's pages sort from newest to oldest. */
struct slice timeline_key(timeline_id id, uint64_t after_us, struct buf *key);

/* Appends the rows of the oldest sealed pages, as many as one put takes. Returns their number. */
uint32_t timeline_rows_encode(const struct state *state, struct buf *rows);

/* Decodes a row. *source is the timeline that has the page's instants; if that is another than its own,
 * the page is empty. Returns 0, TG_CORRUPT, TG_UNSUPPORTED or TG_NOMEM. Free the page with record_close,
 * also after an error. */
int timeline_row_decode(struct slice key, struct slice value, struct timeline_page *page,
                        timeline_id *source);

#endif
