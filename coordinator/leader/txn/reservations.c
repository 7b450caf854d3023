/* SPDX-License-Identifier: Apache-2.0 */
/* Only the first of a table's entries in the list is ACTIVE or RESTING, and it is never QUEUED. */
#include "coordinator/leader/txn/reservations.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/fair_share.h"
#include "common/base/log.h"
#include "common/base/search.h"

struct reservation {
    struct msg_reserve request;
    enum { QUEUED, ACTIVE, RESTING } phase;
    uint64_t granted_ms;
    uint64_t until_ms; /* the end of the phase */
    bool has_held;
    struct reservation *prev, *next;
};

static struct reservation *find(const struct reservations *all, uint64_t id)
{
    struct reservation *r;

    DL_SEARCH_SCALAR(all->list, r, request.id, id);
    return r;
}

static struct reservation *first_of(const struct reservations *all, table_id table)
{
    struct reservation *r;

    DL_SEARCH_SCALAR(all->list, r, request.table, table);
    return r;
}

/* ---- Taking turns ---- */

static void grant_next(struct reservations *all, table_id table, uint64_t now_ms)
{
    struct reservation *r = first_of(all, table);

    if (r == NULL || r->phase != QUEUED)
        return;
    r->phase = ACTIVE;
    r->granted_ms = now_ms;
    r->until_ms = now_ms + r->request.duration_ms;
    all->granted++;
}

static void discard(struct reservations *all, struct reservation *r)
{
    DL_DELETE(all->list, r);
    msg_reserve_close(&r->request);
    free(r);
}

static void end_phase(struct reservations *all, struct reservation *r, const char *reason,
                      uint64_t now_ms)
{
    const table_id table = r->request.table;

    all->ended += r->phase == ACTIVE;
    if (r->phase != ACTIVE || !r->has_held) {
        discard(all, r);
        grant_next(all, table, now_ms);
        return;
    }
    log_info("reservation",
             "held_commits table_id=%" PRIu64 " user=%s label=%s ms=%" PRIu64 " end=%s", table,
             log_quote(r->request.user), r->request.label, now_ms - r->granted_ms, reason);
    r->phase = RESTING;
    r->until_ms = now_ms + (now_ms - r->granted_ms);
}

int reservations_request(struct reservations *all, const struct msg_reserve *message,
                         uint64_t now_ms)
{
    struct reservation *r = find(all, message->id);

    if (r == NULL) {
        uint64_t total = 0, own = 0;

        for (r = all->list; r != NULL; r = r->next, total++)
            own += strcmp(r->request.user, message->user) == 0;
        if (fair_share_available(RESERVATIONS_MAX, total, own) == 0)
            return TG_LIMIT;
        r = tg_must_calloc(1, sizeof *r);
        record_copy(msg_reserve_record, message, &r->request);
        DL_APPEND(all->list, r);
    }
    if (r->phase == QUEUED)
        r->until_ms = now_ms + RESERVATION_QUEUED_MS;
    grant_next(all, message->table, now_ms);
    return 0;
}

bool reservations_is_queued(const struct reservations *all, uint64_t id)
{
    const struct reservation *r = find(all, id);

    return r != NULL && r->phase == QUEUED;
}

void reservations_release(struct reservations *all, uint64_t id, uint64_t now_ms)
{
    struct reservation *r = find(all, id);

    if (r != NULL && r->phase != RESTING)
        end_phase(all, r, "released", now_ms);
}

static bool is_crowded(const struct state *state, const struct reservation *r, uint32_t held)
{
    const struct table *table = catalog_table_by_id(&state->catalog, r->request.table);
    const struct database *db =
        table != NULL ? catalog_database_by_id(&state->catalog, table->db) : NULL;
    const uint32_t limit = state->limits.running_txns_per_db_max;

    return held >= RESERVATION_HELD_MAX || (db != NULL && db->running_txns > limit - limit / 4);
}

void reservations_expire(struct reservations *all, const struct state *state,
                         const struct health *health, uint32_t held, uint64_t now_ms)
{
    for (struct reservation *r = all->list, *next; r != NULL; r = next) {
        next = r->next;
        if (now_ms >= r->until_ms)
            end_phase(all, r, "expired", now_ms);
        else if (r->phase == ACTIVE && !health_is_online(health, r->request.node, now_ms))
            end_phase(all, r, "participant_lost", now_ms);
        else if (r->phase == ACTIVE && r->has_held && is_crowded(state, r, held))
            end_phase(all, r, "too_many_loads", now_ms);
    }
}

