/* SPDX-License-Identifier: Apache-2.0 */
/* Replica selection and failover for one tablet. */
#include "participant/read/tablet_source.h"

#include <limits.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/thread_pool.h"
#include "common/proto/message.h"
#include "common/types/type_reshape.h"
#include "participant/link/peer_monitor.h"
#include "participant/read/tablet_reader.h"
#include "participant/storage/block/block_nested.h"
#include "participant/storage/block/rowset_block.h"
#include "participant/storage/index/tablet_scan.h"

enum { BIND_PAUSE_MS_MAX = 100, BIND_CONTENDED_MS = 2000 };

static bool is_unresponsive(const struct unresponsive_nodes *unresponsive, node_id node)
{
    for (uint32_t i = 0; i < unresponsive->count; i++)
        if (unresponsive->nodes[i] == node)
            return true;
    return false;
}

static void mark_unresponsive(struct unresponsive_nodes *unresponsive, node_id node)
{
    if (unresponsive->count < NODES_MAX && !is_unresponsive(unresponsive, node))
        unresponsive->nodes[unresponsive->count++] = node;
}

/* Lower is better. Health comes first, and then the failure domain of this node. */
static unsigned peer_cost(const struct tablet_source *source, node_id node)
{
    const struct peer_state peer = peer_monitor_state(source->context->monitor, node);
    const bool is_silent = peer.is_unresponsive || is_unresponsive(source->unresponsive, node);
    const unsigned rank = is_silent ? 2 : peer.is_slow ? 1 : 0;

    return 2 * rank + !peer.shares_domain;
}

/* Returns the replica of this node, or else the first one of the lowest cost. `choices` has a bit for
 * each index in tablet->replicas that may be returned. */
static uint8_t best_replica(const struct tablet_source *source, unsigned choices)
{
    const node_id self = atomic_load(&source->context->identity->node);
    unsigned best_cost = UINT_MAX;
    uint8_t best = 0;

    for (uint8_t i = 0; i < source->tablet->ready; i++)
        if ((choices >> i & 1) != 0 && source->tablet->replicas[i] == self)
            return i;
    for (uint8_t i = 0; i < source->tablet->ready; i++) {
        if ((choices >> i & 1) == 0)
            continue;
        const unsigned cost = peer_cost(source, source->tablet->replicas[i]);

        if (cost < best_cost) {
            best_cost = cost;
            best = i;
        }
    }
    return best;
}

/* Adds to the message what a precommitted transaction would do to the tablet. On entry, source->done says
 * whether the base version has no rows there. */
static void add_precommit(struct tablet_source *source, enum precommit_use use)
{
    const struct tablet_precommit *precommit = &source->tablet->precommit;
    struct msg_read_tablet *message = &source->message;
    /* Rows that are added to a DUPLICATE tablet change no others, so a difference needs only them. */
    const bool only_added = use != PRECOMMIT_ALL_ROWS && !precommit->replace &&
                            message->schema.key_model == KEY_DUPLICATE;
    const bool replaces =
        precommit->replace || source->done || only_added || use == PRECOMMIT_OWN_ROWS;

    TG_CHECK(source->point->txn != 0 && message->mode == READ_TABLET_ROWS);
    if (use == PRECOMMIT_KEYS_BEFORE && replaces) {
        source->done |= only_added;
        return;
    }
    message->precommit = *precommit; /* borrowed */
    message->precommit.replace = replaces;
    if (replaces)
        message->required_version = 0;
    if (!replaces || use == PRECOMMIT_OWN_ROWS)
        message->precommit_use = use;
    source->done = precommit->rowset_count == 0;
}

int tablet_source_open(struct tablet_source *source, const struct table_reader_context *context,
                       const struct table_read *read, const struct read_point_tablet *tablet,
                       const uint32_t *columns, uint32_t column_count,
                       struct unresponsive_nodes *unresponsive)
{
    struct msg_read_tablet *message = &source->message;

