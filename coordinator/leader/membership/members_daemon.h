/* SPDX-License-Identifier: Apache-2.0 */
/* Reconciles the Raft configuration with the replicated member list. */
#ifndef TG_COORDINATOR_LEADER_MEMBERSHIP_MEMBERS_DAEMON_H
#define TG_COORDINATOR_LEADER_MEMBERSHIP_MEMBERS_DAEMON_H

#include "coordinator/leader/daemon/daemon.h"

enum { MEMBERS_RETRY_MS = 200 /* delay after a configuration change or a failure */ };

extern const struct daemon_type members_daemon;

#endif
