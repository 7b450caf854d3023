/* SPDX-License-Identifier: Apache-2.0 */
/* The values of a table's leading key columns, as a get or a range read gives them. Pure. */
#ifndef TG_COMMON_CATALOG_KEY_PREFIX_H
#define TG_COMMON_CATALOG_KEY_PREFIX_H

#include "common/catalog/partition.h"
#include "common/types/time_zone.h"
#include "common/types/vector.h"

struct key_prefix {
    uint32_t count;
    struct vector *vectors;        /* of one row each; owned */
    const struct vector **columns; /* pointers to them; owned */
};

/* Converts `count` texts; \N is NULL. Times with an offset are converted to `zone`. Fails with
 * TG_INVALID (too many values, or one that its column cannot hold exactly) or TG_NOMEM. Close the key
 * in either case. */
int key_prefix_parse(const struct schema *schema, const struct time_zone *zone,
                     const struct buf *texts, uint32_t count, struct key_prefix *key,
                     struct tg_errmsg *msg);
void key_prefix_close(struct key_prefix *key);

/* Appends bounds [low, high) of the partition keys of the rows in [from, to), where an empty prefix
 * is unbounded. If `from` and `to` are the same object, the rows are those that start with it.
 * Allocation failure sets the buffers' err. */
void key_prefix_partition_range(const struct partition_map *map, const struct key_prefix *from,
                                const struct key_prefix *to, struct buf *low, struct buf *high);

#endif
