/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the client's parsing and printing of server responses. */
#include <stdint.h>
#include <stdio.h>

#include "client/cli/table_print.h"
#include "client/client.h"
#include "client/coordinator_admin.h"
#include "common/base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static FILE *nowhere;
    struct http_reply reply = {.status = 200};
    struct json_doc *doc;
    const struct json_value *value;
    struct tg_errmsg msg = {0};

    if (nowhere == NULL)
        nowhere = fopen("/dev/null", "w");
    TG_CHECK(nowhere != NULL);
    buf_append(&reply.body, data, size);
    int err = client_envelope(&reply, &doc, &value, &msg);
    TG_CHECK((err == 0) == (doc != NULL));
    TG_CHECK(err == 0 || err == TG_CORRUPT || err == TG_REFUSED);
    TG_CHECK(err != TG_CORRUPT || msg.text[0] != '\0');
    if (err == 0) {
        (void)(table_print(value, nowhere) && table_print_vertical(value, nowhere));
        (void)client_json_uint(value, "leader");
    }
    json_doc_close(doc);
    buf_close(&reply.body);
    return 0;
}
