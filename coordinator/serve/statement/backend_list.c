/* SPDX-License-Identifier: Apache-2.0 */
/* The cached list of participants. */
#include "coordinator/serve/statement/backend_list.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"

enum {
    REFRESH_TIMEOUT_MS = 2000, /* then the stale list is used */
    OVERDUE_MS = 100,          /* replaces that wait if the last refresh ended within RECENT_MS */
    RECENT_MS = 2 * HEALTH_LIST_CACHE_MS,
    WAITING_MAX = 8192,
    LATE_ROUNDS_MIN = 2,
    REDIRECT_MS = 10 /* about as long as a small load takes */
};

void backend_list_init(struct backend_list *list, struct leader_link *link)
{
    memset(list, 0, sizeof *list);
    list->link = link;
}

/* Returns the participant at the end of this coordinator's only late link, or 0. Loss on one link makes no
 * verdict, because it may be the far end's. Avoiding that link costs little. */
static node_id find_only_late_link(const struct vitals *own)
{
    node_id late = 0;

    for (const struct link_report *link = own->links; link < own->links + own->link_count; link++) {
        if (__builtin_popcount(link->late) < LATE_ROUNDS_MIN)
            continue;
        if (late != 0 || !link->to_participant)
            return 0;
        late = (node_id)link->id;
    }
    return late;
}

/* The leader's rank says nothing about this coordinator's own link to the participant. `peers` may be NULL,
 * and `late` is from find_only_late_link. */
static unsigned rank_from_here(const struct peer_table *peers, node_id late,
                               const struct backend *backend)
{
    const bool is_bad = peers != NULL && peers->own.fault.kind != PEER_FINE &&
                        (peers->own.fault.participant == backend->node ||
                         !link_is_up(vitals_link(&peers->own.vitals, true, backend->node)));

    if (!is_bad && backend->node == late)
        return MAX(backend_rank(backend), (unsigned)RANK_LAGGING);
    return is_bad ? MAX(backend_rank(backend), (unsigned)RANK_SLOW) : backend_rank(backend);
}

static bool are_redirects_recent(const struct backend_list *list)
{
    return loop_now_ms(list->link->loop) < list->redirected_ms + REDIRECT_MS;
}

/* Fills a candidate for each entry of the list. The zones come from this node's state; a participant that
 * is not there yet counts as one without a zone. */
static void list_candidates(const struct backend_list *list, bool needs_zones,
                            struct backend_candidate *candidates)
{
    const struct consensus *consensus = list->link->dispatch->consensus;
    const struct peer_table *peers = list->link->dispatch->peer_status;
    const node_id late = peers != NULL ? find_only_late_link(&peers->own.vitals) : 0;
    const bool counts_redirects = are_redirects_recent(list);

    for (uint32_t i = 0; i < list->backends.count; i++) {
        const struct backend *backend = &list->backends.list[i];
        const struct participant_info *info =
            needs_zones
                ? participants_find(&consensus_state(consensus)->participants, backend->node)
                : NULL;
        const uint32_t at = backend->node % NODES_MAX;

        candidates[i] = (struct backend_candidate){
            .node = backend->node,
            .rank = rank_from_here(peers, late, backend),
            .zone = info != NULL ? info->zone : "",
            .running = list->running[at] + (counts_redirects ? list->redirected[at] : 0)};
    }
}

static const struct backend *choose(struct backend_list *list, struct backend_wait *wait)
{
    struct backend_request *request = &wait->request;
    struct routed_label *routed =
        wait->label_hash != 0 ? &list->labels[wait->label_hash % BACKEND_LABEL_SLOTS] : NULL;
    const uint32_t label = (uint32_t)(wait->label_hash >> 32);
    uint32_t *turn = &list->turns[request->policy];
    struct backend_candidate candidates[NODES_MAX];

    if (routed != NULL && routed->hash == label)
        request->failed = routed->node;
    list_candidates(list, request->policy != BACKEND_ANY_ZONE, candidates);
    const int at = backend_choose(candidates, list->backends.count, request,
                                  list->link->dispatch->zone, *turn);
    if (at < 0)
        return NULL;
    /* A choice by table takes no turn, or all retries would start after that table's participant. */
    if (request->policy != BACKEND_BY_TABLE || request->failed != 0)
        *turn = (uint32_t)at + 1;
    if (routed != NULL)
        *routed = (struct routed_label){.hash = label, .node = candidates[at].node};
    return &list->backends.list[at];
}

static void release_waiting(struct backend_list *list)
{
    struct backend_wait *waiting = list->waiting;

    list->waiting = NULL;
    list->waiting_count = 0;
    while (waiting != NULL) {
        struct backend_wait *next = waiting->next;

        waiting->chosen(waiting, choose(list, waiting));
        waiting = next;
    }
}

