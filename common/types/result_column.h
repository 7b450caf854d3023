/* SPDX-License-Identifier: Apache-2.0 */
/* Describes a column to the writers of output formats. */
#ifndef TG_COMMON_TYPES_RESULT_COLUMN_H
#define TG_COMMON_TYPES_RESULT_COLUMN_H

#include "common/types/type_tree.h"

/* The pointers are borrowed, usually from a schema. */
struct result_column {
    const char *name;
    struct column_type type;
    const struct type_node *tree; /* of a nested type, otherwise NULL */
    /* Of a TIMESTAMP that Arrow is to show as an instant: the zone of its stored values. Otherwise
     * NULL. */
    const struct time_zone *zone;
};

#endif
