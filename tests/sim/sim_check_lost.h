/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that a version is declared lost only if the injected data loss destroyed it and no
 * participant has it bound. Sealed but unbound rowsets after a lost version are not checked. */
#ifndef TG_TESTS_SIM_SIM_CHECK_LOST_H
#define TG_TESTS_SIM_SIM_CHECK_LOST_H

#include "tests/sim/sim_check.h"
#include "tests/sim/sim_check_model.h"

/* Call before injecting unrecoverable data loss. `wiped` is a bitmask of node ids; `forced` is set
 * if the operator will use --force. */
void sim_check_expect_loss(struct sim_check *check, unsigned wiped, bool forced);
/* The transaction that committed a version, or NULL if it has been evicted. */
const struct txn *sim_check_version_txn(struct sim_net *net, const struct state *state,
                                        const struct table *table, version_t version);
/* Records and validates newly declared losses. */
void sim_check_record_lost(struct sim_check *check, const struct state *state,
                           const struct table *table, struct check_table *model);
/* Whether this version of the tablet was declared lost. */
bool sim_check_is_lost(const struct check_table *model, tablet_id tablet, version_t version);

#endif
