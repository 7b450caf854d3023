/* SPDX-License-Identifier: Apache-2.0 */
/* Each request takes effect at one instant, as on S3. A listing takes one request for each page. */
#include "tests/sim/sim_bucket.h"

#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/search.h"
#include "common/s3/object_client.h"
#include "tests/sim/fiber.h"

enum { PAGE_KEYS = 64, USUAL_US_MAX = 4000, LATE_US_MAX = 20 * 1000 * 1000 };

struct object_client {
    const atomic_bool *stop;
};

struct write {
    enum { PUT, CREATE, DELETE } method;
    struct sim_object object;
};

static struct sim_bucket *bucket;

void sim_bucket_open(struct sim_bucket *b)
{
    bucket = b;
}

void sim_bucket_close(struct sim_bucket *b)
{
    for (uint32_t i = 0; i < b->count; i++)
        buf_close(&b->objects[i].bytes);
    free(b->objects);
    bucket = NULL;
}

static uint32_t position_of(const char *url)
{
    uint32_t at;

    BINARY_SEARCH(at, bucket->count, strcmp(bucket->objects[at].url, url) < 0);
    return at;
}

const struct buf *sim_bucket_find(const char *url)
{
    const uint32_t at = position_of(url);

    return at < bucket->count && strcmp(bucket->objects[at].url, url) == 0
               ? &bucket->objects[at].bytes
               : NULL;
}

void sim_bucket_lose(uint32_t index)
{
    struct sim_object *object = &bucket->objects[index];

    buf_close(&object->bytes);
    memmove(object, object + 1, (--bucket->count - index) * sizeof *object);
}

static int apply(const struct write *write)
{
    const char *url = write->object.url;
    const bool exists = sim_bucket_find(url) != NULL;
    const uint32_t at = position_of(url);

    sim_world_trace(bucket->world, "write %d %s", write->method, url);
    if (write->method == (exists ? CREATE : DELETE))
        return exists ? TG_CONFLICT : 0;
    bucket->objects =
        tg_must_reallocarray(bucket->objects, bucket->count + 1, sizeof *bucket->objects);
    struct sim_object *object = &bucket->objects[at];

    if (exists)
        sim_bucket_lose(at);
    if (write->method != DELETE) {
        memmove(object + 1, object, (bucket->count++ - at) * sizeof *object);
        *object = write->object;
        buf_init(&object->bytes);
        buf_append(&object->bytes, write->object.bytes.data, write->object.bytes.len);
    }
    bucket->on_change(url, write->method == DELETE);
    return 0;
}

static bool has_fault(void)
{
    return sim_world_chance(bucket->world, bucket->fault_permille);
}

/* One way of a request. */
static int travel(const struct object_client *client, struct tg_errmsg *msg)
{
    fiber_sleep(sim_world_below(bucket->world, has_fault() ? LATE_US_MAX : USUAL_US_MAX));
    if (atomic_load(client->stop))
        return tg_fail(msg, TG_CANCELED, "the task has crashed");
    if (!has_fault())
        return 0;
    bucket->lost++;
    return tg_fail(msg, TG_UNREACHABLE, "the connection broke");
}

static void drop_write(void *data)
{
    buf_close(&((struct write *)data)->object.bytes);
    free(data);
}

static void repeat_write(void *data)
{
    bucket->repeated++;
    (void)apply(data);
    drop_write(data);
}

/* The real client retries for a while, so a lost request or response need not be an error. */
static int send_write(struct object_client *client, int method, const char *url, struct slice bytes,
                      struct tg_errmsg *msg)
{
    struct write *write = tg_must_calloc(1, sizeof *write);
    bool is_late = false;
    int err;

    write->method = method;
    TG_CHECK(snprintf(write->object.url, SIM_BUCKET_URL_BYTES, "%s", url) < SIM_BUCKET_URL_BYTES);
    buf_append(&write->object.bytes, bytes.data, bytes.len);
    do {
        if ((err = travel(client, msg)) == 0) {
            const int result = apply(write);

            if ((err = travel(client, msg)) == 0 && result != 0)
                err = tg_fail(msg, result, "it exists");
        }
        is_late |= err == TG_UNREACHABLE;
    } while (err == TG_UNREACHABLE && sim_world_below(bucket->world, 4) > 0);
    if (is_late && sim_world_below(bucket->world, 2) == 0)
        sim_world_after(bucket->world, sim_world_below(bucket->world, LATE_US_MAX), repeat_write,
                        write, drop_write);
    else
        drop_write(write);
    return err;
}

#define REPLACES(name) __typeof__(name) __wrap_##name
REPLACES(object_client_open);
REPLACES(object_client_close);
REPLACES(object_get_whole);
REPLACES(object_list);
REPLACES(object_put);
REPLACES(object_create);
REPLACES(object_delete);

int __wrap_object_client_open(const struct object_options *options, struct object_client **client,
                              struct tg_errmsg *msg)
{
    (void)msg;
    *client = tg_must_calloc(1, sizeof **client);
    (*client)->stop = options->stop;
    return 0;
}

void __wrap_object_client_close(struct object_client *client)
{
    free(client);
}

int __wrap_object_get_whole(struct object_client *client, const char *url, size_t max,
                            struct buf *out, struct tg_errmsg *msg)
{
    int err = travel(client, msg);
    const struct buf *bytes = sim_bucket_find(url);
    const int result = bytes == NULL ? TG_NOT_FOUND : bytes->len > max ? TG_TOO_LARGE : 0;

    buf_clear(out);
    if (result == 0)
        buf_append(out, bytes->data, bytes->len);
    if (err != 0 || (err = travel(client, msg)) != 0)
        return err;
    return result == 0 ? 0 : tg_fail(msg, result, "%s", tg_strerror(result));
}

int __wrap_object_list(struct object_client *client, const char *url, bool recursive,
                       object_visit *visit, void *ctx, struct tg_errmsg *msg)
{
    const size_t key_at = (size_t)(strchr(url + strlen("s3://"), '/') + 1 - url);
    char next[SIM_BUCKET_URL_BYTES];
    int err;

    (void)recursive;
    snprintf(next, sizeof next, "%s", url);
    while ((err = travel(client, msg)) == 0) {
        const uint32_t first = position_of(next);
        uint32_t at = first;

        for (; at < bucket->count && at < first + PAGE_KEYS && err == 0 &&
               strncmp(bucket->objects[at].url, url, strlen(url)) == 0;
             at++)
            err = visit(ctx, bucket->objects[at].url + key_at, &(struct object_info){0}, msg);
        if (err != 0 || at < first + PAGE_KEYS)
            break;
        snprintf(next, sizeof next, "%.*s\1", (int)sizeof next - 2, bucket->objects[at - 1].url);
    }
    return err != 0 ? err : travel(client, msg);
}

int __wrap_object_put(struct object_client *client, const char *url, struct slice bytes,
                      struct tg_errmsg *msg)
{
    return send_write(client, PUT, url, bytes, msg);
}

int __wrap_object_create(struct object_client *client, const char *url, struct slice bytes,
                         struct tg_errmsg *msg)
{
    return send_write(client, CREATE, url, bytes, msg);
}

int __wrap_object_delete(struct object_client *client, const char *url, struct tg_errmsg *msg)
{
    return send_write(client, DELETE, url, slice_str(""), msg);
}
