/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a key range of a local replica as blocks of a run, for range repair here or on a peer. Blocks. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_IMAGE_READER_H
#define TG_PARTICIPANT_STORAGE_REPAIR_IMAGE_READER_H

#include "common/proto/msg_clone.h"
#include "participant/storage/tablet/tablet_set.h"

/* Appends the struct merge_input that a request reads, whatever its keys. May replace state->map. */
int image_inputs(struct tablet_state *state, const struct msg_clone_images *request,
                 struct buf *inputs);

/* Reads about CLONE_READ_BYTES_MAX into the empty `blocks`, and touches no block outside the key range. Checks
 * neither the chain nor retention. The caller closes the reply, also after an error. */
int image_read(const struct tablet_state *state, const struct buf *inputs,
               const struct msg_clone_images *request, struct msg_clone_images_reply *reply,
               struct buf *blocks);

#endif
