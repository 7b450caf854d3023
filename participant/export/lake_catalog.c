/* SPDX-License-Identifier: Apache-2.0 */
/* A catalog names the files of the commit that it has, so those must not be deleted. Three rules ensure that:
 *
 * 1. A task deletes the garbage of commit N only after it has seen the catalog at N. No later commit needs it.
 * 2. Every update is conditional on what the task saw, so a late one cannot move the catalog backwards.
 *    Between the load and the update, the task checks that its commit is the location's newest. A
 *    catalog with a higher number therefore has a commit that the location has lost.
 * 3. A task from before the catalog was configured does not know rule 1. So a commit first records the job and
 *    generation that have the catalog, and earlier tasks stop when they read it.
 *
 * But for that commit, and those that a foreign change needs (lake_foreign.h), a task commits
 * N + 1 only after it has seen the catalog at N. An outage or a crash leaves the
 * catalog one commit behind, and the location does not grow meanwhile.
 *
 * A table job also changes the name of its entry. It removes the old entry, commits the new name in the state, and
 * only then adds the new entry. So after a crash, the state has the name of any entry that exists. */
#include "participant/export/lake_catalog.h"

#include "common/base/check.h"
#include "common/base/percent.h"
#include "common/s3/oauth.h"
#include "common/s3/transfer.h"
#include "formats/iceberg/iceberg_catalog.h"
#include "formats/iceberg/iceberg_foreign.h"
#include "participant/export/lake_foreign.h"

enum {
    TABLE_BYTES_MAX = 2 * ICEBERG_METADATA_BYTES_MAX, /* of a response with a table */
    RESPONSE_BYTES_MAX = 1024 * 1024,                 /* of any other */
    EXTRA_COMMITS_MAX = 32, /* that changes in the catalog can cause in one round */
    UPDATES_MAX = 4         /* a new table takes two */
};

struct lake_catalog {
    const struct lake_catalog_options *options;
    const struct catalog_settings *settings;
    lake_name_check *check_name;
    void *check_data;
    struct transfer transfer;
    struct buf url, request;
    struct json_doc *response; /* NULL unless the last one was JSON */
    struct buf authorization;  /* the whole header */
    struct buf namespace_url;  /* empty until the configuration is known */
    unsigned extra_commits;
};

struct lake_catalog *lake_catalog_open(const struct lake_catalog_options *options,
                                       const struct object_options *s3, lake_name_check *check_name,
                                       void *data)
{
    struct lake_catalog *c = tg_must_calloc(1, sizeof *c);

    TG_CHECK(options->settings.type == CATALOG_NONE || options->job != 0);
    c->options = options;
    c->check_name = check_name;
    c->check_data = data;
    c->settings = &options->settings;
    c->transfer.options = *s3;
    if (c->settings->type != CATALOG_GLUE)
        c->transfer.options.settings = (struct object_settings){0};
    c->transfer.options.settings.ca_pem = c->settings->ca_pem;
    return c;
}

void lake_catalog_close(struct lake_catalog *c)
{
    transfer_close(&c->transfer);
    json_doc_close(c->response);
    buf_close(&c->url);
    buf_close(&c->request);
    buf_close(&c->authorization);
    buf_close(&c->namespace_url);
    free(c);
}

/* ---- Requests ---- */

static int no_memory(struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_NOMEM, "out of memory");
}

static const struct json_value *response_member(const struct lake_catalog *c, const char *name)
{
    return c->response != NULL ? json_value_get(json_doc_root(c->response), name) : NULL;
}

/* Sends one request to `url`: by default a GET, or a POST if there is a body. The job retries, so this does not. TG_STALE is a
 * failed condition. */
static int send_request(struct lake_catalog *c, struct buf *url, const struct buf *body,
                        struct transfer_request request, size_t max, struct tg_errmsg *msg)
{
    struct transfer *t = &c->transfer;

