/* SPDX-License-Identifier: Apache-2.0 */
/* Ring buffer of recently applied statements. */
#include "coordinator/state/statements.h"

static uint32_t position(const struct statements *statements, uint32_t i)
{
    return (statements->oldest + i) % STATEMENTS_KEPT;
}

const struct done_statement *statements_at(const struct statements *statements, uint32_t i)
{
    return &statements->list[position(statements, i)];
}

const struct done_statement *statements_find(const struct statements *statements,
                                             const struct request_key *key)
{
    if (request_key_is_zero(key))
        return NULL;
    /* Newest first, because retries come soon. */
    for (uint32_t i = statements->count; i > 0; i--) {
        const struct done_statement *done = statements_at(statements, i - 1);
        if (request_key_equal(&done->key, key))
            return done;
    }
    return NULL;
}

struct done_statement *statements_add(struct statements *statements)
{
    if (statements->count == STATEMENTS_KEPT)
        statements->oldest = position(statements, 1);
    else
        statements->count++;
    return &statements->list[position(statements, statements->count - 1)];
}
