/* SPDX-License-Identifier: Apache-2.0 */
/* Error table lookups and message formatting. */
#include "common/base/err.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>

struct err_info {
    int value;
    const char *name;
    const char *text;
    int http_status;
    bool retry_at_leader;
    bool may_have_applied;
};

static const struct err_info infos[] = {{0, "OK", "success", 200, false, false},
#define ERR_INFO(name, value, ...) {value, #name, __VA_ARGS__},
                                        TG_ERRORS(ERR_INFO)
#undef ERR_INFO
};

enum { INFO_COUNT = sizeof infos / sizeof infos[0] };

static const struct err_info unknown = {0, "UNKNOWN", "unknown error", 500, false, false};

/* Codes are numbered -1, -2, ... without gaps, so they index the table. */
static const struct err_info *err_find(int err)
{
    if (err > 0 || err <= -INFO_COUNT || infos[-err].value != err)
        return &unknown;
    return &infos[-err];
}

const char *tg_err_name(int err)
{
    return err_find(err)->name;
}

const char *tg_strerror(int err)
{
    return err_find(err)->text;
}

int tg_err_http_status(int err)
{
    return err_find(err)->http_status;
}

bool tg_err_retry_at_leader(int err)
{
    return err_find(err)->retry_at_leader;
}

bool tg_err_may_have_applied(int err)
{
    return err_find(err)->may_have_applied;
}

int tg_fail(struct tg_errmsg *msg, int err, const char *format, ...)
{
    if (msg == NULL)
        return err;
    /* Use a temporary buffer: the arguments may point into msg itself. */
    char text[TG_ERRMSG_MAX];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (n < 0)
        text[0] = '\0';
    memcpy(msg->text, text, strlen(text) + 1);
    return err;
}

int tg_wrap(struct tg_errmsg *msg, int err, const char *format, ...)
{
    if (msg == NULL)
        return err;
    char text[TG_ERRMSG_MAX];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    size_t len = n < 0 ? 0 : strnlen(text, sizeof text - 1);
    if (len > 0) {
        int more = snprintf(text + len, sizeof text - len, ": %s", msg->text);
        (void)more; /* truncation is acceptable */
        memcpy(msg->text, text, strlen(text) + 1);
    }
    return err;
}
