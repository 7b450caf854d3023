/* SPDX-License-Identifier: Apache-2.0 */
/* The command names no entry. Apply decides which have expired, so a RECOVER just ahead of it in the
 * log is safe. */
#include "coordinator/leader/retention/recycle_daemon.h"

#include "common/base/log.h"
#include "coordinator/machine/state/recycle_bin.h"

enum { PERIOD_MS = 1000 };

static void run(struct daemon *daemon)
{
    if (daemon->calls != NULL ||
        recycle_bin_next_expiry(&daemon_state(daemon)->catalog) > daemon_elapsed_ms(daemon))
        return;
    log_info("clean", "recycle_bin_expired");
    daemon_propose(daemon, &(struct command){.type = COMMAND_RECYCLE_EXPIRE}, NULL, DAEMON_NO_ARG);
}

const struct daemon_type recycle_daemon = {.name = "recycle",
                                           .quarantine_effect = "the recycle bin is not emptied",
                                           .size = sizeof(struct daemon),
                                           .period_ms = PERIOD_MS,
                                           .run = run};
