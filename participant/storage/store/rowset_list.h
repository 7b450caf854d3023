/* SPDX-License-Identifier: Apache-2.0 */
/* Lists every rowset outside packs with its status, for operators and leak checks. Scans all
 * metadata, so do not call it on an event loop. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_ROWSET_LIST_H
#define TG_PARTICIPANT_STORAGE_STORE_ROWSET_LIST_H

#include "participant/storage/store/store.h"

enum { ROWSET_LIST_MAX = 1 << 20 };

enum rowset_status {
    ROWSET_STATUS_BOUND = 1,    /* present and bound by a version */
    ROWSET_STATUS_SEALED = 2,   /* staged, complete */
    ROWSET_STATUS_OPEN = 3,     /* staged, being written or left by a crash */
    ROWSET_STATUS_DROPPING = 4, /* staged, being dropped */
    /* Inconsistencies, unless the store changed during the scan: */
    ROWSET_STATUS_MISSING = 5, /* bound by a version but absent */
    ROWSET_STATUS_LEAKED = 6   /* present, at least in part, but unreferenced */
};

struct rowset_listed {
    tablet_id tablet;
    rowset_id rowset;
    txn_id txn; /* 0 if unknown */
    enum rowset_status status;
};

/* Sorted by tablet and rowset; the caller frees *list. Errors: TG_LIMIT (more than
 * ROWSET_LIST_MAX), TG_CORRUPT (a key, or a version record, whose rowsets are then unknown),
 * TG_NOMEM, TG_IO. */
int rowset_list(struct store *store, struct rowset_listed **list, uint32_t *count);
/* Like rowset_list, for one tablet. The rowsets of other tablets do not count toward the limit, and
 * their corrupt records cause no error. */
int rowset_list_tablet(struct store *store, tablet_id tablet, struct rowset_listed **list,
                       uint32_t *count);

#endif
