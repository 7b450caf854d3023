/* SPDX-License-Identifier: Apache-2.0 */
/* Directories for simulated disks: in /dev/shm if it has enough space, otherwise in TMPDIR. */
#ifndef TG_TESTS_SIM_SIM_SCRATCH_H
#define TG_TESTS_SIM_SIM_SCRATCH_H

#include <sys/types.h>

enum { SIM_SCRATCH_BYTES = 256 };

/* Creates a directory. sim_disk_close or sim_scratch_clear removes it. */
void sim_scratch_make(char path[SIM_SCRATCH_BYTES]);
/* Removes this process's directories. */
void sim_scratch_clear(void);
/* Removes the directories of a process that has exited. */
void sim_scratch_clear_of(pid_t pid);

#endif
