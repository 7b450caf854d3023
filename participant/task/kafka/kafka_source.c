/* SPDX-License-Identifier: Apache-2.0 */
/* A cache of idle clients. They hold no messages or positions, so any task of their job can use them.
 * A client has several threads, so the probes of all jobs with the same brokers and settings share theirs. */
#include "participant/task/kafka/kafka_source.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/fair_share.h"
#include "common/base/thread_pool.h"
#include "common/source/kafka_settings.h"
#include "participant/task/kafka/kafka_batch.h"
#include "participant/task/kafka/kafka_probe.h"

enum {
    IDLE_MAX = 64,
    IDLE_MS = 30000,
    LIFE_MS = 3600 * 1000 /* because a client remembers every topic */
};

struct cached_client {
    struct kafka_client client;
    struct buf key;
    uint64_t opened_ms, expires_ms;
    struct thread_pool_item closing;
};

struct kafka_source {
    const struct object_options *access;
    struct memory_budget prefetch;
    struct thread_pool *closer; /* closing a client can block, such as on a name lookup */
    pthread_mutex_t lock;       /* guards `idle` */
    struct cached_client *idle[IDLE_MAX];
};

static void close_client(void *data)
{
    struct cached_client *cached = data;

    if (cached == NULL)
        return;
    kafka_client_close(&cached->client);
    buf_close(&cached->key);
    free(cached);
}

/* How many fetches the task has at a time. */
static uint32_t count_fetches(const struct msg_task *order)
{
    return order->merges ? MAX(order->cursor_count, 1) : 1;
}

static struct buf key_of(const struct msg_task *order)
{
    struct buf key = BUF_INIT;

    if (order->action != TASK_PROBE)
        buf_printf(&key, "%" PRIu64 " %" PRIu64 " %u ", order->job, order->generation,
                   count_fetches(order));
    for (uint32_t i = 0; i < order->source.count; i++) {
        const char *name = order->source.list[i].name, *value = order->source.list[i].value;

        if (strcmp(name, "kafka_broker_list") == 0 || kafka_settings_client_name(name) != NULL ||
            kafka_settings_is_for_tokens(name))
            buf_printf(&key, "%s %zu %s", name, strlen(value), value);
    }
    TG_CHECK_MEMORY(key.err == 0);
    return key;
}

static int reuse_client(struct kafka_client *client, struct task *task, struct tg_errmsg *msg)
{
    struct tg_errmsg earlier;
    const int err = kafka_client_begin_task(client, &task->stop, msg);

    if (err != 0)
        return err;
    (void)kafka_client_poll(client, &earlier); /* drops queued connection errors */
    return task->order.action == TASK_PROBE
               ? kafka_client_set_topic(client, &task->order.source, msg)
               : 0;
}

static int acquire(struct kafka_source *source, struct task *task, struct cached_client **cached,
                   struct tg_errmsg *msg)
{
    struct buf key = key_of(&task->order);

    *cached = NULL;
    pthread_mutex_lock(&source->lock);
    for (size_t i = 0; i < IDLE_MAX && *cached == NULL; i++) {
        struct cached_client *idle = source->idle[i];

        if (idle != NULL && slice_equal(buf_slice(&idle->key), buf_slice(&key))) {
            *cached = idle;
            source->idle[i] = NULL;
        }
    }
    pthread_mutex_unlock(&source->lock);
    if (*cached != NULL) {
        buf_close(&key);
        return reuse_client(&(*cached)->client, task, msg);
    }
    *cached = tg_must_calloc(1, sizeof **cached);
    (*cached)->key = key;
    (*cached)->opened_ms = clock_monotonic_ms(clock_system());
    (*cached)->closing = (struct thread_pool_item){.run = close_client, .data = *cached};
    const int err = kafka_client_open(&(*cached)->client, &task->order.source, source->access,
                                      count_fetches(&task->order), &source->prefetch, msg);
    return err != 0 ? err : kafka_client_begin_task(&(*cached)->client, &task->stop, msg);
}

