/* SPDX-License-Identifier: Apache-2.0 */
/* The link below the product's archive store, and the checks above it. */
#include "tests/sim/sim_archive_table.h"

#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/check.h"
#include "tests/sim/sim_participant.h"

/* Short, so that the archive recovers within a run, and puts take effect after they have failed. */
enum { TIMEOUT_MS = 1000 };

/* ---- archive_link ---- */

/* A request or a posted call. It lives until its event. */
struct sim_archive_call {
    struct sim_archive_table *table; /* NULL once it has completed */
    rpc_done *done;
    void *data;
    struct sim_archive_call *prev, *next;
};

static struct sim_archive_table *table_of(struct archive_link *link)
{
    return (void *)((char *)link - offsetof(struct sim_archive_table, link));
}

static struct sim_archive_call *begin_call(struct sim_archive_table *table, rpc_done *done,
                                           void *data)
{
    struct sim_archive_call *call = tg_must_malloc(sizeof *call);

    *call = (struct sim_archive_call){.table = table, .done = done, .data = data};
    DL_APPEND(table->calls, call);
    return call;
}

static void complete(struct sim_archive_call *call, const struct rpc_reply *reply)
{
    DL_DELETE(call->table->calls, call);
    call->table = NULL;
    call->done(call->data, reply);
}

static void on_response(void *data, int err, struct slice header, struct slice payload)
{
    struct sim_archive_call *call = data;
    const struct sim_archive_table *table = call->table;

    if (table != NULL) {
        table->net->result->archive_failed_loads += err == TG_UNKNOWN_OUTCOME;
        complete(call, &(struct rpc_reply){err, header, payload, "", NULL});
        table->turn(table->data);
    }
    free(call);
}

static bool send_request(struct archive_link *link, const struct archive_request *request,
                         rpc_done *done, void *data, struct tg_errmsg *msg)
{
    struct sim_archive_table *table = table_of(link);
    struct buf header = BUF_INIT, payload = BUF_INIT;

    (void)msg;
    buf_append(&header, request->header.data, request->header.len);
    buf_append(&payload, request->payload.data, request->payload.len);
    if (table->net->options->failing_archive && request->to.id == 1 && payload.len > 0)
        payload.len--;
    sim_rpc_call(table->net, table->node, &table->participants[request->to.id - 1], request->type,
                 &header, &payload, MIN(request->timeout_ms, TIMEOUT_MS) * 1000, on_response,
                 begin_call(table, done, data));
    return true;
}

static void run_posted(void *data, const struct rpc_reply *reply)
{
    struct loop_call *posted = data;

    (void)reply;
    posted->run(posted);
}

static void on_posted(void *data)
{
    on_response(data, 0, slice_of(NULL, 0), slice_of(NULL, 0));
}

static void post(struct archive_link *link, struct loop_call *posted)
{
    struct sim_archive_table *table = table_of(link);

    sim_world_after(&table->net->world, 0, on_posted, begin_call(table, run_posted, posted), free);
}

static void cancel(struct archive_link *link)
{
    const struct sim_archive_table *table = table_of(link);

    while (table->calls != NULL)
        complete(table->calls, &(struct rpc_reply){.err = TG_CANCELED, .message = ""});
}

/* ---- archive_store ---- */

struct observed {
    struct sim_archive_table *table;
    struct buf rows; /* of a put, or those that the model has for a read */
    uint32_t limit;  /* of a read */
    archive_done *done;
    void *data;
};

static struct observed *observe(struct archive_store *store, archive_done *done, void *data)
{
    struct observed *op = tg_must_malloc(sizeof *op);

    *op = (struct observed){.table = (struct sim_archive_table *)store, .done = done, .data = data};
    return op;
}

static void pass_on(struct observed *op, int err, const char *error, struct slice rows)
{
    op->done(op->data, err, error, rows);
    buf_close(&op->rows);
    free(op);
}

static void keep_rows(void *data, int err, const char *error, struct slice rows)
{
    (void)error;
    TG_CHECK(err == 0);
    buf_append(data, rows.data, rows.len);
}

