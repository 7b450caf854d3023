/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's part of a backup and a restore (docs/operate/backup.md).
 *
 * A snapshot is printed in one turn of the loop, so its versions, offsets and users belong to one instant. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/base64.h"
#include "common/base/check.h"
#include "common/proto/txn_2pc_response.h"
#include "common/types/time_zone.h"
#include "coordinator/serve/ops/op_call.h"
#include "coordinator/serve/ops/table_text.h"

enum { IDS_PER_PAGE = 8192 };

/* Otherwise it belongs to a statement such as ALTER, a rebucketing or a Routine Load. */
static bool is_from_client(const struct txn *txn)
{
    return (txn->load_count > 0 || txn->explicit_begin) && txn_label_is_valid(txn->label);
}

/* ---- _backup ---- */

/* Columns, partitions and Kafka offsets change at the commit, and a backup reads the visible versions. */
static int check_settled(const struct state *state, db_id db, struct tg_errmsg *msg)
{
    for (const struct txn *txn = state->txns.publishing.first; txn != NULL; txn = txn->next)
        if (txn->db == db && txn->state == TXN_COMMITTED && !is_from_client(txn))
            return tg_fail(msg, TG_BUSY, "%s is not visible yet; retry later", txn->label);
    return 0;
}

/* A Broker Load ends at its commit. Until that is visible, a backup would have neither job nor rows. */
static int check_jobs_settled(const struct state *state, struct tg_errmsg *msg)
{
    for (uint32_t i = 0; i < state->jobs.ended_count; i++) {
        const struct txn *txn = txn_table_find(&state->txns, state->jobs.ended[i].txn);

        if (txn != NULL && txn->state == TXN_COMMITTED)
            return tg_fail(msg, TG_BUSY, "%s is not visible yet; retry later", txn->label);
    }
    return 0;
}

/* Appends the table's name and the statement that a restore would run, each followed by a NUL. */
static void append_statement(const struct database *db, const struct table *table, struct buf *out)
{
    buf_printf(out, "%s.", db->name);
    buf_append(out, table->name, strlen(table->name) + 1);
    buf_append_str(out, "CREATE TABLE t");
    table_text_print_definition(table, out);
    buf_append_str(out, "PROPERTIES (");
    table_text_print_properties(table, out);
    buf_append(out, ")", sizeof ")");
    TG_CHECK_MEMORY(out->err == 0);
}

/* ALTER may have made a table that CREATE refuses. That must not first show during a restore. */
static int check_restorable(struct op_call *call, struct tg_errmsg *msg)
{
    for (size_t at = 0; at < call->text.len;) {
        const char *name = (const char *)call->text.data + at;
        const char *text = name + strlen(name) + 1;
        const size_t len = strlen(text);
        struct statement stmt;
        int err =
            len > BATCH_BYTES_MAX
                ? tg_fail(msg, TG_TOO_LARGE, "its definition is too long; shorten its comments")
                : statement_parse(text, len, &stmt, msg);

        if (err != 0)
            return tg_wrap(msg, err, "a restore could not create table %s", name);
        statement_close(&stmt);
        at += strlen(name) + len + 2;
    }
    return 0;
}

/* Frees the text. */
static void print_text(struct json_writer *out, const char *key, struct buf *text)
{
    TG_CHECK_MEMORY(buf_cstr(text) != NULL);
    json_writer_key(out, key);
    json_writer_slice(out, buf_slice(text));
    buf_close(text);
}

static void print_partitions(const struct table *table, struct json_writer *out)
{
    struct buf text = BUF_INIT;

    json_member_array(out, "partitions");
    for (uint32_t i = 0; i < table->partitions.count; i++) {
        const struct partition *partition = &table->partitions.list[i];

        if (partition->dropped != 0)
            continue;
        json_writer_object(out);
        json_member_str(out, "name", partition->name);
        json_member_uint(out, "written_version", partition->written);
        if (table->partitions.kind != PARTITION_NONE)
            table_text_print_partition(table, partition, &text);
        print_text(out, "definition", &text);
        json_writer_object_end(out);
    }
    json_writer_array_end(out);
}

static void print_table(const struct table *table, struct json_writer *out)
{
    struct buf text = BUF_INIT;

    json_writer_object(out);
    json_member_str(out, "name", table->name);
    json_member_uint(out, "id", table->id);
    json_member_uint(out, "row_estimate", table->row_estimate);
    json_member_uint(out, "version", table->visible);
    json_member_uint(out, "version_us", table_version_time(table, table->visible));
    json_member_uint(out, "replication_num", table->replication);
    if (table->replication_grows)
        json_member_bool(out, "replication_grows", true);
    json_member_bool(out, "has_tombstones", table->schema.has_sequence);
    table_text_print_definition(table, &text);
    print_text(out, "definition", &text);
    table_text_print_properties(table, &text);
    print_text(out, "properties", &text);
    table_text_print_dynamic(table, &text);
    print_text(out, "dynamic_properties", &text);
    print_partitions(table, out);
    json_writer_object_end(out);
}

