/* SPDX-License-Identifier: Apache-2.0 */
/* tablet_router.h, for generated rows. */
#include "tests/sim/sim_router.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "participant/ingest/load_pipeline.h"
#include "tests/sim/sim_content.h"

enum { SPLIT_BYTES_MIN = 64 * 1024 };

static sim_router_planned *on_plan;

void sim_router_on_plan(sim_router_planned *planned)
{
    on_plan = planned;
}

void tablet_router_init(struct tablet_router *router, const struct msg_txn_begin_reply *plan,
                        tablet_router_emit *emit, void *ctx)
{
    const struct load_pipeline *run = ctx;
    *router = (struct tablet_router){
        .plan = plan,
        .emit = emit,
        .ctx = ctx,
        .outputs = tg_must_calloc(plan->tablet_count + 1, sizeof(struct tablet_output *)),
        .touched = tg_must_calloc(plan->tablet_count + 1, sizeof *router->touched)};
    struct memory_account *account = memory_account_enter(NULL); /* the checker outlives it */
    on_plan(run->request->data, plan);
    memory_account_enter(account);
}

void tablet_router_close(struct tablet_router *router)
{
    for (uint32_t i = 0; i < router->touched_count; i++) {
        rowset_meta_close(tablet_router_meta(router, i));
        free(router->outputs[i]);
    }
    free(router->outputs);
    free(router->touched);
}

/* A large rowset gets more pieces than one message can hold. */
static int emit_pieces(const struct tablet_router *router, uint32_t bucket, struct slice content)
{
    const size_t piece =
        content.len < SPLIT_BYTES_MIN ? content.len : content.len / (REPLICATE_PIECES_MAX * 5 / 4);
    int err = 0;
    for (size_t at = 0; at < content.len && err == 0; at += piece)
        err = router->emit(router->ctx, bucket, at,
                           slice_of(content.data + at, MIN(piece, content.len - at)));
    return err;
}

int tablet_router_finish(struct tablet_router *router)
{
    const struct msg_txn_begin_reply *plan = router->plan;
    struct schema schema;
    /* The plan has no tablets while the table's only partition is being rebucketed. */
    int err = plan->tablet_count == 0 ? TG_CONFLICT : 0;
    TG_CHECK(schema_copy(&plan->schema, &schema) == 0);
    sim_content_set_rules(&schema, plan->rowset);
    for (uint32_t bucket = 0; bucket < plan->tablet_count && err == 0; bucket++) {
        struct buf content = BUF_INIT;
        router->outputs[bucket] = tg_must_calloc(1, sizeof(struct tablet_output));
        router->touched[router->touched_count++] = bucket;
        struct rowset_meta *meta = tablet_router_meta(router, bucket);
        *meta = (struct rowset_meta){.tablet = plan->tablets[bucket].tablet,
                                     .rowset = plan->rowset,
                                     .table = plan->table,
                                     .txn = plan->txn,
                                     .load_no = plan->load_no};
        sim_content_make(&schema, meta, &content);
        router->rows += meta->rows;
        err = emit_pieces(router, bucket, buf_slice(&content));
        buf_close(&content);
    }
    schema_close(&schema);
    return err;
}

/* ---- there are no memtables ---- */

int tablet_router_add(struct tablet_router *router, const struct row_batch *batch,
                      const uint32_t *partitions, size_t memory_limit)
{
    (void)batch;
    (void)partitions;
    return tablet_router_release(router, memory_limit);
}

int tablet_router_release(struct tablet_router *router, size_t memory_limit)
{
    router->memory_limit = memory_limit;
    return 0;
}

int tablet_router_set_helpers(struct tablet_router *router, struct thread_pool *helpers)
{
    router->helpers = helpers;
    return 0;
}