static void on_overdue(void *data)
{
    struct backend_list *list = data;

    list->is_overdue = true;
    release_waiting(list);
}

static void on_refreshed(void *data, const struct rpc_reply *response)
{
    struct backend_list *list = data;
    struct msg_backends_reply reply;

    list->refreshing = list->is_overdue = false;
    list->tried_ms = loop_now_ms(list->link->loop);
    loop_timer_close(list->overdue_timer);
    if (response->err == 0 && msg_backends_reply_decode(response->header, &reply) == 0) {
        list->backends = reply;
        list->from_leader = true;
        list->updated_ms = loop_now_ms(list->link->loop);
    } else if (!list->from_leader && response->err != TG_CANCELED) { /* canceled: shutting down */
        dispatch_list_backends(list->link->dispatch, &list->backends);
    }
    release_waiting(list);
}

static void refresh(struct backend_list *list)
{
    struct buf header = BUF_INIT;

    if (list->refreshing)
        return;
    list->refreshing = true;
    list->overdue_timer = loop_timer_open(list->link->loop, on_overdue, list);
    /* An older list may name participants that have stopped since. */
    if (list->from_leader && loop_now_ms(list->link->loop) - list->tried_ms < RECENT_MS)
        loop_timer_start(list->overdue_timer, OVERDUE_MS, 0);
    leader_client_call(list->link->client, MSG_BACKENDS, &header, REFRESH_TIMEOUT_MS,
                       REFRESH_TIMEOUT_MS, on_refreshed, list);
}

/* Returns whether the list is now recent enough. */
static bool update_locally(struct backend_list *list)
{
    const struct consensus *consensus = list->link->dispatch->consensus;
    uint64_t now_ms = loop_now_ms(list->link->loop);

    if (consensus_is_leader(consensus) && consensus->log_check != LOG_UNCHECKED) {
        dispatch_list_backends(list->link->dispatch, &list->backends);
        list->from_leader = true;
        list->updated_ms = now_ms;
    }
    return list->from_leader && now_ms - list->updated_ms < HEALTH_LIST_CACHE_MS;
}

void backend_list_choose(struct backend_list *list, struct backend_wait *wait)
{
    if (update_locally(list) || list->is_overdue || list->waiting_count == WAITING_MAX) {
        wait->chosen(wait, choose(list, wait));
        return;
    }
    wait->next = list->waiting;
    list->waiting = wait;
    list->waiting_count++;
    refresh(list);
}

unsigned backend_list_fallbacks(const struct backend_list *list, const struct backend *first,
                                const struct backend **order, unsigned max)
{
    struct backend_candidate candidates[NODES_MAX];
    int at = (int)(first - list->backends.list);
    unsigned count = 0;

    list_candidates(list, true, candidates);
    while (at >= 0 && count < max) {
        const struct backend_request retry = {.failed = candidates[at].node};

        order[count++] = &list->backends.list[at];
        candidates[at].rank = RANK_DEAD;
        at = backend_choose(candidates, list->backends.count, &retry, "", (uint32_t)at);
    }
    return count;
}

uint32_t *backend_list_begin(struct backend_list *list, node_id node)
{
    uint32_t *running = &list->running[node % NODES_MAX];

    (*running)++;
    return running;
}

void backend_list_end(uint32_t **running)
{
    if (*running == NULL)
        return;
    TG_CHECK(**running > 0);
    (**running)--;
    *running = NULL;
}

void backend_list_count_redirect(struct backend_list *list, node_id node)
{
    if (!are_redirects_recent(list)) {
        memset(list->redirected, 0, sizeof list->redirected);
        list->redirected_ms = loop_now_ms(list->link->loop);
    }
    list->redirected[node % NODES_MAX]++;
}

bool backend_list_is_dead(struct backend_list *list, const char *http)
{
    bool dead = false;

    if (!update_locally(list))
        refresh(list);
    for (uint32_t i = 0; i < list->backends.count; i++) {
        const struct backend *backend = &list->backends.list[i];

        if (strcmp(backend->http, http) != 0)
            continue;
        if (backend->alive) /* it may have replaced a dead one at the same address */
            return false;
        dead = true;
    }
    return dead;
}

bool backend_list_is_silent(struct backend_list *list, const char *http)
{
    unsigned own = RANK_DEAD + 1;

    if (loop_now_ms(list->link->loop) - list->updated_ms >= BACKEND_CHECK_MS &&
        !consensus_is_leader(list->link->dispatch->consensus))
        refresh(list);
    (void)update_locally(list);
    for (uint32_t i = 0; i < list->backends.count; i++)
        if (strcmp(list->backends.list[i].http, http) == 0 &&
            backend_rank(&list->backends.list[i]) < own)
            own = backend_rank(&list->backends.list[i]);
    return own == RANK_SILENT && backends_offered_rank(&list->backends) < RANK_SILENT;
}
