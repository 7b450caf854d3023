/* SPDX-License-Identifier: Apache-2.0 */
/* Uses only the public HTTP API. */
#include "client/import/destination.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/import/notation_survey.h"
#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/doris_status.h"
#include "common/base/utf8.h"
#include "common/proto/txn_2pc_response.h"

enum { END_ATTEMPTS = 5, QUERY_BYTES = 1024 };
/* A table can change while any file is examined, so a description of this age is as good as a new one. */
enum { DESCRIPTION_MS = 100 };
enum { REVERT_ATTEMPTS = 10000, REVERT_PAUSE_US = 200 * 1000 };
/* Of a search of the timeline. The server also ends a page after a few seconds. */
enum { PAGE_INSTANTS = 1000, PAGES_MAX = 100 };

/* Calls /api/DB[/TABLE]/route, which responds with an envelope. */
static int call(struct destination *d, const char *method, const char *table, const char *route,
                const struct json_value **data)
{
    struct buf target = BUF_INIT;

    client_target(&target, d->db, table, route);
    int err = client_call(d->client, method, buf_cstr(&target), data, &d->msg);
    buf_close(&target);
    return err;
}

int destination_describe(struct destination *d, const struct json_value **description)
{
    return call(d, "GET", d->table, "_describe", description);
}

static int describe_and_keep(struct destination *d, const struct json_value **description)
{
    struct kept_description *kept = d->kept;
    const uint64_t now_ms = clock_monotonic_ms(clock_system());
    struct buf target = BUF_INIT;
    struct http_reply reply = {0};
    int err = 0;

    if (!kept->is_trusted || now_ms - kept->received_ms > DESCRIPTION_MS) {
        json_doc_close(kept->doc);
        *kept = (struct kept_description){.received_ms = now_ms};
        client_target(&target, d->db, d->table, "_describe");
        TG_CHECK_MEMORY(buf_cstr(&target) != NULL);
        err = client_request(d->client, "GET", buf_cstr(&target), NULL, NULL, 0, &reply, &d->msg);
        if (err == 0)
            err = client_envelope(&reply, &kept->doc, &kept->table, &d->msg);
    }
    kept->is_trusted = false;
    *description = kept->table;
    http_reply_close(&reply);
    buf_close(&target);
    return err;
}

static int read_columns(const struct json_value *table, struct column_list *columns,
                        struct tg_errmsg *msg)
{
    const struct json_value *partitioning = json_value_get(table, "partitioning");
    const struct json_value *first = json_value_at(json_value_get(partitioning, "columns"), 0);

    JSON_FOR_EACH (column, json_value_get(table, "columns")) {
        const int added = column_list_add(columns, json_value_text(json_value_get(column, "name")),
                                          json_value_text(json_value_get(column, "comment")), msg);

        if (added < 0)
            return added;
        columns->contents[added] =
            notation_content_of_type(json_value_text(json_value_get(column, "type")));
        columns->is_key[added] = json_value_bool(json_value_get(column, "is_key"));
    }
    if (strcmp(client_json_str(table, "key_model", ""), "UNIQUE") == 0)
        columns->unique_keys = (uint32_t)json_value_count(json_value_get(table, "key"));
    if (strcmp(client_json_str(partitioning, "unit", ""), "day") == 0)
        ascii_copy(columns->daily_column, NAME_BYTES, json_value_text(first));
    columns->reordered = json_value_bool(json_value_get(table, "is_reordered"));
    return 0;
}

