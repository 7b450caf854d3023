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

/* Returns the size of the generation to start for a label, or 0 to go on with the newest. A new one
 * has room for twice the labels of its predecessor, so sizes follow the transaction rate. */
static uint32_t next_size(const struct label_filter *filter, uint64_t ended_ms, uint64_t keep_ms,
                          uint64_t bytes_max, bool is_dense)
{
    uint32_t size = GENERATION_BYTES_MIN;
    if (filter->count == 0)
        return size;
    const struct label_generation *newest = &filter->generations[filter->count - 1];
    const uint32_t each =
        is_dense && newest->size == LABEL_GENERATION_BYTES_MAX ? 2 : BYTES_PER_LABEL;
    if (!newest->lost && newest->labels < newest->size / each &&
        ended_ms <= newest->first_ms + keep_ms / GENERATION_SHARE)
        return 0;
    while (size / BYTES_PER_LABEL / 2 < newest->labels && size < LABEL_GENERATION_BYTES_MAX &&
           size <= bytes_max / GENERATION_SHARE / 2)
        size *= 2;
    /* A second generation is always allowed, or the only one could never expire. */
    bool fits = filter->count == 1 || label_filter_bytes(filter) + size <= bytes_max;
    return fits && filter->count < LABEL_GENERATIONS_MAX ? size : 0;
}

void label_filter_add(struct label_filter *filter, const struct txn *txn, uint64_t keep_ms,
                      uint64_t bytes_max, bool is_dense)
{
    uint32_t size = next_size(filter, txn->final_elapsed_ms, keep_ms, bytes_max, is_dense);
    if (size > 0)
        filter->generations[filter->count++] =
            (struct label_generation){.lowest_id = txn->id,
                                      .first_ms = txn->final_elapsed_ms,
                                      .size = size,
                                      .bits = tg_must_calloc(size, 1)};
    struct label_generation *newest = &filter->generations[filter->count - 1];
    struct digest hash = hash_label(txn->db, txn->label);
    uint8_t *block = block_of(newest, &hash);
    for (size_t word = 0; word < BLOCK_WORDS; word++)
        store_u32le(block + 4 * word, load_u32le(block + 4 * word) | bit_of(&hash, word));
    newest->labels++;
    newest->lowest_id = MIN(newest->lowest_id, txn->id);
    newest->last_ms = MAX(newest->last_ms, txn->final_elapsed_ms);
}

void label_filter_expire(struct label_filter *filter, uint64_t elapsed_ms, uint64_t keep_ms)
{
    struct label_generation *oldest = filter->generations;
    while (filter->count > 0 && elapsed_ms - oldest->last_ms >= keep_ms) {
        free(oldest->bits);
        filter->count--;
        memmove(oldest, oldest + 1, filter->count * sizeof *oldest);
        filter->generations[filter->count] = (struct label_generation){0};
        filter->has_expired = true;
    }
}

void label_filter_set_lost(struct label_filter *filter)
{
    for (uint32_t i = 0; i < filter->count; i++)
        filter->generations[i].lost = true;
    filter->losses++;
}
