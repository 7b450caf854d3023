/* SPDX-License-Identifier: Apache-2.0 */
/* Recently applied DDL statements by request key. A statement that is retried after a leader change
 * gets its original result instead of "already exists". */
#ifndef TG_COORDINATOR_MACHINE_STATE_STATEMENTS_H
#define TG_COORDINATOR_MACHINE_STATE_STATEMENTS_H

#include <stdint.h>

#include "common/catalog/txn.h"
#include "common/types/ids.h"
#include "coordinator/machine/state/request_key.h"

/* A retry arrives within the request's deadline, so it is only mistaken for a new statement if this
 * many others are applied in between. */
enum { STATEMENTS_KEPT = 1024 };

struct applied_statement {
    struct request_key key;
    table_id table; /* this and the following fields are from the apply_result */
    txn_id txn;
    uint64_t time_us;
};

struct statements {
    uint32_t count;
    struct applied_statement list[STATEMENTS_KEPT]; /* oldest first */
};

/* Returns NULL if the key is unknown, evicted or zero. */
const struct applied_statement *statements_find(const struct statements *statements,
                                                const struct request_key *key);

/* Appends an entry for the caller to fill, evicting the oldest if the list is full. */
struct applied_statement *statements_add(struct statements *statements);

#endif
