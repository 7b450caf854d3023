/* SPDX-License-Identifier: Apache-2.0 */
/* The checks of readiness. */
#include "coordinator/leader/health/ready_check.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

/* ---- participants ---- */

enum { TABLES_CACHED = 256 };

struct check {
    const struct state *state;
    const struct health *health;
    node_id node;
    rowset_id since;
    uint64_t now_ms, elapsed_ms;
    struct tg_errmsg reason;
    bool is_lagging;
    struct table_summary {
        table_id table;
        bool has_replica;
        rowset_id written_from; /* the highest among the node's replicas */
    } tables[TABLES_CACHED];
};

/* The node's replica, unless a move is still copying it. */
static const struct replica *own_replica(const struct check *check, const struct tablet *tablet)
{
    const int slot = tablet != NULL ? tablet_slot(tablet, check->node) : -1;

    return slot >= 0 && !tablet->table->purged && !tablet->replicas[slot].joining
               ? &tablet->replicas[slot]
               : NULL;
}

static const struct table_summary *summary_of(struct check *check, table_id id)
{
    struct table_summary *summary = &check->tables[id % TABLES_CACHED];

    if (summary->table == id)
        return summary;
    *summary = (struct table_summary){.table = id};
    const struct table *table = catalog_table_by_id(&check->state->catalog, id);
    for (uint32_t i = 0; table != NULL && i < table->tablet_count; i++) {
        const struct replica *replica = own_replica(check, table->tablets[i]);

        if (replica != NULL) {
            summary->has_replica = true;
            summary->written_from = MAX(summary->written_from, replica->written_from);
        }
    }
    return summary;
}

struct others {
    uint32_t healthy, repairable;
};

/* Counts the tablet's replicas on the other participants that are running. */
static struct others others_of(const struct check *check, const struct tablet *tablet)
{
    struct others others = {0};

    for (unsigned i = 0; i < tablet->replica_count; i++) {
        const struct replica *replica = &tablet->replicas[i];

        if (replica->node == 0 || replica->node == check->node || replica->joining ||
            !health_is_online(check->health, replica->node, check->now_ms))
            continue;
        others.healthy += !replica->lagging;
        others.repairable += replica->lagging && !health_is_full(check->health, replica->node) &&
                             !health_is_stopping(check->health, replica->node);
    }
    return others;
}

static int check_replicas(struct check *check)
{
    const struct tablet *first = NULL;
    uint32_t count = 0;

    for (const struct tablet *tablet = check->state->catalog.lagging; tablet != NULL;
         tablet = tablet->lagging_next) {
        const struct replica *replica = own_replica(check, tablet);

        if (replica != NULL && replica->lagging && others_of(check, tablet).healthy > 0 &&
            count++ == 0)
            first = tablet;
    }
    check->is_lagging = first != NULL;
    return first == NULL ? 0
                         : tg_fail(&check->reason, TG_BUSY,
                                   "%u of its replicas are being repaired, such as tablet %" PRIu64,
                                   count, first->id);
}

static bool lacks_node(struct check *check, const struct txn_load *load)
{
    const struct table_summary *summary = summary_of(check, load->table);

    /* One that began before the node started may have lost its connection to it. */
    if (load->state == LOAD_RUNNING)
        return summary->has_replica && load->rowset < MAX(check->since, summary->written_from);
    for (uint32_t i = 0; summary->has_replica && i < load->tablet_count; i++) {
        const struct tablet *tablet =
            catalog_tablet(&check->state->catalog, load->tablets[i].tablet);
        const struct replica *replica = own_replica(check, tablet);

        if (replica != NULL && (load->tablets[i].sealed >> (replica - tablet->replicas) & 1) == 0)
            return true;
    }
    return false;
}

/* Whether the node lacks a rowset of an acknowledged load that it can copy from a running replica. */
static bool awaits_copy(struct check *check, const struct txn_load *load)
{
    const bool has_replica = summary_of(check, load->table)->has_replica;

    for (uint32_t i = 0; has_replica && i < load->tablet_count; i++) {
        const struct txn_load_tablet *part = &load->tablets[i];
        const struct tablet *tablet = catalog_tablet(&check->state->catalog, part->tablet);
        const struct replica *own = own_replica(check, tablet);

        if (own == NULL || own->lagging || (part->sealed >> (own - tablet->replicas) & 1) != 0)
            continue;
        for (unsigned slots = part->sealed & tablet_all(tablet); slots != 0; slots &= slots - 1)
            if (health_is_online(check->health, tablet->replicas[__builtin_ctz(slots)].node,
                                 check->now_ms))
                return true;
    }
    return false;
}

/* Whether the node must still copy an acknowledged load. That does not depend on the load's client, so
 * the transaction's age does not matter. */
static bool awaits_repair(struct check *check, const struct txn *txn, const struct txn_load *load)
{
    return txn_load_is_acknowledged(txn, load) && awaits_copy(check, load);
}

static bool awaits_end(struct check *check, const struct txn *txn, const struct txn_load *load)
{
    return !txn_load_is_acknowledged(txn, load) &&
           check->elapsed_ms - txn->begin_elapsed_ms <= READY_TXN_AGE_MS_MAX &&
           lacks_node(check, load);
}

static bool writes_to_node(struct check *check, const struct txn *txn, const struct txn_load *load)
{
    (void)txn;
    return load->state == LOAD_RUNNING && load->rowset < check->since &&
           summary_of(check, load->table)->has_replica;
}

/* The first open transaction, among those that can still commit, with a load that matches; or
 * NULL. */