    memset(source, 0, sizeof *source);
    source->context = context;
    source->point = read->point;
    source->tablet = tablet;
    source->stop = read->stop;
    source->stats = read->stats;
    source->examined_max = read->examined_max;
    source->unresponsive = unresponsive;
    version_t after = read->mode == READ_TABLET_CHANGES ? read->point->after : 0;
    version_t until = read->point->version;
    if (read->only_written != NULL && read->only_written[tablet - read->point->tablets]) {
        after = message->written_after = read->written_after;
        message->written_until = read->written_until;
        until = MAX(until, read->written_until);
    }
    message->only_added =
        message->written_until != 0 && read->point->schema.key_model == KEY_DUPLICATE;
    /* No replica is needed if the tablet has no writes in the range being read. */
    source->done = tablet->required_version <= after || read->point->version == 0;
    message->tablet = tablet->tablet;
    message->version = read->point->version;
    /* The change feed reads earlier versions than the one that was resolved. */
    message->required_version = tablet->required_version < until ? tablet->required_version : until;
    message->loss_generation = tablet->loss_generation;
    message->clustered = tablet->clustered;
    message->after = read->all_tombstones ? 0 : read->point->after;
    message->mode = read->mode;
    message->schema = read->point->schema;
    message->column_count = column_count;
    message->columns = (uint32_t *)columns;
    message->include_deleted = read->include_deleted;
    message->in_key_order = read->in_key_order;
    message->with_versions = read->with_versions;
    message->takes_packed = true;
    message->keeps_text = read->keeps_text;
    message->defers_nested = read->defers_nested && !read->in_key_order; /* which merges batches */
    if (read->mode == READ_TABLET_ROWS) {
        message->hidden = read->point->hidden;
        message->only_load = read->only_load;
    }
    if (tablet_precommit_is_set(&tablet->precommit))
        add_precommit(source, read->precommit_use);
    if (read->condition != NULL)
        message->condition = *read->condition;
    buf_append(&message->from, read->from.data, read->from.len);
    buf_append(&message->to, read->to.data, read->to.len);
    return message->from.err != 0 ? message->from.err : message->to.err;
}

void tablet_source_suspend(struct tablet_source *source)
{
    tablet_scan_close(source->cursor);
    block_decoder_close(source->decoder);
    source->cursor = NULL;
    source->decoder = NULL;
}

void tablet_source_close(struct tablet_source *source)
{
    tablet_source_suspend(source);
    buf_close(&source->message.from);
    buf_close(&source->message.to);
    buf_close(&source->message.position);
    memset(source, 0, sizeof *source);
}

static int next_local(struct tablet_source *source, uint32_t max, struct vector *out,
                      struct vector *versions, uint32_t *rows, struct tg_errmsg *msg)
{
    int err = 0;

    if (source->cursor == NULL)
        err = tablet_scan_open(source->context->store, source->context->tablets, &source->message,
                               &source->cursor, msg);
    if (err == 0) {
        tablet_scan_watch(source->cursor, source->stop);
        err = tablet_scan_next(source->cursor, max, out, versions, rows, msg);
    }
    if (err == TG_CORRUPT || err == TG_NOT_FOUND)
        tablet_set_suspect(source->context->tablets, source->message.tablet);
    if (err != 0) {
        tablet_scan_close(source->cursor); /* the next replica resumes at message.position */
        source->cursor = NULL;
        return err;
    }
    source->done = tablet_scan_is_done(source->cursor);
    if (source->stats != NULL)
        tablet_scan_take_stats(source->cursor, source->stats);
    buf_clear(&source->message.position);
    tablet_scan_position(source->cursor, &source->message.position);
    return source->message.position.err;
}

/* A replica of a release before level 6 sends nested values as text. These are the last `rows` of a column. */
static int pack_text(const struct tablet_source *source, uint32_t id, uint32_t rows,
                     struct vector *values)
{
    const struct schema *schema = &source->message.schema;
    const int at = schema_find_id(schema, id);

