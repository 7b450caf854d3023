/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes a small state on the loop, and a large one in a child process. */
#include "coordinator/consensus/state_hasher.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/checksum.h"
#include "common/base/crash.h"
#include "common/base/log.h"
#include "common/base/memory_account.h"
#include "coordinator/machine/snapshot/snapshot.h"

/* Like state_hash, but returns 0 if memory runs out: a comparison is not worth an exit. */
static uint64_t try_hash(const struct state *state)
{
    /* The state has its own limit. */
    struct memory_account *account = memory_account_enter(NULL);
    struct buf bytes = BUF_INIT;

    state_encode(state, &bytes);
    const uint64_t hash = bytes.err == 0 ? checksum64(bytes.data, bytes.len) : 0;
    buf_close(&bytes);
    memory_account_enter(account);
    return hash;
}

static int hash_in_child(const struct state *state, uint64_t index, struct buf *out)
{
    const uint64_t hash = try_hash(state);

    (void)index;
    buf_append(out, &hash, sizeof hash);
    return out->err;
}

void state_hasher_start(struct state_hasher *hasher, const struct state *state, uint64_t index)
{
    struct state_report *report = hasher->report;

    if (report->is_running)
        return;
    *report = (struct state_report){.index = index, .is_running = true};
    snprintf(report->build_id, sizeof report->build_id, "%s", crash_build_id());
    if (hasher->may_fork && snapshot_child_is_needed(state))
        snapshot_child_start(&hasher->child, hash_in_child, state, index);
    else
        report->hash = try_hash(state);
}

/* Returns what a child that has ended has written, or 0. */
static uint64_t take_result(struct snapshot_child *child)
{
    uint64_t hash;
    const bool is_complete = read(child->fd, &hash, sizeof hash) == (ssize_t)sizeof hash;

    close(child->fd);
    child->pid = 0;
    return is_complete ? hash : 0;
}

void state_hasher_poll(struct state_hasher *hasher)
{
    struct state_report *report = hasher->report;

    if (!report->is_running)
        return;
    if (hasher->child.pid != 0) {
        if (waitpid(hasher->child.pid, NULL, WNOHANG) == 0)
            return;
        report->hash = take_result(&hasher->child);
    }
    report->is_running = false;
    if (report->hash == 0)
        log_error("raft", "state_not_hashed index=%" PRIu64 " hint=\"check free memory\"",
                  report->index);
}

void state_hasher_reset(struct state_hasher *hasher)
{
    if (hasher->child.pid != 0) {
        kill(hasher->child.pid, SIGKILL);
        TEMP_FAILURE_RETRY(waitpid(hasher->child.pid, NULL, 0));
        take_result(&hasher->child);
    }
    *hasher->report = (struct state_report){0};
}