    json_doc_close(c->response);
    c->response = NULL;
    if (request.method == NULL)
        request.method = body != NULL ? "POST" : "GET";
    request.body = body != NULL ? buf_slice(body) : slice_str("");
    if ((request.url = buf_cstr(url)) == NULL || url->err != 0 || (body != NULL && body->err != 0))
        return no_memory(msg);
    int err = transfer_start(t, &request, msg);
    if (err == 0 && (err = transfer_wait(t, max + 1, msg)) == 0 && t->body.len > max)
        return tg_fail(msg, TG_TOO_LARGE, "its response exceeds %zu bytes; %s", max,
                       max == TABLE_BYTES_MAX ? ICEBERG_CATALOG_RESET : "check the address");
    if (err == 0 && t->body.len > 0 &&
        json_doc_parse(t->body.data, t->body.len, NULL, &c->response, NULL) == TG_NOMEM)
        return no_memory(msg);
    if (err == TG_NOT_FOUND)
        return tg_wrap(msg, err, "wrong address, warehouse or namespace");
    return err == TG_CONFLICT ? TG_STALE : err;
}

static int lacks(const char *what, struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_INVALID, "its response has no valid %s; check the address", what);
}

/* ---- REST ---- */

static void print_base(const struct lake_catalog *c, const char *path, struct buf *url)
{
    const char *uri = c->settings->uri;

    buf_clear(url);
    buf_printf(url, "%.*s/v1/%s", (int)strlen(uri) - (uri[strlen(uri) - 1] == '/'), uri, path);
}

static int set_token(struct lake_catalog *c, struct slice token, struct tg_errmsg *msg)
{
    size_t valid = 0;

    while (valid < token.len && token.data[valid] >= ' ')
        valid++;
    if (valid == 0 || valid < token.len)
        return lacks("token", msg);
    buf_clear(&c->authorization);
    buf_append_str(&c->authorization, "Authorization: Bearer ");
    buf_append(&c->authorization, token.data, token.len);
    return c->authorization.err == 0 && buf_cstr(&c->authorization) != NULL ? 0 : no_memory(msg);
}

static int log_in(struct lake_catalog *c, struct tg_errmsg *msg)
{
    const struct catalog_settings *s = c->settings;
    const char *colon = strchr(s->credential, ':');
    struct issued_credentials token = {0};
    struct buf url = BUF_INIT;

    print_base(c, "oauth/tokens", &url);
    const struct oauth_client client = {
        .url = s->oauth2_uri != NULL ? s->oauth2_uri : buf_cstr(&url),
        .id = slice_of(s->credential, (size_t)(colon - s->credential)),
        .secret = colon + 1,
        .scope = s->scope != NULL ? s->scope : "catalog",
        .logs_in_with_body = true};
    int err = client.url != NULL ? oauth_fetch_token(&c->transfer.options, &client, &token, msg)
                                 : no_memory(msg);
    if (err == 0)
        err = set_token(c, slice_str((const char *)token.keys.data), msg);
    buf_close(&url);
    buf_close(&token.keys);
    /* The caller would take TG_NOT_FOUND for an absent table. */
    return err == 0 ? 0 : tg_wrap(msg, err == TG_NOT_FOUND ? TG_INVALID : err, "could not log in");
}

/* A token may expire during a long round. */
static int rest_call(struct lake_catalog *c, const char *method, const struct buf *body, size_t max,
                     struct tg_errmsg *msg)
{
    for (bool is_first = true;; is_first = false) {
        const struct transfer_request request = {
            .method = method,
            .headers = {"Content-Type: application/json", buf_cstr(&c->authorization)}};
        int err = send_request(c, &c->url, body, request, max, msg);

        if (err != TG_DENIED || !is_first || c->settings->credential == NULL ||
            (err = log_in(c, msg)) != 0)
            return err;
    }
}

