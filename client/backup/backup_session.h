/* SPDX-License-Identifier: Apache-2.0 */
/* The requests of a backup or restore, their retries and their threads. */
#ifndef TG_CLIENT_BACKUP_BACKUP_SESSION_H
#define TG_CLIENT_BACKUP_BACKUP_SESSION_H

#include "client/backup/storage.h"
#include "client/client.h"

/* The caller sets the first four members and zeroes the rest. */
struct backup_session {
    struct client *client;
    const char *db;
    uint64_t retry_s; /* how long one request is repeated */
    struct tg_errmsg *msg;
    bool has_connected; /* until then, a wrong address fails at once */
    bool is_hurried; /* retries are short, so that many objects that fail alike do not take hours */
    int status;      /* of the last response */
    struct buf target;
    struct json_doc *doc; /* of the last response; the caller may take it */
    const struct json_value *data;
};

void backup_session_close(struct backup_session *s);

/* Sets s->target to /api/[DB/[TABLE/]] and the formatted text; s->db is "" for the cluster. */
void backup_session_target(struct backup_session *s, const char *table, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Sends an idempotent request to s->target and sets s->data. */
int backup_session_call(struct backup_session *s, const char *method, struct slice body);
/* The same for a _backup route, whose response may come in pieces. */
int backup_session_snapshot(struct backup_session *s, const char *method);
/* Whether the error means that no coordinator responds, so that it is not about one object. */
bool backup_is_disconnected(int err);
/* Runs an idempotent statement and frees its text. */
int backup_session_sql(struct backup_session *s, struct buf *statement);

/* Parses an envelope into s->data. Errors: TG_BUSY (temporary), TG_EXPIRED, or as client_envelope. */
int backup_session_parse(struct backup_session *s, const struct http_reply *reply);
/* Returns true, after a pause, if a request that ended with err should be repeated. *since_ms starts
 * as 0. */
bool backup_session_retry(const struct backup_session *s, int err, uint64_t *since_ms);

/* What one thread uses. */
struct backup_worker {
    struct backup_session session;  /* its msg is the one below */
    struct storage *storage, *base; /* the base may be NULL */
    struct tg_errmsg msg;
    bool is_broken; /* the last error is not about one object */
};

typedef int backup_task(void *data, struct backup_worker *worker, size_t index);
/* Runs the task for each index in [from, to), on up to `threads` workers. After an error it starts no
 * more, and returns that error. */
int backup_run(struct backup_worker *workers, size_t threads, size_t from, size_t to,
               backup_task *task, void *data, struct tg_errmsg *msg);

#endif
