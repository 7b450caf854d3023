/* SPDX-License-Identifier: Apache-2.0 */
/* Decompresses gzip and raw deflate with zlib, zstd with libzstd, bzip2 and LZ4 with libarchive, and lzop.
 * The libraries allocate for themselves, so what they will need is charged first. */
#include "formats/text/decompressor.h"

#include <archive.h>
#include <archive_entry.h>
#include <string.h>
#include <sys/param.h>
#include <zlib.h>
#include <zstd.h>

#include "common/base/check.h"
#include "common/base/doris_status.h"
#include "common/base/endian.h"
#include "common/base/memory_account.h"
#include "formats/text/lzop.h"

enum { GZIP_WINDOW = 15 + 16, ZLIB_WINDOW = 15, RAW_WINDOW = -15 };

enum {
    ZLIB_BYTES = 48 << 10,
    BZIP2_BYTES = 4 << 20,
    LZ4_BYTES_MAX = 17 << 20, /* a legacy block, packed and unpacked */
    LZ4_RATIO_MAX = 256,
    ZSTD_BLOCKS_BYTES = 512 << 10, /* beside the window */
    ZSTD_WINDOW_MAX = 128 << 20,   /* the default limit of libzstd */
    ZSTD_HEADER_BYTES = 18
};

struct decompressor {
    struct load_source source;
    struct load_source *inner;
    enum load_compression kind;
    bool inner_ended;
    uint64_t deadline_ms; /* of the current read */
    uint64_t output;
    uint64_t output_max;
    struct memory_charge library;
    /* zlib */
    z_stream z;
    bool z_open;
    bool in_member; /* inside a gzip member, deflate stream or zstd frame */
    bool complete;  /* the raw deflate stream has ended */
    /* zstd */
    ZSTD_DStream *zstd;
    ZSTD_inBuffer pending;
    bool has_frame;
    /* lzop */
    struct lzop lzop;
    struct buf packed, block;
    size_t block_at;
    /* libarchive */
    struct archive *archive;
    bool header_read;
    bool ended;
    int inner_err; /* error from `inner` during a libarchive callback */
    struct tg_errmsg inner_msg;
    uint8_t input[]; /* DECOMPRESSOR_INPUT_BYTES */
};

static int fail_corrupt(struct tg_errmsg *msg, const char *reason)
{
    return tg_fail(msg, TG_CORRUPT, DORIS_INTERNAL "decompression failed: %s", reason);
}

static int fail_truncated(struct tg_errmsg *msg)
{
    return fail_corrupt(msg,
                        "the body is truncated; wait until the file is complete, or copy it again");
}

static int charge(struct decompressor *d, uint64_t bytes, struct tg_errmsg *msg)
{
    return bytes <= d->library.bytes || memory_charge_set(&d->library, bytes)
               ? 0
               : tg_fail(msg, TG_NOMEM, DORIS_INTERNAL "out of memory");
}

static int refill(struct decompressor *d, size_t *n, struct tg_errmsg *msg)
{
    int err = d->inner->read(d->inner, d->input, DECOMPRESSOR_INPUT_BYTES, d->deadline_ms, n, msg);

    if (err == 0 && *n == 0)
        d->inner_ended = true;
    return err;
}

static int inflate_more(struct decompressor *d, uint8_t *out, size_t cap, size_t *n,
                        struct tg_errmsg *msg)
{
    d->z.next_out = out;
    d->z.avail_out = (uInt)(cap < UINT32_MAX ? cap : UINT32_MAX);
    const uInt capacity = d->z.avail_out;
    while (d->z.avail_out == capacity) {
        if (d->z.avail_in == 0 && !d->inner_ended) {
            size_t len = 0;
            int err = refill(d, &len, msg);
            if (err != 0)
                return err;
            d->z.next_in = d->input;
            d->z.avail_in = (uInt)len;
        }
        /* zlib may hold more output after it has taken all input. */
        if (d->z.avail_in == 0 && !d->in_member)
            break;
        if (d->complete)
            return fail_corrupt(msg, "unexpected data after the end of the stream");
        d->in_member = true;
        int rc = inflate(&d->z, Z_NO_FLUSH);
        if (rc == Z_STREAM_END) { /* another member may follow */
            d->in_member = false;
            d->complete = d->kind == LOAD_DEFLATE;
            inflateReset(&d->z);
        } else if (rc == Z_BUF_ERROR) { /* no progress without more input */
            return fail_truncated(msg);
        } else if (rc != Z_OK) {
            return fail_corrupt(msg, d->z.msg != NULL ? d->z.msg : "bad data");
        }
    }
    *n = capacity - d->z.avail_out;
    return 0;
}

