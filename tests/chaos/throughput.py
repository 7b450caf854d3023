# SPDX-License-Identifier: Apache-2.0
"""Checks that throughput returns to its baseline once all faults are healed.

Medians of one-second windows are compared, so a single slow second does not count. Minutes lie
between the two measurements, and on a shared machine a CPU second is not worth the same in both.
Each therefore also times some fixed work. A drop is blamed on the machine if that has become slower
or has no idle CPU, and a commit costs as much of the fixed work as before."""

import math
import os
import statistics
import time
import zlib

SHARE = 0.9
SPAN = 5  # windows per median
SECOND = 10**9
IDLE = 0.15  # above this idle share, the machine had spare capacity
TICKS = os.sysconf("SC_CLK_TCK")
REFERENCE = b" ".join(b"%d" % (n * n % 9973) for n in range(4000))


def reference_costs(seconds):
    """Waits for `seconds`. Returns the CPU seconds of several runs of the fixed work meanwhile."""
    costs = []
    end = time.monotonic() + seconds
    while not costs or time.monotonic() < end:
        begin = time.thread_time()
        zlib.compress(REFERENCE)
        costs.append(time.thread_time() - begin)
        time.sleep(min(0.05, seconds))
    return costs


class Sample:
    """A sample of cumulative commits, our CPU seconds and the machine's idle seconds."""

    def __init__(self, at, commits, ours, idle):
        self.at = at
        self.commits = commits
        self.ours = ours
        self.idle = idle

    @classmethod
    def now(cls, at, commits, cluster):
        with open("/proc/stat", encoding="ascii") as stat:
            idle = int(stat.readline().split()[4])
        mine = os.times()
        ours = mine.user + mine.system + sum(node.cpu_seconds() for node in cluster)
        return cls(at, commits, ours, idle / TICKS)


def machine_is_busy(before, after, processors, slowdown=1):
    """`before` and `after` are pairs of samples that delimit two intervals. `slowdown` is the cost
    of the fixed work in the second over that in the first."""

    def per_cpu_second(first, last, deviations):
        """Clients choose their work at random, so a count may be off by its square root."""
        commits = last.commits - first.commits
        return (commits + deviations * math.sqrt(commits)) / max(last.ours - first.ours, 1e-9)

    first, last = after
    idle = (last.idle - first.idle) / max((last.at - first.at) / SECOND * processors, 1e-9)
    is_limited = idle < IDLE or slowdown > 1 / SHARE
    return is_limited and per_cpu_second(*after, 1) * slowdown >= SHARE * per_cpu_second(
        *before, -1
    )


def windows(timestamps, begin, end):
    """Counts the timestamps (ns) in each full second from `begin`."""
    counts = [0] * max(0, (end - begin) // SECOND)
    for at in timestamps:
        place = (at - begin) // SECOND
        if at >= begin and place < len(counts):
            counts[place] += 1
    return counts


def baseline(timestamps, begin, end):
    """Median commits per second, or None if the interval is too short."""
    counts = windows(timestamps, begin, end)
    return statistics.median(counts) if len(counts) >= SPAN else None


def recovery(timestamps, rate, healed, now):
    """Returns (seconds from `healed` until `rate` was reached or None, best rate seen)."""
    best = 0
    # Try two alignments, so that the result does not depend on window boundaries.
    for shift in (0, SECOND // 2):
        counts = windows(timestamps, healed + shift, now)
        for at in range(len(counts) - SPAN + 1):
            best = max(best, statistics.median(counts[at : at + SPAN]))
            if best >= SHARE * rate:
                return at + SPAN + shift / SECOND, best
    return None, best


def check(recording):
    return [
        f"throughput has not recovered after {fact['s']} s: {fact['best']} commits/s, "
        f"{fact['rate']} before"
        for fact in recording.of("throughput")
        if fact["back"] is None and fact["rate"] is not None and not fact["machine"]
    ]
