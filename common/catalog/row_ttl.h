/* SPDX-License-Identifier: Apache-2.0 */
/* Row TTL (docs/guide/retention.md#row-ttl). It is part of the schema, so each version keeps its own. */
#ifndef TG_COMMON_CATALOG_ROW_TTL_H
#define TG_COMMON_CATALOG_ROW_TTL_H

#include "common/catalog/schema.h"
#include "common/codec/record.h"

#define ROW_TTL_PREFIX "row_ttl."
/* The property for a table's zone, which is stored with its TTL, and the former name of that property. */
#define TABLE_ZONE_PROPERTY "time_zone"
#define TABLE_ZONE_ALIAS    ROW_TTL_PREFIX "time_zone"
/* Stands for the time of a read when the cluster's clock was wrong. */
#define ROW_TTL_TIME_UNKNOWN UINT64_MAX

/* The properties that a statement gives. */
#define ROW_TTL_CHANGE_FIELDS(F)                       \
    F(CHARS(NAME_BYTES), column) /* "" if not given */ \
    F(BOOL, has_seconds)                               \
    F(UINT(uint32_t), seconds) /* 0 removes the TTL */ \
    F(BOOL, has_offset)                                \
    F(INT(int32_t), offset)                            \
    F(SINCE(2, CHARS(NAME_BYTES)), zone) /* a tz name, instead of the offset */
RECORD_DECLARE(row_ttl_change, ROW_TTL_CHANGE_FIELDS);

/* Whether the name starts with ROW_TTL_PREFIX or is TABLE_ZONE_PROPERTY, in any case. */
bool row_ttl_is_property(const char *name);
/* row_ttl_is_property must hold for `name`. May read a time zone. Returns 0 or TG_INVALID. */
int row_ttl_parse(struct row_ttl_change *change, const char *name, const char *value,
                  struct tg_errmsg *msg);
bool row_ttl_is_given(const struct row_ttl_change *change);
bool row_ttl_gives_zone(const struct row_ttl_change *change);
bool row_ttl_gives_only_zone(const struct row_ttl_change *change);
/* Applies the change, which may be empty, and checks the TTL against the columns. Returns 0 or
 * TG_INVALID. Pure. */
int row_ttl_apply(const struct row_ttl_change *change, struct schema *schema,
                  struct tg_errmsg *msg);

/* Completes row_ttl_apply: records the zone that the change gives, or else
 * `zone`, which is the table's before the change. Pure. */
void row_ttl_record_zone(const struct row_ttl_change *change, const char *zone,
                         struct row_ttl *ttl);
/* The zone of the TTL, even of one that was removed; "" if there never was one. */
void row_ttl_zone(const struct row_ttl *ttl, char zone[NAME_BYTES]);

/* Whether the sequence column has DEFAULT CURRENT_TIMESTAMP. In a zone further west, new rows would lose
 * to older ones, so such a table records its zone as if it had had a TTL. */
bool row_ttl_sequence_defaults_to_now(const struct schema *schema);

/* NULL if there is no TTL. */
const struct schema_column *row_ttl_column(const struct schema *schema);
/* Prints the latest value of the column that has expired at a Unix time; NULL never expires. The text
 * is empty if that is outside the calendar, and nothing has expired. There must be a TTL. Fails like
 * time_zone_open_recorded(), or with TG_REFUSED for ROW_TTL_TIME_UNKNOWN. */
int row_ttl_bound(const struct schema *schema, uint64_t time_us, char text[TYPE_TEXT_MAX],
                  struct tg_errmsg *msg);

#endif
