/* SPDX-License-Identifier: Apache-2.0 */
/* Metadata endpoints used by connectors: get_load_state, _label, _schema and _count. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "coordinator/machine/state/label_verdict.h"
#include "coordinator/machine/state/read_point.h"
#include "coordinator/machine/state/table_schemas.h"
#include "coordinator/serve/ops/op_call.h"

/* Judges a load into the call's table under the committed label that was found, however old that is. */
static int judge_label(const struct op_call *call, struct stored_load *stored,
                       struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    const struct database *db = catalog_database_by_id(&state->catalog, call->txns->db);
    const struct table *table = db != NULL ? catalog_table(db, call->table) : NULL;
    const struct label_request request = {
        .user = call->user, .tables = &(table_id){table != NULL ? table->id : 0}, .table_count = 1};

    return label_judge(state, call->txns, &request, stored, msg);
}

static int print_verdict(const struct op_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    struct stored_load stored;
    const int err = judge_label(call, &stored, msg);

    if (err == 0)
        json_writer_str(out, txn_state_job_status((enum txn_state)call->txns->state));
    return err;
}

/* The state of the newest transaction with the label, or UNKNOWN. */
static int print_load_state(const struct op_call *call, struct json_writer *out,
                            struct tg_errmsg *msg)
{
    const struct txn *txn = call->txns;

    if (call->table[0] != '\0' && txn != NULL && txn_state_is_committed((enum txn_state)txn->state))
        return print_verdict(call, out, msg);
    json_writer_str(out, txn_state_name(txn != NULL ? (enum txn_state)txn->state : TXN_UNKNOWN));
    return 0;
}

void op_load_state(struct op_call *call)
{
    call->print = print_load_state;
    op_search_label(call, op_print_found);
}

/* Prints the state of the label's newest transaction. If that has committed, prints what it stored in
 * the table, or fails as a load under the label would. */
static int print_label(const struct op_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    const struct txn *txn = call->txns;
    const enum txn_state state = txn != NULL ? (enum txn_state)txn->state : TXN_UNKNOWN;
    const bool is_committed = txn_state_is_committed(state);
    struct stored_load stored = {0};
    const int err = is_committed ? judge_label(call, &stored, msg) : 0;

    if (err != 0)
        return err;
    json_writer_object(out);
    json_member_str(out, "state", is_committed ? "FINISHED" : txn_state_name(state));
    if (txn != NULL)
        json_member_uint(out, "txn", txn->id);
    if (stored.time_us != 0) {
        json_member_uint(out, "version", stored.version);
        json_member_uint(out, "rows", stored.rows);
        json_member_uint(out, "bytes", stored.bytes);
    }
    if (is_committed && txn->input_digest != NULL)
        json_member_str(out, "digest", txn->input_digest);
    json_writer_object_end(out);
    return 0;
}

int op_label(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    ascii_copy(call->label, sizeof call->label, slice_str(op_call_arg(call, "label")->text));
    call->print = print_label;
    op_search_label(call, op_print_found);
    return 0;
}

static void print_number(struct json_writer *out, const char *key, unsigned number)
{
    char text[16];

    snprintf(text, sizeof text, "%u", number);
    json_member_str(out, key, text);
}

static void print_column(const struct schema *schema, const struct schema_column *column,
                         struct json_writer *out)
{
    json_writer_object(out);
    json_member_str(out, "name", column->name);
    json_member_str(out, "type", type_schema_name(column->type));
    json_member_str(out, "comment", column->comment != NULL ? column->comment : "");
    json_member_str(out, "aggregation_type",
                    column->is_key                       ? ""
                    : schema->key_model != KEY_DUPLICATE ? column_rule_name(column->rule)
                                                         : "NONE");
    if (column->type.kind == TYPE_DECIMAL) {
        print_number(out, "precision", column->type.precision);
        print_number(out, "scale", column->type.scale);
    }
    json_writer_object_end(out);
}

/* The table's name may select a version. */
static int find_schema(const struct op_call *call, struct time_lookup *times,
                       const struct schema **schema, struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    struct read_bound bound = {.at = READ_LATEST};
    const struct database *database;
    version_t version;
    char name[NAME_BYTES];

    memcpy(name, call->table, sizeof name);
    read_bound_take_suffix(name, &bound);
    if (bound.at == READ_TIME) /* an idle cluster has not closed recent times */
        bound.value = MIN(bound.value, state->timestamp_us);
    int err = op_find_db(call, &database, msg);
    if (err != 0)
        return err;
    const struct table *table = catalog_table(database, name);
    if (table == NULL)
        return op_fail_unknown_table(call, name, msg);
    err = table_resolve_bound(state, times, table, bound, &version, msg);
    if (err == 0)
        *schema = bound.at == READ_LATEST ? &table->schema : table_schema_at(table, version);
    return err;
}

int op_schema(struct op_call *call, struct tg_errmsg *msg)
{
    struct time_lookup times = op_times(call);
    struct buf json = BUF_INIT;
    struct json_writer writer, *out = &writer;
    const struct schema *schema = NULL;
    int err = find_schema(call, &times, &schema, msg);

    if (times.missed != NULL)
        return op_await_times(call, &times);
    if (err != 0)
        return err;
    json_writer_init(out, &json, 0);
    json_writer_object(out);
    json_member_uint(out, "status", 200);
    json_member_str(out, "keysType",
                    schema->key_model == KEY_UNIQUE      ? "UNIQUE_KEYS"
                    : schema->key_model == KEY_AGGREGATE ? "AGG_KEYS"
                                                         : "DUP_KEYS");
    json_member_array(out, "properties");
    for (uint32_t i = 0; i < schema_visible_count(schema); i++)
        print_column(schema, &schema->columns[schema_declared(schema, i)], out);
    json_writer_array_end(out);
    json_writer_object_end(out);
    op_respond(call, &json);
    return 0;
}

int op_print_count(const struct op_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    const struct table *table;
    int err = op_find_table(call, &table, msg);

    if (err != 0)
        return err;
    json_writer_object(out);
    json_member_uint(out, "status", 200);
    json_member_uint(out, "size", table->row_estimate);
    json_writer_object_end(out);
    return 0;
}
