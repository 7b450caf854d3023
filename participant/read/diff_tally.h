/* SPDX-License-Identifier: Apache-2.0 */
/* Counts how much more often each row occurs on one side of a difference than on the other, in
 * bounded memory. Rows are identified by their digests. If too many differ, the tally narrows itself
 * to a range of digests, and the caller repeats its input for each further range. Pure. */
#ifndef TG_PARTICIPANT_READ_DIFF_TALLY_H
#define TG_PARTICIPANT_READ_DIFF_TALLY_H

#include "common/base/buf.h"
#include "common/base/checksum.h"

enum { DIFF_TALLY_ENTRIES_MAX = 1 << 20 /* 24 MiB */ };

/* Starts zeroed, except for entries_max. */
struct diff_tally {
    size_t entries_max; /* at least 4 */
    struct buf entries;
    struct digest from, to; /* [from, to) */
    bool has_to;
};

void diff_tally_close(struct diff_tally *tally);
/* Adds `sign`, 1 or -1, to a row's count. Returns 0 or TG_NOMEM. */
int diff_tally_add(struct diff_tally *tally, struct digest row, int sign);
/* Ends the input. Returns whether any count is not zero. */
bool diff_tally_finish(struct diff_tally *tally);
/* If the row's count has this sign, moves it one step toward zero and returns true. */
bool diff_tally_take(struct diff_tally *tally, struct digest row, int sign);
/* Empties the tally. Returns true if another range follows, and false if it is ready for new input. */
bool diff_tally_next_range(struct diff_tally *tally);

#endif
