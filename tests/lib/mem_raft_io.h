/* SPDX-License-Identifier: Apache-2.0 */
/* An in-memory raft_io on simulated time, with message delay, loss and duplication, one-way
 * partitions, crashes and disk faults.
 * Disk requests run sequentially. A crash keeps completed writes and a random prefix of the one in
 * flight. Messages between two servers arrive in order, except for duplicates. */
#ifndef TG_TESTS_LIB_MEM_RAFT_IO_H
#define TG_TESTS_LIB_MEM_RAFT_IO_H

#include <raft.h>
#include <stdbool.h>
#include <stdint.h>

#include "tests/lib/sim_world.h"

enum { MEM_RAFT_SERVERS_MAX = 8 };

struct mem_raft_options {
    uint64_t delay_us_min, delay_us_max; /* message latency */
    unsigned loss_permille;
    unsigned repeat_permille;
    uint64_t disk_us_min, disk_us_max;         /* log write latency */
    uint64_t snapshot_us_min, snapshot_us_max; /* snapshot write latency */
    unsigned fault_permille;                   /* per disk request; see mem_raft_failed */
};
void mem_raft_options_init(struct mem_raft_options *options);

struct mem_raft;

/* Creates servers with ids 1..count, addresses "1".."count" and empty disks. The options may be
 * changed at any time. */
struct mem_raft *mem_raft_open(struct sim_world *world, unsigned count,
                               const struct mem_raft_options *options);
void mem_raft_close(struct mem_raft *mem); /* all servers must be down */
struct mem_raft_options *mem_raft_options(struct mem_raft *mem);

/* Called after each event on server i: a message, a tick or a completed write. */
typedef void mem_raft_turn(void *data, unsigned i);
void mem_raft_set_turn(struct mem_raft *mem, mem_raft_turn *turn, void *data);

/* Returns the microseconds to add to a message or, if from == to, to a write of that server's log. */
typedef uint64_t mem_raft_delay(void *data, unsigned from, unsigned to);
void mem_raft_set_delay(struct mem_raft *mem, mem_raft_delay *delay, void *data);

/* Returns a fresh backend to pass to raft_init. */
struct raft_io *mem_raft_boot(struct mem_raft *mem, unsigned i);
/* Stops all disk and network activity of the server. Call raft_close next; the server may be booted
 * again after its callback. */
void mem_raft_crash(struct mem_raft *mem, unsigned i);

/* True if a disk request has failed, possibly after a partial write. All disk and network activity
 * has stopped, and the caller must crash the server in this turn. */
bool mem_raft_failed(const struct mem_raft *mem, unsigned i);

/* Starts or stops dropping messages in one direction. */
void mem_raft_partition(struct mem_raft *mem, unsigned from, unsigned to, bool cut);
void mem_raft_heal(struct mem_raft *mem); /* removes all partitions */

/* Until that time, or its next boot, the server gets neither ticks nor messages. A leader therefore does
 * not notice that it is replaced. */
void mem_raft_stall(struct mem_raft *mem, unsigned i, uint64_t until_us);

/* Runs the callbacks of completed requests, as the libuv backend does in each loop iteration. */
void mem_raft_run_callbacks(struct raft *raft);

/* The last durable log index of server i. */
uint64_t mem_raft_last_index(const struct mem_raft *mem, unsigned i);

struct mem_raft_stats {
    uint64_t messages, lost, repeated, cut, appends, snapshots, installs, crashes, entries_lost,
        faults;
};
const struct mem_raft_stats *mem_raft_stats(const struct mem_raft *mem);

#endif
