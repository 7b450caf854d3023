/* SPDX-License-Identifier: Apache-2.0 */
/* Brings a replica's stored summaries in line with its data and its table's indexes. Blocks. */
#ifndef TG_PARTICIPANT_STORAGE_INDEX_INDEX_BUILD_H
#define TG_PARTICIPANT_STORAGE_INDEX_INDEX_BUILD_H

#include "common/proto/msg_retention.h"
#include "participant/storage/tablet/tablet_set.h"

struct index_build {
    struct store *store;
    struct tablet_set *tablets;
    const atomic_bool *stop;
    atomic_uint_fast64_t written_blocks, written_bytes;
};

/* Summarizes the tablet's run parts and bulk rowsets, and deletes all other summaries. *layout
 * identifies the data of the last successful call, so that nothing is done until that changes. If it
 * is 0, as it must be for a new plan, existing summaries are verified too. Errors: TG_CANCELED and
 * those of reading and writing; what was written stays valid. */
int index_build_tablet(struct index_build *build, tablet_id tablet, const struct index_plan *plan,
                       uint64_t *layout, struct tg_errmsg *msg);
/* Deletes the summaries of tablets that no longer exist. */
int index_build_sweep(struct index_build *build);

#endif
