/* SPDX-License-Identifier: Apache-2.0 */
/* A hash chain over the versions of a tablet. Coordinators compute it from the Raft log and
 * participants from their local state; equal digests mean the same versions and rowsets. */
#ifndef TG_COMMON_CATALOG_VERSION_CHAIN_H
#define TG_COMMON_CATALOG_VERSION_CHAIN_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/checksum.h"
#include "common/types/ids.h"

struct chain_version {
    version_t version;
    version_t prev; /* the previous version that changed the tablet; 0 if none */
    txn_id txn;
    bool replace; /* replaces all earlier versions */
    uint32_t rowset_count;
    version_t parent; /* with `replace`: the version that it restores, or 0 */
};

/* Adds a version to the chain, which starts as all zeros. Then add its rowsets in ascending order
 * with version_chain_add_rowset. */
void version_chain_add(struct digest *chain, const struct chain_version *version);
void version_chain_add_rowset(struct digest *chain, rowset_id rowset, const struct digest *digest);

#endif
