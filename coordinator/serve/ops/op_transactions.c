/* SPDX-License-Identifier: Apache-2.0 */
/* SHOW TRANSACTION, with Doris's columns and then User. Newest first. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "coordinator/machine/state/archive_expiry.h"
#include "coordinator/machine/state/label_verdict.h"
#include "coordinator/machine/state/txn_access.h"
#include "coordinator/serve/ops/op_call.h"
#include "sql/expr/like.h"

/* Bounds the time for which a listing holds the loop. It allows QUERY_ROWS_MAX loads into a table
 * that has all its expired restores and reverts, and 500 recent ones. */
enum { UNDOS_EXAMINED_MAX = QUERY_ROWS_MAX * (PAST_UNDOS_MAX + 500) };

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

static void print_txn(const struct op_call *call, const struct txn *txn, struct result *out)
{
    const struct state *state = op_state(call);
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

static bool has_status(const struct statement *stmt, enum txn_state state)
{
    return strcasecmp(txn_state_name(state), stmt->pattern) == 0;
}

static bool filter_matches(const struct op_call *call, const struct txn *txn)
{
    const struct statement *stmt = &call->stmt;

    switch (stmt->filter) {
    case STATEMENT_FILTER_NONE:
    case STATEMENT_FILTER_ID:
        return txn->db == call->search.db;
    case STATEMENT_FILTER_LABEL:
        return strcmp(txn->label, stmt->pattern) == 0 &&
               !archive_abort_is_stale(op_state(call), txn);
    case STATEMENT_FILTER_LIKE:
        return like_matches(stmt->pattern, txn->label, false);
    case STATEMENT_FILTER_STATUS:
        return has_status(stmt, (enum txn_state)txn->state);
    }
    return false;
}

/* Whether a listing by LIKE omits the transaction because its rows are gone. A connector that finds a
 * label VISIBLE there skips the records of that load, as after FINISHED (rule 34: FINISHED is true). */
static bool is_omitted_load(struct op_call *call, const struct txn *txn)
{
    const struct state *state = op_state(call);

    if (call->stmt.filter != STATEMENT_FILTER_LIKE || txn->state != TXN_VISIBLE ||
        !txn_is_from_client(txn))
        return false;
    for (uint32_t i = 0; i < txn->table_count; i++) {
        const struct table *table = catalog_live_table(&state->catalog, txn->tables[i].table);

        call->undos_examined += table != NULL ? undo_history_size(table) : 0;
    }
    /* Beyond the limit, print_transactions fails. */
    return call->undos_examined <= UNDOS_EXAMINED_MAX && !label_has_rows(state, txn);
}

static bool is_listed(void *data, const struct txn *txn)
{
    struct op_call *call = data;

    return filter_matches(call, txn) && txn_allows(op_state(call), txn, call->user, PRIV_ALL) &&
           !is_omitted_load(call, txn);
}

/* Refuses a listing by LIKE that has a two-phase load that is committed, but not yet visible. A
 * connector takes only VISIBLE labels for stored, and would load the records of that one again. */
static int check_published(const struct op_call *call, struct tg_errmsg *msg)
{
    if (call->stmt.filter != STATEMENT_FILTER_LIKE)
        return 0;
    for (const struct txn *txn = call->txns; txn != NULL; txn = txn->older_label)
        if (txn->state == TXN_COMMITTED && txn->precommit_us != 0)
            return tg_fail(msg, TG_REFUSED,
                           "cannot list the transactions by LIKE: transaction %" PRIu64
                           " with label %s is committed but not yet visible, and a connector would "
                           "load its rows again; retry, or list with WHERE status = 'COMMITTED'",
                           txn->id, txn->label);
    return 0;
}

static int print_transactions(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    uint32_t rows = 0;
    int err = 0;

    if (call->stmt.filter == STATEMENT_FILTER_ID && call->txns == NULL &&
        archive_check_missing(op_state(call), call->stmt.filter_id, msg) != 0)
        return TG_EXPIRED;
    if (call->stmt.filter == STATEMENT_FILTER_ID && call->txns == NULL)
        return tg_fail(msg, TG_TXN_NOT_FOUND, "transaction with id %" PRIu64 " does not exist",
                       call->stmt.filter_id);
    if (call->undos_examined > UNDOS_EXAMINED_MAX)
        return tg_fail(msg, TG_TOO_LARGE,
                       "too many transactions match to check them against the restores and "
                       "reverts of their tables: use a longer pattern, or shorten the retention of "
                       "those tables");
    if ((err = check_published(call, msg)) != 0)
        return err;
    result_begin(out, RESULT_COLUMNS(columns));
    for (const struct txn *txn = call->txns; txn != NULL && err == 0; txn = txn->older_label) {
        if (++rows > QUERY_ROWS_MAX)
            return tg_fail(msg, TG_TOO_LARGE,
                           "more than %d transactions match: start WHERE with id, label or "
                           "status, or use a longer pattern",
                           QUERY_ROWS_MAX);
        print_txn(call, txn, out);
        err = op_check_size(&out->bytes, msg);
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

void op_show_transactions(struct op_call *call)
{
    const struct statement *stmt = &call->stmt;
    struct txn_query *search = &call->search;

    *search = (struct txn_query){
        .kind = TXN_SEARCH_NEWEST, .limit = QUERY_ROWS_MAX, .matches = is_listed};
    search->is_exact = call->filter_rows > 0 || stmt->filter == STATEMENT_FILTER_STATUS;
    if (call->filter_rows > 0)
        search->limit = (uint32_t)MIN(call->filter_rows, QUERY_ROWS_MAX + 1);
    if (stmt->filter == STATEMENT_FILTER_ID) {
        search->kind = TXN_SEARCH_ID;
        search->id = stmt->filter_id;
    } else if (stmt->filter == STATEMENT_FILTER_LABEL) {
        search->kind = TXN_SEARCH_LABEL;
        memcpy(search->label, stmt->pattern, strnlen(stmt->pattern, LABEL_BYTES - 1));
    } else if (stmt->filter == STATEMENT_FILTER_LIKE) {
        /* Connectors recover their offsets from this result, so truncating it is an error. */
        search->kind = TXN_SEARCH_PREFIX;
        search->limit = QUERY_ROWS_MAX + 1;
        like_prefix(stmt->pattern, search->label);
    } else if (stmt->filter == STATEMENT_FILTER_STATUS) {
        search->unfinished_only = !has_status(stmt, TXN_VISIBLE) && !has_status(stmt, TXN_ABORTED);
    }
    call->list = print_transactions;
    op_search(call, op_print_found);
}
