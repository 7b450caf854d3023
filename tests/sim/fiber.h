/* SPDX-License-Identifier: Apache-2.0 */
/* Cooperative threads scheduled by a sim_world, so that the seed determines their interleaving. A
 * process is a group of fibers that can be killed at any scheduling point.
 *
 * fiber_pthread.c interposes on pthreads, so threaded code runs on fibers unmodified. */
#ifndef TG_TESTS_SIM_FIBER_H
#define TG_TESTS_SIM_FIBER_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/lib/sim_world.h"

enum { FIBER_PROCESSES_MAX = 16, FIBER_JITTER_US = 40 };

struct fiber;

struct fiber_process {
    struct sim_world *world;
    unsigned number; /* from 0 */
    bool alive;
    uint64_t incarnation;
    uint64_t resumes_us;    /* none of its fibers runs before that time */
    int64_t wall_offset_us; /* added to CLOCK_REALTIME */
    /* Called from the scheduler after the process has called _exit and been killed. */
    void (*on_exit)(void *data, int code);
    void *data;
    struct fiber *fibers;
};

void fiber_process_init(struct fiber_process *process, struct sim_world *world, unsigned number);
void fiber_process_start(struct fiber_process *process);
/* Discards all its fibers, leaking their allocations. Must not be called from one of them. */
void fiber_process_kill(struct fiber_process *process);

/* Schedules run(data) on a new fiber. It must be joined unless it is detached. */
struct fiber *fiber_spawn(struct fiber_process *process, bool detached, void *(*run)(void *data),
                          void *data);
/* NULL when called from the scheduler. */
struct fiber *fiber_current(void);
struct fiber_process *fiber_current_process(void);

/* ---- primitives for the libc replacements; call from a fiber ---- */
void fiber_sleep(uint64_t us);
/* Blocks until `key` is woken or `us` elapse (UINT64_MAX: no timeout). Returns false on timeout. */
bool fiber_wait(const void *key, uint64_t us);
/* These may also be called from the scheduler. */
void fiber_wake_one(const void *key);
void fiber_wake_all(const void *key);
void fiber_wake_if_waiting(struct fiber *fiber, const void *key);
/* Waits for the fiber to finish, then frees it. */
void *fiber_join(struct fiber *fiber);
/* Terminates the current process. */
_Noreturn void fiber_exit_process(int code);
/* Kills and unregisters all processes at the end of a run. */
void fiber_kill_all(void);

#endif