/* Reads until `wanted` bytes are pending or the input ends. */
static int zstd_fill(struct decompressor *d, size_t wanted, struct tg_errmsg *msg)
{
    ZSTD_inBuffer *in = &d->pending;
    int err = 0;

    while (err == 0 && in->size - in->pos < wanted && !d->inner_ended) {
        size_t left = in->size - in->pos, n = 0;

        memmove(d->input, d->input + in->pos, left);
        err = d->inner->read(d->inner, d->input + left, DECOMPRESSOR_INPUT_BYTES - left,
                             d->deadline_ms, &n, msg);
        d->inner_ended = err == 0 && n == 0;
        *in = (ZSTD_inBuffer){d->input, left + n, 0};
    }
    return err;
}

/* Charges the window of the pending frame. See RFC 8878, section 3.1. */
static int zstd_begin_frame(struct decompressor *d, struct tg_errmsg *msg)
{
    enum { SINGLE_SEGMENT = 0x20 };
    const uint8_t *header = d->input + d->pending.pos;
    const size_t len = d->pending.size - d->pending.pos;
    const uint32_t magic = len > 5 ? load_u32le(header) : 0;
    uint64_t window = 0;

    if (magic == ZSTD_MAGICNUMBER) {
        window = ZSTD_getFrameContentSize(header, len); /* huge if unknown */
        if (!(header[4] & SINGLE_SEGMENT))
            window = MIN(window, (8ull + (header[5] & 7)) << (7 + (header[5] >> 3)));
    } else if ((magic & ZSTD_MAGIC_SKIPPABLE_MASK) != ZSTD_MAGIC_SKIPPABLE_START) {
        return fail_corrupt(msg, d->has_frame ? "unexpected data after the end of the stream"
                                              : "the body does not match compress_type");
    }
    d->in_member = d->has_frame = true;
    return charge(d, MIN(window, ZSTD_WINDOW_MAX) + ZSTD_BLOCKS_BYTES, msg);
}

static int zstd_more(struct decompressor *d, uint8_t *out, size_t cap, size_t *n,
                     struct tg_errmsg *msg)
{
    ZSTD_outBuffer to = {out, cap, 0};

    while (to.pos == 0) {
        int err = d->in_member ? 0 : zstd_fill(d, ZSTD_HEADER_BYTES, msg);

        if (err != 0 || (!d->in_member && d->pending.pos == d->pending.size))
            return err;
        if (!d->in_member && (err = zstd_begin_frame(d, msg)) != 0)
            return err;
        const size_t rc = ZSTD_decompressStream(d->zstd, &to, &d->pending);
        if (ZSTD_isError(rc))
            return fail_corrupt(msg, ZSTD_getErrorName(rc));
        d->in_member = rc != 0;
        if (to.pos > 0 || !d->in_member)
            continue;
        if ((err = zstd_fill(d, 1, msg)) != 0)
            return err;
        if (d->pending.pos == d->pending.size)
            return fail_truncated(msg);
    }
    *n = to.pos;
    return 0;
}

