/* SPDX-License-Identifier: Apache-2.0 */
/* The state of one attempt to mirror a database. After an error it is discarded, and the next attempt
 * starts from the position table, as after a crash. Single-threaded.
 *
 * The invariant: in every version of the position table, each table that is `current` has exactly the
 * source's transactions that committed before `lsn`. The slot retains all that a delayed table lacks.
 *
 * TG_DATA_QUALITY from the copy or load of a table stops that table; see stop.h. TG_INVALID and TG_IO,
 * which is a failure of the spill file, need an operator and end the process. Other errors may pass. */
#ifndef TG_CLIENT_MIRROR_MIRROR_H
#define TG_CLIENT_MIRROR_MIRROR_H

#include <signal.h>

#include "client/cli/progress_bar.h"
#include "client/mirror/copy_state.h"
#include "client/mirror/layout.h"
#include "client/mirror/source.h"
#include "client/mirror/spool.h"
#include "client/mirror/stamp.h"
#include "client/mirror/target.h"
#include "common/base/clock.h"
#include "common/base/hash.h"
#include "common/types/ids.h"

#define POSITION_TABLE "_mirror"
#define JSON_LINES     "format: json\r\nread_json_by_line: true\r\n"
/* A reason for a copy; see layout.h. */
#define COLUMNS_IN_DOUBT "a change has columns that cannot be told apart"
/* Why a table is altering; see publication_read_doubtful(). */
#define PUBLICATION_IN_DOUBT \
    "it awaits the end of a transaction that drops it or alters its publication"

enum { MIRROR_TABLES_MAX = 1000 }; /* one transaction must be able to load them all */

enum table_state {
    TABLE_COPYING,  /* its changes go to its staging table, and are ignored without one */
    TABLE_SKIPPED,  /* has stopped, or was never mirrored; see `reason` */
    TABLE_ALTERING, /* follows the stream, but has later columns or an earlier name, or is delayed */
    TABLE_CURRENT,
    TABLE_REMOVED /* until the next commit deletes its row */
};

/* A partition that the stream has introduced for a change in transaction `xid`, which commits at `lsn`. */
struct written_partition {
    uint32_t oid, xid;
    uint64_t lsn;
    bool is_identified; /* see definition_is_identified() */
};

/* What a batch has for one table; for a delayed table, all batches since its delayed_lsn. */
struct table_changes {
    struct spool spool;    /* before each RELATION, it has the 4 bytes of relation_serial */
    struct buf partitions; /* of struct written_partition */
    bool has_rows, has_relation, is_truncated;
    bool has_unchanged, has_old_rows; /* the latter: an update or a delete */
    bool may_move_unchanged;          /* to another key */
    bool are_postponed;               /* the present batch does not load them */
    uint64_t invalid_count;           /* of values that its last load has replaced by NULL */
    struct layout_history layouts;    /* after its last load */
};

struct mirror_table {
    uint32_t oid;
    char name[NAME_BYTES];
    enum table_state state;
    char reason[TG_ERRMSG_MAX];
    char note[TG_ERRMSG_MAX]; /* LISTED_NOTE, which is saved as the reason of a current table */
    uint64_t listed_hash;     /* of its definition in the source */
    uint64_t failed_hash;     /* that hash at position_stop(); 0 after position_mark() */
    uint64_t retry_us;        /* when that failure is forgotten, since 1970; 0 for never */

    /* If this is not 0, the table is delayed: its load was refused, so its destination has only the
     * commits before this position. See stream.c. */
    uint64_t delayed_lsn;
    uint64_t repeat_ms; /* when a refused load or statement is repeated; 0 if there is none */

    /* If this is not NULL, `id`, `version` and `definition` describe the staging table. */
    struct staging *staging;
    struct copy_wait wait;
    /* The table to which the mirror gave the name. Unlike `id`, this stays if someone changes it. */
    uint64_t own_id;

