/* SPDX-License-Identifier: Apache-2.0 */
/* The names of the degrees of exactness. */
#include "common/catalog/exactness.h"

#include <strings.h>

static const char *const NAMES[] = {
    [EXACT_OFF] = "false", [EXACT_ALLOW_ROUNDING] = "allow_rounding", [EXACT_FULL] = "true"};

bool exactness_parse(const char *text, uint8_t *exactness)
{
    for (unsigned i = EXACT_OFF; i <= EXACT_FULL; i++) {
        if (strcasecmp(text, NAMES[i]) == 0) {
            *exactness = (uint8_t)i;
            return true;
        }
    }
    return false;
}

const char *exactness_name(enum exactness exactness)
{
    return NAMES[exactness];
}
