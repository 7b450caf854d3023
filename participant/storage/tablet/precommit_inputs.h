/* SPDX-License-Identifier: Apache-2.0 */
/* The rowsets of a precommitted transaction as inputs of a merge (rule 36: a precommitted transaction is
 * read whole or not at all).
 *
 * They take the number of the version after the one being read, which only orders them last. Another
 * transaction may commit as that version meanwhile, so they are identified by id and digest alone. Nothing
 * keeps them on disk for the read: an abort, a move or, after a commit, compaction may delete them. The
 * functions block. */
#ifndef TG_PARTICIPANT_STORAGE_TABLET_PRECOMMIT_INPUTS_H
#define TG_PARTICIPANT_STORAGE_TABLET_PRECOMMIT_INPUTS_H

#include "common/proto/msg_read.h"
#include "participant/storage/store/store.h"

/* Appends a struct merge_input for each rowset of request->precommit, and sets *is_bulk to whether they
 * would make a bulk version. Errors: TG_STALE (one is missing here, or has another digest), and those of
 * rowset_reader_open. */
int precommit_inputs_list(struct store *store, const struct msg_read_tablet *request,
                          struct buf *inputs, bool *is_bulk, struct tg_errmsg *msg);
/* Returns TG_STALE if one of the rowsets is gone, so that a failed read is no sign of corruption. Otherwise
 * returns 0 and leaves `msg` alone. */
int precommit_inputs_check(struct store *store, const struct msg_read_tablet *request,
                           struct tg_errmsg *msg);

#endif