    uint64_t id, version; /* in Tidegate; id is 0 if the table is not as the mirror left it */
    struct definition *definition; /* of the table in Tidegate; NULL before the first copy */
    struct definition *earlier;    /* while it is altering: what it had before */
    uint64_t altered_lsn;          /* from which it is current again */
    uint64_t bytes;                /* in the source, roughly */
    bool is_leaving; /* at altered_lsn it takes next_name, or is dropped if that is "" */
    char next_name[NAME_BYTES];
    uint64_t saved_version;
    bool is_unsaved; /* in more than its version */
    bool is_listed;
    bool may_be_unpublished; /* so it cannot be current; see publication_read_doubtful() */
    bool is_declared;        /* as incomplete; see freshness.c */
    /* The values that --invalid-as-null has replaced since they were last logged, and when that was. */
    uint64_t invalid_count, invalid_logged_ms;
    struct buf relation;           /* its last RELATION message */
    uint32_t relation_serial;      /* counts those messages */
    struct layout_history layouts; /* as of the position */
    /* The stream may have rows of a partition that only `earlier` has. That may have been attached again
     * with other bounds before it was removed, so all rows are checked against the known bounds. */
    bool has_written_removed;
    struct table_changes changes;
    UT_hash_handle hh;
};

/* The start of a commit record, and its time. With the time 0, only a position. */
struct source_commit {
    uint64_t lsn, us;
};

enum { WAL_SAMPLES = 60 };

/* At the monotonic time `ms`, the source's WAL ended at `lsn` or before. */
struct wal_sample {
    uint64_t lsn, ms;
};

/* See freshness.c. Times are monotonic. */
struct mirror_freshness {
    bool keeps_deadline; /* it runs until it is stopped, or in place of one that does */
    bool is_unsupported; /* the cluster was below feature level 4 at the last request */
    struct target_declaration declared; /* from the last response */
    uint64_t checksum; /* of the list that was last sent; 0 if the list must be sent again */
    struct wal_sample samples[WAL_SAMPLES];
    uint64_t renewed_ms; /* the instant from which the deadline counts */
};

/* What the open stream has delivered. Batches without changes may not have been committed. */
struct stream_progress {
    uint64_t first_lsn; /* the position when it was opened */
    uint64_t lsn;       /* all commits before it have been received */
    struct source_commit last;
    uint64_t apply_ms;   /* that the last batch took */
    bool lacks_relation; /* it has sent a RELATION message that no table has kept */
};

/* The copies and the stream take turns. Zero while no table is copied. */
struct copy_turn {
    uint64_t ended_ms; /* of the copies' last turn */
    uint64_t lsn;      /* the end of the WAL at that time, to which the stream catches up */
    bool has_work;     /* so a batch ends and commits as soon as it reaches `lsn` */
    unsigned snapshot_failures; /* in a row */
};

struct mirror {
    const char *url;
    char *settings[SETTING_COUNT];
    char *accepted_tables; /* the --tables that was saved for this source, or "" */
    bool is_brief;         /* it will exit by itself, so a running mirror makes way for it */
    const volatile sig_atomic_t *stopping;
    struct source catalog, stream, snapshot, ranges;
    struct stream_progress received;
    struct copy_turn turn;
    struct target target;
    struct mirror_freshness freshness;
    struct mirror_table *tables; /* by oid */
    struct stop_refusals *refusals;

    struct target_table position; /* the position table, as this process left it */
    bool has_copy_columns;        /* its last writer has maintained those of copy_state.h */
    uint64_t lsn; /* 0 if there is no usable slot: one is created, and all tables are copied */
    struct source_commit last; /* the stream has no other between it and `lsn` */
    char source_id[64];        /* of the cluster and the database */
    uint64_t timeline;
    struct stamp stamp;           /* see position_stamp() */
    uint64_t publication_version; /* see publication.h; 0 if release 0.3 has saved the position */
    uint64_t written_version; /* of the position table, according to the row that was read; or 0 */
    uint64_t source_lsn;      /* the end of its WAL */
    uint64_t lag_ms, retained_bytes;

    uint64_t next_look_ms;  /* at the catalog, even if it is unchanged; 0 for never */
    unsigned skipped_count; /* after the last look at the catalog */
    bool has_new_commands;  /* for an administrator; that look prints them */

