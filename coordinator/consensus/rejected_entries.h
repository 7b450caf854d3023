/* SPDX-License-Identifier: Apache-2.0 */
/* Marks on log entries that an operator has rejected (docs/operate/runbook.md). A marked entry stays in the
 * log and is replicated like any other, but is never applied.
 *
 * The marks cannot be agreed on through the log, which is stuck at that entry. Each coordinator keeps
 * them in the file "rejected" of its Raft directory instead, and equal states follow from one rule:
 * coordinators exchange Raft messages only if their marks are equal (raft_transport.h).
 *
 * A mark therefore outlives its entry. Coordinators take snapshots at different times, and one that had
 * forgotten a mark could not be told from one that applied the entry. Only a new mark displaces the
 * oldest, which gives the same list everywhere. */
#ifndef TG_COORDINATOR_CONSENSUS_REJECTED_ENTRIES_H
#define TG_COORDINATOR_CONSENSUS_REJECTED_ENTRIES_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"

enum {
    REJECTED_ENTRIES_MAX = 16,
    REJECTED_ENTRY_TEXT_BYTES = 40,
    REJECTED_ENTRIES_TEXT_BYTES = REJECTED_ENTRIES_MAX * REJECTED_ENTRY_TEXT_BYTES
};

/* Raft may replace an uncommitted entry, so a mark names the content as well as the index. */
struct rejected_entry {
    uint64_t index;
    uint64_t checksum; /* 48 bits of the entry's, and 16 that detect a mistyped mark */
};

/* Ascending, so that equal sets have equal text. All zero is empty. */
struct rejected_entries {
    uint32_t count;
    struct rejected_entry list[REJECTED_ENTRIES_MAX];
};

struct rejected_entry rejected_entry_of(uint64_t index, struct slice entry);
bool rejected_entries_have(const struct rejected_entries *marks, struct rejected_entry mark);
/* Whether the entry is marked. Reads it only if its index is. */
bool rejected_entries_match(const struct rejected_entries *marks, uint64_t index,
                            struct slice entry);
/* Adds a mark unless it is there. If the list is full, drops the oldest, whose entry must lie below
 * first_index, the start of the local log; otherwise returns TG_LIMIT. */
int rejected_entries_add(struct rejected_entries *marks, struct rejected_entry mark,
                         uint64_t first_index, struct tg_errmsg *msg);

/* The text form is INDEX-CHECKSUM, such as 17-9f3c01d2a47b55e0, with spaces between marks. Printing
 * pads with NULs and returns text. Parsing returns 0 or TG_INVALID. */
const char *rejected_entry_print(struct rejected_entry mark, char text[REJECTED_ENTRY_TEXT_BYTES]);
const char *rejected_entries_print(const struct rejected_entries *marks,
                                   char text[REJECTED_ENTRIES_TEXT_BYTES]);
int rejected_entry_parse(const char *text, struct rejected_entry *mark, struct tg_errmsg *msg);
int rejected_entries_parse(const char *text, struct rejected_entries *marks);

/* Without a file there are no marks. Returns 0, TG_IO or TG_CORRUPT. */
int rejected_entries_load(const char *dir, struct rejected_entries *marks, struct tg_errmsg *msg);
/* Durable and atomic. Returns 0 or TG_IO. */
int rejected_entries_store(const char *dir, const struct rejected_entries *marks,
                           struct tg_errmsg *msg);

#endif
