/* SPDX-License-Identifier: Apache-2.0 */
/* Coroutines over ucontext. */
#include "tests/sim/fiber.h"

#include <errno.h>
#include <link.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <ucontext.h>

#include "common/base/check.h"

#if defined(__SANITIZE_ADDRESS__)
#include <sanitizer/common_interface_defs.h>
#define FIBER_ASAN 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#include <sanitizer/common_interface_defs.h>
#define FIBER_ASAN 1
#endif
#endif

enum { FIBER_STACK_BYTES = 512 * 1024, FIBER_POOL_MAX = 64 };

struct fiber {
    struct fiber_process *process;
    struct fiber *prev, *next; /* in the process's list */
    ucontext_t context;
    char *stack;
    void *(*run)(void *data);
    void *data;
    void *result;
    const void *key; /* what it is waiting on, or NULL */
    uint64_t order;  /* position among the waiters */
    uint64_t turn;   /* wakeups with another id are stale */
    bool timed_out;
    bool ended;
    bool detached; /* freed on exit instead of by fiber_join */
    int saved_errno;
    char locals[]; /* its thread-local variables, while it does not run */
};

static struct {
    struct fiber *current;
    ucontext_t scheduler;
    struct fiber_process *processes[FIBER_PROCESSES_MAX];
    uint64_t orders;
    uint64_t turns;
    char *pool[FIBER_POOL_MAX];
    unsigned pooled;
    struct fiber_process *exiting;
    int exit_code;
    void
        *locals; /* the program's thread-local variables; those of shared libraries lie elsewhere */
    size_t locals_bytes;
    void *scheduler_locals;
#ifdef FIBER_ASAN
    const void *scheduler_stack;
    size_t scheduler_bytes;
#endif
} fibers;

struct fiber *fiber_current(void)
{
    return fibers.current;
}

struct fiber_process *fiber_current_process(void)
{
    return fibers.current == NULL ? NULL : fibers.current->process;
}

/* ---- memory ---- */

static char *stack_acquire(void)
{
    if (fibers.pooled > 0)
        return fibers.pool[--fibers.pooled];
    void *stack = mmap(NULL, FIBER_STACK_BYTES, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK | MAP_NORESERVE, -1, 0);
    TG_CHECK(stack != MAP_FAILED);
    return stack;
}

static void stack_release(char *stack)
{
    if (fibers.pooled < FIBER_POOL_MAX)
        fibers.pool[fibers.pooled++] = stack;
    else
        munmap(stack, FIBER_STACK_BYTES);
}

/* The first object is the program. */
static int find_locals(struct dl_phdr_info *program, size_t size, void *data)
{
    (void)size;
    (void)data;
    for (unsigned i = 0; i < program->dlpi_phnum; i++)
        if (program->dlpi_phdr[i].p_type == PT_TLS)
            fibers.locals_bytes = program->dlpi_phdr[i].p_memsz;
    fibers.locals = program->dlpi_tls_data;
    TG_CHECK(fibers.locals != NULL);
    fibers.scheduler_locals = tg_must_calloc(1, fibers.locals_bytes);
    memcpy(fibers.scheduler_locals, fibers.locals, fibers.locals_bytes);
    return 1;
}

/* Otherwise all fibers would share each variable, and one node would use another's thread pool. */
static void switch_locals(void *from, const void *to)
{
    memcpy(from, fibers.locals, fibers.locals_bytes);
    memcpy(fibers.locals, to, fibers.locals_bytes);
}

static void fiber_unlink(struct fiber *fiber)
{
    if (fiber->prev != NULL)
        fiber->prev->next = fiber->next;
    else
        fiber->process->fibers = fiber->next;
    if (fiber->next != NULL)
        fiber->next->prev = fiber->prev;
}

static void fiber_free(struct fiber *fiber)
{
    if (fiber->stack != NULL)
        stack_release(fiber->stack);
    free(fiber);
}

/* ---- switching ---- */

static void fiber_to_scheduler(struct fiber *fiber, bool exiting)
{
    fiber->saved_errno = errno;
    fibers.current = NULL;
#ifdef FIBER_ASAN
    void *fake = NULL;
    __sanitizer_start_switch_fiber(exiting ? NULL : &fake, fibers.scheduler_stack,
                                   fibers.scheduler_bytes);
#endif
    (void)exiting;
    swapcontext(&fiber->context, &fibers.scheduler);
#ifdef FIBER_ASAN
    __sanitizer_finish_switch_fiber(fake, &fibers.scheduler_stack, &fibers.scheduler_bytes);
#endif
    errno = fiber->saved_errno;
}

