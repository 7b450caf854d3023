/* SPDX-License-Identifier: Apache-2.0 */
/* Turns one file of a load into batches of typed rows, a chunk at a time.
 *
 * If the end of a chunk's last row can be found without parsing it, a helper thread parses the
 * chunk while the next one is read. The batches, the counts and the error log are the same either
 * way.
 *
 * The caller repeats: chunk_parser_buffer, copy input, chunk_parser_filled; once the buffer is full
 * or the input ends, chunk_parser_parse. One thread at a time. */
#ifndef TG_PARTICIPANT_INGEST_CHUNK_PARSER_H
#define TG_PARTICIPANT_INGEST_CHUNK_PARSER_H

#include "common/base/thread_pool.h"
#include "formats/convert/row_converter.h"
#include "formats/text/load_source.h"

/* The pointers are borrowed. */
struct chunk_parser_options {
    const struct load_options *load;
    const struct load_file *file;
    const struct row_mapping *mapping;
    const struct schema *schema; /* from which `mapping` was built */
    uint64_t now_us;             /* when `mapping` was built */
    size_t chunk_bytes;          /* 0 for the format's default */
    uint64_t text_bytes_max;     /* see arrow_rows_open */
    struct row_tally *tally;
    const atomic_bool *stop; /* optional; interrupts the evaluation of expressions */
    /* Gets each batch in input order, on the caller's thread. An error ends the parse. */
    int (*consume)(void *ctx, const struct field_rows *rows, struct row_batch *batch);
    void *ctx;
    struct tg_errmsg *msg; /* set by those errors that need more than their code */
};

struct chunk_parser;

/* Returns 0, TG_NOMEM or TG_INVALID. Close the parser in either case. */
int chunk_parser_open(const struct chunk_parser_options *options, struct chunk_parser **parser);
/* Waits for the helpers and discards their batches. Accepts NULL. */
void chunk_parser_close(struct chunk_parser *parser);

/* Gets the free part of the buffer. Returns 0 or TG_NOMEM. */
int chunk_parser_buffer(struct chunk_parser *parser, uint8_t **at, size_t *len);
void chunk_parser_filled(struct chunk_parser *parser, size_t n);

/* Parses the complete rows in the buffer. With `helpers`, and unless the input is `final`, some
 * batches may be left to a later call. Returns the error of row_converter.h or of consume, after
 * which the parser can only be closed. */
int chunk_parser_parse(struct chunk_parser *parser, struct thread_pool *helpers, bool final);
/* Consumes the batches that chunk_parser_parse has left pending, and has that function's errors. */
int chunk_parser_drain(struct chunk_parser *parser);

/* Whether it has converted the last row of the file. Accepts NULL. */
bool chunk_parser_has_ended(const struct chunk_parser *parser);
/* Whether the parser has further buffers for helpers. Accepts NULL. */
bool chunk_parser_is_parallel(const struct chunk_parser *parser);
/* Estimates the further bytes that helpers need for the chunks that they have yet to parse. Accepts NULL. */
size_t chunk_parser_headroom(const struct chunk_parser *parser);
/* Frees the buffers that helpers have finished with. */
void chunk_parser_shrink(struct chunk_parser *parser);

#endif
