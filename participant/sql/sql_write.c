/* SPDX-License-Identifier: Apache-2.0 */
/* Repeats a write whose commit met a conflict. After two, each attempt reserves what the previous
 * one has read (rule 31: a reservation only delays). */
#include "participant/sql/sql_write.h"

#include <sys/param.h>
#include <unistd.h>

#include "common/proto/msg_reserve.h"
#include "participant/sql/sql_change.h"
#include "participant/sql/sql_insert.h"
#include "participant/sql/sql_reads.h"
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
                "the statement conflicted with other writers in each of %u attempts; retry when "
                "they have finished (%.300s)",
                attempts, last.text);
}

void sql_write(struct sql_work *work, struct sql_statement *statement, const char *default_label,
               struct msg_sql_reply *reply)
{
    const char *label = statement->label[0] != 0 ? statement->label : default_label;
    uint64_t reservation = 0, duration_ms = RESERVATION_MS_MIN / 2, fastest_ms = UINT64_MAX;

    if (work->txn != NULL && !sql_txn_begin_write(work, statement))
        return;
    work->ctx.env.made_second_pass = &work->ctx.made_second_pass;
    for (unsigned n = 1;; n++) {
        const uint64_t started_ms = now_ms(work);

        if (statement->kind == SQL_INSERT)
            sql_insert(work, statement, label, reply);
        else
            sql_change(work, statement, label, reply);
        const uint64_t took_ms = now_ms(work) - started_ms;
        /* One attempt may have been slow only because its commit waited for another statement. */
        fastest_ms = MIN(fastest_ms, took_ms);
        const bool is_too_slow = (reservation != 0 && took_ms > RESERVATION_MS_MAX) ||
                                 (n > ATTEMPTS_UNRESERVED && fastest_ms > RESERVATION_MS_MAX);

        if (reservation != 0 && reply->txn == 0) /* otherwise its commit has ended it */
            sql_reads_release(work, reservation);
        atomic_store(&work->state, NULL);
        /* In a transaction or under a lock, a conflict concerns the earlier statements too. */
        const bool may_repeat = work->ctx.err == TG_CONFLICT && work->txn == NULL &&
                                !sql_reads_has_earlier(work) && work->reads.reservation == 0;
        if (!may_repeat || n == ATTEMPTS_MAX || is_too_slow) {
            if (may_repeat)
                give_up(work, n, is_too_slow);
            return;
        }
        work->ctx.err = 0;
        reservation = 0;
        if (n >= ATTEMPTS_UNRESERVED && read_set_needs_check(&work->reads) &&
            fastest_ms <= RESERVATION_MS_MAX) {
            duration_ms = MAX(2 * duration_ms, 4 * took_ms);
            reservation = sql_reads_reserve(work, &work->reads, label, duration_ms);
        }
        sql_reads_reset(work);
        if (reservation == 0) /* random, so that concurrent statements stop meeting */
            usleep((useconds_t)(random_u64(random_system()) % ((uint64_t)FIRST_BACKOFF_US << n)));
    }
}
