/* SPDX-License-Identifier: Apache-2.0 */
/* A fixed threshold would mark every node of a busy cluster, so only a time far above those of the
 * other nodes is evidence. A node has one score per cause, which rises while there is evidence and
 * falls otherwise. At VERDICT_SCORE_MS the node is slow. Verdicts are kept only in memory, and a
 * wrong one costs no quorum: loads wait for a slow replica if they need it.
 *
 * The nodes of a failure domain can share a fault, so each is also compared with only the nodes outside
 * its domain, and a whole domain can be slow. Scores and verdicts still belong to single nodes. */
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
    SAMPLED_LINKS = 16,     /* of each domain or pair of domains, for the usual time of a link */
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

/* All participants. */
struct cluster {
    const struct verdict_input *nodes;
    uint32_t count;
    uint8_t domains[NODES_MAX]; /* of the nodes; see find_domains */
    bool has_three_domains;     /* or more, before find_domains splits one */
};

/* The nodes that can be compared. Those of a domain are adjacent. */
struct round {
    const struct cluster *cluster;
    uint32_t count, domain_count;
    const struct verdict_input *nodes[NODES_MAX];
    uint32_t places[NODES_MAX];   /* their indexes among all participants */
    uint8_t domain_of[NODES_MAX]; /* their indexes in `domains` */
    struct domain {
        uint32_t first, size;
    } domains[NODES_MAX];
    int32_t weights[NODES_MAX][SLOW_CAUSES];
    struct node_set tied; /* by `places`: blamed as much as the other end of a bad link */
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

/* ---- Domains ---- */

/* Fills in the domains. Among fewer than three, one with most of the nodes can neither be compared with the
 * rest nor be avoided, so each of its nodes counts as a domain. */
static void find_domains(struct cluster *c)
{
    uint32_t sizes[NODES_MAX] = {0}, domain_count = 0;

    for (uint32_t i = 0; i < c->count; i++)
        domain_count += sizes[c->nodes[i].domain]++ == 0;
    c->has_three_domains = domain_count >= 3;
    for (uint32_t i = 0; i < c->count; i++) {
        const bool is_split = !c->has_three_domains && 2 * sizes[c->nodes[i].domain] > c->count;

        c->domains[i] = is_split ? (uint8_t)i : c->nodes[i].domain;
    }
}

/* Whether the set has fewer than half of the participants, or only those of one domain. */
static bool is_minority(const struct cluster *c, const struct node_set *set)
{
    struct node_set domains = {0};
    uint32_t members = 0, domain_count = 0;

    for (uint32_t i = 0; i < c->count; i++)
        if (node_set_has(set, i)) {
            members++;
            domain_count += !node_set_has(&domains, c->domains[i]);
            node_set_put(&domains, c->domains[i], true);
        }
    return 2 * members < c->count || (domain_count == 1 && c->count > 2);
}

/* ---- Links ---- */

/* The links that are evidence of one cause. */
struct bad_links {
    struct node_set peers[NODES_MAX];
    int counts[NODES_MAX];
    bool stands_out[NODES_MAX]; /* the node has at least twice the median count of its domain */
    /* By domain: the number of domains to which it has bad links, between nodes that do not stand out. */
    int reach[NODES_MAX];
    /* By domain: the mean weight of its nodes' verdicts and of the leader's pings to them. */
    int suspicion[NODES_MAX];
};

static uint64_t link_time(const struct round *r, enum slow_cause cause, uint32_t i, uint32_t j)
{
    const struct peer_report *a = report_of(r, i, j), *b = report_of(r, j, i);

    return cause == SLOW_LINK_DOWN ? MAX(a->silent_us, b->silent_us)
           : cause == SLOW_PAUSES  ? MAX(a->pause_us, b->pause_us)
                                   : MAX(a->round_trip_us, b->round_trip_us);
}

/* Sorts the times. The median would not do, since a minority of the nodes can have most of the links. */
static uint64_t lower_quartile(uint64_t *times, size_t count)
{
    qsort(times, count, sizeof *times, compare_u64);
    return times[count / 4];
}

/* The usual time of the links between two domains. Of fewer samples, the lower quartile would be the
 * shortest time, and the jitter of healthy links would then keep a verdict from ending. */
static uint64_t time_between(const struct round *r, enum slow_cause cause, const struct domain *a,
                             const struct domain *b)
{
    const uint32_t count = MIN(a->size * b->size, SAMPLED_LINKS);
    uint64_t times[SAMPLED_LINKS] = {0};

    for (uint32_t k = 0; k < count; k++) {
        const uint32_t from = k % a->size, to = (from + 1 + k / a->size) % b->size;

        times[k] = link_time(r, cause, a->first + from, b->first + to);
    }
    return lower_quartile(times, count);
}

/* The time with which each link is compared. Each pair of domains counts once, whatever their sizes. Links
 * inside a domain are shorter, so they are left out, except to notice a cut between the only two domains. */
static uint64_t usual_link_time(const struct round *r, enum slow_cause cause)
{
    uint64_t times[NODES_MAX * SAMPLED_LINKS] = {0};
    size_t count = 0;

    for (uint32_t a = 0; a < r->domain_count; a++) {
        for (uint32_t b = a - MIN(a, SAMPLED_LINKS); b < a; b++)
            times[count++] = time_between(r, cause, &r->domains[a], &r->domains[b]);
        if (cause == SLOW_LINK_DOWN && r->domain_count == 2 && r->domains[a].size > 1)
            times[count++] = time_between(r, cause, &r->domains[a], &r->domains[a]);
    }
    return lower_quartile(times, count);
}

static void find_bad_links(const struct round *r, enum slow_cause cause, struct bad_links *bad)
{
    const uint64_t usual_us = usual_link_time(r, cause);

    for (uint32_t i = 0; i < r->count; i++)
        for (uint32_t j = 0; j < r->count; j++)
            if (i != j && is_evidence(cause, link_time(r, cause, i, j),
                                      usual_us + MAX(busy_time(r, i), busy_time(r, j)),
                                      is_slow(r, i) || is_slow(r, j))) {
                node_set_put(&bad->peers[i], j, true);
                bad->counts[i]++;
            }
}

/* Fills in what `bad` says about each domain. The weights must be those of the leader's pings alone. */
static void summarize_domains(const struct round *r, enum slow_cause cause, struct bad_links *bad)
{
    for (uint32_t d = 0; d < r->domain_count; d++) {
        const uint32_t first = r->domains[d].first, size = r->domains[d].size;
        uint64_t counts[NODES_MAX];

        for (uint32_t k = 0; k < size; k++)
            counts[k] = (uint64_t)bad->counts[first + k];
        const int median = (int)latency_median(counts, size);
        for (uint32_t i = first; i < first + size; i++) {
            bad->stands_out[i] = bad->counts[i] >= 2 * median;
            bad->suspicion[d] += FULL * is_slow(r, i) + 2 * r->weights[i][cause];
        }
        bad->suspicion[d] /= (int)size;
    }
    for (uint32_t d = 0; d < r->domain_count; d++) {
        struct node_set reached = {0};

        for (uint32_t i = r->domains[d].first; i < r->domains[d].first + r->domains[d].size; i++)
            for (uint32_t j = 0; !bad->stands_out[i] && j < r->count; j++) {
                const uint8_t other = r->domain_of[j];

                if (node_set_has(&bad->peers[i], j) && !bad->stands_out[j]) {
                    bad->reach[d] += !node_set_has(&reached, other);
                    node_set_put(&reached, other, true);
                }
            }
    }
}

/* Positive if the links between two domains count against `a`, and negative if against `b`. There is no tie,
 * because the loads of each side would make the replicas of the other side lag. */
static int blame_domains(const struct round *r, const struct bad_links *bad, uint8_t a, uint8_t b)
{
    if (bad->reach[a] != bad->reach[b])
        return bad->reach[a] - bad->reach[b];
    if (bad->suspicion[a] != bad->suspicion[b])
        return bad->suspicion[a] - bad->suspicion[b];
    if (r->domains[a].size != r->domains[b].size)
        return (int)r->domains[b].size - (int)r->domains[a].size;
    return a - b;
}

/* Whether the node has a verdict for this cause, and has no more bad links than the rest of its domain. */
static bool shares_verdict(const struct round *r, const struct bad_links *bad,
                           enum slow_cause cause, uint32_t i)
{
    return r->nodes[i]->verdict->cause == cause && !bad->stands_out[i] &&
           r->domains[r->domain_of[i]].size > 1;
}

/* Positive if a bad link counts against node i, negative if against node j, and 0 if against both. Unless
 * the fault is one of whole domains, that is the end with more bad links, or else the end that is already
 * slow. Packet loss makes nodes stand out by chance, which must not move a domain's verdict. */
static int blame_link(const struct round *r, const struct bad_links *bad, enum slow_cause cause,
                      uint32_t i, uint32_t j)
{
    const uint8_t a = r->domain_of[i], b = r->domain_of[j];
    const bool joins_domains = a != b && r->domains[a].size + r->domains[b].size > 2;

    if (joins_domains && !bad->stands_out[i] && !bad->stands_out[j])
        return blame_domains(r, bad, a, b);
    if (joins_domains && cause == SLOW_PAUSES &&
        shares_verdict(r, bad, cause, i) != shares_verdict(r, bad, cause, j))
        return shares_verdict(r, bad, cause, i) ? 1 : -1;
    return 2 * (bad->counts[i] - bad->counts[j]) + is_slow(r, i) - is_slow(r, j);
}

/* Adds the weights of the bad links, whichever end reports them, unless they blame too many nodes. */
static void weigh_links(struct round *r, enum slow_cause cause)
{
    struct bad_links bad = {0};
    struct node_set tied = {0}, domains = {0};
    int32_t weights[NODES_MAX] = {0};
    uint32_t suspects = 0, suspect_domains = 0;

    find_bad_links(r, cause, &bad);
    summarize_domains(r, cause, &bad);
    for (uint32_t i = 0; i < r->count; i++) {
        int blame = -1;

        for (uint32_t j = 0; bad.counts[i] > 0 && j < r->count; j++)
            if (node_set_has(&bad.peers[i], j))
                blame = MAX(blame, blame_link(r, &bad, cause, i, j));
        if (blame < 0)
            continue;
        weights[i] = blame == 0 && cause == SLOW_PAUSES ? SHARED : FULL;
        node_set_put(&tied, r->places[i], blame == 0);
        suspects++;
        suspect_domains += !node_set_has(&domains, r->domain_of[i]);
        node_set_put(&domains, r->domain_of[i], true);
    }
    if (suspects > MAX(2, (r->count - 1) / 2) && suspect_domains > 1)
        return;
    for (uint32_t i = 0; i < r->count; i++)
        r->weights[i][cause] = MAX(r->weights[i][cause], weights[i]);
    node_set_add_all(&r->tied, &tied);
}

/* ---- Nodes ---- */

/* The times of the other nodes, and of those among them that are outside the node's domain. */
struct others {
    struct latency_group all, outside;
};

static void others_add(struct others *others, bool is_outside, uint64_t us)
{
    latency_group_add(&others->all, us);
    if (is_outside)
        latency_group_add(&others->outside, us);
}

static uint64_t worst_outside(const struct others *others)
{
    return (others->outside.count > 0 ? &others->outside : &others->all)->worst_us[0];
}

/* A domain that is down does not count, because nothing can be compared with it. */
static bool compares_three_domains(const struct round *r)
{
    return r->cluster->has_three_domains && r->domain_count >= 3;
}

/* The disk time with which a node is compared. With two domains, a heavily loaded tablet has two replicas in
 * one and a single replica outside, so even the worst time outside counts as usual. */
static uint64_t usual_disk_time(const struct round *r, const struct others *disks)
{
    const uint64_t outside_us =
        compares_three_domains(r) ? latency_group_usual(&disks->outside) : worst_outside(disks);

    return MIN(latency_group_usual(&disks->all), outside_us);
}

/* The round trip from the leader with which a node is compared. The leader is close to its own domain, so
 * only a third domain can show that another is unusually far. */
static uint64_t usual_probe_time(const struct round *r, const struct others *probes)
{
    return MIN(latency_group_usual(&probes->all),
               compares_three_domains(r) ? worst_outside(probes) : UINT64_MAX);
}

static void weigh_node(struct round *r, uint32_t i)
{
    const struct disk_times *disk = &r->nodes[i]->evidence->disk;
    struct others disks = {0}, disk_pauses = {0}, probes = {0}, pauses = {0};
    const bool slow = is_slow(r, i);
    int32_t *weights = r->weights[i];
    uint32_t writers = 0, late = 0;

    for (uint32_t j = 0; j < r->count; j++) {
        const bool is_outside = r->domain_of[j] != r->domain_of[i];

        if (j == i)
            continue;
        others_add(&disks, is_outside, disk_times_usual(&r->nodes[j]->evidence->disk));
        others_add(&disk_pauses, is_outside, r->nodes[j]->evidence->disk.small_us);
        others_add(&probes, is_outside, r->nodes[j]->round_trip_us);
        others_add(&pauses, is_outside, r->nodes[j]->pause_us);
    }
    const uint64_t usual_us = usual_disk_time(r, &disks) + busy_time(r, i);
    for (uint32_t j = 0; j < r->count; j++) {
        if (j == i || is_slow(r, j) || !report_of(r, j, i)->was_written)
            continue;
        writers++;
        late += is_evidence(SLOW_WRITES, report_of(r, j, i)->late_us, usual_us, slow);
    }
    weights[SLOW_WRITES] = FULL * (late > 0 && 2 * late >= writers);
    if (is_evidence(SLOW_LINK, r->nodes[i]->round_trip_us,
                    usual_probe_time(r, &probes) + busy_time(r, i), slow))
        weights[SLOW_LINK] = FULL;
    if (is_evidence(SLOW_PAUSES, r->nodes[i]->pause_us, worst_outside(&pauses) + busy_time(r, i),
                    slow))
        weights[SLOW_PAUSES] = FULL;
    /* Large writes that delay nobody, as of a compaction or a move, explain a slow disk. */
    if (!slow && late == 0 && disk->large_us > 0 && disk->oldest_us < VERDICT_SCORE_MS * 1000)
        return;
    weights[SLOW_DISK_STALLED] = FULL * disk_times_is_stalled(disk, usual_us);
    weights[SLOW_DISK] = FULL * is_evidence(SLOW_DISK, disk->sync_us, usual_us, slow);
    weights[SLOW_DISK_PAUSES] =
        FULL * is_evidence(SLOW_DISK_PAUSES, disk->small_us,
                           MAX(usual_us, usual_disk_time(r, &disk_pauses)), slow);
}

/* The score of an intermittent cause fades slowly. It falls fast, and below zero, while the symptom is
 * only in other domains, so that pauses of all nodes in turn lead to no verdict. */
static void add_scores(const struct round *r, enum slow_cause cause, int32_t elapsed_ms)
{
    struct node_set suspect_domains = {0};
    bool has_suspect = false;

    for (uint32_t i = 0; i < r->count; i++)
        if (r->weights[i][cause] > 0 && !is_slow(r, i)) {
            node_set_put(&suspect_domains, r->domain_of[i], true);
            has_suspect = true;
        }
    for (uint32_t i = 0; i < r->count; i++) {
        int32_t *score = &r->nodes[i]->verdict->scores_ms[cause];
        const int32_t step = elapsed_ms * causes[cause].speed;

        if (r->weights[i][cause] > 0) {
            *score = MIN(*score + step * r->weights[i][cause] / FULL, VERDICT_SCORE_MS);
            r->nodes[i]->verdict->calm_ms = 0;
        } else if (!causes[cause].is_intermittent) {
            *score = MAX(*score - step, 0);
        } else if (has_suspect && !node_set_has(&suspect_domains, r->domain_of[i])) {
            *score = MAX(*score + step * CONTRARY / FULL, -2 * VERDICT_SCORE_MS);
        } else {
            *score = *score < 0 ? MIN(*score + step / 2, 0) : MAX(*score - step / FULL, 0);
        }
    }
}

static void begin_round(struct round *r)
{
    const struct cluster *c = r->cluster;

    for (uint32_t domain = 0; domain < c->count; domain++) {
        const uint32_t first = r->count;

        for (uint32_t i = domain; i < c->count; i++)
            if (c->domains[i] == domain && c->nodes[i].evidence != NULL &&
                c->nodes[i].verdict->present_ms >= SETTLE_MS) {
                r->places[r->count] = i;
                r->domain_of[r->count] = (uint8_t)r->domain_count;
                r->nodes[r->count++] = &c->nodes[i];
            }
        if (r->count > first)
            r->domains[r->domain_count++] = (struct domain){first, r->count - first};
    }
}

/* Updates the scores. Returns the nodes that are blamed no more than the other end of a link. */
static struct node_set compare(const struct cluster *c, uint32_t elapsed_ms)
{
    struct round r = {.cluster = c};

