/* SPDX-License-Identifier: Apache-2.0 */
/* A manifest lists one replica's runs (docs/storage.md). It is immutable and reference-counted, and
 * keeps its parts on disk for as long as anyone holds it. No I/O; thread-safe. */
#ifndef TG_PARTICIPANT_TABLET_MANIFEST_H
#define TG_PARTICIPANT_TABLET_MANIFEST_H

#include <stdatomic.h>

#include "common/model/retention.h"
#include "participant/store/run_store.h"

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
/* Returns a pin with one reference, or NULL if out of memory. */
struct part_pin *part_pin_new(struct part_registry *registry, struct run_key key);
/* The last release adds the pin to the garbage list. Accepts NULL. */
void part_pin_release(struct part_pin *pin);

struct run_part {
    rowset_id id; /* 0 if the part has no rows */
    uint64_t rows;
    uint64_t bytes;
    struct part_pin *pin; /* not stored */
};

/* The images written by versions [first, last] of one era. */
struct run {
    version_t first, last;
    bool base; /* also has all that is visible of earlier runs, so reads ignore those */
    struct run_part newest;  /* each key's newest image; all rows of a DUPLICATE table */
    struct run_part history; /* images superseded by `last` or earlier */
};
void run_release(const struct run *run);

/* Flushed versions in (after, last] that were not copied and are read from the changelog. */
struct bulk_span {
    version_t after, last;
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
    struct retention retention; /* versions that it does not keep may lack rows */
    uint32_t run_count, span_count;
    struct run *runs; /* both ascending and disjoint */
    struct bulk_span *spans;
    atomic_uint refs; /* not stored */
};

/* The manifest of a tablet without runs. It is never freed. */
struct manifest *manifest_empty(void);
struct manifest *manifest_acquire(struct manifest *manifest);
/* Accepts NULL. */
void manifest_release(struct manifest *manifest);

/* The result of a flush or a merge. */
struct manifest_edit {
    struct run run;    /* replaces the runs in its version range; ignored if it has no rows */
    bool keyed;        /* set with `run` */
    version_t flushed; /* 0 for a merge, which does not use the remaining fields */
    struct digest chain;
    uint32_t span_count;
    const struct bulk_span *spans;
};
/* Creates an edited copy. Returns 0, TG_NOMEM or TG_LIMIT. */
int manifest_apply(const struct manifest *manifest, const struct manifest_edit *edit,
                   struct manifest **result);

/* The number of runs that start at or before `version`. */
uint32_t manifest_count_runs(const struct manifest *manifest, version_t version);
/* The size of all parts. */
uint64_t manifest_bytes(const struct manifest *manifest);

void manifest_encode(const struct manifest *manifest, struct buf *out);
/* The caller sets the pins. Errors: TG_CORRUPT, TG_UNSUPPORTED, TG_NOMEM. */
int manifest_decode(struct slice bytes, struct manifest **manifest);

#endif
