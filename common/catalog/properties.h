/* SPDX-License-Identifier: Apache-2.0 */
/* A short list of named strings. Names are in lower case and unique. */
#ifndef TG_COMMON_CATALOG_PROPERTIES_H
#define TG_COMMON_CATALOG_PROPERTIES_H

#include "common/codec/record.h"
#include "common/types/ids.h"

enum { PROPERTIES_MAX = 64, PROPERTY_BYTES_MAX = 64 * 1024 };

#define NAMED_TEXT_FIELDS(F)   \
    F(CHARS(NAME_BYTES), name) \
    F(TEXT(PROPERTY_BYTES_MAX), value) /* never NULL */
RECORD_DECLARE(named_text, NAMED_TEXT_FIELDS);

#define PROPERTIES_FIELDS(F) F(LIST(RECORD(named_text), count, PROPERTIES_MAX), list)
RECORD_DECLARE(properties, PROPERTIES_FIELDS);

/* NULL if absent. */
const char *properties_get(const struct properties *properties, const char *name);
/* Adds or replaces a property, copying both strings. Returns false if a
 * limit is exceeded, and terminates the process if out of memory. */
bool properties_set(struct properties *properties, const char *name, const char *value);
void properties_remove(struct properties *properties, const char *name);

#endif
