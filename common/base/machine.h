/* SPDX-License-Identifier: Apache-2.0 */
/* The memory and CPUs that this process may use. Everything that is sized by them asks here. */
#ifndef TG_COMMON_BASE_MACHINE_H
#define TG_COMMON_BASE_MACHINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The lower of physical memory and the control group's limit, in bytes. */
uint64_t machine_memory(void);
/* The lower of the CPUs in the affinity mask, which the kernel restricts to the cpuset, and the
 * control group's quota. At least 1. It reads files, so keep the result. */
unsigned machine_cpus(void);
/* How long the main thread has run or waited for a CPU, as opposed to being idle, blocked or stopped. If
 * the kernel does not say, the CPU time of the process. Any thread. */
uint64_t machine_main_thread_busy_us(void);

/* Reads a file into `text`, NUL-terminated and truncated to `size`. Returns false if it cannot. */
typedef bool machine_read_file(void *data, const char *path, char *text, size_t size);

/* UINT64_MAX stands for no limit. */
struct cgroup_limits {
    uint64_t memory_bytes;
    uint64_t cpus; /* the quota, rounded up */
};

/* The lowest limits of the process's control group and its ancestors, version 2 or 1. See
 * cgroups(7). Does no I/O of its own. */
struct cgroup_limits machine_cgroup_limits(machine_read_file *read_file, void *data);

#endif
