/* SPDX-License-Identifier: Apache-2.0 */
/* Repeats a write whose commit met a conflict. After two, an UPDATE or DELETE reserves its partitions for each
 * attempt (rule 31). That only makes success likely, so any failure of a reservation is ignored. */
#include "participant/sql/sql_write.h"

#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/thread_pool.h"
#include "participant/sql/sql_change.h"
#include "participant/sql/sql_insert.h"
#include "participant/sql/sql_txn.h"

enum {
    ATTEMPTS_MAX = 8,
    ATTEMPTS_UNRESERVED = 2,
    FIRST_BACKOFF_US = 10000,
    RESERVATION_MS_MIN = 2000
};

static uint64_t now_ms(const struct sql_work *work)
{
    return clock_monotonic_ms(work->node->loads->clock);
}

static int ask(const struct sql_work *work, const struct msg_reserve *message, bool *granted)
{
    struct msg_reserve_reply reply = {0};
    struct buf header = BUF_INIT;

    msg_reserve_encode(message, &header);
    const int err =
        sql_work_ask_leader(work, MSG_RESERVE, &header, msg_reserve_reply_record, &reply, NULL);
    *granted = reply.granted;
    return err;
}

static void release(const struct sql_work *work, uint64_t id)
{
    bool granted;

    (void)ask(work, &(struct msg_reserve){.id = id, .release = true}, &granted);
}

/* Waits for its turn. Returns the id of the reservation, or 0 if there is none. */
static uint64_t reserve(struct sql_work *work, struct msg_reserve *message, const char *label,
                        uint64_t duration_ms)
{
    bool granted = false;
    int err = 0;

    message->id = random_u64(random_system()) | 1;
    message->node = atomic_load(&work->node->loads->identity->node);
    message->duration_ms = (uint32_t)MIN(duration_ms, RESERVATION_MS_MAX);
    snprintf(message->user, sizeof message->user, "%s", work->ctx.session->user);
    snprintf(message->label, sizeof message->label, "%s", label);
    atomic_store(&work->state, "waiting to reserve");
    thread_pool_set_blocked(work->pool, true);
    while (err == 0 && !granted && sql_check(&work->ctx, 0))
        err = ask(work, message, &granted);
    thread_pool_set_blocked(work->pool, false);
    atomic_store(&work->state, granted ? "holding commits" : NULL);
    return err == 0 ? message->id : 0;
}

static void give_up(struct sql_work *work, unsigned attempts, bool is_too_slow)
{
    const struct tg_errmsg last = work->ctx.msg;

    if (is_too_slow)
        tg_fail(&work->ctx.msg, TG_CONFLICT,
                "the statement needs longer than the %d s for which it may hold back other "
                "commits; change fewer partitions at a time, or pause their loads (%.300s)",
                RESERVATION_MS_MAX / 1000, last.text);
    else
        tg_fail(&work->ctx.msg, TG_CONFLICT,
                "the table changed during each of %u attempts; retry, or pause its loads (%.300s)",
                attempts, last.text);
}

void sql_write(struct sql_work *work, struct sql_statement *statement, const char *default_label,
               struct msg_sql_reply *reply)
{
    const char *label = statement->label[0] != 0 ? statement->label : default_label;
    uint64_t reservation = 0, duration_ms = RESERVATION_MS_MIN / 2, fastest_ms = UINT64_MAX;

    if (work->txn != NULL && statement->label[0] != 0 && !sql_txn_set_label(work, label))
        return;
    for (unsigned n = 1;; n++) {
        const uint64_t started_ms = now_ms(work);
        struct msg_reserve needed = {0};

        if (statement->kind == SQL_INSERT)
            sql_insert(work, statement, label, reply);
        else
            sql_change(work, statement, label, reply, &needed);
        const uint64_t took_ms = now_ms(work) - started_ms;
        /* One attempt may have been slow only because its commit waited for another statement. */
        fastest_ms = MIN(fastest_ms, took_ms);
        const bool is_too_slow = (reservation != 0 && took_ms > RESERVATION_MS_MAX) ||
                                 (n > ATTEMPTS_UNRESERVED && fastest_ms > RESERVATION_MS_MAX);

        if (reservation != 0 && reply->txn == 0) /* otherwise its commit has ended it */
            release(work, reservation);
        atomic_store(&work->state, NULL);
        /* In a transaction, a conflict concerns the earlier statements too. */
        const bool may_repeat = work->ctx.err == TG_CONFLICT && work->txn == NULL;
        if (!may_repeat || n == ATTEMPTS_MAX || is_too_slow) {
            if (may_repeat)
                give_up(work, n, is_too_slow);
            msg_reserve_close(&needed);
            return;
        }
        work->ctx.err = 0;
        reservation = 0;
        if (n >= ATTEMPTS_UNRESERVED && needed.table != 0 && fastest_ms <= RESERVATION_MS_MAX) {
            duration_ms = MAX(2 * duration_ms, 4 * took_ms);
            reservation = reserve(work, &needed, label, duration_ms);
        }
        msg_reserve_close(&needed);
        if (reservation == 0) /* random, so that concurrent statements stop meeting */
            usleep((useconds_t)(random_u64(random_system()) % ((uint64_t)FIRST_BACKOFF_US << n)));
    }
}
