/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the response of /api/_transactions into a result set, which is printed like that of a statement. */
#include "client/cli/txn_list.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/cli/table_print.h"
#include "common/base/check.h"

struct entry {
    uint64_t id;
    const struct json_value *txn;
};

static int compare_entries(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;

    return (x->id > y->id) - (x->id < y->id);
}

static void write_row(const struct entry *entry, struct json_writer *out)
{
    struct buf tables = BUF_INIT;

    JSON_FOR_EACH (table, json_value_get(entry->txn, "tables")) {
        const struct slice name = json_value_text(table);

        buf_append_str(&tables, tables.len > 0 ? "," : "");
        buf_append(&tables, name.data, name.len);
    }
    TG_CHECK_MEMORY(buf_cstr(&tables) != NULL);
    json_writer_array(out);
    json_writer_uint(out, entry->id);
    json_writer_slice(out, member_text(entry->txn, "label"));
    json_writer_slice(out, member_text(entry->txn, "db"));
    json_writer_slice(out, buf_slice(&tables));
    json_writer_slice(out, member_text(entry->txn, "user"));
    json_writer_slice(out, member_text(entry->txn, "state"));
    json_writer_uint(out, client_json_uint(entry->txn, "state_ms") / 1000);
    json_writer_uint(out, client_json_uint(entry->txn, "rows"));
    json_writer_array_end(out);
    buf_close(&tables);
}

static void write_result(const struct json_value *transactions, const char *db, struct buf *text)
{
    static const char *const columns[] = {"Id",   "Label", "DbName",         "Tables",
                                          "User", "State", "SecondsInState", "Rows"};
    struct entry *entries = tg_must_calloc(json_value_count(transactions) + 1, sizeof *entries);
    struct json_writer out;
    size_t count = 0;

    JSON_FOR_EACH (txn, transactions)
        if (db[0] == '\0' || slice_equal_str(member_text(txn, "db"), db))
            entries[count++] = (struct entry){client_json_uint(txn, "txn"), txn};
    qsort(entries, count, sizeof *entries, compare_entries);
    json_writer_init(&out, text, 0);
    json_writer_object(&out);
    json_member_array(&out, "meta");
    for (size_t i = 0; i < sizeof columns / sizeof columns[0]; i++) {
        json_writer_object(&out);
        json_member_str(&out, "name", columns[i]);
        json_writer_object_end(&out);
    }
    json_writer_array_end(&out);
    json_member_array(&out, "data");
    for (size_t i = 0; i < count; i++)
        write_row(&entries[i], &out);
    json_writer_array_end(&out);
    json_writer_object_end(&out);
    TG_CHECK_MEMORY(text->err == 0);
    free(entries);
}

static int print_list(const struct json_value *data, const char *db, bool as_json,
                      struct tg_errmsg *msg)
{
    const uint64_t left_off = client_json_uint(data, "transactions_left_off");
    struct buf text = BUF_INIT;
    struct json_doc *doc = NULL;

    write_result(json_value_get(data, "transactions"), db, &text);
    int err = json_doc_parse(text.data, text.len, NULL, &doc, msg);
    if (err == 0 && as_json)
        err = cli_print_json(json_doc_root(doc), msg);
    else if (err == 0)
        table_print(json_doc_root(doc), stdout);
    fflush(stdout);
    if (left_off > 0)
        fprintf(stderr,
                "warning: the list is incomplete: the cluster has %" PRIu64
                " more transactions; use SHOW TRANSACTION to find one by its label\n",
                left_off);
    json_doc_close(doc);
    buf_close(&text);
    return err;
}

int txn_list_print(const struct cli_connect *connect, bool as_json)
{
    struct tg_errmsg msg = {0};
    const struct json_value *data;
    struct client *client;
    const int rc = cli_connect(connect, &client);

    if (rc != CLI_OK)
        return rc;
    /* A misspelled database must not look like one without transactions. */
    int err =
        connect->db[0] != '\0' ? client_sql(client, connect->db, "SHOW TABLES", &data, &msg) : 0;
    if (err == 0)
        err = client_call(client, "GET", "/api/_transactions", &data, &msg);
    if (err == 0)
        err = print_list(data, connect->db, as_json, &msg);
    client_close(client);
    return err == 0 ? CLI_OK : cli_failed(&msg);
}
