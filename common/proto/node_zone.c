/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the name of a zone. */
#include "common/proto/node_zone.h"

#include <ctype.h>
#include <string.h>

int node_zone_check(const char *zone, struct tg_errmsg *msg)
{
    for (const char *c = zone; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c) && strchr("-_.", *c) == NULL)
            return tg_fail(msg, TG_INVALID,
                           "invalid zone \"%s\"; use letters, digits, '-', '_' and '.'", zone);
    return 0;
}
