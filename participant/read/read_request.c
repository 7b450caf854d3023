/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the query parameters of a read. */
#include "participant/read/read_request.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/memory_account.h"
#include "common/base/time_text.h"

struct parser {
    read_request_lookup *lookup;
    void *ctx;
    struct tg_errmsg *msg;
    char text[READ_TEXT_BYTES];
    char other[READ_TEXT_BYTES];
};

/* Explains the error of a lookup into `cap` bytes. */
static int fail_lookup(struct parser *p, const char *name, int err, size_t cap)
{
    if (err == TG_INVALID)
        return tg_fail(p->msg, TG_INVALID, "parameter %s has a malformed percent escape", name);
    if (err == TG_TOO_LARGE)
        return tg_fail(p->msg, TG_INVALID, "parameter %s is longer than %zu bytes", name, cap - 1);
    return err;
}

/* Fetches a value into p->text. Returns 0, TG_NOT_FOUND if it is absent, or TG_INVALID. */
static int get_nth(struct parser *p, const char *name, unsigned nth)
{
    const int err = p->lookup(p->ctx, name, nth, p->text, sizeof p->text);

    return fail_lookup(p, name, err, sizeof p->text);
}

/* Fetches a single-valued parameter, rejecting conflicting repetitions. */
static int get(struct parser *p, const char *name)
{
    int err = get_nth(p, name, 0);
    int again = err;

    for (unsigned nth = 1; again == 0; nth++) {
        again = p->lookup(p->ctx, name, nth, p->other, sizeof p->other);
        if (again != TG_NOT_FOUND && (again != 0 || strcmp(p->other, p->text) != 0))
            return tg_fail(p->msg, TG_INVALID, "parameter %s is given twice with different values",
                           name);
    }
    return err;
}

/* Fetches a parameter that may have up to SQL_EXPRESSION_BYTES_MAX, as in a form. The caller frees *value,
 * which is NULL if it is absent. */
static int get_long(struct parser *p, const char *name, char **value)
{
    size_t cap = sizeof p->text;
    int err = p->lookup(p->ctx, name, 0, p->text, cap);

    if (err != TG_TOO_LARGE) {
        if (err == TG_NOT_FOUND || (err = get(p, name)) != 0)
            return err == TG_NOT_FOUND ? 0 : err;
        if ((*value = memory_alloc(strlen(p->text) + 1)) == NULL)
            return TG_NOMEM;
        strcpy(*value, p->text);
        return 0;
    }
    while (err == TG_TOO_LARGE && cap <= SQL_EXPRESSION_BYTES_MAX) {
        cap = MIN(4 * cap, (size_t)SQL_EXPRESSION_BYTES_MAX + 1);
        memory_free(*value);
        if ((*value = memory_alloc(cap)) == NULL)
            return TG_NOMEM;
        err = p->lookup(p->ctx, name, 0, *value, cap);
    }
    if (err != 0)
        return fail_lookup(p, name, err, cap);
    if (p->lookup(p->ctx, name, 1, p->other, sizeof p->other) != TG_NOT_FOUND)
        return tg_fail(p->msg, TG_INVALID, "parameter %s is given twice", name);
    return 0;
}

static int get_number(struct parser *p, const char *name, uint64_t max, uint64_t *value)
{
    int err = get(p, name);

    if (err == TG_NOT_FOUND)
        return 0;
    if (err != 0)
        return err;
    if (!ascii_parse_uint(p->text, 0, max, value))
        return tg_fail(p->msg, TG_INVALID, "parameter %s must be a number up to %" PRIu64, name,
                       max);
    return 0;
}

static int get_bool(struct parser *p, const char *name, bool *value)
{
    int err = get(p, name);

    if (err != 0)
        return err == TG_NOT_FOUND ? 0 : err;
    *value = strcmp(p->text, "true") == 0 || strcmp(p->text, "1") == 0;
    if (!*value && strcmp(p->text, "false") != 0 && strcmp(p->text, "0") != 0)
        return tg_fail(p->msg, TG_INVALID, "parameter %s must be true or false", name);
    return 0;
}

/* Parses a parameter with two allowed values. */
static int get_choice(struct parser *p, const char *name, const char *no, const char *yes,
                      bool *value)
{
    int err = get(p, name);

    if (err != 0)
        return err == TG_NOT_FOUND ? 0 : err;
    *value = strcmp(p->text, yes) == 0;
    if (!*value && strcmp(p->text, no) != 0)
        return tg_fail(p->msg, TG_INVALID, "parameter %s must be %s or %s", name, no, yes);
    return 0;
}

