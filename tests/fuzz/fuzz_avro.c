/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes Avro. The input is a schema, a line break and a datum. What is accepted must become valid JSON
 * within the limit, and must not be accepted with a further byte. */
#include <string.h>

#include "common/base/check.h"
#include "formats/convert/avro_datum.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static size_t count_origins(const struct json_value *value)
{
    size_t count = avro_has_origin(json_value_text(value));
    const struct json_value *part;
    struct json_iter iter;
    struct slice name;

    json_iter_init(&iter, value);
    while (json_iter_member(&iter, &name, &part) || json_iter_element(&iter, &part))
        count += count_origins(part);
    return count;
}

static void decode(const struct avro_schema *schema, struct slice datum)
{
    struct buf out = BUF_INIT, longer = BUF_INIT, origins = BUF_INIT;
    struct avro_decoding decoding = {.origins = &origins};
    struct tg_errmsg msg = {0};
    struct json_doc *doc = NULL;

    if (avro_datum_decode(schema, datum, &out, &decoding, &msg) == 0) {
        TG_CHECK(out.len <= AVRO_JSON_BYTES_BASE + datum.len * AVRO_JSON_BYTES_PER_BYTE);
        TG_CHECK(json_doc_parse(out.data, out.len, NULL, &doc, NULL) == 0);
        TG_CHECK(json_value_kind(json_value_get(decoding.description, "type")) == JSON_STRING);
        TG_CHECK(schema->form != AVRO_FORM_TEXT ||
                 count_origins(json_doc_root(doc)) == origins.len);
        buf_append(&longer, datum.data, datum.len);
        buf_append_u8(&longer, 0);
        TG_CHECK(schema->root->kind == AVRO_BYTES ||
                 avro_datum_decode(schema, buf_slice(&longer), &out, &decoding, &msg) == TG_SYNTAX);
    } else {
        TG_CHECK(msg.text[0] != '\0');
    }
    json_doc_close(doc);
    buf_close(&origins);
    buf_close(&longer);
    buf_close(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = size > 0 ? memchr(data, '\n', size) : NULL;

    if (end == NULL)
        return 0;
    const struct slice text = slice_of(data, (size_t)(end - data));
    for (enum avro_form form = AVRO_FORM_TEXT; form <= AVRO_FORM_CONNECT; form++) {
        struct avro_schema *schema = NULL;
        struct tg_errmsg msg = {0};

        if (avro_schema_compile(&text, 1, form, &schema, &msg) == 0)
            decode(schema, slice_of(end + 1, size - text.len - 1));
        else
            TG_CHECK(msg.text[0] != '\0');
        avro_schema_close(schema);
    }
    return 0;
}
