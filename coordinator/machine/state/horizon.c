/* SPDX-License-Identifier: Apache-2.0 */
/* The retention policy. */
#include "coordinator/machine/state/horizon.h"

#include <inttypes.h>
#include <sys/param.h>

#include "coordinator/machine/state/replica.h"

version_t horizon_by_count(const struct table *table, uint64_t keep)
{
    return keep <= table->visible ? table->visible - keep + 1 : 0;
}

version_t horizon_by_age(const struct state *state, const struct table *table, uint64_t elapsed_ms)
{
    if (table->retention.seconds > elapsed_ms / 1000)
        return 0;
    uint64_t then_ms = elapsed_ms - table->retention.seconds * 1000;
    if (then_ms >= state->elapsed_ms)
        return table->visible;
    return table_version_at(table, age_map_timestamp(&state->ages, then_ms));
}

version_t horizon_wanted(const struct state *state, const struct table *table, uint64_t keep,
                         uint64_t elapsed_ms)
{
    if (keep > 0)
        return horizon_by_count(table, keep);
    version_t by_count = horizon_by_count(table, table->retention.versions);
    version_t by_age = horizon_by_age(state, table, elapsed_ms);
    return MIN(by_count, by_age);
}

/* An open transaction sets no limit: it reads no version, and clean never touches staged rowsets. */
version_t horizon_allowed(const struct state *state, const struct table *table, version_t wanted)
{
    version_t horizon = holds_limit(&table->retention, MIN(wanted, table->visible));

    if (horizon > table->retention.horizon) {
        version_t limit = table_horizon_limit(state, table);
        horizon = MIN(horizon, limit);
    }
    return MAX(horizon, table->retention.horizon);
}

int horizon_check(const struct table *table, version_t version, bool onward, struct tg_errmsg *msg)
{
    const struct table_retention *retention = &table->retention;

    if (version > table->visible)
        return tg_fail(msg, TG_NOT_YET,
                       "version %" PRIu64 " of table %s does not exist yet; the latest is %" PRIu64,
                       version, table->name, table->visible);
    if (version >= retention->horizon ||
        (!onward && savepoint_of_version(retention, version) != NULL))
        return 0;
    return retention_fail_expired(
        msg, retention->horizon, "%sversion %" PRIu64 " of table %s %s expired;",
        onward ? "the changes after " : "", version, table->name, onward ? "have" : "has");
}
