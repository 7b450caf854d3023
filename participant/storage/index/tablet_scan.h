/* SPDX-License-Identifier: Apache-2.0 */
/* A tablet_cursor that returns only the rows that match the request's condition, and skips blocks
 * where it can. Rows and positions do not depend on which indexes a replica has built. Blocks on I/O;
 * not thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_INDEX_TABLET_SCAN_H
#define TG_PARTICIPANT_STORAGE_INDEX_TABLET_SCAN_H

#include <stdatomic.h>

#include "common/proto/msg_read.h"
#include "common/types/vector.h"
#include "participant/storage/tablet/tablet_set.h"

struct tablet_scan;

/* All that the request points to must outlive the scan, except for the position. Fails as
 * tablet_cursor_open and expr_program_error. */
int tablet_scan_open(struct store *store, struct tablet_set *tablets,
                     const struct msg_read_tablet *request, struct tablet_scan **scan,
                     struct tg_errmsg *msg);
void tablet_scan_close(struct tablet_scan *scan); /* accepts NULL */

/* Once *stop is set, the scan fails with TG_CANCELED at its next block or within the condition. */
void tablet_scan_watch(struct tablet_scan *scan, const atomic_bool *stop);
/* As tablet_cursor_next, but its work is bounded, so it may advance without returning rows. Only
 * tablet_scan_is_done marks the end. A fault in the condition is TG_INVALID. */
int tablet_scan_next(struct tablet_scan *scan, uint32_t max, struct vector *out,
                     struct vector *versions, uint32_t *rows, struct tg_errmsg *msg);
bool tablet_scan_is_done(const struct tablet_scan *scan);
void tablet_scan_position(const struct tablet_scan *scan, struct buf *out);
struct column_type tablet_scan_type(const struct tablet_scan *scan, uint32_t column);
/* Adds the work done since the last call. */
void tablet_scan_take_stats(struct tablet_scan *scan, struct read_stats *stats);

#endif
