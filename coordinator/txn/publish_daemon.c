/* SPDX-License-Identifier: Apache-2.0 */
/* Drives COMMITTED transactions to VISIBLE.
 *
 * The replicated state records which replicas have confirmed each tablet. The daemon adds what
 * responses have shown since (struct progress). Each participant has one MSG_PUBLISH in flight;
 * commits that arrive meanwhile are batched into the next. Participants bind a tablet's versions in
 * order, so messages are sorted by version. Binding may run ahead of visibility. */
#include "coordinator/txn/publish_daemon.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "common/proto/message.h"
#include "coordinator/txn/publish_message.h"

enum { VISIBLE_TXN_BYTES = 32 /* encoded size per transaction, plus one byte per tablet */ };
_Static_assert(TXN_TABLETS_MAX + VISIBLE_TXN_BYTES <= PUBLISH_VISIBLE_BYTES_MAX,
               "any single transaction must fit in one command");
_Static_assert((size_t)PUBLISH_BYTES_MAX <= RPC_HEADER_BYTES_MAX,
               "a publish request must fit in a frame");

/* Publish responses received for one transaction. */
struct progress {
    txn_id txn;
    uint32_t tablet_count;
    uint8_t *bound;         /* per publish tablet: slots that have bound it */
    uint8_t *missing;       /* per publish tablet: slots with a missing or corrupt rowset */
    uint64_t moves;         /* catalog.moves for which the slot masks are valid */
    bool proposed;          /* a TXN_VISIBLE or TXN_CONFIRM for it is in flight */
    uint64_t confirm_by_ms; /* deadline for proposing TXN_CONFIRM; 0 if not ready */
    UT_hash_handle hh;
};

/* Publishing state of one participant. */
struct peer {
    node_id node;
    uint64_t epoch;          /* of the registration that last responded */
    struct msg_publish sent; /* the request in flight; without binds if there is none */
    uint64_t not_before_ms;  /* backoff after a failure */
    uint64_t retry_ms;
};

/* A TXN_VISIBLE or TXN_CONFIRM that is being built. */
struct proposal {
    struct command command;
    size_t visible_bytes; /* upper bound on the encoded size of command.visible */
};

struct publish_daemon {
    struct daemon base;
    struct progress *progress;
    struct peer peers[NODES_MAX];
    uint32_t peer_count;
};

static void free_progress(struct publish_daemon *d, struct progress *p)
{
    HASH_DEL(d->progress, p);
    free(p->bound);
    free(p->missing);
    free(p);
}

static struct progress *progress_of(struct publish_daemon *d, const struct txn *txn)
{
    uint64_t moves = daemon_state(&d->base)->catalog.moves;
    struct progress *p;

    HASH_FIND(hh, d->progress, &txn->id, sizeof txn->id, p);
    if (p != NULL && p->moves == moves)
        return p;
    if (p != NULL) {
        /* Slots may have been reassigned. Fall back to the replicated state and publish again. */
        p->moves = moves;
        for (uint32_t i = 0; i < txn->publish_count; i++)
            p->bound[i] = txn->publish[i].confirmed;
        memset(p->missing, 0, txn->publish_count);
        return p;
    }
    p = tg_must_calloc(1, sizeof *p);
    p->txn = txn->id;
    p->moves = moves;
    p->tablet_count = txn->publish_count;
    p->bound = tg_must_calloc(txn->publish_count + 1, 1);
    p->missing = tg_must_calloc(txn->publish_count + 1, 1);
    for (uint32_t i = 0; i < txn->publish_count; i++)
        p->bound[i] = txn->publish[i].confirmed;
    HASH_ADD(hh, d->progress, txn, sizeof p->txn, p);
    return p;
}

static struct peer *peer_of(struct publish_daemon *d, node_id node)
{
    for (uint32_t i = 0; i < d->peer_count; i++)
        if (d->peers[i].node == node)
            return &d->peers[i];
    struct peer *peer = d->peer_count < NODES_MAX ? &d->peers[d->peer_count++] : NULL;
    for (uint32_t i = 0; i < NODES_MAX && peer == NULL; i++) /* reuse a dropped node's entry */
        if (d->peers[i].sent.bind_count == 0 &&
            participants_find(&daemon_state(&d->base)->participants, d->peers[i].node) == NULL)
            peer = &d->peers[i];
    if (peer == NULL)
        return NULL;
    *peer = (struct peer){.node = node, .retry_ms = PUBLISH_RETRY_MS_MIN};
    return peer;
}

