/* SPDX-License-Identifier: Apache-2.0 */
/* SHOW TRANSACTION, with Doris's columns and then User. Newest first. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "coordinator/ops/query_call.h"
#include "coordinator/ops/query_result.h"
#include "coordinator/state/txn_access.h"

static const struct query_column columns[] = {{"TransactionId", "BIGINT"},
                                              {"Label", "CHAR"},
                                              {"Coordinator", "CHAR"},
                                              {"TransactionStatus", "CHAR"},
                                              {"LoadJobSourceType", "CHAR"},
                                              {"PrepareTime", "CHAR"},
                                              {"PreCommitTime", "CHAR"},
                                              {"CommitTime", "CHAR"},
                                              {"PublishTime", "CHAR"},
                                              {"FinishTime", "CHAR"},
                                              {"Reason", "CHAR"},
                                              {"ErrorReplicasCount", "BIGINT"},
                                              {"ListenerId", "BIGINT"},
                                              {"TimeoutMs", "BIGINT"},
                                              {"ErrMsg", "CHAR"},
                                              {"User", "CHAR"}};

/* Doris's Coordinator column: the participant that ran the first load, if any. */
static void print_origin(const struct state *state, const struct txn *txn, struct json_writer *out)
{
    const struct request_key *key = txn->load_count > 0 ? &txn->loads[0].key : &txn->begin_key;
    const struct participant_info *participant = participants_find(&state->participants, key->node);
    char text[ADDRESS_BYTES + 8] = "FE: client";
    char host[HOST_BYTES];
    uint16_t port;

    if (participant != NULL && address_split(participant->http, host, &port, NULL) == 0)
        snprintf(text, sizeof text, "BE: %s", host);
    json_writer_str(out, text);
}

/* Replicas that did not seal their part. Drops to 0 once the load reports are freed. */
static uint64_t error_replicas(const struct state *state, const struct txn *txn)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i < txn->load_count; i++)
        for (uint32_t j = 0; txn->loads[i].tablets != NULL && j < txn->loads[i].tablet_count; j++) {
            const struct txn_load_tablet *part = &txn->loads[i].tablets[j];
            const struct tablet *tablet = catalog_tablet(&state->catalog, part->tablet);

            if (tablet != NULL)
                count += (uint64_t)__builtin_popcount(tablet_all(tablet) & ~part->sealed & 0xffu);
        }
    return count;
}

static void print_txn(const struct query_call *call, const struct txn *txn, struct json_writer *out)
{
    const struct state *state = query_state(call);
    /* A reason may quote rows. */
    bool shows_reason = txn->reason != NULL && txn_shows_reason(state, txn, call->user);
    bool final = txn->state == TXN_VISIBLE || txn->state == TXN_ABORTED;

    json_writer_array(out);
    json_writer_uint(out, txn->id);
    json_writer_str(out, txn->label);
    print_origin(state, txn, out);
    json_writer_str(out, txn_state_name((enum txn_state)txn->state));
    json_writer_str(out, "BACKEND_STREAMING");
    query_result_time(out, txn->begin_us);
    query_result_time(out, txn->precommit_us);
    query_result_time(out, txn->commit_us);
    query_result_time(out, txn->commit_us); /* publishing starts at commit */
    query_result_time(out, final ? txn->visible_us : 0);
    json_writer_str(out, shows_reason ? txn->reason : "");
    json_writer_uint(out, error_replicas(state, txn));
    json_writer_int(out, -1);
    json_writer_uint(out, txn->timeout_ms);
    json_writer_str(out, "");
    json_writer_str(out, txn->user);
    json_writer_array_end(out);
}

static bool has_status(const struct ddl *ddl, enum txn_state state)
{
    return strcasecmp(txn_state_name(state), ddl->pattern) == 0;
}

static bool filter_matches(const struct query_call *call, const struct txn *txn)
{
    const struct ddl *ddl = &call->ddl;

    switch (ddl->filter) {
    case DDL_FILTER_NONE:
    case DDL_FILTER_ID:
        return txn->db == call->search.db;
    case DDL_FILTER_LABEL:
        return strcmp(txn->label, ddl->pattern) == 0;
    case DDL_FILTER_LIKE:
        return ddl_like(ddl->pattern, txn->label);
    case DDL_FILTER_STATUS:
        return has_status(ddl, (enum txn_state)txn->state);
    }
    return false;
}

static bool is_listed(void *data, const struct txn *txn)
{
    const struct query_call *call = data;

    return filter_matches(call, txn) && txn_allows(query_state(call), txn, call->user, PRIV_ALL);
}

static int print_transactions(const struct query_call *call, struct json_writer *out,
                              struct tg_errmsg *msg)
{
    uint32_t rows = 0;
    int err = 0;

    if (call->ddl.filter == DDL_FILTER_ID && call->txns == NULL)
        return tg_fail(msg, TG_TXN_NOT_FOUND, "transaction with id %" PRIu64 " does not exist",
                       call->ddl.filter_id);
    query_result_begin(out, QUERY_COLUMNS(columns));
    for (const struct txn *txn = call->txns; txn != NULL && err == 0; txn = txn->older_label) {
        if (++rows > QUERY_ROWS_MAX)
            return tg_fail(msg, TG_TOO_LARGE,
                           "more than %d transactions match: use a longer pattern", QUERY_ROWS_MAX);
        print_txn(call, txn, out);
        err = query_check_size(out, msg);
    }
    query_result_end(out, query_took_ms(call));
    return err;
}

/* Converts the part of a LIKE pattern before its first '%' to a search prefix. */
static void like_prefix(const char *pattern, char prefix[LABEL_BYTES])
{
    size_t n = 0;

    for (; *pattern != '\0' && *pattern != '%' && n < LABEL_BYTES - 1; pattern++) {
        if (*pattern == '\\' && pattern[1] != '\0')
            prefix[n++] = *++pattern;
        else if (*pattern == '_')
            prefix[n++] = TXN_SEARCH_ANY;
        else
            prefix[n++] = *pattern;
    }
    prefix[n] = '\0';
}

void query_show_transactions(struct query_call *call)
{
    const struct ddl *ddl = &call->ddl;
    struct txn_query *search = &call->search;

    *search = (struct txn_query){
        .kind = TXN_SEARCH_NEWEST, .limit = QUERY_ROWS_MAX, .matches = is_listed};
    if (ddl->filter == DDL_FILTER_ID) {
        search->kind = TXN_SEARCH_ID;
        search->id = ddl->filter_id;
    } else if (ddl->filter == DDL_FILTER_LABEL) {
        search->kind = TXN_SEARCH_LABEL;
        memcpy(search->label, ddl->pattern, strnlen(ddl->pattern, LABEL_BYTES - 1));
    } else if (ddl->filter == DDL_FILTER_LIKE) {
        /* Connectors recover their offsets from this result, so truncating it is an error. */
        search->kind = TXN_SEARCH_PREFIX;
        search->limit++;
        like_prefix(ddl->pattern, search->label);
    } else if (ddl->filter == DDL_FILTER_STATUS) {
        search->unfinished_only = !has_status(ddl, TXN_VISIBLE) && !has_status(ddl, TXN_ABORTED);
    }
    call->print = print_transactions;
    query_search(call, query_print_found);
}
