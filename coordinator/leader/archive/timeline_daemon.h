/* SPDX-License-Identifier: Apache-2.0 */
/* Moves sealed timeline pages to the archive, and records background work as summary instants. It
 * takes that work out of the health reports; what is not yet summarized when the leader changes is left
 * out. It proposes nothing while there is no work. */
#ifndef TG_COORDINATOR_LEADER_ARCHIVE_TIMELINE_DAEMON_H
#define TG_COORDINATOR_LEADER_ARCHIVE_TIMELINE_DAEMON_H

#include "coordinator/leader/daemon/daemon.h"

enum { TIMELINE_RETRY_MS = 500 };

extern const struct daemon_type timeline_daemon;

#endif
