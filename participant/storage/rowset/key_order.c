/* SPDX-License-Identifier: Apache-2.0 */
/* Compares adjacent rows one key column at a time. ties[i] records whether rows i - 1 and i are
 * equal in all columns so far. */
#include "participant/storage/rowset/key_order.h"

#include <string.h>

/* Defines a function that returns true if any pair of tied rows descends in this column. */
#define DEFINE_DESCENDS(name, c_type)                                          \
    static bool name(const void *fixed, uint32_t rows, uint8_t *restrict ties) \
    {                                                                          \
        const c_type *values = fixed;                                          \
        uint8_t down = 0;                                                      \
        for (uint32_t i = 1; i < rows; i++) {                                  \
            down |= (uint8_t)(ties[i] & (values[i - 1] > values[i]));          \
            ties[i] &= values[i - 1] == values[i];                             \
        }                                                                      \
        return down != 0;                                                      \
    }

DEFINE_DESCENDS(descends_1, int8_t)
DEFINE_DESCENDS(descends_2, int16_t)
DEFINE_DESCENDS(descends_4, int32_t)
DEFINE_DESCENDS(descends_8, int64_t)
DEFINE_DESCENDS(descends_16, __int128)

static bool descends_generic(const struct vector *column, uint32_t rows, uint8_t *ties)
{
    for (uint32_t i = 1; i < rows; i++) {
        if (ties[i] == 0)
            continue;
        int order = vector_compare(column, i - 1, column, i);
        if (order > 0)
            return true;
        ties[i] = order == 0;
    }
    return false;
}

/* Integers, dates and decimals sort like their integer representation. */
static bool sorts_as_integer(const struct vector *column)
{
    return column->width > 0 && !column->has_nulls && column->type.kind != TYPE_FLOAT &&
           column->type.kind != TYPE_DOUBLE;
}

static bool descends(const struct vector *column, uint32_t rows, uint8_t *ties)
{
    if (!sorts_as_integer(column))
        return descends_generic(column, rows, ties);
    switch (column->width) {
    case 1:
        return descends_1(column->fixed, rows, ties);
    case 2:
        return descends_2(column->fixed, rows, ties);
    case 4:
        return descends_4(column->fixed, rows, ties);
    case 8:
        return descends_8(column->fixed, rows, ties);
    default:
        return descends_16(column->fixed, rows, ties);
    }
}

struct key_order key_order_check(const struct vector *const *keys, uint32_t key_count,
                                 uint32_t rows, uint8_t *ties)
{
    struct key_order order = {.sorted = true};

    memset(ties, 1, rows);
    for (uint32_t i = 0; i < key_count && order.sorted; i++)
        order.sorted = !descends(keys[i], rows, ties);
    for (uint32_t i = 1; i < rows && order.sorted && !order.duplicates; i++)
        order.duplicates = ties[i] != 0;
    return order;
}
