/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and statements. */
#include "tests/sim/sim_reader.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/proto/message.h"
#include "tests/sim/sim_call.h"
#include "tests/sim/sim_rpc.h"
#include "tests/sim/sim_serve.h"
#include "tests/sim/sim_setup.h"

enum { READ_US_MAX = 500 * 1000, TIME_SPREAD_US = 3 * 1000 * 1000 };

enum read_kind { READ_NEWEST, READ_OLD, READ_AS_OF, READ_FOLLOW, READ_KINDS };

/* A change feed consumer for one table name. */
struct consumer {
    table_id table;
    version_t cursor;
    int skew; /* cursor error introduced by mutants */
    bool busy;
};

struct sim_readers {
    struct sim_net *net;
    struct sim_coordinator **coordinators;
    struct sim_participant *participants;
    struct sim_check *check;
    struct consumer consumers[SIM_TABLES];
    uint32_t in_flight;
    bool strict; /* final reads must succeed */
};

struct read {
    struct sim_readers *readers;
    enum read_kind kind;
    unsigned number; /* table number */
    struct sim_floors floors;
    uint64_t requested; /* version or time */
    int from;
    struct msg_read_point_reply point;
    uint32_t left; /* tablets */
    bool refused;
};

struct tablet_read {
    struct read *read;
    uint32_t bucket;
    unsigned attempt;
};

static void read_free(struct read *read)
{
    if (read->kind == READ_FOLLOW)
        read->readers->consumers[read->number].busy = false;
    read->readers->in_flight--;
    msg_read_point_reply_close(&read->point);
    free(read);
}

static void read_end(struct read *read)
{
    struct sim_readers *readers = read->readers;
    struct cluster_sim_result *result = readers->net->result;
    if (read->refused) {
        result->refused_reads++;
    } else {
        result->reads++;
        result->as_of += read->kind == READ_AS_OF;
        result->pulls += read->kind == READ_FOLLOW;
    }
    if (read->kind == READ_FOLLOW && !read->refused) {
        struct consumer *consumer = &readers->consumers[read->number];
        unsigned mutant = readers->net->options->mutant;
        if (mutant == MUTANT_PULL_SKIPS && sim_world_chance(&readers->net->world, 200))
            consumer->skew = 1;
        if (mutant == MUTANT_PULL_REPEATS && read->point.version > 0 &&
            sim_world_chance(&readers->net->world, 200))
            consumer->skew = -1;
        if (read->point.after != consumer->cursor)
            sim_net_fail(
                readers->net, "the consumer of t%u was at version %lu but got changes after %lu",
                read->number, (unsigned long)consumer->cursor, (unsigned long)read->point.after);
        consumer->cursor = read->point.version;
    }
    read_free(read);
}

static void tablet_read_send(struct tablet_read *part);

static void on_tablet(void *data, int err, struct slice header, struct slice payload)
{
    struct tablet_read *part = data;
    struct read *read = part->read;
    const struct read_point_tablet *tablet = &read->point.tablets[part->bucket];
    (void)header;
    if (err != 0 && ++part->attempt < tablet->replica_count) {
        tablet_read_send(part);
        return;
    }
    if (err == 0) {
        static const char *const names[READ_KINDS] = {"newest", "old", "as of", "changes"};
        struct version_rowset *rowsets = malloc(payload.len + 1);
        TG_CHECK(rowsets != NULL);
        if (payload.len > 0)
            memcpy(rowsets, payload.data, payload.len);
        sim_check_rowsets(read->readers->check, names[read->kind], read->point.table,
                          tablet->tablet, read->kind == READ_FOLLOW, read->point.after,
                          read->point.version, rowsets, (uint32_t)(payload.len / sizeof *rowsets));
        free(rowsets);
    } else {
        read->refused = true;
    }
    free(part);
    if (--read->left == 0)
        read_end(read);
}

static void tablet_read_send(struct tablet_read *part)
{
    struct read *read = part->read;
    struct sim_readers *readers = read->readers;
    const struct read_point_tablet *tablet = &read->point.tablets[part->bucket];
    struct sim_read_request request = {.tablet = tablet->tablet,
                                       .version = read->point.version,
                                       .need = tablet->required_version,
                                       .after = read->point.after,
                                       .changes = read->kind == READ_FOLLOW};
    struct buf header = BUF_INIT;
    struct buf none = BUF_INIT;
    buf_append(&header, &request, sizeof request);
    sim_rpc_call(readers->net, read->from,
                 &readers->participants[tablet->replicas[part->attempt] - 1], SIM_MSG_READ, &header,
                 &none, READ_US_MAX, on_tablet, part);
}

/* ---- read points ---- */