/* Only the prefix is taken from the configuration: an address in it would receive our secrets. */
static int rest_connect(struct lake_catalog *c, struct tg_errmsg *msg)
{
    const struct catalog_settings *s = c->settings;
    struct buf *url = &c->namespace_url;
    int err = s->token != NULL        ? set_token(c, slice_str(s->token), msg)
              : s->credential != NULL ? log_in(c, msg)
                                      : 0;

    print_base(c, s->warehouse != NULL ? "config?warehouse=" : "config", &c->url);
    percent_encode(slice_str(s->warehouse != NULL ? s->warehouse : ""), "", &c->url);
    if (err != 0 || (err = rest_call(c, "GET", NULL, RESPONSE_BYTES_MAX, msg)) != 0)
        return err == TG_NOT_FOUND ? TG_INVALID : err;
    const struct json_value *prefix = json_value_get(response_member(c, "overrides"), "prefix");
    if (prefix == NULL)
        prefix = json_value_get(response_member(c, "defaults"), "prefix");
    print_base(c, "", url);
    percent_encode(json_value_text(prefix), "%/", url);
    buf_append_str(url,
                   url->len > 0 && url->data[url->len - 1] == '/' ? "namespaces/" : "/namespaces/");
    for (const char *at = s->space; *at != '\0'; at++)
        percent_encode(slice_of(*at == '.' ? "\x1F" : at, 1), "", url);
    return url->err != 0 ? no_memory(msg) : 0;
}

/* Calls `path` and then `table` within the namespace. */
static int rest_table_call(struct lake_catalog *c, const char *method, const char *path,
                           const char *table, const struct buf *body, struct tg_errmsg *msg)
{
    const int err = c->namespace_url.len == 0 ? rest_connect(c, msg) : 0;

    buf_clear(&c->url);
    buf_append(&c->url, c->namespace_url.data, c->namespace_url.len);
    buf_append_str(&c->url, path);
    percent_encode(slice_str(table), "", &c->url);
    if (strcmp(method, "DELETE") == 0)
        buf_append_str(&c->url, "?purgeRequested=false");
    return err != 0 ? err : rest_call(c, method, body, TABLE_BYTES_MAX, msg);
}

/* Creating the table instead would renumber its fields. */
static void print_registration(struct lake_catalog *c, const struct iceberg_state *state)
{
    char name[ICEBERG_NAME_BYTES], url[EXPORT_LOCATION_BYTES + sizeof name];

    iceberg_metadata_name(state->self.number, name);
    snprintf(url, sizeof url, "%s/%s", state->location, name);
    buf_append_str(&c->request, "{\"name\":");
    json_append_cstr(&c->request, c->settings->table);
    buf_append_str(&c->request, ",\"metadata-location\":");
    json_append_cstr(&c->request, url);
    buf_append_u8(&c->request, '}');
}

/* ---- Glue ---- */

/* c->request has the further members of the request, each after a comma. */
static int glue_call(struct lake_catalog *c, const char *action, struct tg_errmsg *msg)
{
    const struct catalog_settings *s = c->settings;
    const char *region = object_settings_region(&c->transfer.options.settings);
    struct buf body = BUF_INIT;
    char target[64];

    buf_clear(&c->url);
    if (s->uri != NULL)
        buf_printf(&c->url, "%s%s", s->uri, s->uri[strlen(s->uri) - 1] == '/' ? "" : "/");
    else
        buf_printf(&c->url, "https://glue.%s.amazonaws.com/", region);
    snprintf(target, sizeof target, "X-Amz-Target: AWSGlue.%s", action);
    buf_append_str(&body, "{\"DatabaseName\":");
    json_append_cstr(&body, s->space);
    if (s->warehouse != NULL) {
        buf_append_str(&body, ",\"CatalogId\":");
        json_append_cstr(&body, s->warehouse);
    }
    buf_append(&body, c->request.data, c->request.len);
    buf_append_u8(&body, '}');
    const struct transfer_request request = {
        .headers = {"Content-Type: application/x-amz-json-1.1", target}, .service = "glue"};
    const int err = c->request.err != 0
                        ? no_memory(msg)
                        : send_request(c, &c->url, &body, request, TABLE_BYTES_MAX, msg);
    buf_close(&body);
    return err;
}

/* ---- Following ---- */

