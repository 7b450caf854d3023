/* SPDX-License-Identifier: Apache-2.0 */
/* Forks the process that encodes a large state. */
#include "coordinator/consensus/snapshot_child.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "common/base/crash.h"
#include "common/base/knob.h"

enum {
    SNAPSHOT_LOOP_BYTES = 32 * 1024 * 1024, /* of a state that is encoded without a child */
    CHILD_TIMEOUT_S = 120
};

/* Defined by ASan and TSan. A child could inherit their allocator's lock from another thread. */
extern size_t sanitizer_heap_size(void) __asm__("__sanitizer_get_heap_size") __attribute__((weak));

bool snapshot_child_is_needed(const struct state *state)
{
    return sanitizer_heap_size == NULL && state_bytes(state) > KNOB(SNAPSHOT_LOOP_BYTES);
}

bool snapshot_child_start(struct snapshot_child *child, snapshot_child_work *work,
                          const struct state *state, uint64_t index)
{
    sigset_t blocked, before;
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) != 0)
        return false;
    /* The handlers of signals would act on the parent's loop. */
    sigfillset(&blocked);
    sigdelset(&blocked, SIGALRM);
    pthread_sigmask(SIG_SETMASK, &blocked, &before);
    const pid_t pid = fork();
    if (pid == 0) {
        struct buf bytes = BUF_INIT;

        crash_unblock_signals();
        alarm(CHILD_TIMEOUT_S);
        dup2(ends[1], STDOUT_FILENO);
        closefrom(STDERR_FILENO + 1); /* the ports and the directory's lock end with the parent */
        int err = work(state, index, &bytes);
        for (ssize_t at = 0, n; err == 0 && (size_t)at < bytes.len; at += n)
            err = (n = write(STDOUT_FILENO, bytes.data + at, bytes.len - (size_t)at)) < 0;
        _exit(err != 0 ? 1 : 0);
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    close(ends[1]);
    if (pid > 0)
        *child = (struct snapshot_child){pid, ends[0]};
    else
        close(ends[0]);
    return pid > 0;
}
