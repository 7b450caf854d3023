/* SPDX-License-Identifier: Apache-2.0 */
/* Allocation failures in the load parsers and the store. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "common/base/json.h"
#include "formats/convert/json_parser.h"
#include "formats/text/csv_splitter.h"
#include "participant/ingest/chunk_parser.h"
#include "participant/ingest/tablet_router.h"
#include "participant/storage/store/rowset_drop.h"
#include "participant/storage/tablet/publish.h"
#include "tests/lib/fake_load_world.h"
#include "tests/sweep/memory_sweep.h"
#include "tests/unit/participant/storage/store/store_fixture.h"
#include "tests/unit/participant/storage/tablet/publish_fixture.h"

static int run_document(void *data)
{
    static const char text[] =
        "{\"stmt\": \"SELECT \\u00e4\", \"a\": [1, 2.5, null, {\"b\": true}]}";
    struct json_doc *doc;
    struct tg_errmsg msg;
    (void)data;
    int err = json_doc_parse(text, sizeof text - 1, NULL, &doc, &msg);
    if (err == 0)
        json_doc_close(doc);
    return err;
}

static void test_documents(void **unused)
{
    (void)unused;
    memory_sweep(&(struct memory_sweep){.run = run_document}, "JSON document");
}

static int run_csv(void *data)
{
    static const char body[] =
        "1,one\n2,\"t,wo\"\n3,three with more text than the first chunk has\n";
    struct csv_format format = {.columns = 2, .enclose = '"', .escape = -1};
    struct csv_splitter *splitter;
    size_t at = 0;
    bool final = false;
    (void)data;
    format.column = (struct load_separator){.bytes = {','}, .len = 1};
    format.line = (struct load_separator){.bytes = {'\n'}, .len = 1};
    int err = csv_splitter_open(&format, 16, &splitter);
    if (err != 0)
        return err;
    while (!final && err == 0) {
        uint8_t *to;
        size_t available;
        struct field_rows rows = {0};
        err = csv_splitter_buffer(splitter, &to, &available);
        if (err != 0)
            break;
        size_t n = sizeof body - 1 - at < available ? sizeof body - 1 - at : available;
        memcpy(to, body + at, n);
        csv_splitter_filled(splitter, n);
        at += n;
        final = at == sizeof body - 1;
        do {
            err = csv_splitter_split(splitter, final, &rows);
        } while (err == 0 && !rows.done);
    }
    csv_splitter_close(splitter);
    return err;
}

static void test_csv(void **unused)
{
    (void)unused;
    memory_sweep(&(struct memory_sweep){.run = run_csv}, "CSV");
}

static const char *json_option(void *ctx, const char *name)
{
    (void)ctx;
    if (strcmp(name, "format") == 0)
        return "json";
    if (strcmp(name, "jsonpaths") == 0)
        return "[\"$.a\",\"$.b[0].c\"]";
    return strcmp(name, "read_json_by_line") == 0 ? "true" : NULL;
}

static int parse_json(const struct row_mapping *mapping, const struct load_options *options)
{
    static const char body[] =
        "{\"a\": 1, \"b\": [{\"c\": \"x\"}]}\n{\"a\": \"a\\u00e4\", \"b\": []}\n";
    struct json_parser *parser;
    size_t at = 0;
    bool final = false;
    int err = json_parser_open(mapping, options, 16, &parser);
    if (err != 0)
        return err;
    while (!final && err == 0) {
        uint8_t *to;
        size_t available;
        struct field_rows rows = {0};
        err = json_parser_buffer(parser, &to, &available);
        if (err != 0)
            break;
        size_t n = sizeof body - 1 - at < available ? sizeof body - 1 - at : available;
        memcpy(to, body + at, n);
        json_parser_filled(parser, n);
        at += n;
        final = at == sizeof body - 1;
        do {
            err = json_parser_split(parser, final, &rows);
            if (err == 0 && rows.bad_count > 0)
                err = TG_DATA_QUALITY; /* all rows are valid */
        } while (err == 0 && !rows.done);
    }
    json_parser_close(parser);
    return err;
}