/* ---- Responses ---- */

static void log_refusal(struct daemon *daemon, const void *arg, int err,
                        const struct apply_result *result)
{
    (void)daemon, (void)arg;
    if (err == 0 && result->err != 0)
        log_warn("publish", "proposal_refused error=%s reason=%s", tg_err_name(result->err),
                 log_quote(result->msg.text));
}

/* A replica that lacks a rowset it sealed, or a predecessor it confirmed, has lost data. It is
 * marked as lagging in the replicated state, so that it counts for no quorum. */
static void propose_lagging(struct publish_daemon *d, tablet_id tablet, node_id node, txn_id txn)
{
    const uint64_t replica[] = {tablet, node};
    const struct command command = {.type = COMMAND_REPLICA_LAGGING,
                                    .lagging = {.tablet = tablet, .node = node, .txn = txn}};

    if (daemon_is_proposing(&d->base, log_refusal, DAEMON_ARG(replica)))
        return;
    log_warn("publish", "replica_lagging tablet=%lu node=%u txn=%lu", tablet, node, txn);
    daemon_propose(&d->base, &command, log_refusal, DAEMON_ARG(replica));
}

static bool predecessor_is_pending(const struct publish_daemon *d, const struct publish_bind *bind,
                                   unsigned slot)
{
    const struct state *state = daemon_state(&d->base);

    for (const struct txn *txn = state->txns.publishing.first; txn != NULL; txn = txn->next) {
        struct progress *p;

        HASH_FIND(hh, d->progress, &txn->id, sizeof txn->id, p);
        bool current = p != NULL && p->moves == state->catalog.moves;
        for (uint32_t i = 0; i < txn->publish_count; i++) {
            uint8_t bound = current ? p->bound[i] : txn->publish[i].confirmed;

            if (txn->publish[i].tablet == bind->tablet &&
                txn->tables[txn->publish[i].table_index].version < bind->version &&
                (bound >> slot & 1) == 0)
                return true;
        }
    }
    return false;
}

static void record_status(struct publish_daemon *d, node_id node, const struct publish_bind *bind,
                          enum publish_status status)
{
    const struct state *state = daemon_state(&d->base);
    const struct txn *txn = txn_table_find(&state->txns, bind->txn);
    const struct tablet *tablet = catalog_tablet(&state->catalog, bind->tablet);
    int slot = tablet != NULL ? tablet_slot(tablet, node) : -1;

    if (txn == NULL || txn->confirmed || slot < 0)
        return;
    const struct txn_publish_tablet *publish = txn_find_publish(txn, bind->table, bind->tablet);
    if (publish == NULL)
        return;
    size_t i = (size_t)(publish - txn->publish);
    if (status == PUBLISH_MISSING || status == PUBLISH_DIGEST)
        progress_of(d, txn)->missing[i] |= (uint8_t)(1u << slot);
    if (status == PUBLISH_BOUND) {
        progress_of(d, txn)->bound[i] |= (uint8_t)(1u << slot);
    } else if (status == PUBLISH_MISSING || status == PUBLISH_DIGEST ||
               (status == PUBLISH_LAGGING && !predecessor_is_pending(d, bind, (unsigned)slot))) {
        if (!tablet->replicas[slot].lagging)
            propose_lagging(d, bind->tablet, node, bind->txn);
    }
}

/* The node registered again, possibly with another directory, so earlier failures no longer
 * apply. */
static void clear_missing(struct publish_daemon *d, node_id node)
{
    const struct state *state = daemon_state(&d->base);

    for (struct progress *p = d->progress; p != NULL; p = p->hh.next) {
        const struct txn *txn = txn_table_find(&state->txns, p->txn);

        for (uint32_t i = 0; txn != NULL && i < txn->publish_count; i++) {
            const struct tablet *tablet = catalog_tablet(&state->catalog, txn->publish[i].tablet);
            int slot = tablet != NULL ? tablet_slot(tablet, node) : -1;

            if (slot >= 0)
                p->missing[i] &= (uint8_t) ~(1u << slot);
        }
    }
}