    char catalog_hash[48];
    uint64_t catalog_lsn; /* after all DDL that it has seen; 0 until it is needed */
    bool is_list_stale;   /* the tables must be compared again, even if that hash is unchanged */
    bool is_reconciling;  /* so new tables may be missing */
    uint64_t saved_ms, reported_ms;
    bool has_progressed;
    FILE *spill;               /* of the spools; see spool.h */
    struct pg_message message; /* scratch space */
    struct progress_bar bar;
    uint64_t copied_bytes;
    struct tg_errmsg msg;
};

/* Whether a timestamptz becomes a TIMESTAMP, and the tables are in UTC; see SETTING_TYPES. */
static inline bool mirror_keeps_instants(const struct mirror *m)
{
    return m->settings[SETTING_TYPES][0] != '\0';
}

/* Whether this attempt has yet to finish a look at the catalog. The first logs old warnings again. */
static inline bool mirror_is_first_look(const struct mirror *m)
{
    return m->catalog_hash[0] == '\0';
}

#define FOR_EACH_TABLE(table, m) \
    for (struct mirror_table *table = (m)->tables; table != NULL; table = table->hh.next)

/* Whether the stream's changes are applied to the table, or to its staging table. */
static inline bool mirror_table_follows(const struct mirror_table *table)
{
    return table->state == TABLE_CURRENT || table->state == TABLE_ALTERING ||
           table->staging != NULL;
}

/* Whether the table, or its staging table, waits for the position to reach altered_lsn. */
static inline bool mirror_table_is_altering(const struct mirror_table *table)
{
    return table->state == TABLE_ALTERING || table->earlier != NULL;
}

static inline bool mirror_table_is_delayed(const struct mirror_table *table)
{
    return table->delayed_lsn != 0;
}

/* The name of the table in Tidegate that gets the table's changes. */
static inline const char *mirror_table_destination(const struct mirror_table *table)
{
    return table->staging != NULL ? table->staging->name : table->name;
}

/* Whether a copy has ever taken the table's name. Until then, a table of that name is someone else's. */
static inline bool mirror_table_has_original(const struct mirror_table *table)
{
    return table->own_id != 0 || copy_state_original(table).definition != NULL;
}

/* Whether the table's copy cannot be read in ranges. */
static inline bool mirror_table_needs_snapshot(const struct mirror_table *table)
{
    return table->staging != NULL ? table->staging->needs_snapshot : !table->wait.has_key;
}

static inline uint64_t mirror_now_ms(void)
{
    return clock_monotonic_ms(clock_system());
}

/* Whether a statement that renames or drops the table, or deletes its rows, must wait, because the table
 * is delayed or a refused statement is not to be repeated yet. */
static inline bool mirror_table_awaits_repeat(const struct mirror_table *table)
{
    return mirror_table_is_delayed(table) || mirror_now_ms() < table->repeat_ms;
}

/* Whether the stream may name former partitions of the table that have a left-out column. */
static inline bool mirror_table_needs_backlog(const struct mirror_table *table)
{
    const struct definition *d = table->definition;

    return d != NULL && d->is_partitioned && d->has_nulled;
}

/* The advisory locks in the source. The running mirror has the first. A brief one takes the second
 * to ask for it. */
#define LOCK_RUNNING "hashtext(current_setting('tidegate.slot')), 1"
#define LOCK_WANTED  "hashtext(current_setting('tidegate.slot')), 2"

/* ---- position.c ---- */

struct mirror_table *position_find(const struct mirror *m, uint32_t oid);
struct mirror_table *position_add(struct mirror *m, uint32_t oid, const char *name);
/* A table with a staging table stays TABLE_COPYING if `state` is TABLE_ALTERING or TABLE_CURRENT,
 * which then refer to the staging table. Any other state abandons the copy. A delayed table stays so
 * with TABLE_ALTERING, and must not become TABLE_CURRENT. One that may be unpublished becomes
 * TABLE_ALTERING instead of TABLE_CURRENT. */
void position_mark(struct mirror_table *table, enum table_state state, const char *reason);
/* Stops a table after an error that concerns only that table, and logs `reason`, which says what
 * to do. The table keeps its rows, and stop.h says when it is read again.
 * The caller aborts any transaction with a part of the failed load, and then commits. */
