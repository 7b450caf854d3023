/* SPDX-License-Identifier: Apache-2.0 */
/* Which versions can be reverted exactly (docs/guide/revert.md). Pure. */
#ifndef TG_COORDINATOR_MACHINE_STATE_REVERT_H
#define TG_COORDINATOR_MACHINE_STATE_REVERT_H

#include "common/proto/msg_revert.h"
#include "coordinator/machine/state/state.h"

/* Reverts may use half the limit on hidden loads. The rest is for restores, which hide loads
 * again. */
enum { HIDDEN_BY_REVERTS_MAX = HIDDEN_LOADS_MAX / 2 };

/* The revert that undid `target`, or NULL. */
const struct revert *revert_of_target(const struct table *table, version_t target);
/* The version whose rows a revert of `target` hides or shows again. */
version_t revert_load(const struct table *table, version_t target);
/* The earliest version that a revert of `target` on top of version `at` may read. That is the one
 * before `target`, unless later reverts of a UNIQUE table have changed which of the loads up to it
 * count, or `target` undid a revert that may have been inexact. */
version_t revert_base(const struct table *table, version_t target, version_t at);
/* Fills in `written`, `base`, `passed` and `emptied`, given `version` and `at`. The caller closes
 * the message. */
void revert_describe(const struct table *table, struct msg_revert *message);

/* Checks, without reading rows, that `target` can be reverted: that the versions from revert_base
 * on are readable, and that the table was not replaced since. Errors: TG_NOT_YET, TG_EXPIRED,
 * TG_REFUSED, TG_CONFLICT. */
int revert_check_target(const struct state *state, const struct table *table, version_t target,
                        struct tg_errmsg *msg);
/* Checks that no later revert or restore may have undone `revert`. Returns 0 or TG_CONFLICT. */
int revert_check_in_effect(const struct state *state, const struct table *table,
                           const struct revert *revert, struct tg_errmsg *msg);
/* Checks that a revert which a participant has planned can be the table's next version. Errors are
 * those of revert_check_target, and TG_INVALID for an inconsistent plan. */
int revert_check_plan(const struct state *state, const struct table *table,
                      const struct revert_options *plan, struct tg_errmsg *msg);

#endif
