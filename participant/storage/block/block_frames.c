/* SPDX-License-Identifier: Apache-2.0 */
/* Compresses and decompresses the zstd frames of a column. */
#include "participant/storage/block/block_frames.h"

#include <stdatomic.h>
#include <string.h>
#include <sys/param.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/memory_account.h"
#include "participant/storage/block/rowset_block.h"

enum {
    LEVEL = 1,
    SIZE_BYTES = 2, /* of a frame's compressed size */
    /* Upper bounds of libzstd's contexts. Its functions that estimate them are not in the stable API. */
    COMPRESSOR_BASE_BYTES = 32 * 1024,
    COMPRESSOR_BYTES_PER_BYTE = 24,
    COMPRESSOR_BYTES_MAX = 256 * 1024,
    DECOMPRESSOR_BYTES = 192 * 1024
};
_Static_assert(ZSTD_COMPRESSBOUND(BLOCK_FRAME_BYTES) <= UINT16_MAX, "a size fits SIZE_BYTES");

size_t block_compressor_bytes(size_t bytes)
{
    const size_t growing = COMPRESSOR_BASE_BYTES + COMPRESSOR_BYTES_PER_BYTE * bytes;

    return bytes == 0 ? 0 : MIN(growing, COMPRESSOR_BYTES_MAX);
}

/* Creating a context runs the instruction CPUID, which in a virtual machine takes longer than
 * decompressing a frame. So a few idle contexts are kept for the life of the process. */
enum { IDLE_CONTEXTS = 8 };
static _Atomic(void *) idle_compressors[IDLE_CONTEXTS], idle_decompressors[IDLE_CONTEXTS];

/* Returns NULL if no context is idle. */
static void *take_idle(_Atomic(void *) *idle)
{
    void *context = NULL;

    for (int i = 0; i < IDLE_CONTEXTS && context == NULL; i++)
        context = atomic_exchange(&idle[i], NULL);
    return context;
}

/* Returns false if all slots are taken, so that the caller must free the context. */
static bool keep_idle(_Atomic(void *) *idle, void *context)
{
    for (int i = 0; i < IDLE_CONTEXTS; i++) {
        void *empty = NULL;

        if (atomic_compare_exchange_strong(&idle[i], &empty, context))
            return true;
    }
    return false;
}

static size_t choose_frame_bytes(size_t bytes, bool are_short)
{
    size_t frame_bytes = are_short ? BLOCK_SHORT_FRAME_BYTES_MIN : BLOCK_FRAME_BYTES;

    while (frame_bytes < BLOCK_FRAME_BYTES && BLOCK_SHORT_FRAME_COUNT * frame_bytes < bytes)
        frame_bytes *= 2;
    return frame_bytes;
}

/* The decompressed size of a frame in a column of `bytes` bytes. */
static size_t content_bytes(size_t bytes, size_t frame_bytes, size_t frame)
{
    return MIN(bytes - frame * frame_bytes, frame_bytes);
}

/* Writes the sizes and the frames to to[0..limit), and sets *len to the bytes written. */
static int compress(ZSTD_CCtx *context, struct slice bytes, size_t frame_bytes, uint8_t *to,
                    size_t limit, size_t *len)
{
    const size_t count = howmany(bytes.len, frame_bytes);

    *len = count * SIZE_BYTES;
    if (*len >= limit)
        return TG_LIMIT;
    for (size_t i = 0; i < count; i++) {
        const size_t size =
            ZSTD_compressCCtx(context, to + *len, limit - *len, bytes.data + i * frame_bytes,
                              content_bytes(bytes.len, frame_bytes, i), LEVEL);

        if (ZSTD_isError(size))
            return ZSTD_getErrorCode(size) == ZSTD_error_memory_allocation ? TG_NOMEM : TG_LIMIT;
        TG_CHECK(size <= UINT16_MAX);
        store_u16le(to + i * SIZE_BYTES, (uint16_t)size);
        *len += size;
        /* Encrypted or compressed values. The rest is unlikely to make up for them. */
        if (i == count / 4 && *len > (i + 1) * frame_bytes)
            return TG_LIMIT;
    }
    return 0;
}