static int parse_time(struct parser *p, const char *name, struct read_bound *bound)
{
    struct tg_errmsg reason = {0};

    bound->at = READ_TIME;
    if (time_text_parse(p->text, &bound->value, &reason) != 0)
        return tg_fail(p->msg, TG_INVALID, "parameter %s: %s", name, reason.text);
    return 0;
}

static int get_time(struct parser *p, const char *name, struct read_bound *bound)
{
    int err = get(p, name);

    if (err != 0)
        return err == TG_NOT_FOUND ? 0 : err;
    if (bound->at != READ_LATEST)
        return tg_fail(p->msg, TG_INVALID, "version and as_of are mutually exclusive");
    return parse_time(p, name, bound);
}

static int get_version(struct parser *p, const char *name, struct read_bound *bound)
{
    int err = get(p, name);

    if (err != 0)
        return err == TG_NOT_FOUND ? 0 : err;
    bound->at = READ_VERSION;
    if (!ascii_parse_uint(p->text, 0, UINT64_MAX, &bound->value))
        return tg_fail(p->msg, TG_INVALID, "parameter %s must be a version number", name);
    return 0;
}

static int get_savepoint(struct parser *p, struct read_bound *bound)
{
    int err = get(p, "savepoint");

    if (err != 0)
        return err == TG_NOT_FOUND ? 0 : err;
    if (bound->at != READ_LATEST)
        return tg_fail(p->msg, TG_INVALID, "savepoint cannot be combined with version or as_of");
    size_t len = strlen(p->text);
    if (len == 0 || len >= sizeof bound->savepoint)
        return tg_fail(p->msg, TG_INVALID, "parameter savepoint must be a name of 1 to %zu bytes",
                       sizeof bound->savepoint - 1);
    bound->at = READ_SAVEPOINT;
    memcpy(bound->savepoint, p->text, len + 1);
    return 0;
}

/* after= and until=: a version, a time or "earliest". */
static int get_bound(struct parser *p, const char *name, struct read_bound *bound, bool *given)
{
    int err = get(p, name);

    *given = err == 0;
    if (err != 0)
        return err == TG_NOT_FOUND ? 0 : err;
    if (bound->at != READ_LATEST)
        return tg_fail(p->msg, TG_INVALID, "%s cannot be combined with version, as_of or savepoint",
                       name);
    if (strcmp(p->text, "earliest") == 0) {
        bound->at = READ_EARLIEST;
        return 0;
    }
    if (ascii_parse_uint(p->text, 0, TIME_TEXT_FIRST_US - 1, &bound->value)) {
        bound->at = READ_VERSION;
        return 0;
    }
    return parse_time(p, name, bound);
}

static int get_token(struct parser *p, struct read_request *request, bool *given)
{
    struct feed_token *token = &request->token;
    int err = get(p, "token");

    *given = err == 0;
    if (err != 0)
        return err == TG_NOT_FOUND ? 0 : err;
    if (!feed_token_parse(p->text, token))
        return tg_fail(
            p->msg, TG_INVALID,
            "parameter token is malformed; pass the X-Tidegate-Token of a _changes response");
    if ((token->kind == TOKEN_TIME) != request->of_database)
        return tg_fail(p->msg, TG_INVALID, "parameter token belongs to the _changes of a %s",
                       request->of_database ? "table" : "database");
    request->after.at = request->of_database ? READ_TIME : READ_VERSION;
    request->after.value = token->after;
    request->after.is_from_log = request->of_database;
    /* All pages of a net difference compare the same two versions. */
    if (token->kind == TOKEN_KEY && (request->mode == FEED_NET || request->mode == FEED_KEYS))
        request->bound = (struct read_bound){.at = READ_VERSION, .value = token->until};
    return 0;
}

static int get_mode(struct parser *p, struct read_request *request)
{
    static const char *const names[] = {"log", "cdc", "net", "keys"};
    int err = get(p, "mode");

    if (err != 0)
        return err == TG_NOT_FOUND ? 0 : err;
    for (int mode = FEED_LOG; mode <= (request->of_database ? FEED_CDC : FEED_KEYS); mode++)
        if (strcmp(p->text, names[mode]) == 0) {
            request->mode = (enum feed_mode)mode;
            return 0;
        }
    return tg_fail(p->msg, TG_INVALID, "parameter mode must be %s",
                   request->of_database ? "log or cdc for a database" : "log, cdc, net or keys");
}