void position_stop(struct mirror_table *table, const char *reason);
unsigned position_count(const struct mirror *m, enum table_state state);
bool position_has_followers(const struct mirror *m);
/* Whether a refused load or statement has yet to be repeated. */
bool position_has_repeats(const struct mirror *m);
/* The position before which no table needs the stream: m->lsn, unless a table is delayed. */
uint64_t position_oldest_lsn(const struct mirror *m);
/* For a new source: gives each table the oid that the source's table of its name has. */
int position_match_names(struct mirror *m);
void position_clear_changes(struct mirror_table *table);
void position_clear(struct mirror *m);
/* Reads the position table, if it exists. Keeps the slot, the tables and the publication of
 * m->settings if they are set. */
int position_read(struct mirror *m);
/* Creates the table or reads it again, and aborts the transaction that a predecessor has left open. */
int position_take(struct mirror *m);
/* Lists Tidegate's tables once the last commit is visible. TG_CONFLICT if there is another writer. */
int position_refresh(struct mirror *m);
/* Writes a stamp to the source, which the next commit saves. Call it between reading outside the stream
 * and committing the result: a source that is restored to an earlier time then lacks the stamp.
 * Also writes the source's copy of the column rules. */
int position_stamp(struct mirror *m);
/* Opens a transaction unless there is one. */
int position_begin(struct mirror *m);
/* Commits the loads so far, if any, together with the position and the states of the tables. */
int position_commit(struct mirror *m);

/* ---- freshness.c ---- */

/* Declares the tables that are not current. Call it before a commit, and with is_visible once that
 * commit is visible. Only the second call takes tables off the list. */
int freshness_declare_tables(struct mirror *m, bool is_visible);
/* Stores a sample. The stored ones are spread evenly over the last span_s seconds. Pure. */
void freshness_add_sample(struct mirror_freshness *f, struct wal_sample sample, uint64_t span_s);
/* The time of the newest sample that the position `lsn` has reached, or 0. Pure. */
uint64_t freshness_applied_ms(const struct mirror_freshness *f, uint64_t lsn);
/* Renews the deadline if that is due and deserved. All commits before `lsn` have been applied, and
 * m->source_lsn was read no earlier than source_ms. */
int freshness_note_position(struct mirror *m, uint64_t lsn, uint64_t source_ms);
/* Removes the deadline, and keeps the list. */
int freshness_end_deadline(struct mirror *m);
/* Removes the deadline and the list. */
int freshness_clear(struct mirror *m);

/* ---- reconcile.c ---- */

/* Compares both catalogs with the tables, and publishes, alters, renames, drops or marks those.
 * TG_BUSY if a brief mirror wants to run. */
int reconcile_tables(struct mirror *m);
/* Whether the position has reached a rename, drop or deletion that reconcile_tables() has put off. */
bool reconcile_is_due(const struct mirror *m);
/* Gives the table in Tidegate the columns of `to`. TG_REFUSED if ALTER TABLE cannot. */
int reconcile_columns(struct mirror *m, struct mirror_table *table, const struct definition *to);

/* ---- changes.c ---- */

/* Loads the table's changes. TG_STALE, with the reason as the message, if it needs a new copy. */
int changes_load(struct mirror *m, struct mirror_table *table);

/* ---- stream.c ---- */

/* Applies one batch of the commits before `end`. Opens m->stream if it is closed, and closes it at
 * `end`. */
int stream_step(struct mirror *m, uint64_t end);
/* Repeats that until the position is `end`. */
int stream_follow(struct mirror *m, uint64_t end);

/* ---- copy.c ---- */

/* Opens m->snapshot, and brings the mirror to exactly its position. */
int copy_open_snapshot(struct mirror *m);
/* Locks a table until the next call, and returns its definition, which the caller frees. That is NULL if
 * the snapshot can no longer read the table. */
int copy_lock_table(struct mirror *m, uint32_t oid, struct definition **definition);
/* Advances the copies for about a second, if it is their turn. Call it before each batch. */
int copy_step(struct mirror *m);

/* ---- verify.c ---- */

/* Prints a line for each table. TG_INVALID if any differs or is not mirrored. */
int verify_tables(struct mirror *m);

#endif