static const struct txn *find_txn(struct check *check,
                                  bool (*matches)(struct check *, const struct txn *,
                                                  const struct txn_load *))
{
    for (const struct txn *txn = check->state->txns.open.first; txn != NULL; txn = txn->next) {
        if (txn->failed)
            continue;
        for (uint32_t i = 0; i < txn->load_count; i++)
            if (matches(check, txn, &txn->loads[i]))
                return txn;
    }
    return NULL;
}

/* Transactions count only until the node is first ready. Later, one slow write would make it
 * unready for as long as that transaction's client likes. */
static void check_ready(struct check *check, bool is_first)
{
    const struct health_node *node = health_find(check->health, check->node);
    const struct txn *txn;

    if (node->unreachable || (is_first && !node->was_reached))
        tg_fail(&check->reason, TG_BUSY,
                "the leader has not reached it; check advertise_host, DNS and the RPC port");
    else if (health_is_full(check->health, check->node) || check_replicas(check) != 0 || !is_first)
        return;
    else if ((txn = find_txn(check, awaits_repair)) != NULL)
        tg_fail(&check->reason, TG_BUSY,
                "transaction %" PRIu64 " was written without this node and is being copied to it",
                txn->id);
    else if ((txn = find_txn(check, awaits_end)) != NULL)
        tg_fail(&check->reason, TG_BUSY,
                "transaction %" PRIu64 " was written without this node and has not finished",
                txn->id);
}

/* Whether a tablet has its quorum only with this node, and a repair is about to change that. */
static int check_quorums(struct check *check)
{
    for (const struct tablet *tablet = check->state->catalog.lagging; tablet != NULL;
         tablet = tablet->lagging_next) {
        const struct replica *replica = own_replica(check, tablet);

        if (replica == NULL || replica->lagging)
            continue;
        const struct others others = others_of(check, tablet);
        const uint32_t quorum = tablet_write_quorum(tablet);
        if (others.healthy < quorum && others.healthy + others.repairable >= quorum)
            return tg_fail(&check->reason, TG_BUSY,
                           "tablet %" PRIu64 " needs it until another replica is repaired",
                           tablet->id);
    }
    return 0;
}

bool ready_check_is_alone(const struct state *state)
{
    return state->coordinators.count == 1 && state->participants.count <= 1 &&
           state->txns.open.first == NULL;
}

static void check_needed(struct check *check)
{
    const struct txn *txn;

    if (check_quorums(check) != 0)
        check->since = 0; /* the loads that begin meanwhile need it too */
    else if (check->now_ms < health_find(check->health, check->node)->chosen_until_ms &&
             !ready_check_is_alone(check->state))
        tg_fail(&check->reason, TG_BUSY, "requests may still be on their way to it");
    else if ((txn = find_txn(check, writes_to_node)) != NULL)
        tg_fail(&check->reason, TG_BUSY, "transaction %" PRIu64 " is writing to it", txn->id);
}

bool ready_check_participant(const struct state *state, const struct health *health,
                             const struct msg_heartbeat *message, uint64_t now_ms,
                             uint64_t elapsed_ms, struct msg_heartbeat_reply *reply)
{
    struct check check = {.state = state,
                          .health = health,
                          .node = message->node,
                          .since = message->since_rowset != 0 ? message->since_rowset
                                                              : state->next_rowset,
                          .now_ms = now_ms,
                          .elapsed_ms = MAX(elapsed_ms, state->elapsed_ms)};

    if (message->phase == PHASE_STOPPING)
        check_needed(&check);
    else if (message->phase != PHASE_UNKNOWN)
        check_ready(&check, message->phase == PHASE_STARTING);
    reply->phase = message->phase;
    reply->since_rowset = check.since;
    reply->is_alone = ready_check_is_alone(state);
    snprintf(reply->reason, sizeof reply->reason, "%.*s", (int)sizeof reply->reason - 1,
             check.reason.text);
    return check.is_lagging;
}

/* ---- coordinators ---- */

static bool is_voter(const struct state *state, uint64_t id)
{
    const struct coordinator_record *record = coordinators_find(&state->coordinators, id);

    return record != NULL ? record->status == COORDINATOR_VOTING : state->coordinators.count == 0;
}

/* The leader's index is that of its last response, so a follower that keeps up has reached it. One
 * that lacks disk space cannot catch up, but still serves its clients. */
const char *ready_check_coordinator(const struct coordinator_view *view)
{
    const struct peer_status *leader = peer_table_find(view->peers, view->leader);

    if (view->leader == 0 || (view->leader == view->self && !view->is_leader))
        return "it has no leader; a majority of the coordinators must be running";
    if (view->has_old_log)
        return "the Raft log is an old copy; see tidegate status";
    if (!view->is_leader && (!peer_table_is_alive(view->peers, view->leader, view->now_us) ||
                             leader->leader != leader->id))
        return "the leader has not responded to it";
    if (!view->is_leader && view->applied_index < leader->applied_index &&
        view->disk == STATUS_DISK_OK)
        return "it is catching up with the leader";
    if (view->state->cluster_uuid[0] == '\0')
        return "the cluster is not formed yet";
    if (!is_voter(view->state, view->self))
        return "it is not a voter";
    if (!view->is_leader && leader->omits_us)
        return "the leader has not reached it; check advertise_host, DNS and the RPC port";
    return "";
}

void ready_check_list_voters(const struct state *state, const struct peer_table *peers,
                             uint64_t now_us, struct msg_status_reply *reply)
{
    reply->voters[reply->voter_count++] = reply->coordinator;
    for (uint32_t i = 0; i < peers->count && reply->voter_count < COORDINATORS_MAX; i++) {
        const struct peer_status *peer = &peers->list[i];

        if (is_voter(state, peer->id) && peer_table_is_alive(peers, peer->id, now_us) &&
            !peer->is_stopping)
            reply->voters[reply->voter_count++] = peer->id;
    }
}