static void fiber_main(void)
{
    struct fiber *fiber = fibers.current;
#ifdef FIBER_ASAN
    __sanitizer_finish_switch_fiber(NULL, &fibers.scheduler_stack, &fibers.scheduler_bytes);
#endif
    fiber->result = fiber->run(fiber->data);
    fiber->ended = true;
    fiber_wake_all(fiber);
    fiber_to_scheduler(fiber, true);
    TG_NOT_REACHED();
}

static void fiber_after_run(struct fiber *fiber)
{
    if (fiber->ended && fiber->detached) {
        fiber_unlink(fiber);
        fiber_free(fiber);
    } else if (fiber->ended) {
        stack_release(fiber->stack);
        fiber->stack = NULL;
    }
    struct fiber_process *process = fibers.exiting;
    if (process != NULL) {
        fibers.exiting = NULL;
        fiber_process_kill(process);
        process->on_exit(process->data, fibers.exit_code);
    }
}

static void fiber_resume(struct fiber *fiber)
{
    TG_CHECK(fibers.current == NULL);
    fiber->key = NULL;
    fiber->turn = 0;
    fibers.current = fiber;
#ifdef FIBER_ASAN
    void *fake = NULL;
    __sanitizer_start_switch_fiber(&fake, fiber->stack, FIBER_STACK_BYTES);
#endif
    switch_locals(fibers.scheduler_locals, fiber->locals);
    swapcontext(&fibers.scheduler, &fiber->context);
    switch_locals(fiber->locals, fibers.scheduler_locals);
#ifdef FIBER_ASAN
    __sanitizer_finish_switch_fiber(fake, NULL, NULL);
#endif
    fiber_after_run(fiber);
}

/* ---- scheduling ---- */

struct fiber_wakeup {
    struct fiber *fiber;
    struct fiber_process *process;
    uint64_t incarnation;
    uint64_t turn;
    bool is_timeout;
};

static void on_wakeup(void *data)
{
    struct fiber_wakeup turn = *(struct fiber_wakeup *)data;
    struct sim_world *world = turn.process->world;
    if (world->now_us < turn.process->resumes_us) {
        sim_world_after(world, turn.process->resumes_us - world->now_us, on_wakeup, data, free);
        return;
    }
    free(data);
    /* If the process was killed, the fiber has been freed. */
    if (!turn.process->alive || turn.process->incarnation != turn.incarnation)
        return;
    for (struct fiber *fiber = turn.process->fibers; fiber != NULL; fiber = fiber->next) {
        if (fiber != turn.fiber || fiber->turn != turn.turn)
            continue;
        fiber->timed_out = turn.is_timeout;
        fiber_resume(fiber);
        return;
    }
}

static void fiber_schedule(struct fiber *fiber, uint64_t us, bool is_timeout)
{
    struct fiber_wakeup *turn = malloc(sizeof *turn);
    TG_CHECK(turn != NULL);
    *turn = (struct fiber_wakeup){fiber, fiber->process, fiber->process->incarnation, fiber->turn,
                                  is_timeout};
    sim_world_after(fiber->process->world, us, on_wakeup, turn, free);
}

static void fiber_reset_wakeup(struct fiber *fiber)
{
    fiber->turn = ++fibers.turns;
    fiber->timed_out = false;
}

void fiber_sleep(uint64_t us)
{
    struct fiber *fiber = fibers.current;
    TG_CHECK(fiber != NULL);
    fiber_reset_wakeup(fiber);
    fiber_schedule(fiber, us, false);
    fiber_to_scheduler(fiber, false);
}

bool fiber_wait(const void *key, uint64_t us)
{
    struct fiber *fiber = fibers.current;
    TG_CHECK(fiber != NULL);
    fiber_reset_wakeup(fiber);
    fiber->key = key;
    fiber->order = ++fibers.orders;
    if (us != UINT64_MAX)
        fiber_schedule(fiber, us, true);
    fiber_to_scheduler(fiber, false);
    return !fiber->timed_out;
}