/* Sends a request about one entry, as Glue's `action` or with REST's `method`. */
static int entry_call(struct lake_catalog *c, const char *action, const char *method,
                      const char *name, struct tg_errmsg *msg)
{
    if (name[strspn(name, ".")] == '\0') /* a URL would resolve it */
        return tg_fail(msg, TG_INVALID, "its name has only dots; rename the table");
    buf_clear(&c->request);
    buf_append_str(&c->request, ",\"Name\":");
    json_append_cstr(&c->request, name);
    return c->settings->type == CATALOG_GLUE
               ? glue_call(c, action, msg)
               : rest_table_call(c, method, "/tables/", name, NULL, msg);
}

/* Sets *table to what the catalog has, or to NULL. It is valid until the next request. */
static int load_table(struct lake_catalog *c, const char *name, const struct json_value **table,
                      struct tg_errmsg *msg)
{
    const bool is_glue = c->settings->type == CATALOG_GLUE;
    const int err = entry_call(c, "GetTable", "GET", name, msg);

    *table = err == 0 ? response_member(c, is_glue ? "Table" : "metadata") : NULL;
    if (err == 0 && json_value_count(*table) == 0)
        return lacks("table", msg);
    return err == TG_NOT_FOUND ? 0 : err;
}

/* Whether an entry, which may be NULL, is that of a table in or below `location`. */
static bool is_within(const struct lake_catalog *c, const struct json_value *entry,
                      const char *location)
{
    const struct slice url = json_value_text(
        c->settings->type == CATALOG_GLUE
            ? json_value_get(json_value_get(entry, "Parameters"), "metadata_location")
            : json_value_get(entry, "location"));
    const size_t len = strlen(location);

    return url.len >= len && memcmp(url.data, location, len) == 0 &&
           (url.len == len || url.data[len] == '/');
}

/* Deletes no file. The request has no condition, so a task from before a RENAME must not send it. */
static int remove_entry(struct lake_catalog *c, const char *name, struct tg_errmsg *msg)
{
    int err = c->check_name != NULL ? c->check_name(c->check_data) : 0;

    if (err == 0)
        err = entry_call(c, "DeleteTable", "DELETE", name, msg);
    return err == TG_NOT_FOUND ? 0 : err;
}

/* Prepares the catalog for a table job whose name has the entry *theirs. Removes that entry, and sets *theirs to
 * NULL, if it is of another table of the database export. */
static int take_name(struct lake_catalog *c, const struct iceberg_state *state, bool may_write,
                     const struct json_value **theirs, struct tg_errmsg *msg)
{
    if (*theirs == NULL)
        return may_write ? c->check_name(c->check_data) : 0;
    if (is_within(c, *theirs, state->location) ||
        !is_within(c, *theirs, c->options->database_location))
        return 0;
    *theirs = NULL;
    return may_write ? remove_entry(c, c->settings->table, msg) : 0;
}

static bool is_renamed(const struct lake_catalog *c, const struct iceberg_state *state)
{
    return c->options->database_location != NULL &&
           strcmp(state->catalog_table, c->settings->table) != 0;
}

static int release_old_name(struct lake_catalog *c, const struct iceberg_state *state,
                            struct tg_errmsg *msg)
{
    const struct json_value *entry;

    if (!is_renamed(c, state) || state->catalog_table[0] == '\0')
        return 0;
    const int err = load_table(c, state->catalog_table, &entry, msg);
    return err == 0 && is_within(c, entry, state->location)
               ? remove_entry(c, state->catalog_table, msg)
               : err;
}

static int another_table(struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_CONFLICT,
                   "it has another table of that name; set 'catalog.table', or if nobody needs "
                   "that table, drop it without purging its files");
}

/* Checks that the export may replace the catalog's table metadata. */
static int check_table(struct lake_location *location, const struct json_value *theirs,
                       struct tg_errmsg *msg)
{
    return iceberg_foreign_is_export(&location->state, theirs)
               ? lake_foreign_check(location, theirs, ICEBERG_CATALOG_RESET, msg)
               : another_table(msg);
}

