/* SPDX-License-Identifier: Apache-2.0 */
/* Pins the latest version on the loop, and reads it on the load's worker. */
#include "participant/sql/key_scan.h"

#include <stdio.h>
#include <string.h>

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

static int read_keys(const struct sql_resources *node, const struct msg_read_point_reply *point,
                     const struct key_scan *scan, struct tg_errmsg *msg)
{
    if (point->table != scan->id)
        return tg_fail(msg, TG_CONFLICT, "the table was replaced");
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
    int err = read_output_run(&node->reader, &request, point, &sink, &no_text, NULL, msg);

    buf_close(&no_text);
    return err;
}

int key_scan_run(void *resources, const struct key_scan *scan, struct tg_errmsg *msg)
{
    const struct sql_resources *node = resources;
    const struct read_sink sink = {.stop = scan->stop};
    struct read_request request = {.kind = READ_SCAN};
    struct pinned_read pinned = {0};

    snprintf(request.db, sizeof request.db, "%s", scan->db);
    snprintf(request.table, sizeof request.table, "%s", scan->table);
    int err = read_pin_snapshot(node->reads, &request, &sink, &pinned, msg);
    if (err == 0)
        err = read_keys(node, &pinned.point, scan, msg);
    pinned_read_close(&pinned);
    return err;
}