    TG_CHECK(at >= 0);
    if (source->message.defers_nested && block_is_deferred(values))
        return 0;
    return vector_reshape(values, values->rows - rows, schema->columns[at].tree, false);
}

static int decode_block(struct tablet_source *source, struct slice payload, struct vector *out,
                        struct vector *versions, uint32_t *rows, struct tg_errmsg *msg)
{
    uint32_t columns = source->message.column_count;
    struct block block;
    int err = block_open(&block, payload.data, payload.len, msg);

    if (err == 0 && source->decoder == NULL)
        source->decoder = block_decoder_open();
    if (err != 0)
        return err;
    for (uint32_t i = 0; i < columns && err == 0; i++) {
        int at = block_find(&block, source->message.columns[i]);

        err = at < 0 ? TG_CORRUPT
                     : block_decode_column(source->decoder, &block, (uint32_t)at, &out[i], msg);
        if (err == 0 && type_is_nested(out[i].type) && !source->message.keeps_text)
            err = pack_text(source, source->message.columns[i], block.rows, &out[i]);
    }
    if (err == 0 && versions != NULL) {
        int at = block_find(&block, COLUMN_ID_VERSION);

        err = at < 0 ? TG_CORRUPT
                     : block_decode_column(source->decoder, &block, (uint32_t)at, versions, msg);
    }
    *rows = block.rows;
    return err;
}

static const char *address_of(const struct msg_read_point_reply *point, node_id node)
{
    for (uint32_t i = 0; i < point->node_count; i++)
        if (point->nodes[i].node == node)
            return point->nodes[i].rpc;
    return NULL;
}

/* Differs from those of other nodes, and of this node's other calls in flight. */
static uint64_t new_call_id(const struct tablet_source *source)
{
    static _Atomic uint32_t calls;

    return (uint64_t)atomic_load(&source->context->identity->node) << 32 |
           atomic_fetch_add(&calls, 1);
}

/* Follows the call on the same connection, and does not wait for the response. */
static void cancel_call(const struct tablet_source *source, node_id node, const char *address)
{
    static const atomic_bool at_once = true;
    struct buf head = BUF_INIT;

    msg_read_cancel_encode(&(struct msg_read_cancel){source->message.call}, &head);
    if (head.err == 0)
        (void)peer_call_wait(source->context->peers, node, address, MSG_READ_CANCEL, &head, NULL,
                             TABLE_READER_PEER_MS, &at_once, NULL, NULL, &(struct tg_errmsg){0});
    buf_close(&head);
}

static int next_from_peer(struct tablet_source *source, uint32_t max, struct vector *out,
                          struct vector *versions, uint32_t *rows, struct tg_errmsg *msg)
{
    node_id node = source->tablet->replicas[source->replica];
    const char *address = address_of(source->point, node);
    struct msg_read_tablet_reply reply = {0};
    struct buf head = BUF_INIT;
    struct buf reply_head = BUF_INIT;
    struct buf payload = BUF_INIT;
    int err;

