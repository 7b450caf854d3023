/* SPDX-License-Identifier: Apache-2.0 */
/* Fails the n-th allocation, for every n, each in a child process. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "tests/sweep/memory_sweep.h"

/* ---- failing allocator ---- */

extern void *__libc_malloc(size_t size);
extern void *__libc_calloc(size_t count, size_t size);
extern void *__libc_realloc(void *old, size_t size);

static _Atomic long fail_at; /* 0: never */
static atomic_bool fail_on;  /* also fail all later allocations */
static _Atomic long calls;
static _Thread_local size_t failed_bytes; /* of this thread's last failed allocation */
static size_t *fatal_bytes; /* the same for the thread that exits; shared with the parent */

static bool fails(size_t bytes)
{
    long at = atomic_load(&fail_at);
    if (at == 0)
        return false;
    long call = atomic_fetch_add(&calls, 1) + 1;
    if (call < at || (call > at && !atomic_load(&fail_on)))
        return false;
    failed_bytes = bytes;
    errno = ENOMEM;
    return true;
}

void *malloc(size_t size)
{
    return fails(size) ? NULL : __libc_malloc(size);
}

void *calloc(size_t count, size_t size)
{
    return fails(count * size) ? NULL : __libc_calloc(count, size);
}

void *realloc(void *old, size_t size)
{
    return fails(size) ? NULL : __libc_realloc(old, size);
}

/* While one thread exits, another may still fail a large allocation and handle it. */
void _exit(int status)
{
    if (fatal_bytes != NULL)
        *fatal_bytes = failed_bytes;
    _Exit(status);
}

/* ---- the sweep ---- */

enum { EXIT_UNTOUCHED = 0, EXIT_HANDLED = 10, EXIT_WRONG = 11, RUNS_MAX = 20000 };
enum { FATAL_BYTES_MAX = 256 * 1024 }; /* anything larger in these runs holds user data */

static int one_run(const struct memory_sweep *sweep, const char *what, long n, bool on)
{
    fflush(NULL);
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        /* Otherwise cmocka would run the next test in this child. */
        static const int signals[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT};
        for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++)
            signal(signals[i], SIG_DFL);
        setenv("CMOCKA_TEST_ABORT", "1", 1);
        alarm(60);
        atomic_store(&fail_on, on);
        atomic_store(&calls, 0);
        atomic_store(&fail_at, n);
        int err = sweep->run(sweep->data);
        atomic_store(&fail_at, 0);
        if (err != 0 && err != TG_NOMEM) {
            fprintf(stderr, "failed with %s\n", tg_err_name(err));
            _exit(EXIT_WRONG);
        }
        if (atomic_load(&calls) < n)
            _exit(err == 0 ? EXIT_UNTOUCHED : EXIT_WRONG);
        _exit(EXIT_HANDLED);
    }
    int status;
    assert_true(waitpid(child, &status, 0) == child);
    if (!WIFEXITED(status))
        fail_msg("%s, allocation %ld, %s: signal %d", what, n, on ? "for ever" : "once",
                 WTERMSIG(status));
    return WEXITSTATUS(status);
}

void memory_sweep(const struct memory_sweep *sweep, const char *what)
{
    long n[2] = {1, 1};
    int count[2][2] = {{0}}; /* [persistent][exited] */
    fatal_bytes =
        mmap(NULL, sizeof *fatal_bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_true(fatal_bytes != MAP_FAILED);
    for (int on = 0; on < 2; on++) {
        for (;; n[on]++) {
            if (sweep->before != NULL)
                sweep->before(sweep->data);
            int status = one_run(sweep, what, n[on], on);
            if (sweep->after != NULL)
                sweep->after(sweep->data);
            if (status == EXIT_UNTOUCHED)
                break;
            if (status != EXIT_HANDLED && status != TG_EXIT_NO_MEMORY)
                fail_msg("%s, allocation %ld, %s: status %d", what, n[on], on ? "for ever" : "once",
                         status);
            if (status == TG_EXIT_NO_MEMORY && *fatal_bytes > FATAL_BYTES_MAX)
                fail_msg("%s, allocation %ld: exited for lack of %zu bytes", what, n[on],
                         *fatal_bytes);
            count[on][status == TG_EXIT_NO_MEMORY]++;
            assert_true(n[on] < RUNS_MAX);
        }
        assert_true(count[on][0] > 0); /* the run reaches allocations that may fail */
    }
    munmap(fatal_bytes, sizeof *fatal_bytes);
    fatal_bytes = NULL;
    print_message("%s: single failure: %d handled, %d exited; persistent: %d handled, %d exited\n",
                  what, count[0][0], count[0][1], count[1][0], count[1][1]);
}

long memory_sweep_pause(void)
{
    return atomic_exchange(&fail_at, 0);
}

void memory_sweep_go_on(long paused)
{
    atomic_store(&fail_at, paused);
}