static void print_labels_in(const struct txn_list *list, db_id db, enum txn_state state,
                            struct json_writer *out)
{
    for (const struct txn *txn = list->first; txn != NULL; txn = txn->next)
        if (txn->db == db && txn->state == state && is_from_client(txn))
            json_writer_str(out, txn->label);
}

static void print_routine_load(const struct job *job, struct json_writer *out)
{
    struct buf partitions = BUF_INIT, offsets = BUF_INIT;

    for (uint32_t i = 0; i < job->cursor_count; i++) {
        buf_printf(&partitions, "%s%d", i > 0 ? "," : "", job->cursors[i].partition);
        buf_printf(&offsets, "%s%" PRId64, i > 0 ? "," : "", job->cursors[i].offset);
    }
    json_writer_object(out);
    json_member_str(out, "name", job->name);
    json_member_str(out, "kafka_topic", properties_get(&job->source, "kafka_topic"));
    print_text(out, "kafka_partitions", &partitions);
    print_text(out, "kafka_offsets", &offsets);
    json_writer_object_end(out);
}

static void print_routine_loads(const struct jobs *jobs, db_id db, struct json_writer *out)
{
    json_member_array(out, "routine_loads");
    for (uint32_t i = 0; i < jobs->count; i++) {
        const struct job *job = &jobs->list[i];

        if (job->db == db && job->kind == ROUTINE_LOAD && job_is_positioned(job))
            print_routine_load(job, out);
    }
    json_writer_array_end(out);
}

/* The member is left out if there are none. */
static void print_views(const struct database *db, struct json_writer *out)
{
    if (db->view_count == 0)
        return;
    json_member_array(out, "views");
    for (uint32_t i = 0; i < db->view_count && out->out->len <= QUERY_DATA_MAX; i++) {
        struct buf bytes = BUF_INIT, text = BUF_INIT;

        record_encode(view_def_record, &db->views[i], &bytes);
        TG_CHECK_MEMORY(bytes.err == 0);
        base64_encode(buf_slice(&bytes), &text);
        json_writer_object(out);
        json_member_str(out, "name", db->views[i].name);
        print_text(out, "record", &text);
        json_writer_object_end(out);
        buf_close(&bytes);
    }
    json_writer_array_end(out);
}

/* Also leaves the statements to check in call->text. */
static int print_database(struct op_call *call, const struct database *db, struct json_writer *out,
                          struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    const struct txn_table *txns = &state->txns;
    const txn_id in_memory =
        txns->by_id.page_count > 0 ? txns->by_id.first_page * TXN_PAGE : state->next_txn;
    int err = check_settled(state, db->id, msg);

    if (err != 0)
        return err;
    json_writer_object(out);
    json_member_str(out, "database", db->name);
    json_member_uint(out, "time_us", state->timestamp_us);
    json_member_uint(out, "first_txn",
                     MIN(in_memory, label_filter_lowest_id(&txns->evicted_labels)));
    json_member_uint(out, "next_txn", state->next_txn);
    json_member_array(out, "unfinished");
    print_labels_in(&txns->open, db->id, TXN_PRECOMMITTED, out);
    print_labels_in(&txns->publishing, db->id, TXN_COMMITTED, out);
    json_writer_array_end(out);
    print_routine_loads(&state->jobs, db->id, out);
    print_views(db, out);
    json_member_array(out, "tables");
    for (const struct table *t = db->tables; t != NULL && err == 0; t = t->hh_name.next) {
        print_table(t, out);
        append_statement(db, t, &call->text);
        if (out->out->len > QUERY_DATA_MAX)
            err = tg_fail(msg, TG_TOO_LARGE,
                          "the definitions of the tables and partitions of %s exceed %d bytes; "
                          "%s",
                          call->db[0] != '\0' ? db->name : "the cluster", QUERY_DATA_MAX,
                          call->db[0] != '\0' ? "split the database"
                                              : "back up each database by itself");
    }
    json_writer_array_end(out);
    json_writer_object_end(out);
    return err;
}

static int respond_backup(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    op_respond(call, &call->draft.response);
    return 0;
}

