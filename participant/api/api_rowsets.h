/* SPDX-License-Identifier: Apache-2.0 */
/* Diagnostics: GET /api/_rowsets (the status of stored rowsets) and GET /api/_scrub (progress). */
#ifndef TG_PARTICIPANT_API_API_ROWSETS_H
#define TG_PARTICIPANT_API_API_ROWSETS_H

#include "common/http/http_server.h"
#include "common/net/loop.h"
#include "participant/storage/repair/scrubber.h"
#include "participant/storage/store/store.h"

enum { API_ROWSETS_MAX = 10000 /* rowsets listed per response; the counts cover all */ };

struct api_rowsets;

struct api_rowsets *api_rowsets_open(struct loop *loop, struct store *store);
/* Waits for running listings and rejects later ones. Must not be called on the loop. */
void api_rowsets_close(struct api_rowsets *rowsets);
/* Responds with counts by status and a list of the rowsets that are not bound (with all=true, of
 * all rowsets). Call on the loop; the store is read on a worker thread. */
void api_rowsets_respond(struct api_rowsets *rowsets, struct http_exchange *exchange);

void api_scrub_print(struct scrubber *scrubber, struct buf *out);

#endif
