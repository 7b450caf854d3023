/* SPDX-License-Identifier: Apache-2.0 */
/* The load leases that this node holds (rule 24: a leased id begins once), with their decoded
 * plans.
 *
 * A lease costs a log entry and ids, so the cache asks for one only while a table gets small loads
 * frequently, and does so in the background: no load waits for a lease. It need not know whether a
 * lease is still valid, because the log checks that. Loop only. */
#ifndef TG_PARTICIPANT_INGEST_LOAD_LEASE_CACHE_H
#define TG_PARTICIPANT_INGEST_LOAD_LEASE_CACHE_H

#include "common/base/clock.h"
#include "common/proto/msg_txn.h"
#include "formats/text/load_options.h"
#include "participant/ingest/load_calls.h"
#include "participant/link/node_identity.h"

enum { LOAD_LEASE_CACHE_TABLES = 32 };

struct held_lease;

struct leased_table {
    struct load_lease_cache *cache;
    char db[NAME_BYTES], table[NAME_BYTES];
    uint64_t second_ms;           /* when the current second of counting began */
    uint32_t loads, loads_before; /* in the current second, and in the one before */
    bool asking;
    uint64_t asked_ms, asked_epoch;
    uint64_t retry_ms; /* no request until then */
    struct held_lease *current, *next;
};

/* Set the first four members and zero the rest. The pointers are borrowed. */
struct load_lease_cache {
    const struct load_calls *calls;
    struct clock *clock;
    const struct node_identity *identity;
    uint32_t loads_min; /* small loads into a table within a second; 0 for no leases */
    struct leased_table tables[LOAD_LEASE_CACHE_TABLES];
};

/* One load's use of a lease. */
struct load_lease_claim {
    struct held_lease *lease; /* NULL if there is none */
    uint64_t ends_ms;         /* monotonic; the log may refuse the load after that */
    uint64_t finished_before; /* for MSG_LOAD_FAILED */
};

/* All claims must be released, and the calls to the leader must have ended. */
void load_lease_cache_close(struct load_lease_cache *cache);

/* If the table has a lease under which the load qualifies as small, takes the next ids and returns
 * true. *plan must be empty. It gets its own schema, and shares the rest with other loads,
 * read-only. */
bool load_lease_cache_claim(struct load_lease_cache *cache, const char *db, const char *table,
                            const struct load_options *options, uint64_t bytes,
                            struct load_lease_claim *claim, struct msg_txn_begin_reply *plan);
/* Leaves the claim and its plan empty. */
void load_lease_claim_release(struct load_lease_claim *claim, struct msg_txn_begin_reply *plan);

/* Counts a successful load that used a lease or could have, and asks for one if that is due. */
void load_lease_cache_count(struct load_lease_cache *cache, const char *db, const char *table);
/* Drops the table's leases and restarts its count of loads. Call it when a leased load has to
 * discard the rows that it wrote. */
void load_lease_cache_forget(struct load_lease_cache *cache, const char *db, const char *table);
/* Drops the leases that have expired, or that the cluster's txn_low_water shows to have ended. */
void load_lease_cache_trim(struct load_lease_cache *cache, txn_id low_water);

#endif