int destination_columns(struct destination *d, struct column_list *columns)
{
    const struct json_value *table;
    const int err =
        d->kept != NULL ? describe_and_keep(d, &table) : destination_describe(d, &table);

    d->table_id = 0;
    d->lacks_database = err == TG_REFUSED && d->msg.cause == CAUSE_UNKNOWN_DATABASE;
    if (err != 0)
        return d->lacks_database || d->msg.cause == CAUSE_UNKNOWN_TABLE ? TG_NOT_FOUND : err;
    const struct json_value *properties = json_value_get(table, "properties");
    const char *exact = client_json_str(properties, "exact", "false");

    d->table_id = client_json_uint(table, "id");
    d->has_version = client_json_uint(table, "committed") > 0;
    d->guessed_from = client_json_uint(table, "guessed_from");
    d->has_key = strcmp(client_json_str(table, "key_model", ""), "DUPLICATE") != 0;
    d->has_sequence = json_value_get(properties, "function_column.sequence_col") != NULL ||
                      json_value_get(properties, "function_column.sequence_type") != NULL;
    snprintf(d->zone, sizeof d->zone, "%s", client_json_str(table, "time_zone", ""));
    /* "false" is only a default, which the client's header overrides. */
    snprintf(d->exact, sizeof d->exact, "%s", strcmp(exact, "false") != 0 ? exact : "");
    for (unsigned i = 0; i < DECLARATIONS; i++)
        declarations_put(&columns->remembered, i,
                         client_json_str(properties, declaration_name(i), ""));
    return read_columns(table, columns, &d->msg);
}

int destination_cluster_zone(struct destination *d, char zone[NAME_BYTES])
{
    const struct json_value *data;
    int err = client_sql(d->client, "", "SELECT @@time_zone", &data, &d->msg);

    if (err == 0) {
        const struct json_value *row = json_value_at(json_value_get(data, "data"), 0);
        struct slice name = json_value_text(json_value_at(row, 0));

        snprintf(zone, NAME_BYTES, "%.*s", (int)name.len, (const char *)name.data);
    }
    return err;
}

static int run(struct destination *d, enum own_ddl_kind kind, const char *statement)
{
    const struct json_value *data;

    TG_CHECK_MEMORY(statement != NULL);
    const int err = client_sql(d->client, "", statement, &data, &d->msg);
    if (err == 0)
        d->ddl = (struct own_ddl){kind, client_json_uint(data, "table_id"),
                                  client_json_uint(data, "table_version")};
    return err;
}

int destination_create(struct destination *d, const char *statement)
{
    struct buf database = BUF_INIT;

    if (!d->lacks_database)
        return run(d, OWN_DDL_CREATE, statement);
    buf_append_str(&database, "CREATE DATABASE IF NOT EXISTS ");
    ascii_backquote(d->db, &database);
    int err = run(d, OWN_DDL_NONE, buf_cstr(&database));
    buf_close(&database);
    return err != 0 ? err : run(d, OWN_DDL_CREATE, statement);
}

int destination_alter(struct destination *d, const char *statement)
{
    return run(d, OWN_DDL_ALTER, statement);
}

int destination_history(struct destination *d)
{
    const struct json_value *data = NULL;
    const int err = call(d, "GET", d->table, "_timeline?limit=1", &data);

    d->created_us = client_json_uint(data, "created_us");
    d->committed = client_json_uint(data, "committed");
    d->has_unlisted_rows = json_value_bool(json_value_get(data, "has_unlisted_rows"));
    d->may_repeat_folder = json_value_bool(json_value_get(data, "may_have_copied_rows"));
    return err;
}

int destination_visit_instants(struct destination *d, const char *filter, instant_visitor *visit,
                               void *data)
{
    char route[QUERY_BYTES];
    const int len = snprintf(route, sizeof route, "_timeline?limit=%d&%s", PAGE_INSTANTS, filter);

    TG_CHECK(len < QUERY_BYTES);
    for (unsigned pages = 0; pages < PAGES_MAX; pages++) {
        const struct json_value *page;
        const int err = call(d, "GET", d->table, route, &page);

        if (err != 0)
            return tg_wrap(&d->msg, err,
                           "nothing was loaded, because the earlier loads of table %s are unknown",
                           d->table);
        JSON_FOR_EACH (instant, json_value_get(page, "instants"))
            if (visit(data, instant))
                return 0;
        const struct slice cursor = json_value_text(json_value_get(page, "next_cursor"));
        if (cursor.len == 0)
            return 0;
        snprintf(route + len, sizeof route - (size_t)len, "&cursor=%.*s", (int)cursor.len,
                 (const char *)cursor.data);
    }
    return tg_fail(&d->msg, TG_REFUSED,
                   "nothing was loaded: the timeline of table %s is too long to compare this input "
                   "with the earlier "
                   "loads; give a new --label only if the table lacks the rows",
                   d->table);
}

