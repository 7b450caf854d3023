/* SPDX-License-Identifier: Apache-2.0 */
/* A listing that lacks a node or some of its rows says so in a row without an id, and a KILL that may have
 * missed a request fails. */
#include "coordinator/serve/statement/process_call.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "coordinator/serve/statement/fan_out.h"

/* MySQL's, and the node. */
static const struct result_heading COLUMNS[] = {
    {"Id", RESULT_NUMBER},  {"User", RESULT_TEXT},    {"Host", RESULT_TEXT},
    {"db", RESULT_TEXT},    {"Command", RESULT_TEXT}, {"Time", RESULT_NUMBER},
    {"State", RESULT_TEXT}, {"Info", RESULT_TEXT},    {"Node", RESULT_TEXT}};

struct process_call {
    struct fan_out fan_out; /* must be first */
    struct msg_process filter;
    process_call_done *done;
    void *data;
    uint32_t selected;
    bool has_filter, lacks_rows;
    struct result out;
};

static void print_row(struct process_call *call, const struct process_row *row, const char *role,
                      uint64_t node)
{
    struct result *out = &call->out;

    call->lacks_rows |= row->id == 0;
    result_uint_or_null(out, row->id);
    result_text_or_null(out, row->user);
    result_text_or_null(out, row->host);
    result_text_or_null(out, row->db);
    result_text(out, row->command);
    result_uint(out, row->elapsed_ms / 1000);
    result_text_or_null(out, row->state);
    result_text_or_null(out, row->info);
    result_printf(out, "%s-%" PRIu64, role, node);
}

static void print_rows(struct process_call *call, const struct msg_process_reply *reply,
                       const char *role, uint64_t node)
{
    struct process_row rest = {.command = "Unknown"};

    for (uint32_t i = 0; i < reply->row_count; i++)
        print_row(call, &reply->rows[i], role, node);
    if (reply->selected <= reply->row_count)
        return;
    snprintf(rest.info, sizeof rest.info, "%u newer requests are not shown",
             reply->selected - reply->row_count);
    print_row(call, &rest, role, node);
}

static int add_reply(struct fan_out *fan_out, node_id node, struct slice header)
{
    struct process_call *call = (struct process_call *)fan_out;
    struct msg_process_reply reply;
    int err = msg_process_reply_decode(header, &reply);

    call->selected += reply.selected;
    if (fan_out->type == MSG_PROCESS_LIST)
        print_rows(call, &reply, "participant", node);
    msg_process_reply_close(&reply);
    return err;
}

static void finish(struct process_call *call, int err, const struct tg_errmsg *msg)
{
    err = err != 0 ? err : call->out.bytes.err;
    call->done(call->data, err, msg, err == 0 ? buf_slice(&call->out.bytes) : slice_of(NULL, 0));
    buf_close(&call->out.bytes);
    free(call);
}

static void end_listing(struct fan_out *fan_out)
{
    static const struct process_row MISSING = {.command = "Unknown",
                                               .info = "the participant did not respond"};
    struct process_call *call = (struct process_call *)fan_out;

    for (uint32_t i = 0; i < fan_out->call_count; i++)
        if (!fan_out->calls[i].responded)
            print_row(call, &MISSING, "participant", fan_out->calls[i].node);
    if (call->has_filter && call->lacks_rows)
        finish(call, TG_LIMIT,
               TG_ERRMSG("the process list is incomplete, so it cannot be filtered; SHOW "
                         "PROCESSLIST alone says what is missing"));
    else
        finish(call, 0, TG_ERRMSG(""));
}

