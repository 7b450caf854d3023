/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes untrusted Arrow IPC streams, one message at a time. Streams may follow each other, as they
 * do in the loads of the Flink and Spark connectors. One thread at a time. The only I/O is
 * reading the file of a writer's time zone.
 *
 * nanoarrow 0.6 cannot do this: its decoder refuses dictionaries and string views, which pandas and
 * Polars send by default, and does not check the offsets of buffers for overflow. */
#ifndef TG_FORMATS_ARROW_ARROW_READER_H
#define TG_FORMATS_ARROW_ARROW_READER_H

#include "formats/arrow/arrow_metadata.h"

enum {
    ARROW_METADATA_BYTES_MAX = 4 * 1024 * 1024,
    ARROW_BODY_BYTES_MAX = 256 * 1024 * 1024,
    ARROW_DICTIONARY_BYTES_MAX = 64 * 1024 * 1024, /* of all fields, as text */
    ARROW_FIELDS_MAX = 8192,                       /* including nested ones */
    ARROW_DEPTH_MAX = 32
};

/* Starts as all zero. Read-only for the caller, except assumed_zone. */
struct arrow_reader {
    const char *assumed_zone;   /* see arrow_metadata_read */
    struct arrow_field *fields; /* the columns, each followed by its descendants */
    uint32_t field_count;
    uint32_t field_capacity;
    uint64_t rows;     /* of the last message; 0 unless it was a record batch */
    bool in_stream;    /* between a schema and its end marker */
    struct buf schema; /* holds the names */
    size_t dictionary_bytes;
    /* The ranges of a pandas index become the last columns. The values of a range are right only
     * if it has stream_rows rows at the end of the stream. */
    struct arrow_metadata metadata;
    uint64_t stream_rows;
};

void arrow_reader_close(struct arrow_reader *reader);
size_t arrow_reader_memory(const struct arrow_reader *reader);

/* Decodes the message at the start of `input` and sets *used to its size. The fields of a batch point
 * into `input`. Returns TG_INCOMPLETE if it needs more bytes. After TG_CORRUPT, TG_UNSUPPORTED or
 * TG_TOO_LARGE, which set `msg`, and after TG_NOMEM, the reader can only be closed. */
int arrow_reader_next(struct arrow_reader *reader, struct slice input, size_t *used,
                      struct tg_errmsg *msg);
/* For a column that is to be loaded. Returns 0, or TG_UNSUPPORTED; see arrow_field.unsupported. */
int arrow_reader_check_column(const struct arrow_field *column, struct tg_errmsg *msg);

#endif
