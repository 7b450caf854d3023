/* SPDX-License-Identifier: Apache-2.0 */
/* The RPC frame: a fixed preamble, then error text, message header and payload. Does no I/O.
 *
 *   offset  bytes  little-endian
 *        0      4  magic "TGRF"
 *        4      1  version, 1
 *        5      1  flags: bit 0 = reply; all others 0
 *        6      2  type
 *        8      8  request id
 *       16      4  error: 0 or an enum tg_err (replies only)
 *       20      4  length of text
 *       24      4  length of header
 *       28      4  length of payload
 *       32      8  XXH3 of header, xor XXH3 of text if there is any
 *       40      8  XXH3 of payload, 0 if there is none
 *       48      8  XXH3 of bytes 0..47
 *       56         text, header, payload
 *
 * The preamble has its own checksum, so its lengths are verified and checked against their limits
 * before memory is allocated for the rest. */
#ifndef TG_COMMON_RPC_RPC_FRAME_H
#define TG_COMMON_RPC_RPC_FRAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"

enum {
    RPC_FRAME_PREAMBLE_BYTES = 56,
    RPC_FRAME_TEXT_BYTES_MAX = TG_ERRMSG_MAX,
    RPC_FRAME_REPLY = 1 /* flag */
};

struct rpc_frame {
    uint8_t flags;
    uint16_t type;
    uint64_t id;
    int err;
    struct slice text;
    struct slice header;
    struct slice payload;
};

/* Encodes the preamble. Each part of the frame must be within its size limit. */
void rpc_frame_encode(const struct rpc_frame *frame, uint8_t preamble[RPC_FRAME_PREAMBLE_BYTES]);

/* The text of an error ends with a NUL, the cause (2 bytes) and the number (8). */
struct slice rpc_error_encode(int err, const struct tg_errmsg *msg,
                              uint8_t out[RPC_FRAME_TEXT_BYTES_MAX]);
void rpc_error_decode(const struct rpc_frame *frame, struct tg_errmsg *msg);

struct rpc_frame_preamble {
    struct rpc_frame frame; /* only the lengths of the parts are set */
    uint64_t header_sum;
    uint64_t payload_sum;
};
/* Decodes and validates a preamble. Returns TG_CORRUPT, TG_UNSUPPORTED or TG_TOO_LARGE with a
 * static error message in *reason. */
int rpc_frame_decode(const uint8_t preamble[RPC_FRAME_PREAMBLE_BYTES],
                     struct rpc_frame_preamble *out, const char **reason);

/* Reassembles frames from a byte stream. */
struct rpc_reader {
    uint8_t preamble_bytes[RPC_FRAME_PREAMBLE_BYTES];
    size_t preamble_len;
    struct rpc_frame_preamble preamble;
    uint8_t *body; /* of the current frame */
    size_t body_len;
    size_t body_received;
    const char *reason; /* static error message, set on failure */
};

/* The frame's parts point into body, which the callee must memory_free; NULL for an empty frame.
 * Return false to stop reading permanently. */
typedef bool rpc_reader_frame(void *data, const struct rpc_frame *frame, uint8_t *body);

void rpc_reader_init(struct rpc_reader *reader);
void rpc_reader_close(struct rpc_reader *reader);
/* Returns the buffer to read the rest of a large body into, avoiding a copy, or NULL. */
uint8_t *rpc_reader_space(struct rpc_reader *reader, size_t *len);
/* Consumes len bytes, which may be in rpc_reader_space. Any error is fatal to the stream. */
int rpc_reader_feed(struct rpc_reader *reader, const uint8_t *bytes, size_t len,
                    rpc_reader_frame *on_frame, void *data);

#endif
