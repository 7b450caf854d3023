/* SPDX-License-Identifier: Apache-2.0 */
/* Determines how to load an input: its compression, format, dialect and fields. */
#ifndef TG_CLIENT_IMPORT_DETECT_H
#define TG_CLIENT_IMPORT_DETECT_H

#include "client/import/survey.h"

/* Appends the Stream Load headers for `source`, and a description such as "gz, JSON array". Adds the
 * input's columns and types to an inferred table. `start` is its first 16 bytes, or all of it.
 * Errors: those of the source, TG_INVALID, TG_LIMIT, TG_TOO_LARGE, TG_UNSUPPORTED. */
int detect_input(const struct survey_options *options, struct slice start,
                 struct load_source *source, struct column_list *table, struct buf *headers,
                 struct buf *description, struct tg_errmsg *msg);

#endif
