/* SPDX-License-Identifier: Apache-2.0 */
/* Sets the CPU limit before main, and prints the line that tests/run.py reads after it. */
#include "tests/lib/time_limit.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

static unsigned factor = 1;
static unsigned cpu_limit_s;
static pid_t limited_pid; /* a child of the test must not print */

/* Returns 0 if the variable is not set. */
static unsigned number_from_environment(const char *name)
{
    const char *text = getenv(name);
    return text != NULL ? (unsigned)strtoul(text, NULL, 10) : 0;
}

__attribute__((constructor)) static void set_limits(void)
{
    const unsigned given = number_from_environment("TIDEGATE_TEST_TIME_FACTOR");
    struct rlimit limit;

    if (given > 0)
        factor = given;
    cpu_limit_s = number_from_environment("TIDEGATE_TEST_CPU_S");
    unsetenv("TIDEGATE_TEST_CPU_S"); /* the test may execute itself */
    if (cpu_limit_s == 0 || getrlimit(RLIMIT_CPU, &limit) != 0)
        return;
    limit.rlim_cur = cpu_limit_s;
    if (setrlimit(RLIMIT_CPU, &limit) == 0) /* otherwise a lower limit applies already */
        limited_pid = getpid();
}

__attribute__((destructor)) static void print_cpu_time(void)
{
    if (getpid() == limited_pid)
        printf("CPU time: %.2f of %u s\n", (double)clock() / CLOCKS_PER_SEC, cpu_limit_s);
}

unsigned test_time_factor(void)
{
    return factor;
}

int64_t test_thread_cpu_us(void)
{
    struct timespec now;

    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}
