# SPDX-License-Identifier: Apache-2.0
"""Checks of reads, versions and feeds. Each returns a list of violation messages."""

import bisect
from collections import Counter

from writers import ROWS, check_number


class Feed:
    """A table reconstructed from its complete change feed: one transaction per version."""

    def __init__(self, kind, rows, unchanged=()):
        """rows: [version, time in us, op, load, s, check, group if unique]
        unchanged: (version, time in us) of the versions that must have no rows"""
        self.kind = kind
        self.rows = rows
        self.violations = []
        self.versions = {}  # version -> (completion us, [load number])
        self.loads = {}  # load number -> version
        self.groups = {}  # version -> [(group, load number, deleted)]
        by_version = {}
        last = (0, 0)
        for row in rows:
            at = (row[0], row[1])
            if at < last or (at[0] > last[0]) != (at[1] > last[1]):
                self.violations.append(f"the feed goes from {last} to {at}")
            last = at
            by_version.setdefault(at, []).append(row)
        for (version, time_us), members in by_version.items():
            self._add(version, time_us, members)
        for version, time_us in unchanged:
            if version in self.versions:
                self.violations.append(f"version {version} loaded nothing, but is in the feed")
            self.versions.setdefault(version, (time_us, []))
            self.groups.setdefault(version, [])

    def _add(self, version, time_us, members):
        loads = {}
        for row in members:
            if check_number(row[3], row[4]) != row[5]:
                self.violations.append(f"a wrong value in {row}")
            loads.setdefault(row[3], []).append(row)
        self.versions[version] = (time_us, sorted(loads))
        for i, rows in loads.items():
            if i in self.loads:
                self.violations.append(f"load {i} is in versions {self.loads[i]} and {version}")
            self.loads[i] = version
            if sorted(row[4] for row in rows) != list(range(ROWS)):
                self.violations.append(
                    f"load {i} of version {version} has {len(rows)} rows: {rows}"
                )
            if len({row[2] for row in rows}) != 1:
                self.violations.append(f"load {i} both deletes and writes: {rows}")
            if self.kind == "unique":
                self.groups.setdefault(version, []).append((rows[0][6], i, rows[0][2] == "delete"))

    def contents(self):
        """Yields (version, expected scan result)."""
        content = {}
        yield 0, dict(content)
        for version in sorted(self.versions):
            if self.kind == "unique":
                for group, i, deleted in self.groups[version]:
                    if deleted:
                        content.pop(group, None)
                    else:
                        content[group] = i
            else:
                content.update((i, i) for i in self.versions[version][1])
            yield version, content


def versions_contiguous(feed, newest, table):
    """Version numbers have no gaps. Feed itself checks order and timestamps."""
    missing = sorted(set(range(1, newest + 1)) - set(feed.versions))
    return [f"{table}: versions {missing[:20]} of {newest} are not in the feed"] if missing else []


def scans_atomic(scans):
    """No scan returns a partial load or a wrong value."""
    return [f"{scan}: {scan.torn}" for scan in scans if scan.torn]


def scans_match(feed, scans, table):
    """Every scan matches the feed at its version."""
    violations = []
    by_version = {}
    for scan in scans:
        by_version.setdefault(scan.version, []).append(scan)
    for version, content in feed.contents():
        for scan in by_version.pop(version, []):
            if scan.content != content and not scan.torn:
                more = sorted(set(scan.content.items()) - set(content.items()))[:10]
                less = sorted(set(content.items()) - set(scan.content.items()))[:10]
                violations.append(f"{scan} has {more} and lacks {less}")
    for version in by_version:
        violations.append(f"{table}: version {version} was read, but is not in the feed")
    return violations


def snapshots_atomic(feeds, ops, scans):
    """Reads of several tables at one instant see a transaction in all of them or in none."""
    violations = []
    snapshots = {}
    for scan in scans:
        if scan.snapshot is not None:
            snapshots.setdefault(scan.snapshot, {})[scan.table] = scan
    multi_table = []
    for op in ops:
        at = {(table, feeds[table].loads.get(i)) for table, i in op.parts}
        if len({table for table, _ in at}) > 1 and all(version for _, version in at):
            multi_table.append((op, at))
    for reads in snapshots.values():
        if len(reads) < 2:
            continue
        for op, at in multi_table:
            in_feed = {reads[t].version >= version for t, version in at if t in reads}
            if len(in_feed) > 1:
                violations.append(
                    f"{op.label} is fractured: {at}, {[str(r) for r in reads.values()]}"
                )
    return violations


def reads_repeat(scans):
    """A version has the same content on every node, at any time."""
    violations = []
    first = {}
    for scan in scans:
        other = first.setdefault((scan.table, scan.version), scan)
        if other.content != scan.content and not scan.torn and not other.torn:
            violations.append(f"{scan} differs from {other}")
    return violations


