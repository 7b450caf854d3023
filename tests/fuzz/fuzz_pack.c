/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the decoders of packs, with and without their zstd frame, and of checkpoints. */
#include "common/base/check.h"
#include "participant/storage/store/pack_store.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* An accepted pack can be searched, and survives a round trip. */
static void check_pack(struct pack *pack)
{
    struct buf frame = BUF_INIT;
    struct pack again;
    struct digest chain;

    for (uint32_t i = 0; i < pack->count; i++)
        TG_CHECK(pack_next(pack, pack->entries[i].bind.version - 1) == &pack->entries[i]);
    TG_CHECK(pack->trimmed != 0 || pack_chain(pack, UINT64_MAX, &chain) == pack_last(pack));
    if (pack_encode(pack, &frame) == 0) {
        TG_CHECK(pack_decode(slice_of(frame.data, frame.len), &again) == 0);
        TG_CHECK(again.count == pack->count && pack_last(&again) == pack_last(pack));
        pack_close(&again);
    }
    buf_close(&frame);
    pack_close(pack);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct pack pack;
    struct checkpoint checkpoint;

    if (pack_decode(slice_of(data, size), &pack) == 0 ||
        record_decode(pack_record, slice_of(data, size), &pack) == 0)
        check_pack(&pack);
    (void)record_decode(checkpoint_record, slice_of(data, size), &checkpoint);
    return 0;
}
