/* SPDX-License-Identifier: Apache-2.0 */
/* The values of the header and the table property `exact` (docs/guide/loading.md#exact-loads). Pure. */
#ifndef TG_COMMON_CATALOG_EXACTNESS_H
#define TG_COMMON_CATALOG_EXACTNESS_H

#include <stdbool.h>
#include <stdint.h>

/* Stored. A higher value is stricter. */
enum exactness {
    EXACT_OFF,            /* values are converted as in Doris */
    EXACT_ALLOW_ROUNDING, /* only the fraction of a number or of a second may be rounded */
    EXACT_FULL            /* each value and field is stored as given, or the write fails */
};

#define EXACTNESS_CHOICES "true, false or allow_rounding"

/* Parses one of EXACTNESS_CHOICES, ignoring case. Returns false for any other text. */
bool exactness_parse(const char *text, uint8_t *exactness);
const char *exactness_name(enum exactness exactness);

#endif