def instants_match(feed, scans):
    """An as-of read returns the newest version completed by that time."""
    violations = []
    order = sorted((time_us, version) for version, (time_us, _) in feed.versions.items())
    times = [time_us for time_us, _ in order]
    for scan in scans:
        if scan.how != "as_of":
            continue
        at = bisect.bisect_right(times, int(scan.query.split("=")[1]))
        right = order[at - 1][1] if at else 0
        if scan.version != right:
            violations.append(f"{scan} should be version {right}")
    return violations


def expiry_allowed(feed, fact):
    """Only versions below every hold expire. The newest version can too, if the read is slow and its
    participant loses its lease; savepoints and the positions of consumers never do."""
    how, value = fact["how"], fact["query"].split("=")[-1]
    if how == "version":
        allowed = int(value) < fact["held"]
    elif how == "as_of":
        allowed = fact["held"] in feed.versions and int(value) < feed.versions[fact["held"]][0]
    else:
        allowed = how == "newest" and fact["held"] > 0
    text = f"{fact['table']}: {how} {fact['query']} expired despite a hold at {fact['held']}"
    return [] if allowed else [text]


def reads_advance(scans, table):
    """Monotonic reads: a read that starts after another has finished is not older."""
    violations = []
    newest = [scan for scan in scans if scan.how == "newest"]
    events = [(s.begin, 1, n) for n, s in enumerate(newest)]
    events += [(s.end, 0, n) for n, s in enumerate(newest)]
    floor = 0
    floors = {}
    for _, is_begin, n in sorted(events):
        if is_begin:
            floors[n] = floor
        else:
            if newest[n].version < floors[n]:
                violations.append(f"{newest[n]} came after version {floors[n]} of {table} was read")
            floor = max(floor, newest[n].version)
    return violations


def consumer_exact(name, events, whole):
    """A consumer gets each change once and in order, regardless of page sizes and restarts."""
    violations = []
    rows = []
    at = {"after=0": 0}  # token -> rows before it
    position = "after=0"
    for event in events:
        if event["f"] == "restart":
            position = event["at"]
            continue
        if event["from"] != position:
            violations.append(f"{name} resumed from {event['from']} instead of {position}")
            break
        begin = at[position]
        known = rows[begin : begin + len(event["rows"])]
        # The order of rows within a version is unspecified.
        if versions_of(known) != versions_of(event["rows"])[: len(known)]:
            violations.append(
                f"{name} got different rows on rereading {position}: {event['rows'][:3]}"
            )
        if begin + len(event["rows"]) > len(rows):
            rows = rows[:begin] + event["rows"]
        position = event["to"]
        at.setdefault(position, begin + len(event["rows"]))
        if at[position] != begin + len(event["rows"]):
            violations.append(f"{name}: {position} is in two places of the feed")
    if versions_of(rows) != sorted(versions_of(rows)):
        violations.append(f"{name}: its feed is not in the order of versions")
    paged, expected = Counter(map(tuple, rows)), Counter(map(tuple, whole))
    if paged != expected:
        violations.append(
            f"{name}: extra {list(paged - expected)[:3]}, missing {list(expected - paged)[:3]}"
        )
    return violations


def versions_of(rows):
    return [row[0] for row in rows]


def timelines_agree(facts):
    """All coordinators return the same timeline for a table."""
    violations = []
    first = {}
    for fact in facts:
        other = first.setdefault(fact["table"], fact)
        if other["val"] != fact["val"]:
            differences = [pair for pair in zip(other["val"], fact["val"]) if pair[0] != pair[1]][
                :2
            ]
            violations.append(
                f"{fact['table']}: the timelines of {other['node']} ({len(other['val'])}) and "
                f"{fact['node']} ({len(fact['val'])}) differ: {differences}"
            )
        versions = [entry for entry in fact["val"] if entry[0]]
        if any(b[0] != a[0] + 1 or b[1] <= a[1] for a, b in zip(versions, versions[1:])):
            violations.append(
                f"{fact['table']}: gap or reordering in the timeline of {fact['node']}"
            )
    return violations


def timeline_is_feed(feed, fact):
    """The timeline and the feed agree on versions and timestamps."""
    in_timeline = {version: time_us for version, time_us, *_ in fact["val"] if version}
    in_feed = {version: time_us for version, (time_us, _) in feed.versions.items()}
    differences = sorted(set(in_timeline.items()) ^ set(in_feed.items()))[:4]
    return [f"{fact['table']}: timeline and feed differ in {differences}"] if differences else []


def replicas_agree(facts):
    """Replicas at the same version have the same digest."""
    violations = []
    first = {}
    for fact in facts:
        for tablet, (version, digest) in fact["val"].items():
            node, other = first.setdefault((tablet, version), (fact["node"], digest))
            if other != digest:
                violations.append(
                    f"tablet {tablet} version {version} differs between {node} and {fact['node']}"
                )
    return violations


def states_equal(facts):
    """Coordinators at the same applied index have the same state hash."""
    first = {}
    return [
        f"the states of {first[fact['at']][0]} and {fact['node']} at {fact['at']} differ"
        for fact in facts
        if first.setdefault(fact["at"], (fact["node"], fact["hash"]))[1] != fact["hash"]
    ]
