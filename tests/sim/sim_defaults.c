/* SPDX-License-Identifier: Apache-2.0 */
/* A file of its own, because the options of the two programs cannot be included together. */
#include "tests/sim/sim_defaults.h"

#include "common/base/check.h"
#include "coordinator/process/options.h"

void sim_defaults_apply(struct coordinator_core_options *options)
{
    struct daemon_options *daemons = &options->daemons;
    struct coordinator_options o = {0};
    TG_CHECK(config_defaults(coordinator_option_table, coordinator_option_count, &o, NULL) == 0);
    options->participant_lease_ms = o.participant_lease_ms;
    daemons->precommit_timeout_ms = o.precommit_timeout_s * 1000;
    daemons->replace_dead_ms = o.replace_dead_after_s * 1000;
    daemons->compare_interval_ms = o.compare_interval_s * 1000;
    daemons->state_compare_interval_ms = o.compare_interval_s * 1000;
    daemons->clean_interval_ms = o.clean_interval_ms;
    daemons->changelog_keep_ms = o.changelog_keep_ms;
    daemons->archive_after_ms = o.archive_after_s * 1000;
    daemons->timeline_sealed_bytes = o.timeline_memory;
    daemons->timeline_summary_ms = o.timeline_summary_s * 1000;
}
