/* SPDX-License-Identifier: Apache-2.0 */
/* Checks whether rows are already in key order, as in most loads. Working column by column is much
 * cheaper than comparing whole keys. */
#ifndef TG_PARTICIPANT_STORAGE_ROWSET_KEY_ORDER_H
#define TG_PARTICIPANT_STORAGE_ROWSET_KEY_ORDER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/types/vector.h"

struct key_order {
    bool sorted;     /* ascending, equal keys allowed */
    bool duplicates; /* some keys are equal; set only if sorted */
};

/* `ties` is scratch space of `rows` bytes. */
struct key_order key_order_check(const struct vector *const *keys, uint32_t key_count,
                                 uint32_t rows, uint8_t *ties);

#endif