static int finish_backup(struct op_call *call, op_step *respond, struct tg_errmsg *msg)
{
    int err = op_check_size(&call->draft.response, msg);

    if (err == 0)
        op_offload(call, check_restorable, respond);
    return err;
}

int op_backup(struct op_call *call, struct tg_errmsg *msg)
{
    struct json_writer out;
    struct database *db;
    int err = catalog_find_db(&op_state(call)->catalog, call->db, &db, msg);

    buf_clear(&call->text);
    json_writer_init(&out, &call->draft.response, 0);
    if (err == 0)
        err = print_database(call, db, &out, msg);
    return err != 0 ? err : finish_backup(call, respond_backup, msg);
}

/* ---- The whole cluster ---- */

static void print_user(const struct user *user, struct json_writer *out)
{
    struct buf hash = BUF_INIT;

    json_writer_object(out);
    json_member_str(out, "name", user->name);
    buf_append_str(&hash, user->salted[0] != '\0' ? user->salted : "*");
    for (size_t i = 0; user->salted[0] == '\0' && i < sizeof user->password.bytes; i++)
        buf_printf(&hash, "%02X", user->password.bytes[i]);
    print_text(out, "password_hash", &hash);
    json_member_array(out, "grants");
    for (uint32_t i = 0; i < user->grant_count; i++) {
        const struct grant *grant = &user->grants[i];

        json_writer_object(out);
        json_member_str(out, "database", grant->db);
        json_member_str(out, "table", grant->table);
        json_member_array(out, "privileges");
        for (uint32_t bit = 1; bit < PRIV_ALL; bit <<= 1)
            if (grant->privileges & bit)
                json_writer_str(out, privilege_name(bit));
        json_writer_array_end(out);
        json_writer_object_end(out);
    }
    json_writer_array_end(out);
    json_writer_object_end(out);
}

/* By the time the restored job looks up the end, that would be past the messages since the backup. */
static void pin_end(const struct state *state, struct job_cursor *cursor)
{
    if (cursor->offset != JOB_OFFSET_END)
        return;
    cursor->offset = JOB_OFFSET_TIME;
    cursor->time_ms = (int64_t)(state->timestamp_us / 1000);
}

/* Turns a copy into what a restore imports. Returns false if the job has lost a table. */
static bool prepare_job(const struct state *state, struct job *job)
{
    for (uint32_t i = 0; i < job->target_count; i++) {
        const struct table *table = catalog_table_by_id(&state->catalog, job->targets[i].table);

        if (!table_is_live(table))
            return false;
        memcpy(job->targets[i].name, table->name, sizeof table->name);
    }
    if (job->kind == ROUTINE_LOAD && job->cursor_count == 0)
        pin_end(state, &job->start);
    for (uint32_t i = 0; i < job->cursor_count; i++)
        pin_end(state, &job->cursors[i]);
    /* If its owner was dropped, no user of that name, here or there, may come to own its credentials. */
    if (!users_allow(&state->users, job->owner, NEED_LOGIN, "", "") ||
        !users_is_owner(&state->users, job->owner, job->owner, job->created_us))
        job->owner[0] = '\0';
    if (job->state == JOB_RUNNING && !job->outdated)
        snprintf(job->reason, sizeof job->reason, "restored from a backup");
    job->error_url[0] = '\0';
    return true;
}

static void print_job(const struct state *state, const struct job *original,
                      struct json_writer *out)
{
    static const char *const kinds[] = {
        [ROUTINE_LOAD] = "Routine Load", [BROKER_LOAD] = "Broker Load", [EXPORT_JOB] = "Export"};
    const struct database *db = catalog_database_by_id(&state->catalog, original->db);
    struct buf bytes = BUF_INIT, text = BUF_INIT;
    struct job job;

    record_copy(job_record, original, &job);
    if (db != NULL && prepare_job(state, &job)) {
        record_encode(job_record, &job, &bytes);
        TG_CHECK_MEMORY(bytes.err == 0);
        base64_encode(buf_slice(&bytes), &text);
        json_writer_object(out);
        json_member_str(out, "database", db->name);
        json_member_str(out, "name", job.name);
        json_member_str(out, "kind", kinds[job.kind]);
        print_text(out, "record", &text);
        json_writer_object_end(out);
    }
    buf_close(&bytes);
    record_close(job_record, &job);
}

