/* SPDX-License-Identifier: Apache-2.0 */
/* The task's thread waits for the first message. The load's worker then reads the rest, as frames. */
#include "participant/task/kafka/kafka_batch.h"

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "common/base/checksum.h"
#include "common/base/fair_share.h"
#include "formats/text/frame.h"
#include "participant/task/kafka/kafka_fetch.h"
#include "participant/task/kafka/kafka_probe.h"

#define REPOSITION "set kafka_partitions and kafka_offsets with ALTER ROUTINE LOAD, then resume"

enum {
    RESPONSE_MS = 30000, /* for a partition to deliver a message or report its end */
    TURN_MS = 5000,      /* the longest interval without a message, or while other tasks wait */
    QUIET_MS = 1000,     /* without a backlog, after which a task returns its memory */
    MEMORY_POLL_MS = 10,
    BACKLOG_MESSAGES =
        100000 /* enough to commit on reaching the end, before the interval is over */
};

struct partition_state {
    struct job_range *range; /* in the task's reply */
    struct job_fingerprint
        known;          /* the last message of an earlier batch, or the first of this one */
    int64_t reached_ms; /* Unix time at which the job reached range->from; 0 if unknown */
    bool is_same_log;   /* a message of an earlier batch was found again */
    bool responded;
    bool reached_end;
};

struct batch {
    struct task *task;
    struct kafka_fetch fetch;
    struct load_source source;
    struct partition_state partitions[JOB_CURSORS_MAX];
    uint32_t responded; /* counts of partitions */
    uint32_t reached_end;
    uint64_t began_ms;
    uint64_t load_started_ms;
    struct memory_budget *memory;
    size_t charged;      /* KAFKA_PREFETCH_BYTES or 0 */
    uint64_t backlog_ms; /* when it last had a backlog */
    uint64_t messages;
    bool is_full;
    bool has_ended;
    uint8_t length[FRAME_HEADER_BYTES];
    struct slice header; /* what the load has yet to read of the current frame */
    struct slice text;
};

int kafka_task_error(const struct task *task, int err, struct tg_errmsg *msg)
{
    const char *topic = properties_get(&task->order.source, "kafka_topic");

    return err == 0
               ? 0
               : tg_wrap(msg, err, "could not read Kafka topic \"%s\"", topic != NULL ? topic : "");
}

static uint64_t now_ms(void)
{
    return clock_monotonic_ms(clock_system());
}

static int next_message(struct batch *b, const rd_kafka_message_t **message, struct tg_errmsg *msg)
{
    *message = NULL;
    if (atomic_load(&b->task->stop))
        return tg_fail(msg, TG_CANCELED, "the task was stopped");
    return kafka_fetch_next(&b->fetch, message, msg);
}

static int fail_unreachable(const struct batch *b, struct tg_errmsg *msg)
{
    const char *outage = b->fetch.outage.text;

    return tg_fail(msg, TG_UNREACHABLE, "%s",
                   outage[0] != '\0' ? outage : "the brokers do not respond");
}

/* ---- detecting a replaced log ---- */

static struct job_fingerprint fingerprint(const rd_kafka_message_t *message)
{
    const uint64_t time = (uint64_t)rd_kafka_message_timestamp(message, NULL);

    return (struct job_fingerprint){
        .offset = message->offset,
        .hash = (checksum64(message->payload, message->len) ^ time << 1) | 1};
}

typedef int message_check(struct partition_state *p, const rd_kafka_message_t *message,
                          struct tg_errmsg *msg);

static int fail_changed(const struct partition_state *p, struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_CONFLICT,
                   "the message at offset %" PRId64 " of partition %d has changed, so the topic "
                   "was recreated or lost data; " REPOSITION,
                   p->known.offset, p->range->partition);
}

/* A message that retention or compaction has removed proves nothing. But the job saw no other between
 * that one and the start of this batch. */
static int compare_known(struct partition_state *p, const rd_kafka_message_t *message,
                         struct tg_errmsg *msg)
{
    const struct job_fingerprint *known = &p->known;

