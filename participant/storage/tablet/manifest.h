/* SPDX-License-Identifier: Apache-2.0 */
/* A manifest lists one replica's runs (docs/internals/storage.md). It is immutable and reference-counted, and
 * keeps its parts on disk for as long as anyone holds it. No I/O; thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_TABLET_MANIFEST_H
#define TG_PARTICIPANT_STORAGE_TABLET_MANIFEST_H

#include <stdatomic.h>

#include "common/catalog/retention.h"
#include "participant/storage/store/run_store.h"

/* Tracks the parts of one store. */
struct part_registry {
    atomic_uint_fast64_t next_id;
    _Atomic(struct part_pin *) garbage; /* pins without references, awaiting deletion */
    atomic_uint_fast64_t garbage_count;
};

/* The references to one part. */
struct part_pin {
    struct run_key key;
    atomic_uint refs;
    struct part_registry *registry;
    struct part_pin *next; /* in the garbage list */
};
/* Returns a pin with one reference. */
struct part_pin *part_pin_new(struct part_registry *registry, struct run_key key);
/* The last release adds the pin to the garbage list. Accepts NULL. */
void part_pin_release(struct part_pin *pin);

struct run_part {
    rowset_id id; /* 0 if the part has no rows */
    uint64_t rows;
    uint64_t bytes;
    struct part_pin *pin; /* not stored */
};

/* The images written by versions [first, last] of one era. Every era starts with a base, even if that
 * has no rows. A base and the runs up to the next base are a group. */
struct run {
    version_t first, last;
    version_t era; /* the version that replaced all earlier ones, or 0 */
    bool base;     /* also has all that is visible of earlier runs, so reads ignore those */
    /* Has no parts and stands for `last`, which is a bulk version of a keyed tablet or a restore. No
     * merge crosses it until it is copied. */
    bool bulk;
    version_t parent;   /* of that restore: reads fall through to it, so the retention keeps it */
    version_t absorbed; /* a copied restore also has the inherited bulk versions up to this one */
    struct run_part newest;  /* each key's newest image; all rows of a DUPLICATE table */
    struct run_part history; /* images superseded by `last` or earlier */
    /* As of when the run was written. Only for estimating its garbage, so zero is safe. */
    uint64_t expired;         /* versions in [first, last) that were not retained */
    version_t purged;         /* tombstones up to this version were dropped where possible */
    uint64_t tombstones;      /* of later versions */
    uint32_t expired_columns; /* how many were left out */
    version_t pruned;         /* images that later runs replaced up to this version were dropped */
};
/* Add and remove a reference to both parts. */
void run_acquire(const struct run *run);
void run_release(const struct run *run);

/* Flushed versions in (after, last] that were not copied and are read from the changelog. They are
 * in one era. */
struct bulk_span {
    version_t after, last;
    uint64_t bytes; /* an estimate */
};

/* The era that a restore of a DUPLICATE tablet started also has the bulk versions in (after, last],
 * the beginning of an earlier era. They are never copied. */
struct inherited_range {
    version_t after, last;
    version_t era;
};

/* Whether a rowset makes its version of a DUPLICATE tablet a bulk version. This determines the order
 * of unordered scans, so it must be the same on all nodes. */
static inline bool rowset_is_bulk(const struct rowset_meta *meta)
{
    return meta->rows >= 4096 || meta->bytes >= 256 * 1024;
}

enum { MANIFEST_ITEMS_MAX = 1 << 20 };

struct manifest {
    version_t flushed;   /* later versions are the tail */
    struct digest chain; /* of the versions up to `flushed`; valid only while those are bound */
    bool keyed;          /* rows replace earlier ones with the same key */
    bool merge_on_write; /* as in the schema */
    struct retention retention; /* versions that it does not keep may lack rows */
    struct retention
        issued; /* the same without the parents that this replica added; zero if none */
    uint32_t loss_generation; /* see tablet_set_note_loss */
    version_t clustered;      /* DUPLICATE: bulk versions up to it are in runs, or are due to be */
    version_t trim_mark; /* DUPLICATE: up to it, only versions of bulk size stay in the changelog */
    uint32_t run_count, span_count, inherited_count;
    struct run *runs; /* both ascending and disjoint */
    struct bulk_span *spans;
    struct inherited_range *inherited; /* ascending by `after` */
    atomic_uint refs;                  /* not stored */
};

/* The manifest of a tablet without runs. It is never freed. */
struct manifest *manifest_empty(void);
struct manifest *manifest_acquire(struct manifest *manifest);
/* Accepts NULL. */
void manifest_release(struct manifest *manifest);

/* See base/invariant.h. manifest_apply asserts it and manifest_decode enforces it, so a new rule must hold
 * for all that earlier releases have stored. */
const char *manifest_check(const struct manifest *manifest);

/* The result of a flush, a merge or the adoption of a retention record. Unused fields are zero. */
struct manifest_edit {
    struct run run;      /* replaces the runs in its version range */
    bool keyed;          /* set with `run`, unless its inputs were empty */
    bool merge_on_write; /* likewise */
    version_t merged;    /* a merge: the last version of its inputs, which may exceed run.last */
    const struct retention *retention; /* ignored unless it is newer */
    uint32_t loss_generation;          /* likewise */
    const struct retention *issued; /* if `retention` adds parents to it, its seq is not adopted */
    struct slice deferred;          /* new parts that are not yet stored; see run_store_defer */
    version_t clustered;            /* ignored unless it is higher */
    version_t trim_mark;            /* likewise */
    /* Clustering. */
    version_t copied; /* `run` has the rows of all spans up to this version */
    struct run rest;  /* the rows of the last input run that follow `run` */
                      /* A flush. */
    version_t flushed;
    struct digest chain;
    uint32_t span_count;
    const struct bulk_span *spans;
};
/* Creates an edited copy without the runs and spans that no retained version reads. Errors: TG_STALE
 * (an input of the merge is gone), TG_NOMEM, TG_LIMIT. */
int manifest_apply(const struct manifest *manifest, const struct manifest_edit *edit,
                   struct manifest **result);

/* The number of runs that start at or before `version`. */
uint32_t manifest_count_runs(const struct manifest *manifest, version_t version);
/* The runs [begin, end), which serve the versions from the base's first up to the next base. */
struct run_group {
    uint32_t begin, end;
    version_t
        top; /* the last retained version before the next base; UINT64_MAX if there is no next */
};
struct run_group manifest_group(const struct manifest *manifest, uint32_t run);
/* The last version in the era of `version`; UINT64_MAX if no later era is flushed. */
version_t manifest_era_end(const struct manifest *manifest, version_t version);
/* The version to which reads of a flushed version fall through, or 0. */
version_t manifest_parent(const struct manifest *manifest, version_t version);
/* The highest `last` and `era` of the inherited ranges that overlap the span; zero if none does. */
struct inherited_range manifest_heirs(const struct manifest *manifest,
                                      const struct bulk_span *span);
/* The base of the era that inherits the range, or NULL unless its restore has been copied. */
const struct run *manifest_copied_heir(const struct manifest *manifest,
                                       const struct inherited_range *range);
/* The size of all parts. */
uint64_t manifest_bytes(const struct manifest *manifest);

void manifest_encode(const struct manifest *manifest, struct buf *out);
/* The caller sets the pins. Errors: TG_CORRUPT, TG_UNSUPPORTED, TG_NOMEM. */
int manifest_decode(struct slice bytes, struct manifest **manifest);

#endif
