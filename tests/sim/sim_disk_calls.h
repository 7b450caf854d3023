/* SPDX-License-Identifier: Apache-2.0 */
/* Linking this file routes libc's file calls through sim_disk.h. Files outside the simulated disks
 * are unaffected. */
#ifndef TG_TESTS_SIM_SIM_DISK_CALLS_H
#define TG_TESTS_SIM_SIM_DISK_CALLS_H

/* A no-op that forces the linker to include the replacements. */
void sim_disk_calls_use(void);

#endif