    begin_round(&r);
    for (uint32_t i = 0; i < r.count && r.count > 1; i++)
        weigh_node(&r, i);
    weigh_links(&r, SLOW_LINK_DOWN);
    weigh_links(&r, SLOW_LINK);
    weigh_links(&r, SLOW_PAUSES);
    for (enum slow_cause cause = SLOW_NONE + 1; cause < SLOW_CAUSES; cause++)
        add_scores(&r, cause, (int32_t)elapsed_ms);
    return r.tied;
}

/* ---- Verdicts ---- */

/* One silence is a failure, which needs no verdict. Unless the silent nodes are a minority, the
 * fault is probably the leader's. */
static void advance(struct node_verdict *v, bool is_silent, bool few_are_silent,
                    uint32_t elapsed_ms)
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
    v->was_silent &= few_are_silent;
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

/* The first cause with a full score, if there is evidence against the node now. */
static enum slow_cause proven_cause(const struct node_verdict *v)
{
    for (enum slow_cause cause = SLOW_NONE + 1; v->calm_ms == 0 && cause < SLOW_CAUSES; cause++)
        if (v->scores_ms[cause] >= VERDICT_SCORE_MS)
            return cause;
    return SLOW_NONE;
}

/* Ends the verdict of a slow node, or changes its cause. */
static void review(struct node_verdict *v)
{
    const enum slow_cause cause = proven_cause(v);

    /* The evidence for a later cause may only be slower to fade. */
    if (v->calm_ms >= hold_ms(v))
        v->cause = SLOW_NONE;
    else if (cause != SLOW_NONE && (cause < v->cause || v->scores_ms[v->cause] <= 0))
        v->cause = cause;
}

/* Gives a node its verdict, if the slow nodes remain a minority. To that end, it may end the verdicts
 * of nodes that seem to have recovered. Returns whether the node got its verdict. */
static bool give_verdict(const struct cluster *c, uint32_t index, enum slow_cause cause)
{
    struct node_verdict *v = c->nodes[index].verdict;
    struct node_set slow = {0};

    for (uint32_t i = 0; i < c->count; i++)
        node_set_put(&slow, i, i == index || c->nodes[i].verdict->cause != SLOW_NONE);
    for (uint32_t i = c->count; i-- > 0;)
        if (c->nodes[i].verdict->calm_ms >= VERDICT_HOLD_MS && node_set_has(&slow, i))
            node_set_put(&slow, i, is_minority(c, &slow));
    /* Loads can wait for a node that is merely slow, but not for one that they cannot reach. */
    for (uint32_t i = c->count; cause == SLOW_LINK_DOWN && i-- > 0;)
        if (c->nodes[i].verdict->cause > SLOW_LINK_DOWN && node_set_has(&slow, i))
            node_set_put(&slow, i, is_minority(c, &slow));
    if (!is_minority(c, &slow))
        return false;
    for (uint32_t i = 0; i < c->count; i++)
        if (!node_set_has(&slow, i))
            c->nodes[i].verdict->cause = SLOW_NONE;
    v->cause = cause;
    v->relapses = v->memory_ms > 0 ? v->relapses + 1 : 0;
    return true;
}

void verdict_update(const struct verdict_input *nodes, uint32_t count, uint32_t elapsed_ms)
{
    struct cluster c = {.nodes = nodes, .count = count};
    struct node_set silent = {0};
    bool has_new_verdict = false;

    find_domains(&c);
    for (uint32_t i = 0; i < count; i++)
        node_set_put(&silent, i, nodes[i].is_silent);
    const bool few_are_silent = is_minority(&c, &silent);
    for (uint32_t i = 0; i < count; i++)
        advance(nodes[i].verdict, nodes[i].is_silent, few_are_silent, elapsed_ms);
    const struct node_set tied = compare(&c, elapsed_ms);
    for (uint32_t i = 0; i < count; i++)
        if (nodes[i].verdict->cause != SLOW_NONE)
            review(nodes[i].verdict);
    for (enum slow_cause cause = SLOW_NONE + 1; cause < SLOW_CAUSES; cause++)
        for (uint32_t i = count; i-- > 0;) {
            /* A verdict on one end of a link clears the other end in the next round. */
            const bool may_be_cleared = has_new_verdict && node_set_has(&tied, i);

            if (nodes[i].verdict->cause == SLOW_NONE && proven_cause(nodes[i].verdict) == cause &&
                !may_be_cleared)
                has_new_verdict |= give_verdict(&c, i, cause);
        }
}
