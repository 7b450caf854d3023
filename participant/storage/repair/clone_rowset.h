/* SPDX-License-Identifier: Apache-2.0 */
/* Copies rowsets from a clone's source, unless they are already present. These functions block. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_CLONE_ROWSET_H
#define TG_PARTICIPANT_STORAGE_REPAIR_CLONE_ROWSET_H

#include "participant/storage/repair/clone_round.h"

/* Fetches the missing rowsets of the entries, which may belong to several held tablets, and waits for
 * their seals. Small rowsets share requests and commits. A failed seal surfaces when its version is
 * bound. Sets *all_new if nothing was here before.
 *
 * Unless there is an error, calls `then`, if set, as soon as a bind would follow the seals. It must not
 * block. Inline rowsets then share a commit with their binds. */
int clone_rowsets_fetch(struct clone_tablet *clone, const struct publish_bind *entries,
                        uint32_t count, void (*then)(void *data), void *data, bool *all_new,
                        struct tg_errmsg *msg);

/* The following apply to the index-th rowset of `entry`. */

/* Ensures that the rowset is sealed locally with the expected digest. */
int clone_rowset_stage(struct clone_tablet *clone, const struct publish_bind *entry, uint32_t index,
                       struct tg_errmsg *msg);
/* Reads the source's whole copy without storing it. clone_peer_lacks tells from the result whether that
 * copy is missing or corrupt. */
int clone_rowset_verify_source(struct clone_tablet *clone, const struct publish_bind *entry,
                               uint32_t index, struct tg_errmsg *msg);
/* Replaces the local copy, even a bound one, once the source's has proved to be intact. */
int clone_rowset_replace(struct clone_tablet *clone, const struct publish_bind *entry,
                         uint32_t index, struct tg_errmsg *msg);
/* Verifies the local copy, and overwrites each corrupt block with that of any replica. If that is not
 * enough, replaces the copy, which is then staged until its version is bound again. */
int clone_rowset_repair(struct clone_tablet *clone, const struct publish_bind *entry,
                        uint32_t index, struct tg_errmsg *msg);

#endif
