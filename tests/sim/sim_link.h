/* SPDX-License-Identifier: Apache-2.0 */
/* Linking this file replaces common/rpc/rpc_link.c, so that a participant's real RPC clients, with
 * their timeouts and reconnects, run over the simulated network.
 *
 * As over TCP, each direction of a connection delivers its frames in order. A lost frame is sent again
 * and delays those behind it, or else it breaks the connection, which the client learns later. */
#ifndef TG_TESTS_SIM_SIM_LINK_H
#define TG_TESTS_SIM_SIM_LINK_H

/* A no-op that forces the linker to include the replacements. */
void sim_link_use(void);

#endif
