/* SPDX-License-Identifier: Apache-2.0 */
/* Generations of Bloom filters over labels. The bits are replicated state, so the hash and the
 * layout are part of the snapshot format. */
#include "coordinator/machine/state/label_filter.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/endian.h"

enum {
    BLOCK_WORDS = 8, /* of 32 bits; a label sets one bit in each */
    BLOCK_BYTES = 4 * BLOCK_WORDS,
    BYTES_PER_LABEL = 3,
    SPARSE_BYTES_PER_LABEL = 8,
    GENERATION_BYTES_MIN = 4096,
    /* A generation spans at most this fraction of a label's lifetime, and of the memory limit. */
    GENERATION_SHARE = 8
};

static bool validate_generation(void *record)
{
    const struct label_generation *generation = record;
    return generation->size > 0 && generation->size % BLOCK_BYTES == 0;
}

RECORD_DEFINE(label_generation, LABEL_GENERATION_FIELDS, .validate = validate_generation);
RECORD_DEFINE(label_filter, LABEL_FILTER_FIELDS, );

/* The first half of the digest selects a bit in each word, the second half the block. */
static struct digest hash_label(db_id db, const char *label)
{
    uint8_t bytes[sizeof(uint64_t) + LABEL_BYTES];
    size_t len = strnlen(label, LABEL_BYTES);
    store_u64le(bytes, db);
    memcpy(bytes + sizeof(uint64_t), label, len);
    return digest_of(bytes, sizeof(uint64_t) + len);
}

static uint8_t *block_of(const struct label_generation *generation, const struct digest *hash)
{
    uint64_t block = load_u64le(hash->bytes + BLOCK_WORDS) % (generation->size / BLOCK_BYTES);
    return generation->bits + block * BLOCK_BYTES;
}

static uint32_t bit_of(const struct digest *hash, size_t word)
{
    return UINT32_C(1) << (hash->bytes[word] % 32);
}

static bool may_contain(const struct label_generation *generation, const struct digest *hash)
{
    const uint8_t *block = block_of(generation, hash);
    uint32_t missing = 0;
    for (size_t word = 0; word < BLOCK_WORDS; word++)
        missing |= bit_of(hash, word) & ~load_u32le(block + 4 * word);
    return missing == 0;
}

bool label_filter_may_contain(const struct label_filter *filter, db_id db, const char *label)
{
    struct digest hash = hash_label(db, label);
    /* Each generation costs a cache miss. This lets them overlap. */
    for (uint32_t i = 0; i < filter->count; i++)
        __builtin_prefetch(block_of(&filter->generations[i], &hash));
    for (uint32_t i = 0; i < filter->count; i++) {
        if (may_contain(&filter->generations[i], &hash))
            return true;
    }
    return false;
}

uint64_t label_filter_lost_until(const struct label_filter *filter, db_id db, const char *label,
                                 uint64_t keep_ms)
{
    struct digest hash = hash_label(db, label != NULL ? label : "");
    for (uint32_t i = filter->count; i-- > 0;) {
        const struct label_generation *generation = &filter->generations[i];
        if (generation->lost && (label == NULL || may_contain(generation, &hash)))
            return generation->last_ms + keep_ms;
    }
    return 0;
}

uint64_t label_filter_bytes(const struct label_filter *filter)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < filter->count; i++)
        bytes += filter->generations[i].size;
    return bytes;
}

txn_id label_filter_lowest_id(const struct label_filter *filter)
{
    txn_id lowest = UINT64_MAX;
    for (uint32_t i = 0; i < filter->count; i++)
        lowest = MIN(lowest, filter->generations[i].lowest_id);
    return lowest;
}

/* Whether the newest generation can take a label of `each` bytes. */
static bool has_room(const struct label_filter *filter, uint32_t each, uint64_t ended_ms,
                     uint64_t keep_ms)
{
    const struct label_generation *newest = &filter->generations[filter->count - 1];
    return !newest->lost && newest->labels < newest->size / each &&
           ended_ms <= newest->first_ms + keep_ms / GENERATION_SHARE;
}

/* A new generation has room for twice the labels of its predecessor, so sizes follow the
 * transaction rate. */