/* Writes the request for a REST catalog, which itself keeps what other programs have added. */
static int plan_rest(struct lake_catalog *c, struct lake_location *location,
                     const struct json_value *theirs, struct tg_errmsg *msg)
{
    const struct iceberg_state *state = &location->state;
    const uint64_t sequence = iceberg_last_sequence(theirs);
    struct json_doc *ours = NULL;
    struct buf text = BUF_INIT;

    if (theirs == NULL) {
        print_registration(c, state);
        return 0;
    }
    int err = check_table(location, theirs, msg);
    if (err != 0 || state->schema_count == 0) /* a new state has nothing to compare yet */
        return err;
    location->may_lead_catalog |= location->needs_commit;
    iceberg_foreign_merge(state, theirs, &text);
    err = text.err != 0 ? no_memory(msg) : json_doc_parse(text.data, text.len, NULL, &ours, msg);
    if (err == 0)
        err = iceberg_rest_update(json_doc_root(ours), theirs, &c->request, msg);
    json_doc_close(ours);
    buf_close(&text);
    /* Commits without a snapshot skip the sequence numbers that others have used. A compaction
     * would otherwise take our next delete files for old ones, and miss its conflict with them. */
    const bool is_last_load = location->may_lead_catalog || c->request.len == 0;
    const bool can_catch_up = sequence > state->self.number && state->current.version != 0 &&
                              sequence - state->self.number + c->extra_commits <= EXTRA_COMMITS_MAX;
    location->needs_commit |= is_last_load && can_catch_up;
    return err;
}

/* If another program has committed through Glue, the entry names that program's metadata file.
 * Checks that file, and lets the location's next commit inherit from it. */
static int inherit_from_glue(struct lake_location *location, const struct json_value *entry,
                             struct tg_errmsg *msg)
{
    char name[ICEBERG_NAME_BYTES];
    struct json_doc *theirs = NULL;
    struct buf text = BUF_INIT;

    if (!iceberg_glue_metadata_name(location->state.location, entry, name))
        return another_table(msg);
    if (iceberg_metadata_number(name) != 0)
        return 0;
    int err = object_store_get(location->store, name, TABLE_BYTES_MAX, &text, msg);
    if (err == 0 && (err = json_doc_parse(text.data, text.len, NULL, &theirs, msg)) == TG_SYNTAX)
        err = tg_fail(
            msg, TG_CONFLICT,
            "another program has written \"%s\", which is not plain JSON; " ICEBERG_CATALOG_RESET,
            name);
    if (err == 0 && (err = check_table(location, json_doc_root(theirs), msg)) == 0)
        err = lake_foreign_inherit(location, json_doc_root(theirs), msg);
    json_doc_close(theirs);
    buf_close(&text);
    return err == TG_NOT_FOUND ? 0 : err;
}

/* Writes the request for Glue, unless the location needs another commit first. */
static int plan_glue(struct lake_catalog *c, struct lake_location *location,
                     const struct json_value *entry, struct tg_errmsg *msg)
{
    struct json_doc *ours = NULL;
    int err = entry != NULL ? inherit_from_glue(location, entry, msg) : 0;

    location->may_lead_catalog |= location->needs_commit;
    if (err != 0 || location->may_lead_catalog)
        return err;
    err = json_doc_parse(location->metadata.data, location->metadata.len, NULL, &ours, msg);
    if (err == 0)
        iceberg_glue_update(json_doc_root(ours), entry, c->settings->table, &c->request);
    json_doc_close(ours);
    return err;
}

/* Success is only what a load has shown, never the response to an update. */
static int update_table(struct lake_catalog *c, struct lake_location *location,
                        struct tg_errmsg *msg)
{
    const struct iceberg_state *state = &location->state;
    const bool is_glue = c->settings->type == CATALOG_GLUE;

    for (unsigned updates = 0;; updates++) {
        const struct json_value *theirs;
        int err = load_table(c, c->settings->table, &theirs, msg);

        if (err == 0 && c->options->database_location != NULL)
            err = take_name(c, state, !location->may_lead_catalog, &theirs, msg);
        buf_clear(&c->request);
        if (err == 0)
            err = (is_glue ? plan_glue : plan_rest)(c, location, theirs, msg);
        if (err == 0 && c->request.err != 0)
            err = no_memory(msg);
        if (err != 0 || location->may_lead_catalog || (theirs != NULL && c->request.len == 0))
            return err;
        if (updates == UPDATES_MAX)
            return tg_fail(msg, TG_STALE, "it did not apply %d updates in a row", UPDATES_MAX);
        if ((err = lake_location_check_newest(location, state->self.number, msg)) != 0)
            return err;
        err = is_glue ? glue_call(c, theirs != NULL ? "UpdateTable" : "CreateTable", msg)
              : theirs != NULL
                  ? rest_table_call(c, "POST", "/tables/", c->settings->table, &c->request, msg)
                  : rest_table_call(c, "POST", "/register", "", &c->request, msg);
        if (err != 0 && err != TG_STALE)
            return err;
    }
}

