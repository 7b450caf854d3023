/* SPDX-License-Identifier: Apache-2.0 */
/* Defines the state of one attempt to mirror a database. After an error it is discarded, and the next
 * attempt starts from the position table, as after a crash. Single-threaded.
 *
 * The invariant: in every version of the position table, each table that is `current` has exactly the
 * source's transactions that committed before `lsn`. The slot retains all that a delayed table lacks.
 *
 * TG_DATA_QUALITY from the copy or load of a table stops that table; see stop.h. TG_INVALID and TG_IO,
 * which is a failure of the spill file, need an operator and end the process. Other errors may pass. */
#ifndef TG_CLIENT_MIRROR_ATTEMPT_MIRROR_H
#define TG_CLIENT_MIRROR_ATTEMPT_MIRROR_H

#include <signal.h>

#include "client/cli/progress_bar.h"
#include "client/mirror/source/source.h"
#include "client/mirror/source/stamp.h"
#include "client/mirror/table/table_state.h"
#include "client/mirror/target/target.h"
#include "common/base/clock.h"

#define POSITION_TABLE "_mirror"
#define JSON_LINES     "format: json\r\nread_json_by_line: true\r\n"

enum { MIRROR_TABLES_MAX = 1000 }; /* one transaction must be able to load them all */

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
    bool has_copy_columns;        /* it is known to have ADDED_COLUMNS; see position.c */
    uint64_t lsn; /* 0 if there is no usable slot: one is created, and all tables are copied */
    struct source_commit last; /* the stream has no other between it and `lsn` */
    char source_id[64];        /* of the cluster and the database */
    uint64_t timeline;
    struct stamp stamp;           /* see position_stamp() */
    uint64_t publication_version; /* see publication.h; 0 if release 0.3 has saved the position */
    uint64_t written_version; /* of the position table, according to the row that was read; or 0 */
    uint64_t source_lsn;      /* the end of its WAL */
    uint64_t lag_ms, retained_bytes;
    uint64_t retained_bytes_max; /* max_slot_wal_keep_size, or UINT64_MAX */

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

static inline uint64_t mirror_now_ms(void)
{
    return clock_monotonic_ms(clock_system());
}

/* The advisory locks in the source. The running mirror has the first. A brief one takes the second
 * to ask for it. */
#define LOCK_RUNNING "hashtext(current_setting('tidegate.slot')), 1"
#define LOCK_WANTED  "hashtext(current_setting('tidegate.slot')), 2"

#endif
