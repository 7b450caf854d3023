/* SPDX-License-Identifier: Apache-2.0 */
/* What a load asks of its commit besides adding rows. See docs/guide/commits.md. All functions are pure. */
#ifndef TG_COMMON_CATALOG_LOAD_INTENT_H
#define TG_COMMON_CATALOG_LOAD_INTENT_H

#include "common/base/err.h"
#include "common/codec/record.h"
#include "common/types/ids.h"

enum { INTENT_PARTITIONS_BYTES_MAX = 32 * 1024 };

/* The zero value always holds. */
#define COMMIT_CONDITION_FIELDS(F)                                                             \
    F(UINT(version_t), version) /* must be the table's last committed version */               \
    F(UINT(version_t), since)   /* no later version may have changed the partitions written */ \
    F(BOOL, has_version)                                                                       \
    F(BOOL, has_since)
RECORD_DECLARE(commit_condition, COMMIT_CONDITION_FIELDS);

enum { REVERT_PARTITIONS_MAX = 4096 };

#define REVERT_PARTITION_FIELDS(F) \
    F(UINT(partition_id), id)      \
    F(UINT(uint64_t), rows) /* that the revert changes */
RECORD_DECLARE(revert_partition, REVERT_PARTITION_FIELDS);

/* All zero unless the load is a revert. `partitions` are those that the reverted version wrote. */
#define REVERT_INTENT_FIELDS(F)                                          \
    F(UINT(version_t), version) /* to revert */                          \
    F(UINT(version_t), read)    /* the latest one when it was planned */ \
    F(LIST(RECORD(revert_partition), partition_count, REVERT_PARTITIONS_MAX), partitions)
RECORD_DECLARE(revert_intent, REVERT_INTENT_FIELDS);

#define LOAD_INTENT_FIELDS(F)                                                                      \
    F(RECORD(commit_condition), condition)                                                         \
    F(BOOL, overwrite)                                                                             \
    F(BOOL, full_plan) /* set by the leader: it has asked for all partitions */                    \
    F(TEXT(INTENT_PARTITIONS_BYTES_MAX), partitions) /* names to overwrite; NULL for all */        \
    F(ADDED(UINT(partition_id)), staged) /* the partition that it fills for a rebucketing, or 0 */ \
    F(SINCE(2, RECORD(revert_intent)), revert)
RECORD_DECLARE(load_intent, LOAD_INTENT_FIELDS);

static inline bool commit_condition_is_set(const struct commit_condition *condition)
{
    return condition->has_version || condition->has_since;
}

/* Whether the load only adds rows, unconditionally. */
static inline bool load_intent_is_plain(const struct load_intent *intent)
{
    return !commit_condition_is_set(&intent->condition) && !intent->overwrite &&
           intent->staged == 0 && intent->revert.version == 0;
}

/* Parses the values of the two headers; NULL means absent. Returns 0 or TG_INVALID. */
int commit_condition_parse(const char *if_version, const char *if_unchanged_since,
                           struct commit_condition *condition, struct tg_errmsg *msg);
/* A deep copy. Terminates the process if out of memory. */
struct load_intent load_intent_copy(const struct load_intent *intent);

#endif