int destination_visit_labels(struct destination *d, const char *pattern, instant_visitor *visit,
                             void *data)
{
    struct buf filter = BUF_INIT;

    buf_append_str(&filter, "label=");
    for (const char *c = pattern; *c != '\0'; c++)
        client_url_encode(*c == '_' ? "\\_" : (char[]){*c, '\0'}, &filter);
    TG_CHECK_MEMORY(buf_cstr(&filter) != NULL);
    const int err = destination_visit_instants(d, buf_cstr(&filter), visit, data);
    buf_close(&filter);
    return err;
}

static int fail_just_expired(struct destination *d)
{
    return tg_fail(&d->msg, TG_REFUSED,
                   "nothing was loaded, because label %s has just expired; run the command again "
                   "only if the table lacks the rows",
                   d->label);
}

int destination_stored_input(struct destination *d, struct stored_input *stored)
{
    struct buf route = BUF_INIT;
    const struct json_value *data;

    buf_append_str(&route, "_label?label=");
    client_url_encode(d->label, &route);
    TG_CHECK_MEMORY(buf_cstr(&route) != NULL);
    int err = call(d, "GET", d->table, buf_cstr(&route), &data);
    buf_close(&route);
    if (err != 0)
        return tg_wrap(&d->msg, err, "nothing was loaded, because the label has committed before");
    if (strcmp(client_json_str(data, "state", ""), "FINISHED") != 0)
        return fail_just_expired(d);
    *stored = (struct stored_input){.has_size = json_value_get(data, "bytes") != NULL,
                                    .rows = client_json_uint(data, "rows"),
                                    .bytes = client_json_uint(data, "bytes")};
    snprintf(stored->digest, sizeof stored->digest, "%s", client_json_str(data, "digest", ""));
    return 0;
}

static int two_phase(struct destination *d, const char *headers)
{
    struct buf target = BUF_INIT;
    struct http_reply reply;
    struct json_doc *doc = NULL;

    client_target(&target, d->db, d->table, "_stream_load_2pc");
    TG_CHECK_MEMORY(buf_cstr(&target) != NULL);
    int err =
        client_request(d->client, "PUT", buf_cstr(&target), headers, NULL, 0, &reply, &d->msg);
    if (err == 0 && json_doc_parse(reply.body.data, reply.body.len, NULL, &doc, NULL) != 0)
        err = client_unexpected_response(&reply, &d->msg);
    if (err == 0 &&
        !slice_equal_str(json_value_text(json_value_get(json_doc_root(doc), "status")), "Success"))
        err = client_response_error(json_doc_root(doc), &d->msg);
    if (err == TG_REFUSED)
        client_read_cause(&reply, &d->msg);
    if (err == 0 && d->txn == 0)
        d->txn = client_json_uint(json_doc_root(doc), "txn_id");
    json_doc_close(doc);
    http_reply_close(&reply);
    buf_close(&target);
    return err;
}

/* Sets *state to that of the newest transaction with the label. */
static int get_label_state(struct destination *d, enum txn_state *state)
{
    char route[QUERY_BYTES];
    const struct json_value *data;

    snprintf(route, sizeof route, "get_load_state?label=%s", d->label);
    const int err = call(d, "GET", NULL, route, &data);
    *state = TXN_UNKNOWN;
    for (enum txn_state each = TXN_PREPARE; each <= TXN_PRECOMMITTED; each++)
        if (slice_equal_str(json_value_text(data), txn_state_name(each)))
            *state = each;
    return err;
}

/* Aborts the label's transaction if it is preemptible, and then updates *state. The leader resolves
 * the label to an id, and the state machine decides about that very transaction. */
