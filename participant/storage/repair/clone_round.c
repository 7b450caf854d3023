/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a round's requests. */
#include "participant/storage/repair/clone_round.h"

#include "common/base/check.h"
#include "participant/storage/store/rowset_reader.h"

uint32_t clone_peer_count(const struct clone_tablet *clone)
{
    return clone->request.peer_count + (clone->request.source != clone->request.node);
}

int clone_call(struct clone_tablet *clone, uint32_t peer, enum message_type type,
               struct clone_ref *request, void *reply, struct buf *payload, struct tg_errmsg *msg)
{
    TG_CHECK(peer < clone_peer_count(clone));
    const struct msg_clone *round = &clone->request;
    const struct message_info *info = message_find((uint16_t)type);
    uint32_t sources = round->source != round->node;
    const char *address = peer < sources ? round->address : round->peers[peer - sources].address;
    struct buf header = BUF_INIT;
    struct buf response = BUF_INIT;

    if (atomic_load(clone->stop))
        return tg_fail(msg, TG_CANCELED, "the node is shutting down");
    *request = (struct clone_ref){.source = peer < sources ? round->source
                                                           : round->peers[peer - sources].node,
                                  .tablet = request->tablet != 0 ? request->tablet : round->tablet,
                                  .node = round->node,
                                  .round = round->round};
    record_encode(info->request, request, &header);
    buf_close(payload);
    int err = clone->calls->call(clone->calls->ctx, request->source, address, (uint16_t)type,
                                 &header, clone->stop, &response, payload, msg);
    if (peer < sources)
        clone->source_err = err;
    if (err == 0 && reply != NULL &&
        (err = record_decode(info->reply, slice_of(response.data, response.len), reply)) != 0)
        tg_fail(msg, err, "malformed response from participant %u", request->source);
    buf_close(&response);
    if (err == 0 && payload->len > 0) {
        atomic_fetch_add(&clone->bytes, payload->len);
        throttle_wait(clone->throttle, payload->len, clone->stop);
    }
    return err;
}

bool clone_peer_lacks(int err)
{
    return rowset_error_is_corruption(err) || err == TG_DIGEST || err == TG_BEHIND ||
           err == TG_EXPIRED;
}

bool clone_progress(void *data, uint64_t bytes)
{
    struct clone_tablet *clone = data;

    throttle_wait(clone->throttle, bytes, clone->stop);
    return !atomic_load(clone->stop);
}
