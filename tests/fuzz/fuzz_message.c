/* SPDX-License-Identifier: Apache-2.0 */
/* Arbitrary bytes as an RPC header must be rejected or survive a round trip. The first byte is
 * 2 * message type, plus 1 for the reply. */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/proto/message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool reencode(record_type *type, struct slice bytes, struct buf *out)
{
    void *message = tg_must_malloc(type()->size);
    bool valid = record_decode(type, bytes, message) == 0;
    if (valid) {
        record_encode(type, message, out);
        record_close(type, message);
    }
    free(message);
    return valid;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct message_info *info = size > 0 ? message_find(data[0] / 2) : NULL;
    if (info == NULL)
        return 0;
    record_type *type = data[0] % 2 == 0 ? info->request : info->reply;
    struct buf once = BUF_INIT, twice = BUF_INIT;
    if (type != NULL && reencode(type, slice_of(data + 1, size - 1), &once)) {
        TG_CHECK(reencode(type, slice_of(once.data, once.len), &twice));
        TG_CHECK(slice_equal(slice_of(once.data, once.len), slice_of(twice.data, twice.len)));
    }
    buf_close(&once);
    buf_close(&twice);
    return 0;
}
