/* SPDX-License-Identifier: Apache-2.0 */
/* Prepares every new thread for the crash handler (crash.h). A thread needs a separate signal stack
 * to report a stack overflow, and must not block the fatal signals. Only the thread itself can arrange
 * that, and many are started by libraries: those of librdkafka and libuv run with all signals blocked.
 *
 * A thread that a job or a request starts also inherits its activity (activity.h), so that a crash in
 * a library's thread names that work. Jobs that share a Kafka client share the name of the first.
 *
 * This file therefore defines pthread_create and thrd_create for the whole process, and calls glibc's.
 * Only the programs link it, and not with a sanitizer, which replaces pthread_create itself. */
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <sys/mman.h>
#include <threads.h>

#include "common/base/activity.h"
#include "common/base/crash.h"

/* Owned by the new thread. It is mapped, so the stack takes no memory until a crash. */
struct thread_start {
    char signal_stack[CRASH_STACK_BYTES];
    void *(*run_posix)(void *data); /* one of the two is set */
    int (*run_c11)(void *data);
    void *data;
    struct activity_scope scope;
};

static void end_thread(void *start)
{
    sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
    activity_leave(&((struct thread_start *)start)->scope);
    munmap(start, sizeof(struct thread_start));
}

static void *run_thread(void *data)
{
    struct thread_start *start = data;
    void *result;

    sigaltstack(&(stack_t){.ss_sp = start->signal_stack, .ss_size = CRASH_STACK_BYTES}, NULL);
    crash_unblock_signals();
    activity_enter(&start->scope, false);
    pthread_cleanup_push(end_thread, start); /* the thread may end with pthread_exit */
    result = start->run_posix != NULL ? start->run_posix(start->data)
                                      : (void *)(intptr_t)start->run_c11(start->data);
    pthread_cleanup_pop(true);
    return result;
}

/* Returns 0 or an errno. */
static int create_thread(pthread_t *thread, const pthread_attr_t *attributes,
                         void *(*run_posix)(void *data), int (*run_c11)(void *data), void *data)
{
    __typeof__(pthread_create) *create = dlsym(RTLD_NEXT, "pthread_create");
    const int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK;
    /* cppcheck-suppress invalidFunctionArg ; an anonymous mapping has no descriptor */
    struct thread_start *start = mmap(NULL, sizeof *start, PROT_READ | PROT_WRITE, flags, -1, 0);

    if (start == MAP_FAILED)
        return EAGAIN;
    start->run_posix = run_posix;
    start->run_c11 = run_c11;
    start->data = data;
    const struct activity activity = activity_current();
    if (activity_is_job(&activity) || activity_is_request(&activity))
        start->scope.activity = activity;
    const int error = create(thread, attributes, run_thread, start);
    if (error != 0)
        munmap(start, sizeof *start);
    return error;
}

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *data),
                   void *data)
{
    return create_thread(thread, attributes, run, NULL, data);
}

/* In glibc, a C11 thread is a POSIX thread whose result is an int. The definition is weak because the
 * pinned librdkafka has its own, which calls pthread_create. */
__attribute__((weak)) int thrd_create(thrd_t *thread, thrd_start_t run, void *data)
{
    return create_thread(thread, NULL, NULL, run, data) == 0 ? thrd_success : thrd_error;
}
