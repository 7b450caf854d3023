/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the content digests of replicas. */
#include "coordinator/leader/replica/compare_daemon.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/proto/message.h"
#include "coordinator/machine/state/table_schemas.h"

/* The progress of one replica. */
struct replica_read {
    struct comparison *comparison;
    struct buf position;
    uint64_t rows, digest;
    bool done;
};

struct comparison {
    struct comparison *next;
    unsigned in_flight;     /* reads; it is not freed while there are any, except by a reset */
    struct command command; /* names the tablet and the slots from the start */
    uint32_t generation;
    uint32_t schema_id;
    version_t version, clustered;
    int err; /* of the last requests */
    unsigned errors;
    uint64_t not_before_ms;
    struct replica_read reads[REPLICAS_MAX];
};

struct compare_daemon {
    struct daemon base;
    uint64_t scanned_ms; /* wall time up to which due tablets have been queued */
    struct buf due;      /* tablet ids */
    struct comparison *running;
};

static void free_comparison(struct comparison *c)
{
    for (unsigned i = 0; i < REPLICAS_MAX; i++)
        buf_close(&c->reads[i].position);
    free(c);
}

/* ---- one tablet ---- */

static void on_read(struct daemon *daemon, const void *arg, int err, const char *error,
                    const void *record)
{
    struct replica_read *read = *(struct replica_read *const *)arg;
    const struct msg_read_tablet_reply *reply = record;

    (void)daemon, (void)error;
    if (err != 0) {
        read->comparison->err = err;
    } else {
        read->rows += reply->rows;
        read->digest += reply->digest;
        read->done = reply->done;
        buf_clear(&read->position);
        buf_append(&read->position, reply->position.data, reply->position.len);
        TG_CHECK_MEMORY(read->position.err == 0);
    }
    read->comparison->in_flight--;
}

/* Returns false if every replica has been read to the end. */
static bool read_blocks(struct compare_daemon *d, struct comparison *c, const struct tablet *tablet)
{
    const struct schema *schema = table_schema_at(tablet->table, c->version);
    uint32_t columns[COLUMNS_MAX] = {0};
    struct msg_read_tablet message = {
        .activity = activity_current(),
        .tablet = tablet->id,
        .version = c->version,
        .clustered = c->clustered,
        .loss_generation = tablet->loss_generation,
        .required_version = tablet_required_version(tablet, c->version),
        .schema = *schema,
        .column_count = schema->column_count,
        .columns = columns,
        .digest = true,
        .takes_packed = state_has(daemon_state(&d->base), FEATURE_SAFE_DEFAULTS)};

    for (uint32_t i = 0; i < schema->column_count; i++)
        columns[i] = schema_stored_id(schema, i);
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        if ((c->command.compared.compared >> i & 1) == 0 || c->reads[i].done)
            continue;
        const struct participant_info *participant =
            participants_find(&daemon_state(&d->base)->participants, tablet->replicas[i].node);
        TG_CHECK(participant != NULL);
        struct replica_read *read = &c->reads[i];
        message.position = read->position;
        c->in_flight++;
        daemon_send(&d->base, participant, MSG_READ_TABLET, &message, COMPARE_RPC_MS, on_read,
                    DAEMON_ARG(read));
    }
    return c->in_flight > 0;
}

static uint8_t largest_equal_group(const struct replica_read *reads)
{
    unsigned largest = 0;

    for (unsigned i = 0; i < REPLICAS_MAX; i++) {
        unsigned group = 0;

        for (unsigned j = 0; j < REPLICAS_MAX; j++)
            if (reads[j].done && reads[j].rows == reads[i].rows &&
                reads[j].digest == reads[i].digest)
                group |= 1u << j;
        if (__builtin_popcount(group) > __builtin_popcount(largest))
            largest = group;
    }
    return (uint8_t)largest;
}

static void conclude(struct compare_daemon *d, struct comparison *c, const struct tablet *tablet)
{
    struct command_compared *result = &c->command.compared;

    result->equal = largest_equal_group(c->reads);
    bool differ = result->equal != result->compared;
    d->base.context->counters.compared++;
    d->base.context->counters.mismatches += differ;
    for (unsigned i = 0; differ && i < tablet->replica_count; i++)
        if (c->reads[i].done)
            log_error("compare",
                      "replicas_differ tablet=%lu version=%lu node=%u rows=%lu digest=%016lx",
                      tablet->id, c->version, tablet->replicas[i].node, c->reads[i].rows,
                      c->reads[i].digest);
    /* If this fails, the tablet's next comparison proposes it again. */
    if (differ || tablet->disputed)
        daemon_propose(&d->base, &c->command, NULL, DAEMON_NO_ARG);
}