static int preempt(struct destination *d, enum txn_state *state)
{
    char headers[QUERY_BYTES];

    snprintf(headers, sizeof headers, "txn_operation: preempt\r\nlabel: %s\r\n", d->label);
    const int err = two_phase(d, headers);
    if (err == 0)
        fprintf(stderr, "warning: aborted an earlier attempt with label %s\n", d->label);
    return err == 0 || err == TG_REFUSED ? get_label_state(d, state) : err;
}

int destination_free_label(struct destination *d)
{
    char route[QUERY_BYTES];
    const struct json_value *data;
    enum txn_state state;
    int err = get_label_state(d, &state);

    if (err == 0 && (state == TXN_PREPARE || state == TXN_PRECOMMITTED))
        err = preempt(d, &state);
    if (err != 0 || txn_state_is_committed(state))
        return err != 0 ? err : TG_EXISTS;
    if (state == TXN_PRECOMMITTED || (state == TXN_PREPARE && !d->cancels_open))
        return tg_fail(
            &d->msg, TG_REFUSED,
            "nothing was loaded: label %s belongs to %s; if its rows can be discarded, run "
            "`tidegate txn abort --db %s --label %s`, and then this command again",
            d->label,
            state == TXN_PREPARE ? "an open transaction of another client"
                                 : "a precommit that waits for its client or a review",
            d->db, d->label);
    snprintf(route, sizeof route, "_cancel?label=%s", d->label);
    return state == TXN_PREPARE ? call(d, "POST", NULL, route, &data) : 0;
}

int destination_check_uncommitted(struct destination *d)
{
    enum txn_state state;
    const int err = get_label_state(d, &state);

    return txn_state_is_committed(state) ? TG_EXISTS : err;
}

int destination_begin(struct destination *d)
{
    char text[QUERY_BYTES];
    const int err = destination_free_label(d);

    d->txn = 0;
    snprintf(text, sizeof text, "txn_operation: begin\r\nlabel: %s\r\n%s", d->label,
             d->is_preemptible ? "preemptible: true\r\n" : "");
    return err != 0 ? err : two_phase(d, text);
}

/* `lines` are further header lines. */
static int end_transaction(struct destination *d, const char *operation, const char *lines)
{
    const bool has_digest = d->digest != NULL && strcmp(operation, "abort") != 0;
    char headers[QUERY_BYTES];

    snprintf(headers, sizeof headers, "txn_operation: %s\r\ntxn_id: %" PRIu64 "\r\n%s%s%s%s",
             operation, d->txn, has_digest ? "digest: " : "", has_digest ? d->digest : "",
             has_digest ? "\r\n" : "", lines);
    if (d->files_end != 0 && strcmp(operation, "commit") == 0)
        snprintf(headers + strlen(headers), sizeof headers - strlen(headers), IF_FILES_HEADER,
                 d->files_end - 1, UINT64_C(0), d->table_id);
    for (int attempt = 1;; attempt++) {
        int err = two_phase(d, headers);

        if (err == TG_REFUSED && doris_is_repeated(d->msg.text, operation))
            err = 0;
        d->is_aborted |= err == 0 && strcmp(operation, "abort") == 0;
        if (err == 0 || err == TG_REFUSED || attempt == END_ATTEMPTS)
            return err;
        sleep(1);
    }
}

/* Sets *is_done once the revert is visible. */
static int request_revert(struct destination *d, const char *target, bool *is_done)
{
    struct http_reply reply = {0};
    struct json_doc *doc = NULL;
    const struct json_value *data = NULL;
    int err = client_request(d->client, "POST", target, NULL, NULL, 0, &reply, &d->msg);

    if (err == 0)
        err = client_envelope(&reply, &doc, &data, &d->msg);
    *is_done = strcmp(client_json_str(data, "state", ""), "COMPLETED") == 0;
    /* The statuses of "Revert" in docs/reference/http-api.md. */
    if (err == TG_REFUSED && !doris_is_failed_condition(d->msg.text) &&
        (reply.status == 403 || reply.status == 409 || reply.status == 410 || reply.status == 413))
        err = TG_DATA_QUALITY;
    json_doc_close(doc);
    http_reply_close(&reply);
    return err;
}

