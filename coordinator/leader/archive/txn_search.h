/* SPDX-License-Identifier: Apache-2.0 */
/* Finds transactions wherever they are, in memory or in the archive. Use it on the leader's loop.
 *
 * Matches in memory are copied when the search starts. Everything evicted before then is in the
 * archive (rule 21: archive before eviction), so a concurrent eviction cannot hide a
 * transaction. */
#ifndef TG_COORDINATOR_LEADER_ARCHIVE_TXN_SEARCH_H
#define TG_COORDINATOR_LEADER_ARCHIVE_TXN_SEARCH_H

#include "coordinator/leader/archive/archive_store.h"
#include "coordinator/machine/state/state.h"

enum {
    TXN_SEARCH_SCAN_MAX = 200000,      /* archived records that one scan examines */
    TXN_SEARCH_REFERENCES_MAX = 16384, /* that a search collects before it fetches their records */
    TXN_SEARCH_ANY = '?' /* in a prefix, matches any character; no label contains it */
};

enum txn_search_kind {
    TXN_SEARCH_ID,    /* in any database, of any age */
    TXN_SEARCH_LABEL, /* of any age */
    /* The others cover the transactions whose labels have not expired. */
    TXN_SEARCH_RANGE,  /* all matches among the `limit` ids from `id` on */
    TXN_SEARCH_NEWEST, /* the newest matches; ends at the scan limit */
    TXN_SEARCH_PREFIX  /* all matches, or any `limit` of them; fails at the scan limit */
};

struct txn_query {
    enum txn_search_kind kind;
    txn_id id;
    db_id db;
    char label[LABEL_BYTES]; /* or the prefix, which may be empty */
    uint32_t limit;          /* of results; at least 1 */
    bool is_exact;           /* TXN_SEARCH_NEWEST fails if it may have missed a match */
    bool unfinished_only;    /* `matches` rejects final states, so a listing skips the archive */
    bool (*matches)(void *data, const struct txn *txn); /* a further condition, or NULL */
};

/* Called once; before txn_search returns if the archive is not needed. `newest` is NULL if nothing
 * matched. It is linked to the other results through older_label, and all are valid only during the
 * call. Errors: TG_QUORUM (the archive could not be read; retry), TG_REFUSED (the result may be among
 * rows that the archive has lost) and TG_TOO_LARGE. */
typedef void txn_search_done(void *data, int err, const char *error, const struct txn *newest);

/* Copies the query, and does not use the state after it returns. */
void txn_search(struct archive_store *store, const struct state *state,
                const struct txn_query *query, txn_search_done *done, void *data);

#endif
