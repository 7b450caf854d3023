/* SPDX-License-Identifier: Apache-2.0 */
/* Each partition has a fetch of its own. Once all have delivered their next message or reported their
 * end, the oldest of those messages is returned.
 *
 * A partition that has reported its end may meanwhile get a message that is older than the next one of
 * another partition. So the merge works in passes. A pass first asks for the end offsets, and returns only
 * messages below them. Whatever was written before such a message is in Kafka when the fetches start, and
 * therefore precedes the end that its partition reports. */
#include "participant/task/kafka/kafka_merge.h"

#include <stdlib.h>
#include <time.h>

#include "common/base/check.h"
#include "participant/task/kafka/kafka_fetch.h"
#include "participant/task/kafka/kafka_probe.h"

enum {
    PASS_MS = 500, /* from the start of a pass to that of the next, at least */
    PAUSE_MS = 20
};

struct input {
    struct kafka_fetch fetch;
    const rd_kafka_message_t *head; /* its next message, or NULL if that has yet to arrive */
    int64_t time_ms;                /* by which `head` is ordered */
    bool has_ended;                 /* in this pass */
};

struct kafka_merge {
    struct kafka_client *client;
    const struct task *task;
    struct input *inputs; /* one for each range of the task */
    uint32_t open_count;  /* of inputs; 0 between passes */
    uint64_t next_pass_ms;
    int64_t ends[JOB_CURSORS_MAX]; /* by partition, from before this pass */
    bool has_begun;
};

int64_t kafka_ordering_limit(void)
{
    return (int64_t)(clock_wall_us(clock_system()) / 1000) + KAFKA_AHEAD_MS_MAX;
}

int64_t kafka_ordering_time(const rd_kafka_message_t *message)
{
    const int64_t time_ms = rd_kafka_message_timestamp(message, NULL);

    return time_ms > 0 && time_ms <= kafka_ordering_limit() ? time_ms : 0;
}

struct kafka_merge *kafka_merge_open(struct kafka_client *client, const struct task *task)
{
    struct kafka_merge *merge = tg_must_calloc(1, sizeof *merge);

    merge->client = client;
    merge->task = task;
    merge->inputs = tg_must_calloc(task->reply.batch.range_count, sizeof *merge->inputs);
    kafka_memory_set_merging(&client->memory, true);
    return merge;
}

static void end_pass(struct kafka_merge *merge)
{
    while (merge->open_count > 0)
        kafka_fetch_close(&merge->inputs[--merge->open_count].fetch);
}

void kafka_merge_close(struct kafka_merge *merge)
{
    if (merge == NULL)
        return;
    end_pass(merge);
    kafka_memory_set_merging(&merge->client->memory, false);
    free(merge->inputs);
    free(merge);
}

/* Starts a pass, or only waits a little if none is due. */
static int begin_pass(struct kafka_merge *merge, struct tg_errmsg *msg)
{
    const struct job_batch *batch = &merge->task->reply.batch;
    const uint64_t now_ms = clock_monotonic_ms(clock_system());

    if (now_ms < merge->next_pass_ms) {
        nanosleep(&(struct timespec){.tv_nsec = PAUSE_MS * 1000000L}, NULL);
        return 0;
    }
    merge->next_pass_ms = now_ms + PASS_MS;
    int err = kafka_probe_ends(merge->client, merge->task, merge->ends, msg);
    while (err == 0 && merge->open_count < batch->range_count) {
        const struct job_range *range = &batch->ranges[merge->open_count];
        struct input *input = &merge->inputs[merge->open_count++];

        *input = (struct input){0};
        kafka_fetch_open(&input->fetch, merge->client);
        err = kafka_fetch_add(&input->fetch, range->partition, range->to, msg);
    }
    return err;
}

/* Tries to get the input's next message. The report of an end or an error gets the lowest time. */
static int read_head(struct input *input, struct tg_errmsg *outage, struct tg_errmsg *msg)
{
    const int err = kafka_fetch_next(&input->fetch, &input->head, msg);

    if (input->head != NULL)
        input->time_ms = input->head->err == 0 ? kafka_ordering_time(input->head) : 0;
    else if (input->fetch.outage.text[0] != '\0')
        *outage = input->fetch.outage;
    return err;
}

int kafka_merge_next(struct kafka_merge *merge, const rd_kafka_message_t **message,
                     struct tg_errmsg *outage, struct tg_errmsg *msg)
{
    struct input *oldest = NULL;

    *message = NULL;
    if (merge->open_count == 0)
        return begin_pass(merge, msg);
    for (struct input *input = merge->inputs; input < merge->inputs + merge->open_count; input++) {
        if (input->has_ended)
            continue;
        const int err = input->head == NULL ? read_head(input, outage, msg) : 0;

        if (input->head == NULL)
            return err;
        if (oldest == NULL || input->time_ms < oldest->time_ms)
            oldest = input;
    }
    merge->has_begun = true;
    const rd_kafka_message_t *head = oldest != NULL ? oldest->head : NULL;
    if (head == NULL || (head->err == 0 && head->offset >= merge->ends[head->partition])) {
        end_pass(merge);
        return 0;
    }
    *message = head;
    oldest->has_ended = head->err != 0;
    oldest->head = NULL;
    return 0;
}

bool kafka_merge_has_begun(const struct kafka_merge *merge)
{
    return merge->has_begun;
}