/* Reverts the version that the transaction replaces, which commits the transaction too. If somebody else has
 * reverted that version, it stays precommitted. `since_us` is a condition, unless it is 0. */
static int revert_replaced(struct destination *d, uint64_t since_us)
{
    struct buf target = BUF_INIT;
    bool is_done = false;
    int err = 0;

    client_target(&target, d->db, d->table, "_revert");
    buf_printf(&target, "?version=%" PRIu64 "&table_id=%" PRIu64 "&txn_id=%" PRIu64, d->replaces,
               d->table_id, d->txn);
    if (d->files_end != 0)
        buf_printf(&target, "&if_files=%" PRIu64, d->files_end - 1);
    if (since_us != 0)
        buf_printf(&target, "&if_unchanged_since=%" PRIu64, since_us);
    TG_CHECK_MEMORY(buf_cstr(&target) != NULL);
    for (unsigned attempt = 0; err == 0 && !is_done; attempt++) {
        if (attempt > 0)
            usleep(REVERT_PAUSE_US);
        err = attempt < REVERT_ATTEMPTS
                  ? request_revert(d, buf_cstr(&target), &is_done)
                  : tg_fail(&d->msg, TG_TIMEOUT, "the revert is still running");
    }
    buf_close(&target);
    return err;
}

int destination_end(struct destination *d, const char *operation)
{
    const int err =
        d->replaces != 0 && strcmp(operation, "commit") == 0 ? revert_replaced(d, 0) : 0;

    return err != 0 ? err : end_transaction(d, operation, "");
}

int destination_commit_unchanged(struct destination *d)
{
    return end_transaction(d, "commit", "if_version: " IF_VERSION_PRECOMMIT_TEXT "\r\n");
}

int destination_commit_unchanged_since(struct destination *d, uint64_t since_us)
{
    char line[64];

    snprintf(line, sizeof line, "if_unchanged_since: %" PRIu64 "\r\n", since_us);
    int err = d->replaces != 0 ? revert_replaced(d, since_us) : 0;
    if (err == 0)
        err = end_transaction(d, "commit", line);
    return err == TG_REFUSED && doris_is_failed_condition(d->msg.text) ? TG_CONFLICT : err;
}

int destination_check(struct destination *d, const struct client_options *options,
                      const char *query, const char *member, struct json_doc **doc)
{
    struct client *client = NULL;
    struct http_reply reply = {0};
    struct buf target = BUF_INIT;
    int err = client_open(options, &client, &d->msg);

    *doc = NULL;
    client_target(&target, d->db, d->table, "_check");
    buf_printf(&target, "?txn_id=%" PRIu64 "&%s", d->txn, query);
    TG_CHECK_MEMORY(buf_cstr(&target) != NULL);
    if (err == 0) {
        client_choose_address(client);
        err = client_request(client, "GET", buf_cstr(&target), NULL, NULL, 0, &reply, &d->msg);
    }
    if (err == 0 && json_doc_parse(reply.body.data, reply.body.len, NULL, doc, NULL) != 0)
        err = client_unexpected_response(&reply, &d->msg);
    if (err == 0 && json_value_get(json_doc_root(*doc), member) == NULL)
        err = client_response_error(json_doc_root(*doc), &d->msg);
    http_reply_close(&reply);
    buf_close(&target);
    client_close(client);
    return err;
}

int destination_abort(struct destination *d, const char *reason)
{
    const size_t len = utf8_prefix_len(reason, strlen(reason), ABORT_REASON_MAX);
    char line[sizeof "reason: \r\n" + ABORT_REASON_MAX] = "reason: ";
    size_t end = strlen(line);

    for (size_t i = 0; i < len; i++)
        line[end++] = iscntrl((unsigned char)reason[i]) ? ' ' : reason[i];
    strcpy(line + end, "\r\n");
    d->msg.cause = 0;
    const int err = end_transaction(d, "abort", line);
    d->was_preempted = d->msg.cause == CAUSE_PREEMPTED;
    return err;
}
