/* SPDX-License-Identifier: Apache-2.0 */
/* Each request carries a list of the calls that its response completes. */
#include "participant/read/point_resolver.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/clock.h"
#include "common/base/knob.h"
#include "common/proto/message.h"

enum { RESOLVE_TIMEOUT_MS = 10000, SHARED_TABLES = 32 };
/* The schema of a smaller point is not worth comparing. */
enum { SHARED_SCHEMAS = 4, SHARED_SCHEMA_BYTES_MIN = 64 * 1024 };

struct point_call {
    struct point_resolver *resolver;
    struct msg_read_point request; /* only the table, bound, epoch and wants_lease */
    bool shares;                   /* it may use the request of another call */
    struct shared_table *table;    /* in the first call of that table's request */
    uint64_t asked_us;
    point_done *done;
    void *data;
    struct point_call *prev, *next;
};

/* A table that had no partitions when it was last resolved. */
struct shared_table {
    char db[NAME_BYTES], name[NAME_BYTES]; /* empty if the slot is unused */
    bool in_flight;
    struct point_call *waiting;
    struct buf response;        /* the last one; the next is often the same */
    struct cached_point *point; /* decoded from it, or NULL */
};

struct shared_schema {
    struct digest digest; /* of its encoding */
    struct schema schema;
};

struct point_resolver {
    struct loop *loop;
    struct leader_client *leader;
    atomic_uint refs; /* the owner, each request in flight, and turn_end while it is armed */
    struct loop_turn_hook turn_end;
    struct point_cache cache;
    struct shared_table tables[SHARED_TABLES];
    unsigned next_victim;
    struct shared_schema schemas[SHARED_SCHEMAS];
    unsigned next_schema;
};

static void forget_point(struct shared_table *table)
{
    if (table->point != NULL)
        point_cache_release(table->point);
    table->point = NULL;
    buf_close(&table->response);
}

static void release(struct point_resolver *resolver)
{
    if (atomic_fetch_sub(&resolver->refs, 1) != 1)
        return;
    for (unsigned i = 0; i < SHARED_TABLES; i++)
        forget_point(&resolver->tables[i]);
    for (unsigned i = 0; i < SHARED_SCHEMAS; i++)
        schema_close(&resolver->schemas[i].schema);
    point_cache_clear(&resolver->cache);
    free(resolver);
}

static void send_request(struct point_resolver *resolver, uint16_t type,
                         const struct msg_read_point *request, uint64_t timeout_ms, rpc_done *done,
                         void *data)
{
    struct buf head = BUF_INIT;

    msg_read_point_encode(request, &head);
    /* Followers can resolve historical and local reads, which therefore survive an election. */
    if ((request->local || request->bound.at != READ_LATEST) &&
        !read_precommit_is_set(&request->precommit))
        leader_client_call_any(resolver->leader, type, &head, timeout_ms, done, data);
    else
        leader_client_call(resolver->leader, type, &head, timeout_ms, 0, done, data);
}

static void on_reply(void *data, const struct rpc_reply *reply);

static void send_calls(struct point_call *calls, const struct msg_read_point *request,
                       uint64_t timeout_ms)
{
    atomic_fetch_add(&calls->resolver->refs, 1);
    send_request(calls->resolver, MSG_READ_POINT, request, timeout_ms, on_reply, calls);
}

/* ---- Sharing a request ---- */

static struct shared_table *find_table(struct point_resolver *resolver,
                                       const struct msg_read_point *request)
{
    for (struct shared_table *t = resolver->tables; t < resolver->tables + SHARED_TABLES; t++)
        if (t->name[0] != '\0' && strcmp(t->name, request->table) == 0 &&
            strcmp(t->db, request->db) == 0)
            return t;
    return NULL;
}

static void add_table(struct point_resolver *resolver, const struct msg_read_point *request)
{
    struct shared_table *table = &resolver->tables[resolver->next_victim++ % SHARED_TABLES];

    if (table->in_flight || table->waiting != NULL)
        return;
    forget_point(table);
    memcpy(table->db, request->db, sizeof table->db);
    memcpy(table->name, request->table, sizeof table->name);
}

/* The calls that wait are sent one by one, each with the rest of its own timeout. */
static void remove_table(struct shared_table *table)
{
    const uint64_t now_us = clock_monotonic_us(clock_system());

    table->name[0] = '\0';
    forget_point(table);
    for (struct point_call *call; (call = table->waiting) != NULL;) {
        const uint64_t waited_ms = (now_us - call->asked_us) / 1000;

        DL_DELETE(table->waiting, call);
        call->next = NULL;
        send_calls(call, &call->request, RESOLVE_TIMEOUT_MS - MIN(waited_ms, RESOLVE_TIMEOUT_MS));
    }
}

static void on_turn_end(struct loop_turn_hook *hook)
{
    struct point_resolver *resolver = hook->data;

    for (struct shared_table *t = resolver->tables; t < resolver->tables + SHARED_TABLES; t++) {
        struct point_call *calls = t->waiting;

        if (calls == NULL || t->in_flight)
            continue;
        t->waiting = NULL;
        t->in_flight = true;
        calls->table = t;
        /* The last call has seen the newest read epoch. */
        send_calls(calls, &calls->prev->request, RESOLVE_TIMEOUT_MS);
    }
    release(resolver);
}

static void send_after_turn(struct point_resolver *resolver, const struct shared_table *table)
{
    if (table->waiting == NULL || table->in_flight || resolver->turn_end.armed)
        return;
    atomic_fetch_add(&resolver->refs, 1);
    loop_turn_hook_arm(resolver->loop, &resolver->turn_end);
}

