/* SPDX-License-Identifier: Apache-2.0 */
/* Separates a streamed response from the error that may follow its rows. The server puts a mark of the
 * client's choice between them (http_exchange_respond_error). It is random, so that no row has it. Pure. */
#ifndef TG_CLIENT_ERROR_MARK_H
#define TG_CLIENT_ERROR_MARK_H

#include "common/base/buf.h"
#include "common/base/random.h"

enum { ERROR_MARK_BYTES = 16 };

struct error_mark {
    uint8_t bytes[ERROR_MARK_BYTES]; /* the first occurs only once */
    size_t matched; /* how many of them the input so far ends with; reset it for each response */
};

/* The parts of a piece of input, in order. Any may be empty. */
struct marked_input {
    struct slice held; /* earlier input that began like the mark, but is part of the rows */
    struct slice rows;
    struct slice error;
};

void error_mark_init(struct error_mark *mark, struct random_source *random);
struct marked_input error_mark_split(struct error_mark *mark, struct slice input);
bool error_mark_is_found(const struct error_mark *mark);
/* The rows that are still held when the input has ended. */
struct slice error_mark_rest(const struct error_mark *mark);

#endif
