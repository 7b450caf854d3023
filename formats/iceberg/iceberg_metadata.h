/* SPDX-License-Identifier: Apache-2.0 */
/* Generates the metadata files of Iceberg's format version 2 from our state. Pure. The functions append to
 * `out`, whose error is sticky. */
#ifndef TG_FORMATS_ICEBERG_ICEBERG_METADATA_H
#define TG_FORMATS_ICEBERG_ICEBERG_METADATA_H

#include "formats/iceberg/iceberg_state.h"

/* The partition's `manifest` must be set. With `is_removed`, it lists the files that a snapshot removed from
 * all partitions, which readers of changes need. */
void iceberg_write_manifest(const struct iceberg_state *state,
                            const struct iceberg_contents *contents,
                            const struct iceberg_partition *partition, bool is_removed,
                            struct buf *out);
/* `removed` is such a list, and needs no manifest if it has no files. */
void iceberg_write_manifest_list(const struct iceberg_state *state,
                                 const struct iceberg_contents *contents,
                                 const struct iceberg_partition *removed,
                                 const struct iceberg_snapshot *snapshot, struct buf *out);
void iceberg_write_metadata(const struct iceberg_state *state, struct buf *out);

/* Finds the id of the state that untrusted metadata names. Returns 0, TG_NOMEM, or TG_CONFLICT if it is
 * not ours. */
int iceberg_read_state_id(struct slice metadata, uint64_t *id);

#endif