static void check_point(struct read *read)
{
    struct sim_readers *readers = read->readers;
    const struct msg_read_point_reply *point = &read->point;
    switch (read->kind) {
    case READ_NEWEST:
        sim_check_newest(readers->check, &read->floors, point->table, point->version);
        sim_check_seen(readers->check, point->table, point->version);
        break;
    case READ_OLD:
        if (point->version != read->requested)
            sim_net_fail(readers->net, "requested version %lu, got %lu",
                         (unsigned long)read->requested, (unsigned long)point->version);
        break;
    case READ_AS_OF:
        sim_check_as_of(readers->check, point->table, read->requested, point->version);
        break;
    case READ_FOLLOW:
        sim_check_versions(readers->check, point);
        break;
    case READ_KINDS:
        TG_UNREACHABLE();
    }
}

static void on_point(void *data, int err, struct slice header)
{
    struct read *read = data;
    struct sim_readers *readers = read->readers;
    if (err != 0) {
        read->refused = true;
        read_end(read);
        return;
    }
    TG_CHECK(msg_read_point_reply_decode(header, &read->point) == 0);
    if (read->kind == READ_FOLLOW && readers->consumers[read->number].table != read->point.table) {
        /* The table was recreated; the next read starts from version 0. */
        readers->consumers[read->number] =
            (struct consumer){.table = read->point.table, .busy = true};
        read_free(read);
        return;
    }
    check_point(read);
    read->left = read->point.tablet_count;
    for (uint32_t i = 0; i < read->point.tablet_count; i++) {
        struct tablet_read *part = calloc(1, sizeof *part);
        TG_CHECK(part != NULL);
        part->read = read;
        part->bucket = i;
        tablet_read_send(part);
    }
}

static bool fill_message(struct read *read, struct msg_read_point *message)
{
    struct sim_readers *readers = read->readers;
    struct sim_world *world = &readers->net->world;
    struct consumer *consumer = &readers->consumers[read->number];
    memset(message, 0, sizeof *message);
    snprintf(message->db, sizeof message->db, "db");
    snprintf(message->table, sizeof message->table, "t%u", read->number);
    switch (read->kind) {
    case READ_OLD: {
        version_t visible = sim_check_visible(readers->check, consumer->table);
        read->requested = visible == 0 ? 0 : sim_world_between(world, 0, visible);
        message->bound = (struct read_bound){READ_VERSION, read->requested};
        break;
    }
    case READ_AS_OF:
        read->requested = (uint64_t)SIM_CLOCK_EPOCH_S * 1000000 + world->now_us +
                          TIME_SPREAD_US / 8 - sim_world_below(world, TIME_SPREAD_US);
        message->bound = (struct read_bound){READ_TIME, read->requested};
        if (readers->net->options->mutant == MUTANT_AS_OF_NOW)
            message->bound.at = READ_LATEST;
        break;
    case READ_FOLLOW:
        if (consumer->busy)
            return false;
        consumer->busy = true;
        message->with_changes = true;
        message->after = (struct read_bound){
            READ_VERSION, (uint64_t)((int64_t)consumer->cursor + consumer->skew)};
        break;
    default:
        if (readers->net->options->mutant == MUTANT_READS_LAST_ACKED && consumer->table != 0 &&
            sim_world_chance(world, 300))
            message->bound = (struct read_bound){
                READ_VERSION, sim_check_last_acknowledged(readers->check, consumer->table)};
        message->local = readers->net->options->mutant == MUTANT_STALE_READ_POINT;
        break;
    }
    return true;
}

static void read_begin(struct sim_readers *readers, enum read_kind kind, unsigned number)
{
    struct sim_world *world = &readers->net->world;
    struct read *read = calloc(1, sizeof *read);
    struct msg_read_point message;
    struct buf header = BUF_INIT;
    TG_CHECK(read != NULL);
    read->readers = readers;
    read->kind = kind;
    read->number = number;
    read->from = sim_node((unsigned)sim_world_below(world, SIM_PARTICIPANTS));
    msg_read_point_reply_init(&read->point);
    if (!fill_message(read, &message)) {
        free(read);
        return;
    }
    readers->in_flight++;
    sim_check_floors(readers->check, &read->floors);
    msg_read_point_encode(&message, &header);
    sim_call_start(readers->net, readers->coordinators, read->from, MSG_READ_POINT, &header,
                   on_point, read);
}

void sim_readers_read(struct sim_readers *readers)
{
    struct sim_world *world = &readers->net->world;
    read_begin(readers, (enum read_kind)sim_world_below(world, READ_KINDS),
               (unsigned)sim_world_below(world, SIM_TABLES));
}

/* ---- statements ---- */

struct statement {
    struct sim_readers *readers;
    bool create; /* follows a DROP */
};