static void fiber_wake(struct fiber *fiber)
{
    struct sim_world *world = fiber->process->world;
    fiber->key = NULL;
    fiber_reset_wakeup(fiber); /* cancels a pending timeout */
    fiber_schedule(fiber, sim_world_between(world, 0, FIBER_JITTER_US), false);
}

static struct fiber *fiber_first_waiter(const void *key)
{
    struct fiber *first = NULL;
    for (unsigned i = 0; i < FIBER_PROCESSES_MAX; i++) {
        struct fiber_process *process = fibers.processes[i];
        if (process == NULL || !process->alive)
            continue;
        for (struct fiber *fiber = process->fibers; fiber != NULL; fiber = fiber->next)
            if (fiber->key == key && (first == NULL || fiber->order < first->order))
                first = fiber;
    }
    return first;
}

void fiber_wake_one(const void *key)
{
    struct fiber *fiber = fiber_first_waiter(key);
    if (fiber != NULL)
        fiber_wake(fiber);
}

void fiber_wake_if_waiting(struct fiber *fiber, const void *key)
{
    if (fiber->key == key)
        fiber_wake(fiber);
}

void fiber_wake_all(const void *key)
{
    for (struct fiber *fiber = fiber_first_waiter(key); fiber != NULL;
         fiber = fiber_first_waiter(key))
        fiber_wake(fiber);
}

/* ---- lifecycle ---- */

struct fiber *fiber_spawn(struct fiber_process *process, bool detached, void *(*run)(void *data),
                          void *data)
{
    if (fibers.locals == NULL)
        dl_iterate_phdr(find_locals, NULL);
    struct fiber *fiber = calloc(1, sizeof *fiber + fibers.locals_bytes);
    TG_CHECK(fiber != NULL && process->alive);
    memcpy(fiber->locals, fibers.scheduler_locals, fibers.locals_bytes);
    fiber->process = process;
    fiber->detached = detached;
    fiber->run = run;
    fiber->data = data;
    fiber->stack = stack_acquire();
    TG_CHECK(getcontext(&fiber->context) == 0);
    fiber->context.uc_stack.ss_sp = fiber->stack;
    fiber->context.uc_stack.ss_size = FIBER_STACK_BYTES;
    fiber->context.uc_link = NULL;
    makecontext(&fiber->context, fiber_main, 0);
    fiber->next = process->fibers;
    if (fiber->next != NULL)
        fiber->next->prev = fiber;
    process->fibers = fiber;
    fiber_reset_wakeup(fiber);
    fiber_schedule(fiber, sim_world_between(process->world, 0, FIBER_JITTER_US), false);
    return fiber;
}

void *fiber_join(struct fiber *fiber)
{
    while (!fiber->ended)
        fiber_wait(fiber, UINT64_MAX);
    void *result = fiber->result;
    fiber_unlink(fiber);
    fiber_free(fiber);
    return result;
}

void fiber_process_init(struct fiber_process *process, struct sim_world *world, unsigned number)
{
    TG_CHECK(number < FIBER_PROCESSES_MAX);
    memset(process, 0, sizeof *process);
    process->world = world;
    process->number = number;
    fibers.processes[number] = process;
}

void fiber_process_start(struct fiber_process *process)
{
    TG_CHECK(!process->alive && process->fibers == NULL);
    process->alive = true;
    process->incarnation++;
}

void fiber_process_kill(struct fiber_process *process)
{
    TG_CHECK(fiber_current_process() != process);
    process->alive = false;
    while (process->fibers != NULL) {
        struct fiber *fiber = process->fibers;
        fiber_unlink(fiber);
        fiber_free(fiber);
    }
}

_Noreturn void fiber_exit_process(int code)
{
    struct fiber *fiber = fibers.current;
    TG_CHECK(fiber != NULL && fibers.exiting == NULL);
    fibers.exiting = fiber->process;
    fibers.exit_code = code;
    fiber_reset_wakeup(fiber);
    fiber_to_scheduler(fiber, true);
    TG_NOT_REACHED();
}

void fiber_kill_all(void)
{
    for (unsigned i = 0; i < FIBER_PROCESSES_MAX; i++) {
        if (fibers.processes[i] != NULL)
            fiber_process_kill(fibers.processes[i]);
        fibers.processes[i] = NULL;
    }
}
