/* SPDX-License-Identifier: Apache-2.0 */
/* Translates libraft error codes. */
#ifndef TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_ERR_H
#define TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_ERR_H

/* Returns the matching TG_ code: TG_UNKNOWN_OUTCOME if the request may still take effect, TG_IO for
 * an unknown code. */
int raft_err(int code);
/* Returns a name such as "LEADERSHIPLOST", or "UNKNOWN". raft_strerror lacks some codes. */
const char *raft_err_name(int code);

#endif
