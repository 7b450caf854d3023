/* SPDX-License-Identifier: Apache-2.0 */
/* The limits of control groups. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#include "common/base/machine.h"

/* `data` lists paths and contents in turn. */
static bool read_listed(void *data, const char *path, char *text, size_t size)
{
    for (const char *const *file = data; *file != NULL; file += 2)
        if (strcmp(*file, path) == 0)
            return snprintf(text, size, "%s", file[1]) >= 0;
    return false;
}

#define LIMITS(...) machine_cgroup_limits(read_listed, (const char *[]){__VA_ARGS__, NULL})
#define MEMORY(...) LIMITS(__VA_ARGS__).memory_bytes
#define CPUS(...)   LIMITS(__VA_ARGS__).cpus
#define SELF        "/proc/self/cgroup"
#define FS          "/sys/fs/cgroup"

static void test_memory(void **state)
{
    (void)state;
    assert_int_equal(MEMORY("/other", ""), UINT64_MAX);
    assert_int_equal(MEMORY(SELF, "nonsense\n:\n0::"), UINT64_MAX);
    assert_int_equal(MEMORY(SELF, "0::/\n", FS "/memory.max", "max\n"), UINT64_MAX);
    assert_int_equal(MEMORY(SELF, "0::/\n", FS "/memory.max", "1073741824\n"), 1 << 30);
    assert_int_equal(MEMORY(SELF, "0::/a/b:c/d\n", FS "/a/b:c/d/memory.max", "max\n",
                            FS "/a/b:c/memory.max", "500\n", FS "/a/memory.max", "700\n",
                            FS "/a/b/memory.max", "1\n"),
                     500);
    /* Version 1, with the group mounted as the root. */
    assert_int_equal(MEMORY(SELF, "5:cpu:/x\n4:blkio,memory:/docker/1\n0::/\n",
                            FS "/memory/memory.limit_in_bytes", "900\n",
                            FS "/memory/x/memory.limit_in_bytes", "1\n"),
                     900);
    assert_in_range(machine_memory(), 1 << 20, UINT64_MAX / 4);
}

static void test_cpu_quota(void **state)
{
    (void)state;
    assert_int_equal(CPUS(SELF, "0::/\n", FS "/cpu.max", "max 100000\n"), UINT64_MAX);
    assert_int_equal(CPUS(SELF, "0::/\n", FS "/cpu.max", "5 0\n"), UINT64_MAX);
    assert_int_equal(CPUS(SELF, "0::/\n", FS "/cpu.max", "5"), UINT64_MAX);
    assert_int_equal(CPUS(SELF, "0::/\n", FS "/cpu.max", "1000 100000\n"), 1);
    assert_int_equal(CPUS(SELF, "0::/\n", FS "/cpu.max", "200000 100000\n"), 2);
    assert_int_equal(CPUS(SELF, "0::/\n", FS "/cpu.max", "200001 100000\n"), 3);
    assert_int_equal(CPUS(SELF, "0::/a/b/c\n", FS "/a/b/c/cpu.max", "max 100000\n",
                          FS "/a/b/cpu.max", "8000 1000\n", FS "/a/cpu.max", "400000 100000\n"),
                     4);
    /* Version 1. The groups of cpuset and cpuacct do not count. */
    assert_int_equal(CPUS(SELF, "3:cpuset:/x\n2:cpu,cpuacct:/a/b\n", FS "/cpu/a/b/cpu.cfs_quota_us",
                          "-1\n", FS "/cpu/a/b/cpu.cfs_period_us", "100000\n",
                          FS "/cpu/a/cpu.cfs_quota_us", "250000\n", FS "/cpu/a/cpu.cfs_period_us",
                          "100000\n", FS "/cpu/x/cpu.cfs_quota_us", "1\n",
                          FS "/cpu/x/cpu.cfs_period_us", "1\n"),
                     3);
}

static void test_affinity(void **state)
{
    const int current = sched_getcpu();
    cpu_set_t one;

    (void)state;
    assert_true(current >= 0);
    CPU_ZERO(&one);
    CPU_SET((size_t)current, &one);
    assert_int_equal(sched_setaffinity(0, sizeof one, &one), 0);
    assert_int_equal(machine_cpus(), 1);
}

/* The fallback counts other times, so a change to it would make the figure jump. */
static void test_busy_time_needs_no_free_descriptor(void **state)
{
    struct rlimit limit;

    (void)state;
    const uint64_t before_us = machine_main_thread_busy_us();
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, limit.rlim_max}), 0);
    errno = 0;
    const uint64_t during_us = machine_main_thread_busy_us();
    const int code = errno;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_not_equal(code, EMFILE);
    assert_in_range(during_us, before_us, machine_main_thread_busy_us());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_memory),
        cmocka_unit_test(test_cpu_quota),
        cmocka_unit_test(test_affinity),
        cmocka_unit_test(test_busy_time_needs_no_free_descriptor),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