/* A comparison does not hold back clean; it starts again if its version expires. */
static void start_reading(struct comparison *c, const struct tablet *tablet)
{
    c->version = table_published(tablet->table);
    c->schema_id = table_schema_at(tablet->table, c->version)->id;
    c->clustered = tablet_partition(tablet)->clustering.mark;
    for (unsigned i = 0; i < REPLICAS_MAX; i++) {
        buf_close(&c->reads[i].position);
        c->reads[i] = (struct replica_read){.comparison = c};
    }
}

/* Returns false once the comparison has ended. */
static bool advance(struct compare_daemon *d, struct comparison *c)
{
    struct command_compared *result = &c->command.compared;
    const struct tablet *tablet = catalog_tablet(&daemon_state(&d->base)->catalog, result->tablet);
    uint64_t now = daemon_now_ms(&d->base);

    if (c->in_flight > 0 || now < c->not_before_ms)
        return true;
    if (tablet == NULL || tablet->generation != c->generation ||
        tablet_healthy(tablet) != result->compared || c->errors == COMPARE_ERRORS_MAX) {
        d->base.context->counters.comparisons_skipped++;
        return false;
    }
    if (table_schema_at(tablet->table, c->version)->id != c->schema_id)
        c->err = TG_EXPIRED;
    if (c->err != 0) {
        if (c->err == TG_EXPIRED)
            start_reading(c, tablet);
        c->err = 0;
        c->errors++;
        c->not_before_ms = now + COMPARE_RETRY_MS;
        return true;
    }
    if (read_blocks(d, c, tablet))
        return true;
    result->placement_epoch = tablet->table->placement_epoch;
    conclude(d, c, tablet);
    return false;
}

/* ---- scheduling ---- */

static void queue_due(struct compare_daemon *d)
{
    const uint64_t interval_ms = d->base.context->options.compare_interval_ms;
    uint64_t now = clock_wall_us(d->base.context->clock) / 1000;

    if (d->scanned_ms == 0 || now < d->scanned_ms)
        d->scanned_ms = now;
    if (now - d->scanned_ms < COMPARE_SCAN_MS && now - d->scanned_ms < interval_ms)
        return;
    for (const struct tablet *tablet = daemon_state(&d->base)->catalog.tablets; tablet != NULL;
         tablet = tablet->hh.next) {
        uint64_t offset = checksum64(&tablet->id, sizeof tablet->id) % interval_ms;

        if (tablet->disputed ||
            (d->scanned_ms + offset) / interval_ms != (now + offset) / interval_ms)
            buf_append(&d->due, &tablet->id, sizeof tablet->id);
    }
    TG_CHECK_MEMORY(d->due.err == 0);
    d->scanned_ms = now;
}

/* Takes a tablet from the queue. Returns false if it needs no comparison. */
static bool start_next(struct compare_daemon *d)
{
    struct comparison *c;
    tablet_id id;

    d->due.len -= sizeof id;
    memcpy(&id, d->due.data + d->due.len, sizeof id);
    const struct tablet *tablet = catalog_tablet(&daemon_state(&d->base)->catalog, id);
    LL_SEARCH_SCALAR(d->running, c, command.compared.tablet, id);
    if (c != NULL || tablet == NULL || tablet->table->purged ||
        (tablet->first_touched == 0 && !tablet->disputed) ||
        __builtin_popcount(tablet_healthy(tablet)) < 2)
        return false;
    c = tg_must_calloc(1, sizeof *c);
    c->command.type = COMMAND_REPLICAS_COMPARED;
    c->command.compared =
        (struct command_compared){.tablet = id, .compared = tablet_healthy(tablet)};
    c->generation = tablet->generation;
    start_reading(c, tablet);
    LL_PREPEND(d->running, c);
    return true;
}

static void run(struct daemon *daemon)
{
    struct compare_daemon *d = (struct compare_daemon *)daemon;
    uint32_t running = 0;

    if (daemon->context->options.compare_interval_ms == 0)
        return;
    for (struct comparison **at = &d->running, *c; (c = *at) != NULL;) {
        if (advance(d, c)) {
            running++;
            at = &c->next;
        } else {
            *at = c->next;
            free_comparison(c);
        }
    }
    if (d->due.len == 0)
        queue_due(d);
    /* About one replica per participant is read at a time. */
    while (d->due.len > 0 && running * REPLICATION_MAX < daemon_state(&d->base)->participants.count)
        running += start_next(d);
}

static void release(struct daemon *daemon)
{
    struct compare_daemon *d = (struct compare_daemon *)daemon;

    while (d->running != NULL) {
        struct comparison *c = d->running;

        d->running = c->next;
        free_comparison(c);
    }
    buf_close(&d->due);
}

const struct daemon_type compare_daemon = {.name = "compare",
                                           .quarantine_effect = "replicas are not compared",
                                           .size = sizeof(struct compare_daemon),
                                           .run = run,
                                           .release = release};
