/* SPDX-License-Identifier: Apache-2.0 */
/* Finds corruption in a local replica by reading it from disk. These functions block. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_TABLET_VERIFY_H
#define TG_PARTICIPANT_STORAGE_REPAIR_TABLET_VERIFY_H

#include "common/proto/msg_clone.h"
#include "participant/storage/tablet/tablet_set.h"

struct verifier {
    struct store *store;
    struct tablet_set *tablets;
    bool (*progress)(void *data, uint64_t bytes); /* see rowset_reader_verify_progress */
    void *data;
    uint64_t rowsets; /* incremented for each one read */
};

/* Both return 0, an error that means corruption (rowset_reader.h), or another error of reading. */
int tablet_verify_part(const struct verifier *verifier, tablet_id tablet, rowset_id part);
int tablet_verify_run(const struct verifier *verifier, tablet_id tablet, const struct run *run);

/* Whether the manifest was unusable at startup, and the runs cannot be rebuilt. */
static inline bool tablet_lacks_runs(const struct tablet_state *state)
{
    return state->manifest->flushed < state->map.checkpoint.trimmed;
}

/* Checks the records, and the changelog, bulk versions and runs of versions [from, until]. Sets *corrupt to
 * the first version that needs a repair, or 0. Rewrites a corrupt manifest from memory, and discards corrupt
 * runs that the changelog can replace. Sets the versions in `damage`, but not its keys. If the
 * tablet is dropped meanwhile, returns TG_CANCELED and reports no damage. */
int tablet_verify(struct verifier *verifier, tablet_id tablet, version_t from, version_t until,
                  version_t *corrupt, struct clone_damage *damage);

#endif
