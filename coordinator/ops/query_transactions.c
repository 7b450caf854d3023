/* SPDX-License-Identifier: Apache-2.0 */
/* SHOW TRANSACTION, with Doris's columns and then User. Newest first. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/expr/like.h"
#include "coordinator/ops/query_call.h"
#include "coordinator/state/archive_expiry.h"
#include "coordinator/state/txn_access.h"

static const struct result_heading columns[] = {{"TransactionId", RESULT_NUMBER},
                                                {"Label", RESULT_TEXT},
                                                {"Coordinator", RESULT_TEXT},
                                                {"TransactionStatus", RESULT_TEXT},
                                                {"LoadJobSourceType", RESULT_TEXT},
                                                {"PrepareTime", RESULT_TEXT},
                                                {"PreCommitTime", RESULT_TEXT},
                                                {"CommitTime", RESULT_TEXT},
                                                {"PublishTime", RESULT_TEXT},
                                                {"FinishTime", RESULT_TEXT},
                                                {"Reason", RESULT_TEXT},
                                                {"ErrorReplicasCount", RESULT_NUMBER},
                                                {"ListenerId", RESULT_NUMBER},
                                                {"TimeoutMs", RESULT_NUMBER},
                                                {"ErrMsg", RESULT_TEXT},
                                                {"User", RESULT_TEXT}};

/* Doris's Coordinator column: the participant that ran the first load, if any. */
static void print_origin(const struct state *state, const struct txn *txn, struct result *out)
{
    const struct request_key *key = txn->load_count > 0 ? &txn->loads[0].key : &txn->begin_key;
    const struct participant_info *participant = participants_find(&state->participants, key->node);
    char text[ADDRESS_BYTES + 8] = "FE: client";
    char host[HOST_BYTES];
    uint16_t port;

    if (participant != NULL && address_split(participant->http, host, &port, NULL) == 0)
        snprintf(text, sizeof text, "BE: %s", host);
    result_text(out, text);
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

static void print_txn(const struct query_call *call, const struct txn *txn, struct result *out)
{
    const struct state *state = query_state(call);
    /* A reason may quote rows. */
    bool shows_reason = txn->reason != NULL && txn_shows_reason(state, txn, call->user);
    bool final = txn_state_is_final(txn->state);

    result_uint(out, txn->id);
    result_text(out, txn->label);
    print_origin(state, txn, out);
    result_text(out, txn_state_name((enum txn_state)txn->state));
    result_text(out, "BACKEND_STREAMING");
    result_datetime(out, txn->begin_us);
    result_datetime(out, txn->precommit_us);
    result_datetime(out, txn->commit_us);
    result_datetime(out, txn->commit_us); /* publishing starts at commit */
    result_datetime(out, final ? txn->visible_us : 0);
    result_text(out, shows_reason ? txn->reason : "");
    result_uint(out, error_replicas(state, txn));
    result_int(out, -1);
    result_uint(out, txn->timeout_ms);
    result_text(out, "");
    result_text(out, txn->user);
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
        return strcmp(txn->label, ddl->pattern) == 0 &&
               !archive_abort_is_stale(query_state(call), txn);
    case DDL_FILTER_LIKE:
        return like_matches(ddl->pattern, txn->label, false);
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

static int print_transactions(const struct query_call *call, struct result *out,
                              struct tg_errmsg *msg)
{
    uint32_t rows = 0;
    int err = 0;

    if (call->ddl.filter == DDL_FILTER_ID && call->txns == NULL &&
        archive_check_missing(query_state(call), call->ddl.filter_id, msg) != 0)
        return TG_EXPIRED;
    if (call->ddl.filter == DDL_FILTER_ID && call->txns == NULL)
        return tg_fail(msg, TG_TXN_NOT_FOUND, "transaction with id %" PRIu64 " does not exist",
                       call->ddl.filter_id);
    result_begin(out, RESULT_COLUMNS(columns));
    for (const struct txn *txn = call->txns; txn != NULL && err == 0; txn = txn->older_label) {
        if (++rows > QUERY_ROWS_MAX)
            return tg_fail(msg, TG_TOO_LARGE,
                           "more than %d transactions match: start WHERE with id, label or "
                           "status, or use a longer pattern",
                           QUERY_ROWS_MAX);
        print_txn(call, txn, out);
        err = query_check_size(&out->bytes, msg);
    }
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
    search->is_exact = call->filter_rows > 0 || ddl->filter == DDL_FILTER_STATUS;
    if (call->filter_rows > 0)
        search->limit = (uint32_t)MIN(call->filter_rows, QUERY_ROWS_MAX + 1);
    if (ddl->filter == DDL_FILTER_ID) {
        search->kind = TXN_SEARCH_ID;
        search->id = ddl->filter_id;
    } else if (ddl->filter == DDL_FILTER_LABEL) {
        search->kind = TXN_SEARCH_LABEL;
        memcpy(search->label, ddl->pattern, strnlen(ddl->pattern, LABEL_BYTES - 1));
    } else if (ddl->filter == DDL_FILTER_LIKE) {
        /* Connectors recover their offsets from this result, so truncating it is an error. */
        search->kind = TXN_SEARCH_PREFIX;
        search->limit = QUERY_ROWS_MAX + 1;
        like_prefix(ddl->pattern, search->label);
    } else if (ddl->filter == DDL_FILTER_STATUS) {
        search->unfinished_only = !has_status(ddl, TXN_VISIBLE) && !has_status(ddl, TXN_ABORTED);
    }
    call->list = print_transactions;
    query_search(call, query_print_found);
}
