/* SPDX-License-Identifier: Apache-2.0 */
/* The ranges of transaction ids that a recovery or the restore of a backup has skipped. The archive
 * can be read only from the newest id down, so it cannot tell a listing where the next id is. */
#ifndef TG_COORDINATOR_MACHINE_STATE_ID_SKIPS_H
#define TG_COORDINATOR_MACHINE_STATE_ID_SKIPS_H

#include "common/codec/record.h"

enum { ID_SKIPS_MAX = 4096 }; /* beyond this, the oldest range is discarded */

#define ID_SKIP_FIELDS(F)   \
    F(UINT(uint64_t), from) \
    F(UINT(uint64_t), to) /* exclusive */
RECORD_DECLARE(id_skip, ID_SKIP_FIELDS);

/* Ascending. Zeroed when empty; free it with record_close. */
#define ID_SKIPS_FIELDS(F) F(LIST(RECORD(id_skip), count, ID_SKIPS_MAX), list)
RECORD_DECLARE(id_skips, ID_SKIPS_FIELDS);

void id_skips_add(struct id_skips *skips, struct id_skip skip);
/* The lowest id from `id` on that was not skipped. */
uint64_t id_skips_next(const struct id_skips *skips, uint64_t id);

#endif
