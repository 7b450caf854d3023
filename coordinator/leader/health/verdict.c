/* SPDX-License-Identifier: Apache-2.0 */
/* A fixed threshold would mark every node of a busy cluster, so only a time far above those of the
 * other nodes is evidence. A node has one score per cause, which rises while there is evidence and
 * falls otherwise. At VERDICT_SCORE_MS the node is slow. Verdicts are kept only in memory, and a
 * wrong one costs no quorum: loads wait for a slow replica if they need it. */
#include "coordinator/leader/health/verdict.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/search.h"
#include "coordinator/leader/health/node_set.h"

enum {
    SETTLE_MS = 2500,       /* until the reports about a node no longer show its absence */
    SILENCE_GAP_MS = 15000, /* two silences within this time are one intermittent fault */
    BUSY_US_MAX = 50000,    /* a busy CPU explains timer delays up to this */
    SAMPLED_LINKS = 16,     /* of each node, for the usual time of a link */
    /* Weights of evidence, in eighths of the elapsed time. */
    FULL = 8,
    SHARED = 6,    /* either end of the link may be the cause */
    CONTRARY = -32 /* other nodes have the symptom, and this one does not */
};

static const struct {
    const char *name;
    uint32_t margin_us; /* smaller differences are no evidence */
    int32_t speed;      /* multiplies the weight */
    bool is_intermittent;
} causes[SLOW_CAUSES] = {
    [SLOW_NONE] = {"ok", 0, 0, false},
    [SLOW_DISK_STALLED] = {"disk_stalled", 0, 4, false},
    [SLOW_LINK_DOWN] = {"link_down", LATENCY_SILENT_US, 4, false},
    [SLOW_DISK] = {"slow_disk", 10000, 1, false},
    [SLOW_LINK] = {"slow_link", 10000, 1, false},
    [SLOW_PAUSES] = {"pauses", 150000, 1, true},
    [SLOW_DISK_PAUSES] = {"disk_pauses", 250000, 1, true},
    [SLOW_WRITES] = {"late_writes", LATE_WRITE_US, 1, false},
};

struct round {
    uint32_t count;
    const struct verdict_input *nodes[NODES_MAX]; /* those that can be compared */
    uint32_t places[NODES_MAX];                   /* their indexes among all participants */
    int32_t weights[NODES_MAX][SLOW_CAUSES];
};

const char *verdict_name(enum slow_cause cause)
{
    return causes[cause].name;
}

bool verdict_wants_syncs(const struct node_verdict *v)
{
    return v->cause != SLOW_NONE || v->scores_ms[SLOW_DISK] >= VERDICT_SCORE_MS / 4;
}

/* What node i says about node j. Reports are in the order of the participants, unless that has just changed. */
static const struct peer_report *report_of(const struct round *r, uint32_t i, uint32_t j)
{
    static const struct peer_report nothing = {0};
    const struct peer_report *report = &r->nodes[i]->evidence->peers[r->places[j]];

    return report->node == r->nodes[j]->node ? report : &nothing;
}

static bool is_slow(const struct round *r, uint32_t i)
{
    return r->nodes[i]->verdict->cause != SLOW_NONE;
}

/* What waiting for its CPU adds to the usual times of a node. In a busy cluster, the clients' requests gather
 * at one node, and would gather at the next if that one were avoided. */
static uint64_t busy_time(const struct round *r, uint32_t i)
{
    return 3 * MIN(r->nodes[i]->evidence->busy_us, BUSY_US_MAX);
}

/* Hysteresis: half the margin is enough to keep a verdict, unless the cause is intermittent. */
static bool is_evidence(enum slow_cause cause, uint64_t us, uint64_t usual_us, bool has_verdict)
{
    const bool is_halved = has_verdict && !causes[cause].is_intermittent;

    return latency_is_outlier(us, usual_us, causes[cause].margin_us >> is_halved);
}

/* ---- Links ---- */

