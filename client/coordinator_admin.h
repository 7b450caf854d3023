/* SPDX-License-Identifier: Apache-2.0 */
/* Admin commands for coordinator membership, sent over HTTP. */
#ifndef TG_CLIENT_COORDINATOR_ADMIN_H
#define TG_CLIENT_COORDINATOR_ADMIN_H

#include "client/client.h"

enum { COORDINATOR_ADMIN_STEP_MS = 100 };

/* Sends a command. verb and id are list, set-address ("4=host:raft:rpc:http"), drop ("4") or
 * transfer ("4" or NULL). *data is as for GET /api/coordinators; see client_call. Errors:
 * TG_INVALID (malformed id), and those of client_request and client_envelope. */
int coordinator_admin(struct client *client, const char *verb, const char *id,
                      const struct json_value **data, struct tg_errmsg *msg);
/* Waits until there is a voter at the entry's address, whatever its id (add), the coordinator has
 * left (drop), or leadership has moved from `leader` (transfer). Errors: TG_INVALID, TG_TIMEOUT. */
int coordinator_admin_wait(struct client *client, const char *verb, const char *id, uint64_t leader,
                           uint64_t timeout_ms, struct tg_errmsg *msg);
uint64_t coordinator_admin_id(const char *id);

#endif
