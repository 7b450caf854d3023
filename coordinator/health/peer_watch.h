/* SPDX-License-Identifier: Apache-2.0 */
/* Polls the other coordinators with MSG_STATUS and records their status. Loop thread only. */
#ifndef TG_COORDINATOR_HEALTH_PEER_WATCH_H
#define TG_COORDINATOR_HEALTH_PEER_WATCH_H

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/net/loop.h"
#include "coordinator/health/peer_status.h"

struct peer_watch;

/* on_update, which may be NULL, is called after each response has been recorded. */
int peer_watch_open(struct loop *loop, const char *secret, struct clock *clock, uint64_t self,
                    void (*on_update)(void *data, const struct msg_status_reply *status),
                    void *data, struct peer_watch **watch, struct tg_errmsg *msg);
/* Accepts NULL. */
void peer_watch_close(struct peer_watch *watch);
/* Replaces the set of peers and polls them immediately. */
void peer_watch_set(struct peer_watch *watch, const struct coordinator_infos *infos);
const struct peer_table *peer_watch_table(const struct peer_watch *watch);

#endif