static void end_kill(struct fan_out *fan_out)
{
    struct process_call *call = (struct process_call *)fan_out;
    struct tg_errmsg msg = {0};
    int err = 0;

    if (call->filter.id != 0 && call->selected == 0)
        err = tg_fail(&msg, CAUSE_UNKNOWN_THREAD,
                      "Unknown thread id: %" PRIu64 "; it has ended, or belongs to another %s",
                      call->filter.id,
                      process_id_node(call->filter.id) == 0 ? "user or coordinator" : "user");
    for (uint32_t i = 0; i < fan_out->call_count; i++)
        if (!fan_out->calls[i].responded)
            err = tg_fail(&msg, TG_UNREACHABLE,
                          "could not kill the requests on participant %u: it did not respond; "
                          "repeat the statement",
                          fan_out->calls[i].node);
    result_begin(&call->out, NULL, 0);
    finish(call, err, &msg);
}

static void ask_participants(struct process_call *call, struct frontend *frontend)
{
    struct buf header = BUF_INIT;

    msg_process_encode(&call->filter, &header);
    if (header.err != 0)
        finish(call, header.err, TG_ERRMSG(tg_strerror(header.err)));
    else
        fan_out_start(&call->fan_out, frontend, buf_slice(&header),
                      process_id_node(call->filter.id));
    buf_close(&header);
}

static void start_listing(struct process_call *call, struct frontend *frontend)
{
    const struct dispatch *dispatch = frontend->link->dispatch;
    struct msg_process_reply own;

    call->fan_out =
        (struct fan_out){.type = MSG_PROCESS_LIST, .add = add_reply, .done = end_listing};
    call->filter.limit =
        PROCESSES_LISTED_MAX / (consensus_state(dispatch->consensus)->participants.count + 1);
    process_list_show(guard_processes(frontend->options.login.guard), &call->filter, &own);
    result_begin(&call->out, RESULT_COLUMNS(COLUMNS));
    print_rows(call, &own, "coordinator", dispatch->self);
    msg_process_reply_close(&own);
    ask_participants(call, frontend);
}

static void start_kill(struct process_call *call, struct frontend *frontend, bool query_only)
{
    call->fan_out = (struct fan_out){.type = MSG_PROCESS_KILL, .add = add_reply, .done = end_kill};
    call->selected = process_list_kill(guard_processes(frontend->options.login.guard),
                                       &call->filter, query_only);
    if (call->filter.id != 0 && process_id_node(call->filter.id) == 0)
        end_kill(&call->fan_out);
    else
        ask_participants(call, frontend);
}

/* Sets the filter to what the statement names and the user may see. */
static int authorize(struct frontend *frontend, const char *user,
                     const struct session_statement *statement, struct msg_process *filter,
                     struct tg_errmsg *msg)
{
    const bool is_kill = statement->kind != STATEMENT_SHOW_PROCESSLIST;
    const bool names_user = statement->user[0] != 0;
    int err = guard_check(frontend->options.login.guard, user, PRIV_ADMIN, "", "", msg);

    if (err != 0 && (err != TG_REFUSED || (names_user && strcmp(statement->user, user) != 0)))
        return err;
    if (is_kill && !names_user && statement->id == 0) /* the filter would select everything */
        return tg_fail(msg, CAUSE_UNKNOWN_THREAD, "Unknown thread id: 0");
    snprintf(filter->actor, sizeof filter->actor, "%s", user);
    snprintf(filter->user, sizeof filter->user, "%s", err == 0 ? statement->user : user);
    filter->id = statement->id;
    return 0;
}

void process_call_start(struct frontend *frontend, const char *user,
                        const struct session_statement *statement, process_call_done *done,
                        void *data)
{
    struct process_call *call = tg_must_calloc(1, sizeof *call);
    struct tg_errmsg msg = {0};
    int err = authorize(frontend, user, statement, &call->filter, &msg);

    call->done = done;
    call->data = data;
    call->has_filter = statement->filter.at > 0;
    if (err != 0)
        finish(call, err, &msg);
    else if (statement->kind == STATEMENT_SHOW_PROCESSLIST)
        start_listing(call, frontend);
    else
        start_kill(call, frontend, statement->kind == STATEMENT_KILL_QUERY);
}
