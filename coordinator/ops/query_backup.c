/* SPDX-License-Identifier: Apache-2.0 */
/* _backup and _labels (docs/operate/backup.md). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/proto/txn_2pc_response.h"
#include "coordinator/ops/query_call.h"
#include "coordinator/ops/table_text.h"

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

/* Appends the table's name and the statement that a restore would run, each followed by a NUL. */
static void append_statement(const struct table *table, struct buf *out)
{
    buf_append(out, table->name, strlen(table->name) + 1);
    buf_append_str(out, "CREATE TABLE t");
    table_text_print_definition(table, out);
    buf_append_str(out, "PROPERTIES (");
    table_text_print_properties(table, out);
    buf_append(out, ")", sizeof ")");
    TG_CHECK_MEMORY(out->err == 0);
}

/* ALTER may have made a table that CREATE refuses. That must not first show during a restore. */
static int check_restorable(struct query_call *call, struct tg_errmsg *msg)
{
    for (size_t at = 0; at < call->text.len;) {
        const char *name = (const char *)call->text.data + at;
        const char *text = name + strlen(name) + 1;
        const size_t len = strlen(text);
        struct ddl ddl;
        int err =
            len > BATCH_BYTES_MAX
                ? tg_fail(msg, TG_TOO_LARGE, "its definition is too long; shorten its comments")
                : ddl_parse(text, len, &ddl, msg);

        if (err != 0)
            return tg_wrap(msg, err, "a restore could not create table %s", name);
        ddl_close(&ddl);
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

static void print_routine_load(const struct load_job *job, struct json_writer *out)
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

static void print_routine_loads(const struct load_jobs *jobs, db_id db, struct json_writer *out)
{
    json_member_array(out, "routine_loads");
    for (uint32_t i = 0; i < jobs->count; i++) {
        const struct load_job *job = &jobs->list[i];

        if (job->db == db && job->kind == ROUTINE_LOAD && load_job_is_positioned(job))
            print_routine_load(job, out);
    }
    json_writer_array_end(out);
}

/* Also leaves the statements to check in call->text. */
static int print_backup(struct query_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    const struct state *state = query_state(call);
    const struct txn_table *txns = &state->txns;
    const txn_id in_memory =
        txns->by_id.page_count > 0 ? txns->by_id.first_page * TXN_PAGE : state->next_txn;
    struct database *db;
    int err = catalog_find_db(&state->catalog, call->db, &db, msg);

    if (err != 0 || (err = check_settled(state, db->id, msg)) != 0)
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
    print_routine_loads(&state->load_jobs, db->id, out);
    json_member_array(out, "tables");
    for (const struct table *t = db->tables; t != NULL && err == 0; t = t->hh_name.next) {
        print_table(t, out);
        append_statement(t, &call->text);
        if (out->out->len > QUERY_DATA_MAX)
            err = tg_fail(msg, TG_TOO_LARGE,
                          "the definitions of the tables and partitions of %s exceed %d bytes; "
                          "split the database",
                          db->name, QUERY_DATA_MAX);
    }
    json_writer_array_end(out);
    json_writer_object_end(out);
    return err;
}

static int respond_backup(struct query_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    query_respond(call, &call->draft.response);
    return 0;
}

int op_backup(struct query_call *call, struct tg_errmsg *msg)
{
    struct json_writer out;

    buf_clear(&call->text);
    json_writer_init(&out, &call->draft.response, 0);
    int err = print_backup(call, &out, msg);
    if (err == 0 && (err = query_check_size(out.out, msg)) == 0)
        query_offload(call, check_restorable, respond_backup);
    return err;
}

/* ---- _labels ---- */

static bool was_visible(void *data, const struct txn *txn)
{
    const struct query_call *call = data;

    return txn->state == TXN_VISIBLE && txn->visible_us <= query_arg(call, "time_us")->number &&
           is_from_client(txn);
}

static int print_labels(const struct query_call *call, struct json_writer *out,
                        struct tg_errmsg *msg)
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
    json_writer_object_end(out);
    return 0;
}

int op_list_labels(struct query_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    call->search = (struct txn_query){.kind = TXN_SEARCH_RANGE,
                                      .id = query_arg(call, "first_txn")->number,
                                      .limit = IDS_PER_PAGE,
                                      .matches = was_visible};
    call->print = print_labels;
    query_search(call, query_print_found);
    return 0;
}

static bool parse_labels(const struct buf *text, struct command_labels *out)
{
    const char *at = (const char *)text->data;

    if (strlen(at) != text->len)
        return false;
    for (size_t len; *at != '\0'; at += len + (at[len] == '\n')) {
        len = strcspn(at, "\n");
        const size_t label_len = strcspn(at, " \n"), user_at = MIN(label_len + 1, len);
        if (label_len >= LABEL_BYTES || len - user_at >= NAME_BYTES ||
            out->count == COMMAND_LABELS_MAX)
            return false;
        struct imported_label *label = &out->list[out->count++];
        memcpy(label->text, at, label_len);
        memcpy(label->user, at + user_at, len - user_at);
    }
    return true;
}

int op_import_labels(struct query_call *call, struct tg_errmsg *msg)
{
    struct command command = {
        .type = COMMAND_LABELS_IMPORT,
        .labels.list = tg_must_calloc(COMMAND_LABELS_MAX, sizeof(struct imported_label))};

    memcpy(command.labels.db, call->db, sizeof call->db);
    const bool is_valid = parse_labels(&call->text, &command.labels);
    if (is_valid)
        query_propose(call, &command, NULL);
    command_close(&command);
    return is_valid ? 0
                    : tg_fail(msg, TG_INVALID,
                              "invalid body; expected up to 1000 lines of LABEL [USER]");
}
