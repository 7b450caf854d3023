/* SPDX-License-Identifier: Apache-2.0 */
/* A table has up to two leases, so that the next one arrives before the current one is used up. */
#include "participant/ingest/load_lease_cache.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "participant/ingest/small_load.h"

enum {
    SECOND_MS = 1000,
    CLAIM_MS = LOAD_LEASE_MS - 500, /* the last load gets the rest to seal and report */
    RENEW_MS = CLAIM_MS - 250,
    RETRY_MS = 2000, /* after a refusal */
    IDS_MIN = 8,
    REPLY_BYTES_MAX = 128 * 1024 /* with LOAD_LEASE_CACHE_TABLES, bounds the memory of the plans */
};

struct held_lease {
    uint32_t refcount;
    uint32_t claimed;  /* ids */
    uint64_t asked_ms; /* its time in the log began after this */
    uint64_t epoch;
    struct msg_load_lease_reply reply;
};

static void release(struct held_lease *lease)
{
    if (lease == NULL || --lease->refcount > 0)
        return;
    msg_load_lease_reply_close(&lease->reply);
    free(lease);
}

static void drop_current(struct leased_table *t)
{
    release(t->current);
    t->current = t->next;
    t->next = NULL;
}

static void drop_all(struct leased_table *t)
{
    while (t->current != NULL)
        drop_current(t);
}

static void drop_unusable(const struct load_lease_cache *cache, struct leased_table *t,
                          txn_id low_water)
{
    const struct held_lease *lease;

    while ((lease = t->current) != NULL &&
           (lease->claimed == lease->reply.count || lease->reply.plan.txn < low_water ||
            clock_monotonic_ms(cache->clock) >= lease->asked_ms + CLAIM_MS ||
            lease->epoch != atomic_load(&cache->identity->epoch)))
        drop_current(t);
}

static struct leased_table *find(struct load_lease_cache *cache, const char *db, const char *table)
{
    for (struct leased_table *t = cache->tables; t < cache->tables + LOAD_LEASE_CACHE_TABLES; t++)
        if (t->cache != NULL && strcmp(t->table, table) == 0 && strcmp(t->db, db) == 0)
            return t;
    return NULL;
}

/* Whether the entry must not be replaced. A table needs it for a second, to count its loads. Only one with
 * enough loads for a lease keeps it longer, so that many tables with rare loads do not fill the cache. */
static bool is_in_use(const struct leased_table *t, uint64_t now_ms)
{
    if (t->cache == NULL)
        return false;
    const bool is_frequent = MAX(t->loads, t->loads_before) >= t->cache->loads_min;

    return t->asking || now_ms < t->second_ms + (is_frequent ? 2 * SECOND_MS : SECOND_MS);
}

/* Returns NULL if all entries are in use. */
static struct leased_table *add(struct load_lease_cache *cache, const char *db, const char *table,
                                uint64_t now_ms)
{
    for (struct leased_table *t = cache->tables; t < cache->tables + LOAD_LEASE_CACHE_TABLES; t++) {
        if (is_in_use(t, now_ms))
            continue;
        drop_all(t);
        *t = (struct leased_table){.cache = cache, .second_ms = now_ms};
        snprintf(t->db, sizeof t->db, "%s", db);
        snprintf(t->table, sizeof t->table, "%s", table);
        return t;
    }
    return NULL;
}

void load_lease_cache_close(struct load_lease_cache *cache)
{
    for (size_t i = 0; i < LOAD_LEASE_CACHE_TABLES; i++)
        drop_all(&cache->tables[i]);
}

bool load_lease_cache_claim(struct load_lease_cache *cache, const char *db, const char *table,
                            const struct load_options *options, uint64_t bytes,
                            struct load_lease_claim *claim, struct msg_txn_begin_reply *plan)
{
    struct leased_table *t = find(cache, db, table);

