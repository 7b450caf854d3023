/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes, decodes and searches packs. */
#include "participant/storage/store/pack.h"

#include <string.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/search.h"
#include "common/catalog/version_chain.h"

/* The gain is in what small rowsets have in common, which the fastest level finds. */
enum { COMPRESSION_LEVEL = 1 };

static bool is_valid(void *record)
{
    const struct pack *pack = record;
    bool sparse = pack->trimmed != 0;
    version_t last = sparse ? 0 : pack->prev;

    for (uint32_t i = 0; i < pack->count; i++) {
        const struct pack_entry *entry = &pack->entries[i];

        if (entry->bind.version <= last ||
            (sparse ? entry->kind != ENTRY_RESIDENT : entry->bind.prev != last) ||
            entry->embedded_count != (entry->kind == ENTRY_EMBEDDED ? entry->bind.rowset_count : 0))
            return false;
        last = entry->bind.version;
    }
    return sparse ? last <= pack->prev && pack->prev <= pack->trimmed : pack->count > 0;
}

RECORD_DEFINE(pack_rowset, PACK_ROWSET_FIELDS);
RECORD_DEFINE(pack_entry, PACK_ENTRY_FIELDS);
RECORD_DEFINE(pack, PACK_FIELDS, .version = 1, .validate = is_valid);

int frame_encode(record_type *type, const void *record, struct buf *out)
{
    struct buf raw = BUF_INIT;
    ZSTD_CCtx *context = ZSTD_createCCtx();

    record_encode_checked(type, record, &raw);
    size_t len = ZSTD_compressBound(raw.len);
    int err = context == NULL        ? TG_NOMEM
              : raw.err != 0         ? raw.err
              : len > PACK_BYTES_MAX ? TG_LIMIT
                                     : buf_reserve(out, len);
    if (err == 0) {
        ZSTD_CCtx_setParameter(context, ZSTD_c_compressionLevel, COMPRESSION_LEVEL);
        ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1);
        len = ZSTD_compress2(context, out->data + out->len, len, raw.data, raw.len);
        if (ZSTD_isError(len))
            err = TG_NOMEM;
        else
            out->len += len;
    }
    ZSTD_freeCCtx(context);
    buf_close(&raw);
    return err;
}

int frame_decode(record_type *type, struct slice bytes, void *record)
{
    struct buf raw = BUF_INIT;
    /* Errors are reported as very large sizes. */
    uint64_t size = ZSTD_getFrameContentSize(bytes.data, bytes.len);
    int err = size == 0 || size > PACK_BYTES_MAX ? TG_CORRUPT : buf_reserve(&raw, size);

    memset(record, 0, type()->size);
    if (err == 0) {
        size_t len = ZSTD_decompress(raw.data, size, bytes.data, bytes.len);

        if (len == size)
            err = record_decode(type, slice_of(raw.data, len), record);
        else
            err = ZSTD_getErrorCode(len) == ZSTD_error_memory_allocation ? TG_NOMEM : TG_CORRUPT;
    }
    buf_close(&raw);
    return err == TG_UNSUPPORTED ? TG_CORRUPT : err;
}

int pack_encode(const struct pack *pack, struct buf *out)
{
    return frame_encode(pack_record, pack, out);
}

int pack_decode(struct slice bytes, struct pack *pack)
{
    return frame_decode(pack_record, bytes, pack);
}

void pack_close(struct pack *pack)
{
    record_close(pack_record, pack);
}

version_t pack_last(const struct pack *pack)
{
    return pack->count > 0 ? pack->entries[pack->count - 1].bind.version : pack->trimmed;
}

const struct pack_entry *pack_next(const struct pack *pack, version_t after)
{
    uint32_t at;

    BINARY_SEARCH(at, pack->count, pack->entries[at].bind.version <= after);
    return at < pack->count ? &pack->entries[at] : NULL;
}

version_t pack_chain(const struct pack *pack, version_t version, struct digest *chain)
{
    TG_CHECK(pack->trimmed == 0 && pack->prev <= version);
    version_t last = pack->prev;

    *chain = pack->chain;
    for (uint32_t i = 0; i < pack->count && pack->entries[i].bind.version <= version; i++) {
        const struct publish_bind *bind = &pack->entries[i].bind;

        version_chain_add(chain, &(struct chain_version){.version = bind->version,
                                                         .prev = bind->prev,
                                                         .txn = bind->txn,
                                                         .replace = bind->replace,
                                                         .parent = bind->parent,
                                                         .rowset_count = bind->rowset_count});
        for (uint32_t j = 0; j < bind->rowset_count; j++)
            version_chain_add_rowset(chain, bind->rowsets[j].rowset, &bind->rowsets[j].digest);
        last = bind->version;
    }
    return last;
}
