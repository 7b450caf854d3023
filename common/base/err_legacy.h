/* SPDX-License-Identifier: Apache-2.0 */
/* Nodes of 0.2.0 send errors without causes. Remove this when they can no longer be peers. */
#ifndef TG_COMMON_BASE_ERR_LEGACY_H
#define TG_COMMON_BASE_ERR_LEGACY_H

#include "common/base/err.h"

/* Sets the cause and the number from the text. `err` is the response's code, or 0 if it has none. */
void err_legacy_find_cause(int err, struct tg_errmsg *msg);

#endif
