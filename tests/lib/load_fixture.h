/* SPDX-License-Identifier: Apache-2.0 */
/* Runs loads, one at a time, in a fake_load_world. */
#ifndef TG_TESTS_LIB_LOAD_FIXTURE_H
#define TG_TESTS_LIB_LOAD_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <cmocka.h>

#include "participant/ingest/load.h"
#include "participant/ingest/load_lease_cache.h"
#include "tests/lib/fake_clock.h"
#include "tests/lib/fake_load_world.h"
#include "tests/lib/test_dir.h"

struct fixture {
    struct fake_load_world world;
    struct fake_clock clock;
    struct live_requests *live;
    struct node_identity identity;
    struct test_dir dir;
    struct error_logs *errors;
    struct memory_budget memory;
    struct load_context context;
    struct load_lease_cache leases;
    struct load *load;
    void (*prefetch)(void *data);
    bool (*peek)(void *data, struct slice *body);
    bool has_length;
    bool expects_continue;    /* the source has accept even with prefetch */
    struct loop_call later;   /* posted by prefetch_body, if it is set */
    struct loop_waiter other; /* a request that competes for the loop */
    bool other_was_first;
    struct load_result result;
    const char *headers; /* "name: value; name: value" */
    const char *body;
    size_t len;
    size_t at;
    size_t piece;
    bool accepted;
    int read_err;         /* returned at the end of the body */
    uint64_t ms_per_read; /* each read advances the clock by this much */
    bool stop_in_read;    /* simulate an external abort during a read */
    bool (*is_ahead)(struct load_source *source);
    char values[16][256]; /* storage for the header values that lookup() returns */
    unsigned value_count;
};

static inline void setup(struct fixture *f, uint8_t key_model, uint32_t keys, const char *columns,
                         uint32_t buckets)
{
    memset(f, 0, sizeof *f);
    fake_load_world_init(&f->world, key_model, keys, columns, buckets);
    fake_clock_init(&f->clock);
    f->live = live_requests_open();
    atomic_store(&f->identity.node, 1);
    atomic_store(&f->identity.epoch, 3);
    test_dir_make(&f->dir);
    assert_int_equal(
        error_logs_open(f->dir.path, &f->clock.clock, random_system(), &f->errors, NULL), 0);
    f->memory = (struct memory_budget){.limit = 256 << 20, .holders = "loads", .advice = ""};
    f->context = (struct load_context){.calls = &f->world.calls,
                                       .clock = &f->clock.clock,
                                       .live = f->live,
                                       .identity = &f->identity,
                                       .errors = f->errors,
                                       .memory_bytes = 64 << 20,
                                       .memory_total_bytes = 128 << 20,
                                       .memory = &f->memory,
                                       .body_bytes_max = 1 << 30,
                                       .json_body_bytes_max = 1 << 30,
                                       .publish_wait_ms = 10};
    assert_int_equal(loop_open(&f->context.loop, NULL), 0);
    f->context.loads_max = 1;
    load_context_open(&f->context);
    f->world.loop = f->context.loop;
    f->world.clock = &f->clock;
    f->piece = 1000;
}

static inline void teardown(struct fixture *f)
{
    load_context_close(&f->context);
    loop_close(f->context.loop);
    load_lease_cache_close(&f->leases);
    fake_load_world_close(&f->world);
    live_requests_close(f->live);
    error_logs_close(f->errors);
    test_dir_remove(&f->dir);
}

/* Finds "name: value" in f->headers. */
static inline const char *lookup(void *ctx, const char *name)
{
    struct fixture *f = ctx;
    size_t len = strlen(name);

    for (const char *p = f->headers; *p != 0;) {
        const char *end = strstr(p, "; ");
        size_t item = end != NULL ? (size_t)(end - p) : strlen(p);
        if (item > len + 2 && strncasecmp(p, name, len) == 0 && p[len] == ':') {
            char *value = f->values[f->value_count++ % 16];
            snprintf(value, sizeof f->values[0], "%.*s", (int)(item - len - 2), p + len + 2);
            return value;
        }
        p += item + (end != NULL ? 2 : 0);
    }
    return NULL;
}

static inline int read_body(struct load_source *source, uint8_t *out, size_t cap,
                            uint64_t deadline_ms, size_t *n, struct tg_errmsg *msg)
{
    struct fixture *f = source->ctx;
    size_t left = f->len - f->at;

    assert_true(f->accepted);
    fake_clock_advance_ms(&f->clock, f->ms_per_read);
    if (clock_monotonic_ms(&f->clock.clock) >= deadline_ms)
        return tg_fail(msg, TG_TIMEOUT, "[TIMEOUT]the body did not come in time");
    if (f->stop_in_read) {
        live_requests_stop_all(f->live);
        return tg_fail(msg, TG_CANCELED, "[CANCELLED]the load was told to stop");
    }
    *n = left < cap ? left : cap;
    *n = *n < f->piece ? *n : f->piece;
    memcpy(out, f->body + f->at, *n);
    f->at += *n;
    source->received += *n;
    if (*n == 0 && f->read_err != 0)
        return tg_fail(msg, f->read_err, "[CANCELLED]sender is gone");
    return 0;
}

static inline void accept_body(struct load_source *source)
{
    struct fixture *f = source->ctx;
    f->accepted = true;
}

