/* SPDX-License-Identifier: Apache-2.0 */
/* Counts how much more often each row occurs on one side of a difference than on the other, in
 * bounded memory. Rows are identified by their digests. If too many differ, the tally narrows itself
 * to a range of digests, and the caller repeats its input for each further range. Pure. */
#ifndef TG_PARTICIPANT_READ_ROW_TALLY_H
#define TG_PARTICIPANT_READ_ROW_TALLY_H

#include "common/base/buf.h"
#include "common/base/checksum.h"

enum { ROW_TALLY_ENTRIES_MAX = 1 << 20 /* 24 MiB */ };

/* Starts zeroed, except for entries_max. */
struct row_tally {
    size_t entries_max; /* at least 4 */
    struct buf entries;
    struct digest from, to; /* [from, to) */
    bool has_to;
};

void row_tally_close(struct row_tally *tally);
/* Adds `sign`, 1 or -1, to a row's count. Returns 0 or TG_NOMEM. */
int row_tally_add(struct row_tally *tally, struct digest row, int sign);
/* Ends the input. Returns whether any count is not zero. */
bool row_tally_finish(struct row_tally *tally);
/* If the row's count has this sign, moves it one step toward zero and returns true. */
bool row_tally_take(struct row_tally *tally, struct digest row, int sign);
/* Empties the tally. Returns true if another range follows, and false if it is ready for new input. */
bool row_tally_next_range(struct row_tally *tally);

#endif
