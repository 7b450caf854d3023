# SPDX-License-Identifier: Apache-2.0
"""Runs all checks on a history and computes its statistics."""

import math

import connector_checks as connectors
import cycles
import history
import leaks
import table_checks as tables
import throughput
import txn_checks as txns
from features import ROW_PRESERVING

# The limit for a graceful stop, in rounds with timing checks. The drain of these nodes may take 2 s,
# and closing the HTTP connections another 3 s.
STOP_S = 7


def recorded_violations(recording):
    """Violations that were recorded during the run."""
    violations = [event["text"] for event in recording.of("violation")]
    for event in recording.of("died"):
        violations.append(
            f"{event['node']} exited unexpectedly ({event['status']})\n{event['tail']}"
        )
    for event in recording.of("survived"):
        violations.append(
            f"{event['node']} kept running after a sync of "
            f"{event.get('file')} failed\n{event['tail']}"
        )
    timed = all(event["rate"] is not None for event in recording.of("throughput"))
    for event in recording.of("stop"):
        if event["took"] is None or (timed and event["took"] > STOP_S):
            violations.append(f"{event['node']} took {event['took']} s to stop\n{event['tail']}")
    violations += throughput.check(recording)
    for event in recording.of("settled"):
        if event["open"]:
            violations.append(f"still open after {event['s']} s: {event['open'][:10]}")
    for event in recording.of("repaired"):
        if event["lagging"]:
            violations.append(f"replicas still lag after {event['s']} s: {event['lagging']}")
    return violations + restart_finished(recording)


def restart_finished(recording):
    """A round that plans rolling restarts must finish at least one."""
    is_planned = any("restart" in event["kinds"] for event in recording.of("round"))
    restarts = [event for event in recording.of("nemesis") if event["kind"] == "rolling restart"]
    if is_planned and not any(event.get("finished") for event in restarts):
        return ["the round finished no rolling restart"]
    return []


def labelled(recording, table, prefixes):
    """(version, time in us) of the versions whose label starts with one of the prefixes."""
    timeline = next((f["val"] for f in recording.of("timeline") if f["table"] == table), [])
    return [(version, at) for version, at, _, label in timeline if label.startswith(prefixes)]


def check(recording):
    """Returns (violation messages, feeds by table)."""
    ops = list(recording.ops.values())
    violations = recorded_violations(recording)
    feeds = {}
    for table, kind in recording.kinds.items():
        whole = recording.pulls.get(f"whole {table}", [])
        rows = [row for event in whole for row in event["rows"]]
        feeds[table] = tables.Feed(kind, rows, labelled(recording, table, ROW_PRESERVING))
        violations += [f"{table}: {violation}" for violation in feeds[table].violations]
    for table, feed in feeds.items():
        scans = [scan for scan in recording.scans if scan.table == table]
        newest = max((scan.version for scan in scans), default=0)
        violations += tables.versions_contiguous(feed, newest, table)
        violations += tables.scans_match(feed, scans, table)
        violations += tables.instants_match(feed, scans)
        violations += tables.reads_advance(scans, table)
    for fact in recording.of("expired"):
        violations += tables.expiry_allowed(feeds[fact["table"]], fact)
    violations += tables.scans_atomic(recording.scans)
    violations += tables.snapshots_atomic(feeds, ops, recording.scans)
    violations += tables.reads_repeat(recording.scans)
    for name, events in recording.pulls.items():
        kind, table = name.split(" ", 1)
        if kind != "whole":
            violations += tables.consumer_exact(name, events, feeds[table].rows)
    timelines = recording.of("timeline")
    violations += tables.timelines_agree(timelines)
    for fact in timelines[: len(feeds)]:
        violations += tables.timeline_is_feed(feeds[fact["table"]], fact)
    violations += tables.states_equal(recording.of("replicated"))
    violations += tables.replicas_agree(recording.of("tablets"))
    violations += txns.commits_durable(feeds, ops, recording.scans)
    violations += txns.aborts_invisible(feeds, ops, recording.scans)
    records = [record for fact in recording.of("records") for record in fact["val"]]
    visible = {i for feed in feeds.values() for i in feed.loads} | {i for _, _, i in records}
    violations += txns.failures_invisible(recording.loads, visible)
    violations += txns.statuses_allowed(recording.loads)
    if recording.of("records"):
        violations += connectors.check(recording, records)
    violations += txns.labels_once(feeds, ops)
    violations += txns.states_advance(recording.states, ops)
    violations += txns.states_final(ops, recording.finals, feeds)
    violations += leaks.check_stores(recording.of("stores"))
    violations += cycles.cycles(feeds, ops, recording.scans)
    return violations, feeds


def statistics(recording, feeds):
    """Statistics by name. Durations are maxima or lists."""
    ops = list(recording.ops.values())
    ends = {"ok": 0, "fail": 0, "info": 0}
    acks = []
    for op in ops:
        if op.acked:
            acks.append((op.acked, op.commit_invoked))
        if op.kind != "silent":  # its client never learns the outcome
            ends[op.settled()] += 1
    acks.sort()
    injected = [event for event in recording.of("nemesis") if event["phase"] == "begin"]
    kills = [e["t"] for e in injected if e["kind"].startswith("kill ") and e.get("leads")]
    end = min([event["t"] for event in recording.of("stopped")], default=recording.last)
    timestamps = [at for at, _ in acks if at < end]
    gaps = [(b - a) / 1e9 for a, b in zip(timestamps, timestamps[1:])]
    return {
        "loads": len(ops),
        "acknowledged": sum(op.committed for op in ops),
        "versions": sum(len(feed.versions) for feed in feeds.values()),
        "rebucketing copies": sum(len(labelled(recording, table, "rebucket.")) for table in feeds),
        "scans": len(recording.scans),
        "connector records": sum(len(fact["val"]) for fact in recording.of("records")),
        "connector records stored again": sum(
            len(fact["val"]) - len({(name, offset) for name, offset, _ in fact["val"]})
            for fact in recording.of("records")
        ),
        "known to succeed": ends["ok"],
        "known to fail": ends["fail"],
        "unknown": ends["info"],
        "resolved by label": sum(op.resolved for op in ops),
        "calls succeeded": recording.calls["ok"],
        "calls failed": recording.calls["fail"],
        "calls indeterminate": recording.calls["info"],
        "leader kills": len(kills),
        "worst unavailability s": round(max(gaps, default=0), 2),
        "worst stale read ms": txns.stale_ms(feeds, ops, recording.scans),
        "next commit s": [
            round(wait, 3) for wait in (next_commit(acks, at) for at in kills) if wait is not None
        ],
    }


def next_commit(acks, at):
    """Seconds from `at` to the first acknowledgement of a commit sent after it."""
    return next(((ack - at) / 1e9 for ack, sent in acks if sent > at), None)


def percentile(values, share):
    """Nearest-rank percentile of a non-empty list."""
    return sorted(values)[max(0, math.ceil(len(values) * share) - 1)]


def check_files(paths):
    bad = 0
    for path in paths:
        recording = history.read(path)
        violations, feeds = check(recording)
        for violation in violations:
            print("VIOLATION", violation)
        print(f"{path}: {len(violations)} violations; {statistics(recording, feeds)}")
        bad += len(violations)
    return 1 if bad else 0