static int get_before(struct parser *p, struct read_request *request)
{
    request->with_before = request->mode == FEED_CDC;
    int err = get_bool(p, "before", &request->with_before);

    if (err == 0 && request->with_before &&
        (request->mode == FEED_LOG || request->mode == FEED_KEYS))
        return tg_fail(p->msg, TG_INVALID, "parameter before needs mode=cdc or mode=net");
    return err;
}

/* txn_id= and label=. An empty or zero value is an error, because it would read the committed rows. */
static int get_precommit(struct parser *p, struct read_request *request)
{
    struct read_precommit *precommit = &request->precommit;
    int err = get(p, "txn_id");

    if (err == 0 && !ascii_parse_uint(p->text, 1, UINT64_MAX, &precommit->txn))
        return tg_fail(p->msg, TG_INVALID, "parameter txn_id must be the id of a transaction");
    if (err == 0 || err == TG_NOT_FOUND)
        err = get(p, "label");
    if (err != 0)
        return err == TG_NOT_FOUND ? 0 : err;
    const size_t len = strlen(p->text);
    if (precommit->txn != 0)
        return tg_fail(p->msg, TG_INVALID, "txn_id and label are mutually exclusive");
    if (len == 0 || len >= sizeof precommit->label)
        return tg_fail(p->msg, TG_INVALID, "parameter label must have 1 to %zu bytes",
                       sizeof precommit->label - 1);
    memcpy(precommit->label, p->text, len + 1);
    memcpy(precommit->db, request->db, sizeof precommit->db);
    return 0;
}

/* Refuses the parameters that select committed versions, in a read of a precommitted transaction. */
static int check_precommit(struct parser *p, const struct read_request *request)
{
    static const char *const excluded[] = {"version", "as_of", "savepoint", "after",
                                           "until",   "token", "wait_ms",   "for_backup"};

    for (size_t i = 0; i < sizeof excluded / sizeof excluded[0]; i++)
        if (p->lookup(p->ctx, excluded[i], 0, p->text, sizeof p->text) != TG_NOT_FOUND)
            return tg_fail(p->msg, TG_INVALID, "txn_id and label cannot be combined with %s",
                           excluded[i]);
    if (request->local)
        return tg_fail(p->msg, TG_INVALID,
                       "txn_id and label cannot be combined with consistency=local");
    return 0;
}

/* The difference that a precommitted transaction would make. Both bounds remain "latest". */
static int get_precommit_changes(struct parser *p, struct read_request *request)
{
    int err = get_mode(p, request);

    if (err == 0 && request->mode != FEED_NET && request->mode != FEED_KEYS)
        return tg_fail(p->msg, TG_INVALID,
                       "txn_id and label need the _changes of a table, with mode=net or mode=keys");
    return err != 0 ? err : get_before(p, request);
}

static int get_changes(struct parser *p, struct read_request *request)
{
    bool has_token = false;
    bool has_after;
    bool has_until;
    int err = get_bound(p, "after", &request->after, &has_after);

    if (err == 0)
        err = get_bound(p, "until", &request->bound, &has_until);
    if (err == 0)
        err = get_mode(p, request);
    if (err == 0)
        err = get_before(p, request);
    if (err == 0)
        err = get_token(p, request, &has_token);
    if (err == 0)
        err = get_number(p, "wait_ms", READ_WAIT_MS_MAX, &request->wait_ms);
    if (err == 0 && !has_token && !has_after && request->mode == FEED_HISTORY)
        request->after.at = READ_VERSION; /* 0, the empty table */
    else if (err == 0 && !has_token && !has_after)
        return tg_fail(p->msg, TG_INVALID,
                       "_changes needs after= (a version, a time or earliest) or token=");
    if (err == 0 && has_token && has_after)
        return tg_fail(p->msg, TG_INVALID, "after and token are mutually exclusive");
    return err;
}

static int get_texts(struct parser *p, const char *name, struct buf *texts, uint32_t *count)
{
    int err;

    while ((err = get_nth(p, name, *count)) == 0) {
        if (*count == READ_KEYS_MAX)
            return tg_fail(p->msg, TG_INVALID, "more than %d values of %s", READ_KEYS_MAX, name);
        buf_append_str(&texts[*count], p->text);
        if (texts[(*count)++].err != 0)
            return TG_NOMEM;
    }
    return err == TG_NOT_FOUND ? 0 : err;
}