static uint64_t link_time(const struct round *r, enum slow_cause cause, uint32_t i, uint32_t j)
{
    const struct peer_report *a = report_of(r, i, j), *b = report_of(r, j, i);

    return cause == SLOW_LINK_DOWN ? MAX(a->silent_us, b->silent_us)
           : cause == SLOW_PAUSES  ? MAX(a->pause_us, b->pause_us)
                                   : MAX(a->round_trip_us, b->round_trip_us);
}

/* The lower quartile, since a minority of the nodes can have most of the links. */
static uint64_t usual_link_time(const struct round *r, enum slow_cause cause)
{
    uint64_t times[NODES_MAX * SAMPLED_LINKS] = {0};
    size_t count = 0;

    for (uint32_t i = 0; i < r->count; i++)
        for (uint32_t j = i - MIN(i, SAMPLED_LINKS); j < i; j++)
            times[count++] = link_time(r, cause, i, j);
    qsort(times, count, sizeof *times, compare_u64);
    return times[count / 4];
}

/* A bad link counts against the end that has more bad links, whichever end reports it. In a tie, it
 * counts against the end that is already slow, or else against both. */
static void weigh_links(struct round *r, enum slow_cause cause)
{
    const uint64_t usual_us = usual_link_time(r, cause);
    struct node_set bad[NODES_MAX] = {0};
    int bad_count[NODES_MAX] = {0};
    uint32_t suspects = 0;

    for (uint32_t i = 0; i < r->count; i++)
        for (uint32_t j = 0; j < r->count; j++)
            if (i != j && is_evidence(cause, link_time(r, cause, i, j),
                                      usual_us + MAX(busy_time(r, i), busy_time(r, j)),
                                      is_slow(r, i) || is_slow(r, j))) {
                node_set_put(&bad[i], j, true);
                bad_count[i]++;
            }
    for (uint32_t i = 0; i < r->count; i++) {
        int32_t *weight = &r->weights[i][cause];

        for (uint32_t j = 0; bad_count[i] > 0 && j < r->count; j++) {
            const int lead = 2 * (bad_count[i] - bad_count[j]) + is_slow(r, i) - is_slow(r, j);

            if (node_set_has(&bad[i], j) && lead >= 0)
                *weight = MAX(*weight, lead == 0 && cause == SLOW_PAUSES ? SHARED : FULL);
        }
        suspects += *weight > 0;
    }
    for (uint32_t i = 0; i < r->count && suspects > MAX(2, (r->count - 1) / 2); i++)
        r->weights[i][cause] = 0;
}

/* ---- Nodes ---- */

static void weigh_node(struct round *r, uint32_t i)
{
    const struct disk_times *disk = &r->nodes[i]->evidence->disk;
    struct latency_group disks = {0}, disk_pauses = {0}, probes = {0}, pauses = {0};
    const bool slow = is_slow(r, i);
    int32_t *weights = r->weights[i];
    uint32_t writers = 0, late = 0;

    for (uint32_t j = 0; j < r->count; j++) {
        if (j == i)
            continue;
        latency_group_add(&disks, disk_times_usual(&r->nodes[j]->evidence->disk));
        latency_group_add(&disk_pauses, r->nodes[j]->evidence->disk.small_us);
        latency_group_add(&probes, r->nodes[j]->round_trip_us);
        latency_group_add(&pauses, r->nodes[j]->pause_us);
    }
    const uint64_t usual_us = latency_group_usual(&disks) + busy_time(r, i);
    for (uint32_t j = 0; j < r->count; j++) {
        if (j == i || is_slow(r, j) || !report_of(r, j, i)->was_written)
            continue;
        writers++;
        late += is_evidence(SLOW_WRITES, report_of(r, j, i)->late_us, usual_us, slow);
    }
    weights[SLOW_WRITES] = FULL * (late > 0 && 2 * late >= writers);
    if (is_evidence(SLOW_LINK, r->nodes[i]->round_trip_us,
                    latency_group_usual(&probes) + busy_time(r, i), slow))
        weights[SLOW_LINK] = FULL;
    if (is_evidence(SLOW_PAUSES, r->nodes[i]->pause_us, pauses.worst_us[0] + busy_time(r, i), slow))
        weights[SLOW_PAUSES] = FULL;
    /* Large writes that delay nobody, as of a compaction or a move, explain a slow disk. */
    if (!slow && late == 0 && disk->large_us > 0 && disk->oldest_us < VERDICT_SCORE_MS * 1000)
        return;
    weights[SLOW_DISK_STALLED] = FULL * disk_times_is_stalled(disk, usual_us);
    weights[SLOW_DISK] = FULL * is_evidence(SLOW_DISK, disk->sync_us, usual_us, slow);
    weights[SLOW_DISK_PAUSES] =
        FULL * is_evidence(SLOW_DISK_PAUSES, disk->small_us,
                           MAX(usual_us, latency_group_usual(&disk_pauses)), slow);
}

