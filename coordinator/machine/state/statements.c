/* SPDX-License-Identifier: Apache-2.0 */
/* Recently applied statements. */
#include "coordinator/machine/state/statements.h"

#include <string.h>

const struct applied_statement *statements_find(const struct statements *statements,
                                                const struct request_key *key)
{
    if (request_key_is_zero(key))
        return NULL;
    /* Newest first, because retries come soon. */
    for (uint32_t i = statements->count; i > 0; i--) {
        const struct applied_statement *done = &statements->list[i - 1];
        if (request_key_equal(&done->key, key))
            return done;
    }
    return NULL;
}

struct applied_statement *statements_add(struct statements *statements)
{
    if (statements->count == STATEMENTS_KEPT) { /* DDL is rare enough to shift the array */
        statements->count--;
        memmove(statements->list, statements->list + 1,
                statements->count * sizeof statements->list[0]);
    }
    return &statements->list[statements->count++];
}
