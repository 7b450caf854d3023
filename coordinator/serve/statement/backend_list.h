/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps what backend_choice.h needs to choose a participant: the list of participants, whose turn it is,
 * and how busy each is. Only the leader knows which participants are alive, so a follower fetches the
 * list from it and caches it briefly. Event loop only. */
#ifndef TG_COORDINATOR_SERVE_STATEMENT_BACKEND_LIST_H
#define TG_COORDINATOR_SERVE_STATEMENT_BACKEND_LIST_H

#include "common/proto/msg_admin.h"
#include "coordinator/serve/statement/backend_choice.h"
#include "coordinator/serve/statement/leader_link.h"

enum { BACKEND_CHECK_MS = 250, BACKEND_LABEL_SLOTS = 8192 };

struct backend_wait {
    /* backend points into the list, or is NULL if none is alive. */
    void (*chosen)(struct backend_wait *wait, const struct backend *backend);
    struct backend_request request;
    /* Of a small load's table and label, or 0. If the label was routed recently, this is a retry, and the
     * list sets request.failed. */
    uint64_t label_hash;
    struct backend_wait *next;
};

/* The participant to which a label was last sent. A later label may take the slot. */
struct routed_label {
    uint32_t hash; /* the high half */
    node_id node;
};

struct backend_list {
    struct leader_link *link;
    struct msg_backends_reply backends;
    bool from_leader; /* backends came from a leader, at updated_ms */
    uint64_t updated_ms;
    uint32_t turns[BACKEND_POLICIES]; /* round-robin positions */
    /* Indexed by node id modulo NODES_MAX. Participants that share an entry only seem busier. */
    uint32_t running[NODES_MAX], redirected[NODES_MAX];
    uint64_t redirected_ms; /* when the counting of `redirected` began */
    struct routed_label labels[BACKEND_LABEL_SLOTS];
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
/* For wait->chosen: fills `order` with `first` and the participants to try after it, one after the other.
 * Returns their number, from 1 to max. They point into the list. */
unsigned backend_list_fallbacks(const struct backend_list *list, const struct backend *first,
                                const struct backend **order, unsigned max);
/* Counts a request as running on the participant. Returns the counter, for backend_list_end. */
uint32_t *backend_list_begin(struct backend_list *list, node_id node);
/* Ends that request and sets *running to NULL. Does nothing if it is NULL already. */
void backend_list_end(uint32_t **running);
/* Counts a redirected load as running for a few milliseconds, because its end is not seen here. */
void backend_list_count_redirect(struct backend_list *list, node_id node);
/* Whether the cached list has the participant with this HTTP address as dead. Refreshes the list for
 * later calls. */
bool backend_list_is_dead(struct backend_list *list, const char *http);
/* Whether the leader has not heard that participant for a second, and hears another. A request that can be
 * repeated elsewhere asks every BACKEND_CHECK_MS. Also refreshes the list. */
bool backend_list_is_silent(struct backend_list *list, const char *http);

#endif
