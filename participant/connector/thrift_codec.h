/* SPDX-License-Identifier: Apache-2.0 */
/* The three calls of Doris's TDorisExternalService, in Thrift's strict binary protocol without
 * frames (thrift-binary-protocol.md in Apache Thrift). tests/integration/scan.thrift lists the
 * fields. Pure. */
#ifndef TG_PARTICIPANT_CONNECTOR_THRIFT_CODEC_H
#define TG_PARTICIPANT_CONNECTOR_THRIFT_CODEC_H

#include "common/proto/msg_sql.h"

enum { THRIFT_REQUEST_BYTES_MAX = 2 * 1024 * 1024, THRIFT_NAME_BYTES = 64 };

enum thrift_method { THRIFT_UNKNOWN, THRIFT_OPEN_SCANNER, THRIFT_GET_NEXT, THRIFT_CLOSE_SCANNER };

/* What a response repeats. */
struct thrift_call {
    enum thrift_method method;
    char name[THRIFT_NAME_BYTES];
    uint32_t sequence;
};

/* The slices point into the input. Absent fields are zero. */
struct thrift_request {
    struct thrift_call call;
    /* open_scanner */
    struct slice tablets; /* u64be each */
    struct slice plan, user, password;
    int32_t batch_rows;
    int64_t limit;
    /* get_next and close_scanner */
    struct slice context;
    uint64_t offset; /* rows that the client has received */
};

/* Decodes the first request of the input and sets *used to its length. Returns 0, TG_INCOMPLETE,
 * TG_TOO_LARGE or TG_INVALID. The time is bounded whatever the length, so the caller may simply
 * try again whenever more input arrives. */
int thrift_read_request(struct slice input, struct thrift_request *request, size_t *used);

struct thrift_response {
    const char *error; /* NULL for success */
    /* open_scanner */
    const char *context;
    const struct sql_column *columns;
    uint32_t column_count;
    /* get_next: an Arrow IPC stream, or nothing at the end. Connectors ignore rows sent with the end. */
    struct slice rows;
};

/* Appends the response, or an exception if the method is unknown. */
void thrift_write_response(const struct thrift_call *call, const struct thrift_response *response,
                           struct buf *out);

#endif
