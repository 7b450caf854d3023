/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the result of a SELECT in any enum sql_encoding. It adds the formats of reads, Arrow and CSV, to those of
 * result_encoder.h. Errors go to the encoder's context. */
#ifndef TG_FORMATS_RESULT_SQL_RESULT_H
#define TG_FORMATS_RESULT_SQL_RESULT_H

#include "formats/result/arrow_result.h"
#include "formats/result/result_writer.h"
#include "sql/select/result_encoder.h"

/* The caller sets up `encoder`, takes the bytes from there, and zeroes the rest. */
struct sql_result {
    struct result_encoder encoder;
    struct result_column *columns;
    struct arrow_result arrow;
    struct result_writer csv;
};

struct sql_output sql_result_output(struct sql_result *result);
/* Completes the bytes after the query has ended, unless it has failed. */
void sql_result_finish(struct sql_result *result);
void sql_result_close(struct sql_result *result);

#endif
