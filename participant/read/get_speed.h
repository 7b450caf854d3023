/* SPDX-License-Identifier: Apache-2.0 */
/* Predicts whether a get will be fast, that is, served from memory without much merging, from the
 * recent gets of its table. Performs no I/O. Not thread-safe. */
#ifndef TG_PARTICIPANT_READ_GET_SPEED_H
#define TG_PARTICIPANT_READ_GET_SPEED_H

#include <stdbool.h>
#include <stdint.h>

#include "common/types/ids.h"

enum {
    GET_FAST_US = 200,
    GET_FAST_STREAK = 32, /* so at most one of this many predictions is wrong */
    GET_SPEED_TABLES = 64
};

/* Private. The zero value predicts no fast get. */
struct get_speed {
    struct get_streak {
        table_id table;
        unsigned fast;
    } streaks[GET_SPEED_TABLES];
};

static inline void get_speed_record(struct get_speed *speed, table_id table, bool fast)
{
    struct get_streak *streak = &speed->streaks[table % GET_SPEED_TABLES];

    if (streak->table != table || !fast)
        *streak = (struct get_streak){.table = table};
    streak->fast += fast && streak->fast < GET_FAST_STREAK;
}

static inline bool get_speed_is_fast(const struct get_speed *speed, table_id table)
{
    const struct get_streak *streak = &speed->streaks[table % GET_SPEED_TABLES];

    return streak->table == table && streak->fast == GET_FAST_STREAK;
}

#endif