/* The score of an intermittent cause fades slowly. It falls fast, and below zero, while the symptom is
 * elsewhere, so that pauses of all nodes in turn lead to no verdict. */
static void add_scores(const struct round *r, enum slow_cause cause, int32_t elapsed_ms)
{
    bool has_suspect = false;

    for (uint32_t i = 0; i < r->count; i++)
        has_suspect |= r->weights[i][cause] > 0 && !is_slow(r, i);
    for (uint32_t i = 0; i < r->count; i++) {
        int32_t *score = &r->nodes[i]->verdict->scores_ms[cause];
        const int32_t step = elapsed_ms * causes[cause].speed;

        if (r->weights[i][cause] > 0) {
            *score = MIN(*score + step * r->weights[i][cause] / FULL, VERDICT_SCORE_MS);
            r->nodes[i]->verdict->calm_ms = 0;
        } else if (!causes[cause].is_intermittent) {
            *score = MAX(*score - step, 0);
        } else if (has_suspect) {
            *score = MAX(*score + step * CONTRARY / FULL, -2 * VERDICT_SCORE_MS);
        } else {
            *score = *score < 0 ? MIN(*score + step / 2, 0) : MAX(*score - step / FULL, 0);
        }
    }
}

static void compare(const struct verdict_input *nodes, uint32_t count, uint32_t elapsed_ms)
{
    struct round r = {0};

    for (uint32_t i = 0; i < count; i++)
        if (nodes[i].evidence != NULL && nodes[i].verdict->present_ms >= SETTLE_MS) {
            r.places[r.count] = i;
            r.nodes[r.count++] = &nodes[i];
        }
    weigh_links(&r, SLOW_LINK_DOWN);
    weigh_links(&r, SLOW_LINK);
    weigh_links(&r, SLOW_PAUSES);
    for (uint32_t i = 0; i < r.count && r.count > 1; i++)
        weigh_node(&r, i);
    for (enum slow_cause cause = SLOW_NONE + 1; cause < SLOW_CAUSES; cause++)
        add_scores(&r, cause, (int32_t)elapsed_ms);
}

/* ---- Verdicts ---- */

/* One silence is a failure, which needs no verdict. If half of the nodes are silent, the fault is
 * probably the leader's. */
