/* SPDX-License-Identifier: Apache-2.0 */
/* Describes what a table's unfinished copy has done, and what it waits for; copy.c explains why.
 * Pure. The functions exit if memory runs out. */
#ifndef TG_CLIENT_MIRROR_TABLE_COPY_STATE_H
#define TG_CLIENT_MIRROR_TABLE_COPY_STATE_H

#include "client/mirror/format/definition.h"
#include "common/types/ids.h"

/* A table in Tidegate. */
struct stored_table {
    uint64_t id; /* 0 if the table is not as the mirror left it */
    uint64_t version;
    struct definition *definition; /* NULL before the first copy */
    /* How many of the mirror's loads `version` has counted since it was last compared with the table's.
     * Only in memory. Too low a number can cause a needless copy, but hides no write. */
    uint64_t unchecked_loads;
};

/* A copy that has a staging table. A key is PostgreSQL's text of its columns, each with a NUL. */
struct staging {
    /* Saved in the position table: */
    char name[NAME_BYTES];
    struct stored_table original; /* what readers see meanwhile; owns its definition */
    bool is_exported;             /* a saved copy that began below feature level 4 */
    bool is_renamed;              /* the last step finds the table's name free */
    uint64_t order_hash;          /* of the index's order, which last_key refers to */
    struct buf last_key;          /* that a range has read; empty before the first row */
    bool is_read;                 /* the ranges have reached the end of the table */
    struct buf moved_keys;        /* of the rows that must be read again */
    uint64_t read_lsn;            /* with is_read: after all commits that any read has seen */
    uint64_t rows, bytes;         /* that the ranges have read */

    /* Only in memory: */
    uint64_t statement_rows; /* to ask for at once; 0 until that has been measured */
    unsigned rereads;        /* of moved_keys since is_read, unless they lowered least_left */
    size_t least_left;       /* bytes of moved_keys after an incomplete one of those, or 0 */
    bool needs_snapshot;     /* ranges cannot finish the copy */
};

/* What the next step of a table's copy waits for. Only in memory. */
struct copy_wait {
    char *listed;       /* the latest definition in the source, or NULL while it is not published */
    bool has_key;       /* in `listed` */
    uint64_t start_lsn; /* from here the stream has all changes, as `listed` defines; or 0 */
    bool knows_writers; /* otherwise the source's locks must be read to complete `writers` */
    struct buf writers; /* uint32_t: the transactions that must end first */
    size_t old_writers; /* how many of those the last check has found running */
    uint64_t since_ms;  /* when the wait for them began, or 0 */
    uint64_t retry_ms;  /* after a failed step: the time of the next */
    unsigned failures;  /* of consecutive steps */
    bool had_turn;      /* in the present turn */
    bool is_reported;   /* the table's reason names a wait or a failure */
};

struct mirror_table;

/* Forgets the writers and the position that a copy has waited for. */
void copy_state_reset_wait(struct copy_wait *wait);
/* Whether the destination of a following table has exactly the source's rows at the position `lsn`. */
bool copy_state_is_exact(const struct mirror_table *table, uint64_t lsn);

/* Sets wait.listed to a copy of `text`, which may be NULL. */
void copy_state_note_listed(struct mirror_table *table, const char *text);
/* Notes a transaction that the next range must see. */
void copy_state_note_writer(struct mirror_table *table, uint32_t xid);
/* Appends the key of a row, which has one value for each column. */
void copy_state_append_key(const struct definition *d, const struct pg_value *row, struct buf *out);
/* Notes that a row must be read again. Returns false if there are too many of those. */
bool copy_state_note_moved(const struct mirror_table *table, const struct pg_value *row);

#endif
