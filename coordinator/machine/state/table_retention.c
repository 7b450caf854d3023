/* SPDX-License-Identifier: Apache-2.0 */
/* Lookups and encoding of savepoints, holds and requested actions. */
#include "coordinator/machine/state/table_retention.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/invariant.h"

const char *table_retention_check(const struct table_retention *retention, version_t visible)
{
    REQUIRE(retention->horizon <= visible, "the latest version has expired");
    REQUIRE(holds_limit(retention, retention->horizon) == retention->horizon,
            "the version of a hold has expired");
    for (uint32_t i = 0; i < retention->savepoint_count; i++)
        REQUIRE(retention->savepoints[i].version <= visible,
                "the version of a savepoint is not visible");
    for (uint32_t i = 0; i < retention->restore_count; i++) {
        const struct restore *restore = &retention->restores[i];
        REQUIRE(restore->parent < restore->version, "a restore does not follow its parent");
        REQUIRE(i == 0 || restore[-1].version < restore->version, "the restores are out of order");
    }
    for (uint32_t i = 0; i < retention->revert_count; i++) {
        const struct revert *revert = &retention->reverts[i];
        REQUIRE(revert->load <= revert->target && revert->target <= revert->read &&
                    revert->read < revert->version,
                "a revert does not follow its target");
        REQUIRE(i == 0 || revert[-1].version < revert->version, "the reverts are out of order");
    }
    REQUIRE(table_retention_allows(retention, &retention->issued),
            "the retention record lets replicas delete a version that is needed");
    return NULL;
}

RECORD_DEFINE(savepoint, SAVEPOINT_FIELDS, );
RECORD_DEFINE(restore, RESTORE_FIELDS, );
RECORD_DEFINE(revert, REVERT_FIELDS, );
RECORD_DEFINE(undo, UNDO_FIELDS, );
RECORD_DEFINE(past_undos, PAST_UNDOS_FIELDS, );
RECORD_DEFINE(hold, HOLD_FIELDS, );
RECORD_DEFINE(rebucket, REBUCKET_FIELDS, );
RECORD_DEFINE(clean_scope, CLEAN_SCOPE_FIELDS, );
RECORD_DEFINE(erasure, ERASURE_FIELDS, );
RECORD_DEFINE(table_action, TABLE_ACTION_FIELDS, );
RECORD_DEFINE(table_retention, TABLE_RETENTION_FIELDS, );

struct savepoint *savepoint_find(const struct table_retention *retention, const char *name)
{
    for (uint32_t i = 0; i < retention->savepoint_count; i++)
        if (strcmp(retention->savepoints[i].name, name) == 0)
            return &retention->savepoints[i];
    return NULL;
}

const struct savepoint *savepoint_of_version(const struct table_retention *retention,
                                             version_t version)
{
    for (uint32_t i = 0; i < retention->savepoint_count; i++)
        if (retention->savepoints[i].version == version)
            return &retention->savepoints[i];
    return NULL;
}

const struct savepoint *savepoint_at_time(const struct table_retention *retention, uint64_t us)
{
    for (uint32_t i = 0; i < retention->savepoint_count; i++)
        if (retention->savepoints[i].from_us <= us && us < retention->savepoints[i].until_us)
            return &retention->savepoints[i];
    return NULL;
}

static int compare_restore(const void *key, const void *item)
{
    version_t version = *(const version_t *)key;
    const struct restore *restore = item;

    return version < restore->version ? -1 : version > restore->version;
}

const struct restore *restore_find(const struct table_retention *retention, version_t version)
{
    if (retention->restore_count == 0)
        return NULL;
    return bsearch(&version, retention->restores, retention->restore_count,
                   sizeof *retention->restores, compare_restore);
}

static int compare_revert(const void *key, const void *item)
{
    const version_t version = *(const version_t *)key;
    const struct revert *revert = item;

    return (version > revert->version) - (version < revert->version);
}

const struct revert *revert_find(const struct table_retention *retention, version_t version)
{
    if (retention->revert_count == 0)
        return NULL;
    return bsearch(&version, retention->reverts, retention->revert_count,
                   sizeof *retention->reverts, compare_revert);
}

struct hold *hold_find(const struct table_retention *retention, const char *name)
{
    for (uint32_t i = 0; i < retention->hold_count; i++)
        if (strcmp(retention->holds[i].name, name) == 0)
            return &retention->holds[i];
    return NULL;
}

struct table_action *table_action_find(const struct table_retention *retention, uint64_t id)
{
    for (uint32_t i = 0; i < retention->action_count; i++)
        if (retention->actions[i].id == id)
            return &retention->actions[i];
    return NULL;
}

uint32_t table_action_count(const struct table_retention *retention, enum action_kind kind)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < retention->action_count; i++)
        count += retention->actions[i].kind == kind;
    return count;
}

version_t holds_limit(const struct table_retention *retention, version_t horizon)
{
    for (uint32_t i = 0; i < retention->hold_count; i++)
        if (retention->holds[i].version < horizon)
            horizon = retention->holds[i].version;
    for (uint32_t i = 0; i < retention->action_count; i++)
        if (retention->actions[i].copy.phase != COPY_ONCE &&
            retention->actions[i].version < horizon)
            horizon = retention->actions[i].version;
    return horizon;
}

bool table_retention_allows(const struct table_retention *retention, const struct retention *record)
{
    for (uint32_t i = 0; i < retention->savepoint_count; i++)
        if (!retention_keeps(record, retention->savepoints[i].version))
            return false;
    for (uint32_t i = 0; i < retention->restore_count; i++)
        if (retention->restores[i].version > record->horizon &&
            !retention_keeps(record, retention->restores[i].parent))
            return false;
    for (uint32_t i = 0; i < retention->revert_count; i++)
        if (revert_excludes_horizon(&retention->reverts[i], record->horizon))
            return false;
    return record->horizon <= retention->horizon;
}

size_t table_retention_bytes(const struct table_retention *retention)
{
    return retention->issued.kept_count * sizeof *retention->issued.kept +
           retention->savepoint_count * sizeof *retention->savepoints +
           retention->hold_count * sizeof *retention->holds +
           retention->restore_count * sizeof *retention->restores +
           retention->revert_count * sizeof *retention->reverts +
           retention->past_undos.count * sizeof *retention->past_undos.list +
           retention->hidden.count * sizeof *retention->hidden.list +
           retention->action_count * sizeof *retention->actions;
}
