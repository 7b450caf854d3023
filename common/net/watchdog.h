/* SPDX-License-Identifier: Apache-2.0 */
/* A thread that watches a node's event loop and disk. A node resumes by itself when a stall ends, so a
 * cluster needs no supervisor to survive a stall of all its disks. See "Disk stalled" in
 * docs/operate/runbook.md. A loop that runs for five minutes without ending its turn is aborted, so that
 * the crash report has its stack. Work that may take that long must use base/loop_progress.h. */
#ifndef TG_COMMON_NET_WATCHDOG_H
#define TG_COMMON_NET_WATCHDOG_H

#include "common/base/sync_watch.h"
#include "common/net/loop.h"

enum {
    WATCHDOG_TICK_MS = 250,
    WATCHDOG_LOG_MS = 1000,
    WATCHDOG_UNREADY_MS = 3000,
    WATCHDOG_DISCONNECT_MS = 20000,
    WATCHDOG_EXIT_MS = 300000
};

/* ---- the pure core ---- */

/* Each action includes the earlier ones. */
enum watchdog_action {
    WATCHDOG_NONE,
    WATCHDOG_LOG,
    WATCHDOG_UNREADY,
    WATCHDOG_DISCONNECT, /* only if the loop is blocked, and so cannot refuse requests */
    WATCHDOG_EXIT,
    WATCHDOG_ABORT /* the loop spins */
};

struct watchdog_sample {
    bool has_turned;              /* the event loop has run since the last tick */
    bool has_progressed;          /* its thread has reported progress since then */
    uint64_t busy_ms;             /* for which its thread ran or waited for a CPU since then */
    uint64_t sync_ms, sync_bytes; /* the age of the oldest running sync, and the size of all */
};

/* How long the event loop and the disk have been stalled. Starts zeroed. */
struct watchdog_stall {
    uint64_t loop_ms, disk_ms;
    uint64_t turn_ms; /* since the loop last turned or reported progress, whether busy or blocked */
};

/* A tick counts as WATCHDOG_TICK_MS however late it is, so a suspended process is not stalled.
 * `turn_ms_max` is WATCHDOG_EXIT_MS, except in tests. */
enum watchdog_action watchdog_step(struct watchdog_stall *stall,
                                   const struct watchdog_sample *sample, uint64_t turn_ms_max);

/* ---- the thread; call these on the loop's thread ---- */

struct watchdog;

/* Call when startup has ended. `syncs` is called on the loop. */
struct watchdog *watchdog_open(struct loop *loop, struct sync_times (*syncs)(void *data),
                               void *data);
/* Both accept NULL. The first returns a static string, or NULL if the node is not stalled; any thread
 * may call it. */
const char *watchdog_why_unready(const struct watchdog *watchdog);
void watchdog_close(struct watchdog *watchdog);

#endif
