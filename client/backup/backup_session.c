/* SPDX-License-Identifier: Apache-2.0 */
/* A backup can take hours, so it waits out elections and restarts. */
#include "client/backup/backup_session.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/import/upload.h"
#include "common/base/base64.h"
#include "common/base/check.h"
#include "common/base/clock.h"

enum { PAUSE_MS_MIN = 50, PAUSE_MS_MAX = 900, HURRIED_RETRY_S = 2, SNAPSHOT_ATTEMPTS = 5 };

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
    s->status = reply->status;
    json_doc_close(s->doc);
    int err = client_envelope(reply, &s->doc, &s->data, s->msg);
    if (err != 0 && reply->status >= 502 && reply->status <= 504)
        return TG_BUSY;
    return reply->status == 410 ? TG_EXPIRED : err;
}

bool backup_is_disconnected(int err)
{
    return err == TG_UNREACHABLE || err == TG_TIMEOUT || err == TG_CLOSED;
}

bool backup_session_retry(const struct backup_session *s, int err, uint64_t *since_ms)
{
    const uint64_t now_ms = clock_monotonic_ms(clock_system());
    const uint64_t retry_s = s->is_hurried ? MIN(s->retry_s, HURRIED_RETRY_S) : s->retry_s;

    if (err != TG_BUSY && !backup_is_disconnected(err))
        return false;
    if (*since_ms == 0)
        *since_ms = now_ms;
    if (!s->has_connected || now_ms - *since_ms >= retry_s * 1000)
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

/* Replaces s->data, which has the number of pieces, with the snapshot. */
static int fetch_pieces(struct backup_session *s)
{
    struct backup_session fetch = {
        .client = s->client, .db = "", .retry_s = s->retry_s, .msg = s->msg, .has_connected = true};
    struct buf text = BUF_INIT;
    int err = 0;

    for (uint64_t i = 0; err == 0 && i < client_json_uint(s->data, "pieces"); i++) {
        backup_session_target(&fetch, NULL, "_backup_piece?time_us=%" PRIu64 "&piece=%" PRIu64,
                              client_json_uint(s->data, "time_us"), i);
        err = backup_session_call(&fetch, "GET", slice_of(NULL, 0));
        if (err == 0 &&
            (text.len > CLIENT_BODY_BYTES_MAX ||
             base64_decode(json_value_text(json_value_get(fetch.data, "base64")), &text) != 0))
            err = tg_fail(s->msg, TG_CORRUPT, "a piece of the snapshot is not valid");
    }
    json_doc_close(s->doc);
    s->doc = NULL;
    if (err == 0)
        err = json_doc_parse(text.data, text.len, NULL, &s->doc, s->msg);
    s->data = err == 0 ? json_doc_root(s->doc) : NULL;
    backup_session_close(&fetch);
    buf_close(&text);
    return err;
}

int backup_session_snapshot(struct backup_session *s, const char *method)
{
    int err = TG_EXPIRED; /* a new leader does not have the pieces */

    for (int attempt = 0; err == TG_EXPIRED && attempt < SNAPSHOT_ATTEMPTS; attempt++)
        if ((err = backup_session_call(s, method, slice_of(NULL, 0))) == 0 &&
            json_value_get(s->data, "pieces") != NULL)
            err = fetch_pieces(s);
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

struct run {
    struct backup_worker *workers, *failed;
    atomic_size_t started, next;
    size_t end;
    backup_task *task;
    void *data;
    atomic_int err;
};

static void *work(void *data)
{
    struct run *run = data;
    struct backup_worker *worker = &run->workers[run->started++];

    for (size_t i; run->err == 0 && (i = run->next++) < run->end;) {
        int none = 0, err = run->task(run->data, worker, i);

        if (err != 0 && atomic_compare_exchange_strong(&run->err, &none, err))
            run->failed = worker;
    }
    return NULL;
}

int backup_run(struct backup_worker *workers, size_t threads, size_t from, size_t to,
               backup_task *task, void *data, struct tg_errmsg *msg)
{
    struct run run = {.workers = workers, .next = from, .end = to, .task = task, .data = data};

    upload_run_threads(MIN(threads, to - from), work, &run);
    if (run.failed != NULL)
        *msg = run.failed->msg;
    return run.err;
}
