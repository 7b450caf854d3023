/* SPDX-License-Identifier: Apache-2.0 */
/* GET /api/_rowsets and GET /api/_scrub. */
#include "participant/api/api_rowsets.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/json.h"
#include "participant/api/api_read.h"
#include "participant/storage/store/rowset_list.h"

struct api_rowsets {
    struct loop *loop;
    struct store *store;
    pthread_mutex_t lock;
    pthread_cond_t ended;
    uint32_t running; /* listings in progress */
    bool closing;
};

struct listing {
    struct loop_work work;
    struct api_rowsets *rowsets;
    struct http_exchange *exchange; /* NULL once closed */
    bool all;
    int err;
    struct buf body;
};

static const char *const status_names[] = {"",         "bound",   "sealed", "open",
                                           "dropping", "missing", "leaked"};
enum { STATUS_COUNT = sizeof status_names / sizeof status_names[0] };

struct api_rowsets *api_rowsets_open(struct loop *loop, struct store *store)
{
    struct api_rowsets *rowsets = tg_must_calloc(1, sizeof *rowsets);

    rowsets->loop = loop;
    rowsets->store = store;
    pthread_mutex_init(&rowsets->lock, NULL);
    pthread_cond_init(&rowsets->ended, NULL);
    return rowsets;
}

void api_rowsets_close(struct api_rowsets *rowsets)
{
    if (rowsets == NULL)
        return;
    pthread_mutex_lock(&rowsets->lock);
    rowsets->closing = true;
    while (rowsets->running > 0)
        pthread_cond_wait(&rowsets->ended, &rowsets->lock);
    pthread_mutex_unlock(&rowsets->lock);
}

static bool begin(struct api_rowsets *rowsets)
{
    pthread_mutex_lock(&rowsets->lock);
    bool begun = !rowsets->closing;
    rowsets->running += begun;
    pthread_mutex_unlock(&rowsets->lock);
    return begun;
}

static void end(struct api_rowsets *rowsets)
{
    pthread_mutex_lock(&rowsets->lock);
    rowsets->running--;
    pthread_cond_signal(&rowsets->ended);
    pthread_mutex_unlock(&rowsets->lock);
}

static void print(const struct rowset_listed *list, uint32_t count, bool all, struct buf *out)
{
    uint64_t counts[STATUS_COUNT] = {0};
    uint32_t listed = 0;
    bool more = false;
    struct json_writer json;

    for (uint32_t i = 0; i < count; i++)
        counts[list[i].status]++;
    json_writer_init(&json, out, 0);
    json_writer_object(&json);
    json_member_str(&json, "msg", "success");
    json_member_uint(&json, "code", 0);
    json_member_object(&json, "data");
    for (unsigned i = 1; i < STATUS_COUNT; i++)
        json_member_uint(&json, status_names[i], counts[i]);
    json_member_array(&json, "rowsets");
    for (uint32_t i = 0; i < count; i++) {
        if (!all && list[i].status == ROWSET_STATUS_BOUND)
            continue;
        if (listed++ == API_ROWSETS_MAX) {
            more = true;
            break;
        }
        json_writer_object(&json);
        json_member_uint(&json, "tablet", list[i].tablet);
        json_member_uint(&json, "rowset", list[i].rowset);
        json_member_uint(&json, "txn", list[i].txn);
        json_member_str(&json, "standing", status_names[list[i].status]);
        json_writer_object_end(&json);
    }
    json_writer_array_end(&json);
    json_member_bool(&json, "more", more);
    json_writer_object_end(&json);
    json_member_uint(&json, "count", 0);
    json_writer_object_end(&json);
    buf_append_str(out, "\n");
}

static void build_listing(struct loop_work *work)
{
    struct listing *listing = work->data;
    struct rowset_listed *list = NULL;
    uint32_t count = 0;

    listing->err = begin(listing->rowsets) ? 0 : TG_CLOSED;
    if (listing->err != 0)
        return;
    listing->err = rowset_list(listing->rowsets->store, &list, &count);
    end(listing->rowsets);
    if (listing->err == 0) {
        print(list, count, listing->all, &listing->body);
        listing->err = listing->body.err;
    }
    free(list);
}

static void respond(struct listing *listing)
{
    http_exchange_on_close(listing->exchange, NULL, NULL);
    if (listing->err != 0)
        api_respond_error(listing->exchange, listing->err, tg_strerror(listing->err));
    else
        http_exchange_respond(listing->exchange, 200, API_JSON, NULL, listing->body.data,
                              listing->body.len);
}

static void on_listing_built(struct loop_work *work)
{
    struct listing *listing = work->data;

    if (listing->exchange != NULL)
        respond(listing);
    buf_close(&listing->body);
    free(listing);
}

static void on_close(void *data)
{
    struct listing *listing = data;

    listing->exchange = NULL;
}

void api_rowsets_respond(struct api_rowsets *rowsets, struct http_exchange *exchange)
{
    struct listing *listing = tg_must_calloc(1, sizeof *listing);
    char all[8] = "";

    http_request_query(http_exchange_request(exchange), "all", 0, all, sizeof all);
    listing->rowsets = rowsets;
    listing->exchange = exchange;
    listing->all = strcmp(all, "true") == 0;
    listing->work =
        (struct loop_work){.work = build_listing, .done = on_listing_built, .data = listing};
    http_exchange_on_close(exchange, on_close, listing);
    loop_work_start(rowsets->loop, &listing->work);
}

void api_scrub_print(struct scrubber *scrubber, struct buf *out)
{
    struct scrubber_state state;
    struct json_writer json;

    scrubber_get_state(scrubber, &state);
    json_writer_init(&json, out, 0);
    json_writer_object(&json);
    json_member_str(&json, "msg", "success");
    json_member_uint(&json, "code", 0);
    json_member_object(&json, "data");
    json_member_bool(&json, "under_way", state.running);
    json_member_uint(&json, "tablet", state.tablet);
    json_member_uint(&json, "passes", state.passes);
    json_member_uint(&json, "bytes", state.bytes);
    json_member_uint(&json, "rowsets", state.rowsets);
    json_member_uint(&json, "damaged", state.corrupt);
    json_member_uint(&json, "last_pass_ms", state.pass_ms);
    json_member_uint(&json, "last_pass_bytes", state.pass_bytes);
    json_writer_object_end(&json);
    json_member_uint(&json, "count", 0);
    json_writer_object_end(&json);
    buf_append_str(out, "\n");
}
