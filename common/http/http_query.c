/* SPDX-License-Identifier: Apache-2.0 */
/* Strict parsing of a query string. */
#include "common/http/http_query.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/http/http_server.h"

enum { WORD_BYTES = 64 };

void http_query_fail(struct http_query *query, const char *format, ...)
{
    va_list args;

    if (query->err != 0)
        return;
    query->err = TG_INVALID;
    va_start(args, format);
    tg_vfail(&query->msg, 0, format, args);
    va_end(args);
}

static void append_expected(struct http_query *query, const char *const *words)
{
    for (size_t i = 0; words[i] != NULL; i++) {
        tg_fail(&query->msg, 0, "%s%s%s", query->msg.text, i == 0 ? "; expected one of " : ", ",
                words[i]);
    }
}

bool http_query_text(struct http_query *query, const char *name, char *out, size_t cap)
{
    struct http_request request = {.query = query->text};
    int err = http_request_query(&request, name, 0, out, cap);

    TG_CHECK(query->name_count + 1 < HTTP_QUERY_NAMES_MAX); /* stays NULL-terminated */
    query->names[query->name_count++] = name;
    if (err == TG_NOT_FOUND)
        return false;
    if (err == TG_TOO_LARGE)
        http_query_fail(query, "parameter %s is longer than %zu bytes", name, cap - 1);
    else if (err != 0)
        http_query_fail(query, "parameter %s has an invalid percent escape", name);
    else if (http_request_query(&request, name, 1, out, cap) != TG_NOT_FOUND)
        http_query_fail(query, "parameter %s was given more than once", name);
    if (query->err != 0)
        out[0] = '\0';
    return query->err == 0;
}

uint64_t http_query_parse_uint(struct http_query *query, const char *name, const char *text,
                               uint64_t min, uint64_t max)
{
    uint64_t value;

    if (ascii_parse_uint(text, min, max, &value))
        return value;
    http_query_fail(query, "invalid %s '%s'; expected an integer in %" PRIu64 "..%" PRIu64, name,
                    text, min, max);
    return 0;
}

uint64_t http_query_uint(struct http_query *query, const char *name, uint64_t min, uint64_t max,
                         uint64_t fallback)
{
    char text[WORD_BYTES];

    if (!http_query_text(query, name, text, sizeof text))
        return fallback;
    uint64_t value = http_query_parse_uint(query, name, text, min, max);
    return query->err == 0 ? value : fallback;
}

/* Returns the entry of the NULL-terminated `choices` that matches, ignoring case, or NULL. */
static const char *http_query_choice(struct http_query *query, const char *name,
                                     const char *const *choices)
{
    char text[WORD_BYTES];

    if (!http_query_text(query, name, text, sizeof text))
        return NULL;
    for (size_t i = 0; choices[i] != NULL; i++) {
        if (strcasecmp(text, choices[i]) == 0)
            return choices[i];
    }
    http_query_fail(query, "invalid %s '%s'", name, text);
    append_expected(query, choices);
    return NULL;
}

bool http_query_bool(struct http_query *query, const char *name, bool fallback)
{
    static const char *const choices[] = {"true", "false", NULL};
    const char *choice = http_query_choice(query, name, choices);

    return choice == NULL ? fallback : choice == choices[0];
}

int http_query_finish(struct http_query *query)
{
    struct http_request request = {.query = query->text};
    char unknown[WORD_BYTES];

    if (query->err == 0 && http_request_unknown_parameter(&request, query->names, query->name_count,
                                                          unknown, sizeof unknown) == 0) {
        http_query_fail(query, "unknown parameter '%s'", unknown);
        append_expected(query, query->names);
    }
    return query->err;
}
