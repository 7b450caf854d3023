/* SPDX-License-Identifier: Apache-2.0 */
/* Gives the distinct values of a column chunk their codes, which count from 0.
 * A dictionary has either numbers of one width or strings. The functions return 0 or TG_NOMEM. */
#ifndef TG_FORMATS_PARQUET_PAGE_DICTIONARY_H
#define TG_FORMATS_PARQUET_PAGE_DICTIONARY_H

#include "common/base/buf.h"

enum { PAGE_DICTIONARY_BATCH_MAX = 1024 /* values in one call */ };

struct page_range {
    int64_t least, greatest;
};

/* Starts zeroed. */
struct page_dictionary {
    struct buf page; /* the values in the encoding PLAIN */
    uint32_t count;
    struct buf entries; /* by code: what a lookup compares */
    struct buf slots;   /* of uint32_t: a code plus one, or 0 */
    unsigned slot_bits;
    uint64_t lookups, collisions;
    bool is_hashed; /* otherwise the low bits of a number select a slot that no other number has */
    struct page_range range; /* of all numbers so far */
};

void page_dictionary_close(struct page_dictionary *dictionary);
/* Numbers are equal if their bits are, and the page gets the low `width` bytes of each. All of them must
 * be within `range`. */
int page_dictionary_code_numbers(struct page_dictionary *dictionary, const int64_t *numbers,
                                 uint32_t count, struct page_range range, unsigned width,
                                 uint32_t *codes);
/* The strings must be padded as bytes_head_of requires. */
int page_dictionary_code_strings(struct page_dictionary *dictionary, const struct slice *strings,
                                 uint32_t count, uint32_t *codes);
/* Whether it has become too large or too slow to take more values. */
bool page_dictionary_is_full(const struct page_dictionary *dictionary);

#endif
