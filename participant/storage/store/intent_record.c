/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the records of the intent log, and finds them in its file. */
#include "participant/storage/store/intent_record.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/checksum.h"
#include "common/base/endian.h"
#include "common/base/err.h"

enum { POSITION_AT = 8, MESSAGE_LEN_AT = 16, PAYLOAD_LEN_AT = 20, HEADER_BYTES = 24 };

static size_t unaligned_bytes(const struct intent_record *record)
{
    return HEADER_BYTES + record->message.len + record->payload.len;
}

size_t intent_record_bytes(const struct intent_record *record)
{
    return roundup(unaligned_bytes(record), (size_t)INTENT_RECORD_ALIGN);
}

static uint64_t checksum_of(const struct intent_record *record, const uint8_t *encoded)
{
    return checksum64(encoded + POSITION_AT, unaligned_bytes(record) - POSITION_AT);
}

void intent_record_encode(struct intent_record *record, uint8_t *out)
{
    store_u64le(out + POSITION_AT, record->position);
    store_u32le(out + MESSAGE_LEN_AT, (uint32_t)record->message.len);
    store_u32le(out + PAYLOAD_LEN_AT, (uint32_t)record->payload.len);
    if (record->message.len > 0)
        memcpy(out + HEADER_BYTES, record->message.data, record->message.len);
    if (record->payload.len > 0)
        memcpy(out + HEADER_BYTES + record->message.len, record->payload.data, record->payload.len);
    store_u64le(out, checksum_of(record, out));
    record->message.data = out + HEADER_BYTES;
    record->payload.data = record->message.data + record->message.len;
}

/* `left` is at least HEADER_BYTES. */
static bool decode(const uint8_t *at, size_t left, struct intent_record *record)
{
    const uint64_t message_len = load_u32le(at + MESSAGE_LEN_AT);
    const uint64_t payload_len = load_u32le(at + PAYLOAD_LEN_AT);

    if (message_len + payload_len > left - HEADER_BYTES)
        return false;
    record->message = slice_of(at + HEADER_BYTES, message_len);
    record->payload = slice_of(at + HEADER_BYTES + message_len, payload_len);
    return checksum_of(record, at) == load_u64le(at);
}

static int by_position(const void *a, const void *b)
{
    const struct intent_record *x = a;
    const struct intent_record *y = b;

    return (x->position > y->position) - (x->position < y->position);
}

int intent_records_find(struct slice file, uint64_t from, struct intent_records *found)
{
    *found = (struct intent_records){
        .list = malloc((file.len / INTENT_RECORD_ALIGN + 1) * sizeof *found->list)};
    if (found->list == NULL)
        return TG_NOMEM;
    for (size_t at = 0; at + HEADER_BYTES <= file.len;) {
        struct intent_record record = {.position = load_u64le(file.data + at + POSITION_AT)};
        const bool is_current = record.position >= from && record.position - from <= UINT32_MAX;

        if (is_current && decode(file.data + at, file.len - at, &record)) {
            found->list[found->count++] = record;
            at += intent_record_bytes(&record);
        } else {
            found->damaged += is_current;
            at += INTENT_RECORD_ALIGN;
        }
    }
    qsort(found->list, found->count, sizeof *found->list, by_position);
    return 0;
}