    if (t == NULL)
        return false;
    drop_unusable(cache, t, 0);
    struct held_lease *lease = t->current;
    if (lease == NULL || !small_load_qualifies(options, &lease->reply.plan, bytes))
        return false;
    *plan = lease->reply.plan;
    plan->schema = schema_share(&lease->reply.plan.schema);
    plan->txn += lease->claimed;
    plan->rowset += lease->claimed++;
    memcpy(plan->label, options->label, sizeof plan->label);
    lease->refcount++;
    *claim = (struct load_lease_claim){.lease = lease,
                                       .ends_ms = lease->asked_ms + LOAD_LEASE_MS,
                                       .finished_before = lease->reply.finished_before};
    return true;
}

void load_lease_claim_release(struct load_lease_claim *claim, struct msg_txn_begin_reply *plan)
{
    schema_close(&plan->schema);
    msg_txn_begin_reply_init(plan);
    release(claim->lease);
    *claim = (struct load_lease_claim){0};
}

static void on_reply(void *data, const struct rpc_reply *reply)
{
    struct leased_table *t = data;
    struct held_lease *lease = tg_must_calloc(1, sizeof *lease);

    t->asking = false;
    if (reply->err != 0 || reply->header.len > REPLY_BYTES_MAX ||
        msg_load_lease_reply_decode(reply->header, &lease->reply) != 0) {
        t->retry_ms = clock_monotonic_ms(t->cache->clock) + RETRY_MS;
        free(lease);
        return;
    }
    lease->refcount = 1;
    lease->asked_ms = t->asked_ms;
    lease->epoch = t->asked_epoch;
    TG_CHECK(t->next == NULL);
    *(t->current == NULL ? &t->current : &t->next) = lease;
}

static void ask(struct leased_table *t, uint32_t ids, uint64_t now_ms)
{
    const struct load_lease_cache *cache = t->cache;
    struct msg_load_lease message = {.node = atomic_load(&cache->identity->node),
                                     .epoch = atomic_load(&cache->identity->epoch),
                                     .count = MIN(MAX(ids, IDS_MIN), LOAD_LEASE_IDS_MAX)};
    struct buf header = BUF_INIT;

    memcpy(message.db, t->db, sizeof message.db);
    memcpy(message.table, t->table, sizeof message.table);
    msg_load_lease_encode(&message, &header);
    t->asking = true;
    t->asked_ms = now_ms;
    t->asked_epoch = message.epoch;
    cache->calls->leader(cache->calls->ctx, MSG_LOAD_LEASE, &header, RENEW_MS, on_reply, t);
}

static bool needs_lease(const struct leased_table *t, uint64_t now_ms)
{
    const struct held_lease *lease = t->current;

    if (t->asking || t->next != NULL || now_ms < t->retry_ms)
        return false;
    return lease == NULL || lease->claimed >= lease->reply.count / 4 * 3 ||
           now_ms >= lease->asked_ms + RENEW_MS;
}

void load_lease_cache_count(struct load_lease_cache *cache, const char *db, const char *table)
{
    const uint64_t now_ms = clock_monotonic_ms(cache->clock);
    struct leased_table *t = find(cache, db, table);

    if (cache->loads_min == 0 || (t == NULL && (t = add(cache, db, table, now_ms)) == NULL))
        return;
    if (now_ms >= t->second_ms + SECOND_MS) {
        t->loads_before = now_ms < t->second_ms + 2 * SECOND_MS ? t->loads : 0;
        t->loads = 0;
        t->second_ms = now_ms;
    }
    t->loads++;
    const uint32_t rate = MAX(t->loads, t->loads_before);
    drop_unusable(cache, t, 0);
    if (rate >= cache->loads_min && needs_lease(t, now_ms))
        ask(t, 2 * rate, now_ms);
}

void load_lease_cache_forget(struct load_lease_cache *cache, const char *db, const char *table)
{
    struct leased_table *t = find(cache, db, table);

    if (t == NULL)
        return;
    drop_all(t);
    t->loads = t->loads_before = 0;
}

void load_lease_cache_trim(struct load_lease_cache *cache, txn_id low_water)
{
    for (size_t i = 0; i < LOAD_LEASE_CACHE_TABLES; i++)
        drop_unusable(cache, &cache->tables[i], low_water);
}
