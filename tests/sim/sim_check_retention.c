/* SPDX-License-Identifier: Apache-2.0 */
/* The safety and liveness of clean. */
#include "tests/sim/sim_check_retention.h"

#include "common/base/check.h"
#include "participant/storage/tablet/changelog.h"

enum { ROUNDING_US = 2000 }; /* elapsed time is kept in milliseconds */

static struct sim_policy policy_of(const struct sim_check *check, const struct table *table)
{
    return sim_net_policy(check->net, (unsigned)(table->name[1] - '0'));
}

/* A version's age counts from when its entry was proposed, which only the entry's elapsed time tells.
 * That must not outrun virtual time, which clock jumps do not affect. */
static void check_policy(struct sim_check *check, const struct state *state,
                         const struct table *table, struct check_table *model)
{
    struct sim_policy policy = policy_of(check, table);
    version_t horizon = table->retention.horizon;
    uint64_t now_us = state->elapsed_ms * 1000;
    if (now_us > check->net->world.now_us + ROUNDING_US)
        sim_net_fail(check->net, "the elapsed time is ahead, at %lu us", now_us);
    while (model->committed < table->committed)
        model->committed_us[model->committed++] = now_us;
    if (horizon == 0)
        return;
    uint64_t age_us = now_us - model->committed_us[horizon - 1];
    if (policy.keep > 0 ? horizon + policy.keep > table->visible + 1
                        : horizon + policy.versions > table->visible + 1 ||
                              age_us + ROUNDING_US < policy.seconds * UINT64_C(1000000))
        sim_net_fail(check->net,
                     "%s: version %lu of %lu expired early, %lu us after it was superseded",
                     table->name, horizon - 1, table->visible, age_us);
}

static void narrow(struct sim_check *check, const struct table *table, struct retention *known,
                   const struct retention *next)
{
    if (!retention_is_subset(next, known))
        sim_net_fail(check->net, "%s: an expired version is retained again", table->name);
    retention_close(known);
    TG_CHECK(retention_copy(known, next) == 0);
}

void sim_check_record_retention(struct sim_check *check, const struct state *state,
                                const struct table *table, struct check_table *model)
{
    const struct retention *issued = &table->retention.issued;
    version_t kept[SAVEPOINTS_MAX];
    struct retention readable = {.horizon = table->retention.horizon, .kept = kept};
    for (version_t v = 0; v < readable.horizon; v++)
        if (savepoint_of_version(&table->retention, v) != NULL)
            kept[readable.kept_count++] = v;
    check_policy(check, state, table, model);
    if (!retention_is_subset(&readable, issued))
        sim_net_fail(check->net, "%s: record %lu omits a readable version", table->name,
                     issued->seq);
    check->net->result->expired_versions += readable.horizon - model->readable.horizon;
    narrow(check, table, &model->readable, &readable);
    narrow(check, table, &model->issued, issued);
}

/* The tablet's last version up to `at`. The coordinators may know only an upper bound. */
static version_t last_change(const struct check_table *model, const struct tablet *tablet,
                             version_t at)
{
    for (version_t v = tablet_required_version(tablet, at); v > 0; v--) {
        const struct check_version *version = &model->versions[v - 1];
        uint64_t changed = version->emptied;
        changed |= version->written;
        if ((changed & sim_tablet_bit(model, tablet->id)) != 0)
            return v;
    }
    return 0;
}

static const char *check_replica(struct sim_participant *participant,
                                 const struct check_table *model, const struct tablet *tablet)
{
    const struct retention *issued = &tablet->table->retention.issued;
    const char *problem = NULL;
    struct tablet_state state;
    if (participant->options.compaction_flush_rowsets == 0 ||
        tablet_set_last(participant->core.tablets, tablet->id) == 0)
        return NULL;
    tablet_set_state(participant->core.tablets, tablet->id, &state);
    if (state.manifest->retention.seq != issued->seq)
        problem = "a replica did not adopt the last retention record";
    else if (state.map.checkpoint.trimmed < last_change(model, tablet, issued->horizon) &&
             !sim_net_loses_copies(participant->net))
        problem = "a replica did not trim its changelog";
    tablet_state_close(&state);
    return problem;
}

static bool keeps_too_much(const struct check_table *model)
{
    version_t kept[RETENTION_KEPT_MAX];
    struct retention needed = {.horizon = model->readable.horizon, .kept = kept};
    for (uint32_t i = 0; i < model->readable.kept_count; i++)
        retention_add(&needed, model->readable.kept[i]);
    for (version_t v = model->count; v > needed.horizon; v--)
        if (model->key_model == KEY_UNIQUE && model->versions[v - 1].reverts != 0)
            retention_add_onward(&needed,
                                 model->versions[v - 1].loads[0]->commit_options.revert.read);
    for (version_t v = needed.horizon; v < model->count; v++)
        if (model->versions[v].restore)
            retention_add(&needed, model->versions[v].parent);
    return !retention_is_subset(&model->issued, &needed);
}

static const char *check_table(const struct sim_check *check, const struct table *table,
                               const struct check_table *model)
{
    struct sim_policy policy = policy_of(check, table);
    const char *problem = NULL;
    if (table->retention.hold_count > 0)
        return "a hold did not expire";
    if (table->retention.action_count > 0)
        return "a requested job did not complete";
    if (policy.seconds < RETENTION_SECONDS_DEFAULT &&
        model->readable.horizon + policy.versions <= table->visible)
        return "old versions did not expire";
    if (keeps_too_much(model))
        return "expired versions were not released";
    for (uint32_t bucket = 0; bucket < table->tablet_count; bucket++) {
        const struct tablet *tablet = table->tablets[bucket];
        for (unsigned i = 0; i < tablet->replica_count && problem == NULL; i++)
            if (tablet->replicas[i].node != 0)
                problem = check_replica(&check->participants[tablet->replicas[i].node - 1], model,
                                        tablet);
    }
    return problem;
}

const char *sim_check_cleaned(const struct sim_check *check)
{
    const struct state *state = sim_coordinator_state(sim_coordinator_newest(check->coordinators));
    const char *problem = NULL;
    for (uint32_t i = 0; i < check->table_count && problem == NULL; i++) {
        const struct table *table = catalog_table_by_id(&state->catalog, check->tables[i].id);
        if (table != NULL && !table->purged)
            problem = check_table(check, table, &check->tables[i]);
    }
    return problem;
}
