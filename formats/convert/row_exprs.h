/* SPDX-License-Identifier: Apache-2.0 */
/* Binds the expressions of a load to its fields and columns. Part of row_mapping_build. */
#ifndef TG_FORMATS_CONVERT_ROW_EXPRS_H
#define TG_FORMATS_CONVERT_ROW_EXPRS_H

#include "formats/convert/row_mapping.h"

/* Whether `columns` computes this column without reading any field. */
bool row_exprs_is_constant(const struct load_names *columns, const char *name);
/* Call once the fields are linked. A computed column loses its link. Does nothing for a load
 * without expressions. Fails as expr_program_error. */
int row_exprs_bind(const struct schema *schema, const struct load_options *options, uint64_t now_us,
                   struct row_mapping *mapping, struct tg_errmsg *msg);

#endif
