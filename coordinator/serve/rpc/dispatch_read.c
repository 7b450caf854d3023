/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_READ_POINT and MSG_READ_DATABASE: resolve the version that a read sees.
 * Immutable history is served immediately, by any coordinator. A read of the latest version waits
 * for a read barrier, so it sees every commit acknowledged before it arrived. A read as of a time
 * after the closed timestamp waits for a batch that closes that time, which makes it repeatable.
 *
 * A version may be visible before any replica has bound it (rule 23: visible before bound). The
 * leader then holds the resolved point while replicas bind it. A follower cannot make them do that,
 * so it sends the client to the leader, or resolves a local read of the latest version to the
 * published one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/catalog/row_ttl.h"
#include "common/proto/msg_read.h"
#include "common/proto/msg_sql.h"
#include "coordinator/machine/apply/txn_read_point.h"
#include "coordinator/machine/state/database_point.h"
#include "coordinator/machine/state/table_schemas.h"
#include "coordinator/serve/rpc/dispatch_request.h"

enum {
    READ_AHEAD_US_MAX = 500000,
    /* Both end before the attempt of the leader client, which then tries again. */
    HOLD_MS = 4000,
    HOLD_ANY_MS = 800 /* of a request that it would next send to a follower */
};

static void fill_nodes(const struct state *state, struct msg_read_point_reply *reply)
{
    reply->nodes = tg_must_calloc(state->participants.count + 1, sizeof *reply->nodes);
    for (uint32_t i = 0; i < state->participants.count; i++) {
        const struct participant_info *participant = &state->participants.list[i];
        struct read_point_node *node = &reply->nodes[reply->node_count++];

        node->node = participant->node;
        node->epoch = participant->epoch;
        snprintf(node->rpc, sizeof node->rpc, "%s", participant->rpc);
    }
}

static const struct table *find_table(const struct state *state,
                                      const struct msg_read_point *message)
{
    const struct database *db = catalog_database(&state->catalog, message->db);

    /* A read by id takes no shortcut: it gets no lease, no shared point and no follower. */
    return db != NULL && message->by_id.table == 0 ? catalog_table(db, message->table) : NULL;
}

static void grant_lease(struct dispatch_request *request, struct time_lookup *times,
                        struct msg_read_point_reply *reply)
{
    struct consensus *consensus = request->dispatch->consensus;
    const struct table *table = find_table(request->state, request->message);

    /* Below the horizon, the time of the next version is not known. */
    if (table == NULL || reply->version < table->retention.horizon ||
        read_point_is_pruned(table, request->message))
        return;
    /* A point of a time is reused for all times of its version. */
    if (((const struct msg_read_point *)request->message)->bound.at == READ_TIME &&
        reply->time_us < table_name_reused_us(request->state, table))
        return;
    reply->last_us = reply->version < table->visible
                         ? lookup_time(times, table, reply->version + 1) - 1
                         : request->state->timestamp_us;
    const bool has_refused_times =
        ((const struct msg_read_point *)request->message)->bound.at == READ_TIME &&
        clock_spans_find(&request->state->clock_spans, reply->time_us, reply->last_us) != NULL;
    if (times->missed == NULL && !has_refused_times)
        reply->lease = consensus->ops->grant_read_lease(consensus);
}

/* The points of a response that are not published. */
struct unpublished {
    uint32_t count;
    struct table_version versions[READ_TABLES_MAX];
    uint64_t first_us; /* when the first of their tables' unpublished versions completed */
    size_t bytes;      /* of all points, roughly */
};

static void add_point(const struct state *state, const struct msg_read_point_reply *point,
                      struct unpublished *found)
{
    const struct table *table = catalog_table_by_id(&state->catalog, point->table);

    found->bytes += sizeof *point + table->definition_bytes +
                    point->partitions.count * sizeof *point->partitions.list +
                    point->tablet_count * sizeof *point->tablets +
                    state->participants.count * sizeof *point->nodes +
                    point->version_count * sizeof *point->versions;
    for (uint32_t i = 0; point->txn != 0 && i < point->tablet_count; i++)
        found->bytes += point->tablets[i].precommit.rowset_count * sizeof(struct publish_rowset);
    if (point->version <= table_published(table))
        return;
    uint64_t us = table_version_time(table, table_published(table) + 1);
    found->first_us = found->count == 0 ? us : MIN(found->first_us, us);
    found->versions[found->count++] = (struct table_version){table->id, point->version};
}

