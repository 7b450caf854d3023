/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a plan on some of its tablets and yields the rows as Arrow IPC streams. */
#ifndef TG_PARTICIPANT_CONNECTOR_SCAN_WORK_H
#define TG_PARTICIPANT_CONNECTOR_SCAN_WORK_H

#include "participant/connector/query_plan.h"
#include "participant/connector/thrift_codec.h"

/* A scan yields its columns, then batches of at least one row, and last its result. */
struct scan_output {
    const struct sql_column *columns;
    uint32_t column_count;
    struct buf stream; /* the taker may exchange it for another buffer */
    uint32_t rows;
    bool is_last;
    const char *error;                 /* of the last; NULL if all rows were read */
    const struct access_entry *access; /* with the table, and the cause of the error */
};

/* As sql_cursor_ops.take. */
typedef bool scan_take(void *data, struct scan_output *output);

/* Starts the scan of an open_scanner request, for an authenticated user. Copies `access`. Loop only. */
int scan_work_start(const struct connector_resources *node, const struct thrift_request *request,
                    const char *user, const struct access_entry *access, scan_take *take,
                    void *data, struct sql_cursor **cursor, struct tg_errmsg *msg);

#endif
