/* SPDX-License-Identifier: Apache-2.0 */
/* A batch is one Raft entry: a header, its commands, and zero padding to the multiple of 8 bytes
 * that libraft requires. See "Commands" in docs/internals/formats.md. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_BATCH_H
#define TG_COORDINATOR_MACHINE_APPLY_BATCH_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "coordinator/machine/apply/apply.h"

enum { COMMAND_FORMAT = 1, BATCH_HEADER_BYTES = 24, BATCH_ALIGN = 8 };

/* The timestamp of a batch that is written without access to the state: the next unused one. */
#define BATCH_TIMESTAMP_NEXT (UINT64_C(1) << 63)

/* To encode a batch into an empty buffer: batch_begin, command_encode for each command,
 * batch_end. */
void batch_begin(const struct batch_header *header, struct buf *out);
void batch_end(struct buf *out);
/* Returns 0, TG_CORRUPT, or TG_UNSUPPORTED for an unknown format version. */
int batch_decode_header(struct cursor *cursor, struct batch_header *header);
/* Checks that only padding follows the last command. Returns 0 or TG_CORRUPT. */
int batch_decode_end(struct cursor *cursor);

/* Applies a batch. Sets *count to its number of commands and stores the first results_max results.
 * A batch whose timestamp does not increase is skipped, with TG_STALE in every result. A log that
 * begins below FEATURE_LEVEL_MIN fails with TG_UNSUPPORTED. After an error (TG_CORRUPT,
 * TG_UNSUPPORTED, TG_NOMEM) the process must exit, or its state would diverge. */
int batch_apply(struct state *state, struct slice bytes, struct apply_result *results,
                uint32_t results_max, uint32_t *count, struct tg_errmsg *msg);

#endif