static void on_bound(void *data, int err)
{
    struct dispatch_request *request = data;

    if (err == 0)
        dispatch_reply(request);
    else
        dispatch_fail(
            request, err,
            TG_ERRMSG(err == TG_BUSY ? "no replica has bound the version yet; retry later" : ""));
}

static void reply_when_bound(struct dispatch_request *request, const struct unpublished *found)
{
    const struct dispatch *dispatch = request->dispatch;
    const struct msg_read_point *message = request->message;
    const struct publish_read read = {
        .versions = found->versions,
        .count = found->count,
        .bytes = found->bytes,
        .timeout_ms = message->local || message->bound.at != READ_LATEST ? HOLD_ANY_MS : HOLD_MS,
        .done = on_bound,
        .data = request};

    if (found->count == 0)
        dispatch_reply(request);
    else if (dispatch->publisher == NULL || !consensus_is_leader(dispatch->consensus))
        dispatch_fail(request, TG_NOT_LEADER, TG_ERRMSG(""));
    else
        publish_daemon_await(dispatch->publisher, &read);
}

static bool may_be_stale(const struct dispatch_request *request)
{
    const struct msg_read_point *message = request->message;

    return message->local && message->bound.at == READ_LATEST &&
           !consensus_is_leader(request->dispatch->consensus);
}

/* Replaces the point of the latest version. Fails if the read's changes start after the published one. */
static int resolve_published(const struct dispatch_request *request, struct time_lookup *times,
                             uint64_t now_us)
{
    struct msg_read_point message = *(const struct msg_read_point *)request->message;
    struct msg_read_point_reply *reply = request->reply;
    uint64_t ttl_us = reply->ttl_us; /* both versions have the same schema */

    message.bound = (struct read_bound){
        .at = READ_VERSION, .value = table_published(find_table(request->state, &message))};
    msg_read_point_reply_close(reply);
    msg_read_point_reply_init(reply);
    int err = catalog_read_point(request->state, times, &message, now_us, reply, NULL);
    reply->ttl_us = ttl_us;
    return err;
}

/* Whether the point depends on nothing but the table and the commands applied, and need not be held. */
static bool is_reusable(const struct table *table, const struct msg_read_point *message)
{
    return table != NULL && message->bound.at == READ_LATEST && !message->with_changes &&
           !message->wants_lease && table->partitions.kind == PARTITION_NONE &&
           table_schema_at(table, table->visible)->ttl.seconds == 0 && table->unpublished == 0;
}

static void reply_and_keep(struct dispatch_request *request, struct dispatch_point *kept)
{
    const struct msg_read_point_reply *reply = request->reply;
    struct buf header = BUF_INIT;

    msg_read_point_reply_encode(reply, &header);
    if (header.err == 0 && header.len <= sizeof kept->bytes) {
        kept->table = reply->table;
        kept->seq = request->state->seq;
        kept->len = header.len;
        memcpy(kept->bytes, header.data, header.len);
    }
    if (header.err == 0)
        dispatch_reply_encoded(request, buf_slice(&header));
    else
        dispatch_fail(request, header.err, TG_ERRMSG(""));
    buf_close(&header);
}

/* The latest rows expire by the log's time, which no failover takes back. The clock may have passed
 * another second during the barrier. */
static uint64_t current_time(const struct dispatch_request *request)
{
    const struct consensus *consensus = request->dispatch->consensus;
    const struct msg_read_point *message = request->message;

    return message->bound.at == READ_LATEST && !message->local && !message->with_changes
               ? request->state->timestamp_us
               : consensus->ops->now_us(consensus);
}

static void on_times(void *data, int err, const struct tg_errmsg *msg)
{
    struct dispatch_request *request = data;
    const struct consensus *consensus = request->dispatch->consensus;
    const bool redirects = err == TG_NOT_LEADER && consensus->ops->leader(consensus) != 0 &&
                           !((const struct msg_read_point *)request->message)->local;

    request->lacks_time = err != 0;
    if (err == 0 || (request->may_lack_time && !redirects))
        request->next(request);
    else
        dispatch_fail(request, err, msg);
}

