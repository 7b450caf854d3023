/* SPDX-License-Identifier: Apache-2.0 */
/* GET /api/_tablets: local tablet versions and digests, for comparing replicas. */
#ifndef TG_PARTICIPANT_API_API_TABLETS_H
#define TG_PARTICIPANT_API_API_TABLETS_H

#include "common/base/buf.h"
#include "participant/storage/tablet/tablet_set.h"

enum {
    API_TABLETS_MAX = 1024,           /* tablets per response */
    API_TABLETS_VERSIONS_MAX = 200000 /* approximate; bounds the time spent on the loop */
};

/* Appends one page of tablets, each with its last bound version and a digest of all versions. query
 * is "" or "after=TABLET_ID"; the "more" field tells whether another page follows. Returns
 * TG_INVALID or TG_NOMEM on failure. */
int api_tablets_print(struct tablet_set *tablets, const char *query, struct buf *out);

#endif
