/* SPDX-License-Identifier: Apache-2.0 */
/* Internal to this module: a request in flight, and the handlers. */
#ifndef TG_COORDINATOR_SERVE_RPC_DISPATCH_REQUEST_H
#define TG_COORDINATOR_SERVE_RPC_DISPATCH_REQUEST_H

#include "common/proto/message.h"
#include "coordinator/serve/rpc/dispatch.h"

struct dispatch_request;

/* A handler, or a later step of one. It must end with exactly one of the dispatch_* calls below,
 * after which the request may have been freed. */
typedef void dispatch_step(struct dispatch_request *request);

struct dispatch_request {
    struct dispatch *dispatch;
    const struct state *state;
    /* Records of the types in the message table, closed with the request. */
    void *message;
    void *reply;                       /* initially zeroed */
    const struct apply_result *result; /* valid in the step that follows dispatch_propose */
    dispatch_done *done;
    void *data;

    const struct message_info *info;
    struct consensus_request pending;
    dispatch_step *next;
    struct time_wait wait;
    bool may_lack_time, lacks_time; /* of the version that it reads */
};

/* Allocates a request and decodes its header. Returns 0 or an error of record_decode(). */
int dispatch_request_open(const struct message_info *info, struct slice header,
                          struct dispatch_request **request);

/* Succeeds with request->reply. */
void dispatch_reply(struct dispatch_request *request);
void dispatch_reply_encoded(struct dispatch_request *request, struct slice header);
/* An empty error message stands for the default message of err. */
void dispatch_fail(struct dispatch_request *request, int err, const struct tg_errmsg *msg);
/* Continues with `next` after consensus_barrier(), or fails the request. */
void dispatch_barrier(struct dispatch_request *request, uint64_t closes_us, dispatch_step *next);
/* Likewise, after consensus_read_barrier(). */
void dispatch_read_barrier(struct dispatch_request *request, dispatch_step *next);
/* Continues with `next` if the command is applied successfully, or fails the request. */
void dispatch_propose(struct dispatch_request *request, const struct command *command,
                      dispatch_step *next);
/* Frees the request without responding, after done and data were handed to another module. */
void dispatch_release(struct dispatch_request *request);

dispatch_step handle_register, handle_heartbeat;       /* dispatch_register.c */
dispatch_step handle_read_point, handle_read_database; /* dispatch_read.c */
dispatch_step handle_close_time;                       /* likewise */

/* Fails the request and returns false unless the log is known to be current (rule 28: an old log is
 * not served). */
bool dispatch_check_log(struct dispatch_request *request);

#endif