/* Returns true if the reply is complete. Otherwise the request fails, or runs `again` once the times
 * that it has missed are fetched. */
static bool is_resolved(struct dispatch_request *request, const struct time_lookup *times, int err,
                        const struct tg_errmsg *msg, dispatch_step *again)
{
    if (times->missed == NULL || (times->is_optional && request->lacks_time)) {
        if (err != 0)
            dispatch_fail(request, err, msg);
        return err == 0;
    }
    record_close(request->info->reply, request->reply);
    request->may_lack_time = times->is_optional;
    request->next = again;
    request->wait.done = on_times;
    request->wait.data = request;
    time_fetcher_await(&request->dispatch->times, times, &request->wait);
    return false;
}

static void resolve(struct dispatch_request *request)
{
    const struct msg_read_point *message = request->message;
    const struct table *table = find_table(request->state, message);
    struct dispatch_point *kept = is_reusable(table, message)
                                      ? &request->dispatch->points[table->id % DISPATCH_POINTS]
                                      : NULL;

    if (kept != NULL && kept->table == table->id && kept->seq == request->state->seq) {
        dispatch_reply_encoded(request, slice_of(kept->bytes, kept->len));
        return;
    }
    const uint64_t now_us = current_time(request);
    struct time_lookup times = {.cache = request->dispatch->times.cache};
    struct unpublished found = {0};
    struct tg_errmsg msg = {0};

    msg_read_point_reply_init(request->reply);
    int err = catalog_read_point(request->state, &times, message, now_us, request->reply, &msg);
    if (!is_resolved(request, &times, err, &msg, resolve))
        return;
    add_point(request->state, request->reply, &found);
    if (found.count > 0 && may_be_stale(request) && resolve_published(request, &times, now_us) == 0)
        found.count = 0;
    fill_nodes(request->state, request->reply);
    if (message->wants_lease)
        grant_lease(request, &times, request->reply);
    if (kept != NULL)
        reply_and_keep(request, kept);
    else
        reply_when_bound(request, &found);
}

/* The point is for one user and one moment, so it is neither kept nor leased. */
static void resolve_precommit(struct dispatch_request *request)
{
    struct time_lookup times = {.cache = request->dispatch->times.cache};
    struct unpublished found = {0};
    struct tg_errmsg msg = {0};

    msg_read_point_reply_init(request->reply);
    int err = txn_read_point(request->state, &times, request->message, current_time(request),
                             request->reply, &msg);
    if (!is_resolved(request, &times, err, &msg, resolve_precommit))
        return;
    add_point(request->state, request->reply, &found);
    fill_nodes(request->state, request->reply);
    reply_when_bound(request, &found);
}

static void resolve_database(struct dispatch_request *request)
{
    struct msg_read_database_reply *reply = request->reply;
    struct msg_read_point message = *(const struct msg_read_point *)request->message;
    struct time_lookup times = {.cache = request->dispatch->times.cache};
    struct unpublished found = {0};
    struct tg_errmsg msg = {0};
    int err = catalog_database_point(request->state, &times, &message, reply, &msg);

    if (!is_resolved(request, &times, err, &msg, resolve_database))
        return;
    for (uint32_t i = 0; i < reply->table_count; i++)
        add_point(request->state, &reply->tables[i].point, &found);
    if (found.count > 0 && may_be_stale(request)) {
        message.bound =
            (struct read_bound){.at = READ_TIME, .value = found.first_us - 1, .is_from_log = true};
        msg_read_database_reply_close(reply);
        if (catalog_database_point(request->state, &times, &message, reply, NULL) == 0 &&
            times.missed == NULL)
            found.count = 0;
    }
    for (uint32_t i = 0; i < reply->table_count; i++)
        fill_nodes(request->state, &reply->tables[i].point);
    reply_when_bound(request, &found);
}

/* The latest time that the read refers to, or 0. */
static uint64_t latest_time(const struct msg_read_point *message)
{
    uint64_t us = message->bound.at == READ_TIME ? message->bound.value : 0;

    if (message->with_changes && message->after.at == READ_TIME && message->after.value > us)
        us = message->after.value;
    return us;
}

/* Whether the bound will resolve the same way until it expires: a closed time or a visible version. */
static bool is_immutable(const struct state *state, const struct table *table,
                         const struct read_bound *bound)
{
    return (bound->at == READ_TIME && bound->value <= state->timestamp_us) ||
           (bound->at == READ_VERSION && bound->value <= table->visible);
}