static void on_put(void *data, int err, const char *error, struct slice rows)
{
    struct observed *op = data;
    struct memory_archive *model = op->table->model;

    if (err == 0) {
        model->store.ops->put(&model->store, buf_slice(&op->rows), keep_rows, &op->rows);
        memory_archive_run(model, 0);
    }
    pass_on(op, err, error, rows);
}

static void put(struct archive_store *store, struct slice rows, archive_done *done, void *data)
{
    struct observed *op = observe(store, done, data);

    buf_append(&op->rows, rows.data, rows.len);
    op->table->product->ops->put(op->table->product, rows, on_put, op);
}

static void on_removed(void *data, int err, const char *error, struct slice rows)
{
    struct observed *op = data;

    op->table->net->result->archive_table_deletions += err == 0;
    pass_on(op, err, error, rows);
}

/* A deletion may take effect at any time from now on, whatever its result. */
static void remove_rows(struct archive_store *store, struct slice rows, archive_done *done,
                        void *data)
{
    struct observed *op = observe(store, done, data);
    struct memory_archive *model = op->table->model;

    model->store.ops->remove(&model->store, rows, keep_rows, &op->rows);
    memory_archive_run(model, 0);
    op->table->product->ops->remove(op->table->product, rows, on_removed, op);
}

static bool may_be_deleted(const struct observed *op, struct slice key)
{
    struct memory_archive view = *op->table->model;
    struct buf after = BUF_INIT, rows = BUF_INIT;

    buf_append(&after, key.data, key.len);
    buf_append_u8(&after, 0);
    view.view = MEMORY_NEVER_DELETED_ROWS;
    view.store.ops->range(&view.store, key, buf_slice(&after), 1, keep_rows, &rows);
    memory_archive_run(&view, 0);
    const bool is_missing = rows.len == 0;
    buf_close(&after);
    buf_close(&rows);
    return is_missing;
}

/* The table may have more rows, from puts that failed or have only just succeeded. */
static bool has_expected(const struct observed *op, struct slice rows)
{
    struct cursor expected, got;
    struct slice wanted, key, value;
    uint32_t count = 0;

    cursor_init(&expected, op->rows.data, op->rows.len);
    cursor_init(&got, rows.data, rows.len);
    while (archive_row_read(&expected, &wanted, &value)) {
        if (op->table->model->deleted_rows > 0 && may_be_deleted(op, wanted))
            continue;
        do {
            if (!archive_row_read(&got, &key, &value))
                return count == op->limit;
            count++;
        } while (slice_compare(key, wanted) < 0);
        if (!slice_equal(key, wanted))
            return false;
    }
    return true;
}

static void on_range(void *data, int err, const char *error, struct slice rows)
{
    struct observed *op = data;
    struct sim_net *net = op->table->net;

    net->result->archive_table_reads += err == 0 && op->rows.len > 0;
    if (err == 0 && !has_expected(op, rows))
        sim_net_fail(net, "a read of the archive table lacks a row whose put had succeeded");
    pass_on(op, err, error, rows);
}

static void range(struct archive_store *store, struct slice from, struct slice to, uint32_t limit,
                  archive_done *done, void *data)
{
    struct observed *op = observe(store, done, data);
    struct memory_archive *model = op->table->model;

    op->limit = limit;
    model->store.ops->range(&model->store, from, to, limit, keep_rows, &op->rows);
    memory_archive_run(model, 0);
    op->table->product->ops->range(op->table->product, from, to, limit, on_range, op);
}

void sim_archive_table_open(struct sim_archive_table *table, struct clock *clock,
                            struct consensus *consensus, const struct health *health)
{
    static const struct archive_store_ops ops = {.put = put, .range = range, .remove = remove_rows};

    table->store.ops = &ops;
    table->link = (struct archive_link){send_request, post, cancel};
    table->product = rpc_archive_open(&table->link, clock, consensus, health);
}

void sim_archive_table_shutdown(struct sim_archive_table *table)
{
    rpc_archive_shutdown(table->product);
}

void sim_archive_table_close(struct sim_archive_table *table)
{
    cancel(&table->link); /* operations that began after the shutdown */
    rpc_archive_close(table->product);
}
