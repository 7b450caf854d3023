/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the result of a SELECT for the session's client; see enum sql_encoding. */
#ifndef TG_SQL_SELECT_RESULT_ENCODER_H
#define TG_SQL_SELECT_RESULT_ENCODER_H

#include "sql/select/query.h"

enum { RESULT_CHUNK_BYTES = 256 * 1024, RESULT_BUFFER_BYTES_MAX = 24 * 1024 * 1024 };

/* The caller sets the first three members and zeroes the rest. */
struct result_encoder {
    struct sql_context *ctx;
    /* Must empty `rows`, which has reached RESULT_CHUNK_BYTES. If NULL, the whole result is kept. */
    void (*flush)(void *data);
    void *data;
    uint32_t column_count;
    struct sql_column *columns;
    struct buf rows;
};

struct sql_output result_encoder_output(struct result_encoder *encoder);
void result_encoder_close(struct result_encoder *encoder);

/* The enum mysql_form of a column of a table. */
uint8_t mysql_form_of(const struct schema_column *column);

#endif
