/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the limits of the machine and of the control group. */
#include "common/base/machine.h"

#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"

enum { CGROUP_LIST_BYTES = 8192, CGROUP_PATH_BYTES = 1024, CPU_SETS = 8 /* of 1024 CPUs each */ };

struct walk {
    machine_read_file *read_file;
    void *data;
    char dir[CGROUP_PATH_BYTES + 64];
    struct cgroup_limits lowest;
};

/* Returns the first or second number of a file; 0 if it is missing, "max" or -1. */
static uint64_t read_number(const struct walk *walk, const char *file, bool second)
{
    char path[sizeof walk->dir + 32], text[64];

    snprintf(path, sizeof path, "%s/%s", walk->dir, file);
    if (!walk->read_file(walk->data, path, text, sizeof text))
        return 0;
    const long long number = strtoll(text + (second ? strcspn(text, " ") : 0), NULL, 10);
    return number > 0 ? (uint64_t)number : 0;
}

static void limit_memory(struct walk *walk, uint64_t bytes)
{
    if (bytes > 0)
        walk->lowest.memory_bytes = MIN(walk->lowest.memory_bytes, bytes);
}

static void limit_cpus(struct walk *walk, uint64_t quota_us, uint64_t period_us)
{
    if (quota_us > 0 && period_us > 0)
        walk->lowest.cpus = MIN(walk->lowest.cpus, (quota_us - 1) / period_us + 1);
}

static void read_v2(struct walk *walk)
{
    limit_memory(walk, read_number(walk, "memory.max", false));
    limit_cpus(walk, read_number(walk, "cpu.max", false), read_number(walk, "cpu.max", true));
}

static void read_v1_memory(struct walk *walk)
{
    limit_memory(walk, read_number(walk, "memory.limit_in_bytes", false));
}

static void read_v1_cpu(struct walk *walk)
{
    limit_cpus(walk, read_number(walk, "cpu.cfs_quota_us", false),
               read_number(walk, "cpu.cfs_period_us", false));
}

/* In a container without its own cgroup namespace, the group is mounted as the root and its path
 * does not exist. Walking up to the root covers that too. */
static void walk_up(struct walk *walk, const char *mount, const char *group,
                    void (*read_group)(struct walk *walk))
{
    for (size_t len = strnlen(group, CGROUP_PATH_BYTES) + 1; len-- > 0;) {
        if (group[len] != '\0' && group[len] != '/')
            continue;
        snprintf(walk->dir, sizeof walk->dir, "/sys/fs/cgroup%s%.*s", mount, (int)len, group);
        read_group(walk);
    }
}

struct cgroup_limits machine_cgroup_limits(machine_read_file *read_file, void *data)
{
    struct walk walk = {.read_file = read_file, .data = data, .lowest = {UINT64_MAX, UINT64_MAX}};
    char list[CGROUP_LIST_BYTES], *lines, *names;

    if (!read_file(data, "/proc/self/cgroup", list, sizeof list))
        return walk.lowest;
    /* Each line is "id:controllers:path". That of version 2 lists no controllers. */
    for (char *line = strtok_r(list, "\n", &lines); line != NULL;
         line = strtok_r(NULL, "\n", &lines)) {
        char *controllers = strchr(line, ':');
        char *group = controllers != NULL ? strchr(++controllers, ':') : NULL;

        if (group == NULL)
            continue;
        *group++ = '\0';
        if (controllers[0] == '\0')
            walk_up(&walk, "", group, read_v2);
        for (const char *name = strtok_r(controllers, ",", &names); name != NULL;
             name = strtok_r(NULL, ",", &names)) {
            if (strcmp(name, "memory") == 0)
                walk_up(&walk, "/memory", group, read_v1_memory);
            if (strcmp(name, "cpu") == 0) /* a link, if it is mounted as cpu,cpuacct */
                walk_up(&walk, "/cpu", group, read_v1_cpu);
        }
    }
    return walk.lowest;
}

static bool read_system_file(void *data, const char *path, char *text, size_t size)
{
    FILE *file = fopen(path, "re");

    (void)data;
    if (file == NULL)
        return false;
    text[fread(text, 1, size - 1, file)] = 0;
    fclose(file);
    return true;
}

uint64_t machine_memory(void)
{
    const long pages = sysconf(_SC_PHYS_PAGES), page_bytes = sysconf(_SC_PAGESIZE);
    const uint64_t limit = machine_cgroup_limits(read_system_file, NULL).memory_bytes;

    TG_CHECK(pages > 0 && page_bytes > 0);
    return MIN(limit, (uint64_t)pages * (uint64_t)page_bytes);
}

unsigned machine_cpus(void)
{
    const uint64_t quota = machine_cgroup_limits(read_system_file, NULL).cpus;
    cpu_set_t sets[CPU_SETS];

    if (sched_getaffinity(0, sizeof sets, sets) != 0)
        return 1;
    const uint64_t allowed = (uint64_t)CPU_COUNT_S(sizeof sets, sets);
    return (unsigned)MIN(quota, allowed);
}

/* The file stays open, so that a shortage of descriptors cannot change what is measured. */
static int schedstat_fd;

static void open_schedstat(void)
{
    schedstat_fd = open("/proc/self/schedstat", O_RDONLY | O_CLOEXEC);
}

uint64_t machine_main_thread_busy_us(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    char text[96] = "", *rest;

    pthread_once(&once, open_schedstat);
    if (pread(schedstat_fd, text, sizeof text - 1, 0) <= 0)
        return (uint64_t)clock(); /* POSIX fixes its unit at a microsecond */
    const uint64_t ran_ns = strtoull(text, &rest, 10);
    return (ran_ns + strtoull(rest, NULL, 10)) / 1000;
}
