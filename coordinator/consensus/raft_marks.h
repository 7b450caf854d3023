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
#ifndef TG_COORDINATOR_CONSENSUS_RAFT_MARKS_H
#define TG_COORDINATOR_CONSENSUS_RAFT_MARKS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"

enum {
    RAFT_MARKS_MAX = 16,
    RAFT_MARK_TEXT_BYTES = 40,
    RAFT_MARKS_TEXT_BYTES = RAFT_MARKS_MAX * RAFT_MARK_TEXT_BYTES
};

/* Raft may replace an uncommitted entry, so a mark names the content as well as the index. */
struct raft_mark {
    uint64_t index;
    uint64_t checksum; /* 48 bits of the entry's, and 16 that detect a mistyped mark */
};

/* Ascending, so that equal sets have equal text. All zero is empty. */
struct raft_marks {
    uint32_t count;
    struct raft_mark list[RAFT_MARKS_MAX];
};

struct raft_mark raft_mark_of(uint64_t index, struct slice entry);
bool raft_marks_have(const struct raft_marks *marks, struct raft_mark mark);
/* Whether the entry is marked. Reads it only if its index is. */
bool raft_marks_reject(const struct raft_marks *marks, uint64_t index, struct slice entry);
/* Adds a mark unless it is there. If the list is full, drops the oldest, whose entry must lie below
 * first_index, the start of the local log; otherwise returns TG_LIMIT. */
int raft_marks_add(struct raft_marks *marks, struct raft_mark mark, uint64_t first_index,
                   struct tg_errmsg *msg);

/* The text form is INDEX-CHECKSUM, such as 17-9f3c01d2a47b55e0, with spaces between marks. Printing
 * pads with NULs and returns text. Parsing returns 0 or TG_INVALID. */
const char *raft_mark_print(struct raft_mark mark, char text[RAFT_MARK_TEXT_BYTES]);
const char *raft_marks_print(const struct raft_marks *marks, char text[RAFT_MARKS_TEXT_BYTES]);
int raft_mark_parse(const char *text, struct raft_mark *mark, struct tg_errmsg *msg);
int raft_marks_parse(const char *text, struct raft_marks *marks, struct tg_errmsg *msg);

/* Without a file there are no marks. Returns 0, TG_IO or TG_CORRUPT. */
int raft_marks_load(const char *dir, struct raft_marks *marks, struct tg_errmsg *msg);
/* Durable and atomic. Returns 0 or TG_IO. */
int raft_marks_store(const char *dir, const struct raft_marks *marks, struct tg_errmsg *msg);

#endif
