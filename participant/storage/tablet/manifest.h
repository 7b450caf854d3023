/* SPDX-License-Identifier: Apache-2.0 */
/* A manifest tells a read where one replica keeps the rows of each version. Every load first enters
 * the changelog. A flush then sorts small loads into *runs*, and leaves large ones, the *bulk
 * versions*, in the changelog. Here is a tablet of a DUPLICATE table with flushed = 9:
 *
 *              era 0                   | era 5                 | era 8
 *   version    1     2     3     4     | 5         6     7     | 8             9     10
 *   action     load  load  bulk  bulk  | TRUNCATE  load  load  | RESTORE to 3  load  load
 *   runs       [  base  ]              | [       base       ]  | [base]        [run]
 *   changelog              [  span  ]  |                       |    |                [tail]
 *                          ^                                        |
 *                          +---------------- parent ----------------+
 *
 * - An *era* begins with a version that replaces all earlier rows: a TRUNCATE, an overwrite or a
 *   restore. The era is named after that version. A read of version 7 needs only era 5.
 * - A *base* is a run that needs no earlier run. Each era begins with a base, even an empty one.
 * - A *span* is a range of bulk versions. A read of version 4 merges the first base with versions 3
 *   and 4 of the changelog.
 * - The *tail* is the versions that are not flushed yet. They too are read from the changelog.
 * - A restore copies no rows at first. Its base only names a *parent*, so a read of version 9 merges
 *   run 9 with what a read of version 3 returns. A later merge *copies* the restore: it writes the rows
 *   of versions 1 and 2 into base 8, and clears the parent.
 * - That merge leaves out bulk versions. Era 8 instead *inherits* version 3, and is its *heir*. The
 *   changelog keeps version 3 for the heir even after era 0 has expired.
 * - Clustering may finally write version 3 into base 8 too. The base has then *absorbed* version 3.
 *
 * Invariant: the runs, the spans and the tail together have the rows of every version that `retention`
 * keeps. A manifest never changes. A flush or a merge makes an edited copy, which replaces the stored
 * manifest in one LMDB transaction, so a crash leaves the old manifest or the new one.
 *
 * Manifests are reference-counted. The rows of a run stay on disk for as long as anyone holds a manifest
 * that lists the run. The functions do no I/O and are thread-safe. See docs/internals/storage.md. */
#ifndef TG_PARTICIPANT_STORAGE_TABLET_MANIFEST_H
#define TG_PARTICIPANT_STORAGE_TABLET_MANIFEST_H

#include <stdatomic.h>

#include "common/catalog/retention.h"
#include "participant/storage/store/run_store.h"

/* ---- Parts: the sorted rowsets in which a run stores its rows ---- */

/* Numbers the parts of one store, and collects the parts that may be deleted. */
struct part_registry {
    atomic_uint_fast64_t next_id;
    _Atomic(struct part_pin *) garbage; /* pins without references, awaiting deletion */
    atomic_uint_fast64_t garbage_count;
};

/* Counts the references to one part. */
struct part_pin {
    struct run_key key;
    atomic_uint refs;
    struct part_registry *registry;
    struct part_pin *next; /* in the garbage list */
};
/* Returns a pin with one reference. */
struct part_pin *part_pin_new(struct part_registry *registry, struct run_key key);
/* Drops a reference. The last release adds the pin to the garbage list. Accepts NULL. */
void part_pin_release(struct part_pin *pin);

struct run_part {
    rowset_id id; /* 0 if the part has no rows */
    uint64_t rows;
    uint64_t bytes;
    struct part_pin *pin; /* not stored */
};

/* ---- Runs and spans ---- */

/* The images that versions [first, last] of one era wrote. An image is a complete row, or a tombstone
 * for a deleted row. */
struct run {
    version_t first, last;
    version_t era; /* the version that began the run's era; 0 for the first era */
    bool base;     /* the run has every visible row of earlier runs, so reads ignore those runs */
    /* The run has no parts, and is a placeholder for version `last`: a restore, or a bulk version of a
     * keyed tablet. No merge crosses the placeholder until the version's rows are copied into it. */
    bool bulk;
    /* In the placeholder of a restore, the restored version, which the replica must retain; else 0. */
    version_t parent;
    /* In the base of a copied restore: the parts include the inherited bulk versions up to this one. */
    version_t absorbed;
    struct run_part newest;  /* each key's newest image; all rows of a DUPLICATE table */
    struct run_part history; /* images that a version up to `last` has replaced */

    /* What was left out when the run was written. These fields only serve to estimate how much another
     * merge would free, so zero is always safe. */
    uint64_t expired;         /* the number of versions in [first, last) that were not retained */
    version_t purged;         /* tombstones up to this version were dropped where possible */
    uint64_t tombstones;      /* the number of tombstones after `purged` */
    uint32_t expired_columns; /* the number of dropped columns that were left out */
    version_t pruned;         /* images that later runs replaced up to this version were dropped */
};
/* Add and remove a reference to both parts of the run. */
void run_acquire(const struct run *run);
void run_release(const struct run *run);

/* The bulk versions in (after, last]. They are flushed, belong to one era, and are read from the
 * changelog. */
struct bulk_span {
    version_t after, last;
    uint64_t bytes; /* an estimate */
};

/* Says that reads of `era`, which a restore of a DUPLICATE tablet began, also need the bulk versions in
 * (after, last]. The range starts where an earlier era starts. */
struct inherited_range {
    version_t after, last;
    version_t era; /* the heir */
};

