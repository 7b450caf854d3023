/* SPDX-License-Identifier: Apache-2.0 */
/* The version maps of all tablets on this node. Readers take snapshots, so they do not block
 * publishing. Thread-safe. */
#ifndef TG_PARTICIPANT_TABLET_TABLET_SET_H
#define TG_PARTICIPANT_TABLET_TABLET_SET_H

#include "participant/store/store.h"
#include "participant/tablet/version_map.h"

struct tablet_set;

/* Loads all tablets from `store`, or creates an empty set if it is NULL. A tablet with corrupt
 * records is loaded up to the first bad version and marked suspect. Errors: TG_NOMEM, TG_IO. */
int tablet_set_open(struct store *store, struct tablet_set **set);
void tablet_set_close(struct tablet_set *set);

/* Takes a snapshot of a tablet's map; close it with version_map_close. An unknown tablet yields an
 * empty map. */
void tablet_set_snapshot(struct tablet_set *set, tablet_id tablet, struct version_map *snapshot);

/* Appends a durably bound version. Errors as for version_map_append. */
int tablet_set_append(struct tablet_set *set, const struct publish_bind *bind);

/* Removes the versions above `keep`. Snapshots stay valid. Returns 0 or TG_NOMEM. */
int tablet_set_truncate(struct tablet_set *set, tablet_id tablet, version_t keep);

/* Removes a dropped tablet. Snapshots stay valid. */
void tablet_set_remove(struct tablet_set *set, tablet_id tablet);

/* Lists up to `max` tablet ids above `after` in ascending order and returns their count. */
uint32_t tablet_set_list(struct tablet_set *set, tablet_id after, tablet_id *tablets, uint32_t max);

/* Schedules a tablet for verification after a failed read. Ignores unknown tablets. */
void tablet_set_suspect(struct tablet_set *set, tablet_id tablet);
/* Returns a suspect tablet and clears its mark; 0 if there is none. */
tablet_id tablet_set_take_suspect(struct tablet_set *set);

/* Last bound version, 0 if none. */
version_t tablet_set_last(struct tablet_set *set, tablet_id tablet);

/* Records that all versions of the tablet's table up to `version` are VISIBLE, whether or not they
 * are bound here. The mark never decreases. Unknown tablets are ignored and nothing is persisted,
 * because heartbeat responses repeat the mark. */
void tablet_set_note_visible(struct tablet_set *set, tablet_id tablet, version_t version);
/* The highest version noted as visible, 0 if none. May exceed the last bound version. */
version_t tablet_set_visible(struct tablet_set *set, tablet_id tablet);

#endif