/* `calls` has got its response. */
static void update_table(const struct point_call *calls, bool can_share)
{
    struct point_resolver *resolver = calls->resolver;

    if (calls->table == NULL) {
        if (can_share && find_table(resolver, &calls->request) == NULL)
            add_table(resolver, &calls->request);
        return;
    }
    calls->table->in_flight = false;
    if (can_share)
        send_after_turn(resolver, calls->table);
    else
        remove_table(calls->table);
}

/* ---- Requests ---- */

/* Replaces a schema with a reference to an equal, recent one. Each read is still charged for the
 * schema, because any of them can be its last user. */
static void share_schema(struct point_resolver *resolver, struct schema *schema)
{
    struct buf bytes = BUF_INIT;

    schema_encode(schema, &bytes);
    const struct digest digest = digest_of(bytes.data, bytes.len);
    const int err = bytes.err;

    buf_close(&bytes);
    if (err != 0)
        return;
    for (unsigned i = 0; i < SHARED_SCHEMAS; i++) {
        if (digest_equal(&resolver->schemas[i].digest, &digest)) {
            schema_close(schema);
            *schema = schema_share(&resolver->schemas[i].schema);
            return;
        }
    }
    struct shared_schema *slot = &resolver->schemas[resolver->next_schema++ % SHARED_SCHEMAS];

    schema_close(&slot->schema);
    *slot = (struct shared_schema){digest, schema_share(schema)};
}

static int decode_point(const struct point_call *calls, struct slice response,
                        struct resolved_point *resolved)
{
    struct shared_table *table = calls->table;
    const struct point_call *call;
    unsigned count;

    LL_COUNT(calls, call, count);
    if (table != NULL && table->point != NULL &&
        slice_equal(buf_slice(&table->response), response)) {
        resolved->shared = table->point;
        point_cache_reuse(table->point, count, &resolved->point);
        return 0;
    }
    int err = msg_read_point_reply_decode(response, &resolved->point);
    if (err != 0)
        return err;
    resolved->bytes = record_memory(msg_read_point_reply_record, &resolved->point);
    if (resolved->bytes >= SHARED_SCHEMA_BYTES_MIN)
        share_schema(calls->resolver, &resolved->point.schema);
    if (calls->request.wants_lease) {
        resolved->shared = point_cache_add(&calls->resolver->cache, &calls->request,
                                           &resolved->point, response.len, calls->asked_us);
    } else if (table != NULL) {
        forget_point(table);
        if (response.len <= KNOB(POINT_CACHE_POINT_BYTES))
            buf_append(&table->response, response.data, response.len);
        const bool keeps = table->response.len == response.len;
        resolved->shared = point_cache_share(&resolved->point, count + keeps);
        table->point = keeps ? resolved->shared : NULL;
    }
    return 0;
}

static void on_reply(void *data, const struct rpc_reply *reply)
{
    struct point_call *calls = data;
    struct point_resolver *resolver = calls->resolver;
    struct resolved_point resolved = {0};
    int err = reply->err != 0 ? reply->err : decode_point(calls, reply->header, &resolved);

    if (err != 0)
        msg_read_point_reply_init(&resolved.point);
    if (calls->shares)
        update_table(calls, err == 0 && resolved.point.partitions.kind == PARTITION_NONE);
    for (struct point_call *call = calls, *next; call != NULL; call = next) {
        next = call->next;
        call->done(call->data, err, RPC_ERRMSG(reply), &resolved);
        free(call);
    }
    release(resolver);
}

void point_resolver_ask(struct point_resolver *resolver, const struct msg_read_point *request,
                        bool may_share, point_done *done, void *data)
{
    struct point_call *call = tg_must_malloc(sizeof *call);

    *call = (struct point_call){.resolver = resolver,
                                .request = {.bound = request->bound,
                                            .read_epoch = request->read_epoch,
                                            .wants_lease = request->wants_lease},
                                .shares = may_share && request->bound.at == READ_LATEST &&
                                          !request->local && !request->with_changes &&
                                          !read_precommit_is_set(&request->precommit),
                                .asked_us = clock_monotonic_us(clock_system()),
                                .done = done,
                                .data = data};
    memcpy(call->request.db, request->db, sizeof request->db);
    memcpy(call->request.table, request->table, sizeof request->table);
    struct shared_table *table = call->shares ? find_table(resolver, request) : NULL;
    if (table == NULL) {
        send_calls(call, request, RESOLVE_TIMEOUT_MS);
        return;
    }
    DL_APPEND(table->waiting, call);
    send_after_turn(resolver, table);
}

void point_resolver_ask_database(struct point_resolver *resolver,
                                 const struct msg_read_point *request, rpc_done *done, void *data)
{
    send_request(resolver, MSG_READ_DATABASE, request, RESOLVE_TIMEOUT_MS, done, data);
}

struct cached_point *point_resolver_find(struct point_resolver *resolver,
                                         const struct msg_read_point *request,
                                         struct msg_read_point_reply *point)
{
    if (!request->wants_lease)
        return NULL;
    return point_cache_find(&resolver->cache, request, clock_monotonic_us(clock_system()), point);
}

struct point_resolver *point_resolver_open(struct loop *loop, struct leader_client *leader)
{
    struct point_resolver *resolver = tg_must_calloc(1, sizeof *resolver);

    resolver->loop = loop;
    resolver->leader = leader;
    resolver->turn_end = (struct loop_turn_hook){.run = on_turn_end, .data = resolver};
    atomic_init(&resolver->refs, 1);
    return resolver;
}

void point_resolver_close(struct point_resolver *resolver)
{
    release(resolver);
}
