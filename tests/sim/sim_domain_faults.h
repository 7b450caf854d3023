/* SPDX-License-Identifier: Apache-2.0 */
/* Random lasting faults of several nodes, for layouts with three failure domains. A domain is killed,
 * paused, slow or cut off, two domains are cut from each other, or two participants that share a
 * tablet are killed. */
#ifndef TG_TESTS_SIM_SIM_DOMAIN_FAULTS_H
#define TG_TESTS_SIM_SIM_DOMAIN_FAULTS_H

#include "tests/sim/sim_net.h"

/* Begins one such fault. Some killed participants stay down for a few seconds longer. */
void sim_domain_faults_begin(struct sim_net *net, uint64_t span_us);
/* Begins them at random intervals until the workload stops. */
void sim_domain_faults_start(struct sim_net *net);

#endif