/* Above 0 if this task is later than the one that claimed the location, and below 0 if it is earlier. */
static int compare_claim(const struct lake_catalog *c, const struct iceberg_state *state)
{
    const struct lake_catalog_options *o = c->options;

    if (o->job != state->catalog_job)
        return o->job > state->catalog_job ? 1 : -1;
    return (o->generation > state->catalog_generation) -
           (o->generation < state->catalog_generation);
}

static bool has_claimed(const struct lake_catalog *c, const struct iceberg_state *state)
{
    return compare_claim(c, state) == 0 && !is_renamed(c, state);
}

bool lake_catalog_claim(const struct lake_catalog *c, struct iceberg_state *state)
{
    TG_CHECK(compare_claim(c, state) >= 0);
    if (c->settings->type == CATALOG_NONE || has_claimed(c, state))
        return false;
    if (is_renamed(c, state))
        snprintf(state->catalog_table, sizeof state->catalog_table, "%s", c->settings->table);
    state->catalog_job = c->options->job;
    state->catalog_generation = c->options->generation;
    return true;
}

int lake_catalog_follow(struct lake_catalog *c, struct lake_location *location,
                        struct tg_errmsg *msg)
{
    const struct iceberg_state *state = &location->state;

    if (compare_claim(c, state) < 0)
        return tg_fail(msg, TG_STALE,
                       "\"%s\" was claimed by a later export, or a later definition of this one; "
                       "if that lasts, create the export again",
                       state->location);
    int err = lake_foreign_review_location(location, msg);
    location->may_lead_catalog = location->needs_commit;
    if (err != 0 || c->settings->type == CATALOG_NONE)
        return err;
    location->may_lead_catalog |= !has_claimed(c, state);
    err = release_old_name(c, state, msg);
    if (err == 0)
        err = update_table(c, location, msg);
    if (err == 0 && location->needs_commit && c->extra_commits++ == EXTRA_COMMITS_MAX)
        err = tg_fail(msg, TG_STALE, "another program keeps changing it");
    if (err != 0)
        return tg_wrap(msg, err, "could not update table %s.%s in the catalog", c->settings->space,
                       c->settings->table);
    msg->text[0] = '\0'; /* of an absent table or a repeated update */
    return 0;
}

/* Asks for a table, because that needs no further permission. Whether it exists does not matter. */
int lake_catalog_check(const struct lake_catalog_options *options, const struct object_options *s3,
                       struct tg_errmsg *msg)
{
    if (options->settings.type == CATALOG_NONE)
        return 0;
    struct lake_catalog *c = lake_catalog_open(options, s3, NULL, NULL);
    const struct json_value *entry;
    const int err = load_table(c, "access_check", &entry, msg);

    lake_catalog_close(c);
    return err == 0 ? 0
                    : tg_wrap(msg, err, "could not use namespace %s in the catalog",
                              options->settings.space);
}

int lake_catalog_withdraw(const struct lake_catalog_options *options,
                          const struct object_options *s3, const char *location,
                          struct tg_errmsg *msg)
{
    struct lake_catalog *c = lake_catalog_open(options, s3, NULL, NULL);
    const struct json_value *entry;
    int err = load_table(c, options->settings.table, &entry, msg);

    if (err == 0 && is_within(c, entry, location))
        err = remove_entry(c, options->settings.table, msg);
    lake_catalog_close(c);
    return err == 0 ? 0
                    : tg_wrap(msg, err, "could not remove %s.%s from the catalog",
                              options->settings.space, options->settings.table);
}
