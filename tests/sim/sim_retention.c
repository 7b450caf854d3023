/* SPDX-License-Identifier: Apache-2.0 */
/* Savepoints, holds, restores, reverts and requested jobs. */
#include "tests/sim/sim_retention.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/machine/state/rebucket.h"
#include "tests/sim/sim_check_rows.h"
#include "tests/sim/sim_setup.h"

enum {
    REQUEST_US_MAX = 500 * 1000,
    HOLD_S_MAX = 2,
    SAVEPOINT_S_MAX = 4,
    TTL_S_MAX = 3,
    ROUNDING_US = 2000
};

static void ignore_response(void *data, int err, struct slice header)
{
    (void)data;
    (void)err;
    (void)header;
}

/* Takes ownership of `parameters`, to which it adds the name. */
static void send_keep(struct sim_keep *keep, enum query_kind kind, struct buf *parameters,
                      sim_call_done *done)
{
    struct sim_retention *retention = keep->retention;
    buf_printf(parameters, "name=k%td", keep - retention->keeps);
    sim_setup_table_query(retention->net, retention->coordinators, kind, keep->number, parameters,
                          done, keep);
}

/* An expired version never returns, so one check at the end covers the whole lifetime. Holds are left
 * to expire, and some savepoints stay for the final reads. */
static void on_keep_end(void *data)
{
    struct sim_keep *keep = data;
    struct sim_net *net = keep->retention->net;
    struct buf parameters = BUF_INIT;
    if (sim_check_fate(keep->retention->check, keep->table, keep->version, keep->is_hold) !=
        SIM_READABLE)
        sim_net_fail(net, "t%u: version %lu expired despite a %s", keep->number, keep->version,
                     keep->is_hold ? "hold" : "savepoint");
    if (!keep->is_hold && sim_world_chance(&net->world, 600))
        send_keep(keep, QUERY_SAVEPOINT_DROP, &parameters, ignore_response);
}

static void on_kept(void *data, int err, struct slice header)
{
    struct sim_keep *keep = data;
    struct sim_net *net = keep->retention->net;
    const struct table *table = sim_check_find_table(keep->retention->check, keep->number);
    (void)header;
    /* If the table was dropped, the request may have reached its successor. */
    if (err != 0 || table == NULL || table->id != keep->table ||
        net->world.now_us >= keep->until_us)
        return;
    net->result->holds += keep->is_hold;
    net->result->savepoints += !keep->is_hold;
    sim_world_after(&net->world, keep->until_us - net->world.now_us, on_keep_end, keep, NULL);
}

static void start_keep(struct sim_retention *retention, unsigned number, bool is_hold)
{
    struct sim_world *world = &retention->net->world;
    const struct table *table = sim_check_find_table(retention->check, number);
    struct buf parameters = BUF_INIT;
    if (table == NULL || retention->keep_count == SIM_KEEPS_MAX)
        return;
    uint64_t seconds = sim_world_between(world, 1, is_hold ? HOLD_S_MAX : SAVEPOINT_S_MAX);
    struct sim_keep *keep = &retention->keeps[retention->keep_count++];
    *keep = (struct sim_keep){.retention = retention,
                              .number = number,
                              .table = table->id,
                              .version = sim_check_pick_version(retention->check, table->id),
                              .is_hold = is_hold,
                              .until_us = world->now_us + seconds * 1000000 - ROUNDING_US};
    buf_printf(&parameters, "version=%lu&", keep->version);
    if (is_hold)
        buf_printf(&parameters, "ttl=%lu&", seconds);
    if (retention->net->options->mutant == MUTANT_FAKES_SAVEPOINT && !is_hold)
        on_kept(keep, 0, slice_of(NULL, 0));
    else
        send_keep(keep, is_hold ? QUERY_HOLD_SET : QUERY_SAVEPOINT_CREATE, &parameters, on_kept);
    buf_close(&parameters);
}

static void request_job(struct sim_retention *retention, unsigned number, enum query_kind kind)
{
    struct sim_net *net = retention->net;
    unsigned keep = sim_net_policy(net, number).keep;
    struct buf parameters = BUF_INIT;
    buf_append_str(&parameters, "wait_ms=500");
    if (kind == QUERY_CLEAN && keep > 0)
        buf_printf(&parameters, "&keep=%u", keep);
    if (kind == QUERY_CLEAN && sim_world_chance(&net->world, 150))
        buf_append_str(&parameters, "&dry_run=true");
    sim_setup_table_query(net, retention->coordinators, kind, number, &parameters, ignore_response,
                          NULL);
}

static void change_index(struct sim_retention *retention, unsigned number)
{
    struct buf text = BUF_INIT;
    uint64_t choice = sim_world_below(&retention->net->world, 5);
    if (choice == 0)
        buf_printf(&text, "DROP INDEX i ON db.t%u", number);
    else if (choice == 1)
        buf_printf(&text, "CREATE INDEX r ON db.t%u (k) USING RECORD", number);
    else
        buf_printf(&text, "CREATE INDEX i ON db.t%u (id)", number);
    sim_setup_statement(retention->net, retention->coordinators, &text, ignore_response, NULL);
}

