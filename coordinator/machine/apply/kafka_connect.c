/* SPDX-License-Identifier: Apache-2.0 */
/* A task precommits several loads, and later commits them in order. So a precommit may continue another
 * precommit, but a commit must continue the committed offsets: the other one may be from a killed task. */
#include "coordinator/machine/apply/kafka_connect.h"

#include <inttypes.h>
#include <sys/param.h>

#define REMEDY                                                                                \
    "restart the connector's task, which then sends them again. If the topic has gaps, from " \
    "tombstones, compaction, transactional producers or a filter, set max.retries=0 and "     \
    "sink.properties." ALLOW_OFFSET_GAPS "=true, or the table property " ALLOW_OFFSET_GAPS

static struct table *table_of(const struct state *state, const struct txn *txn)
{
    return catalog_table_by_id(&state->catalog, txn->loads[0].table);
}

static struct kafka_offsets *offsets_of(const struct state *state, struct table *table)
{
    return state_has(state, FEATURE_SAFE_DEFAULTS) ? &table->kafka_offsets
                                                   : &table->held_kafka_offsets;
}

static bool is_single_load(const struct txn *txn)
{
    return !txn->explicit_begin && txn->load_count == 1;
}

static bool span_of(const struct txn *txn, struct kafka_span *span)
{
    return is_single_load(txn) &&
           kafka_span_of(txn->label, txn->loads[0].rows + txn->loads[0].dropped_rows, span);
}

/* That includes a load that was precommitted before FEATURE_SAFE_DEFAULTS. */
static bool allows_gaps(const struct state *state, const struct txn *txn)
{
    return !txn->loads[0].checks_offsets || table_of(state, txn)->allows_offset_gaps;
}

/* Whether `other` is a precommit of the same table and Kafka partition as `txn`. If so, sets *its. */
static bool is_precommit_beside(const struct txn *other, const struct txn *txn,
                                const struct kafka_span *span, struct kafka_span *its)
{
    return other->state == TXN_PRECOMMITTED && is_single_load(other) &&
           other->loads[0].table == txn->loads[0].table && span_of(other, its) &&
           its->prefix_hash == span->prefix_hash;
}

/* The span must start exactly behind the precommit. One that starts within it has rows twice, or only seems
 * to continue the precommit of a killed task. Its task's restart is not affected. */
static bool continues_precommit(const struct state *state, const struct txn *txn,
                                const struct kafka_span *span)
{
    struct kafka_span its;

    for (const struct txn *other = state->txns.open.first; other != NULL; other = other->next)
        if (is_precommit_beside(other, txn, span, &its) && its.last + 1 == span->first)
            return true;
    return false;
}

/* The messages must not have "is already" or "not found", which connectors take for success. */
static int check_span(const struct state *state, const struct txn *txn,
                      const struct kafka_span *span, bool commits, struct tg_errmsg *msg)
{
    const struct kafka_offsets *offsets = offsets_of(state, table_of(state, txn));
    uint64_t missing = 0;
    const enum kafka_verdict verdict = kafka_offsets_judge(offsets, span, &missing);

    if (verdict == KAFKA_CONTINUES || (!commits && continues_precommit(state, txn, span)))
        return 0;
    /* That failure is of a later load, and the positions were forgotten in between. */
    if (verdict == KAFKA_FOLLOWS_FAILURE && txn->state == TXN_PRECOMMITTED)
        return 0;
    if (verdict == KAFKA_FOLLOWS_FAILURE)
        return tg_fail(
            msg, TG_INVALID,
            "the load may skip Kafka offsets, because the first load of its task failed; " REMEDY);
    /* An operator would resume at an offset that the message names. */
    if (!kafka_offsets_is_exact(offsets, span))
        return tg_fail(msg, TG_INVALID,
                       "the load skips Kafka offsets: an earlier load failed, and its first offset "
                       "is unknown; " REMEDY);
    return tg_fail(msg, TG_INVALID,
                   "the load skips Kafka offsets: its rows reach back from offset %" PRIu64
                   " to %" PRIu64 ", but offset %" PRIu64 " is not committed; " REMEDY,
                   span->last, span->first, missing);
}

int kafka_connect_check(const struct state *state, const struct txn *txn, bool commits,
                        struct tg_errmsg *msg)
{
    struct kafka_span span;

    if (!span_of(txn, &span) || allows_gaps(state, txn))
        return 0;
    return check_span(state, txn, &span, commits, msg);
}

/* A task that missed the response to a precommit never commits that load, and so cannot commit the next one.
 * It does not fail for that. It reads the records again, but keeps trying the refused commit first. */
bool kafka_connect_is_superseded(const struct state *state, const struct txn *txn)
{
    struct kafka_span span, its;
    uint64_t missing = 0;

    if (txn->state != TXN_PRECOMMITTED || !span_of(txn, &span) || allows_gaps(state, txn) ||
        kafka_offsets_judge(offsets_of(state, table_of(state, txn)), &span, &missing) !=
            KAFKA_SKIPS)
        return false;
    for (const struct txn *later = txn->next; later != NULL; later = later->next)
        if (is_precommit_beside(later, txn, &span, &its) && its.first <= missing)
            missing = MAX(missing, its.last + 1);
    return missing > span.last;
}

bool kafka_connect_would_refuse(const struct state *state, const struct msg_load_done *report)
{
    const struct txn *txn = txn_table_find(&state->txns, report->txn);
    struct kafka_span span;
    struct tg_errmsg unused;

    if (state_has(state, FEATURE_SAFE_DEFAULTS) || !report->checks_offsets || txn == NULL ||
        txn->state != TXN_PREPARE || !is_single_load(txn) ||
        !kafka_span_of(txn->label, report->rows + report->dropped_rows, &span))
        return false;
    return check_span(state, txn, &span, !txn->two_phase, &unused) != 0;
}

/* Marks the earlier precommits that end within the span of `txn`, which has just committed. One that ends
 * before it may hold the only copy of its rows: it can be in a gap, or from another topic of the same name. */
static void mark_covered(struct state *state, const struct txn *txn, const struct kafka_span *span)
{
    struct kafka_span its;

    for (struct txn *other = state->txns.open.first; other != NULL; other = other->next)
        if (other->id < txn->id && is_precommit_beside(other, txn, span, &its) &&
            span->first <= its.last && its.last <= span->last)
            other->is_covered = true;
}

void kafka_connect_note(struct state *state, const struct txn *txn)
{
    struct kafka_span span;

    if (!span_of(txn, &span))
        return;
    struct kafka_offsets *offsets = offsets_of(state, table_of(state, txn));
    const bool is_committed = txn_state_is_committed((enum txn_state)txn->state);

    if (txn->state == TXN_PREPARE)
        kafka_offsets_note_begin(offsets, &span, txn->id);
    else
        kafka_offsets_note_load(offsets, &span, txn->id, is_committed);
    if (is_committed && state_has(state, FEATURE_SAFE_DEFAULTS))
        mark_covered(state, txn, &span);
}
