/* SPDX-License-Identifier: Apache-2.0 */
/* A set of field names of fixed size, in which a name can be mistaken for another. Case is ignored.
 * Names that came with NULL are kept apart from those that came with a value. */
#ifndef TG_FORMATS_TEXT_NAME_SET_H
#define TG_FORMATS_TEXT_NAME_SET_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"

enum { NAME_SET_SLOTS = 4096 };

/* Starts zeroed. */
struct name_set {
    uint64_t bits[2][NAME_SET_SLOTS / 64]; /* by is_null, then by slot */
};

static inline uint32_t name_set_slot(struct slice name)
{
    uint32_t hash = 2166136261u; /* FNV-1a */

    for (size_t i = 0; i < name.len; i++)
        hash = (hash ^ (name.data[i] | 0x20u)) * 16777619u;
    return (hash ^ hash >> 15) % NAME_SET_SLOTS;
}

static inline void name_set_add(struct name_set *set, uint32_t slot, bool is_null)
{
    set->bits[is_null][slot / 64] |= UINT64_C(1) << slot % 64;
}

static inline bool name_set_has(const struct name_set *set, uint32_t slot, bool is_null)
{
    return set->bits[is_null][slot / 64] >> slot % 64 & 1;
}

static inline void name_set_merge(struct name_set *set, const struct name_set *other)
{
    for (uint32_t i = 0; i < NAME_SET_SLOTS / 64; i++) {
        set->bits[0][i] |= other->bits[0][i];
        set->bits[1][i] |= other->bits[1][i];
    }
}

#endif
