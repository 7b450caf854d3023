/* SPDX-License-Identifier: Apache-2.0 */
/* A hash table with linear probing. It is at most a quarter full, because each collision costs a mispredicted
 * branch. Users choose the values, and can make them all collide; such a dictionary soon counts as full.
 *
 * Dates, counts and small ids lie close together. While the table can have a slot for each number in their range,
 * they need neither a hash nor a comparison, and use few cache lines. */
#include "formats/parquet/page_dictionary.h"

#include <sys/param.h>

#include "common/base/bytes_head.h"
#include "common/base/check.h"
#include "common/base/err.h"

enum {
    PAGE_BYTES_MAX = 1 << 20, /* as in other writers */
    SLOT_BITS_MIN = 8,
    SLOTS_PER_ENTRY = 4,
    DIRECT_SLOTS_MAX = 1 << 15,
    DIRECT_SLOTS_PER_LOOKUP_MAX = 32, /* so that a few rows do not get a large table */
    COLLISIONS_PER_LOOKUP_MAX = 16
};

/* The entry of a number is an int64_t. */
struct string_entry {
    struct bytes_head head;
    size_t offset; /* of its bytes in the page */
};

void page_dictionary_close(struct page_dictionary *d)
{
    buf_close(&d->page);
    buf_close(&d->entries);
    buf_close(&d->slots);
}

bool page_dictionary_is_full(const struct page_dictionary *d)
{
    return d->page.len >= PAGE_BYTES_MAX || d->collisions > COLLISIONS_PER_LOOKUP_MAX * d->lookups;
}

static inline const int64_t *numbers_of(const struct page_dictionary *d)
{
    return (const void *)d->entries.data;
}

static inline const struct string_entry *strings_of(const struct page_dictionary *d)
{
    return (const void *)d->entries.data;
}

static uint64_t span_of(struct page_range range)
{
    return (uint64_t)range.greatest - (uint64_t)range.least;
}

static inline uint32_t *slot_at(const struct page_dictionary *d, uint64_t position)
{
    return (uint32_t *)(void *)d->slots.data + (position & ((UINT64_C(1) << d->slot_bits) - 1));
}

/* The top bits of a hash select the first slot. */
static inline uint64_t position_of(const struct page_dictionary *d, uint64_t hash)
{
    return hash >> (64 - d->slot_bits);
}

/* Multiples of the golden ratio spread consecutive numbers without collisions. The first step is for reals,
 * which often differ only in their top bits. */
static inline uint64_t hash_number(int64_t number)
{
    return ((uint64_t)number ^ (uint64_t)number >> 32) * UINT64_C(0x9E3779B97F4A7C15);
}

static inline uint64_t position_of_number(const struct page_dictionary *d, int64_t number)
{
    return d->is_hashed ? position_of(d, hash_number(number)) : (uint64_t)number;
}

static uint64_t position_of_entry(const struct page_dictionary *d, uint32_t code, bool has_strings)
{
    if (!has_strings)
        return position_of_number(d, numbers_of(d)[code]);
    const struct string_entry *entry = &strings_of(d)[code];

    return position_of(d, bytes_head_hash(entry->head, d->page.data + entry->offset));
}

/* Makes sure that there are slots for one more entry, or for the whole range. */
static int make_room(struct page_dictionary *d, bool has_strings)
{
    const uint64_t used = d->is_hashed ? (uint64_t)SLOTS_PER_ENTRY * d->count : span_of(d->range);

    if (used < d->slots.len / sizeof(uint32_t))
        return 0;
    for (d->slot_bits = SLOT_BITS_MIN; used >> d->slot_bits != 0;)
        d->slot_bits++;
    buf_close(&d->slots);
    if (buf_extend(&d->slots, sizeof(uint32_t) << d->slot_bits) == NULL)
        return TG_NOMEM;
    memset(d->slots.data, 0, d->slots.len);
    for (uint32_t code = 0; code < d->count; code++) {
        uint64_t position = position_of_entry(d, code, has_strings);

        while (*slot_at(d, position) != 0)
            position++;
        *slot_at(d, position) = code + 1;
    }
    return 0;
}

/* Gives an empty slot to the value that was just appended to the page and to the entries. */
static int claim(struct page_dictionary *d, uint32_t *slot, bool has_strings)
{
    if (d->page.err != 0 || d->entries.err != 0)
        return TG_NOMEM;
    *slot = ++d->count;
    return make_room(d, has_strings);
}

static int code_number(struct page_dictionary *d, int64_t number, unsigned width, uint32_t *code)
{
    uint64_t position = position_of_number(d, number);
    uint32_t *slot = slot_at(d, position);
    uint8_t bytes[sizeof number];

    for (; *slot != 0 && numbers_of(d)[*slot - 1] != number; d->collisions++)
        slot = slot_at(d, ++position);
    *code = *slot != 0 ? *slot - 1 : d->count;
    if (*slot != 0)
        return 0;
    store_u64le(bytes, (uint64_t)number);
    buf_append(&d->page, bytes, width);
    buf_append(&d->entries, &number, sizeof number);
    return claim(d, slot, false);
}

