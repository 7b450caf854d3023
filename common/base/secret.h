/* SPDX-License-Identifier: Apache-2.0 */
/* Ways to pass a password or key to a program without showing it in `ps`. Call them at startup. */
#ifndef TG_COMMON_BASE_SECRET_H
#define TG_COMMON_BASE_SECRET_H

#include <stddef.h>

#include "common/base/err.h"

/* Reads the first line of a file, without its line ending. For the path "-", prompts with `what` on
 * the terminal instead, without echo. Returns TG_IO, or TG_INVALID if it is empty or too long. */
int secret_read(const char *path, const char *what, char *out, size_t cap, struct tg_errmsg *msg);

/* Overwrites a part of argv. Other users could read it until then. */
void secret_hide(const char *argument);

#endif
