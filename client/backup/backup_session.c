/* SPDX-License-Identifier: Apache-2.0 */
/* A backup can take hours, so it waits out elections and restarts. */
#include "client/backup/backup_session.h"

#include <sys/param.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/clock.h"

enum { PAUSE_MS_MIN = 50, PAUSE_MS_MAX = 900 };

void backup_session_close(struct backup_session *s)
{
    buf_close(&s->target);
    json_doc_close(s->doc);
}

void backup_session_target(struct backup_session *s, const char *table, const char *format, ...)
{
    va_list args;

    buf_clear(&s->target);
    if (s->db[0] != '\0')
        client_target(&s->target, s->db, table, "");
    else
        buf_append_str(&s->target, "/api/");
    va_start(args, format);
    buf_vprintf(&s->target, format, args);
    va_end(args);
    TG_CHECK_MEMORY(buf_cstr(&s->target) != NULL);
}

int backup_session_parse(struct backup_session *s, const struct http_reply *reply)
{
    s->has_connected = true;
    json_doc_close(s->doc);
    int err = client_envelope(reply, &s->doc, &s->data, s->msg);
    if (err != 0 && reply->status >= 502 && reply->status <= 504)
        return TG_BUSY;
    return reply->status == 410 ? TG_EXPIRED : err;
}

bool backup_session_retry(const struct backup_session *s, int err, uint64_t *since_ms)
{
    const uint64_t now_ms = clock_monotonic_ms(clock_system());

    if (err != TG_BUSY && err != TG_UNREACHABLE && err != TG_TIMEOUT && err != TG_CLOSED)
        return false;
    if (*since_ms == 0)
        *since_ms = now_ms;
    if (!s->has_connected || now_ms - *since_ms >= s->retry_s * 1000)
        return false;
    usleep(1000 * (useconds_t)MIN(now_ms - *since_ms + PAUSE_MS_MIN, PAUSE_MS_MAX));
    return true;
}

int backup_session_call(struct backup_session *s, const char *method, struct slice body)
{
    uint64_t since_ms = 0;
    int err;

    do {
        struct http_reply reply;

        err = client_request(s->client, method, buf_cstr(&s->target), NULL, body.data, body.len,
                             &reply, s->msg);
        if (err == 0)
            err = backup_session_parse(s, &reply);
        http_reply_close(&reply);
    } while (backup_session_retry(s, err, &since_ms));
    return err;
}

int backup_session_sql(struct backup_session *s, struct buf *statement)
{
    struct buf body = BUF_INIT;

    buf_clear(&s->target);
    buf_append_str(&s->target, "/api/query/default_cluster");
    buf_append_str(&body, "{\"stmt\":");
    json_append_string(&body, buf_slice(statement));
    buf_append_u8(&body, '}');
    TG_CHECK_MEMORY(statement->err == 0 && body.err == 0 && buf_cstr(&s->target) != NULL);
    int err = backup_session_call(s, "POST", buf_slice(&body));
    buf_close(&body);
    buf_close(statement);
    return err;
}
