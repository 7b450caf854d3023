/* SPDX-License-Identifier: Apache-2.0 */
/* A table has one entry for each name under which it was used. Partitions that are unchanged since
 * the earliest version that was read are also unchanged since the later ones. */
#include "common/catalog/read_set.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"

RECORD_DEFINE(read_set_entry, READ_SET_ENTRY_FIELDS, );
RECORD_DEFINE(read_set, READ_SET_FIELDS, );

static struct buf copy_bound(struct slice bound)
{
    struct buf copy = BUF_INIT;

    buf_append(&copy, bound.data, bound.len);
    TG_CHECK_MEMORY(copy.err == 0);
    return copy;
}

void read_set_entry_add_range(struct read_set_entry *read, struct slice from, struct slice to)
{
    const uint32_t count = read->bound_count & ~1u;
    uint32_t first = 0, end; /* the bounds that the new range absorbs */

    while (first < count && slice_compare(buf_slice(&read->bounds[first + 1]), from) < 0)
        first += 2;
    for (end = first; end < count && slice_compare(buf_slice(&read->bounds[end]), to) <= 0;)
        end += 2;
    if (first == end && count == READ_SET_BOUNDS_MAX) {
        first = first > 0 ? first - 2 : 0;
        end = first + 2;
    }
    if (first < end && slice_compare(buf_slice(&read->bounds[first]), from) < 0)
        from = buf_slice(&read->bounds[first]);
    if (first < end && slice_compare(buf_slice(&read->bounds[end - 1]), to) > 0)
        to = buf_slice(&read->bounds[end - 1]);
    const struct buf range[] = {copy_bound(from), copy_bound(to)};

    for (uint32_t i = first; i < end; i++)
        buf_close(&read->bounds[i]);
    read->bounds = tg_must_reallocarray(read->bounds, read->bound_count + 2, sizeof *range);
    memmove(read->bounds + first + 2, read->bounds + end,
            (read->bound_count - end) * sizeof *range);
    memcpy(read->bounds + first, range, sizeof range);
    read->bound_count = read->bound_count + 2 - (end - first);
}

bool read_set_entry_covers(const struct read_set_entry *read, const struct partition *partition)
{
    return read->is_whole || partition_overlaps_any(partition, read->bounds, read->bound_count);
}

static bool have_same_name(const struct read_set_entry *a, const struct read_set_entry *b)
{
    return strcmp(a->name, b->name) == 0 && strcmp(a->db, b->db) == 0;
}

static size_t bound_bytes(const struct read_set *set)
{
    size_t bytes = 0;

    for (uint32_t i = 0; i < set->count; i++)
        for (uint32_t j = 0; j < set->tables[i].bound_count; j++)
            bytes += sizeof(struct buf) + set->tables[i].bounds[j].capacity;
    return bytes;
}

void read_set_add(struct read_set *set, const struct read_set_entry *read)
{
    struct read_set_entry *entry = NULL;
    bool is_checked = read->is_checked;

    for (uint32_t i = 0; i < set->count; i++) {
        struct read_set_entry *other = &set->tables[i];

        if (other->table == read->table && have_same_name(other, read))
            entry = other;
        if (other->table == read->table || have_same_name(other, read)) {
            is_checked |= other->is_checked;
            other->is_checked |= read->is_checked;
        }
    }
    if (entry == NULL && set->count == READ_SET_TABLES_MAX) {
        set->is_incomplete = true;
        return;
    }
    if (entry == NULL) {
        set->tables = tg_must_reallocarray(set->tables, set->count + 1, sizeof *entry);
        entry = &set->tables[set->count++];
        *entry = *read;
        entry->bound_count = 0;
        entry->bounds = NULL;
    }
    entry->is_checked = is_checked;
    if (entry->columns_version != 0)
        entry->columns_version =
            MIN(read_set_entry_columns_version(entry), read_set_entry_columns_version(read));
    entry->version = MIN(entry->version, read->version);
    for (uint32_t i = 0; i + 1 < read->bound_count; i += 2)
        read_set_entry_add_range(entry, buf_slice(&read->bounds[i]),
                                 buf_slice(&read->bounds[i + 1]));
    entry->is_whole |= read->is_whole || bound_bytes(set) > READ_SET_BOUND_BYTES_MAX;
    while (entry->is_whole && entry->bound_count > 0)
        buf_close(&entry->bounds[--entry->bound_count]);
}

bool read_set_needs_check(const struct read_set *set)
{
    for (uint32_t i = 0; i < set->count; i++)
        if (read_set_entry_needs_check(&set->tables[i]))
            return true;
    return set->is_incomplete;
}

void read_set_advance(struct read_set *set, table_id table, version_t version)
{
    for (uint32_t i = 0; i < set->count; i++)
        if (set->tables[i].table == table)
            set->tables[i].version = MAX(set->tables[i].version, version);
}

void read_set_carry(struct read_set *set)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < set->count; i++) {
        struct read_set_entry *read = &set->tables[i];

        read->is_checked = false;
        read->columns_version = VERSION_NOT_READ;
        if (read->table != 0 && read->version != VERSION_NOT_READ)
            set->tables[count++] = *read;
        else
            record_close(read_set_entry_record, read);
    }
    set->count = count;
    set->is_locked = false;
    set->fingerprint = set->reservation = 0;
}

void read_set_assign(struct read_set *to, const struct read_set *from)
{
    read_set_close(to);
    if (from->tables != NULL)
        record_copy(read_set_record, from, to);
    else
        *to = *from;
}

void read_set_close(struct read_set *set)
{
    record_close(read_set_record, set);
}
