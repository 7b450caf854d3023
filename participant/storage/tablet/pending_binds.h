/* SPDX-License-Identifier: Apache-2.0 */
/* The binds of the last publish request or announcement, for as long as they are not durable.
 *
 * A version can be visible before it is bound (rule 23: visible before bound), so reading it must
 * not depend on a write. Its rowsets are sealed and the log has fixed the bind. A read may
 * therefore add the bind to its own copy of the version map. Nothing else sees it: it is not
 * reported, flushed or cloned, and after a crash the leader sends it again. Thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_TABLET_PENDING_BINDS_H
#define TG_PARTICIPANT_STORAGE_TABLET_PENDING_BINDS_H

#include "participant/storage/tablet/version_map.h"

struct pending_binds;

struct pending_binds *pending_binds_open(void);
void pending_binds_close(struct pending_binds *pending);

/* Replaces the binds with a copy of those that only add rows. Returns the copy's number, which is not 0.
 * `recoveries` is that of the sender's log point: --recover-alone may assign versions again, so
 * the binds are ignored once the store has seen a later recovery. */
uint64_t pending_binds_set(struct pending_binds *pending, const struct publish_bind *binds,
                           uint32_t count, uint64_t recoveries);
/* Forgets the binds if they still have this number, or if it is 0. */
void pending_binds_clear(struct pending_binds *pending, uint64_t number);

enum { PENDING_LOOP_VERSIONS_MAX = 4096 };

/* Replaces the snapshot `map` with one that extends toward `version`, as far as the binds continue its chain
 * and their rowsets are sealed with the right digests. Its memory is charged to `charge`. Blocks.
 * Errors: TG_NOMEM, TG_BUSY (the thread has a read deadline, and the map has more versions or rowsets than
 * PENDING_LOOP_VERSIONS_MAX), and those of the store other than a missing or corrupt rowset. */
int pending_binds_extend(struct pending_binds *pending, struct store *store, tablet_id tablet,
                         version_t version, struct version_map *map, struct memory_charge *charge);

#endif
