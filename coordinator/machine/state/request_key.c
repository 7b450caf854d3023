/* SPDX-License-Identifier: Apache-2.0 */
/* Request keys. */
#include "coordinator/machine/state/request_key.h"

RECORD_DEFINE(request_key, REQUEST_KEY_FIELDS, .bare = true);

bool request_key_equal(const struct request_key *a, const struct request_key *b)
{
    return a->node == b->node && a->epoch == b->epoch && a->request == b->request;
}

bool request_key_is_zero(const struct request_key *key)
{
    return key->node == 0 && key->epoch == 0 && key->request == 0;
}
