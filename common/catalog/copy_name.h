/* SPDX-License-Identifier: Apache-2.0 */
/* The name TABLE_copy_NUMBER, under which a table is rebuilt before it replaces the original. An
 * export that excludes the original also excludes such a copy. */
#ifndef TG_COMMON_CATALOG_COPY_NAME_H
#define TG_COMMON_CATALOG_COPY_NAME_H

#include <stdbool.h>
#include <stdint.h>

#include "common/types/ids.h"

/* The word "table" stands for an original whose name is too long. */
void copy_name_print(const char *original, uint32_t number, char name[NAME_BYTES]);
/* Returns whether the name is that of a copy. If so, sets `original`, to "" if that is unknown. */
bool copy_name_parse(const char *name, char original[NAME_BYTES]);

#endif