    if (message->offset > known->offset && message->offset >= p->range->from)
        return 0;
    if (message->offset == known->offset && fingerprint(message).hash == known->hash) {
        p->is_same_log = known->offset < p->range->from;
        return 0;
    }
    return fail_changed(p, msg);
}

/* Only compaction removes a known message and leaves older ones, and a compacted topic has keys.
 * The first message of the partition is the one least affected by a difference between clocks. A time
 * in the future does not say when a message was written. */
static int compare_first(struct partition_state *p, const rd_kafka_message_t *message,
                         struct tg_errmsg *msg)
{
    enum { SKEW_S_MAX = 60 };
    const int64_t written_ms = rd_kafka_message_timestamp(message, NULL);

    if (message->offset >= p->range->from)
        return 0;
    if (p->known.hash != 0 && p->known.offset < p->range->from && message->key == NULL)
        return fail_changed(p, msg);
    if (written_ms <= p->reached_ms || written_ms / 1000 > time(NULL) + SKEW_S_MAX)
        return 0;
    return tg_fail(msg, TG_CONFLICT,
                   "the message at offset %" PRId64 " of partition %d is newer than the job's "
                   "offset %" PRId64
                   ", so the topic was recreated or a clock is wrong; " REPOSITION,
                   message->offset, message->partition, p->range->from);
}

static void restart_fetch(struct batch *b)
{
    kafka_fetch_close(&b->fetch);
    kafka_fetch_open(&b->fetch, b->fetch.client);
}

/* Checks the next message, if there is one, of each partition that is being fetched. */
static int check_each(struct batch *b, message_check *check, struct tg_errmsg *msg)
{
    uint64_t deadline = now_ms() + RESPONSE_MS;
    const rd_kafka_message_t *message;
    int err = 0;

    while (err == 0 && b->fetch.active_count > 0 && (err = next_message(b, &message, msg)) == 0) {
        if (message != NULL) {
            if (message->err == 0)
                err = check(&b->partitions[message->partition], message, msg);
            kafka_fetch_remove(&b->fetch, message->partition);
            deadline = now_ms() + RESPONSE_MS;
        } else if (now_ms() >= deadline) {
            err = fail_unreachable(b, msg);
        }
    }
    return err;
}

/* Offsets do not identify a log, and librdkafka 2.0 exposes no topic id. So this reads a known message
 * again, after the batch: if it is unchanged, the batch continues what was loaded before. If there is
 * none, the log must at least be older than the job's offset. */
static int verify_logs(struct batch *b, struct tg_errmsg *msg)
{
    int err = 0;

    restart_fetch(b);
    for (int32_t id = 0; err == 0 && id < JOB_CURSORS_MAX; id++) {
        const struct partition_state *p = &b->partitions[id];

        if (p->known.hash != 0 && p->range->to > p->range->from)
            err = kafka_fetch_add(&b->fetch, id, p->known.offset, msg);
    }
    if (err != 0 || (err = check_each(b, compare_known, msg)) != 0)
        return err;
    restart_fetch(b);
    for (int32_t id = 0; err == 0 && id < JOB_CURSORS_MAX; id++) {
        const struct partition_state *p = &b->partitions[id];

        if (p->reached_ms > 0 && !p->is_same_log && p->range->from > 0 &&
            p->range->to > p->range->from)
            err = kafka_fetch_add(&b->fetch, id, RD_KAFKA_OFFSET_BEGINNING, msg);
    }
    return err != 0 ? err : check_each(b, compare_first, msg);
}

static int keep_previous(struct partition_state *p, const rd_kafka_message_t *message,
                         struct tg_errmsg *msg)
{
    (void)msg;
    if (message->offset < p->range->from)
        p->range->last = fingerprint(message);
    return 0;
}

