/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a coordinator's list of quarantined work (common/base/quarantine.h) from its option and from the
 * reports of the nodes. Only the leader has the reports of the participants. Loop thread only. */
#ifndef TG_COORDINATOR_LEADER_DAEMON_QUARANTINE_SOURCE_H
#define TG_COORDINATOR_LEADER_DAEMON_QUARANTINE_SOURCE_H

#include "coordinator/leader/daemon/daemon.h"

enum { QUARANTINE_OPTION_MAX = 16 };

/* The items of the option `quarantine`. Each has a kind, and the names that the item gives. */
struct quarantine_option {
    uint32_t count;
    struct activity items[QUARANTINE_OPTION_MAX];
};

struct quarantine_source {
    /* Set by the owner. The pointers are borrowed. */
    const struct daemon_context *context;
    const struct daemon_type *const *daemons; /* ends with NULL */
    const struct quarantine_option *option;
    const struct activity_report *own; /* of this coordinator */

    struct quarantine list; /* as of the last update */
};

/* Parses a comma-separated list of KIND[:NAME][@USER]. `daemons` ends with NULL. Returns 0 or TG_INVALID. */
int quarantine_option_parse(const char *text, const struct daemon_type *const *daemons,
                            struct quarantine_option *option, struct tg_errmsg *msg);

/* Makes the list again. Without crashes, that takes one step for each node. */
void quarantine_source_update(struct quarantine_source *source);
/* Sets the entries that the participant must observe. The response owns them. */
void quarantine_source_share(const struct quarantine_source *source, node_id node,
                             struct msg_heartbeat_reply *reply);
/* Returns a static phrase that says what suffers while the work is quarantined. */
const char *quarantine_source_effect(const struct quarantine_source *source,
                                     const struct activity *work);

#endif
