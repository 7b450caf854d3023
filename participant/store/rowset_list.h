/* SPDX-License-Identifier: Apache-2.0 */
/* Lists every rowset in the store with its status, for operators and leak checks. Scans all
 * metadata, so do not call it on an event loop. */
#ifndef TG_PARTICIPANT_STORE_ROWSET_LIST_H
#define TG_PARTICIPANT_STORE_ROWSET_LIST_H

#include "participant/store/store.h"

enum { ROWSET_LIST_MAX = 1 << 20 };

enum rowset_standing {
    ROWSET_STANDING_BOUND = 1,    /* present and bound by a version */
    ROWSET_STANDING_SEALED = 2,   /* staged, complete */
    ROWSET_STANDING_OPEN = 3,     /* staged, being written or left by a crash */
    ROWSET_STANDING_DROPPING = 4, /* staged, being dropped */
    /* Inconsistencies, unless the store changed during the scan: */
    ROWSET_STANDING_MISSING = 5, /* bound by a version but absent */
    ROWSET_STANDING_LEAKED = 6   /* present, at least in part, but unreferenced */
};

struct rowset_listed {
    tablet_id tablet;
    rowset_id rowset;
    txn_id txn; /* 0 if unknown */
    enum rowset_standing standing;
};

/* Sorted by tablet and rowset; the caller frees *list. Errors: TG_LIMIT (more than
 * ROWSET_LIST_MAX), TG_CORRUPT, TG_NOMEM, TG_IO. */
int rowset_list(struct store *store, struct rowset_listed **list, uint32_t *count);

#endif
