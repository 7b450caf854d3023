/* SPDX-License-Identifier: Apache-2.0 */
/* _restore (docs/guide/restore.md). */
#include <string.h>

#include "common/base/time_text.h"
#include "common/http/http_query.h"
#include "coordinator/ops/query_call.h"

static int parse(struct http_query *query, struct command_restore *out)
{
    struct read_bound *to = &out->to;
    char time[2 * TIME_TEXT_SIZE];
    struct tg_errmsg reason;

    to->value = http_query_uint(query, "version", 0, INT64_MAX, UINT64_MAX);
    bool by_version = to->value != UINT64_MAX;
    bool by_savepoint = http_query_text(query, "savepoint", to->savepoint, sizeof to->savepoint);
    bool by_time = http_query_text(query, "as_of", time, sizeof time);
    if (by_version + by_savepoint + by_time != 1)
        http_query_fail(
            query, "exactly one of the parameters 'version', 'savepoint' and 'as_of' is required");
    if (by_time && time_text_parse(time, &to->value, &reason) != 0)
        http_query_fail(query, "parameter 'as_of': %s", reason.text);
    to->at = by_version ? READ_VERSION : by_time ? READ_TIME : READ_SAVEPOINT;
    out->if_version = http_query_uint(query, "if_version", 0, INT64_MAX, UINT64_MAX);
    out->conditional = out->if_version != UINT64_MAX;
    out->force = http_query_bool(query, "force", false);
    return http_query_finish(query);
}

/* A late retry may find the transaction already archived; it then gets no versions. */
static int print_restore(const struct query_call *call, struct json_writer *out,
                         struct tg_errmsg *msg)
{
    const struct txn *txn = txn_table_find(&query_state(call)->txns, call->waits_for);
    bool publishing = txn != NULL && txn->state == TXN_COMMITTED;

    (void)msg;
    json_writer_object(out);
    json_member_str(out, "state",
                    instant_state_name(publishing ? INSTANT_INFLIGHT : INSTANT_COMPLETED));
    json_member_uint(out, "txn", call->waits_for);
    if (txn != NULL) {
        json_member_uint(out, "version", txn->tables[0].version);
        json_member_uint(out, "restored_version", txn->tables[0].parent);
    }
    json_writer_object_end(out);
    return 0;
}

void query_restore(struct query_call *call)
{
    struct http_query query = {.text = (const char *)call->text.data};
    struct command command = {.type = COMMAND_RESTORE, .restore.key = call->key};

    if (parse(&query, &command.restore) != 0) {
        query_fail(call, TG_INVALID, query.msg.text);
        return;
    }
    memcpy(command.restore.db, call->db, sizeof call->db);
    memcpy(command.restore.table, call->table, sizeof call->table);
    call->print = print_restore;
    call->request.done = query_applied;
    query_propose(call, &command);
}