static int lzop_more(struct decompressor *d, uint8_t *out, size_t cap, size_t *n,
                     struct tg_errmsg *msg)
{
    while (d->block_at == d->block.len) {
        size_t len = 0;

        buf_clear(&d->block);
        d->block_at = 0;
        int err = lzop_step(&d->lzop, slice_of(d->packed.data, d->packed.len), &len, &d->block);
        if (err == TG_NOMEM || d->packed.err != 0)
            return tg_fail(msg, TG_NOMEM, DORIS_INTERNAL "out of memory");
        if (err == TG_CORRUPT)
            return fail_corrupt(msg, "the body is not a valid lzop file");
        if (err == 0)
            buf_consume(&d->packed, len);
        else if (d->inner_ended)
            return d->lzop.in_file || d->packed.len > 0 ? fail_truncated(msg) : 0;
        else if ((err = refill(d, &len, msg)) != 0)
            return err;
        else
            buf_append(&d->packed, d->input, len);
    }
    *n = d->block.len - d->block_at < cap ? d->block.len - d->block_at : cap;
    memcpy(out, d->block.data + d->block_at, *n);
    d->block_at += *n;
    return 0;
}

static la_ssize_t on_archive_read(struct archive *archive, void *data, const void **bytes)
{
    struct decompressor *d = data;
    size_t n = 0;

    *bytes = d->input;
    if (d->inner_ended)
        return 0;
    /* Each nested layer would have buffers of its own. The raw input counts as one. */
    d->inner_err = archive_filter_count(archive) > 2
                       ? fail_corrupt(&d->inner_msg, "the body is compressed more than once")
                       : refill(d, &n, &d->inner_msg);
    /* Only the filled parts of LZ4's buffers are resident. */
    if (d->inner_err == 0 && d->kind == LOAD_LZ4)
        d->inner_err =
            charge(d, MIN(d->inner->received * LZ4_RATIO_MAX, LZ4_BYTES_MAX), &d->inner_msg);
    if (d->inner_err == 0)
        return (la_ssize_t)n;
    archive_set_error(archive, ARCHIVE_FAILED, "could not read the body");
    return ARCHIVE_FATAL;
}

static int archive_failed(struct decompressor *d, struct tg_errmsg *msg)
{
    if (d->inner_err != 0)
        return tg_fail_with(msg, d->inner_err, &d->inner_msg);
    const char *reason = archive_error_string(d->archive);
    return fail_corrupt(msg, reason != NULL ? reason : "bad data");
}

static int read_header(struct decompressor *d, struct tg_errmsg *msg)
{
    struct archive_entry *entry;
    int wanted = d->kind == LOAD_BZ2 ? ARCHIVE_FILTER_BZIP2 : ARCHIVE_FILTER_LZ4;

    d->header_read = true;
    int rc = archive_read_open(d->archive, d, NULL, on_archive_read, NULL);
    if (rc == ARCHIVE_OK)
        rc = archive_read_next_header(d->archive, &entry);
    if (rc == ARCHIVE_EOF && d->inner->received == 0) { /* an empty body */
        d->ended = true;
        return 0;
    }
    if (rc != ARCHIVE_OK && rc != ARCHIVE_WARN)
        return archive_failed(d, msg);
    /* libarchive passes unrecognized input through unchanged. */
    if (archive_filter_code(d->archive, 0) != wanted)
        return fail_corrupt(msg, "the body does not match compress_type");
    if (archive_filter_count(d->archive) > 2) /* the raw input counts as one */
        return fail_corrupt(msg, "the body is compressed more than once");
    return 0;
}

static int archive_more(struct decompressor *d, uint8_t *out, size_t cap, size_t *n,
                        struct tg_errmsg *msg)
{
    if (!d->header_read) {
        int err = read_header(d, msg);
        if (err != 0)
            return err;
    }
    if (d->ended)
        return 0;
    la_ssize_t got = archive_read_data(d->archive, out, cap);
    if (got < 0 || d->inner_err != 0)
        return archive_failed(d, msg);
    *n = (size_t)got;
    d->ended = got == 0;
    /* libarchive stops silently at bytes that do not start another stream. */
    if (d->ended && (uint64_t)archive_filter_bytes(d->archive, -1) != d->inner->received)
        return fail_corrupt(msg, "unexpected data after the end of the stream");
    return 0;
}