static int print_contents(struct op_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    int err = check_jobs_settled(state, msg);

    json_member_array(out, "databases");
    for (const struct database *db = state->catalog.databases; db != NULL && err == 0;
         db = db->hh.next)
        if (db->id != SYSTEM_DB_ID)
            err = print_database(call, db, out, msg);
    json_writer_array_end(out);
    json_member_array(out, "jobs");
    for (uint32_t i = 0; i < state->jobs.count && out->out->len <= QUERY_DATA_MAX; i++)
        print_job(state, &state->jobs.list[i], out);
    json_writer_array_end(out);
    if (err == 0 && out->out->len > QUERY_DATA_MAX)
        err = tg_fail(msg, TG_TOO_LARGE,
                      "the definitions of the tables, users and %u load jobs exceed %d bytes; stop "
                      "the largest jobs, or back up each database by itself",
                      state->jobs.count, QUERY_DATA_MAX);
    return err;
}

/* No secret leaves the cluster before the audit trail has the request. */
static int record_export(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    op_propose(call, &(struct command){.type = COMMAND_AUDIT, .audit.key = call->key},
               respond_backup);
    return 0;
}

int op_backup_cluster(struct op_call *call, struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    struct json_writer out;

    buf_clear(&call->text);
    json_writer_init(&out, &call->draft.response, 0);
    json_writer_object(&out);
    json_member_uint(&out, "time_us", state->timestamp_us);
    json_member_str(&out, "time_zone",
                    state->time_zone[0] != '\0' ? state->time_zone : TIME_ZONE_LEGACY);
    json_member_str(&out, "requested_by", call->user);
    json_member_array(&out, "users");
    for (uint32_t i = 0; i < state->users.count; i++)
        print_user(&state->users.list[i], &out);
    json_writer_array_end(&out);
    int err = op_call_arg(call, "users_only")->number != 0 ? 0 : print_contents(call, &out, msg);
    json_writer_object_end(&out);
    return err != 0 ? err : finish_backup(call, record_export, msg);
}

/* ---- _finish_restore ---- */

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct new_db_name *)a)->name, ((const struct new_db_name *)b)->name);
}

static bool copy_name(struct slice text, char name[NAME_BYTES])
{
    if (text.len == 0 || text.len >= NAME_BYTES || memchr(text.data, '\0', text.len) != NULL)
        return false;
    memcpy(name, text.data, text.len);
    return true;
}

/* Fills out->list, which has room for every member. */
static int parse_renames(const struct catalog *catalog, const struct json_value *names,
                         struct command_rename_dbs *out, struct tg_errmsg *msg)
{
    struct json_iter iter;
    struct slice key;

    json_iter_init(&iter, names);
    for (const struct json_value *value; json_iter_member(&iter, &key, &value); out->count++) {
        char old_name[NAME_BYTES] = "";
        struct database *db;

        if (!copy_name(key, old_name) ||
            !copy_name(json_value_text(value), out->list[out->count].name))
            return tg_fail(msg, TG_INVALID, "a database name has 1 to %d bytes", NAME_BYTES - 1);
        if (statement_is_information_schema(out->list[out->count].name))
            return tg_fail(msg, TG_INVALID, INFORMATION_SCHEMA " is reserved; use another name");
        int err = catalog_find_db(catalog, old_name, &db, msg);
        if (err != 0)
            return err;
        out->list[out->count].db = db->id;
    }
    qsort(out->list, out->count, sizeof *out->list, by_name);
    return 0;
}

static void describe_restore(struct op_call *call, const struct command_rename_dbs *renames)
{
    struct buf names = BUF_INIT;

    for (uint32_t i = 0; i < renames->count && names.len < AUDIT_DETAIL_BYTES; i++)
        buf_printf(&names, "%s%s", i > 0 ? ", " : "", renames->list[i].name);
    TG_CHECK_MEMORY(buf_cstr(&names) != NULL);
    audit_note_init(&call->note, call->args.op->name, call->client, "", buf_cstr(&names));
    buf_close(&names);
}

int op_finish_restore(struct op_call *call, struct tg_errmsg *msg)
{
    struct command command = {.type = COMMAND_RENAME_DBS, .rename_dbs.key = call->key};
    const struct state *state = op_state(call);
    struct json_doc *doc = NULL;
    int err = json_doc_parse(call->text.data, call->text.len, NULL, &doc, NULL);
    const struct json_value *names = err == 0 ? json_doc_root(doc) : NULL;

    if (names == NULL || json_value_kind(names) != JSON_OBJECT ||
        json_value_count(names) > DATABASES_MAX) {
        json_doc_close(doc);
        return tg_fail(msg, TG_INVALID,
                       "invalid body; expected a JSON object with the new name of each database");
    }
    command.rename_dbs.list =
        tg_must_calloc(json_value_count(names) + 1, sizeof(struct new_db_name));
    /* A repeated request would no longer find the old names. It gets the first one's result. */
    if (statements_find(&state->statements, &call->key) == NULL)
        err = parse_renames(&state->catalog, names, &command.rename_dbs, msg);
    if (err == 0) {
        describe_restore(call, &command.rename_dbs);
        op_propose(call, &command, NULL);
    }
    command_close(&command);
    json_doc_close(doc);
    return err;
}

