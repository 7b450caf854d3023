/* SPDX-License-Identifier: Apache-2.0 */
/* Participants have no catalog, but a block names the ids and types of its columns. */
#ifndef TG_PARTICIPANT_ROWSET_INPUT_SCHEMA_H
#define TG_PARTICIPANT_ROWSET_INPUT_SCHEMA_H

#include "participant/rowset/merge_cursor.h"

/* Fills a zeroed schema from an intact block of the last input that has one. It has no columns if the inputs
 * have no rows. The caller closes it, also after an error. Blocks on I/O. */
int input_schema(struct store *store, tablet_id tablet, const struct merge_input *inputs,
                 uint32_t count, struct schema *schema, struct tg_errmsg *msg);

#endif
