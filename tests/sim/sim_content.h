/* SPDX-License-Identifier: Apache-2.0 */
/* Rowset contents derived from the tablet and rowset ids, so that any reader can verify them. Most
 * are small; some span extents of both size classes. */
#ifndef TG_TESTS_SIM_SIM_CONTENT_H
#define TG_TESTS_SIM_SIM_CONTENT_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/model/rowset.h"
#include "common/proto/msg_replicate.h"

/* Contents start with this string, then the tablet and rowset ids (8 bytes each). */
#define SIM_CONTENT_MAGIC "simulated rows: "

uint32_t sim_content_bytes(rowset_id rowset);
/* Appends the contents to `out`. */
void sim_content_make(tablet_id tablet, rowset_id rowset, struct buf *out);
bool sim_content_is(tablet_id tablet, rowset_id rowset, struct slice bytes);
struct digest sim_content_digest(tablet_id tablet, rowset_id rowset);
/* Builds the rowset metadata. The caller closes it. */
void sim_content_meta(tablet_id tablet, rowset_id rowset, table_id table, txn_id txn,
                      struct rowset_meta *meta);
/* Encodes `message` with the piece at offset `sent`, plus the seal if it is the last. The caller
 * fills in the other fields. Returns the piece's length. */
uint32_t sim_content_piece(struct msg_replicate *message, tablet_id tablet,
                           const struct buf *content, uint32_t sent, struct buf *header,
                           struct buf *payload);

#endif