int block_frames_append(struct slice bytes, bool are_short, size_t limit, struct buf *out)
{
    const size_t frame_bytes = choose_frame_bytes(bytes.len, are_short);
    struct memory_charge charge = {0};
    size_t len = 0;

    TG_CHECK(bytes.len > 0 && bytes.len <= BLOCK_BYTES_MAX);
    if (buf_reserve(out, limit) != 0 ||
        !memory_charge_set(&charge, block_compressor_bytes(bytes.len)))
        return TG_NOMEM;
    struct memory_account *account = memory_account_enter(NULL); /* the context outlives it */
    ZSTD_CCtx *context = take_idle(idle_compressors);
    if (context == NULL)
        context = ZSTD_createCCtx();
    const int err = context != NULL
                        ? compress(context, bytes, frame_bytes, out->data + out->len, limit, &len)
                        : TG_NOMEM;
    if (err == TG_NOMEM || !keep_idle(idle_compressors, context))
        ZSTD_freeCCtx(context);
    memory_account_enter(account);
    (void)memory_charge_set(&charge, 0);
    if (err == 0)
        (void)buf_extend(out, len);
    return err;
}

void block_frames_open(struct block_frames *frames, struct cursor *cursor, size_t bytes,
                       bool are_short)
{
    TG_CHECK(bytes <= BLOCK_BYTES_MAX);
    frames->bytes = bytes;
    frames->frame_bytes = choose_frame_bytes(bytes, are_short);
    frames->count = (uint32_t)howmany(bytes, frames->frame_bytes);
    frames->sizes = cursor_bytes(cursor, (size_t)frames->count * SIZE_BYTES).data;
    memset(frames->is_wanted, 0, frames->count);
    if (bytes == 0)
        cursor_fail(cursor, TG_CORRUPT);
    /* The headers are checked now, so that the caller allocates nothing for sizes that they contradict.
     * The magic number keeps libzstd from its decoders of old formats, which allocate by themselves. */
    for (size_t i = 0; i < frames->count && cursor->err == 0; i++) {
        const struct slice frame = cursor_bytes(cursor, load_u16le(frames->sizes + i * SIZE_BYTES));

        if (frame.len < sizeof(uint32_t) || load_u32le(frame.data) != ZSTD_MAGICNUMBER ||
            ZSTD_getFrameContentSize(frame.data, frame.len) !=
                content_bytes(bytes, frames->frame_bytes, i))
            cursor_fail(cursor, TG_CORRUPT);
    }
}

void block_frames_want(struct block_frames *frames, size_t offset, size_t len)
{
    TG_CHECK(offset + len <= frames->bytes);
    for (size_t i = offset / frames->frame_bytes; len > 0 && i * frames->frame_bytes < offset + len;
         i++)
        frames->is_wanted[i] = true;
}

/* Decompresses in one call, for which libzstd allocates no window, whatever the frame declares. */
static int decompress(ZSTD_DCtx *context, struct slice frame, uint8_t *to, size_t bytes)
{
    const bool is_intact = ZSTD_findFrameCompressedSize(frame.data, frame.len) == frame.len &&
                           ZSTD_decompressDCtx(context, to, bytes, frame.data, frame.len) == bytes;

    return is_intact ? 0 : TG_CORRUPT;
}

int block_frames_unpack(const struct block_frames *frames, uint8_t *to)
{
    struct memory_charge charge = {0};
    const uint8_t *data = frames->sizes + (size_t)frames->count * SIZE_BYTES;

    if (!memory_charge_set(&charge, DECOMPRESSOR_BYTES))
        return TG_NOMEM;
    struct memory_account *account = memory_account_enter(NULL); /* the context outlives it */
    ZSTD_DCtx *context = take_idle(idle_decompressors);
    if (context == NULL)
        context = ZSTD_createDCtx();
    memory_account_enter(account);
    int err = context != NULL ? 0 : TG_NOMEM;
    for (size_t i = 0; i < frames->count && err == 0; i++) {
        const struct slice frame = slice_of(data, load_u16le(frames->sizes + i * SIZE_BYTES));

        if (frames->is_wanted[i])
            err = decompress(context, frame, to + i * frames->frame_bytes,
                             content_bytes(frames->bytes, frames->frame_bytes, i));
        data += frame.len;
    }
    if (!keep_idle(idle_decompressors, context))
        ZSTD_freeDCtx(context);
    (void)memory_charge_set(&charge, 0);
    return err;
}