bool publish_daemon_lacks(const struct daemon *daemon, const struct txn *txn,
                          const struct tablet *tablet, node_id node)
{
    TG_CHECK(daemon->type == &publish_daemon);
    const struct publish_daemon *d = (const struct publish_daemon *)daemon;
    const struct state *state = daemon_state(&d->base);
    const struct participant_info *participant = participants_find(&state->participants, node);
    int slot = tablet_slot(tablet, node);
    bool responded = false;
    struct progress *p;

    for (uint32_t i = 0; participant != NULL && i < d->peer_count; i++)
        responded =
            responded || (d->peers[i].node == node && d->peers[i].epoch == participant->epoch);
    HASH_FIND(hh, d->progress, &txn->id, sizeof txn->id, p);
    if (!responded || slot < 0 || p == NULL || p->moves != state->catalog.moves)
        return false;
    for (uint32_t i = 0; i < txn->publish_count; i++)
        if (txn->publish[i].tablet == tablet->id)
            return (p->missing[i] >> slot & 1) != 0;
    return false;
}

static void on_response(struct daemon *daemon, const void *arg, int err, const char *error,
                        const void *record)
{
    struct publish_daemon *d = (struct publish_daemon *)daemon;
    const struct msg_publish_reply *reply = record;
    struct peer *peer = peer_of(d, *(const node_id *)arg);
    bool ok = err == 0 && reply->count == peer->sent.bind_count;

    (void)error;
    TG_CHECK(peer->sent.bind_count > 0);
    health_record_error(daemon->context->health, peer->node, err);
    if (ok) {
        if (peer->epoch != peer->sent.epoch)
            clear_missing(d, peer->node);
        peer->epoch = peer->sent.epoch;
        peer->retry_ms = PUBLISH_RETRY_MS_MIN;
        for (uint32_t i = 0; i < reply->count; i++) {
            record_status(d, peer->node, &peer->sent.binds[i], reply->status[i]);
            ok = ok && reply->status[i] == PUBLISH_BOUND;
        }
    } else {
        log_debug("publish", "request_failed node=%u error=%s", peer->node, tg_err_name(err));
    }
    if (!ok) {
        peer->not_before_ms = daemon_now_ms(daemon) + peer->retry_ms;
        peer->retry_ms = MIN(peer->retry_ms * 2, PUBLISH_RETRY_MS_MAX);
    }
    msg_publish_close(&peer->sent);
    daemon_run(daemon);
}

/* ---- Proposals ---- */

/* arg: the command's transactions, followed by 0. */
static void on_proposed(struct daemon *daemon, const void *arg, int err,
                        const struct apply_result *result)
{
    struct publish_daemon *d = (struct publish_daemon *)daemon;

    for (const txn_id *txn = arg; *txn != 0; txn++) {
        struct progress *p;

        HASH_FIND(hh, d->progress, txn, sizeof *txn, p);
        if (p != NULL)
            p->proposed = false;
    }
    log_refusal(daemon, NULL, err, result);
}

/* Frees the proposal. */
static void propose(struct publish_daemon *d, struct proposal *q)
{
    const struct command_visible *visible = &q->command.visible;
    txn_id txns[PUBLISH_VISIBLE_MAX + 1];

    for (uint32_t i = 0; i < visible->count; i++)
        txns[i] = visible->txns[i].txn;
    txns[visible->count] = 0;
    daemon_propose(&d->base, &q->command, on_proposed,
                   slice_of(txns, (visible->count + 1) * sizeof *txns));
    command_close(&q->command);
    free(q);
}

/* A command that exceeds a batch could never be proposed, so its size is tracked. A single
 * transaction always fits. */
static size_t visible_bytes(const struct progress *p)
{
    return p->tablet_count + (size_t)VISIBLE_TXN_BYTES;
}