static uint32_t successor_size(const struct label_filter *filter, uint32_t each, uint64_t bytes_max)
{
    const uint64_t labels = filter->count > 0 ? filter->generations[filter->count - 1].labels : 0;
    uint32_t size = GENERATION_BYTES_MIN;
    while (size / each / 2 < labels && size < LABEL_GENERATION_BYTES_MAX &&
           size <= bytes_max / GENERATION_SHARE / 2)
        size *= 2;
    return size;
}

/* Returns the size of the generation to start for a label, or 0 to go on with the newest. */
static uint32_t next_size(const struct label_filter *filter, uint64_t ended_ms, uint64_t keep_ms,
                          uint64_t bytes_max, bool is_dense)
{
    if (filter->count == 0)
        return GENERATION_BYTES_MIN;
    const struct label_generation *newest = &filter->generations[filter->count - 1];
    const uint32_t each =
        is_dense && newest->size == LABEL_GENERATION_BYTES_MAX ? 2 : BYTES_PER_LABEL;
    if (has_room(filter, each, ended_ms, keep_ms))
        return 0;
    const uint32_t size = successor_size(filter, BYTES_PER_LABEL, bytes_max);
    /* A second generation is always allowed, or the only one could never expire. */
    bool fits = filter->count == 1 || label_filter_bytes(filter) + size <= bytes_max;
    return fits && filter->count < LABEL_GENERATIONS_MAX ? size : 0;
}

static void start_generation(struct label_filter *filter, const struct txn *txn, uint32_t size)
{
    filter->generations[filter->count++] =
        (struct label_generation){.lowest_id = txn->id,
                                  .first_ms = txn->final_elapsed_ms,
                                  .size = size,
                                  .bits = tg_must_calloc(size, 1)};
}

static void drop_oldest(struct label_filter *filter)
{
    struct label_generation *oldest = filter->generations;
    free(oldest->bits);
    filter->count--;
    memmove(oldest, oldest + 1, filter->count * sizeof *oldest);
    filter->generations[filter->count] = (struct label_generation){0};
    filter->has_expired = true;
}

static void add_to_newest(struct label_filter *filter, const struct txn *txn)
{
    struct label_generation *newest = &filter->generations[filter->count - 1];
    struct digest hash = hash_label(txn->db, txn->label);
    uint8_t *block = block_of(newest, &hash);
    for (size_t word = 0; word < BLOCK_WORDS; word++)
        store_u32le(block + 4 * word, load_u32le(block + 4 * word) | bit_of(&hash, word));
    newest->labels++;
    newest->lowest_id = MIN(newest->lowest_id, txn->id);
    newest->last_ms = MAX(newest->last_ms, txn->final_elapsed_ms);
}

void label_filter_add(struct label_filter *filter, const struct txn *txn, uint64_t keep_ms,
                      uint64_t bytes_max, bool is_dense)
{
    uint32_t size = next_size(filter, txn->final_elapsed_ms, keep_ms, bytes_max, is_dense);
    if (size > 0)
        start_generation(filter, txn, size);
    add_to_newest(filter, txn);
}

void label_filter_add_sparse(struct label_filter *filter, const struct txn *txn, uint64_t keep_ms,
                             uint64_t bytes_max)
{
    if (filter->count == 0 ||
        !has_room(filter, SPARSE_BYTES_PER_LABEL, txn->final_elapsed_ms, keep_ms)) {
        const uint32_t size = successor_size(filter, SPARSE_BYTES_PER_LABEL, bytes_max);
        label_filter_shrink(filter, bytes_max - MIN(size, bytes_max));
        if (size > bytes_max)
            return;
        if (filter->count == LABEL_GENERATIONS_MAX)
            drop_oldest(filter);
        start_generation(filter, txn, size);
    }
    add_to_newest(filter, txn);
}

void label_filter_shrink(struct label_filter *filter, uint64_t bytes_max)
{
    while (label_filter_bytes(filter) > bytes_max)
        drop_oldest(filter);
}

void label_filter_expire(struct label_filter *filter, uint64_t elapsed_ms, uint64_t keep_ms)
{
    while (filter->count > 0 && elapsed_ms - filter->generations[0].last_ms >= keep_ms)
        drop_oldest(filter);
}

void label_filter_set_lost(struct label_filter *filter)
{
    for (uint32_t i = 0; i < filter->count; i++)
        filter->generations[i].lost = true;
    filter->losses++;
}
