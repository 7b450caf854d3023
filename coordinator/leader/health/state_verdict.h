/* SPDX-License-Identifier: Apache-2.0 */
/* Finds coordinators whose replicated state differs from that of the others, from the hashes that they
 * report. Two hashes are compared only if they are of the same log index and the same build.
 *
 * Every coordinator judges all, including itself, and keeps a verdict until newer hashes change it.
 * Nothing is stored. A coordinator that restarts has no hash, so the leader asks for new ones, and
 * the verdicts return. Pure; now_us is monotonic time. */
#ifndef TG_COORDINATOR_LEADER_HEALTH_STATE_VERDICT_H
#define TG_COORDINATOR_LEADER_HEALTH_STATE_VERDICT_H

#include "coordinator/leader/health/peer_status.h"

/* Returns the verdict on `subject`, which is peers->own or one of peers->list. If the hashes allow none
 * yet, returns subject->state_verdict. */
enum state_verdict state_verdict_judge(const struct peer_table *peers,
                                       const struct peer_status *subject, uint64_t now_us);

/* Whether a running coordinator is still hashing its state. */
bool state_verdict_awaits_hash(const struct peer_table *peers, uint64_t now_us);
/* Whether only new hashes allow a verdict on every running coordinator: none has a hash, or one has
 * passed the log index of the newest without hashing. */
bool state_verdict_needs_hashes(const struct peer_table *peers, uint64_t now_us);

#endif