    if (address == NULL || address[0] == 0)
        return tg_fail(msg, TG_UNREACHABLE, "participant %u has no address", node);
    source->message.row_limit = max;
    source->message.activity = activity_current();
    source->message.user = memory_account_user(memory_account_current());
    const bool has_condition = source->message.condition.where != NULL;
    if (has_condition || source->message.mode == READ_TABLET_CHANGES) /* else it is little work */
        source->message.call = new_call_id(source);
    msg_read_tablet_encode(&source->message, &head);
    if (head.err != 0) {
        buf_close(&head);
        return TG_NOMEM;
    }
    err = (source->has_alternative ? peer_call_try : peer_call_wait)(
        source->context->peers, node, address, MSG_READ_TABLET, &head, NULL, TABLE_READER_PEER_MS,
        source->stop, &reply_head, &payload, msg);
    /* After a timeout, a scan for changes continues, so that a retry finds its window. */
    if (source->message.call != 0 &&
        (err == TG_CANCELED || (has_condition && tg_err_may_have_applied(err))))
        cancel_call(source, node, address);
    if (err == 0)
        err = msg_read_tablet_reply_decode(slice_of(reply_head.data, reply_head.len), &reply);
    if (err == 0 && reply.rows > 0)
        err = decode_block(source, slice_of(payload.data, payload.len), out, versions, rows, msg);
    bool advanced = *rows > 0 || reply.done ||
                    (has_condition && !slice_equal(buf_slice(&reply.position),
                                                   buf_slice(&source->message.position)));
    if (err == 0 && (reply.rows != *rows || *rows > max || !advanced ||
                     reply.stats.rows_skipped > source->message.skip_rows))
        err = tg_fail(msg, TG_CORRUPT,
                      "participant %u sent an invalid block: %u rows, limit %u, header says %lu",
                      node, *rows, max, reply.rows);
    if (err == 0 && source->stats != NULL) {
        source->stats->blocks_read += reply.stats.blocks_read;
        source->stats->blocks_skipped += reply.stats.blocks_skipped;
        source->stats->rows_examined += reply.stats.rows_examined;
        source->stats->rows_skipped += reply.stats.rows_skipped;
    }
    if (err == 0) {
        source->done = reply.done;
        buf_clear(&source->message.position);
        buf_append(&source->message.position, reply.position.data, reply.position.len);
        err = source->message.position.err;
    }
    msg_read_tablet_reply_close(&reply);
    buf_close(&reply_head);
    buf_close(&payload);
    return err;
}

static void clear(struct tablet_source *source, struct vector *out, struct vector *versions)
{
    for (uint32_t i = 0; i < source->message.column_count; i++)
        vector_recycle(&out[i]);
    if (versions != NULL)
        vector_clear(versions);
}

/* True if every replica would fail in the same way. */
static bool is_final(int err)
{
    return err == TG_INVALID || err == TG_LIMIT || err == TG_TOO_LARGE || err == TG_UNSUPPORTED ||
           err == TG_NOMEM;
}

static bool is_stopped(const struct tablet_source *source)
{
    return source->stop != NULL && atomic_load(source->stop);
}

static int next_from_any(struct tablet_source *source, uint32_t max, struct vector *out,
                         struct vector *versions, uint32_t *rows, struct tg_errmsg *msg)
{
    node_id self = atomic_load(&source->context->identity->node);
    struct tg_errmsg reason = {0};
    struct tg_errmsg expired = {0};
    bool is_expired = false;
    const bool is_repeated = source->awaits_bind;
    node_id node = 0;
    int err = TG_UNREACHABLE;

