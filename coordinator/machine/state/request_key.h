/* SPDX-License-Identifier: Apache-2.0 */
/* The idempotency key of a request: a retry with the same key gets the original result (rule 7:
 * begin is idempotent). */
#ifndef TG_COORDINATOR_MACHINE_STATE_REQUEST_KEY_H
#define TG_COORDINATOR_MACHINE_STATE_REQUEST_KEY_H

#include <stdbool.h>

#include "common/codec/record.h"
#include "common/types/ids.h"

/* A participant uses its id, its registration epoch and a request number. For a client, node is 0
 * and the other fields count up from a random start. The all-zero key means "no key". */
#define REQUEST_KEY_FIELDS(F) \
    F(UINT(node_id), node)    \
    F(UINT(uint64_t), epoch)  \
    F(UINT(uint64_t), request)
RECORD_DECLARE(request_key, REQUEST_KEY_FIELDS);

bool request_key_equal(const struct request_key *a, const struct request_key *b);
bool request_key_is_zero(const struct request_key *key);
#endif
