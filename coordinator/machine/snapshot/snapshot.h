/* SPDX-License-Identifier: Apache-2.0 */
/* Serializes the replicated state (rule 18: snapshots contain the entire state). See "Snapshot" in
 * docs/internals/formats.md. */
#ifndef TG_COORDINATOR_MACHINE_SNAPSHOT_SNAPSHOT_H
#define TG_COORDINATOR_MACHINE_SNAPSHOT_SNAPSHOT_H

#include "coordinator/machine/state/state.h"

enum { SNAPSHOT_FORMAT = 9 };

/* Appends the state to out. Equal states give equal bytes. Errors are sticky in out->err. */
void state_encode(const struct state *state, struct buf *out);
/* Decodes into an initialized, empty state, which the caller closes even on error. Returns 0,
 * TG_CORRUPT, TG_UNSUPPORTED (written by an incompatible version) or TG_NOMEM. */
int state_decode(struct state *state, struct slice bytes, struct tg_errmsg *msg);
/* Makes the checks of state_decode in less memory: each table and transaction is reduced to what
 * later records can refer to (table_strip, txn_strip) once it has passed. The state is fit only for
 * closing. */
int state_decode_stripped(struct state *state, struct slice bytes, struct tg_errmsg *msg);
/* Returns TG_UNSUPPORTED if the first bytes of an encoded state name another format, else 0. Sets
 * *level to its feature level, unless its cluster has not formed or the bytes do not tell. */
int state_check_format(struct slice prefix, uint32_t *level, struct tg_errmsg *msg);
/* What an operator can do about data of another format. */
const char *state_format_advice(uint64_t format);
/* XXH3 of the encoding, for comparing coordinators at the same applied index. */
uint64_t state_hash(const struct state *state);

#endif
