/* SPDX-License-Identifier: Apache-2.0 */
/* The option `zone` of both kinds of node. */
#ifndef TG_COMMON_PROTO_NODE_ZONE_H
#define TG_COMMON_PROTO_NODE_ZONE_H

#include "common/base/err.h"

/* Returns 0 for a valid name or "", and otherwise TG_INVALID. */
int node_zone_check(const char *zone, struct tg_errmsg *msg);

#endif
