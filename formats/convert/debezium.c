/* SPDX-License-Identifier: Apache-2.0 */
/* The formats are those of Kafka Connect's JsonConverter and of Debezium's connectors. */
#include "formats/convert/debezium.h"

#include <string.h>

#define QUOTED    "\"" DEBEZIUM_PLACEHOLDER "\""
#define IN_BASE64 "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="
#define FORM(text)                                \
    {                                             \
        (const uint8_t *)(text), sizeof(text) - 1 \
    }

bool debezium_is_placeholder(struct slice text)
{
    static const struct slice FORMS[] = {
        FORM(DEBEZIUM_PLACEHOLDER),
        FORM(QUOTED),                                       /* in a JSON column */
        FORM(IN_BASE64),                                    /* bytea */
        FORM("{" QUOTED ":" QUOTED "}"),                    /* hstore */
        FORM("[" QUOTED "]"),                               /* text[] */
        FORM("[\"" IN_BASE64 "\"]"),                        /* bytea[] */
        FORM("[\"b68a35a7-17ad-35b3-af2a-ae46edb4545a\"]"), /* uuid[] */
        FORM("[95,95,100,101,98,101,122,105,117,109,95,117,110,97,118,97,105,108,97,98,108,101,95,"
             "118,97,108,117,101]")};

    if (text.len == 0 || memchr("_\"X{[", text.data[0], 5) == NULL)
        return false;
    for (size_t i = 0; i < sizeof FORMS / sizeof FORMS[0]; i++)
        if (slice_equal(text, FORMS[i]))
            return true;
    return false;
}
