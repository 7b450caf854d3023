/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses a participant for each archive operation, and fails over to others. */
#include "coordinator/leader/archive/rpc_archive.h"

#include <limits.h>
#include <stdlib.h>

#include "coordinator/machine/state/archive_table.h"

enum { ATTEMPTS_MAX = 3, RANGE_TIMEOUT_MS = 3000 };

struct rpc_archive {
    struct archive_store base; /* must be first */
    struct archive_link *link;
    struct clock *clock;
    struct consensus *consensus;
    const struct health *health;
    node_id last_failed;
    bool shut_down;
};

struct operation {
    struct rpc_archive *archive;
    uint16_t type;
    struct msg_archive_range range;
    struct buf rows; /* of a put */
    bool deletes;
    archive_done *done;
    void *data;
    table_id table; /* of the last attempt */
    uint32_t attempts;
    node_id tried[ATTEMPTS_MAX];
    int err;
    struct tg_errmsg msg; /* why the last attempt failed */
    struct consensus_request create;
    struct loop_call later;
};

static void finish(struct operation *op, int err, struct slice rows)
{
    op->done(op->data, err, err != 0 ? op->msg.text : "", rows);
    msg_archive_range_close(&op->range);
    buf_close(&op->rows);
    free(op);
}

static void on_later(struct loop_call *later)
{
    struct operation *op = later->data;

    finish(op, op->err, slice_of(NULL, 0));
}

/* Any participant can serve an operation; one with a healthy replica saves a hop. 0: unusable. */
static int preference(const struct operation *op, const struct tablet *tablet, node_id node)
{
    const struct rpc_archive *archive = op->archive;
    uint64_t now_ms = clock_monotonic_ms(archive->clock);
    int slot = tablet_slot(tablet, node);

    for (uint32_t i = 0; i < op->attempts; i++)
        if (op->tried[i] == node)
            return 0;
    if (!health_has_lease(archive->health, node, now_ms))
        return 0;
    if (health_rank(archive->health, node, now_ms) >= RANK_SLOW)
        return 1;
    if (node == archive->last_failed)
        return 2;
    return slot >= 0 && !tablet->replicas[slot].lagging ? 4 : 3;
}

static const struct participant_info *choose_participant(const struct operation *op)
{
    const struct state *state = consensus_state(op->archive->consensus);
    const struct tablet *tablet = archive_table(state)->tablets[0];
    const struct participant_info *chosen = NULL;
    int best = 0;

    for (uint32_t i = 0; i < state->participants.count; i++) {
        int rank = preference(op, tablet, state->participants.list[i].node);

        if (rank > best) {
            best = rank;
            chosen = &state->participants.list[i];
        }
    }
    return chosen;
}

/* 0 if the archive has been dropped. */
static table_id current_table(const struct operation *op)
{
    const struct table *table = archive_table(consensus_state(op->archive->consensus));

    return table != NULL ? table->id : 0;
}

static rpc_done on_reply;

/* Returns false if no further attempt is possible. */
static bool attempt(struct operation *op)
{
    if (op->archive->shut_down || op->attempts == ATTEMPTS_MAX || current_table(op) == 0)
        return false;
    op->table = current_table(op);
    const struct participant_info *participant = choose_participant(op);
    bool is_put = op->type == MSG_ARCHIVE_PUT;
    struct buf header = BUF_INIT;

    if (participant == NULL)
        return false;
    op->tried[op->attempts++] = participant->node;
    op->range.node = participant->node;
    op->range.epoch = participant->epoch;
    if (is_put)
        msg_archive_put_encode(&(struct msg_archive_put){.node = participant->node,
                                                         .epoch = participant->epoch,
                                                         .deletes = op->deletes},
                               &header);
    else
        msg_archive_range_encode(&op->range, &header);
    TG_CHECK_MEMORY(header.err == 0);
    const struct archive_request request = {
        .to = {NETWORK_PARTICIPANT, participant->node, participant->rpc},
        .type = op->type,
        .header = buf_slice(&header),
        .payload = buf_slice(&op->rows),
        .timeout_ms = is_put ? ARCHIVE_PUT_TIMEOUT_MS : RANGE_TIMEOUT_MS};
    const bool sent = op->archive->link->call(op->archive->link, &request, on_reply, op, &op->msg);
    buf_close(&header);
    return sent;
}

static void on_reply(void *data, const struct rpc_reply *reply)
{
    struct operation *op = data;

    /* A load into a dropped table can still succeed, and a read may have seen its successor. */
    if (!op->archive->shut_down && op->table != current_table(op)) {
        finish(op, tg_fail(&op->msg, op->err, "the archive was dropped"), slice_of(NULL, 0));
        return;
    }
    if (reply->err == 0) {
        finish(op, 0, reply->payload);
        return;
    }
    if (reply->err == TG_TOO_LARGE) {
        finish(op, tg_fail(&op->msg, TG_TOO_LARGE, "the rows do not fit in one response"),
               slice_of(NULL, 0));
        return;
    }
    op->archive->last_failed = op->tried[op->attempts - 1];
    tg_fail(&op->msg, op->err, "participant %u: %s", op->archive->last_failed,
            reply->message[0] != '\0' ? reply->message : tg_strerror(reply->err));
    if (!attempt(op))
        finish(op, op->err, slice_of(NULL, 0));
}

