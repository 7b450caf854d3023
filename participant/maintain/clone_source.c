/* SPDX-License-Identifier: Apache-2.0 */
/* Serves clone requests from other participants. */
#include "participant/maintain/clone_source.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/thread_pool.h"
#include "common/proto/message.h"
#include "common/rpc/rpc.h"
#include "participant/rowset/rowset_writer.h"
#include "participant/store/rowset_reader.h"

_Static_assert((size_t)ROWSET_WRITER_META_BYTES_MAX + 1024 * 1024 <= RPC_HEADER_BYTES_MAX,
               "rowset metadata must fit in an RPC header");

/* ---- handlers ---- */

static int fill_binds(const struct version_map *map, version_t after,
                      struct msg_clone_list_reply *reply)
{
    uint32_t first = version_map_count(map, after);
    uint32_t end = version_map_count(map, UINT64_MAX);
    uint32_t rowsets = 0;
    int err = 0;

    if (end - first > CLONE_LIST_VERSIONS_MAX)
        end = first + CLONE_LIST_VERSIONS_MAX;
    reply->binds = calloc((size_t)(end - first) + 1, sizeof *reply->binds);
    if (reply->binds == NULL)
        return TG_NOMEM;
    for (uint32_t i = first; i < end && err == 0 && rowsets < CLONE_LIST_ROWSETS_MAX; i++) {
        struct publish_bind *bind = &reply->binds[reply->count++];

        err = version_map_entry(map, i, bind);
        rowsets += bind->rowset_count;
    }
    return err;
}

int clone_source_list(struct tablet_set *tablets, const struct msg_clone_list *message,
                      struct msg_clone_list_reply *reply)
{
    struct version_map map;

    memset(reply, 0, sizeof *reply);
    tablet_set_snapshot(tablets, message->tablet, &map);
    reply->last = version_map_last(&map);
    reply->at = message->after < reply->last ? message->after : reply->last;
    int err = version_map_chain(&map, reply->at, &reply->chain);
    if (err == 0)
        err = fill_binds(&map, message->after, reply);
    for (uint32_t i = 0; i < reply->count; i++)
        reply->binds[i].tablet = message->tablet;
    version_map_close(&map);
    if (err != 0)
        msg_clone_list_reply_close(reply);
    return err;
}

int clone_source_read(struct store *store, const struct msg_clone_read *message, struct buf *header,
                      struct buf *payload)
{
    struct rowset_reader reader;
    int err = rowset_reader_open(store, message->tablet, message->rowset, &reader);

    if (err != 0)
        return err;
    if (message->offset > reader.meta->bytes)
        err = TG_INVALID;
    if (err == 0) {
        uint64_t len = reader.meta->bytes - message->offset;

        if (len > message->len)
            len = message->len;
        struct msg_clone_read_reply reply = {.with_meta = message->offset == 0};
        if (reply.with_meta)
            reply.meta = *reader.meta; /* borrowed */
        msg_clone_read_reply_encode(&reply, header);
        if (len > 0)
            err = rowset_reader_bytes(&reader, message->offset, len, payload);
        if (err == 0)
            err = header->err;
    }
    rowset_reader_close(&reader);
    return err;
}

/* ---- threads ---- */

struct request {
    struct thread_pool_job job;
    struct clone_source *source;
    uint16_t type;
    struct msg_clone_list list;
    struct msg_clone_read read;
    clone_source_done *done;
    void *data;
};

struct clone_source {
    struct store *store;
    struct tablet_set *tablets;
    struct thread_pool *pool;
    atomic_bool closing;
};

static int encode_list(struct clone_source *source, const struct request *request,
                       struct buf *header)
{
    struct msg_clone_list_reply reply;
    int err = clone_source_list(source->tablets, &request->list, &reply);

    if (err != 0)
        return err;
    msg_clone_list_reply_encode(&reply, header);
    msg_clone_list_reply_close(&reply);
    return header->err;
}

static void handle_request(void *data)
{
    struct request *request = data;
    struct clone_source *source = request->source;
    struct buf header = BUF_INIT;
    struct buf payload = BUF_INIT;
    int err = TG_CLOSED;

    if (!atomic_load(&source->closing))
        err = request->type == MSG_CLONE_LIST
                  ? encode_list(source, request, &header)
                  : clone_source_read(source->store, &request->read, &header, &payload);
    if (err == TG_CORRUPT)
        tablet_set_suspect(source->tablets, request->read.tablet);
    if (err != 0) {
        buf_close(&header);
        buf_close(&payload);
    }
    request->done(request->data, err, &header, &payload);
    buf_close(&header);
    buf_close(&payload);
    free(request);
}

int clone_source_open(struct store *store, struct tablet_set *tablets, struct clone_source **source)
{
    const struct thread_pool_options options = {.threads_max = CLONE_SOURCE_THREADS,
                                                .queue_max = CLONE_SOURCE_QUEUE_MAX};
    struct clone_source *s = calloc(1, sizeof *s);

    if (s == NULL)
        return TG_NOMEM;
    s->store = store;
    s->tablets = tablets;
    if (thread_pool_open(&options, &s->pool) != 0) {
        free(s);
        return TG_NOMEM;
    }
    *source = s;
    return 0;
}

void clone_source_close(struct clone_source *source)
{
    if (source == NULL)
        return;
    atomic_store(&source->closing, true);
    thread_pool_close(source->pool);
    free(source);
}

void clone_source_serve(struct clone_source *source, node_id node, uint16_t type,
                        struct slice header, clone_source_done *done, void *data)
{
    TG_CHECK(type == MSG_CLONE_LIST || type == MSG_CLONE_READ);
    struct request *request = calloc(1, sizeof *request);
    struct buf none = BUF_INIT;
    int err = TG_NOMEM;

    if (request != NULL) {
        request->job = (struct thread_pool_job){.run = handle_request, .data = request};
        request->source = source;
        request->type = type;
        request->done = done;
        request->data = data;
        err = type == MSG_CLONE_LIST ? msg_clone_list_decode(header, &request->list)
                                     : msg_clone_read_decode(header, &request->read);
        if (err == 0 &&
            (type == MSG_CLONE_LIST ? request->list.source : request->read.source) != node)
            err = TG_FENCED;
        if (err == 0)
            err = thread_pool_submit(source->pool, &request->job);
        if (err == 0)
            return;
    }
    free(request);
    done(data, err, &none, &none);
}
