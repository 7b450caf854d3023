/* SPDX-License-Identifier: Apache-2.0 */
/* Aborts timed-out transactions, one round of proposals at a time. */
#ifndef TG_COORDINATOR_LEADER_TXN_SWEEP_DAEMON_H
#define TG_COORDINATOR_LEADER_TXN_SWEEP_DAEMON_H

#include "coordinator/leader/daemon/daemon.h"

extern const struct daemon_type sweep_daemon;

#endif