static void on_created(struct consensus_request *request, int err,
                       const struct apply_result *result)
{
    struct operation *op = request->data;

    if (err != 0 || result->err != 0)
        tg_fail(&op->msg, op->err, "could not create the archive table: %s",
                err != 0 ? tg_strerror(err) : result->msg.text);
    else if (attempt(op))
        return;
    finish(op, op->err, slice_of(NULL, 0));
}

/* The cost of adding the participant to the archive's replicas, or UINT_MAX if it cannot have one. A
 * participant that is down or full costs more than any that shares a zone or host with the others. */
static unsigned replica_cost(const struct rpc_archive *archive,
                             const struct command_archive_create *create,
                             const struct participant_info *candidate)
{
    const struct participants *participants = &consensus_state(archive->consensus)->participants;
    const uint64_t now_ms = clock_monotonic_ms(archive->clock);
    const bool is_good = health_is_online(archive->health, candidate->node, now_ms) &&
                         health_target_error(archive->health, candidate->node, now_ms) == NULL;
    unsigned cost = is_good ? 0 : UINT8_MAX;

    for (uint32_t i = 0; i < create->count; i++) {
        if (create->nodes[i] == candidate->node)
            return UINT_MAX;
        cost +=
            participants_closeness(participants_find(participants, create->nodes[i]), candidate);
    }
    return candidate->decommissioning ? UINT_MAX : cost;
}

/* Participants that are down or full get a replica if there are no others, rather than the archive
 * starting with fewer copies than the cluster can hold. */
static void create_table(struct operation *op)
{
    const struct participants *participants =
        &consensus_state(op->archive->consensus)->participants;
    struct command command = {.type = COMMAND_ARCHIVE_CREATE};
    struct command_archive_create *create = &command.archive_create;

    while (create->count < REPLICATION_MAX) {
        unsigned least = UINT_MAX;
        node_id best = 0;

        for (uint32_t i = 0; i < participants->count; i++) {
            const unsigned cost = replica_cost(op->archive, create, &participants->list[i]);

            if (cost < least) {
                least = cost;
                best = participants->list[i].node;
            }
        }
        if (best == 0)
            break;
        create->nodes[create->count++] = best;
    }
    op->create = (struct consensus_request){.done = on_created, .data = op};
    consensus_propose(op->archive->consensus, &command, &op->create);
}

static void start(struct archive_store *store, struct operation *op, archive_done *done, void *data)
{
    struct rpc_archive *archive = (struct rpc_archive *)store;

    TG_CHECK_MEMORY(op->rows.err == 0 && op->range.from.err == 0 && op->range.to.err == 0);
    op->archive = archive;
    op->done = done;
    op->data = data;
    op->err = tg_fail(&op->msg, TG_UNREACHABLE, "no participant is available");
    if (archive->shut_down || archive_table(consensus_state(archive->consensus)) != NULL) {
        if (attempt(op))
            return;
    } else if (op->type == MSG_ARCHIVE_PUT && !op->deletes) {
        create_table(op);
        return;
    } else {
        op->err = 0; /* nothing is archived */
    }
    op->later = (struct loop_call){.run = on_later, .data = op};
    archive->link->post(archive->link, &op->later);
}

static void write_rows(struct archive_store *store, struct slice rows, bool deletes,
                       archive_done *done, void *data)
{
    struct operation *op = tg_must_calloc(1, sizeof *op);

    TG_CHECK(rows.len <= ARCHIVE_PUT_BYTES_MAX);
    op->type = MSG_ARCHIVE_PUT;
    op->deletes = deletes;
    buf_append(&op->rows, rows.data, rows.len);
    start(store, op, done, data);
}

static void put(struct archive_store *store, struct slice rows, archive_done *done, void *data)
{
    write_rows(store, rows, false, done, data);
}

static void remove_rows(struct archive_store *store, struct slice rows, archive_done *done,
                        void *data)
{
    write_rows(store, rows, true, done, data);
}

static void range(struct archive_store *store, struct slice from, struct slice to, uint32_t limit,
                  archive_done *done, void *data)
{
    struct operation *op = tg_must_calloc(1, sizeof *op);

    TG_CHECK(limit > 0 && limit <= ARCHIVE_RANGE_ROWS_MAX);
    op->type = MSG_ARCHIVE_RANGE;
    op->range.limit = limit;
    buf_append(&op->range.from, from.data, from.len);
    buf_append(&op->range.to, to.data, to.len);
    start(store, op, done, data);
}

struct archive_store *rpc_archive_open(struct archive_link *link, struct clock *clock,
                                       struct consensus *consensus, const struct health *health)
{
    static const struct archive_store_ops ops = {.put = put, .range = range, .remove = remove_rows};
    struct rpc_archive *archive = tg_must_malloc(sizeof *archive);

    *archive = (struct rpc_archive){
        .base.ops = &ops, .link = link, .clock = clock, .consensus = consensus, .health = health};
    return &archive->base;
}

void rpc_archive_shutdown(struct archive_store *store)
{
    struct rpc_archive *archive = (struct rpc_archive *)store;

    if (archive == NULL)
        return;
    archive->shut_down = true;
    archive->link->cancel(archive->link);
}

void rpc_archive_close(struct archive_store *store)
{
    free(store);
}
