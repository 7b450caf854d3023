/* SPDX-License-Identifier: Apache-2.0 */
/* Loopback ports that stay reserved while a server is down, so that tests can run in parallel.
 *
 * A block is the ports 8030-8099 and 9000-9029 plus an offset that is a multiple of 100. Blocks do
 * not overlap and lie below the kernel's ephemeral range. A process owns a block while it keeps
 * 8099 + offset bound, which works across users and ends when the process does. Ports in
 * tests/lib/tide.py follows the same protocol. */
#ifndef TG_TESTS_LIB_TEST_PORTS_H
#define TG_TESTS_LIB_TEST_PORTS_H

#include <stdint.h>

/* Reserves a block until *fd is closed and returns its --port-offset. Aborts if none is free. */
unsigned test_ports_reserve(int *fd);
/* Returns a new port, reserved until the process exits. Use it instead of port 0 for a server that
 * restarts or must be unreachable. Not thread-safe. */
uint16_t test_ports_next(void);

#endif
