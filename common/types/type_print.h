/* SPDX-License-Identifier: Apache-2.0 */
/* The bulk form of type_print. */
#ifndef TG_COMMON_TYPES_TYPE_PRINT_H
#define TG_COMMON_TYPES_TYPE_PRINT_H

#include "common/types/types.h"

/* Formats `count` adjacent values of a fixed-width type. Value i and then `after` are written at
 * to[i], which is advanced past them. May overwrite TYPE_TEXT_MAX bytes at each position. */
void type_print_column(struct column_type type, const void *values, uint32_t count, uint8_t after,
                       uint8_t **to);

#endif