static bool reads_history(const struct state *state, const struct msg_read_point *message)
{
    const struct table *table = find_table(state, message);

    return table != NULL && is_immutable(state, table, &message->bound) &&
           (!message->with_changes || is_immutable(state, table, &message->after));
}

/* Whether rows may have expired since the closed timestamp. Without fractions in the column, they
 * expire only at whole seconds. */
static bool may_have_expired(const struct dispatch_request *request, const struct table *table)
{
    const struct consensus *consensus = request->dispatch->consensus;
    const struct schema_column *column = row_ttl_column(table_schema_at(table, table->visible));

    return column != NULL &&
           (column->type.scale > 0 ||
            consensus->ops->now_us(consensus) / 1000000 != request->state->timestamp_us / 1000000);
}

/* Whether the result depends on the current time, which only a log entry keeps from going back. */
static bool depends_on_now(const struct dispatch_request *request)
{
    const struct msg_read_point *message = request->message;
    const struct table *table = find_table(request->state, message);

    return request->info == message_find(MSG_READ_DATABASE) ||
           (table != NULL && !message->with_changes && may_have_expired(request, table));
}

/* Whether the read depends on a time, and this node's clock has been set back or has caught up since the
 * last entry. A barrier records that, if the leader's clock agrees. */
static bool awaits_clock_change(const struct dispatch_request *request)
{
    if (!state_lacks_clock_change(request->state, clock_wall_us(request->dispatch->clock)))
        return false;
    const struct table *table = find_table(request->state, request->message);

    return latest_time(request->message) != 0 || (table != NULL && table->schema.ttl.seconds > 0);
}

static void handle(struct dispatch_request *request, void (*then)(struct dispatch_request *))
{
    const struct consensus *consensus = request->dispatch->consensus;
    const struct msg_read_point *message = request->message;
    const bool awaits_clock = awaits_clock_change(request);
    bool needs_barrier = awaits_clock || message->read_epoch > request->state->read_epoch ||
                         read_precommit_is_set(&message->precommit) ||
                         (!message->local && !reads_history(request->state, message));
    uint64_t closes_us = latest_time(message);

    if (needs_barrier && !consensus_is_leader(consensus))
        dispatch_fail(request, TG_NOT_LEADER, TG_ERRMSG(""));
    else if (closes_us > consensus->ops->now_us(consensus) + READ_AHEAD_US_MAX)
        dispatch_fail(request, TG_FUTURE,
                      TG_ERRMSG("requested time is more than 500 ms in the future"));
    else if (needs_barrier &&
             (awaits_clock || closes_us > request->state->timestamp_us || depends_on_now(request)))
        dispatch_barrier(request, closes_us, then);
    else if (needs_barrier)
        dispatch_read_barrier(request, then);
    else
        then(request);
}

/* An outline needs no barrier, because no rows are read with it. */
static void send_outline(struct dispatch_request *request, const struct table *table)
{
    struct time_lookup times = {.cache = request->dispatch->times.cache};
    struct tg_errmsg msg = {0};

    msg_read_point_reply_init(request->reply);
    int err =
        catalog_read_outline(request->state, &times, table, request->message, request->reply, &msg);
    if (is_resolved(request, &times, err, &msg, handle_read_point))
        dispatch_reply(request);
}

void handle_read_point(struct dispatch_request *request)
{
    const struct msg_read_point *message = request->message;
    const struct table *table = message->wants_outline ? find_table(request->state, message) : NULL;

    if (table != NULL && read_point_is_pruned(table, message))
        send_outline(request, table);
    else if (read_precommit_is_set(&message->precommit))
        handle(request, resolve_precommit);
    else
        handle(request, resolve);
}

void handle_read_database(struct dispatch_request *request)
{
    handle(request, resolve_database);
}

static void reply_closed_time(struct dispatch_request *request)
{
    struct msg_close_time_reply *reply = request->reply;

    reply->closed_us = request->state->timestamp_us;
    dispatch_reply(request);
}

/* It takes an entry, because in an idle cluster the closed timestamp is too old for a row TTL. */
void handle_close_time(struct dispatch_request *request)
{
    dispatch_barrier(request, 0, reply_closed_time);
}
