/* SPDX-License-Identifier: Apache-2.0 */
/* Fills a load's conversion_report. Private to row_converter.c. */
#ifndef TG_FORMATS_CONVERT_ROW_CHANGES_H
#define TG_FORMATS_CONVERT_ROW_CHANGES_H

#include "formats/convert/row_converter.h"

/* Notes that a row's value for the target `index` was changed. `bad` is the row's code in c->bad. */
void row_changes_note(struct row_converter *c, uint32_t row, uint32_t index, uint8_t bad);
/* Counts the changed values, unknown fields and expired rows of the batch. Returns 0 or TG_NOMEM. */
int row_changes_report(struct row_converter *c, const struct field_rows *rows);

#endif