static inline void on_done(void *data, const struct load_result *result)
{
    struct fixture *f = data;

    f->result = *result;
    loop_stop(f->context.loop);
}

static inline enum load_status load(struct fixture *f, const char *headers, const char *body)
{
    struct load_options options;
    struct load_source source = {.read = read_body,
                                 .is_ahead = f->is_ahead,
                                 .accept = f->prefetch == NULL || f->expects_continue ? accept_body
                                                                                      : NULL,
                                 .ctx = f};
    struct tg_errmsg msg = {0};

    fake_load_world_reset(&f->world);
    f->headers = headers;
    f->body = body;
    f->len = strlen(body);
    f->at = 0;
    f->accepted = false;
    int err = load_options_parse(lookup, f, "made-up-label", &options, &msg);
    if (err != 0)
        fail_msg("%s", msg.text);
    struct load_request request = {.db = "d",
                                   .table = "t",
                                   .user = "root",
                                   .options = &options,
                                   .source = &source,
                                   .size_hint = f->has_length ? f->len : 0,
                                   .prefetch = f->prefetch,
                                   .peek = f->peek,
                                   .done = on_done,
                                   .data = f};
    f->load = load_start(&f->context, &request);
    loop_run(f->context.loop);
    load_options_close(&options);
    return f->result.status;
}

static inline void check_counts(const struct fixture *f, uint64_t total, uint64_t loaded,
                                uint64_t filtered)
{
    assert_int_equal(f->result.total_rows, total);
    assert_int_equal(f->result.loaded_rows, loaded);
    assert_int_equal(f->result.filtered_rows, filtered);
}

static inline void check_rows(struct fixture *f, const char *expected)
{
    char *rows = fake_load_world_rows(&f->world, 1);
    assert_string_equal(rows, expected);
    free(rows);
}

static inline void check_errors(struct fixture *f, const char *expected)
{
    struct buf text = BUF_INIT;
    assert_int_equal(error_logs_read(f->errors, f->result.error_file, &text), 0);
    assert_string_equal(buf_cstr(&text), expected);
    buf_close(&text);
}

/* Runs a load and prints all that it returns or stores. */
static inline void describe_load(struct fixture *f, const char *headers, const char *body,
                                 struct buf *out)
{
    const struct load_result *r = &f->result;
    const uint64_t memory = atomic_load(&f->memory.used);

    load(f, headers, body);
    buf_printf(out, "%s: total %lu, loaded %lu, filtered %lu, unselected %lu\n", r->message,
               r->total_rows, r->loaded_rows, r->filtered_rows, r->unselected_rows);
    for (uint32_t i = 0; i < r->conversions.entry_count; i++)
        buf_printf(out, "%s changed %lu times, first from %s\n", r->conversions.entries[i].column,
                   r->conversions.entries[i].count, r->conversions.entries[i].example);
    for (uint32_t i = 0; r->status == LOAD_SUCCESS && i < f->world.done.tablet_count; i++) {
        const struct load_report_tablet *tablet = &f->world.done.tablets[i];
        buf_printf(out, "tablet %lu: %lu rows, %lu bytes, digest %lx\n", tablet->tablet,
                   tablet->rows, tablet->bytes, checksum64(&tablet->digest, sizeof tablet->digest));
    }
    buf_printf(out, "%s, error %d, %lu bytes, accepted %d, schema %u, first error: %s\n",
               load_status_name(r->status), r->err, r->status == LOAD_SUCCESS ? r->bytes : 0,
               f->accepted,
               r->status == LOAD_SUCCESS ? f->world.done.schema_id : f->world.failed.schema_id,
               r->first_error);
    for (uint32_t b = 0; r->status == LOAD_SUCCESS && b < f->world.buckets; b++) {
        const struct fake_replica *replica = &f->world.tablets[f->world.replicas][b];
        struct buf stored = BUF_INIT;

        rowset_meta_encode(&replica->meta, &stored);
        buf_append(&stored, replica->content.data, replica->content.len);
        buf_printf(out, "stored %lx\n", checksum64(stored.data, stored.len));
        buf_close(&stored);
    }
    if (r->error_file[0] != 0)
        assert_int_equal(error_logs_read(f->errors, r->error_file, out), 0);
    assert_int_equal(atomic_load(&f->memory.used), memory);
}

struct parse_case {
    const char *headers;
    const char *start;
    const char *row;        /* a format with the key and a number */
    const char *damage[10]; /* inserted at random positions */
};

static inline void make_body(const struct parse_case *c, struct random_source *random,
                             uint64_t damage_rate, struct buf *body)
{
    size_t kinds = 0;
    char row[128];

    while (c->damage[kinds] != NULL)
        kinds++;
    buf_clear(body);
    buf_append_str(body, c->start);
    for (unsigned i = 0; i < 200; i++) {
        int len = snprintf(row, sizeof row, c->row, (unsigned)random_below(random, 150), i);
        size_t at = random_below(random, 2) == 0 ? 0 : random_below(random, (uint64_t)len);
        const char *damage = c->damage[random_below(random, kinds)];

        buf_append(body, row, at);
        buf_append_str(body, random_below(random, 200) < damage_rate ? damage : "");
        buf_append_str(body, row + at);
    }
    body->len -= random_below(random, 2);
}

#define ANY_RATIO "max_filter_ratio: 1; "

#endif
