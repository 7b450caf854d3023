/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a version of a local tablet from its runs and its changelog. Rows, their order and resume
 * positions are the same on every replica, whatever it has compacted (docs/internals/storage.md). Blocks on
 * I/O; not thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_TABLET_TABLET_CURSOR_H
#define TG_PARTICIPANT_STORAGE_TABLET_TABLET_CURSOR_H

#include "common/proto/msg_read.h"
#include "common/types/vector.h"
#include "participant/storage/rowset/block_filter.h"
#include "participant/storage/tablet/tablet_set.h"

struct tablet_cursor;

/* The request's schema, columns and key range must outlive the cursor. Errors: TG_BEHIND,
 * TG_EXPIRED (by this replica's retention record), and those of merge_cursor_open. */
int tablet_cursor_open(struct store *store, struct tablet_set *tablets,
                       const struct msg_read_tablet *request, struct tablet_cursor **cursor,
                       struct tg_errmsg *msg);
/* The same with a filter, which must outlive the cursor. With `raw`, a keyed tablet returns its rows
 * as stored, by key, including some that are replaced or deleted. Those differ between replicas. */
int tablet_cursor_open_filtered(struct store *store, struct tablet_set *tablets,
                                const struct msg_read_tablet *request, struct block_filter *filter,
                                bool raw, struct tablet_cursor **cursor, struct tg_errmsg *msg);
/* Whether the request's range is that of a get of one complete key. */
bool tablet_cursor_is_single_key(const struct msg_read_tablet *request);
/* Accepts NULL. */
void tablet_cursor_close(struct tablet_cursor *cursor);

/* Like merge_cursor_next, but replaces the vectors' contents. If a run is corrupt, the tablet's runs
 * are discarded and the read continues from the changelog, unless that was trimmed. */
int tablet_cursor_next(struct tablet_cursor *cursor, uint32_t max, struct vector *out,
                       struct vector *versions, uint32_t *rows, struct tg_errmsg *msg);
/* As merge_cursor_skip_to, but a corrupt run may undo the skip. */
int tablet_cursor_skip_to(struct tablet_cursor *cursor, struct slice key);
/* Carries out the request's skip_rows, before the first read. See merge_cursor_skip_blocks. */
int tablet_cursor_skip_rows(struct tablet_cursor *cursor, uint64_t *rows, struct tg_errmsg *msg);
/* See merge_cursor.h. */
bool tablet_cursor_is_done(const struct tablet_cursor *cursor);
void tablet_cursor_position(const struct tablet_cursor *cursor, struct buf *out);
struct column_type tablet_cursor_type(const struct tablet_cursor *cursor, uint32_t column);

/* Returns the struct merge_input that a read of `version` merges, which excludes the bulk versions of a
 * DUPLICATE tablet above `clustered`. May replace state->map.
 * The caller closes `inputs`, also after an error. */
int tablet_cursor_inputs(struct tablet_state *state, version_t version, bool keyed,
                         version_t clustered, struct buf *inputs);

#endif
