/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes expired records from the archive (rule 29: only the log expires archived records). It
 * makes a pass after each election, and then 32 times per retention period. Compaction and clean of
 * the archive table free the space. */
#ifndef TG_COORDINATOR_LEADER_ARCHIVE_EXPIRY_DAEMON_H
#define TG_COORDINATOR_LEADER_ARCHIVE_EXPIRY_DAEMON_H

#include "coordinator/leader/daemon/daemon.h"

extern const struct daemon_type expiry_daemon;

#endif
