/* SPDX-License-Identifier: Apache-2.0 */
/* Pins the latest version on the loop, and reads it on the load's worker. */
#include "participant/sql/key_scan.h"

#include <stdio.h>
#include <string.h>

struct pin {
    const struct sql_resources *node;
    struct read_request request;
    struct read_sink sink;
    struct read_snapshot snapshot;
    struct tg_errmsg *msg;
    struct completion done;
};

static void on_pinned(void *data, int err, const char *message, struct buf *rest)
{
    struct pin *pin = data;

    (void)rest;
    if (err != 0)
        tg_fail(pin->msg, err, "%s", message);
    completion_signal(&pin->done, err);
}

static void start_pin(struct loop_call *call)
{
    struct pin *pin = call->data;

    read_pin_snapshot(pin->node->reads, &pin->request, &pin->sink, &pin->snapshot, on_pinned);
}

static int on_rows(void *values, const struct vector *columns, uint32_t rows)
{
    int err = 0;

    for (uint32_t row = 0; err == 0 && row < rows; row++) {
        int64_t value;

        memcpy(&value, vector_fixed(&columns[0], row), sizeof value);
        err = auto_values_supply(values, value);
    }
    return err;
}

static int read_keys(struct pin *pin, const struct key_scan *scan)
{
    const struct msg_read_point_reply *point = &pin->snapshot.point;

    if (point->table != scan->id)
        return tg_fail(pin->msg, TG_CONFLICT, "the table was replaced");
    const uint32_t position =
        (uint32_t)(schema_auto_column(&point->schema) - point->schema.columns);
    /* Expired rows and tombstones have keys too. */
    const struct read_request request = {.kind = READ_SCAN,
                                         .position_count = 1,
                                         .positions = &position,
                                         .for_backup = true,
                                         .format = RESULT_CSV};
    const struct read_sink sink = {.rows = on_rows, .stop = scan->stop, .data = scan->values};
    struct buf no_text = BUF_INIT;
    int err = read_output_run(&pin->node->reader, &request, point, &sink, &no_text, NULL, pin->msg);

    buf_close(&no_text);
    return err;
}

int key_scan_run(void *resources, const struct key_scan *scan, struct tg_errmsg *msg)
{
    struct pin pin = {.node = resources,
                      .request.kind = READ_SCAN,
                      .sink = {.stop = scan->stop, .data = &pin},
                      .msg = msg,
                      .done = COMPLETION_INIT};
    struct loop_call call = {.run = start_pin, .data = &pin};

    snprintf(pin.request.db, sizeof pin.request.db, "%s", scan->db);
    snprintf(pin.request.table, sizeof pin.request.table, "%s", scan->table);
    loop_post(pin.node->loop, &call);
    int err = completion_wait(&pin.done);
    if (err == 0)
        err = read_keys(&pin, scan);
    read_snapshot_close(&pin.snapshot);
    return err;
}
