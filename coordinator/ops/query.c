/* SPDX-License-Identifier: Apache-2.0 */
/* Routes a MSG_QUERY by its kind. */
#include "coordinator/ops/query.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "coordinator/ops/query_call.h"

/* ---- _cancel ---- */

static void cancel_applied(struct consensus_request *request, int err,
                           const struct apply_result *result)
{
    struct query_call *call = request->data;
    struct buf json = BUF_INIT;

    if (err != 0) {
        query_fail(call, err, "");
        return;
    }
    if (result->err == TG_REFUSED) {
        query_fail(call, result->err, result->msg.text);
        return;
    }
    if (result->err != 0) { /* the transaction changed state in the meantime */
        struct tg_errmsg msg;

        tg_fail(&msg, TG_TXN_STATE, "running transaction not found, label=%s", call->label);
        query_fail(call, TG_TXN_STATE, msg.text);
        return;
    }
    buf_append_str(&json, "null");
    query_respond(call, &json);
}

/* As in Doris, only a transaction in PREPARE can be canceled. */
static void cancel(void *data, int err, const char *error, const struct txn *txn)
{
    struct query_call *call = data;
    struct command command = {.type = COMMAND_TXN_ABORT};
    struct tg_errmsg msg;

    if (err != 0) {
        query_fail(call, err, error);
        return;
    }
    if (txn == NULL || txn->state != TXN_PREPARE) {
        err = tg_fail(&msg, TG_TXN_NOT_FOUND, "%stransaction not found, label=%s",
                      txn == NULL ? "" : "running ", call->label);
        query_fail(call, err, msg.text);
        return;
    }
    command.finish.txn = txn->id;
    command.finish.db = txn->db;
    command.finish.expect_state = TXN_PREPARE;
    command.finish.expect_seq = txn->state_seq;
    memcpy(command.finish.reason, "user cancel", sizeof "user cancel");
    call->request.done = cancel_applied;
    query_propose(call, &command);
}

/* ---- Routing ---- */

static query_printer *const printers[QUERY_KIND_END] = {
    [QUERY_SCHEMA] = query_print_schema,
    [QUERY_COUNT] = query_print_count,
    [QUERY_CLUSTER] = query_print_cluster,
    [QUERY_NODES] = query_print_nodes,
    [QUERY_REPLICAS] = query_print_replicas,
    [QUERY_TABLES] = query_print_table_sizes,
    [QUERY_UNFINISHED] = query_print_unfinished,
    [QUERY_INFORMATION_SCHEMA] = query_print_information,
};

static void run(const struct query_context *context, const struct msg_query *message,
                const struct query_command *command, query_done *done, void *data)
{
    struct query_call *call = calloc(1, sizeof *call);

    TG_CHECK_MEMORY(call != NULL);
    call->context = *context;
    memcpy(call->db, message->db, sizeof call->db);
    memcpy(call->table, message->table, sizeof call->table);
    memcpy(call->label, message->label, sizeof call->label);
    memcpy(call->user, message->user, sizeof call->user);
    buf_append(&call->text, message->text.data, message->text.len);
    call->key = (struct request_key){.epoch = message->request_hi, .request = message->request_lo};
    call->request.data = call;
    call->command = command;
    call->done = done;
    call->data = data;
    call->started_ms = query_now_ms(call);
    struct tg_errmsg msg;
    int err = command != NULL
                  ? query_authorize(call, query_command_need(command), call->db, call->table, &msg)
                  : 0;
    if (err != 0) {
        query_fail(call, err, msg.text);
    } else if (buf_cstr(&call->text) == NULL) {
        query_fail(call, TG_NOMEM, "");
    } else if (message->kind == QUERY_STATEMENT) {
        query_statement(call);
    } else if (message->kind == QUERY_USERS) {
        query_poll_users(call, &message->poll);
    } else if (message->kind == QUERY_HEALTH) {
        /* It needs no login, and a barrier would write to the log. Liveness is not in the log. */
        call->print = query_print_health;
        query_finish(call);
    } else if (message->kind == QUERY_BACKUP) {
        query_backup(call);
    } else if (message->kind == QUERY_TIMELINE) {
        query_timeline(call);
    } else if (query_is_retention(message->kind)) {
        query_retention(call, message->kind);
    } else if (message->kind == QUERY_RESTORE) {
        query_restore(call);
    } else if (message->kind == QUERY_LABELS_LIST) {
        query_list_labels(call);
    } else if (message->kind == QUERY_LABELS_IMPORT) {
        query_import_labels(call);
    } else if (message->kind == QUERY_CANCEL) {
        query_search_label(call, cancel);
    } else if (message->kind == QUERY_LOAD_STATE) {
        query_load_state(call);
    } else {
        TG_CHECK(printers[message->kind] != NULL);
        query_read(call, printers[message->kind]);
    }
}

void query_run(const struct query_context *context, const struct msg_query *message,
               query_done *done, void *data)
{
    const struct query_command *command = NULL;
    struct msg_query translated = {0};
    struct tg_errmsg msg = {{0}};
    int err = 0;

    if (message->kind == QUERY_STATEMENT)
        err = query_command_parse(message, &command, &translated, &msg);
    if (err != 0)
        done(data, err, msg.text, slice_of(NULL, 0));
    else
        run(context, command != NULL ? &translated : message, command, done, data);
    msg_query_close(&translated);
}