/* ---- _labels ---- */

static bool was_visible(void *data, const struct txn *txn)
{
    const struct op_call *call = data;

    return txn->state == TXN_VISIBLE && txn->visible_us <= op_call_arg(call, "time_us")->number &&
           is_from_client(txn);
}

/* Only the client knows which tables its snapshot has: one may have been dropped or recovered since. */
static void print_label_tables(const struct txn *newest, struct json_writer *out)
{
    json_member_array(out, "tables");
    for (const struct txn *txn = newest; txn != NULL; txn = txn->older_label) {
        json_writer_array(out);
        for (uint32_t i = 0; i < txn->table_count; i++)
            json_writer_uint(out, txn->tables[i].table);
        json_writer_array_end(out);
    }
    json_writer_array_end(out);
}

static int print_labels(const struct op_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    (void)msg;
    json_writer_object(out);
    json_member_uint(out, "next_txn", call->search.id + call->search.limit);
    json_member_array(out, "labels");
    for (const struct txn *txn = call->txns; txn != NULL; txn = txn->older_label) {
        char line[LABEL_BYTES + NAME_BYTES];

        snprintf(line, sizeof line, "%s%s%s", txn->label, txn->user[0] != '\0' ? " " : "",
                 txn->user);
        json_writer_str(out, line);
    }
    json_writer_array_end(out);
    print_label_tables(call->txns, out);
    json_writer_object_end(out);
    return 0;
}

int op_list_labels(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    call->search = (struct txn_query){.kind = TXN_SEARCH_RANGE,
                                      .id = op_call_arg(call, "first_txn")->number,
                                      .limit = IDS_PER_PAGE,
                                      .matches = was_visible};
    call->print = print_labels;
    op_search(call, op_print_found);
    return 0;
}

/* Reads "ID,ID=" before the next label of out->list. Returns what follows, or NULL if it is invalid. */
static const char *parse_label_tables(const char *at, struct command_labels *out)
{
    const char *label = at + strspn(at, "0123456789,");

    if (*label++ != '=')
        return at;
    for (char *end; at < label; at = end + 1) {
        const table_id id = strtoull(at, &end, 10);

        if (end == at || out->table_count == COMMAND_LABEL_TABLES_MAX)
            return NULL;
        out->tables[out->table_count++] = (struct label_table){out->count, id};
    }
    return label;
}

static bool parse_labels(const struct buf *text, struct command_labels *out)
{
    const char *at = (const char *)text->data;

    if (strlen(at) != text->len)
        return false;
    for (size_t len; *at != '\0'; at += len + (at[len] == '\n')) {
        const bool is_dropped = *at == '!';

        if ((at = is_dropped ? at + 1 : parse_label_tables(at, out)) == NULL)
            return false;
        len = strcspn(at, "\n");
        const size_t label_len = strcspn(at, " \n"), user_at = MIN(label_len + 1, len);
        if (label_len >= LABEL_BYTES || len - user_at >= NAME_BYTES ||
            out->count + out->dropped_count == COMMAND_LABELS_MAX)
            return false;
        struct imported_label *label =
            is_dropped ? &out->dropped[out->dropped_count++] : &out->list[out->count++];
        memcpy(label->text, at, label_len);
        memcpy(label->user, at + user_at, len - user_at);
    }
    return true;
}

int op_import_labels(struct op_call *call, struct tg_errmsg *msg)
{
    struct command command = {
        .type = COMMAND_LABELS_IMPORT,
        .labels.list = tg_must_calloc(COMMAND_LABELS_MAX, sizeof(struct imported_label)),
        .labels.dropped = tg_must_calloc(COMMAND_LABELS_MAX, sizeof(struct imported_label)),
        .labels.tables = tg_must_calloc(COMMAND_LABEL_TABLES_MAX, sizeof(struct label_table))};
    int err = 0;

    memcpy(command.labels.db, call->db, sizeof call->db);
    if (!parse_labels(&call->text, &command.labels))
        err = tg_fail(msg, TG_INVALID,
                      "invalid body; expected up to 1000 lines of [!|TABLE_ID,...=]LABEL [USER]");
    else
        op_propose(call, &command, NULL);
    command_close(&command);
    return err;
}
