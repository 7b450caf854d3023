/* SPDX-License-Identifier: Apache-2.0 */
/* Codec of the RPC frame. */
#include "common/rpc/rpc_frame.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/checksum.h"
#include "common/base/endian.h"
#include "common/base/memory_account.h"
#include "common/rpc/rpc.h"

enum {
    RPC_FRAME_MAGIC = 0x46524754, /* "TGRF" */
    RPC_FRAME_VERSION = 1,
    RPC_CAUSE_BYTES = 11,
    RPC_READER_DIRECT_MIN = 16 * 1024 /* smaller remainders are read through the shared buffer */
};

static uint64_t rpc_frame_header_sum(const struct rpc_frame *frame)
{
    uint64_t sum = checksum64(frame->header.data, frame->header.len);
    return frame->text.len == 0 ? sum : sum ^ checksum64(frame->text.data, frame->text.len);
}

static uint64_t rpc_frame_payload_sum(const struct rpc_frame *frame)
{
    return frame->payload.len == 0 ? 0 : checksum64(frame->payload.data, frame->payload.len);
}

void rpc_frame_encode(const struct rpc_frame *frame, uint8_t preamble[RPC_FRAME_PREAMBLE_BYTES])
{
    store_u32le(preamble, RPC_FRAME_MAGIC);
    preamble[4] = RPC_FRAME_VERSION;
    preamble[5] = frame->flags;
    store_u16le(preamble + 6, frame->type);
    store_u64le(preamble + 8, frame->id);
    store_u32le(preamble + 16, (uint32_t)frame->err);
    store_u32le(preamble + 20, (uint32_t)frame->text.len);
    store_u32le(preamble + 24, (uint32_t)frame->header.len);
    store_u32le(preamble + 28, (uint32_t)frame->payload.len);
    store_u64le(preamble + 32, rpc_frame_header_sum(frame));
    store_u64le(preamble + 40, rpc_frame_payload_sum(frame));
    store_u64le(preamble + 48, checksum64(preamble, 48));
}

struct slice rpc_error_encode(int err, const struct tg_errmsg *msg,
                              uint8_t out[RPC_FRAME_TEXT_BYTES_MAX])
{
    const size_t len = strnlen(msg->text, RPC_FRAME_TEXT_BYTES_MAX - RPC_CAUSE_BYTES);
    if (len == 0)
        return slice_of(out, 0);
    memcpy(out, msg->text, len);
    out[len] = '\0';
    store_u16le(out + len + 1, (uint16_t)tg_cause(err, msg));
    store_u64le(out + len + 3, msg->number);
    return slice_of(out, len + RPC_CAUSE_BYTES);
}

void rpc_error_decode(const struct rpc_frame *frame, struct tg_errmsg *msg)
{
    const struct slice text = frame->text;
    tg_fail(msg, frame->err, "%.*s", (int)text.len, text.len > 0 ? (const char *)text.data : "");
    const size_t len = strlen(msg->text);
    if (len + RPC_CAUSE_BYTES <= text.len) {
        msg->cause = (int16_t)load_u16le(text.data + len + 1);
        msg->number = load_u64le(text.data + len + 3);
    }
}

static int rpc_frame_fail(int err, const char *message, const char **reason)
{
    *reason = message;
    return err;
}

int rpc_frame_decode(const uint8_t preamble[RPC_FRAME_PREAMBLE_BYTES],
                     struct rpc_frame_preamble *out, const char **reason)
{
    if (load_u32le(preamble) != RPC_FRAME_MAGIC)
        return rpc_frame_fail(TG_CORRUPT, "invalid frame magic number", reason);
    if (preamble[4] != RPC_FRAME_VERSION)
        return rpc_frame_fail(TG_UNSUPPORTED, "unsupported frame version", reason);
    if (load_u64le(preamble + 48) != checksum64(preamble, 48))
        return rpc_frame_fail(TG_CORRUPT, "frame preamble checksum mismatch", reason);
    struct rpc_frame *frame = &out->frame;
    frame->flags = preamble[5];
    frame->type = load_u16le(preamble + 6);
    frame->id = load_u64le(preamble + 8);
    frame->err = (int)load_u32le(preamble + 16);
    frame->text = slice_of(NULL, load_u32le(preamble + 20));
    frame->header = slice_of(NULL, load_u32le(preamble + 24));
    frame->payload = slice_of(NULL, load_u32le(preamble + 28));
    out->header_sum = load_u64le(preamble + 32);
    out->payload_sum = load_u64le(preamble + 40);
    if ((frame->flags & ~RPC_FRAME_REPLY) != 0)
        return rpc_frame_fail(TG_UNSUPPORTED, "unknown frame flag", reason);
    if (frame->err > 0 || (frame->err != 0 && frame->flags == 0))
        return rpc_frame_fail(TG_CORRUPT, "invalid error code in frame", reason);
    if (frame->text.len > RPC_FRAME_TEXT_BYTES_MAX)
        return rpc_frame_fail(TG_TOO_LARGE, "frame error message is too long", reason);
    if (frame->header.len > RPC_HEADER_BYTES_MAX)
        return rpc_frame_fail(TG_TOO_LARGE, "frame header is too long", reason);
    if (frame->payload.len > RPC_PAYLOAD_BYTES_MAX)
        return rpc_frame_fail(TG_TOO_LARGE, "frame payload is too long", reason);
    return 0;
}

