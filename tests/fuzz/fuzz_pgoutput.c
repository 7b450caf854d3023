/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes PostgreSQL's replication messages. What is decoded must lie within the input, and a message
 * that lacks its last byte must be refused. */
#include "client/mirror/pgoutput.h"
#include "common/base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_within(struct slice input, struct slice part)
{
    TG_CHECK(part.len == 0 ||
             (part.data >= input.data && part.data + part.len <= input.data + input.len));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct pg_message message;
    const struct slice input = slice_of(data, size);

    message.before.count = message.after.count = message.column_count = 0;
    message.truncated.len = 0;
    if (pgoutput_decode(input, &message) != 0 || message.kind == PG_TYPE ||
        message.kind == PG_ORIGIN)
        return 0;
    for (uint32_t i = 0; i < message.before.count; i++)
        check_within(input, message.before.values[i].text);
    for (uint32_t i = 0; i < message.after.count; i++)
        check_within(input, message.after.values[i].text);
    for (uint32_t i = 0; i < message.column_count; i++)
        check_within(input, message.columns[i].name);
    check_within(input, message.truncated);
    TG_CHECK(pgoutput_decode(slice_of(data, size - 1), &message) != 0);
    return 0;
}
