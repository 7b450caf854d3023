/* SPDX-License-Identifier: Apache-2.0 */
/* Internal to this module. */
#ifndef TG_COORDINATOR_CORE_CORE_PARTS_H
#define TG_COORDINATOR_CORE_CORE_PARTS_H

#include "coordinator/core/core.h"

/* cluster_daemons.c */
extern const struct daemon_type cluster_init_daemon, limits_daemon, feature_level_daemon;
/* probe_daemon.c */
extern const struct daemon_type probe_daemon;

/* state_comparison.c */
extern const struct daemon_type state_hash_daemon;
/* Updates the verdicts on the states of all coordinators. */
void state_comparison_tick(struct coordinator_core *core);

/* core_peers.c */
void core_peers_init(struct coordinator_core *core);
void core_peers_open(struct coordinator_core *core);
/* Updates the peers if the replicated membership has changed. */
void core_peers_refresh(struct coordinator_core *core);
/* Polls the peers, and handles configured addresses that differ from the replicated ones. */
void core_peers_tick(struct coordinator_core *core);

#endif
