/* SPDX-License-Identifier: Apache-2.0 */
/* Orders about coordinators over HTTP, and waiting until they are carried out: for `tidegate
 * coordinator` and `tidegate cluster`. */
#ifndef TG_CLIENT_COORDINATOR_ADMIN_H
#define TG_CLIENT_COORDINATOR_ADMIN_H

#include "client/client.h"

enum { COORDINATOR_ADMIN_STEP_MS = 100, COORDINATOR_ADMIN_TRIES_MS = 10000 };

/* verb: list, add ("4=host:raft:rpc:http"), drop ("4"), transfer ("4" or NULL). Data as GET
 * /api/coordinators says it; the caller closes doc. TG_INVALID (the text), or the server's
 * verdict. */
int coordinator_admin(struct client *client, const char *verb, const char *id,
                      struct json_doc **doc, const struct json_value **data, struct tg_errmsg *msg);
/* Until the one added votes, the one dropped is gone, another one leads than `leader`, which the
 * order's answer named. TG_TIMEOUT. */
int coordinator_admin_wait(struct client *client, const char *verb, const char *id, uint64_t leader,
                           uint64_t timeout_ms, struct tg_errmsg *msg);
uint64_t coordinator_admin_id(const char *id);

#endif
