/* SPDX-License-Identifier: Apache-2.0 */
/* Linking this file replaces common/net/loop.c with an event loop that runs on a fiber, in virtual
 * time. A loop belongs to the process that opened it and ends only with that process. loop_post may
 * also be called from the scheduler. */
#ifndef TG_TESTS_SIM_SIM_LOOP_H
#define TG_TESTS_SIM_SIM_LOOP_H

#include <stdbool.h>

#include "common/net/loop.h"

/* False once its process has been killed. */
bool sim_loop_is_alive(const struct loop *loop);

#endif
