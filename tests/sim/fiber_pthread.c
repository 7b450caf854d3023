/* SPDX-License-Identifier: Apache-2.0 */
/* The subset of pthreads that Tidegate and LMDB use, implemented on fibers. These definitions
 * override libc's, including for shared libraries. */
#include "tests/sim/fiber_pthread.h"

#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <string.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/sim/fiber.h"

enum { REALTIME_S_MIN = SIM_CLOCK_EPOCH_S / 2 };

void fiber_pthread_use(void)
{
}

/* ---- threads ---- */

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *data),
                   void *data)
{
    struct fiber_process *process = fiber_current_process();
    (void)attributes;
    TG_CHECK(process != NULL);
    *thread = (pthread_t)fiber_spawn(process, false, run, data);
    return 0;
}

int pthread_join(pthread_t thread, void **result)
{
    void *value = fiber_join((struct fiber *)thread);
    if (result != NULL)
        *result = value;
    return 0;
}

int pthread_detach(pthread_t thread)
{
    (void)thread;
    TG_NOT_REACHED();
}

/* Two CPUs, so that a seed does the same on every machine. */
unsigned __wrap_machine_cpus(void);
unsigned __wrap_machine_cpus(void)
{
    return 2;
}

/* ---- mutexes: the first word is the locked flag, and the second counts the waiters ---- */

static int *lock_word(pthread_mutex_t *mutex)
{
    return (int *)(void *)mutex;
}

int pthread_mutex_init(pthread_mutex_t *mutex, const pthread_mutexattr_t *attributes)
{
    (void)attributes;
    memset(mutex, 0, sizeof *mutex);
    return 0;
}

int pthread_mutex_destroy(pthread_mutex_t *mutex)
{
    (void)mutex;
    return 0;
}

int pthread_mutex_lock(pthread_mutex_t *mutex)
{
    while (*lock_word(mutex) != 0) {
        TG_CHECK(fiber_current() != NULL);
        lock_word(mutex)[1]++;
        fiber_wait(mutex, UINT64_MAX);
        lock_word(mutex)[1]--;
    }
    *lock_word(mutex) = 1;
    return 0;
}

int pthread_mutex_trylock(pthread_mutex_t *mutex)
{
    if (*lock_word(mutex) != 0)
        return EBUSY;
    *lock_word(mutex) = 1;
    return 0;
}

int pthread_mutex_unlock(pthread_mutex_t *mutex)
{
    *lock_word(mutex) = 0;
    if (lock_word(mutex)[1] != 0)
        fiber_wake_one(mutex);
    return 0;
}

/* The first word counts the readers, or is -1 for a writer. The second counts the waiters. */
static int take_rwlock(pthread_rwlock_t *lock, bool writes)
{
    int *words = (int *)lock;

    while (writes ? words[0] != 0 : words[0] < 0) {
        TG_CHECK(fiber_current() != NULL);
        words[1]++;
        fiber_wait(lock, UINT64_MAX);
        words[1]--;
    }
    words[0] = writes ? -1 : words[0] + 1;
    return 0;
}

int pthread_rwlock_rdlock(pthread_rwlock_t *lock)
{
    return take_rwlock(lock, false);
}

int pthread_rwlock_wrlock(pthread_rwlock_t *lock)
{
    return take_rwlock(lock, true);
}

int pthread_rwlock_unlock(pthread_rwlock_t *lock)
{
    int *words = (int *)lock;

    words[0] = words[0] < 0 ? 0 : words[0] - 1;
    if (words[0] == 0 && words[1] != 0)
        fiber_wake_all(lock);
    return 0;
}

int pthread_mutex_consistent(pthread_mutex_t *mutex)
{
    (void)mutex;
    return 0;
}

/* ---- condition variables ---- */

int pthread_cond_init(pthread_cond_t *condition, const pthread_condattr_t *attributes)
{
    (void)attributes;
    memset(condition, 0, sizeof *condition);
    return 0;
}

int pthread_cond_destroy(pthread_cond_t *condition)
{
    (void)condition;
    return 0;
}

int pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *mutex)
{
    pthread_mutex_unlock(mutex);
    fiber_wait(condition, UINT64_MAX);
    pthread_mutex_lock(mutex);
    return 0;
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex,
                           const struct timespec *until)
{
    struct timespec now;
    clock_gettime(until->tv_sec > REALTIME_S_MIN ? CLOCK_REALTIME : CLOCK_MONOTONIC, &now);
    int64_t us = (until->tv_sec - now.tv_sec) * 1000000 + (until->tv_nsec - now.tv_nsec) / 1000;
    pthread_mutex_unlock(mutex);
    bool woken = fiber_wait(condition, us > 0 ? (uint64_t)us : 0);
    pthread_mutex_lock(mutex);
    return woken ? 0 : ETIMEDOUT;
}

int pthread_cond_signal(pthread_cond_t *condition)
{
    fiber_wake_one(condition);
    return 0;
}

int pthread_cond_broadcast(pthread_cond_t *condition)
{
    fiber_wake_all(condition);
    return 0;
}

/* ---- time ---- */

int clock_gettime(clockid_t id, struct timespec *time)
{
    const struct fiber_process *process = fiber_current_process();
    if (process == NULL)
        return (int)syscall(SYS_clock_gettime, id, time);
    uint64_t us = process->world->now_us;
    if (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE)
        us = (uint64_t)((int64_t)SIM_CLOCK_EPOCH_S * 1000000 + (int64_t)us +
                        process->wall_offset_us);
    *time = (struct timespec){(time_t)(us / 1000000), (long)(us % 1000000) * 1000};
    return 0;
}

int nanosleep(const struct timespec *span, struct timespec *left)
{
    if (fiber_current() == NULL)
        return (int)syscall(SYS_nanosleep, span, left);
    fiber_sleep((uint64_t)span->tv_sec * 1000000 + (uint64_t)span->tv_nsec / 1000);
    return 0;
}

int usleep(useconds_t us)
{
    return nanosleep(&(struct timespec){us / 1000000, (long)(us % 1000000) * 1000}, NULL);
}

/* ---- randomness ---- */

ssize_t getrandom(void *out, size_t len, unsigned flags)
{
    const struct fiber_process *process = fiber_current_process();
    if (process == NULL)
        return syscall(SYS_getrandom, out, len, flags);
    random_fill(&process->world->random.source, out, len);
    return (ssize_t)len;
}

/* ---- exit ---- */

void _exit(int code)
{
    if (fiber_current() != NULL)
        fiber_exit_process(code);
    for (;;)
        syscall(SYS_exit_group, code);
}
