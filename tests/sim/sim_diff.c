/* SPDX-License-Identifier: Apache-2.0 */
/* The model is per tablet, so each gets a difference of its own. */
#include "tests/sim/sim_diff.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "participant/read/table_diff.h"
#include "tests/sim/sim_check_rows.h"
#include "tests/sim/sim_content.h"

struct diff_job {
    struct sim_participant *host;
    struct sim_check *check;
    struct msg_read_point_reply point;
    struct sim_difference found;
};

static void add_row(const struct schema *schema, struct diff_row row, struct buf *rows)
{
    struct vector vectors[SIM_COLUMNS] = {0};
    if (row.columns == NULL)
        return;
    memcpy(vectors, row.columns, schema->column_count * sizeof *vectors);
    struct sim_row values = sim_content_row(vectors, row.row);
    buf_append(rows, &values, sizeof values);
}

static int on_change(void *data, struct slice key, struct diff_row before, struct diff_row after)
{
    struct diff_job *job = data;
    (void)key;
    add_row(&job->point.schema, before, &job->found.removed);
    add_row(&job->point.schema, after, &job->found.added);
    return 0;
}

static void compare_tablet(struct sim_participant *host, struct diff_job *job, uint32_t tablet)
{
    const struct msg_read_point_reply *point = &job->point;
    struct sim_world *world = &host->net->world;
    const struct table_reader_context context = sim_participant_reader(host);
    uint32_t columns[SIM_COLUMNS] = {0};
    for (uint32_t i = 0; i < point->schema.column_count; i++)
        columns[i] = point->schema.columns[i].id;
    struct table_diff diff = {.read = {.point = point,
                                       .column_count = point->schema.column_count,
                                       .columns = columns,
                                       .tablet_count = 1,
                                       .tablets = &tablet},
                              .before = sim_world_between(world, point->after, point->version - 1)};
    diff.after = sim_world_between(world, diff.before + 1, point->version);
    job->found = (struct sim_difference){.table = point->table,
                                         .tablet = point->tablets[tablet].tablet,
                                         .before = diff.before,
                                         .after = diff.after,
                                         .columns_of = point->version};
    if (table_diff_run(&context, &diff, on_change, job, NULL) == 0)
        sim_check_difference(job->check, &job->found);
    buf_close(&job->found.removed);
    buf_close(&job->found.added);
}

static void *run(void *data)
{
    struct diff_job *job = data;
    for (uint32_t i = 0; i < job->point.tablet_count && job->point.after < job->point.version; i++)
        compare_tablet(job->host, job, i);
    msg_read_point_reply_close(&job->point);
    free(job);
    return NULL;
}

void sim_diff_start(struct sim_check *check, struct sim_participant *host, struct slice point)
{
    if (!host->up)
        return;
    struct diff_job *job = tg_must_calloc(1, sizeof *job);
    job->host = host;
    job->check = check;
    TG_CHECK(msg_read_point_reply_decode(point, &job->point) == 0);
    fiber_spawn(&host->process, true, run, job);
}