static int run_json(void *data)
{
    struct schema schema;
    struct load_options options;
    struct row_mapping mapping;
    (void)data;
    schema_init(&schema);
    schema.key_model = KEY_DUPLICATE;
    int err = 0;
    for (int i = 0; i < 2 && err == 0; i++) {
        struct schema_column column = {.type = {.kind = TYPE_STRING}, .nullable = i > 0};
        snprintf(column.name, sizeof column.name, "%c", 'a' + i);
        err = schema_add_column(&schema, &column, NULL);
    }
    if (err == 0 && (err = load_options_parse(json_option, NULL, "L", &options, NULL)) == 0) {
        if ((err = row_mapping_build(&schema, &options, 0, &mapping, NULL)) == 0) {
            err = parse_json(&mapping, &options);
            row_mapping_close(&mapping);
        }
        load_options_close(&options);
    }
    schema_close(&schema);
    return err;
}

static void test_json_loads(void **unused)
{
    (void)unused;
    memory_sweep(&(struct memory_sweep){.run = run_json}, "JSON load");
}

/* ---- the row pipeline with helper threads ---- */

enum { PIPELINE_ROWS = 7000, PIPELINE_CHUNK_BYTES = 64 * 1024 };

struct pipeline {
    struct msg_txn_begin_reply plan;
    struct load_options options;
    struct row_mapping mapping;
    struct buf body;
    struct tablet_router router;
    struct thread_pool *helpers;
};

static int route_batch(void *ctx, const struct field_rows *rows, struct row_batch *batch)
{
    (void)rows;
    return tablet_router_add(ctx, batch, NULL, SIZE_MAX);
}

static int discard_segment(void *ctx, uint32_t bucket, uint64_t offset, struct slice content)
{
    (void)ctx, (void)bucket, (void)offset, (void)content;
    return 0;
}

static int parse_body(struct pipeline *p)
{
    struct error_log log = {0};
    struct tg_errmsg msg;
    struct row_tally tally = {.log = &log};
    struct load_file file = {0};
    struct chunk_parser *parser;
    int err = chunk_parser_open(&(struct chunk_parser_options){.load = &p->options,
                                                               .file = &file,
                                                               .mapping = &p->mapping,
                                                               .schema = &p->plan.schema,
                                                               .chunk_bytes = PIPELINE_CHUNK_BYTES,
                                                               .tally = &tally,
                                                               .consume = route_batch,
                                                               .ctx = &p->router,
                                                               .msg = &msg},
                                &parser);

    for (size_t at = 0, n; err == 0 && at < p->body.len; at += n) {
        uint8_t *to;

        if ((err = chunk_parser_buffer(parser, &to, &n)) != 0)
            break;
        n = n < p->body.len - at ? n : p->body.len - at;
        memcpy(to, p->body.data + at, n);
        chunk_parser_filled(parser, n);
        err = chunk_parser_parse(parser, p->helpers, at + n == p->body.len);
    }
    chunk_parser_close(parser);
    return err;
}

static int run_pipeline(void *data)
{
    struct pipeline *p = data;
    uint64_t rows = 0;
    tablet_router_init(&p->router, &p->plan, discard_segment, NULL);

    p->helpers = thread_pool_open(&(struct thread_pool_options){.threads_max = 2, .queue_max = 2},
                                  THREAD_POOL_BACKGROUND);
    int err = tablet_router_set_helpers(&p->router, p->helpers);
    if (err == 0)
        err = parse_body(p);
    if (err == 0)
        err = tablet_router_finish(&p->router);
    for (uint32_t i = 0; err == 0 && i < p->router.touched_count; i++)
        rows += tablet_router_meta(&p->router, p->router.touched[i])->rows;
    tablet_router_close(&p->router);
    thread_pool_close(p->helpers);
    return err == 0 && rows != PIPELINE_ROWS ? TG_CORRUPT : err;
}

static const char *pipeline_option(void *ctx, const char *name)
{
    (void)ctx;
    return strcmp(name, "where") == 0 ? "k >= 0" : NULL;
}

