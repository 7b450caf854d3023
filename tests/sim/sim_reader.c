/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and statements. */
#include "tests/sim/sim_reader.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/proto/message.h"
#include "tests/sim/sim_call.h"
#include "tests/sim/sim_check_rows.h"
#include "tests/sim/sim_content.h"
#include "tests/sim/sim_rpc.h"
#include "tests/sim/sim_setup.h"

enum {
    PAGES_MAX = 4,
    PAGE_ROWS_MAX = 64,
    READ_US_MAX = 500 * 1000,
    TIME_SPREAD_US = 3 * 1000 * 1000
};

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
    struct sim_readers *readers;
    struct read *read; /* NULL for a final read */
    struct sim_query query;
    struct read_point_tablet tablet;
    struct msg_read_tablet message;
    unsigned pages;    /* short pages to request before all remaining rows */
    unsigned slot;     /* of the replica being read */
    unsigned failures; /* since the last page */
    node_id previous;  /* the replica that returned it */
    struct buf rows;   /* struct sim_row */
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

/* ---- tablets ---- */

static void apply_row_mutants(struct sim_net *net, struct buf *rows)
{
    unsigned mutant = rows->len > 0 ? net->options->mutant : MUTANT_NONE;
    if (mutant == MUTANT_CORRUPT_READ && sim_world_chance(&net->world, 5))
        rows->data[offsetof(struct sim_row, id)] ^= 1;
    if (mutant == MUTANT_LOSES_MORE && net->result->lost_versions > 0 &&
        sim_world_chance(&net->world, 100))
        rows->len -= sizeof(struct sim_row);
}

static void tablet_read_end(struct tablet_read *part, int err)
{
    static const char *const names[READ_KINDS] = {"newest", "old", "as-of", "feed"};
    struct sim_readers *readers = part->readers;
    struct read *read = part->read;
    char who[64];
    snprintf(who, sizeof who, "%s read on participant %u",
             read == NULL ? "final" : names[read->kind], part->tablet.replicas[part->slot]);
    apply_row_mutants(readers->net, &part->rows);
    if (err == 0)
        sim_check_rows(readers->check, who, &part->query, &part->rows);
    else if (read != NULL)
        read->refused = true;
    else if (readers->strict)
        sim_net_fail(readers->net, "%s failed for tablet %lu: %s", who, part->query.tablet,
                     tg_err_name(err));
    msg_read_tablet_close(&part->message);
    buf_close(&part->rows);
    free(part);
    if (read == NULL)
        readers->in_flight--;
    else if (--read->left == 0)
        read_end(read);
}

/* Returns true after the last page. */
static bool take_page(struct tablet_read *part, struct slice header, struct slice payload)
{
    struct sim_net *net = part->readers->net;
    node_id node = part->tablet.replicas[part->slot];
    struct msg_read_tablet_reply reply;
    TG_CHECK(msg_read_tablet_reply_decode(header, &reply) == 0);
    if (reply.rows > 0 && !sim_content_decode(&part->message.schema, payload, &part->rows))
        sim_net_fail(net, "participant %u read wrong data from tablet %lu", node,
                     part->query.tablet);
    net->result->resumes += part->previous != 0 && part->previous != node;
    part->previous = node;
    part->failures = 0;
    part->pages -= part->pages > 0;
    buf_close(&part->message.position);
    part->message.position = reply.position;
    return reply.done;
}

static void tablet_read_send(struct tablet_read *part);

static void on_page(void *data, int err, struct slice header, struct slice payload)
{
    struct tablet_read *part = data;
    struct sim_world *world = &part->readers->net->world;
    unsigned count = part->tablet.replica_count;
    sim_world_trace(world, "read participant=%u tablet=%lu version=%lu required=%lu err=%d",
                    part->tablet.replicas[part->slot], part->query.tablet, part->query.version,
                    part->tablet.required_version, err);
    if (err == 0 ? take_page(part, header, payload) : ++part->failures == count) {
        tablet_read_end(part, err);
        return;
    }
    part->slot = err == 0 ? (unsigned)sim_world_below(world, count) : (part->slot + 1) % count;
    tablet_read_send(part);
}

static void tablet_read_send(struct tablet_read *part)
{
    struct sim_readers *readers = part->readers;
    struct sim_world *world = &readers->net->world;
    struct buf header = BUF_INIT;
    struct buf none = BUF_INIT;
    part->message.row_limit =
        part->pages == 0 ? 0
                         : sim_world_between(world, 1, PAGE_ROWS_MAX >> sim_world_below(world, 6));
    msg_read_tablet_encode(&part->message, &header);
    sim_rpc_call(readers->net, part->read == NULL ? SIM_CLIENT : part->read->from,
                 &readers->participants[part->tablet.replicas[part->slot] - 1], MSG_READ_TABLET,
                 &header, &none, part->read == NULL ? 10 * READ_US_MAX : READ_US_MAX, on_page,
                 part);
}

