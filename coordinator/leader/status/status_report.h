/* SPDX-License-Identifier: Apache-2.0 */
/* Judges the facts: whether loads and reads work, what is wrong, and what to do. GET /api/status, SHOW
 * CLUSTER STATUS, `tidegate status` and the console all show this result. No I/O; the output has a fixed
 * maximum size. */
#ifndef TG_COORDINATOR_LEADER_STATUS_STATUS_REPORT_H
#define TG_COORDINATOR_LEADER_STATUS_STATUS_REPORT_H

#include "common/access/users.h"
#include "common/base/json.h"
#include "common/operation/result.h"
#include "coordinator/leader/status/status_facts.h"

/* A user without ADMIN_PRIV is shown the problems of the tables that they may see, and outages of the
 * whole cluster. The response is `Status` in docs/reference/openapi.yaml. */
void status_print(const struct status_facts *facts, const struct users *users, const char *user,
                  struct json_writer *out);
/* Appends a row for each problem: name, severity, tables, nodes, reason and action. */
void status_list(const struct status_facts *facts, const struct users *users, const char *user,
                 struct result *out);

#endif