/* After an error, the next task starts again from kafka_broker_list. Returns err. */
static int release(struct kafka_source *source, struct cached_client *cached, int err)
{
    cached->expires_ms =
        MIN(clock_monotonic_ms(clock_system()) + IDLE_MS, cached->opened_ms + LIFE_MS);
    cached->expires_ms = MIN(cached->expires_ms, cached->client.idle_until_ms);
    pthread_mutex_lock(&source->lock);
    for (size_t i = 0; err == 0 && i < IDLE_MAX && cached != NULL; i++) {
        struct cached_client *older =
            source->idle[i]; /* the last is closed if all places are taken */

        source->idle[i] = cached;
        cached = older;
    }
    pthread_mutex_unlock(&source->lock);
    if (cached != NULL && thread_pool_submit(source->closer, &cached->closing) != 0)
        close_client(cached);
    return err;
}

static int probe(void *source, struct task *task, struct tg_errmsg *msg)
{
    struct cached_client *cached;
    int err = acquire(source, task, &cached, msg);

    if (err == 0)
        err = kafka_probe(&cached->client, task, msg);
    if (err == 0 && task->order.takes_fingerprints)
        kafka_batch_find_fingerprints(&cached->client, task);
    return release(source, cached, kafka_task_error(task, err, msg));
}

/* The clients of loads belong to one generation of one job, and so do their schemas. */
static void attach_registry(struct kafka_source *source, struct kafka_client *client,
                            struct task *task)
{
    const struct schema_registry_options options = {
        .hosts = source->access->hosts,
        .memory = source->prefetch.parent,
        .user = fair_share_user(task->order.owner),
        .form = task->options.is_debezium ? AVRO_FORM_CONNECT : AVRO_FORM_TEXT};

    if (client->registry == NULL)
        client->registry = schema_registry_open(&task->order.source, &options);
    task->options.avro = &client->registry->schemas;
}

static int load(void *source, struct task *task, struct tg_errmsg *msg)
{
    struct cached_client *cached;
    int err = kafka_task_error(task, acquire(source, task, &cached, msg), msg);

    if (err == 0 && job_target_is_avro(&task->order.target))
        attach_registry(source, &cached->client, task);
    if (err == 0)
        err = kafka_batch_load(&cached->client, task, msg);
    return release(source, cached, err);
}

static void expire_clients(void *ctx)
{
    struct kafka_source *source = ctx;
    const uint64_t now = clock_monotonic_ms(clock_system());

    pthread_mutex_lock(&source->lock);
    for (size_t i = 0; i < IDLE_MAX; i++)
        if (source->idle[i] != NULL && now >= source->idle[i]->expires_ms &&
            thread_pool_submit(source->closer, &source->idle[i]->closing) == 0)
            source->idle[i] = NULL;
    pthread_mutex_unlock(&source->lock);
}

void kafka_source_open(const struct object_options *access, struct memory_budget *memory,
                       struct task_source *source)
{
    const struct thread_pool_options closer = {.threads_max = IDLE_MAX};
    struct kafka_source *kafka = tg_must_malloc(sizeof *kafka);

    *kafka = (struct kafka_source){.access = access, .lock = PTHREAD_MUTEX_INITIALIZER};
    memory_budget_init(&kafka->prefetch, memory,
                       MAX(memory->limit / 4, KAFKA_PREFETCH_BYTES / 2 * 3), "Routine Loads", NULL);
    kafka->closer = thread_pool_open(&closer, THREAD_POOL_BACKGROUND);
    *source =
        (struct task_source){.probe = probe, .load = load, .tick = expire_clients, .ctx = kafka};
}

void kafka_source_close(struct task_source *source)
{
    struct kafka_source *kafka = source->ctx;

    if (kafka == NULL)
        return;
    thread_pool_close(kafka->closer);
    for (size_t i = 0; i < IDLE_MAX; i++)
        close_client(kafka->idle[i]);
    pthread_mutex_destroy(&kafka->lock);
    free(kafka);
}
