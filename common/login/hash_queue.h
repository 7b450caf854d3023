/* SPDX-License-Identifier: Apache-2.0 */
/* Runs guard_hash() for logins that returned TG_INCOMPLETE, on another thread. One runs at a time, so
 * anonymous clients can occupy at most one CPU, and client addresses take turns. Event loop only. */
#ifndef TG_COMMON_LOGIN_HASH_QUEUE_H
#define TG_COMMON_LOGIN_HASH_QUEUE_H

#include "common/login/guard.h"
#include "common/net/loop.h"

struct hash_wait;

/* Copies the strings. `done` runs in a later turn, frees the wait, and should repeat the login. A connection
 * may have one wait, which bounds their number. The guard must outlive the loop. */
struct hash_wait *hash_queue_add(struct guard *guard, struct loop *loop, const char *user,
                                 const char *password, const char *peer, void (*done)(void *data),
                                 void *data);
/* `done` will not run. Accepts NULL. */
void hash_queue_cancel(struct hash_wait *wait);

#endif