static void test_pipeline_with_helpers(void **unused)
{
    static struct fake_load_world world;
    static struct pipeline p;
    (void)unused;
    fake_load_world_init(&world, KEY_DUPLICATE, 1, "k INT, v STRING", 2);
    msg_txn_begin_reply_init(&p.plan);
    fake_load_world_plan(&world, &p.plan);
    assert_int_equal(load_options_parse(pipeline_option, NULL, "L", &p.options, NULL), 0);
    assert_int_equal(row_mapping_build(&p.plan.schema, &p.options, 0, &p.mapping, NULL), 0);
    for (int i = 0; i < PIPELINE_ROWS; i++)
        buf_printf(&p.body, "%d\t%70d\n", PIPELINE_ROWS - i, i);
    memory_sweep(&(struct memory_sweep){.run = run_pipeline, .data = &p}, "row pipeline");
    buf_close(&p.body);
    row_mapping_close(&p.mapping);
    load_options_close(&p.options);
    msg_txn_begin_reply_close(&p.plan);
    fake_load_world_close(&world);
}

/* ---- the store ---- */

/* Shared between a run and the parent that verifies it. */
struct shared {
    bool sealed[4];
    uint32_t bound;
};

enum { STORE_TABLET = 5, STORE_BYTES = 60000 };

struct store_sweep {
    struct fixture fixture;
    struct shared *shared;
};

static void before_store(void *data)
{
    struct store_sweep *s = data;
    test_dir_make(&s->fixture.dir);
    memset(s->shared, 0, sizeof *s->shared);
}

/* Cleans up after a failed attempt, as a clone does, with failures suspended. */
static int clean_up(struct store_sweep *s, rowset_id rowset, struct slice content,
                    struct rowset_meta *meta)
{
    struct store *store = s->fixture.store;
    uint64_t offset = 0;
    int err = rowset_store_hold(store, STORE_TABLET);
    if (err == 0)
        err = rowset_store_resume(store, rowset, meta->table, STORE_TABLET, rowset, &offset);
    if (err != 0)
        offset = 0;
    err = fixture_send(&s->fixture, rowset, rowset, STORE_TABLET, offset,
                       slice_of(content.data + offset, content.len - offset), meta);
    if (err == TG_STALE) {
        err = rowset_drop_one(store, rowset, STORE_TABLET, rowset);
        if (err == 0)
            err = fixture_send(&s->fixture, rowset, rowset, STORE_TABLET, 0, content, meta);
    }
    rowset_store_unhold(store, STORE_TABLET);
    return err;
}

/* Like fixture_put, but returns the error. */
static int put(struct store_sweep *s, rowset_id rowset)
{
    struct buf content = BUF_INIT;
    struct rowset_meta meta;
    long at = memory_sweep_pause(); /* generating the content is not under test */
    fixture_content(rowset, STORE_BYTES, &content);
    fixture_meta(&meta, rowset, rowset, STORE_TABLET, slice_of(content.data, content.len));
    memory_sweep_go_on(at);
    int err = fixture_send(&s->fixture, rowset, rowset, STORE_TABLET, 0,
                           slice_of(content.data, content.len), &meta);
    at = memory_sweep_pause();
    int repaired = err == 0 ? 0 : clean_up(s, rowset, slice_of(content.data, content.len), &meta);
    if (repaired == 0)
        s->shared->sealed[rowset] = true;
    rowset_meta_close(&meta);
    buf_close(&content);
    memory_sweep_go_on(at);
    return repaired == 0 ? err : TG_CORRUPT;
}