void reservations_clear(struct reservations *all)
{
    while (all->list != NULL)
        discard(all, all->list);
}

/* ---- Commits ---- */

static bool covers(const struct reservation *r, const struct state *state, tablet_id id)
{
    const struct tablet *tablet = catalog_tablet(&state->catalog, id);

    return r->request.partition_count == 0 ||
           (tablet != NULL &&
            bsearch(&tablet->partition, r->request.partitions, r->request.partition_count,
                    sizeof(partition_id), compare_u64) != NULL);
}

static struct reservation *active_of(const struct reservations *all, table_id table)
{
    struct reservation *r = first_of(all, table);

    return r != NULL && r->phase == ACTIVE ? r : NULL;
}

/* `report` is NULL if the load is done. */
static bool conflicts_with(const struct reservation *r, const struct state *state,
                           const struct txn_load *load, const struct msg_load_done *report)
{
    bool conflicts = load->commit_options.overwrite;

    for (uint32_t i = 0; !conflicts && i < load->tablet_count; i++)
        conflicts = covers(r, state, load->tablets[i].tablet);
    for (uint32_t i = 0; !conflicts && report != NULL && i < report->tablet_count; i++)
        conflicts = covers(r, state, report->tablets[i].tablet);
    return conflicts;
}

static uint64_t hold(struct reservation *r, uint64_t timeout_at_ms, uint64_t now_ms)
{
    if (timeout_at_ms <= now_ms + RESERVATION_MARGIN_MS || r->until_ms <= now_ms)
        return 0;
    r->has_held = true;
    return MIN(r->until_ms, timeout_at_ms - RESERVATION_MARGIN_MS);
}

/* It has no transaction yet. It began no earlier than shortly before the reservation. */
static uint64_t admit_leased(struct reservations *all, const struct state *state,
                             const struct command_load *command, uint64_t now_ms)
{
    const struct msg_load_done *report = &command->done.message;
    const struct load_lease *lease = load_leases_find_open(&state->load_leases, report->txn);
    struct reservation *r = lease != NULL ? active_of(all, lease->table) : NULL;

    if (r == NULL || !conflicts_with(r, state, &(struct txn_load){0}, report))
        return 0;
    return hold(r, r->granted_ms + command->begin.timeout_ms, now_ms);
}

static uint64_t time_left(const struct reservations *all, const struct txn *txn,
                          uint64_t elapsed_ms)
{
    const uint64_t end_ms = txn->state == TXN_PRECOMMITTED
                                ? txn->precommit_elapsed_ms + all->precommit_timeout_ms
                                : txn->begin_elapsed_ms + txn->timeout_ms;

    return end_ms > elapsed_ms ? end_ms - elapsed_ms : 0;
}

uint64_t reservations_admit(struct reservations *all, const struct state *state,
                            const struct command *command, uint64_t elapsed_ms, uint64_t now_ms)
{
    const struct msg_load_done *report =
        command->type == COMMAND_LOAD_DONE ? &command->load_done.message : NULL;

    if (command->type == COMMAND_LOAD)
        return admit_leased(all, state, &command->load, now_ms);
    TG_CHECK(report != NULL || command->type == COMMAND_TXN_COMMIT);
    const struct txn *txn =
        txn_table_find(&state->txns, report != NULL ? report->txn : command->finish.txn);
    if (txn == NULL || (txn->state != TXN_PREPARE && txn->state != TXN_PRECOMMITTED))
        return 0;
    for (uint32_t i = 0; i < txn->load_count; i++) {
        struct reservation *r = active_of(all, txn->loads[i].table);

        if (r == NULL)
            continue;
        /* Whatever is proposed from now on follows this commit in the log. */
        if (report != NULL && strcmp(txn->label, r->request.label) == 0)
            end_phase(all, r, "committed", now_ms);
        else if (conflicts_with(r, state, &txn->loads[i], report))
            return hold(r, now_ms + time_left(all, txn, elapsed_ms), now_ms);
    }
    return 0;
}