static bool fits(const struct proposal *q, const struct progress *p)
{
    return q == NULL || (q->command.visible.count < PUBLISH_VISIBLE_MAX &&
                         q->visible_bytes + visible_bytes(p) <= PUBLISH_VISIBLE_BYTES_MAX);
}

static void add_txn(struct proposal **q, enum command_type type, struct progress *p,
                    bool one_is_enough)
{
    TG_CHECK(!p->proposed && fits(*q, p));
    if (*q == NULL) {
        *q = tg_must_calloc(1, sizeof **q);
        (*q)->command.type = type;
        (*q)->command.visible.txns =
            tg_must_calloc(PUBLISH_VISIBLE_MAX, sizeof(struct visible_txn));
    }
    struct command_visible *visible = &(*q)->command.visible;
    struct visible_txn *v = &visible->txns[visible->count++];
    (*q)->visible_bytes += visible_bytes(p);
    v->txn = p->txn;
    v->tablet_count = p->tablet_count;
    v->one_is_enough = one_is_enough;
    v->confirmed = tg_must_calloc(p->tablet_count + 1, 1);
    memcpy(v->confirmed, p->bound, p->tablet_count);
    p->proposed = true;
}

/* A table's visible version once the proposals in flight are applied. */
struct frontier {
    table_id table;
    version_t visible;
    UT_hash_handle hh;
};

static struct frontier *frontier_of(struct frontier **frontiers, const struct state *state,
                                    table_id id)
{
    struct frontier *r;

    HASH_FIND(hh, *frontiers, &id, sizeof id, r);
    if (r == NULL) {
        const struct table *table = catalog_table_by_id(&state->catalog, id);

        r = tg_must_calloc(1, sizeof *r);
        r->table = id;
        r->visible = table != NULL ? table->visible : 0;
        HASH_ADD(hh, *frontiers, table, sizeof r->table, r);
    }
    return r;
}

static bool is_next(struct frontier **frontiers, const struct state *state, const struct txn *txn)
{
    for (uint32_t i = 0; i < txn->table_count; i++)
        if (!txn->tables[i].dropped &&
            frontier_of(frontiers, state, txn->tables[i].table)->visible + 1 !=
                txn->tables[i].version)
            return false;
    return true;
}

/* The quorum part of txn_may_become_visible (rule 3). Version order is checked separately, because
 * it must allow for proposals in flight. */
static bool has_quorum(const struct state *state, const struct txn *txn, const uint8_t *bound,
                       bool one_is_enough)
{
    for (uint32_t i = 0; i < txn->publish_count; i++) {
        const struct tablet *tablet =
            txn->tables[txn->publish[i].table_index].dropped || txn->publish[i].lost
                ? NULL
                : catalog_tablet(&state->catalog, txn->publish[i].tablet);

        if (tablet != NULL && !tablet_published(tablet, bound[i], one_is_enough))
            return false;
    }
    return true;
}

/* True if every awaited replica has bound a visible transaction. No client waits for the
 * confirmation, so *urgent is only set after PUBLISH_CONFIRM_MS. */
static bool can_confirm(const struct state *state, const struct txn *txn, struct progress *p,
                        uint64_t now_ms, bool *urgent)
{
    if (p->proposed || !publish_message_is_complete(state, txn, p->bound))
        return false;
    if (p->confirm_by_ms == 0)
        p->confirm_by_ms = now_ms + PUBLISH_CONFIRM_MS;
    *urgent |= now_ms >= p->confirm_by_ms;
    return true;
}

static void propose_confirm(struct publish_daemon *d)
{
    const struct state *state = daemon_state(&d->base);
    uint64_t now = daemon_now_ms(&d->base);
    struct proposal *confirm = NULL;
    bool urgent = false;

    for (const struct txn *txn = state->txns.publishing.first; txn != NULL; txn = txn->next) {
        struct progress *p = progress_of(d, txn);

        if (!fits(confirm, p))
            break;
        if (txn->state == TXN_VISIBLE && can_confirm(state, txn, p, now, &urgent))
            add_txn(&confirm, COMMAND_TXN_CONFIRM, p, false);
    }
    if (confirm != NULL)
        propose(d, confirm);
}

