/* SPDX-License-Identifier: Apache-2.0 */
/* Error table lookups and message formatting. */
#include "common/base/err.h"

#include <stddef.h>
#include <stdio.h>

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

#define CAUSE_INFO(name, value, code, ...) [value] = {TG_##code, #name},
static const struct {
    int code;
    const char *name;
} causes[] = {TG_CAUSES(CAUSE_INFO)};

int tg_cause_code(int cause)
{
    return cause <= 0 ? cause : cause < CAUSE_END ? causes[cause].code : TG_INVALID;
}

const char *tg_cause_name(int cause)
{
    return cause > 0 && cause < CAUSE_END ? causes[cause].name : tg_err_name(cause);
}

int tg_cause(int err, const struct tg_errmsg *msg)
{
    return err != 0 && msg->text[0] != '\0' && tg_cause_code(msg->cause) == err ? msg->cause : err;
}

const struct tg_errmsg *tg_errmsg_init(struct tg_errmsg *msg, const char *text)
{
    tg_fail(msg, 0, "%s", text);
    return msg;
}

int tg_vfail(struct tg_errmsg *msg, int cause, const char *format, va_list args)
{
    if (msg != NULL) {
        struct tg_errmsg next = {.cause = cause}; /* the arguments may point into msg */

        vsnprintf(next.text, sizeof next.text, format, args);
        *msg = next;
    }
    return tg_cause_code(cause);
}

int tg_fail(struct tg_errmsg *msg, int cause, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    const int err = tg_vfail(msg, cause, format, args);
    va_end(args);
    return err;
}

int tg_fail_with(struct tg_errmsg *msg, int err, const struct tg_errmsg *from)
{
    if (msg == NULL || from->text[0] == '\0')
        return tg_fail(msg, err, "%s", tg_strerror(err));
    *msg = *from;
    msg->cause = tg_cause(err, from);
    return err;
}

int tg_wrap(struct tg_errmsg *msg, int cause, const char *format, ...)
{
    struct tg_errmsg outer;
    va_list args;
    va_start(args, format);
    const int err = tg_vfail(&outer, cause, format, args);
    va_end(args);
    if (msg != NULL && outer.text[0] != '\0') {
        tg_fail(&outer, tg_cause(cause, msg), "%s: %s", outer.text, msg->text);
        outer.number = outer.cause != cause ? msg->number : 0;
        *msg = outer;
    }
    return err;
}
