/* SPDX-License-Identifier: Apache-2.0 */
/* The lifetime of a request: decoding, waiting for consensus and responding. */
#include "coordinator/serve/rpc/dispatch_request.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/proto/msg_read.h"
#include "coordinator/leader/daemon/log_check.h"

static void *new_record(record_type *type)
{
    return tg_must_calloc(1, type != NULL ? type()->size : 1);
}

static void free_record(record_type *type, void *record)
{
    if (type != NULL && record != NULL)
        record_close(type, record);
    free(record);
}

int dispatch_request_open(const struct message_info *info, struct slice header,
                          struct dispatch_request **request)
{
    struct dispatch_request *r = tg_must_calloc(1, sizeof *r);

    r->info = info;
    r->message = new_record(info->request);
    r->reply = new_record(info->reply);
    int err = 0;
    if (info->request != NULL)
        err = record_decode(info->request, header, r->message);
    if (err != 0)
        dispatch_release(r);
    else
        *request = r;
    return err;
}

void dispatch_release(struct dispatch_request *request)
{
    free_record(request->info->request, request->message);
    free_record(request->info->reply, request->reply);
    free(request);
}

void dispatch_fail(struct dispatch_request *request, int err, const struct tg_errmsg *msg)
{
    request->done(request->data, err, msg->text[0] != '\0' ? msg : TG_ERRMSG(tg_strerror(err)),
                  slice_of(NULL, 0));
    dispatch_release(request);
}

void dispatch_reply_encoded(struct dispatch_request *request, struct slice header)
{
    request->done(request->data, 0, TG_ERRMSG(""), header);
    dispatch_release(request);
}

void dispatch_reply(struct dispatch_request *request)
{
    struct buf header = BUF_INIT;

    if (request->info->reply != NULL)
        record_encode(request->info->reply, request->reply, &header);
    if (header.err != 0)
        dispatch_fail(request, header.err, TG_ERRMSG(""));
    else
        dispatch_reply_encoded(request, buf_slice(&header));
    buf_close(&header);
}

bool dispatch_check_log(struct dispatch_request *request)
{
    const struct consensus *consensus = request->dispatch->consensus;
    const struct message_info *info = request->info;
    const struct msg_read_point *read = request->message;
    const struct msg_txn_begin *begin = request->message;
    const bool uses_rows = info == message_find(MSG_READ_POINT) ||
                           info == message_find(MSG_READ_DATABASE) ||
                           info == message_find(MSG_TXN_BEGIN);
    const bool waits = consensus_is_leader(consensus) &&
                       (consensus->log_check == LOG_UNCHECKED ||
                        (uses_rows && request->dispatch->health->log_reports.is_silent));
    struct tg_errmsg msg;

    if (consensus->log_check != LOG_OLD && !waits)
        return true;
    /* The missing entries may have committed a running load, so it must not be failed (rule 11: an
     * unknown outcome is not a failure). */
    if (consensus->log_check != LOG_OLD || info == message_find(MSG_LOAD) ||
        info == message_find(MSG_LOAD_DONE) || info == message_find(MSG_LOAD_FAILED)) {
        dispatch_fail(request, TG_BUSY,
                      TG_ERRMSG("the leader is comparing its log with the participants"));
        return false;
    }
    tg_fail(&msg, TG_STALE, "%s", LOG_OLD_REASON);
    if (info == message_find(MSG_READ_POINT))
        tg_wrap(&msg, TG_STALE, "could not read table %s.%s", read->db, read->table);
    else if (info == message_find(MSG_TXN_BEGIN))
        tg_wrap(&msg, TG_STALE, "could not load table %s.%s", begin->db, begin->table);
    dispatch_fail(request, TG_STALE, &msg);
    return false;
}

static void resume(struct consensus_request *pending, int err, const struct apply_result *result)
{
    struct dispatch_request *request = pending->data;

    if (err != 0) {
        dispatch_fail(request, err,
                      TG_ERRMSG(consensus_strerror(request->dispatch->consensus, err)));
    } else if (result != NULL && result->err != 0) {
        dispatch_fail(request, result->err, &result->msg);
    } else {
        request->state = consensus_state(request->dispatch->consensus);
        request->result = result;
        request->next(request);
    }
}

static struct consensus_request *suspend(struct dispatch_request *request, dispatch_step *next)
{
    request->next = next;
    request->pending.done = resume;
    request->pending.data = request;
    return &request->pending;
}

void dispatch_barrier(struct dispatch_request *request, uint64_t closes_us, dispatch_step *next)
{
    consensus_barrier(request->dispatch->consensus, closes_us, suspend(request, next));
}

void dispatch_read_barrier(struct dispatch_request *request, dispatch_step *next)
{
    consensus_read_barrier(request->dispatch->consensus, suspend(request, next));
}

void dispatch_propose(struct dispatch_request *request, const struct command *command,
                      dispatch_step *next)
{
    consensus_propose(request->dispatch->consensus, command, suspend(request, next));
}