/* Points the frame's parts into body, which must hold all of them. Returns TG_CORRUPT on a checksum
 * mismatch. */
static int rpc_frame_open(struct rpc_frame_preamble *preamble, const uint8_t *body,
                          const char **reason)
{
    struct rpc_frame *frame = &preamble->frame;
    if (frame->text.len > 0) {
        frame->text.data = body;
        body += frame->text.len;
    }
    if (frame->header.len > 0) {
        frame->header.data = body;
        body += frame->header.len;
    }
    if (frame->payload.len > 0)
        frame->payload.data = body;
    if (rpc_frame_header_sum(frame) != preamble->header_sum)
        return rpc_frame_fail(TG_CORRUPT, "frame header checksum mismatch", reason);
    if (rpc_frame_payload_sum(frame) != preamble->payload_sum)
        return rpc_frame_fail(TG_CORRUPT, "frame payload checksum mismatch", reason);
    return 0;
}

void rpc_reader_init(struct rpc_reader *reader)
{
    memset(reader, 0, sizeof *reader);
}

void rpc_reader_close(struct rpc_reader *reader)
{
    memory_free(reader->body);
    rpc_reader_init(reader);
}

uint8_t *rpc_reader_space(struct rpc_reader *reader, size_t *len)
{
    size_t missing = reader->body_len - reader->body_received;
    if (reader->body == NULL || missing < RPC_READER_DIRECT_MIN)
        return NULL;
    *len = missing;
    return reader->body + reader->body_received;
}

static size_t rpc_reader_take(uint8_t *to, size_t have, size_t want, const uint8_t *bytes,
                              size_t len)
{
    size_t n = want - have < len ? want - have : len;
    if (n > 0 && to + have != bytes)
        memcpy(to + have, bytes, n);
    return n;
}

static int rpc_reader_begin_body(struct rpc_reader *reader)
{
    int err = rpc_frame_decode(reader->preamble_bytes, &reader->preamble, &reader->reason);
    if (err != 0)
        return err;
    const struct rpc_frame *frame = &reader->preamble.frame;
    reader->body_received = 0;
    reader->body_len = frame->text.len + frame->header.len + frame->payload.len;
    if (reader->body_len == 0)
        return 0;
    reader->body = memory_alloc(reader->body_len);
    return reader->body != NULL ? 0
                                : rpc_frame_fail(TG_NOMEM, "could not receive frame: out of memory",
                                                 &reader->reason);
}

int rpc_reader_feed(struct rpc_reader *reader, const uint8_t *bytes, size_t len,
                    rpc_reader_frame *on_frame, void *data)
{
    while (len > 0) {
        if (reader->preamble_len < RPC_FRAME_PREAMBLE_BYTES) {
            size_t n = rpc_reader_take(reader->preamble_bytes, reader->preamble_len,
                                       RPC_FRAME_PREAMBLE_BYTES, bytes, len);
            reader->preamble_len += n;
            bytes += n;
            len -= n;
            if (reader->preamble_len < RPC_FRAME_PREAMBLE_BYTES)
                return 0;
            int err = rpc_reader_begin_body(reader);
            if (err != 0)
                return err;
        }
        if (reader->body != NULL) {
            size_t n =
                rpc_reader_take(reader->body, reader->body_received, reader->body_len, bytes, len);
            reader->body_received += n;
            bytes += n;
            len -= n;
        }
        if (reader->body_received < reader->body_len)
            return 0;
        int err = rpc_frame_open(&reader->preamble, reader->body, &reader->reason);
        if (err != 0)
            return err;
        /* Reset the reader first, because the callback may re-enter it. */
        struct rpc_frame frame = reader->preamble.frame;
        uint8_t *body = reader->body;
        reader->body = NULL;
        reader->body_len = 0;
        reader->body_received = 0;
        reader->preamble_len = 0;
        if (!on_frame(data, &frame, body))
            return 0;
    }
    return 0;
}
