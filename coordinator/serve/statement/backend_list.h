/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses participants round-robin. Only the leader knows which participants are alive, so a
 * follower fetches the list from it and caches it briefly. */
#ifndef TG_COORDINATOR_SERVE_STATEMENT_BACKEND_LIST_H
#define TG_COORDINATOR_SERVE_STATEMENT_BACKEND_LIST_H

#include "common/proto/msg_admin.h"
#include "coordinator/serve/statement/leader_link.h"

enum { BACKEND_CHECK_MS = 250 };

struct backend_wait {
    /* backend points into the list, or is NULL if none is alive. */
    void (*chosen)(struct backend_wait *wait, const struct backend *backend);
    struct backend_wait *next;
};

struct backend_list {
    struct leader_link *link;
    struct msg_backends_reply backends;
    bool from_leader; /* backends came from a leader, at updated_ms */
    uint64_t updated_ms;
    uint32_t next; /* round-robin position */
    uint32_t waiting_count;
    struct backend_wait *waiting; /* for the refresh */
    bool refreshing;
    uint64_t tried_ms;                /* when the last refresh ended */
    struct loop_timer *overdue_timer; /* during a refresh */
    bool is_overdue;                  /* the refresh is not waited for */
};

void backend_list_init(struct backend_list *list, struct leader_link *link);
/* Calls wait->chosen once, possibly before returning. wait must stay valid until then. */
void backend_list_choose(struct backend_list *list, struct backend_wait *wait);
/* Whether the cached list has the participant with this HTTP address as dead. Refreshes the list for
 * later calls. */
bool backend_list_is_dead(struct backend_list *list, const char *http);
/* Whether the leader has not heard that participant for a second, and hears another. A request that can be
 * repeated elsewhere asks every BACKEND_CHECK_MS. Also refreshes the list. */
bool backend_list_is_silent(struct backend_list *list, const char *http);

#endif
