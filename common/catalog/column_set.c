/* SPDX-License-Identifier: Apache-2.0 */
/* The encoding and the union of column sets. */
#include "common/catalog/column_set.h"

#include "common/types/type_widen.h"

static bool validate_column(void *record)
{
    const struct schema_column *column = record;

    return type_validate(column->type, NULL) == 0 && schema_initial_fits(column);
}

#define COLUMN_FIELDS(F)                          \
    F(RANGE(uint32_t, 1, COLUMN_IDS_MAX - 1), id) \
    F(UINT(uint8_t), type.kind)                   \
    F(UINT(uint8_t), type.precision)              \
    F(UINT(uint8_t), type.scale)                  \
    F(UINT(uint32_t), type.length)                \
    F(UINT(uint32_t), typed_by)                   \
    F(BOOL, has_initial)                          \
    F(BUF(SCHEMA_INITIAL_MAX), initial)
static RECORD_DEFINE_AS(column_record, struct schema_column, COLUMN_FIELDS,
                        .validate = validate_column);

#define SET_FIELDS(F) \
    F(LIST(INLINE_AS(schema_column, column_record), column_count, COLUMNS_MAX), columns)
static RECORD_DEFINE_AS(set_record, struct schema, SET_FIELDS, );

void column_set_encode(const struct schema *set, struct buf *out)
{
    record_encode_checked(set_record, set, out);
}

/* A flag in typed_by, since the encoding of a column cannot be extended. */
#define TYPED_AS_SUMS (UINT32_C(1) << 31)

static uint32_t typed_by(const struct schema_column *column)
{
    return column->typed_by & ~TYPED_AS_SUMS;
}

bool column_set_holds_sums(const struct schema_column *column)
{
    return (column->typed_by & TYPED_AS_SUMS) != 0;
}

int column_set_hold_sums(struct schema_column *column)
{
    column->typed_by |= TYPED_AS_SUMS;
    return schema_widen_column(column, type_of_sum(column->type));
}

int column_set_add(struct schema *set, const struct schema_column *column,
                   const struct retention *retention)
{
    int at = schema_find_id(set, column->id), err = 0;

    if (!retention_keeps_column(retention, column->id))
        return 0;
    if (at < 0)
        return set->column_count == COLUMNS_MAX ? TG_LIMIT : schema_append_column(set, column);
    const bool holds_sums =
        column_set_holds_sums(column) || column_set_holds_sums(&set->columns[at]);
    if (typed_by(&set->columns[at]) < typed_by(column) &&
        (err = schema_append_column(set, column)) == 0) {
        schema_remove_column(set, (uint32_t)at);
        schema_move_column(set, set->column_count - 1, (uint32_t)at);
    }
    return err == 0 && holds_sums ? column_set_hold_sums(&set->columns[at]) : err;
}

int column_set_merge(struct schema *set, struct slice encoded, const struct retention *retention)
{
    struct schema other;
    int err = record_decode(set_record, encoded, &other);

    for (uint32_t i = 0; i < other.column_count && err == 0; i++)
        err = column_set_add(set, &other.columns[i], retention);
    record_close(set_record, &other);
    return err;
}