static void advance(struct node_verdict *v, bool is_silent, bool is_minority, uint32_t elapsed_ms)
{
    if (is_silent && v->present_ms > 0) {
        v->gap_ms = v->was_silent && v->present_ms < SILENCE_GAP_MS ? v->present_ms : 0;
        v->was_silent = true;
        /* Pauses before the silence still count, because heavy packet loss causes both. */
        const int32_t earlier_ms = v->scores_ms[SLOW_PAUSES] - LATENCY_SILENT_US / 1000;
        memset(v->scores_ms, 0, sizeof v->scores_ms);
        v->scores_ms[SLOW_PAUSES] = MAX(earlier_ms, 0);
    }
    v->silent_ms = is_silent ? v->silent_ms + elapsed_ms : 0;
    if (v->silent_ms >=
        SILENCE_GAP_MS) /* it is down, and must not count toward the limit on verdicts */
        *v = (struct node_verdict){.relapses = v->relapses, .memory_ms = v->memory_ms};
    v->was_silent &= is_minority;
    if (is_silent && v->was_silent && v->gap_ms != 0)
        v->scores_ms[SLOW_PAUSES] = VERDICT_SCORE_MS;
    v->present_ms = is_silent ? 0 : MIN(v->present_ms + elapsed_ms, VERDICT_MEMORY_MS);
    v->calm_ms = v->present_ms < SETTLE_MS ? 0 : MIN(v->calm_ms + elapsed_ms, VERDICT_MEMORY_MS);
    v->memory_ms =
        v->cause != SLOW_NONE ? VERDICT_MEMORY_MS : v->memory_ms - MIN(v->memory_ms, elapsed_ms);
}

static uint32_t hold_ms(const struct node_verdict *v)
{
    const uint32_t first_ms = causes[v->cause].is_intermittent || v->cause == SLOW_LINK_DOWN ||
                                      v->cause == SLOW_DISK_STALLED
                                  ? VERDICT_INTERMITTENT_HOLD_MS
                                  : VERDICT_HOLD_MS;

    return MIN(MAX(first_ms, v->gap_ms) << MIN(v->relapses, 4), VERDICT_HOLD_MS_MAX);
}

static enum slow_cause proven_cause(const struct node_verdict *v)
{
    for (enum slow_cause cause = SLOW_NONE + 1; cause < SLOW_CAUSES; cause++)
        if (v->scores_ms[cause] >= VERDICT_SCORE_MS)
            return cause;
    return SLOW_NONE;
}

void verdict_update(const struct verdict_input *nodes, uint32_t count, uint32_t elapsed_ms)
{
    struct node_verdict *candidate = NULL, *recovered = NULL, *usable = NULL;
    uint32_t silent = 0, slow = 0;

    for (uint32_t i = 0; i < count; i++)
        silent += nodes[i].is_silent;
    for (uint32_t i = 0; i < count; i++)
        advance(nodes[i].verdict, nodes[i].is_silent, 2 * silent < count, elapsed_ms);
    compare(nodes, count, elapsed_ms);
    for (uint32_t i = 0; i < count; i++) {
        struct node_verdict *v = nodes[i].verdict;
        const enum slow_cause cause = v->calm_ms == 0 ? proven_cause(v) : SLOW_NONE;

        if (v->cause == SLOW_NONE) {
            if (cause != SLOW_NONE && (candidate == NULL || cause <= proven_cause(candidate)))
                candidate = v;
        } else if (v->calm_ms >= hold_ms(v)) {
            v->cause = SLOW_NONE;
        } else {
            /* The evidence for a later cause may only be slower to fade. */
            if (cause != SLOW_NONE && (cause < v->cause || v->scores_ms[v->cause] <= 0))
                v->cause = cause;
            recovered = v->calm_ms >= VERDICT_HOLD_MS ? v : recovered;
            usable = v->cause > SLOW_LINK_DOWN ? v : usable;
            slow++;
        }
    }
    /* Loads can wait for a node that is merely slow, but not for one that they cannot reach. */
    if (recovered == NULL && candidate != NULL && proven_cause(candidate) == SLOW_LINK_DOWN)
        recovered = usable;
    /* One at a time, since a verdict on one end of a link clears the other end. */
    const bool is_full = 2 * (slow + 1) >= count;
    if (candidate == NULL || (is_full && recovered == NULL))
        return;
    if (is_full)
        recovered->cause = SLOW_NONE;
    candidate->cause = proven_cause(candidate);
    candidate->relapses = candidate->memory_ms > 0 ? candidate->relapses + 1 : 0;
}