static void encode_key(int32_t key, struct buf *out)
{
    struct vector vector;
    const struct vector *column = &vector;
    vector_init(&vector, (struct column_type){.kind = TYPE_INT});
    TG_CHECK(vector_append_fixed(&vector, &key) == 0);
    row_key_encode(&column, 1, 0, out);
    vector_close(&vector);
}

static void make_request(struct tablet_read *part, const struct schema *schema)
{
    const struct sim_query *query = &part->query;
    struct msg_read_tablet *message = &part->message;
    *message =
        (struct msg_read_tablet){.tablet = query->tablet,
                                 .version = query->version,
                                 .required_version = part->tablet.required_version,
                                 .after = query->after,
                                 .mode = query->changes ? READ_TABLET_CHANGES : READ_TABLET_ROWS,
                                 .columns = calloc(SIM_COLUMNS, sizeof *message->columns),
                                 .include_deleted = query->include_deleted,
                                 .in_key_order = query->in_key_order};
    TG_CHECK(message->columns != NULL && schema_copy(schema, &message->schema) == 0);
    for (uint32_t i = 0; i < schema_stored_count(schema); i++)
        if ((i != SIM_FILLER || query->with_filler) &&
            (i != SIM_DELETE_SIGN || query->changes || query->include_deleted))
            message->columns[message->column_count++] = schema_stored_id(schema, i);
    if (query->from > 0)
        encode_key(query->from, &message->from);
    if (query->to < SIM_KEYS)
        encode_key(query->to, &message->to);
}

/* Completes the query with random options and runs it. Final reads cover all keys in one page. */
static void tablet_read_start(struct sim_readers *readers, struct read *read,
                              const struct schema *schema, const struct read_point_tablet *tablet,
                              struct sim_query query)
{
    struct sim_world *world = &readers->net->world;
    struct tablet_read *part = malloc(sizeof *part);
    TG_CHECK(part != NULL);
    query.tablet = tablet->tablet;
    query.in_key_order = !query.changes && sim_world_chance(world, 400);
    query.include_deleted = !query.changes && sim_world_chance(world, 250);
    query.with_filler = query.with_filler || sim_world_chance(world, 250);
    query.to = SIM_KEYS;
    if (read != NULL && !query.changes && sim_world_chance(world, 250)) {
        query.from = (int32_t)sim_world_below(world, SIM_KEYS);
        query.to = (int32_t)sim_world_between(world, (uint64_t)query.from + 1, SIM_KEYS);
    }
    *part =
        (struct tablet_read){.readers = readers, .read = read, .query = query, .tablet = *tablet};
    if (read != NULL)
        part->pages = (unsigned)sim_world_below(world, PAGES_MAX + 1);
    else
        readers->in_flight++;
    make_request(part, schema);
    tablet_read_send(part);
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
    struct sim_query query = {.table = read->point.table,
                              .version = read->point.version,
                              .changes = read->kind == READ_FOLLOW,
                              .after = read->point.after};
    for (uint32_t i = 0; i < read->point.tablet_count; i++)
        tablet_read_start(readers, read, &read->point.schema, &read->point.tablets[i], query);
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
        message->bound = (struct read_bound){.at = READ_VERSION, .value = read->requested};
        break;
    }
    case READ_AS_OF:
        read->requested = (uint64_t)SIM_CLOCK_EPOCH_S * 1000000 + world->now_us +
                          TIME_SPREAD_US / 8 - sim_world_below(world, TIME_SPREAD_US);
        message->bound = (struct read_bound){.at = READ_TIME, .value = read->requested};
        if (readers->net->options->mutant == MUTANT_AS_OF_NOW)
            message->bound.at = READ_LATEST;
        break;
    case READ_FOLLOW:
        if (consumer->busy)
            return false;
        consumer->busy = true;
        message->with_changes = true;
        message->after = (struct read_bound){
            .at = READ_VERSION, .value = (uint64_t)((int64_t)consumer->cursor + consumer->skew)};
        break;
    default:
        if (readers->net->options->mutant == MUTANT_READS_LAST_ACKED && consumer->table != 0 &&
            sim_world_chance(world, 300))
            message->bound = (struct read_bound){
                .at = READ_VERSION,
                .value = sim_check_last_acknowledged(readers->check, consumer->table)};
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

static void read_replicas(struct sim_readers *readers, const struct tablet *tablet,
                          version_t version, bool changes)
{
    const struct table *table = tablet->table;
    struct sim_query query = {.table = table->id,
                              .version = version,
                              .changes = changes,
                              .with_filler = version == table->visible};
    struct read_point_tablet replica = {.tablet = tablet->id,
                                        .required_version =
                                            tablet_required_version(tablet, version),
                                        .replica_count = 1};
    for (unsigned i = 0; i < tablet->replica_count; i++)
        if ((replica.replicas[0] = tablet->replicas[i].node) != 0)
            tablet_read_start(readers, NULL, &table->schema, &replica, query);
}

static void finish_tablet(struct sim_readers *readers, const struct table *table,
                          const struct tablet *tablet)
{
    read_replicas(readers, tablet, table->visible, true);
    for (version_t version = 0; readers->strict && version <= table->visible; version++)
        read_replicas(readers, tablet, version, false);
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
