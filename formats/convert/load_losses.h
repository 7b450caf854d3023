/* SPDX-License-Identifier: Apache-2.0 */
/* What a load did not store as it was given, in order to tell whether a schema change that overtook the
 * load would have kept it (docs/guide/schema-change.md#loads-and-reads). In doubt, the answer is yes: the
 * load is then sent again, and has the new schema. Pure. */
#ifndef TG_FORMATS_CONVERT_LOAD_LOSSES_H
#define TG_FORMATS_CONVERT_LOAD_LOSSES_H

#include "common/catalog/schema.h"
#include "formats/convert/row_mapping.h"
#include "formats/text/field_rows.h"
#include "formats/text/load_options.h"

/* Starts zeroed. */
struct load_losses {
    bool changed[COLUMNS_MAX + 1]; /* per target: a value was truncated, rounded or set to NULL */
    struct name_set ignored;       /* fields that matched no column */
};

/* Notes what the conversion of a batch does not report: its ignored fields, and the rounding of FLOATs. */
void load_losses_add(struct load_losses *losses, const struct row_mapping *mapping,
                     const struct field_rows *rows);

/* Returns TG_ALTERED if a load that has the schema `used`, and filtered so many rows, lost something
 * that `current` could hold. Otherwise 0. */
int load_losses_check(const struct load_losses *losses, uint64_t filtered,
                      const struct load_options *options, const struct schema *used,
                      const struct schema *current, struct tg_errmsg *msg);

#endif