static int get_limit(struct parser *p, struct read_request *request)
{
    int err = get(p, "limit");

    if (err != 0)
        return err == TG_NOT_FOUND ? 0 : err;
    err = get_number(p, "limit", UINT32_MAX, &request->limit);
    if (err == 0 && request->limit == 0)
        err = tg_fail(p->msg, TG_INVALID, "parameter limit must be at least 1");
    return err;
}

static int get_time_zone(struct parser *p, struct time_zone *zone)
{
    int err = get(p, "timezone");

    if (err != 0)
        return err == TG_NOT_FOUND ? 0 : err;
    char *space = strchr(p->text, ' ');
    if (space != NULL)
        *space = '+'; /* it was not escaped in the URL */
    err = time_zone_open(p->text, zone);
    if (err == TG_NOT_FOUND || err == TG_CORRUPT)
        return tg_fail(p->msg, TG_INVALID,
                       "parameter timezone must be an offset such as +08:00 or a tz name");
    return err != 0 ? tg_fail(p->msg, err, "could not read time zone '%.64s'", p->text) : 0;
}

static int get_where(struct parser *p, struct read_request *request)
{
    char *text = NULL;
    int err = get_long(p, "where", &text);

    if (err == 0 && text != NULL) {
        request->refuses_losses = read_precommit_is_set(&request->precommit);
        err = request->refuses_losses ? sql_parse_precommit_condition(text, &request->where, p->msg)
                                      : sql_parse_expression(text, NULL, &request->where, p->msg);
        if (err != 0)
            err = tg_wrap(p->msg, err == TG_NOMEM ? err : TG_INVALID, "parameter where");
    }
    memory_free(text);
    return err;
}

static int get_backup(struct parser *p, struct read_request *request)
{
    int err = get_bool(p, "for_backup", &request->for_backup);

    if (request->for_backup && (request->format != RESULT_ARROW || request->where.root != NULL ||
                                request->include_deleted))
        return tg_fail(p->msg, TG_INVALID,
                       "for_backup needs format=arrow, and excludes where and include_deleted");
    request->by_id.table = request->for_backup ? request->expected_table : 0;
    if (err == 0)
        err = get_number(p, "partition_id", UINT64_MAX, &request->by_id.partition);
    if (request->by_id.table != 0 ? request->bound.at != READ_VERSION
                                  : request->by_id.partition != 0)
        return tg_fail(p->msg, TG_INVALID,
                       "for_backup with table_id needs version, and partition_id needs all three");
    return err;
}

static int get_count_keys(struct parser *p, struct read_request *request)
{
    static const char *const excluded[] = {"columns", "where", "partitions", "limit",
                                           "format",  "order", "explain",    "include_deleted"};
    const int err = get_bool(p, "count_keys", &request->count_keys);

    if (err != 0 || !request->count_keys)
        return err;
    if (!read_precommit_is_set(&request->precommit))
        return tg_fail(p->msg, TG_INVALID, "count_keys needs txn_id or label");
    for (size_t i = 0; i < sizeof excluded / sizeof excluded[0]; i++)
        if (p->lookup(p->ctx, excluded[i], 0, p->text, sizeof p->text) != TG_NOT_FOUND)
            return tg_fail(p->msg, TG_INVALID, "count_keys cannot be combined with %s",
                           excluded[i]);
    return 0;
}

static int get_format(struct parser *p, struct read_request *request)
{
    static const char *const names[] = {"json", "csv", "csv_with_names", "arrow"};
    int last = request->of_database ? RESULT_CSV : RESULT_ARROW;
    int err = get(p, "format");

    if (err != 0)
        return err == TG_NOT_FOUND ? 0 : err;
    request->as_parquet = strcmp(p->text, "parquet") == 0;
    for (int format = RESULT_JSON_LINES; format <= last; format++)
        if (strcmp(request->as_parquet ? "arrow" : p->text, names[format]) == 0) {
            request->format = (enum result_format)format;
            return 0;
        }
    return tg_fail(p->msg, TG_INVALID, "parameter format must be %s",
                   request->of_database
                       ? "json or csv for a database, whose tables differ in columns"
                       : "json, csv, csv_with_names, arrow or parquet");
}

