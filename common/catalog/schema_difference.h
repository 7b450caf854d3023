/* SPDX-License-Identifier: Apache-2.0 */
/* Says in words how the columns of two schemas of one table differ. Pure. */
#ifndef TG_COMMON_CATALOG_SCHEMA_DIFFERENCE_H
#define TG_COMMON_CATALOG_SCHEMA_DIFFERENCE_H

#include "common/catalog/schema.h"

enum { SCHEMA_DIFFERENCE_BYTES = 400 };

/* Writes a text such as "dropped column a, renamed column b to c", which counts the changes that do not fit.
 * The timeline stores it, so another wording needs a named feature. */
void schema_difference_describe(const struct schema *old, const struct schema *new,
                                char text[SCHEMA_DIFFERENCE_BYTES]);

#endif
