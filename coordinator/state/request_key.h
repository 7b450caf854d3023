/* SPDX-License-Identifier: Apache-2.0 */
/* The idempotency key of a request: a retry with the same key gets the original result (rule 7). */
#ifndef TG_COORDINATOR_STATE_REQUEST_KEY_H
#define TG_COORDINATOR_STATE_REQUEST_KEY_H

#include <stdbool.h>

#include "common/model/ids.h"

/* A participant uses its id, its registration epoch and a request number. For a client, node is 0
 * and the other fields are 128 random bits. The all-zero key means "no key". */
struct request_key {
    node_id node;
    uint64_t epoch;
    uint64_t request;
};

bool request_key_equal(const struct request_key *a, const struct request_key *b);
bool request_key_is_zero(const struct request_key *key);
enum { REQUEST_KEY_FIELDS = 3 }; /* encoded */

#endif
