/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a table at one version. Each tablet is read locally if this node has a healthy replica,
 * otherwise from a peer, failing over if a replica is lagging, corrupt or unreachable. Blocks, so
 * it must run on a worker thread. */
#ifndef TG_PARTICIPANT_READ_TABLE_READER_H
#define TG_PARTICIPANT_READ_TABLE_READER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/base/memory_account.h"
#include "common/proto/msg_read.h"
#include "common/types/vector.h"
#include "participant/link/node_identity.h"
#include "participant/link/peer_client.h"
#include "participant/storage/store/store.h"
#include "participant/storage/tablet/tablet_set.h"

enum {
    TABLE_READER_PEER_MS = 10000, /* timeout for one block from a peer, before failing over */
    TABLE_READER_BIND_MS = 12000, /* waiting for a bind; outlasts a publish request that hangs */
    TABLE_READER_ORDERED_ROWS = 65536 /* merge read-ahead, over all tablets */
};

struct table_reader_context {
    struct store *store;
    struct tablet_set *tablets;
    struct peer_monitor *monitor; /* may be NULL */
    struct peer_clients *peers;   /* if NULL, a read that needs a peer fails with TG_UNREACHABLE */
    const struct node_identity *identity;
    struct thread_pool *helpers;  /* for parallel_read.h and reads_ahead; may be NULL */
    struct memory_budget *memory; /* of reads; may be NULL */
    struct spool_space *spools;   /* for rows that a reader cannot hold in memory; may be NULL */
};

/* The memory account of one read. */
struct read_memory {
    struct memory_account *account, *outer;
};

/* Opens and enters it. Unless `may_wait` is set, memory that is not free at once is refused. */
struct read_memory read_memory_begin(const struct table_reader_context *context, uint64_t user,
                                     const atomic_bool *stop, bool may_wait);
/* Leaves and closes it. If the read failed for lack of memory, says so in `msg`. */
void read_memory_end(struct read_memory memory, int err, struct tg_errmsg *msg);

/* Nodes that failed to respond during a read. Its other tablets avoid starting with them. */
struct unresponsive_nodes {
    uint32_t count;
    node_id nodes[NODES_MAX];
};

struct table_read {
    const struct msg_read_point_reply *point; /* resolved version, tablets and nodes */
    enum read_tablet_mode mode;
    uint32_t column_count;
    const uint32_t *columns; /* stored column ids, in output order */
    bool include_deleted;
    bool all_tombstones; /* also those of expired versions, which a sequence column keeps */
    bool in_key_order;   /* merge the tablets instead of concatenating them */
    bool with_versions;  /* READ_TABLET_ROWS: also the version that wrote each row */
    bool keeps_text;     /* see MSG_READ_TABLET */
    bool defers_nested;  /* likewise */
    bool
        reads_ahead; /* a helper may read the next batch of an unordered read while the callback runs */
    uint32_t tablet_count;
    const uint32_t *tablets;                /* ascending indexes into the point's; NULL = all */
    struct slice from, to;                  /* encoded keys: [from, to) */
    const struct read_condition *condition; /* READ_TABLET_ROWS; may be NULL */
    struct read_stats *stats;               /* if not NULL, the work is added to it */
    uint64_t examined_max;   /* if not 0, TG_LIMIT beyond it, or instead of waiting for a bind */
    uint64_t limit;          /* rows; 0 = all */
    const atomic_bool *stop; /* optional cancellation flag, checked between blocks */
    struct unresponsive_nodes *unresponsive; /* optional; shares them with related reads */
    /* Optional, per tablet of the point: whether this range applies. See MSG_READ_TABLET. */
    const bool *only_written;
    version_t written_after, written_until;
    version_t only_load; /* see MSG_READ_TABLET */
    /* If the point has a precommitted transaction. The sides of a difference may leave out rows that
     * are equal in both. */
    enum precommit_use precommit_use;
    /* READ_TABLET_CHANGES: up to this many leading rows of the first version may be left out unread.
     * Needs zeroed stats, whose rows_skipped says how many were by the time of the first batch. */
    uint64_t skip_rows;
};

/* Receives a batch, valid during the call. versions is set only by with_versions and for
 * READ_TABLET_CHANGES, whose rows arrive in version order. A nonzero return ends the read with that error. */
typedef int table_reader_rows(void *data, const struct vector *columns,
                              const struct vector *versions, uint32_t rows);

/* Returns 0 after the last row. Errors: TG_UNREACHABLE (no replica could serve a tablet),
 * TG_CORRUPT, TG_EXPIRED, TG_CANCELED, or the callback's. Rows delivered before an error are a partial result
 * and must not be presented as complete. */
int table_reader_run(const struct table_reader_context *context, const struct table_read *read,
                     table_reader_rows *rows, void *data, struct tg_errmsg *msg);

/* The same read, pulled by the caller. It must be in key order, or of changes. */
struct table_cursor;

/* The arguments must outlive the cursor. Performs no I/O. Returns 0 or TG_NOMEM; close the cursor in
 * either case. */
int table_cursor_open(const struct table_reader_context *context, const struct table_read *read,
                      struct table_cursor **cursor);
/* Accepts NULL. */
void table_cursor_close(struct table_cursor *cursor);
/* Returns up to `max` rows, which are valid until the next call; *rows is 0 at the end. `max` also
 * limits the read-ahead in each tablet. If the columns include the key, any versions follow them. Fails as table_reader_run does. */
int table_cursor_next(struct table_cursor *cursor, uint32_t max, const struct vector **columns,
                      uint32_t *rows, struct tg_errmsg *msg);

#endif
