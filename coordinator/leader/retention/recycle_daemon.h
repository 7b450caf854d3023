/* SPDX-License-Identifier: Apache-2.0 */
/* Purges the entries of the recycle bin that have expired. */
#ifndef TG_COORDINATOR_LEADER_RETENTION_RECYCLE_DAEMON_H
#define TG_COORDINATOR_LEADER_RETENTION_RECYCLE_DAEMON_H

#include "coordinator/leader/daemon/daemon.h"

extern const struct daemon_type recycle_daemon;

#endif