/* Codes the numbers that are in their first slot, as most are, and lists the others. Returns how many those
 * are. In these short loops, the loads for many numbers overlap. */
static uint32_t guess_codes(const struct page_dictionary d, const int64_t *numbers, uint32_t count,
                            uint32_t *restrict codes, uint32_t *restrict missed)
{
    uint32_t misses = 0;

    for (uint32_t i = 0; i < count; i++) {
        const uint32_t slot = *slot_at(&d, position_of(&d, hash_number(numbers[i])));

        codes[i] = slot - (slot != 0);
    }
    for (uint32_t i = 0; i < count; i++)
        if (numbers_of(&d)[codes[i]] != numbers[i])
            missed[misses++] = i;
    return misses;
}

/* Likewise for a table that is not hashed, in which only new numbers are missed. */
static uint32_t read_codes(const struct page_dictionary d, const int64_t *numbers, uint32_t count,
                           uint32_t *restrict codes, uint32_t *restrict missed)
{
    uint32_t misses = 0, all_bits = 0;

    for (uint32_t i = 0; i < count; i++) {
        codes[i] = *slot_at(&d, (uint64_t)numbers[i]) - 1;
        all_bits |= codes[i];
    }
    for (uint32_t i = 0; all_bits == UINT32_MAX && i < count; i++)
        if (codes[i] == UINT32_MAX)
            missed[misses++] = i;
    return misses;
}

/* Makes room for numbers within `range`, and changes to hashing for good if that is too wide. */
static int widen_range(struct page_dictionary *d, struct page_range range)
{
    d->range.least = d->count > 0 ? MIN(d->range.least, range.least) : range.least;
    d->range.greatest = d->count > 0 ? MAX(d->range.greatest, range.greatest) : range.greatest;
    if (!d->is_hashed &&
        span_of(d->range) >= MIN(DIRECT_SLOTS_PER_LOOKUP_MAX * d->lookups, DIRECT_SLOTS_MAX)) {
        d->is_hashed = true;
        buf_close(&d->slots);
    }
    return make_room(d, false);
}

int page_dictionary_code_numbers(struct page_dictionary *d, const int64_t *numbers, uint32_t count,
                                 struct page_range range, unsigned width, uint32_t *codes)
{
    uint32_t missed[PAGE_DICTIONARY_BATCH_MAX];

    TG_CHECK(count <= PAGE_DICTIONARY_BATCH_MAX);
    if (count == 0)
        return 0;
    d->lookups += count;
    int err = widen_range(d, range);

    /* The guess for an empty slot is the code 0, which must therefore exist. */
    if (err != 0 || (err = code_number(d, numbers[0], width, &codes[0])) != 0)
        return err;
    const uint32_t misses = d->is_hashed ? guess_codes(*d, numbers, count, codes, missed)
                                         : read_codes(*d, numbers, count, codes, missed);

    for (uint32_t i = 0; i < misses && err == 0; i++)
        err = code_number(d, numbers[missed[i]], width, &codes[missed[i]]);
    return err;
}

static int add_string(struct page_dictionary *d, uint32_t *slot, const uint8_t *bytes,
                      struct bytes_head head)
{
    buf_append_u32le(&d->page, head.len);
    buf_append(&d->entries, &(struct string_entry){head, d->page.len}, sizeof(struct string_entry));
    buf_append(&d->page, bytes, head.len);
    return claim(d, slot, true);
}

static inline bool is_string(const struct page_dictionary *d, uint32_t code, const uint8_t *bytes,
                             struct bytes_head head)
{
    const struct string_entry *entry = &strings_of(d)[code];

    return bytes_head_equal(entry->head, d->page.data + entry->offset, head, bytes);
}

int page_dictionary_code_strings(struct page_dictionary *d, const struct slice *strings,
                                 uint32_t count, uint32_t *restrict codes)
{
    d->is_hashed = true;
    d->lookups += count;
    int err = make_room(d, true);

    for (uint32_t i = 0; i < count && err == 0; i++) {
        const uint8_t *bytes = strings[i].data;
        const struct bytes_head head = bytes_head_of(bytes, (uint32_t)strings[i].len);
        uint64_t position = position_of(d, bytes_head_hash(head, bytes));
        uint32_t *slot = slot_at(d, position);

        for (; *slot != 0 && !is_string(d, *slot - 1, bytes, head); d->collisions++)
            slot = slot_at(d, ++position);
        if (*slot != 0) {
            codes[i] = *slot - 1;
        } else {
            codes[i] = d->count;
            err = add_string(d, slot, bytes, head);
        }
    }
    return err;
}