/* Whether a rowset makes its version of a DUPLICATE tablet a bulk version. The result determines the
 * order of unordered scans, so the thresholds must be the same on all nodes. */
static inline bool rowset_is_bulk(const struct rowset_meta *meta)
{
    return meta->rows >= 4096 || meta->bytes >= 256 * 1024;
}

/* ---- The manifest ---- */

enum { MANIFEST_ITEMS_MAX = 1 << 20 /* runs, spans or inherited ranges */ };

struct manifest {
    version_t flushed;   /* later versions are the tail */
    struct digest chain; /* of the versions up to `flushed`; valid only while they are bound */
    bool keyed;          /* rows replace earlier ones with the same key */
    bool merge_on_write; /* as in the schema */
    /* The versions that this replica keeps. Other versions may lack rows. */
    struct retention retention;
    /* The retention as the leader issued it, before this replica added the parents of restores that it
     * has yet to copy. Zero if the replica added none. */
    struct retention issued;
    uint32_t loss_generation; /* see tablet_set_note_loss */
    /* DUPLICATE only: clustering has copied the bulk versions up to this one into runs, or will. */
    version_t clustered;
    /* DUPLICATE only: up to this version, the changelog keeps only versions of bulk size. */
    version_t trim_mark;
    uint32_t run_count, span_count, inherited_count;
    struct run *runs;                  /* ascending and disjoint */
    struct bulk_span *spans;           /* ascending and disjoint */
    struct inherited_range *inherited; /* ascending by `after` */
    atomic_uint refs;                  /* not stored */
};

/* Returns the manifest of a tablet without runs, which is never freed. */
struct manifest *manifest_empty(void);
/* Adds a reference, and returns `manifest`. */
struct manifest *manifest_acquire(struct manifest *manifest);
/* Drops a reference. The last one frees the manifest and releases its runs. Accepts NULL. */
void manifest_release(struct manifest *manifest);

/* Returns the first rule that the manifest breaks, or NULL; see base/invariant.h. manifest_decode rejects
 * such a manifest, so a new rule must hold for everything that earlier releases have stored. */
const char *manifest_check(const struct manifest *manifest);

/* The result of a flush, a merge or the adoption of a retention record. Unused fields are zero, and
 * pointers are borrowed. */
struct manifest_edit {
    struct run run;      /* replaces the runs in its version range */
    bool keyed;          /* set with `run`, unless its inputs were empty */
    bool merge_on_write; /* set like `keyed` */
    version_t merged;    /* a merge: the last version of its inputs, which may exceed run.last */
    const struct retention *retention; /* ignored unless it is newer than the manifest's */
    uint32_t loss_generation;          /* ignored unless it is higher than the manifest's */
    /* The leader's record from which `retention` was made. If `retention` keeps more, the manifest keeps
     * its old sequence number, so that the leader offers the record again. */
    const struct retention *issued;
    struct slice deferred; /* new parts that are not yet stored; see run_store_defer */
    version_t clustered;   /* ignored unless it is higher than the manifest's */
    version_t trim_mark;   /* ignored unless it is higher than the manifest's */

    /* Set by clustering. */
    version_t copied; /* `run` has the rows of all spans up to this version */
    struct run rest;  /* the rows of the last input run that follow `run` */

    /* Set by a flush. */
    version_t flushed;
    struct digest chain;
    uint32_t span_count;
    const struct bulk_span *spans; /* to append */
};
/* Creates an edited copy, with one reference, and leaves out the runs and spans that no retained version
 * reads. Errors: TG_STALE (an input of the merge is gone), TG_NOMEM, TG_LIMIT. */
int manifest_apply(const struct manifest *manifest, const struct manifest_edit *edit,
                   struct manifest **result);

/* ---- Lookups ---- */

/* Returns the number of runs that start at or before `version`. */
uint32_t manifest_count_runs(const struct manifest *manifest, version_t version);

/* A base and the runs up to the next base. */
struct run_group {
    uint32_t begin, end; /* the indexes [begin, end) in `runs` */
    /* The last retained version before the next base; UINT64_MAX if there is no next base. */
    version_t top;
};
/* Returns the group of the run with the index `run`. */
struct run_group manifest_group(const struct manifest *manifest, uint32_t run);
/* Returns the last version in the era of `version`, or UINT64_MAX if no later era is flushed. */
version_t manifest_era_end(const struct manifest *manifest, version_t version);
/* Returns the parent that a read of the flushed `version` must read too, or 0. */
version_t manifest_parent(const struct manifest *manifest, version_t version);
/* Returns how far the span is inherited and its latest heir: the highest `last` and `era` of the inherited
 * ranges that overlap the span. Both are zero if the span has no heir. */
struct inherited_range manifest_heirs(const struct manifest *manifest,
                                      const struct bulk_span *span);
/* Returns the base of the range's heir if the heir's restore has been copied, and otherwise NULL. */
const struct run *manifest_copied_heir(const struct manifest *manifest,
                                       const struct inherited_range *range);
/* Returns the size of all parts, in bytes. */
uint64_t manifest_bytes(const struct manifest *manifest);

/* ---- Encoding ---- */

/* Appends the stored form of the manifest to `out`. */
void manifest_encode(const struct manifest *manifest, struct buf *out);
/* Creates a manifest with one reference. The caller sets the pins of its parts. Errors: TG_CORRUPT,
 * TG_UNSUPPORTED, TG_NOMEM. */
int manifest_decode(struct slice bytes, struct manifest **manifest);

#endif