static int decompressor_read(struct load_source *source, uint8_t *out, size_t cap,
                             uint64_t deadline_ms, size_t *n, struct tg_errmsg *msg)
{
    struct decompressor *d = source->ctx;

    d->deadline_ms = deadline_ms;
    *n = 0;
    int err = d->z_open              ? inflate_more(d, out, cap, n, msg)
              : d->zstd != NULL      ? zstd_more(d, out, cap, n, msg)
              : d->kind == LOAD_LZOP ? lzop_more(d, out, cap, n, msg)
                                     : archive_more(d, out, cap, n, msg);
    source->received = d->inner->received;
    d->output += *n;
    if (err == 0 && d->output > d->output_max)
        return tg_fail(msg, TG_TOO_LARGE,
                       DORIS_TOO_LARGE
                       "decompressed body size exceed BE's conf `streaming_load_max_mb` "
                       "%llu. increase it if you are sure this load is reasonable",
                       (unsigned long long)d->output_max);
    return err;
}

static void decompressor_accept(struct load_source *source)
{
    struct decompressor *d = source->ctx;

    if (d->inner->accept != NULL)
        d->inner->accept(d->inner);
}

static int open_archive(struct decompressor *d)
{
    d->archive = archive_read_new();
    if (d->archive == NULL)
        return TG_NOMEM;
    int rc = d->kind == LOAD_BZ2 ? archive_read_support_filter_bzip2(d->archive)
                                 : archive_read_support_filter_lz4(d->archive);
    if (rc != ARCHIVE_OK)
        return TG_UNSUPPORTED;
    if (archive_read_support_format_raw(d->archive) != ARCHIVE_OK ||
        archive_read_support_format_empty(d->archive) != ARCHIVE_OK)
        return TG_UNSUPPORTED;
    return 0;
}

int decompressor_open(enum load_compression kind, struct load_source *inner, uint64_t output_max,
                      struct decompressor **decompressor)
{
    struct decompressor *d = memory_alloc(sizeof *d + DECOMPRESSOR_INPUT_BYTES);
    int err = 0;

    if (d == NULL)
        return TG_NOMEM;
    *d = (struct decompressor){
        .kind = kind,
        .inner = inner,
        .output_max = output_max,
        .source = {.read = decompressor_read, .accept = decompressor_accept, .ctx = d}};
    if (charge(d, kind == LOAD_BZ2 ? BZIP2_BYTES : ZLIB_BYTES, NULL) != 0) {
        err = TG_NOMEM;
    } else if (kind == LOAD_ZSTD) {
        err = (d->zstd = ZSTD_createDStream()) != NULL ? 0 : TG_NOMEM;
    } else if (kind == LOAD_GZ || kind == LOAD_DEFLATE || kind == LOAD_ZLIB) {
        int window = kind == LOAD_GZ ? GZIP_WINDOW : kind == LOAD_ZLIB ? ZLIB_WINDOW : RAW_WINDOW;

        d->z_open = inflateInit2(&d->z, window) == Z_OK;
        err = d->z_open ? 0 : TG_NOMEM;
    } else if (kind != LOAD_LZOP) {
        err = open_archive(d);
    }
    if (err != 0) {
        decompressor_close(d);
        return err;
    }
    *decompressor = d;
    return 0;
}

void decompressor_close(struct decompressor *decompressor)
{
    if (decompressor == NULL)
        return;
    if (decompressor->z_open)
        inflateEnd(&decompressor->z);
    if (decompressor->archive != NULL)
        archive_read_free(decompressor->archive);
    buf_close(&decompressor->packed);
    buf_close(&decompressor->block);
    ZSTD_freeDStream(decompressor->zstd);
    (void)memory_charge_set(&decompressor->library, 0);
    memory_free(decompressor);
}

struct load_source *decompressor_source(struct decompressor *decompressor)
{
    return &decompressor->source;
}