static void on_statement(void *data, int err, struct slice header);

static void create_again(struct statement *statement)
{
    struct sim_readers *readers = statement->readers;
    struct buf text = BUF_INIT;
    statement->create = false;
    sim_setup_create_text(readers->net, SIM_TABLES - 1, &text);
    sim_setup_statement(readers->net, readers->coordinators, &text, on_statement, statement);
}

static void on_statement(void *data, int err, struct slice header)
{
    struct statement *statement = data;
    (void)header;
    sim_world_trace(&statement->readers->net->world, "statement ended err=%d", err);
    if (statement->create) {
        create_again(statement);
        return;
    }
    statement->readers->in_flight--;
    free(statement);
}

void sim_readers_statement(struct sim_readers *readers)
{
    struct sim_world *world = &readers->net->world;
    struct statement *statement = calloc(1, sizeof *statement);
    struct buf text = BUF_INIT;
    TG_CHECK(statement != NULL);
    statement->readers = readers;
    statement->create = sim_world_chance(world, 400);
    if (statement->create)
        buf_printf(&text, "DROP TABLE IF EXISTS t%d", SIM_TABLES - 1);
    else
        buf_printf(&text, "TRUNCATE TABLE t%u", (unsigned)sim_world_below(world, SIM_TABLES));
    readers->in_flight++;
    readers->net->result->statements++;
    sim_setup_statement(readers->net, readers->coordinators, &text, on_statement, statement);
}

/* ---- final reads ---- */

struct final_read {
    struct sim_readers *readers;
    table_id table;
    tablet_id tablet;
    version_t version;
    node_id node;
};

static void on_final_read(void *data, int err, struct slice header, struct slice payload)
{
    struct final_read *last = data;
    struct sim_readers *readers = last->readers;
    char who[64];
    (void)header;
    snprintf(who, sizeof who, "final read on participant %u", last->node);
    if (err != 0 && readers->strict)
        sim_net_fail(readers->net, "%s failed for tablet %lu: %s", who, (unsigned long)last->tablet,
                     tg_err_name(err));
    struct version_rowset *rowsets = malloc(payload.len + 1);
    TG_CHECK(rowsets != NULL);
    if (payload.len > 0)
        memcpy(rowsets, payload.data, payload.len);
    if (err == 0)
        sim_check_rowsets(readers->check, who, last->table, last->tablet, true, 0, last->version,
                          rowsets, (uint32_t)(payload.len / sizeof *rowsets));
    free(rowsets);
    readers->in_flight--;
    free(last);
}

static void finish_tablet(struct sim_readers *readers, const struct table *table,
                          const struct tablet *tablet)
{
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        if (tablet->replicas[i].node == 0)
            continue;
        struct final_read *last = malloc(sizeof *last);
        struct sim_read_request request = {.tablet = tablet->id,
                                           .version = table->visible,
                                           .need = tablet_required_version(tablet, table->visible),
                                           .changes = true};
        struct buf header = BUF_INIT;
        struct buf none = BUF_INIT;
        TG_CHECK(last != NULL);
        *last = (struct final_read){readers, table->id, tablet->id, table->visible,
                                    tablet->replicas[i].node};
        buf_append(&header, &request, sizeof request);
        readers->in_flight++;
        sim_rpc_call(readers->net, SIM_CLIENT, &readers->participants[last->node - 1], SIM_MSG_READ,
                     &header, &none, 10 * READ_US_MAX, on_final_read, last);
    }
}

void sim_readers_finish(struct sim_readers *readers, bool strict)
{
    readers->strict = strict;
    const struct state *state =
        sim_coordinator_state(sim_coordinator_newest(readers->coordinators));
    for (const struct table *table = state->catalog.tables; table != NULL; table = table->hh.next)
        for (uint32_t bucket = 0; bucket < table->bucket_count; bucket++)
            finish_tablet(readers, table, table->tablets[bucket]);
    for (unsigned number = 0; strict && number < SIM_TABLES; number++) {
        read_begin(readers, READ_FOLLOW, number);
        read_begin(readers, READ_NEWEST, number);
    }
}

uint32_t sim_readers_in_flight(const struct sim_readers *readers)
{
    return readers->in_flight;
}

struct sim_readers *sim_readers_open(struct sim_net *net, struct sim_coordinator **coordinators,
                                     struct sim_participant *participants, struct sim_check *check)
{
    struct sim_readers *readers = calloc(1, sizeof *readers);
    TG_CHECK(readers != NULL);
    readers->net = net;
    readers->coordinators = coordinators;
    readers->participants = participants;
    readers->check = check;
    return readers;
}

void sim_readers_close(struct sim_readers *readers)
{
    free(readers);
}