static int get_all(struct parser *p, struct read_request *request)
{
    int err = get_version(p, "version", &request->bound);

    if (err == 0)
        err = get_time(p, "as_of", &request->bound);
    if (err == 0)
        err = get_savepoint(p, &request->bound);
    if (err == 0)
        err = get_number(p, "table_id", UINT64_MAX, &request->expected_table);
    request->checks_versions = request->expected_table == 0;
    if (err == 0)
        err = get_choice(p, "consistency", "strong", "local", &request->local);
    if (err == 0)
        err = get_precommit(p, request);
    const bool reads_precommit = read_precommit_is_set(&request->precommit);
    if (err == 0 && reads_precommit)
        err = check_precommit(p, request);
    if (err == 0)
        err = get_format(p, request);
    if (err == 0)
        err = get_choice(p, "order", "none", "key", &request->in_key_order);
    if (err == 0)
        err = get_limit(p, request);
    if (err == 0)
        err = get_long(p, "partitions", &request->partitions);
    if (err == 0)
        err = get_bool(p, "include_deleted", &request->include_deleted);
    if (err == 0)
        err = get_time_zone(p, &request->zone);
    request->has_zone_parameter = request->zone.name[0] != '\0';
    if (err == 0)
        err = get_where(p, request);
    if (err == 0)
        err = get_bool(p, "ignore_indexes", &request->ignore_indexes);
    if (err == 0)
        err = get_bool(p, "explain", &request->explain);
    if (request->explain) {
        request->format = RESULT_JSON_LINES;
        request->as_parquet = false;
    }
    if (err == 0)
        err = get_long(p, "columns", &request->columns);
    if (err == 0 && request->kind == READ_SCAN)
        err = get_backup(p, request);
    if (err == 0 && request->kind == READ_SCAN)
        err = get_count_keys(p, request);
    if (err == 0 && request->kind == READ_CHANGES)
        err = reads_precommit ? get_precommit_changes(p, request) : get_changes(p, request);
    if (err == 0 && request->kind == READ_CHANGES)
        err = get_bool(p, "narrow", &request->narrows);
    if (err == 0 && request->kind == READ_CHANGES && request->limit > READ_CHANGES_LIMIT_MAX)
        err =
            tg_fail(p->msg, TG_INVALID, "limit of _changes is at most %d", READ_CHANGES_LIMIT_MAX);
    if (err == 0 && (request->kind == READ_GET || request->mode == FEED_HISTORY)) {
        err = get_texts(p, "key", request->from, &request->from_count);
        if (err == 0 && request->from_count == 0)
            err = tg_fail(p->msg, TG_INVALID, "%s needs key=, once for each key column",
                          request->kind == READ_GET ? "_get" : "_history");
    }
    if (err == 0 && request->kind == READ_RANGE) {
        request->in_key_order = true;
        err = get_texts(p, "from", request->from, &request->from_count);
        if (err == 0)
            err = get_texts(p, "to", request->to, &request->to_count);
    }
    return err;
}

/* _check needs no SELECT_PRIV, so it must ask one of the two questions, which return no rows. */
static int get_check(struct parser *p, struct read_request *request)
{
    int err = get_precommit(p, request);

    request->kind = READ_SCAN;
    if (err == 0)
        err = get_count_keys(p, request);
    if (err == 0)
        err = get_long(p, "omitted", &request->columns);
    if (err != 0)
        return err;
    request->finds_erased = request->columns != NULL && request->columns[0] != '\0';
    if (!read_precommit_is_set(&request->precommit) || request->count_keys == request->finds_erased)
        return tg_fail(p->msg, TG_INVALID,
                       "_check needs txn_id or label, and either count_keys=true or omitted");
    return 0;
}

#define COMMON_PARAMETERS                                                               \
    "version", "as_of", "savepoint", "columns", "where", "timezone", "limit", "format", \
        "consistency", "include_deleted", "partitions", "table_id"
#define ROW_PARAMETERS COMMON_PARAMETERS, "order", "ignore_indexes", "explain", "txn_id", "label"

