/* SPDX-License-Identifier: Apache-2.0 */
/* The default options of a coordinator. */
#ifndef TG_TESTS_SIM_SIM_DEFAULTS_H
#define TG_TESTS_SIM_SIM_DEFAULTS_H

#include "coordinator/core/core.h"

/* Restores the periods that random runs shorten. */
void sim_defaults_apply(struct coordinator_core_options *options);

#endif
