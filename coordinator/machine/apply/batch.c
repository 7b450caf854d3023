/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes, decodes and applies batches. */
#include "coordinator/machine/apply/batch.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"

void batch_begin(const struct batch_header *header, struct buf *out)
{
    TG_CHECK(out->len == 0);
    buf_append_u8(out, COMMAND_FORMAT);
    buf_append_u8(out, header->wall_us != 0);
    buf_append(out, "\0\0", 2);
    buf_append_u32le(out, header->count);
    buf_append_u64le(out, header->timestamp_us);
    buf_append_u64le(out, header->elapsed_delta_ms);
    if (header->wall_us != 0)
        buf_append_u64le(out, header->wall_us);
}

void batch_end(struct buf *out)
{
    while (out->err == 0 && out->len % BATCH_ALIGN != 0)
        buf_append_u8(out, 0);
}

int batch_decode_header(struct cursor *cursor, struct batch_header *header)
{
    uint8_t format = cursor_u8(cursor);
    if (cursor->err == 0 && format != COMMAND_FORMAT) {
        cursor_fail(cursor, TG_UNSUPPORTED);
        return TG_UNSUPPORTED;
    }
    const uint8_t has_wall = cursor_u8(cursor);
    for (int i = 0; i < 2; i++) {
        if (cursor_u8(cursor) != 0)
            cursor_fail(cursor, TG_CORRUPT);
    }
    *header = (struct batch_header){.count = cursor_u32le(cursor)};
    header->timestamp_us = cursor_u64le(cursor);
    header->elapsed_delta_ms = cursor_u64le(cursor);
    header->wall_us = has_wall != 0 ? cursor_u64le(cursor) : 0;
    if (header->count > BATCH_COMMANDS_MAX || has_wall != (header->wall_us != 0))
        cursor_fail(cursor, TG_CORRUPT);
    return cursor->err;
}

int batch_decode_end(struct cursor *cursor)
{
    if (cursor_left(cursor) >= BATCH_ALIGN)
        cursor_fail(cursor, TG_CORRUPT);
    while (cursor_left(cursor) > 0) {
        if (cursor_u8(cursor) != 0)
            cursor_fail(cursor, TG_CORRUPT);
    }
    return cursor->err;
}

static void skip_batch(struct apply_result *results, uint32_t results_max, uint32_t count,
                       uint64_t timestamp_us)
{
    log_error("consensus", "skipped out-of-order batch timestamp=%lu commands=%u",
              (unsigned long)timestamp_us, count);
    for (uint32_t i = 0; i < count && i < results_max; i++) {
        memset(&results[i], 0, sizeof results[i]);
        results[i].err = TG_STALE;
        tg_fail(&results[i].msg, TG_STALE, "the batch's timestamp is out of order");
    }
}

static int fail_decode(int err, struct tg_errmsg *msg)
{
    if (err == TG_UNSUPPORTED)
        return tg_fail(msg, err,
                       "it was written by an incompatible version; run the same version as the "
                       "other coordinators");
    return err == TG_INVALID ? TG_CORRUPT : tg_fail(msg, err, "%s", tg_strerror(err));
}

/* Every leader checks what it logs. A command that violates a limit therefore means that this copy
 * or this build differs from the leader's, and continuing would diverge. */
static int apply_next(struct state *state, struct cursor *cursor, struct command *command,
                      struct apply_result *result, struct tg_errmsg *msg)
{
    struct tg_errmsg reason;
    int err = command_read(cursor, command, &reason);

    if (err == 0)
        state_apply(state, command, result);
    else
        err = fail_decode(tg_fail_with(msg, err, &reason), msg);
    command_close(command);
    return err;
}

int batch_apply(struct state *state, struct slice bytes, struct apply_result *results,
                uint32_t results_max, uint32_t *count, struct tg_errmsg *msg)
{
    struct cursor cursor;
    struct batch_header header;
    cursor_init(&cursor, bytes.data, bytes.len);
    *count = 0;
    int err = batch_decode_header(&cursor, &header);
    if (err != 0)
        return tg_wrap(msg, fail_decode(err, msg), "could not decode a batch of %zu bytes",
                       bytes.len);
    *count = header.count;
    if (header.timestamp_us == BATCH_TIMESTAMP_NEXT) { /* its writer has read no clock */
        header.timestamp_us = state->timestamp_us + 1;
        header.wall_us = state->clock_spans.wall_us;
    }
    if (state_begin_batch(state, &header) != 0) {
        skip_batch(results, results_max, header.count, header.timestamp_us);
        return 0;
    }
    struct apply_result discarded = {0};
    for (uint32_t i = 0; i < header.count; i++) {
        struct apply_result *result = i < results_max ? &results[i] : &discarded;
        struct command command;
        err = apply_next(state, &cursor, &command, result, msg);
        if (err != 0)
            return tg_wrap(msg, err, "could not decode command %u of %u (type %u, %s)", i + 1,
                           header.count, command.type, command_type_name(command.type));
        if (state_is_formed(state) && state_check_replay_level(state->feature_level, msg) != 0)
            return TG_UNSUPPORTED;
    }
    if (batch_decode_end(&cursor) != 0)
        return tg_fail(msg, TG_CORRUPT, "unexpected data after the last command of a batch");
    return 0;
}
