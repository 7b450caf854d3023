/* SPDX-License-Identifier: Apache-2.0 */
/* Interprets the untrusted metadata with which pandas, Spark and Hive change what values mean.
 *
 * tidegate-parquet copies those keys from a footer, and adds "tidegate.int96" with a character for
 * each leaf field: 't' for INT96, 'z' for INT96 that had a time zone in Arrow, and '-' otherwise. */
#ifndef TG_FORMATS_ARROW_ARROW_METADATA_H
#define TG_FORMATS_ARROW_ARROW_METADATA_H

#include "common/types/time_zone.h"
#include "formats/arrow/arrow_field.h"
#include "formats/arrow/flatbuf.h"

enum { ARROW_RANGES_MAX = 32 };

/* A level of a pandas index that is data, but which no column stores. */
struct arrow_range {
    struct buf name;
    int64_t start, step;
    uint64_t rows;
};

/* Starts as all zero. Fields point into it. */
struct arrow_metadata {
    struct time_zone writer_zone;
    struct arrow_range ranges[ARROW_RANGES_MAX];
    uint32_t range_count;
};

/* Reads a Schema table and sets the types of its fields and is_row_number. `assumed_zone` is the name
 * of Spark's zone if that is not recorded, or NULL. Returns 0, TG_NOMEM, or with a message TG_CORRUPT
 * or TG_UNSUPPORTED. Close the metadata even after an error. */
int arrow_metadata_read(struct arrow_metadata *metadata, struct flat_table schema,
                        const char *assumed_zone, struct arrow_field *fields, uint32_t count,
                        struct tg_errmsg *msg);
void arrow_metadata_close(struct arrow_metadata *metadata);
/* The extension type of a Field table if its storage would be a wrong value, or NULL. */
const char *arrow_metadata_unsupported(struct flat_table field);
/* Whether a Field table has the extension type arrow.uuid. */
bool arrow_metadata_is_uuid(struct flat_table field);

#endif
