/* SPDX-License-Identifier: Apache-2.0 */
/* Linking this file replaces participant/ingest/tablet_router.c. This router ignores the rows of a load and
 * writes the rowsets of sim_content.h to every tablet of its plan. The checker can thus
 * regenerate the rows, and small rowsets can have several segments and blocks. */
#ifndef TG_TESTS_SIM_SIM_ROUTER_H
#define TG_TESTS_SIM_SIM_ROUTER_H

#include "common/proto/msg_txn.h"

/* Called on a load's worker before it writes. `data` is that of its load_request. */
typedef void sim_router_planned(void *data, const struct msg_txn_begin_reply *plan);

void sim_router_on_plan(sim_router_planned *planned);

#endif
