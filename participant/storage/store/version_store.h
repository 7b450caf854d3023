/* SPDX-License-Identifier: Apache-2.0 */
/* Records which rowsets make up each version of a tablet. A bind atomically writes the version,
 * advances the tablet and deletes the staged records. The caller supplies a pure function that
 * decides whether a bind is allowed; this module gathers its inputs and applies the result. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_VERSION_STORE_H
#define TG_PARTICIPANT_STORAGE_STORE_VERSION_STORE_H

#include <stdbool.h>

#include "common/proto/msg_publish.h"
#include "participant/storage/store/pack_store.h"

/* The local state of a rowset named by a bind. */
struct bind_staged {
    bool sealed;          /* durable, and unbound or bound only by a corrupt record */
    struct digest digest; /* set if sealed */
    uint64_t bytes;       /* set if sealed; for statistics only */
};
/* The inputs of a bind decision. */
struct bind_facts {
    version_t last;  /* the tablet's last bound version, 0 if none */
    bool bound;      /* the version is already bound */
    bool bound_same; /* it is bound to the same transaction, rowsets and digests */
    bool corrupt;    /* the version's record is corrupt; later versions may be bound */
    const struct bind_staged *staged; /* one per rowset of the bind */
};
typedef enum publish_status (*bind_decide)(const struct publish_bind *bind,
                                           const struct bind_facts *facts);

/* A stored version of a tablet. */
struct version_record {
    tablet_id tablet;
    const struct checkpoint *checkpoint; /* see version_store_each */
    version_t first_missing;
    bool unusable;
    table_id table;
    version_t version;
    version_t prev;
    txn_id txn;
    bool replace;
    version_t parent;
    uint64_t bytes;
    uint32_t rowset_count;
    const struct publish_rowset *rowsets; /* ascending ids; valid during the callback */
};

/* Called once on the meta writer's thread, in commit order. If err is 0, status[i] is the durable
 * result of bind i. Otherwise nothing was written and every status is PUBLISH_FAILED. */
typedef void (*version_store_done)(void *data, int err);

/* Applies the binds in order and sets their `bytes`, without blocking.
 * `binds` and `status` have `count` items and must
 * stay valid until `done`. On TG_BUSY or TG_CLOSED, `done` is not called. */
int version_store_bind(struct store *store, struct publish_bind *binds, uint32_t count,
                       uint64_t now_us, bind_decide decide, uint8_t *status,
                       version_store_done done, void *data);

/* Calls fn for each tablet's checkpoint, if any, and then for its resident and unpacked versions in
 * order, until it returns nonzero. A tablet's chain ends at a corrupt or missing record. fn is then
 * called once more with `first_missing` set to a lower bound of the affected versions, and with
 * `unusable` if the checkpoint or a resident version is affected. */
int version_store_each(struct store *store, int (*fn)(void *data, const struct version_record *),
                       void *data);

/* Verifies one tablet's records, but not its packs. Sets *first_missing to a lower bound of the
 * versions whose records are corrupt or missing, or to 0 if all are intact. */
int version_store_check(struct store *store, tablet_id tablet, version_t *first_missing);

#endif