static void request_restore(struct sim_retention *retention, unsigned number)
{
    const struct table *table = sim_check_find_table(retention->check, number);
    struct buf parameters = BUF_INIT;
    if (table == NULL)
        return;
    buf_printf(&parameters, "version=%lu", sim_check_pick_version(retention->check, table->id));
    sim_setup_table_query(retention->net, retention->coordinators, QUERY_RESTORE, number,
                          &parameters, ignore_response, NULL);
}

/* A number in the JSON text of a response, or -1. */
static int64_t number_after(struct slice header, const char *name)
{
    const uint8_t *at = header.len > 0 ? memmem(header.data, header.len, name, strlen(name)) : NULL;
    return at != NULL ? strtoll((const char *)at + strlen(name), NULL, 10) : -1;
}

static void on_reverted(void *data, int err, struct slice header)
{
    const struct sim_reverted *reverted = data;
    const int64_t version = number_after(header, "\"version\":");
    const int64_t inexact = number_after(header, "\"inexact_rows\":");
    if (err == 0 && version > 0 && inexact >= 0)
        sim_check_inexact(reverted->check, reverted->table, (version_t)version,
                          (version_t)number_after(header, "\"reverted_version\":"),
                          (uint64_t)inexact);
}

static void request_revert(struct sim_retention *retention, unsigned number)
{
    const struct table *table = sim_check_find_table(retention->check, number);
    struct buf parameters = BUF_INIT;
    if (table == NULL || table->visible == 0)
        return;
    buf_printf(&parameters, "wait_ms=500&version=%lu",
               table->visible - sim_world_below(&retention->net->world, MIN(table->visible, 5)));
    retention->reverted[number] = (struct sim_reverted){retention->check, table->id};
    sim_setup_table_query(retention->net, retention->coordinators, QUERY_REVERT, number,
                          &parameters, on_reverted, &retention->reverted[number]);
}

/* The table keeps at most SIM_BUCKETS tablets. Half of those that it can ever have are used here. */
void sim_retention_rebucket(struct sim_retention *retention)
{
    struct sim_net *net = retention->net;
    const struct table *table = sim_check_find_table(retention->check, 0);
    bool partitioned = sim_setup_has_partitions(net);
    uint32_t buckets = 0, max = partitioned ? SIM_BUCKETS - 1 : SIM_BUCKETS;
    struct buf parameters = BUF_INIT;
    if (table == NULL || rebucket_action(table) != NULL)
        return;
    if (++retention->rebucketings + 1 >= SIM_TABLETS_MAX / 2 / SIM_BUCKETS)
        net->rebucket_at_us = UINT64_MAX;
    for (uint32_t i = 0; i < table->partitions.count; i++)
        if (table->partitions.list[i].dropped == 0 &&
            strcmp(table->partitions.list[i].name, "p1") != 0)
            buckets = table->partitions.list[i].bucket_count;
    buf_printf(&parameters, "wait_ms=0&buckets=%u%s", buckets % max + 1,
               partitioned ? "&partition=p0" : "");
    sim_setup_table_query(net, retention->coordinators, QUERY_CLUSTERING, 0, &parameters,
                          ignore_response, NULL);
}

static void change_ttl(struct sim_retention *retention)
{
    struct buf text = BUF_INIT;
    unsigned number = sim_net_pick_table(retention->net);
    buf_printf(&text,
               "ALTER TABLE t%u SET ('row_ttl.column' = 'seen', 'row_ttl.time_zone' = 'UTC', "
               "'row_ttl.seconds' = '%lu')",
               number, sim_world_below(&retention->net->world, TTL_S_MAX + 1));
    sim_setup_statement(retention->net, retention->coordinators, &text, ignore_response, NULL);
}

static void on_timer(void *data)
{
    struct sim_retention *retention = data;
    struct sim_world *world = &retention->net->world;
    if (retention->net->settling)
        return;
    unsigned number = (unsigned)sim_world_below(world, SIM_TABLES);
    uint64_t choice = sim_world_below(world, sim_net_restores(retention->net) ? 16 : 12);
    if (choice >= 12)
        request_restore(retention, number);
    else if (choice < 5)
        start_keep(retention, number, choice == 0);
    else if (choice >= 10)
        request_job(retention, number, QUERY_CLUSTERING);
    else
        request_job(retention, number, choice == 5 ? QUERY_COMPACT : QUERY_CLEAN);
    for (int i = 0; sim_net_reverts(retention->net) && i < 4; i++)
        request_revert(retention, sim_net_pick_table(retention->net));
    if (sim_world_chance(world, 300))
        change_index(retention, number);
    if (sim_world_chance(world, 200))
        change_ttl(retention);
    if (sim_net_rebuckets(retention->net) && sim_world_chance(world, 600))
        sim_retention_rebucket(retention);
    sim_world_after(world, sim_world_between(world, 1000, REQUEST_US_MAX), on_timer, retention,
                    NULL);
}

void sim_retention_start(struct sim_retention *retention, struct sim_net *net,
                         struct sim_coordinator **coordinators, struct sim_check *check)
{
    *retention = (struct sim_retention){.net = net, .coordinators = coordinators, .check = check};
    net->rebucket_at_us = net->world.now_us + SIM_REBUCKET_PAUSE_US;
    sim_world_after(&net->world, REQUEST_US_MAX, on_timer, retention, NULL);
}