    source->awaits_bind = false;
    TG_CHECK(max > 0); /* zero rows would be taken for the end of the tablet */
    *rows = 0;
    clear(source, out, versions);
    if (source->done)
        return 0;
    if (source->tablet->ready == 0)
        return tg_fail(msg, TG_UNREACHABLE,
                       "tablet %lu has no up-to-date replica; see tidegate status",
                       source->tablet->tablet);
    const unsigned all = (1u << source->tablet->ready) - 1;
    if (!source->begun)
        source->replica = best_replica(source, all);
    source->begun = true;
    /* A replica that was left for being unresponsive is waited for once all others have failed. */
    for (unsigned untried = all, left = 0; untried != 0 || left != 0;) {
        untried &= ~(1u << source->replica);
        left &= ~(1u << source->replica);
        source->has_alternative = untried != 0;
        node = source->tablet->replicas[source->replica];
        if (node != self && source->context->peers == NULL)
            return TG_UNREACHABLE;
        reason.text[0] = 0;
        err = node == self ? next_local(source, max, out, versions, rows, &reason)
                           : next_from_peer(source, max, out, versions, rows, &reason);
        if (err == 0)
            return 0;
        *rows = 0;
        clear(source, out, versions);
        if (is_stopped(source))
            return tg_fail(msg, TG_CANCELED, "read was canceled");
        if (err == TG_BUSY && source->context->peers == NULL)
            return err; /* an attempt that must not wait, which the caller repeats */
        if (!is_repeated && err != TG_INVALID) /* the request's fault; it may quote a value */
            log_warn("read", "replica_failed tablet=%lu node=%u error=%s reason=%s",
                     source->tablet->tablet, node, tg_err_name(err), log_quote(reason.text));
        if (is_final(err))
            break;
        source->awaits_bind |= err == TG_BEHIND && source->point->first_unpublished != 0 &&
                               source->message.required_version >= source->point->first_unpublished;
        if (err == TG_EXPIRED) { /* the pin was lost, but other replicas may not have cleaned yet */
            is_expired = true;
            expired = reason;
        }
        if (err == TG_UNREACHABLE || tg_err_may_have_applied(err))
            mark_unresponsive(source->unresponsive, node); /* no response arrived */
        if (source->has_alternative && (err == TG_TIMEOUT || err == TG_UNREACHABLE) &&
            peer_monitor_state(source->context->monitor, node).is_unresponsive)
            left |= 1u << source->replica;
        source->replica = best_replica(source, untried != 0 ? untried : left != 0 ? left : all);
    }
    if (is_expired) /* whatever the others said, a retry cannot succeed */
        return tg_fail_with(msg, TG_EXPIRED, &expired);
    if (err != TG_CORRUPT && err != TG_CANCELED && !is_final(err))
        err = TG_UNREACHABLE;
    const char *text = reason.text[0] != 0 ? reason.text : tg_strerror(err);
    if (err != TG_UNREACHABLE)
        return tg_fail(msg, tg_cause(err, &reason), "tablet %lu: %s", source->tablet->tablet, text);
    return tg_fail(
        msg, err,
        "tablet %lu: %s; no replica could be read, the last on participant %u; see tidegate status",
        source->tablet->tablet, text, node);
}

/* The leader holds a read only briefly, because it does not know which tablets the read needs. Once such
 * reads occupy all threads and spares, they give way as those of slow clients do. */
static int next_when_bound(struct tablet_source *source, uint32_t max, struct vector *out,
                           struct vector *versions, uint32_t *rows, struct tg_errmsg *msg)
{
    uint64_t since_ms = 0;

    for (unsigned pause_ms = 1;; pause_ms = MIN(2 * pause_ms, BIND_PAUSE_MS_MAX)) {
        int err = next_from_any(source, max, out, versions, rows, msg);

        if (err == TG_UNREACHABLE && source->awaits_bind && source->context->peers != NULL) {
            if (source->examined_max != 0) { /* a small read, which starts over on another pool */
                source->awaits_bind = false;
                return tg_fail(msg, TG_LIMIT, "tablet %lu is waiting for its latest version",
                               source->tablet->tablet);
            }
            uint64_t now_ms = clock_monotonic_ms(clock_system());

            since_ms = since_ms != 0 ? since_ms : now_ms;
            if (now_ms - since_ms < TABLE_READER_BIND_MS) {
                if (!thread_pool_sleep(pause_ms) || now_ms - since_ms < BIND_CONTENDED_MS)
                    continue;
                tg_wrap(
                    msg, err,
                    "stopped waiting for the latest version, because other reads need the thread");
            }
        }
        source->awaits_bind = false;
        return err;
    }
}

int tablet_source_next(struct tablet_source *source, uint32_t max, struct vector *out,
                       struct vector *versions, uint32_t *rows, struct tg_errmsg *msg)
{
    do {
        int err = next_when_bound(source, max, out, versions, rows, msg);

        if (err == 0 && source->examined_max != 0 &&
            source->stats->rows_examined > source->examined_max)
            return TG_LIMIT;
        if (err != 0 || *rows > 0 || source->done)
            return err;
    } while (!is_stopped(source));
    return tg_fail(msg, TG_CANCELED, "read was canceled");
}
