/* SPDX-License-Identifier: Apache-2.0 */
/* The archive key of a timeline page. A timeline's pages sort from newest to oldest. */
#ifndef TG_COORDINATOR_ARCHIVE_TIMELINE_KEY_H
#define TG_COORDINATOR_ARCHIVE_TIMELINE_KEY_H

#include "coordinator/archive/archive_store.h"
#include "coordinator/state/timeline.h"

static inline struct slice timeline_key(timeline_id id, uint64_t after_us, struct buf *key)
{
    buf_clear(key);
    buf_append_u8(key, ARCHIVE_TIMELINE);
    buf_append_u64be(key, id);
    buf_append_u64be(key, ~after_us);
    TG_CHECK_MEMORY(key->err == 0);
    return slice_of(key->data, key->len);
}

#endif