const char *const *read_request_parameters(enum read_kind kind, size_t *count)
{
    static const char *const scan[] = {ROW_PARAMETERS, "for_backup", "partition_id", "count_keys"};
    static const char *const check[] = {"txn_id", "label", "count_keys", "omitted"};
    static const char *const get[] = {ROW_PARAMETERS, "key"};
    static const char *const range[] = {ROW_PARAMETERS, "from", "to"};
    static const char *const changes[] = {COMMON_PARAMETERS, "after", "until",  "token",
                                          "wait_ms",         "mode",  "before", "txn_id",
                                          "label",           "narrow"};
    static const char *const history[] = {COMMON_PARAMETERS, "after", "until",
                                          "token",           "key",   "before"};
    static const char *const database[] = {"after",  "until", "token",  "wait_ms",    "mode",
                                           "before", "limit", "format", "consistency"};

    switch (kind) {
    case READ_CHECK:
        *count = sizeof check / sizeof check[0];
        return check;
    case READ_GET:
        *count = sizeof get / sizeof get[0];
        return get;
    case READ_RANGE:
        *count = sizeof range / sizeof range[0];
        return range;
    case READ_CHANGES:
        *count = sizeof changes / sizeof changes[0];
        return changes;
    case READ_HISTORY:
        *count = sizeof history / sizeof history[0];
        return history;
    case READ_DB_CHANGES:
        *count = sizeof database / sizeof database[0];
        return database;
    default:
        *count = sizeof scan / sizeof scan[0];
        return scan;
    }
}

int read_request_parse(enum read_kind kind, const char *db, const char *table,
                       read_request_lookup *lookup, void *ctx, struct read_request *request,
                       struct tg_errmsg *msg)
{
    struct parser p; /* its buffers are too large to clear for every get */

    p.lookup = lookup;
    p.ctx = ctx;
    p.msg = msg;
    memset(request, 0, sizeof *request);
    request->kind = kind > READ_CHANGES ? READ_CHANGES : kind;
    request->mode = kind == READ_HISTORY ? FEED_HISTORY : FEED_LOG;
    request->of_database = kind == READ_DB_CHANGES;
    if (strlen(db) >= sizeof request->db || strlen(table) >= sizeof request->table)
        return tg_fail(msg, TG_NOT_FOUND, "database or table name is longer than %zu bytes",
                       sizeof request->db - 1);
    snprintf(request->db, sizeof request->db, "%s", db);
    snprintf(request->table, sizeof request->table, "%s", table);
    return kind == READ_CHECK ? get_check(&p, request) : get_all(&p, request);
}

void read_request_close(struct read_request *request)
{
    sql_tree_close(&request->where);
    memory_free(request->columns);
    memory_free(request->partitions);
    request->columns = request->partitions = NULL;
    time_zone_close(&request->zone);
    for (uint32_t i = 0; i < READ_KEYS_MAX; i++) {
        buf_close(&request->from[i]);
        buf_close(&request->to[i]);
    }
}

void read_request_point(const struct read_request *request, struct msg_read_point *message)
{
    const bool is_named = request->zone.name[0] != '\0';
    const bool is_fixed = request->zone.period_count == 0 && !request->zone.has_dst;

    memset(message, 0, sizeof *message);
    memcpy(message->db, request->db, sizeof message->db);
    memcpy(message->table, request->table, sizeof message->table);
    message->bound = request->bound;
    message->local = request->local;
    if (request->by_id.table != 0)
        message->by_id = request->by_id;
    if (read_precommit_is_set(&request->precommit))
        message->precommit = request->precommit;
    message->with_changes = request->kind == READ_CHANGES;
    message->after = request->after;
    if (request->mode == FEED_NET || request->mode == FEED_KEYS)
        message->listing = READ_LIST_NONE;
    else if (request->mode == FEED_HISTORY)
        message->listing = READ_LIST_RETAINED;
    /* Naming and counting partitions need them all, and the leader reads no time zone files. */
    const bool may_prune =
        request->kind != READ_CHANGES && request->partitions == NULL && !request->explain;
    if (may_prune && (!is_named || is_fixed) && request->from_count + request->to_count > 0)
        message->keys = (struct read_keys){.from = (struct buf *)request->from,
                                           .from_count = request->from_count,
                                           .to = (struct buf *)request->to,
                                           .to_count = request->to_count,
                                           .is_get = request->kind == READ_GET,
                                           .zone_offset = is_named ? request->zone.offset : 0,
                                           .any_zone = !is_named};
    /* Deletes may be returned without matching the condition. Gets have keys, and share points. */
    message->wants_outline = may_prune && request->where.root != NULL &&
                             !request->include_deleted && request->kind != READ_GET;
}