static int bind(struct store_sweep *s, struct tablet_set *set, version_t version)
{
    struct publish_wait wait;
    long at = memory_sweep_pause();
    struct publish_rowset rowset = {.rowset = version,
                                    .digest = fixture_digest(version, STORE_BYTES)};
    struct publish_bind one = publish_bind_of(STORE_TABLET, version, version - 1, version, &rowset);
    memory_sweep_go_on(at);
    struct msg_publish message = {.bind_count = 1};
    message.binds = calloc(1, sizeof one);
    struct publish_rowset *rowsets = malloc(sizeof rowset);
    if (message.binds == NULL || rowsets == NULL) {
        free(message.binds);
        free(rowsets);
        return TG_NOMEM;
    }
    *rowsets = rowset;
    message.binds[0] = one;
    message.binds[0].rowsets = rowsets;
    memset(&wait, 0, sizeof wait);
    pthread_mutex_init(&wait.lock, NULL);
    pthread_cond_init(&wait.finished, NULL);
    publish_apply(s->fixture.store, set, clock_system(), &message, 0, publish_wait_done, &wait);
    pthread_mutex_lock(&wait.lock);
    while (!wait.is_done)
        pthread_cond_wait(&wait.finished, &wait.lock);
    pthread_mutex_unlock(&wait.lock);
    if (wait.err == 0 && wait.status[0] == PUBLISH_BOUND)
        s->shared->bound = (uint32_t)version;
    return wait.err;
}

static int read_back(struct store_sweep *s, rowset_id rowset)
{
    struct rowset_reader reader;
    struct buf scratch = BUF_INIT;
    struct slice bytes;
    int err = rowset_reader_open(s->fixture.store, STORE_TABLET, rowset, &reader);
    if (err != 0)
        return err;
    for (uint32_t i = 0; i < reader.meta->block_count && err == 0; i++)
        err = rowset_reader_block(&reader, i, &scratch, &bytes);
    if (err == 0)
        err = rowset_reader_verify(&reader);
    buf_close(&scratch);
    rowset_reader_close(&reader);
    return err;
}

static int run_store(void *data)
{
    struct store_sweep *s = data;
    struct store_identity identity;
    struct tablet_set *set = NULL;
    struct tg_errmsg msg;
    int err = store_open(s->fixture.dir.path, &s->fixture.options, &s->fixture.store, &msg);
    if (err != 0)
        return err;
    err = store_identity_load(s->fixture.store, &identity);
    if (err == 0)
        err = tablet_set_open(s->fixture.store, &set);
    for (rowset_id i = 1; i <= 2 && err == 0; i++) {
        err = put(s, i);
        if (err == 0)
            err = bind(s, set, i);
    }
    if (err == 0)
        err = put(s, 3);
    if (err == 0)
        err = read_back(s, 2);
    store_close(s->fixture.store);
    tablet_set_close(set);
    return err;
}

/* Whatever failed, sealed and published rowsets must be intact. */
static void after_store(void *data)
{
    struct store_sweep *s = data;
    struct tablet_set *set;
    struct version_map map;
    fixture_open(&s->fixture);
    for (rowset_id i = 1; i <= 3; i++)
        if (s->shared->sealed[i])
            assert_int_equal(fixture_check(&s->fixture, STORE_TABLET, i, STORE_BYTES), 0);
    assert_int_equal(tablet_set_open(s->fixture.store, &set), 0);
    tablet_set_snapshot(set, STORE_TABLET, &map);
    assert_true(version_map_last(&map) >= s->shared->bound);
    version_map_close(&map);
    fixture_close(&s->fixture);
    tablet_set_close(set);
    test_dir_remove(&s->fixture.dir);
}

static void test_store_keeps_acknowledged_data(void **unused)
{
    (void)unused;
    struct store_sweep s = {0};
    s.shared =
        mmap(NULL, sizeof *s.shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_true(s.shared != MAP_FAILED);
    store_options_init(&s.fixture.options);
    s.fixture.options.meta_map_bytes = 64u << 20;
    s.fixture.options.blocks_map_bytes = 256u << 20;
    s.fixture.options.disk_reserve_bytes = 0;
    memory_sweep(&(struct memory_sweep){run_store, before_store, after_store, &s}, "store");
    munmap(s.shared, sizeof *s.shared);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_documents),
        cmocka_unit_test(test_csv),
        cmocka_unit_test(test_json_loads),
        cmocka_unit_test(test_pipeline_with_helpers),
        cmocka_unit_test(test_store_keeps_acknowledged_data),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
