/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a version of a local tablet from its runs and its changelog. Rows, their order and resume
 * positions are the same on every replica, whatever it has compacted (docs/storage.md). Blocks on
 * I/O; not thread-safe. */
#ifndef TG_PARTICIPANT_TABLET_TABLET_CURSOR_H
#define TG_PARTICIPANT_TABLET_TABLET_CURSOR_H

#include "common/model/vector.h"
#include "common/proto/msg_read.h"
#include "participant/tablet/tablet_set.h"

struct tablet_cursor;

/* The request's schema, columns and key range must outlive the cursor. Errors: TG_BEHIND,
 * TG_EXPIRED (by this replica's retention record), and those of merge_cursor_open. */
int tablet_cursor_open(struct store *store, struct tablet_set *tablets,
                       const struct msg_read_tablet *request, struct tablet_cursor **cursor,
                       struct tg_errmsg *msg);
/* Accepts NULL. */
void tablet_cursor_close(struct tablet_cursor *cursor);

/* Like merge_cursor_next, but replaces the vectors' contents. If a run is corrupt, the tablet's runs
 * are discarded and the read continues from the changelog, unless that was trimmed. */
int tablet_cursor_next(struct tablet_cursor *cursor, uint32_t max, struct vector *out,
                       struct vector *versions, uint32_t *rows, struct tg_errmsg *msg);
/* See merge_cursor.h. */
bool tablet_cursor_is_done(const struct tablet_cursor *cursor);
void tablet_cursor_position(const struct tablet_cursor *cursor, struct buf *out);
struct column_type tablet_cursor_type(const struct tablet_cursor *cursor, uint32_t column);

/* Returns the struct merge_input that a read of `version` merges, which excludes the bulk versions of a
 * DUPLICATE tablet. May replace state->map. The caller closes `inputs`, also after an error. */
int tablet_cursor_inputs(struct tablet_state *state, version_t version, bool keyed,
                         struct buf *inputs);

#endif
