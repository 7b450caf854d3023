/* SPDX-License-Identifier: Apache-2.0 */
/* An array of counts that is sorted and combined whenever it fills up. */
#include "participant/read/diff_tally.h"

#include <stdlib.h>
#include <string.h>

struct entry {
    struct digest row; /* first, for compare() */
    int64_t count;
};

static int compare(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct digest));
}

static size_t size_of(const struct diff_tally *tally)
{
    return tally->entries.len / sizeof(struct entry);
}

void diff_tally_close(struct diff_tally *tally)
{
    buf_close(&tally->entries);
}

bool diff_tally_finish(struct diff_tally *tally)
{
    struct entry *entries = (void *)tally->entries.data;
    size_t size = size_of(tally);
    size_t kept = 0;

    if (size > 1)
        qsort(entries, size, sizeof *entries, compare);
    for (size_t i = 0; i < size; kept += entries[kept].count != 0) {
        entries[kept] = entries[i++];
        while (i < size && compare(&entries[kept], &entries[i]) == 0)
            entries[kept].count += entries[i++].count;
    }
    tally->entries.len = kept * sizeof *entries;
    return kept > 0;
}

int diff_tally_add(struct diff_tally *tally, struct digest row, int sign)
{
    size_t keep = tally->entries_max / 4 * 3;

    if (size_of(tally) == tally->entries_max && diff_tally_finish(tally) && size_of(tally) > keep) {
        const struct entry *entries = (const void *)tally->entries.data;

        tally->to = entries[keep].row;
        tally->has_to = true;
        tally->entries.len = keep * sizeof *entries;
    }
    if (compare(&row, &tally->from) >= 0 && (!tally->has_to || compare(&row, &tally->to) < 0))
        buf_append(&tally->entries, &(struct entry){row, sign}, sizeof(struct entry));
    return tally->entries.err;
}

bool diff_tally_take(struct diff_tally *tally, struct digest row, int sign)
{
    if (size_of(tally) == 0)
        return false;
    struct entry *entry =
        bsearch(&row, tally->entries.data, size_of(tally), sizeof *entry, compare);
    if (entry == NULL || entry->count * sign <= 0)
        return false;
    entry->count -= sign;
    return true;
}

bool diff_tally_next_range(struct diff_tally *tally)
{
    bool more = tally->has_to;

    tally->from = more ? tally->to : (struct digest){{0}};
    tally->has_to = false;
    buf_clear(&tally->entries);
    return more;
}
