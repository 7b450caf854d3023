#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures how long commits stall when the leader of an otherwise healthy cluster is killed.

  tests/chaos/failover.py --kills 200

A sample is the time from SIGKILL to the first acknowledged commit that was sent after it. With
--stop the leader gets SIGTERM and hands over; a sample is then the longest gap between commits, and
no commit may fail. Exits with 1 if the 99th percentile reaches --limit or a commit is lost."""

import argparse
import os
import random
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../lib"))

import tide
import wire
from checks import percentile
from writers import DB

TABLE = "t"
DDL = f"CREATE TABLE {TABLE} (k BIGINT NOT NULL) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 3"


class Client(threading.Thread):
    """Loads one row at a time, retrying under the same label until it is committed."""

    def __init__(self, cluster, number, stop, acks, failed):
        super().__init__(daemon=True)
        self.addresses = [node.http for node in cluster.participants]
        self.number = number
        self.stop = stop
        self.acks = acks  # (acknowledged at, sent at, row), shared by all clients
        self.failed = failed  # error messages
        self.random = random.Random(number)

    def run(self):
        row = self.number
        while not self.stop.is_set():
            self.load(row)
            row += 1000
            time.sleep(0.01)

    def load(self, row):
        body = f"{row}\n".encode()
        headers = {"label": f"f{row}", "timeout": 30, "Content-Length": len(body)}
        while not self.stop.is_set():
            sent = time.monotonic()
            try:
                path = f"/api/{DB}/{TABLE}/_stream_load"
                with wire.Connection(self.random.choice(self.addresses), 30) as connection:
                    connection.send(wire.request_header("PUT", path, headers) + body)
                    response = connection.response().json()
            except wire.NoResponse as error:
                self.failed.append(str(error))
                continue
            if response["Status"] == "Success" or response.get("ExistingJobStatus") == "FINISHED":
                self.acks.append((time.monotonic(), sent, row))
                return
            self.failed.append(response["Message"])
            time.sleep(0.02)


def measure(cluster, options, acks):
    waits = []
    for number in range(options.kills):
        leader = agreed_leader(cluster)
        time.sleep(random.random() * 0.3)
        at = time.monotonic()
        if options.stop:
            waits.append(pause_at_stop(leader, acks, at))
            restart(leader, waits)
            continue
        leader.kill()
        while True:
            found = next((ack for ack in reversed(acks[-64:]) if ack[1] > at), None)
            if found:
                first = min(ack for ack in acks[-4096:] if ack[1] > at)
                waits.append(first[0] - at)
                break
            if time.monotonic() - at > 60:
                raise RuntimeError(f"kill {number}: nothing was committed for a minute")
            time.sleep(0.005)
        restart(leader, waits)
    return waits


def restart(leader, waits):
    leader.start()
    if len(waits) % 20 == 0:
        print(f"  {len(waits)} times: {summary(waits)}", flush=True)


def pause_at_stop(leader, acks, at):
    """Stops the leader and returns the longest gap between acknowledgements."""
    leader.stop()
    gone = time.monotonic()
    while not acks or acks[-1][1] < gone + 0.2:
        if time.monotonic() - at > 60:
            raise RuntimeError("nothing was committed for a minute")
        time.sleep(0.005)
    times = [at] + sorted(ack[0] for ack in acks[-4096:] if ack[0] > at)
    return max(after - before for before, after in zip(times, times[1:]))


def agreed_leader(cluster):
    tide.wait_until(
        "the coordinators agree on a leader",
        lambda: len({n.metric("tidegate_raft_leader") for n in cluster.coordinators}) == 1,
    )
    return cluster.leader()


def summary(waits):
    return (
        f"p50 {percentile(waits, 0.5):.3f} s, p99 {percentile(waits, 0.99):.3f} s, "
        f"max {max(waits):.3f} s"
    )


def missing(cluster, acks):
    """Rows that are lost or duplicated."""
    rows = sorted(int(row[0]) for row in cluster.scan(TABLE, db=DB))
    twice = [a for a, b in zip(rows, rows[1:]) if a == b]
    return sorted({ack[2] for ack in acks} - set(rows)) + twice


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--kills", type=int, default=200)
    parser.add_argument("--stop", action="store_true", help="use SIGTERM instead of SIGKILL")
    parser.add_argument("--clients", type=int, default=4)
    parser.add_argument(
        "--limit", type=float, default=2.0, help="limit for the 99th percentile, in seconds"
    )
    options = parser.parse_args()
    acks, failed, stop = [], [], threading.Event()
    with tide.Cluster(3, 3) as cluster:
        cluster.sql(f"CREATE DATABASE {DB}")
        cluster.sql(DDL, DB)
        clients = [Client(cluster, n + 1, stop, acks, failed) for n in range(options.clients)]
        for client in clients:
            client.start()
        waits = measure(cluster, options, acks)
        stop.set()
        for client in clients:
            client.join(60)
        lost = missing(cluster, acks)
        if lost:
            cluster.keep()
    good = not lost and not (options.stop and failed) and percentile(waits, 0.99) < options.limit
    what = "longest commit gap at a graceful stop" if options.stop else "next commit after kills"
    print(
        f"{what}, {len(waits)} times: {summary(waits)}; "
        f"{len(acks)} commits, lost or duplicated: {lost[:10] or 'none'}, failed attempts: "
        f"{len(failed)} {sorted(set(failed))[:3] or ''}"
    )
    print(
        "  fastest and slowest: "
        + ", ".join(f"{wait:.3f}" for wait in sorted(waits)[:3] + sorted(waits)[-5:])
    )
    return 0 if good else 1


if __name__ == "__main__":
    sys.exit(main())
