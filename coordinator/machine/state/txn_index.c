/* SPDX-License-Identifier: Apache-2.0 */
/* A paged array by transaction id, and a linear hash table. */
#include "coordinator/machine/state/txn_index.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/search.h"

void txn_ids_close(struct txn_ids *ids)
{
    for (uint32_t i = 0; i < ids->page_count; i++)
        free(ids->pages[i]);
    free(ids->pages);
    *ids = (struct txn_ids){0};
}

/* The position of the page of this id, or of the next one. */
static uint32_t seek_page(const struct txn_ids *ids, txn_id id)
{
    uint32_t at;

    BINARY_SEARCH(at, ids->page_count, ids->pages[at]->number < id / TXN_PAGE);
    return at;
}

static bool is_page_of(const struct txn_ids *ids, uint32_t at, txn_id id)
{
    return at < ids->page_count && ids->pages[at]->number == id / TXN_PAGE;
}

struct txn *txn_ids_find(const struct txn_ids *ids, txn_id id)
{
    const uint32_t at = seek_page(ids, id);
    return is_page_of(ids, at, id) ? ids->pages[at]->txns[id % TXN_PAGE] : NULL;
}

txn_id txn_ids_next(const struct txn_ids *ids, txn_id from)
{
    for (uint32_t at = seek_page(ids, from); at < ids->page_count; at++)
        for (uint64_t i = is_page_of(ids, at, from) ? from % TXN_PAGE : 0; i < TXN_PAGE; i++)
            if (ids->pages[at]->txns[i] != NULL)
                return ids->pages[at]->number * TXN_PAGE + i;
    return UINT64_MAX;
}

void txn_ids_add(struct txn_ids *ids, txn_id id, struct txn *txn)
{
    const uint32_t at = seek_page(ids, id);

    if (!is_page_of(ids, at, id)) {
        if (ids->page_count == ids->page_capacity) {
            ids->page_capacity = 2 * ids->page_capacity + 16;
            ids->pages = tg_must_reallocarray(ids->pages, ids->page_capacity, sizeof *ids->pages);
        }
        memmove(ids->pages + at + 1, ids->pages + at,
                (ids->page_count++ - at) * sizeof *ids->pages);
        ids->pages[at] = tg_must_calloc(1, sizeof **ids->pages);
        ids->pages[at]->number = id / TXN_PAGE;
    }
    TG_CHECK(ids->pages[at]->txns[id % TXN_PAGE] == NULL);
    ids->pages[at]->txns[id % TXN_PAGE] = txn;
    ids->pages[at]->count++;
}

void txn_ids_remove(struct txn_ids *ids, txn_id id)
{
    const uint32_t at = seek_page(ids, id);

    TG_CHECK(txn_ids_find(ids, id) != NULL);
    ids->pages[at]->txns[id % TXN_PAGE] = NULL;
    if (--ids->pages[at]->count > 0)
        return;
    free(ids->pages[at]);
    memmove(ids->pages + at, ids->pages + at + 1, (--ids->page_count - at) * sizeof *ids->pages);
}

void txn_index_close(struct txn_index *index)
{
    for (uint64_t i = 0; i * INDEX_SEGMENT < index->chains; i++)
        free(index->segments[i]);
    free(index->segments);
    *index = (struct txn_index){0};
}

/* With n chains and p the largest power of two <= n, chains below n - p have been split and use one
 * more bit of the hash. */
static uint64_t power_below(uint64_t chains)
{
    return UINT64_C(1) << (63 - __builtin_clzll(chains));
}

static uint64_t chain_of(uint64_t chains, uint64_t hash)
{
    uint64_t power = power_below(chains);
    uint64_t chain = hash & (2 * power - 1);
    return chain < chains ? chain : hash & (power - 1);
}

static struct index_link **chain_at(const struct txn_index *index, uint64_t chain)
{
    return &index->segments[chain / INDEX_SEGMENT][chain % INDEX_SEGMENT];
}

static void add_chain(struct txn_index *index)
{
    uint64_t chain = index->chains;
    uint64_t segment = chain / INDEX_SEGMENT;
    if (chain % INDEX_SEGMENT == 0) {
        if (segment >= index->segment_capacity) {
            uint32_t capacity = index->segment_capacity > 0 ? index->segment_capacity * 2 : 16;
            index->segments =
                tg_must_reallocarray(index->segments, capacity, sizeof *index->segments);
            index->segment_capacity = capacity;
        }
        index->segments[segment] = tg_must_calloc(INDEX_SEGMENT, sizeof **index->segments);
    }
    index->chains++;
    if (chain == 0)
        return;
    struct index_link **from = chain_at(index, chain - power_below(chain));
    struct index_link **to = chain_at(index, chain);
    while (*from != NULL) {
        struct index_link *link = *from;
        if (chain_of(index->chains, link->hash) == chain) {
            *from = link->next;
            link->next = *to;
            *to = link;
        } else {
            from = &link->next;
        }
    }
}

struct index_link *txn_index_first(const struct txn_index *index, uint64_t hash)
{
    return index->chains == 0 ? NULL : *chain_at(index, chain_of(index->chains, hash));
}

struct index_link *txn_index_chain(const struct txn_index *index, uint64_t chain)
{
    TG_CHECK(chain < index->chains);
    return *chain_at(index, chain);
}

void txn_index_add(struct txn_index *index, struct index_link *link, uint64_t hash)
{
    if (index->count >= index->chains)
        add_chain(index);
    struct index_link **chain = chain_at(index, chain_of(index->chains, hash));
    link->hash = hash;
    link->next = *chain;
    *chain = link;
    index->count++;
}

void txn_index_remove(struct txn_index *index, struct index_link *link)
{
    struct index_link **at = chain_at(index, chain_of(index->chains, link->hash));
    while (*at != link) {
        TG_CHECK(*at != NULL);
        at = &(*at)->next;
    }
    *at = link->next;
    link->next = NULL;
    index->count--;
}
