/* SPDX-License-Identifier: Apache-2.0 */
/* A list of ranges. */
#include "coordinator/machine/state/id_skips.h"

#include <string.h>

#include "common/base/check.h"

RECORD_DEFINE(id_skip, ID_SKIP_FIELDS, );
RECORD_DEFINE(id_skips, ID_SKIPS_FIELDS, );

void id_skips_add(struct id_skips *skips, struct id_skip skip)
{
    if (skips->count == ID_SKIPS_MAX)
        memmove(skips->list, skips->list + 1, --skips->count * sizeof skip);
    skips->list = tg_must_reallocarray(skips->list, skips->count + 1, sizeof skip);
    skips->list[skips->count++] = skip;
}

uint64_t id_skips_next(const struct id_skips *skips, uint64_t id)
{
    for (uint32_t i = 0; i < skips->count; i++)
        if (id >= skips->list[i].from && id < skips->list[i].to)
            id = skips->list[i].to;
    return id;
}
