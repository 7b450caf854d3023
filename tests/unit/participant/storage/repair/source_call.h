/* SPDX-License-Identifier: Apache-2.0 */
/* Calls a clone source in the same process. */
#ifndef TG_TESTS_UNIT_PARTICIPANT_STORAGE_REPAIR_SOURCE_CALL_H
#define TG_TESTS_UNIT_PARTICIPANT_STORAGE_REPAIR_SOURCE_CALL_H

#include "common/base/completion.h"
#include "participant/storage/repair/clone_source.h"

struct source_wait {
    struct completion completion;
    struct buf *header, *payload;
};

static inline void on_source_done(void *data, int err, struct buf *header, struct buf *payload)
{
    struct source_wait *wait = data;

    buf_append(wait->header, header->data, header->len);
    buf_append(wait->payload, payload->data, payload->len);
    completion_signal(&wait->completion, err);
}

static inline int source_call(struct clone_source *source, node_id node, uint16_t type,
                              const struct buf *request, struct buf *header, struct buf *payload)
{
    struct source_wait wait = {COMPLETION_INIT, header, payload};

    clone_source_serve(source, node, type, slice_of(request->data, request->len), on_source_done,
                       &wait);
    return completion_wait(&wait.completion);
}

#endif