void kafka_batch_find_previous(struct kafka_client *client, struct task *task)
{
    enum { DISTANCE_MAX = 4 }; /* transaction markers have offsets too */
    struct batch *b = tg_must_calloc(1, sizeof *b);
    struct tg_errmsg msg;
    int err = 0;

    b->task = task;
    for (int64_t distance = 1; err == 0 && distance <= DISTANCE_MAX; distance++) {
        kafka_fetch_open(&b->fetch, client);
        for (int32_t id = 0; err == 0 && id < (int32_t)task->reply.batch.range_count; id++) {
            struct job_range *range = b->partitions[id].range = &task->reply.batch.ranges[id];
            const int64_t start = kafka_cursor_of(&task->order, id)->offset;

            if ((start == JOB_OFFSET_END || start == JOB_OFFSET_TIME) && range->last.hash == 0 &&
                range->from >= distance)
                err = kafka_fetch_add(&b->fetch, id, range->from - distance, &msg);
        }
        if (err == 0)
            err = check_each(b, keep_previous, &msg);
        kafka_fetch_close(&b->fetch);
    }
    free(b);
}

/* ---- reading ---- */

static void take_message(struct batch *b, struct partition_state *p,
                         const rd_kafka_message_t *message)
{
    const struct job_limits *limits = &b->task->order.limits;

    p->range->to = message->offset + 1;
    p->range->last = fingerprint(message);
    if (p->known.hash == 0)
        p->known = p->range->last;
    b->messages++;
    b->source.received += message->len;
    b->is_full = b->messages >= limits->batch_rows || b->source.received >= limits->batch_bytes;
    if (message->len == 0) {
        b->task->reply.batch.counts.unselected++;
        return;
    }
    store_u32le(b->length, (uint32_t)message->len);
    b->header = slice_of(b->length, sizeof b->length);
    b->text = slice_of(message->payload, message->len);
}

/* Transaction markers and aborted messages may lie between the last message and the end. */
static void take_end(struct batch *b, struct partition_state *p, int64_t end)
{
    p->range->to = end;
    if (!p->reached_end && ++b->reached_end == b->fetch.active_count)
        b->is_full = b->messages >= BACKLOG_MESSAGES;
    p->reached_end = true;
}

static int take(struct batch *b, const rd_kafka_message_t *message, struct tg_errmsg *msg)
{
    struct partition_state *p = &b->partitions[message->partition];

    b->responded += !p->responded;
    p->responded = true;
    if (message->err == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET)
        return tg_fail(msg, TG_EXPIRED,
                       "offset %" PRId64
                       " of partition %d is out of range: its messages have expired, "
                       "or the topic was recreated; " REPOSITION,
                       p->range->to, message->partition);
    if (message->offset < p->range->to || message->offset == INT64_MAX)
        return tg_fail(msg, TG_IO, "partition %d returned offset %" PRId64 " instead of %" PRId64,
                       message->partition, message->offset, p->range->to);
    if (message->len > FRAME_BYTES_MAX)
        return tg_fail(msg, TG_TOO_LARGE,
                       "the message at offset %" PRId64
                       " of partition %d exceeds %d bytes; to skip it, " REPOSITION,
                       message->offset, message->partition, FRAME_BYTES_MAX);
    if (message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF)
        take_end(b, p, message->offset);
    else
        take_message(b, p, message);
    return 0;
}

/* Connecting, or passing a long aborted transaction, can take longer than the interval. Since the next
 * task would have to start over, a partition that has not responded gets more time. */
static bool time_is_up(const struct batch *b)
{
    const uint64_t elapsed = now_ms() - b->began_ms;
    const bool is_due =
        elapsed >= b->task->order.limits.batch_seconds * 1000 ||
        (elapsed >= TURN_MS && (b->messages == 0 || atomic_load(&b->task->others_wait)));

    return is_due && (b->responded == b->fetch.active_count || elapsed >= RESPONSE_MS ||
                      (b->responded > 0 && b->fetch.outage.text[0] != '\0'));
}

static bool charge(struct batch *b, size_t bytes)
{
    return memory_budget_resize(b->memory, fair_share_user(b->task->order.owner), &b->charged,
                                bytes);
}

/* librdkafka's queue fills only while there is a backlog, so idle jobs are not charged for it. Returns
 * false if the batch must end, because a new backlog does not fit. */
