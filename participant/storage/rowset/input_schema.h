/* SPDX-License-Identifier: Apache-2.0 */
/* Participants have no catalog, but a rowset describes its own columns. */
#ifndef TG_PARTICIPANT_STORAGE_ROWSET_INPUT_SCHEMA_H
#define TG_PARTICIPANT_STORAGE_ROWSET_INPUT_SCHEMA_H

#include "common/catalog/retention.h"
#include "participant/storage/rowset/merge_cursor.h"

/* Adds the inputs' columns to a column set (column_set.h), which starts out zeroed, and sets its key
 * model and compression. The caller closes it, also after an error. Blocks on I/O. */
int input_schema(struct store *store, tablet_id tablet, const struct merge_input *inputs,
                 uint32_t count, const struct retention *retention, struct schema *schema,
                 struct tg_errmsg *msg);

#endif
