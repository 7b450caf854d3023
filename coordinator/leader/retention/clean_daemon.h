/* SPDX-License-Identifier: Apache-2.0 */
/* Proposes what clean_plan decides, for all tables in a few log entries. Each run advances
 * requested actions by one step; automatic steps are clean_interval_ms apart. */
#ifndef TG_COORDINATOR_LEADER_RETENTION_CLEAN_DAEMON_H
#define TG_COORDINATOR_LEADER_RETENTION_CLEAN_DAEMON_H

#include "coordinator/leader/daemon/daemon.h"

extern const struct daemon_type clean_daemon;

#endif
