/* SPDX-License-Identifier: Apache-2.0 */
/* The location of an export job (docs/guide/export.md). Pure. */
#ifndef TG_COMMON_SOURCE_EXPORT_LOCATION_H
#define TG_COMMON_SOURCE_EXPORT_LOCATION_H

#include "common/catalog/job.h"

/* Writes the one spelling that all forms of a location have: s3://bucket/prefix or file:///path, without a
 * final slash. Returns 0 or TG_INVALID, with a message that does not quote the text. */
int export_location_parse(const char *text, char url[EXPORT_LOCATION_BYTES], struct tg_errmsg *msg);
/* Returns `url`, set to a folder within the location, or for "" to the location itself. */
const char *export_location_join(const char *location, const char *folder,
                                 char url[EXPORT_LOCATION_BYTES]);

#endif
