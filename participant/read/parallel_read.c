/* SPDX-License-Identifier: Apache-2.0 */
/* Each thread takes the next unread tablet. The first error ends them all. */
#include "participant/read/parallel_read.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/completion.h"
#include "common/base/knob.h"
#include "common/base/thread_pool.h"
#include "participant/storage/rowset/rowset_writer.h"

enum { THREADS_MAX = 8, SMALL_READ_ROWS = 32768 };

struct worker {
    struct parallel_read *shared;
    struct thread_pool_item work;
    struct completion done;
    struct read_stats stats;
    uint64_t rows;
};

struct parallel_read {
    const struct table_reader_context *context;
    const struct table_read *read;
    table_reader_rows *rows;
    void *data;
    struct worker workers[THREADS_MAX]; /* the first is the caller */
    unsigned worker_count;              /* only the caller uses it */
    atomic_uint next;                   /* index in read->tablets */

    pthread_mutex_t lock; /* of the callback and the error */
    int err;
    struct tg_errmsg *msg;
};

/* As many as fit in half of the budget, if each needs what the running ones have, and at least a block. */
static uint64_t workers_max(const struct parallel_read *p)
{
    struct memory_account *account = memory_account_current();
    const uint64_t each =
        MAX(memory_account_used(account) / p->worker_count, ROWSET_WRITER_BLOCK_BYTES);

    return MIN(memory_account_limit(account) / 2 / each, THREADS_MAX);
}

static void start_helpers(const struct worker *w)
{
    struct parallel_read *p = w->shared;

    if (w != p->workers || p->context->helpers == NULL ||
        (w->rows < KNOB(SMALL_READ_ROWS) && w->stats.rows_examined < KNOB(SMALL_READ_ROWS)))
        return;
    const uint64_t count = MIN(workers_max(p), p->read->tablet_count);
    while (p->worker_count < count &&
           thread_pool_try_run(p->context->helpers, &p->workers[p->worker_count].work) == 0)
        p->worker_count++;
}

static int deliver(void *data, const struct vector *columns, const struct vector *versions,
                   uint32_t rows)
{
    struct worker *w = data;
    struct parallel_read *p = w->shared;

    w->rows += rows;
    start_helpers(w);
    pthread_mutex_lock(&p->lock);
    if (p->err == 0)
        p->err = p->rows(p->data, columns, versions, rows);
    int err = p->err;
    pthread_mutex_unlock(&p->lock);
    return err;
}

static void read_tablets(void *data)
{
    struct worker *w = data;
    struct parallel_read *p = w->shared;
    struct table_read one = *p->read;
    struct unresponsive_nodes unresponsive = {0};
    struct tg_errmsg msg = {0};
    int err = 0;

    one.tablet_count = 1;
    one.stats = &w->stats;
    one.unresponsive = &unresponsive;
    for (unsigned i; err == 0 && (i = atomic_fetch_add(&p->next, 1)) < p->read->tablet_count;) {
        start_helpers(w);
        one.tablets = &p->read->tablets[i];
        err = table_reader_run(p->context, &one, deliver, w, &msg);
    }
    atomic_store(&p->next, p->read->tablet_count);
    pthread_mutex_lock(&p->lock);
    if (p->err == 0 && err != 0)
        p->err = tg_fail_with(p->msg, err, &msg);
    pthread_mutex_unlock(&p->lock);
    completion_signal(&w->done, 0);
}

int parallel_read_run(const struct table_reader_context *context, const struct table_read *read,
                      table_reader_rows *rows, void *data, struct tg_errmsg *msg)
{
    /* The callback is usually shorter than a sleep, so the lock spins first. */
    struct parallel_read p = {.context = context,
                              .read = read,
                              .rows = rows,
                              .data = data,
                              .worker_count = 1,
                              .lock = PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP,
                              .msg = msg};

    TG_CHECK(read->mode == READ_TABLET_ROWS && !read->in_key_order && read->tablets != NULL);
    TG_CHECK(read->limit == 0 && read->examined_max == 0);
    for (struct worker *w = p.workers; w < p.workers + THREADS_MAX; w++)
        *w = (struct worker){.shared = &p,
                             .work = {.run = read_tablets,
                                      .data = w,
                                      .account = memory_account_current(),
                                      .activity = activity_current()},
                             .done = COMPLETION_INIT};
    read_tablets(&p.workers[0]);
    for (unsigned i = 0; i < p.worker_count; i++)
        completion_wait(&p.workers[i].done);
    pthread_mutex_destroy(&p.lock);
    return p.err;
}
