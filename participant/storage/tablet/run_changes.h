/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the changes of a DUPLICATE tablet from its runs, for versions that the changelog no longer has.
 * Rows, order and positions are those of a sequential read of their rowsets. Blocks. */
#ifndef TG_PARTICIPANT_STORAGE_TABLET_RUN_CHANGES_H
#define TG_PARTICIPANT_STORAGE_TABLET_RUN_CHANGES_H

#include "participant/storage/rowset/merge_cursor.h"
#include "participant/storage/tablet/tablet_set.h"

/* The rows from `next` on, up to version `last`. Those versions are above the horizon, at most
 * changelog_start, and not in the version map. */
struct run_changes {
    struct place next;
    version_t last;
};

static inline bool run_changes_is_done(const struct run_changes *range)
{
    return range->next.version == 0 || range->next.version > range->last;
}

/* Like merge_cursor_next with the options of a sequential read, and advances the range. Unless the rows
 * are cached, this scans a run. */
int run_changes_next(struct run_changes *range, const struct tablet_state *state,
                     struct window_cache *cache, const struct merge_options *options, uint32_t max,
                     struct vector *out, struct vector *versions, uint32_t *rows,
                     struct tg_errmsg *msg);

#endif
