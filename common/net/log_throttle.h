/* SPDX-License-Identifier: Apache-2.0 */
/* Rate limiting for log messages that a remote peer can trigger. */
#ifndef TG_COMMON_NET_LOG_THROTTLE_H
#define TG_COMMON_NET_LOG_THROTTLE_H

#include <stdbool.h>
#include <stdint.h>

enum { LOG_THROTTLE_MS = 10 * 1000, LOG_THROTTLE_KEYS = 128 };

/* Returns true at most once per LOG_THROTTLE_MS for each (event, peer) pair, and at most
 * LOG_THROTTLE_KEYS times per interval in total. now_ms is monotonic. Thread-safe. */
bool log_throttle_allow(const char *event, const char *peer, uint64_t now_ms);

#endif