/* Proposes TXN_VISIBLE for every transaction that has a quorum and is next in all its tables. The
 * list is in commit order, so one pass finds them all. TXN_CONFIRM shares the log entry of the next
 * TXN_VISIBLE, or is proposed alone after a short delay. */
static void propose_progress(struct publish_daemon *d)
{
    const struct state *state = daemon_state(&d->base);
    uint64_t elapsed = daemon_elapsed_ms(&d->base);
    uint64_t now = daemon_now_ms(&d->base);
    bool urgent = false;
    struct proposal *visible = NULL;
    struct frontier *frontiers = NULL;
    struct frontier *r, *next;

    for (const struct txn *txn = state->txns.publishing.first; txn != NULL; txn = txn->next) {
        struct progress *p = progress_of(d, txn);
        bool one = elapsed - txn->commit_elapsed_ms >= d->base.context->options.publish_wait_ms;

        if (txn->state == TXN_VISIBLE) {
            (void)can_confirm(state, txn, p, now, &urgent);
            continue;
        }
        if (!is_next(&frontiers, state, txn))
            continue;
        if (!p->proposed) {
            if (!fits(visible, p) || !has_quorum(state, txn, p->bound, one))
                continue;
            add_txn(&visible, COMMAND_TXN_VISIBLE, p, one);
        }
        for (uint32_t i = 0; i < txn->table_count; i++)
            if (!txn->tables[i].dropped)
                frontier_of(&frontiers, state, txn->tables[i].table)->visible++;
    }
    HASH_ITER(hh, frontiers, r, next)
    {
        HASH_DEL(frontiers, r);
        free(r);
    }
    if (visible != NULL) {
        propose(d, visible);
        FAILPOINT("coord.visible_proposed");
        urgent = true;
    }
    if (urgent)
        propose_confirm(d);
}

/* ---- Sending ---- */

static void send_requests(struct publish_daemon *d)
{
    const struct state *state = daemon_state(&d->base);
    uint64_t now = daemon_now_ms(&d->base);

    for (uint32_t i = 0; i < state->participants.count; i++) {
        const struct participant_info *participant = &state->participants.list[i];
        struct peer *peer = peer_of(d, participant->node);
        uint32_t capacity = PUBLISH_ROWSETS_MAX;

        if (peer == NULL || peer->sent.bind_count > 0 || now < peer->not_before_ms)
            continue;
        peer->sent = (struct msg_publish){.node = participant->node, .epoch = participant->epoch};
        for (const struct txn *txn = state->txns.publishing.first;
             txn != NULL &&
             publish_message_add(state, txn, progress_of(d, txn)->bound, &capacity, &peer->sent);
             txn = txn->next)
            ;
        if (peer->sent.bind_count == 0) {
            msg_publish_close(&peer->sent);
            continue;
        }
        publish_message_sort(&peer->sent);
        daemon_send(&d->base, participant, MSG_PUBLISH, &peer->sent, PUBLISH_RPC_MS, on_response,
                    DAEMON_ARG(peer->node));
    }
}

static void free_finished(struct publish_daemon *d)
{
    const struct state *state = daemon_state(&d->base);
    struct progress *p, *next;

    if (HASH_COUNT(d->progress) <= state->txns.publishing.count)
        return;
    HASH_ITER(hh, d->progress, p, next)
    {
        const struct txn *txn = txn_table_find(&state->txns, p->txn);

        if (txn == NULL || txn->confirmed)
            free_progress(d, p);
    }
}

static void run(struct daemon *daemon)
{
    struct publish_daemon *d = (struct publish_daemon *)daemon;

    propose_progress(d);
    send_requests(d);
    free_finished(d);
}

static void release(struct daemon *daemon)
{
    struct publish_daemon *d = (struct publish_daemon *)daemon;
    struct progress *p, *next;

    HASH_ITER(hh, d->progress, p, next)
    free_progress(d, p);
    for (uint32_t i = 0; i < d->peer_count; i++)
        msg_publish_close(&d->peers[i].sent);
}

const struct daemon_type publish_daemon = {
    .size = sizeof(struct publish_daemon), .run = run, .after_batch = run, .release = release};