static bool follow_backlog(struct batch *b)
{
    if (kafka_fetch_has_backlog(&b->fetch)) {
        b->backlog_ms = now_ms();
        return charge(b, KAFKA_PREFETCH_BYTES) || b->messages == 0;
    }
    if (b->reached_end == b->fetch.active_count || now_ms() - b->backlog_ms >= QUIET_MS)
        (void)charge(b, 0);
    return true;
}

/* Waits until there is a frame to read or the batch has ended. */
static int advance(struct batch *b, struct tg_errmsg *msg)
{
    const rd_kafka_message_t *message;
    int err = 0;

    while (err == 0 && b->text.len == 0 && !b->has_ended) {
        if (b->is_full) {
            b->has_ended = true;
            err = b->responded > 0 ? verify_logs(b, msg) : fail_unreachable(b, msg);
        } else if ((err = next_message(b, &message, msg)) == 0 && message != NULL) {
            err = take(b, message, msg);
        } else {
            b->is_full = !follow_backlog(b) || time_is_up(b);
        }
    }
    return err != 0 ? kafka_task_error(b->task, err, msg) : 0;
}

static size_t move_bytes(struct slice *from, uint8_t *to, size_t space)
{
    const size_t n = from->len < space ? from->len : space;

    memcpy(to, from->data, n);
    *from = slice_of(from->data + n, from->len - n);
    return n;
}

static int read_frames(struct load_source *source, uint8_t *out, size_t cap, uint64_t deadline_ms,
                       size_t *n, struct tg_errmsg *msg)
{
    struct batch *b = source->ctx;
    int err = 0;

    (void)deadline_ms; /* the batch has shorter ones */
    for (*n = 0; *n < cap && (err = advance(b, msg)) == 0 && !b->has_ended;) {
        *n += move_bytes(&b->header, out + *n, cap - *n);
        *n += move_bytes(&b->text, out + *n, cap - *n);
    }
    return err;
}

/* Otherwise a load that was queued for the whole interval would get hardly any messages. */
static void extend_interval(struct load_source *source)
{
    enum { EXTENSION_MS_MAX = 5000 }; /* well within the load's timeout */
    struct batch *b = source->ctx;
    const uint64_t delay_ms = now_ms() - b->load_started_ms;

    b->began_ms += delay_ms < EXTENSION_MS_MAX ? delay_ms : EXTENSION_MS_MAX;
}

/* Starts with a random partition, since the first may fill the batch by itself. */
static int add_partitions(struct batch *b, struct tg_errmsg *msg)
{
    const struct msg_task *order = &b->task->order;

    for (uint32_t n = 0; n < order->cursor_count; n++) {
        const size_t i = (order->id % order->cursor_count + n) % order->cursor_count;
        const struct job_cursor *cursor = &order->cursors[i];
        struct job_range *range = &b->task->reply.batch.ranges[i];
        int err = kafka_fetch_add(&b->fetch, cursor->partition, cursor->offset, msg);

        if (err != 0)
            return kafka_task_error(b->task, err, msg);
        b->partitions[cursor->partition] = (struct partition_state){
            .range = range, .known = cursor->last, .reached_ms = cursor->time_ms};
    }
    return 0;
}

int kafka_batch_load(struct kafka_client *client, struct memory_budget *prefetch, struct task *task,
                     struct tg_errmsg *msg)
{
    struct batch *b = tg_must_calloc(1, sizeof *b);

    task->options.framed = true;
    b->task = task;
    b->source = (struct load_source){.read = read_frames, .accept = extend_interval, .ctx = b};
    b->memory = prefetch;
    while (!charge(b, KAFKA_PREFETCH_BYTES) && !atomic_load(&task->stop))
        nanosleep(&(struct timespec){.tv_nsec = MEMORY_POLL_MS * 1000000L}, NULL);
    b->began_ms = b->backlog_ms = now_ms();
    kafka_fetch_open(&b->fetch, client);
    int err = add_partitions(b, msg);
    if (err == 0)
        err = advance(b, msg);
    b->load_started_ms = now_ms();
    if (err == 0 && !b->has_ended)
        err = task_load(task, (struct load_request){.source = &b->source}, msg);
    kafka_fetch_close(&b->fetch);
    (void)charge(b, 0);
    free(b);
    return err;
}
