/* SPDX-License-Identifier: Apache-2.0 */
/* Parsing and encoding of commit conditions and overwrites. */
#include "common/catalog/load_intent.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/catalog/partition.h"

_Static_assert((int)REVERT_PARTITIONS_MAX == PARTITIONS_MAX, "a revert may list every partition");

RECORD_DEFINE(commit_condition, COMMIT_CONDITION_FIELDS, );
RECORD_DEFINE(revert_partition, REVERT_PARTITION_FIELDS, );
RECORD_DEFINE(revert_intent, REVERT_INTENT_FIELDS, );
RECORD_DEFINE(load_intent, LOAD_INTENT_FIELDS, );

static int parse_version(const char *name, const char *text, version_t *version,
                         struct tg_errmsg *msg)
{
    if (text != NULL && !ascii_parse_uint(text, 0, UINT64_MAX, version))
        return tg_fail(msg, TG_INVALID, "header '%s' must be a version number, not '%.64s'", name,
                       text);
    return 0;
}

int commit_condition_parse(const char *if_version, const char *if_unchanged_since,
                           struct commit_condition *condition, struct tg_errmsg *msg)
{
    *condition = (struct commit_condition){.has_version = if_version != NULL,
                                           .has_since = if_unchanged_since != NULL};
    int err = parse_version("if_version", if_version, &condition->version, msg);

    return err != 0
               ? err
               : parse_version("if_unchanged_since", if_unchanged_since, &condition->since, msg);
}

struct load_intent load_intent_copy(const struct load_intent *intent)
{
    struct load_intent copy = *intent;

    if (intent->partitions != NULL)
        copy.partitions = tg_must_strdup(intent->partitions);
    if (intent->revert.partitions != NULL)
        record_copy(revert_intent_record, &intent->revert, &copy.revert);
    return copy;
}
