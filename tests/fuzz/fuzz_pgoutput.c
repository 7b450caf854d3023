/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes PostgreSQL's replication messages. What is decoded must lie within the input, and a message
 * that lacks its last byte must be refused. The input is also read as an array. */
#include "client/mirror/format/pgoutput.h"
#include "client/mirror/format/value_format.h"
#include "common/base/check.h"
#include "common/base/utf8.h"
#include "common/types/packed_text.h"
#include "common/types/type_tree.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_within(struct slice input, struct slice part)
{
    TG_CHECK(part.len == 0 ||
             (part.data >= input.data && part.data + part.len <= input.data + input.len));
}

/* A read must return the list that an array becomes, byte for byte. */
static void check_array(struct slice text, struct column_type element)
{
    const struct value_format format = {.scalar = element, .delimiter = ','};
    const struct type_node tree[] = {{.type.kind = TYPE_ARRAY, .size = 2},
                                     {.type = element, .size = 1}};
    const struct type_rules rules = {.strict = true, .tree = tree};
    const bool is_unicode = utf8_valid(text.data, text.len); /* as all that PostgreSQL sends */
    struct buf list = BUF_INIT, stored = BUF_INIT, printed = BUF_INIT;

    if (value_convert(&format, &text, &list) == VALUE_FITS && list.len > 0 && is_unicode) {
        TG_CHECK(type_parse_nested(text, &rules, &stored) == TYPE_PARSED);
        packed_print(buf_slice(&stored), &printed);
        TG_CHECK(slice_equal(buf_slice(&printed), text));
    }
    buf_close(&printed);
    buf_close(&stored);
    buf_close(&list);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct pg_message message;
    const struct slice input = slice_of(data, size);

    check_array(input, (struct column_type){.kind = TYPE_STRING});
    check_array(input, (struct column_type){.kind = TYPE_DOUBLE});
    check_array(input, (struct column_type){.kind = TYPE_DATETIME, .scale = 6});
    message.before.count = message.after.count = message.column_count = 0;
    message.truncated.len = message.contents.len = 0;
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
    check_within(input, message.contents);
    TG_CHECK(pgoutput_decode(slice_of(data, size - 1), &message) != 0);
    return 0;
}
