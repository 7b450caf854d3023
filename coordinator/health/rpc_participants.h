/* SPDX-License-Identifier: Apache-2.0 */
/* Implements struct participant_calls with RPC. Loop thread only. */
#ifndef TG_COORDINATOR_HEALTH_RPC_PARTICIPANTS_H
#define TG_COORDINATOR_HEALTH_RPC_PARTICIPANTS_H

#include "common/base/err.h"
#include "common/net/loop.h"
#include "coordinator/health/participant_calls.h"

struct rpc_participants;

/* The loop must outlive the object. Returns TG_NOMEM, or TG_TOO_LARGE if the secret is too long. */
int rpc_participants_open(struct loop *loop, const char *secret,
                          struct rpc_participants **participants, struct tg_errmsg *msg);
/* Calls in flight complete with TG_CANCELED. */
void rpc_participants_close(struct rpc_participants *participants);
/* Reports unreachable nodes to health, which must outlive the calls. NULL stops reporting. */
struct health;
void rpc_participants_watch(struct rpc_participants *participants, struct health *health);
/* Checks that each live participant can be reached at its advertised address, which its heartbeats do
 * not prove. The leader calls this periodically, after rpc_participants_watch; probes are sent at
 * most every HEALTH_PROBE_MS. */
struct participants;
void rpc_participants_probe(struct rpc_participants *participants,
                            const struct participants *registered);
struct participant_calls *rpc_participants_calls(struct rpc_participants *participants);

#endif
