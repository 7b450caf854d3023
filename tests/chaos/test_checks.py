# SPDX-License-Identifier: Apache-2.0
"""Tests of the checkers: each accepts a valid history and rejects an invalid one."""

import itertools
import json
import os
import tempfile
import unittest

import checks
import connector_checks as connectors
import cycles
import history
import leaks
import schedule
import table_checks as tables
import throughput
import txn_checks as txns
from bench_clients import KEYS, wrong_loads
from writers import ROWS, check_number

S = 1_000_000_000


def rows(version, i, time_us=None, op="upsert", group=None, count=ROWS):
    """A load as it appears in the feed."""
    more = [] if group is None else [group]
    time_us = time_us or version * 10
    return [[version, time_us, op, i, s, check_number(i, s), *more] for s in range(count)]


def feed(*loads, kind="dup"):
    return tables.Feed(kind, [row for load in loads for row in load])


def scan(version, content, begin=10, end=11, how="newest", query="", table="t", **more):
    invoke = {"table": table, "t": begin * S, "how": how, "query": query, "node": "n", **more}
    unique = isinstance(content, dict)
    value = {str(g): i for g, i in content.items()} if unique else content
    event = {"t": end * S, "ver": version, "as_of": version * 10, "val": value, **more}
    return history.Scan(invoke, event, "unique" if unique else "dup")


def op(*parts, **known):
    result = history.Op(1, known.pop("kind", "plain"), known.pop("label", "l"))
    result.parts = list(parts)
    result.begun = result.commit_invoked = 1 * S
    for name, value in known.items():
        setattr(result, name, value)
    return result


class Case(unittest.TestCase):
    def assert_valid(self, violations):
        self.assertEqual(violations, [])

    def assert_violation(self, violations):
        self.assertTrue(violations)


class Feeds(Case):
    def test_valid_feed(self):
        self.assert_valid(feed(rows(1, 5), rows(2, 4)).violations)

    def test_torn_load(self):
        self.assert_violation(feed(rows(1, 5, count=ROWS - 1)).violations)

    def test_duplicate_load(self):
        self.assert_violation(feed(rows(1, 5), rows(2, 5)).violations)
        self.assert_violation(feed(rows(1, 5) + rows(1, 5)).violations)

    def test_reordered_versions(self):
        self.assert_violation(feed(rows(2, 5), rows(1, 4)).violations)
        self.assert_violation(feed(rows(1, 5, time_us=20), rows(2, 4, time_us=20)).violations)

    def test_changed_value(self):
        wrong = rows(1, 5)
        wrong[2][5] += 1
        self.assert_violation(feed(wrong).violations)

    def test_missing_version(self):
        self.assert_valid(tables.versions_contiguous(feed(rows(1, 5), rows(2, 4)), 2, "t"))
        self.assert_violation(tables.versions_contiguous(feed(rows(1, 5), rows(3, 4)), 3, "t"))


class Scans(Case):
    def test_torn_read(self):
        self.assert_valid(tables.scans_atomic([scan(1, [5])]))
        self.assert_violation(tables.scans_atomic([scan(1, [], torn="torn: 5 has 3 rows")]))

    def test_scan_matches_version(self):
        valid = feed(rows(1, 5), rows(2, 6))
        self.assert_valid(tables.scans_match(valid, [scan(1, [5]), scan(2, [5, 6])], "t"))
        self.assert_violation(tables.scans_match(valid, [scan(1, [5, 6])], "t"))
        self.assert_violation(tables.scans_match(valid, [scan(2, [6])], "t"))
        self.assert_violation(tables.scans_match(valid, [scan(3, [5, 6])], "t"))

    def test_keys_are_replaced_and_deleted(self):
        valid = feed(
            rows(1, 5, group=1),
            rows(2, 6, group=1),
            rows(3, 7, op="delete", group=1),
            kind="unique",
        )
        self.assert_valid(
            tables.scans_match(valid, [scan(1, {1: 5}), scan(2, {1: 6}), scan(3, {})], "t")
        )
        self.assert_violation(tables.scans_match(valid, [scan(2, {1: 5})], "t"))
        self.assert_violation(tables.scans_match(valid, [scan(3, {1: 6})], "t"))

    def test_unrepeatable_read(self):
        self.assert_valid(
            tables.reads_repeat([scan(1, [5]), scan(1, [5], how="as_of"), scan(2, [5, 6])])
        )
        self.assert_violation(tables.reads_repeat([scan(1, [5]), scan(1, [5, 6], how="version")]))

    def test_premature_expiry(self):
        def expired(how, value, held=2):
            fact = {"table": "t", "how": how, "query": f"&{how}={value}", "held": held}
            return tables.expiry_allowed(feed(rows(1, 5), rows(2, 6)), fact)

        self.assert_valid(expired("version", 1) + expired("as_of", 19))
        for how, value in (("version", 2), ("as_of", 20), ("savepoint", "s"), ("feed", 1)):
            self.assert_violation(expired(how, value))
        for how in ("version", "as_of", "newest"):
            self.assert_violation(expired(how, 0, held=0))

    def test_as_of_version(self):
        valid = feed(rows(1, 5), rows(2, 6))

        def at(version, time_us):
            query = scan(version, [], how="as_of", query=f"&as_of={time_us}")
            return tables.instants_match(valid, [query])

        for version, time_us in ((0, 9), (1, 10), (1, 19), (2, 20), (2, 99)):
            self.assert_valid(at(version, time_us))
        self.assert_violation(at(1, 20))
        self.assert_violation(at(1, 9))

    def test_monotonic_reads(self):
        early, late = scan(2, [], 1, 2), scan(1, [], 3, 4)
        self.assert_violation(tables.reads_advance([early, late], "t"))
        self.assert_valid(tables.reads_advance([early, scan(1, [], 1.5, 4)], "t"))

    def test_fractured_read(self):
        feeds = {"t": feed(rows(1, 5)), "u": feed(rows(1, 6))}
        both = [op(("t", 5), ("u", 6))]

        def two(t, u):
            reads = [scan(t, [], snap=1), scan(u, [], table="u", snap=1)]
            return tables.snapshots_atomic(feeds, both, reads)

        self.assert_valid(two(1, 1))
        self.assert_valid(two(0, 0))
        self.assert_violation(two(1, 0))


class FeedConsumers(Case):
    whole = rows(1, 5) + rows(2, 6)

    @staticmethod
    def pull(position, to, some):
        return {"f": "incr", "from": position, "to": to, "rows": some}

    def found(self, *events):
        return tables.consumer_exact("pull t", list(events), self.whole)

    def test_valid_paging(self):
        one, two = self.pull("after=0", "a", self.whole[:4]), self.pull("a", "b", self.whole[4:])
        self.assert_valid(self.found(one, two))
        self.assert_valid(self.found(one, {"f": "restart", "at": "after=0"}, one, two))
        again = self.pull("after=0", "b", self.whole)
        self.assert_valid(self.found(one, two, {"f": "restart", "at": "after=0"}, again))

    def test_missing_duplicate_or_extra_rows(self):
        self.assert_violation(self.found(self.pull("after=0", "a", self.whole[:9])))
        self.assert_violation(self.found(self.pull("after=0", "a", self.whole + rows(2, 6))))
        self.assert_violation(self.found(self.pull("after=0", "a", self.whole + rows(3, 9))))
        self.assert_violation(self.found(self.pull("after=0", "a", rows(2, 6) + rows(1, 5))))

    def test_unrepeatable_page(self):
        one = self.pull("after=0", "a", self.whole)
        other = self.pull("after=0", "a", rows(2, 6) + rows(1, 5))
        self.assert_violation(self.found(one, {"f": "restart", "at": "after=0"}, other))


class Replicas(Case):
    def test_timelines_are_the_same_everywhere(self):
        def two(*entries, other=None):
            facts = [
                {"node": "a", "table": "t", "val": list(entries)},
                {"node": "b", "table": "t", "val": other or list(entries)},
            ]
            return tables.timelines_agree(facts)

        self.assert_valid(two([1, 10, "deltacommit", "x"], [2, 20, "deltacommit", "y"]))
        self.assert_violation(two([1, 10, "", "x"], [2, 20, "", "y"], other=[[1, 10, "", "x"]]))
        self.assert_violation(two([1, 10, "", "x"], [3, 20, "", "y"]))
        self.assert_violation(two([1, 10, "", "x"], [2, 10, "", "y"]))

    def test_timeline_matches_feed(self):
        valid = {"table": "t", "node": "a", "val": [[1, 10, "", "x"]]}
        self.assert_valid(tables.timeline_is_feed(feed(rows(1, 5)), valid))
        self.assert_violation(tables.timeline_is_feed(feed(rows(1, 5, time_us=11)), valid))
        self.assert_violation(tables.timeline_is_feed(feed(rows(1, 5), rows(2, 6)), valid))

    def test_replicas_that_differ(self):
        def two(version, digest):
            return tables.replicas_agree(
                [
                    {"node": "a", "val": {"1": [4, "x"]}},
                    {"node": "b", "val": {"1": [version, digest]}},
                ]
            )

        self.assert_valid(two(4, "x"))
        self.assert_valid(two(3, "y"))
        self.assert_violation(two(4, "y"))

    def test_states_that_differ(self):
        one = {"node": "a", "at": 7, "hash": "x"}
        self.assert_valid(tables.states_equal([one, one, {"node": "b", "at": 8, "hash": "y"}]))
        self.assert_violation(tables.states_equal([one, {"node": "b", "at": 7, "hash": "y"}]))

    def test_one_replica_in_each_zone(self):
        def violations(*west):
            stores = [("east", {"1": [4, "x"]}), ("east", {"2": [3, "y"]})]
            stores += [("west", tablets) for tablets in west]
            return leaks.check_copies([{"zone": z, "val": {"tablets": t}} for z, t in stores])

        both = {"1": [4, "x"], "2": [3, "y"]}
        self.assert_valid(violations(both, {}))
        self.assert_violation(violations(both, {"2": [3, "y"]}))
        self.assert_violation(violations({"1": [4, "x"]}, {}))
        self.assert_violation(violations({"1": [4, "x"]}, {"2": [2, "z"]}))

    def test_store_leaks(self):
        names = itertools.count()

        def store(**changed):
            val = {
                "tablets": {"1": [4, "x"]},
                "checkpoints": [1],
                "series": [[1, 0]],
                "staged": [],
                "rowsets": [[1, 7]],
                "bound": [[1, 7]],
                "shared": [],
                "places": [],
                "frames": [],
                "blocks": [[1, 7], [1, 1 << 63]],
                "manifests": [1],
                "parts": [[1, 1 << 63]],
                "listed": [[1, 1 << 63]],
                "strays": [],
                **changed,
            }
            return {"node": next(names), "val": val}

        self.assert_valid(leaks.check_stores([store(), store()]))
        self.assert_valid(leaks.check_stores([store(blocks=[])]))
        self.assert_violation(leaks.check_stores([store(staged=[[3, 8, 1]])]))
        self.assert_violation(leaks.check_stores([store(rowsets=[[1, 7], [1, 8]])]))
        self.assert_violation(leaks.check_stores([store(rowsets=[], blocks=[])]))
        self.assert_violation(leaks.check_stores([store(blocks=[[1, 9]])]))
        self.assert_violation(leaks.check_stores([store(listed=[])]))
        self.assert_violation(leaks.check_stores([store(parts=[], listed=[])]))
        self.assert_violation(leaks.check_stores([store(manifests=[1, 2])]))
        self.assert_violation(leaks.check_stores([store(strays=["core"])]))
        self.assert_violation(leaks.check_stores([store(checkpoints=[])]))
        self.assert_violation(leaks.check_stores([store(series=[[1, 0], [1, 1]])]))
        self.assert_valid(leaks.check_stores([store(), store(bound=[], rowsets=[], blocks=[])]))
        self.assert_violation(leaks.check_stores([store(), store(tablets={"1": [3, "y"]})]))

        place = [5, 4, 7]
        shared = {"rowsets": [], "blocks": [], "places": [place], "frames": [place]}
        shared["shared"] = [[7, place, [1, 2]]]
        self.assert_valid(leaks.check_stores([store(**shared)]))
        for changed in (
            {"places": []},
            {"frames": []},
            {"places": [place, [5, 0, 8]]},
            {"frames": [place, [5, 6, 8]]},
            {"shared": [[7, place, [2]]], "bound": []},
            {"shared": [[8, place, [1]]]},
        ):
            self.assert_violation(leaks.check_stores([store(**shared | changed)]))


class Commits(Case):
    def setUp(self):
        self.feeds = {"t": feed(rows(1, 5)), "u": feed(rows(1, 6))}

    def found(self, *ops, scans=()):
        return txns.commits_durable(self.feeds, list(ops), list(scans))

    def test_good_outcomes(self):
        self.assert_valid(self.found(op(("t", 5), committed=True, acked=2 * S)))
        self.assert_valid(self.found(op(("t", 5), ("u", 6), committed=True)))
        self.assert_valid(self.found(op(("t", 9), refused=True), op(("t", 8))))

    def test_lost_commit(self):
        self.assert_violation(self.found(op(("t", 9), committed=True)))

    def test_conflicting_responses(self):
        self.assert_violation(self.found(op(("t", 5), committed=True, refused=True)))

    def test_unrequested_commit(self):
        self.assert_violation(self.found(op(("t", 5), commit_invoked=None)))

    def test_partial_transaction(self):
        self.assert_violation(self.found(op(("t", 5), ("u", 7))))
        self.feeds["u"] = feed(rows(1, 6, time_us=11))
        self.assert_violation(self.found(op(("t", 5), ("u", 6))))

    def test_stale_read(self):
        acked = op(("t", 5), committed=True, acked=5 * S)
        self.assert_violation(self.found(acked, scans=[scan(0, [], 6, 7)]))
        self.assert_violation(self.found(acked, scans=[scan(1, [5], 5.1, 5.2), scan(0, [], 6, 7)]))
        self.assert_valid(self.found(acked, scans=[scan(0, [], 4, 7), scan(1, [5], 8, 9)]))

    def test_read_before_the_commit(self):
        late = op(("t", 5), commit_invoked=9 * S)
        self.assert_violation(self.found(late, scans=[scan(1, [5], 6, 7), scan(1, [5], 8, 12)]))
        self.assert_valid(self.found(late, scans=[scan(1, [5], 6, 9.5)]))

    def test_visible_aborted_load(self):
        self.assert_violation(txns.aborts_invisible(self.feeds, [op(("t", 5), refused=True)], []))
        aborted = op(("t", 9), refused=True)
        self.assert_violation(txns.aborts_invisible(self.feeds, [aborted], [scan(1, [5, 9])]))
        self.assert_valid(
            txns.aborts_invisible(self.feeds, [aborted, op(("t", 5))], [scan(1, [5])])
        )

    def test_two_loads_of_one_label(self):
        one, two = op(("t", 5)), op(("u", 6))
        self.assert_violation(txns.labels_once(self.feeds, [one, two]))
        two.parts = [("u", 7)]
        self.assert_valid(txns.labels_once(self.feeds, [one, two]))
        one.committed = two.committed = True
        self.assert_violation(txns.labels_once(self.feeds, [one, two]))


class States(Case):
    def test_states_go_forward(self):
        def two(first, second, begin=3, ops=()):
            responses = [("l", 1 * S, 2 * S, first, "a"), ("l", int(begin * S), 4 * S, second, "b")]
            return txns.states_advance(responses, ops)

        self.assert_valid(two("PREPARE", "VISIBLE"))
        self.assert_valid(two("PREPARE", "ABORTED"))
        self.assert_valid(two("VISIBLE", "PREPARE", begin=1.5))
        self.assert_violation(two("VISIBLE", "COMMITTED"))
        self.assert_violation(two("ABORTED", "VISIBLE"))
        self.assert_violation(two("COMMITTED", "ABORTED"))
        self.assert_violation(two("PREPARE", "UNKNOWN"))
        reload = [op(reload=True, begun=int(2.5 * S))]
        self.assert_valid(two("ABORTED", "VISIBLE", ops=reload))
        self.assert_violation(two("VISIBLE", "ABORTED", ops=reload))
        self.assert_valid(two("ABORTED", "PREPARE", ops=[op(kind="retry")]))
        self.assert_violation(two("VISIBLE", "ABORTED", ops=[op(kind="retry")]))
        self.assert_violation(two("ABORTED", "PREPARE", ops=[op(reload=True, begun=9 * S)]))

    def test_final_states(self):
        feeds = {"t": feed(rows(1, 5))}
        seen, unseen = op(("t", 5)), op(("t", 9))

        def end(which, *responses):
            return txns.states_final([which], {"l": list(responses)}, feeds)

        self.assert_valid(end(seen, "VISIBLE", "VISIBLE"))
        self.assert_valid(end(unseen, "ABORTED", "ABORTED"))
        self.assert_violation(end(seen, "VISIBLE", "COMMITTED"))
        self.assert_violation(end(seen, "ABORTED", "ABORTED"))
        self.assert_violation(end(unseen, "VISIBLE", "VISIBLE"))
        self.assert_violation(end(unseen, "PREPARE", "PREPARE"))


class Cycles(Case):
    def setUp(self):
        self.feeds = {"t": feed(rows(1, 5), rows(2, 6)), "u": feed(rows(1, 7), rows(2, 8))}

    def found(self, ops, scans=()):
        return cycles.cycles(self.feeds, ops, list(scans))

    def test_serial_history(self):
        ops = [
            op(("t", 5), ("u", 7), label="a", acked=2 * S),
            op(("t", 6), ("u", 8), label="b", commit_invoked=3 * S, acked=4 * S),
        ]
        reads = [scan(1, [5], 2.1, 2.9), scan(2, [5, 6], 5, 6)]
        self.assert_valid(self.found(ops, reads))

    def test_write_cycle(self):
        self.assert_violation(
            self.found([op(("t", 5), ("u", 8), label="a"), op(("t", 6), ("u", 7), label="b")])
        )

    def test_read_that_splits_transactions(self):
        ops = [op(("t", 5), ("u", 7), label="a"), op(("t", 6), ("u", 8), label="b")]
        split = [scan(2, [5, 6], snap=3, how="as_of"), scan(1, [7], table="u", snap=3, how="as_of")]
        self.assert_violation(self.found(ops, split))

    def test_real_time_cycle(self):
        ops = [
            op(("t", 6), label="a", acked=2 * S),
            op(("t", 5), label="b", commit_invoked=3 * S, acked=4 * S),
        ]
        self.assert_violation(self.found(ops))

    def test_read_from_the_future(self):
        self.assert_violation(
            self.found([op(("t", 5), label="a", commit_invoked=9 * S)], [scan(1, [5], 6, 7)])
        )


class Events(Case):
    """End to end, through a history file."""

    def run_check(self, *events):
        with tempfile.NamedTemporaryFile("w", suffix=".jsonl", delete=False) as file:
            for t, event in enumerate(events):
                print(json.dumps({"t": (t + 1) * S, "p": "x", "type": "info", **event}), file=file)
        try:
            recording = history.read(file.name)
        finally:
            os.remove(file.name)
        violations, feeds = checks.check(recording)
        return violations, checks.statistics(recording, feeds)

    def load(self, n, status, own=True, kind="plain"):
        at = {"p": "w", "op": 1, "kind": kind, "label": "l", "n": n, "f": "load"}
        response = json.dumps({"Status": status, "TxnId": 4})
        return [
            {**at, "type": "invoke", "own": own, "node": "n", "table": "t", "i": 5},
            {**at, "type": "ok" if status == "Success" else "fail", "text": response},
        ]

    def whole(self, *some):
        at = {"p": "whole t", "f": "incr", "n": 99}
        return [
            {**at, "type": "invoke", "table": "t", "from": "after=0"},
            {**at, "type": "ok", "to": "a", "rows": [row for load in some for row in load]},
        ]

    tables = {"f": "tables", "val": {"t": "dup"}}

    def test_good_run(self):
        violations, statistics = self.run_check(
            self.tables,
            *self.load(1, "Success"),
            *self.whole(rows(1, 5)),
            {"f": "final", "label": "l", "val": ["VISIBLE"] * 3},
        )
        self.assert_valid(violations)
        self.assertEqual((statistics["acknowledged"], statistics["versions"]), (1, 1))

    def test_lost_load(self):
        self.assert_violation(
            self.run_check(self.tables, *self.load(1, "Success"), *self.whole())[0]
        )

    def test_visible_failed_load(self):
        self.assert_violation(
            self.run_check(self.tables, *self.load(1, "Fail"), *self.whole(rows(1, 5)))[0]
        )

    def test_visible_truncated_load(self):
        invoke = self.load(1, "Success", kind="cut")[:1]
        self.assert_violation(self.run_check(self.tables, *invoke, *self.whole(rows(1, 5)))[0])

    def test_unknown_outcome_may_be_either(self):
        invoke, _ = self.load(1, "Success")
        unknown = {**invoke, "type": "info", "text": "closed"}
        for shown in ([rows(1, 5)], []):
            self.assert_valid(self.run_check(self.tables, invoke, unknown, *self.whole(*shown))[0])

    def test_recorded_violations(self):
        for event in (
            {"f": "violation", "text": "a client hangs"},
            {"f": "died", "node": "c1", "status": -11, "tail": ""},
            {"f": "survived", "node": "p1", "tail": ""},
            {"f": "stop", "node": "p1", "took": None, "tail": ""},
            {"f": "stop", "node": "p1", "took": 9.0, "tail": ""},
            {"f": "settled", "s": 30, "open": ["l"]},
            {"f": "repaired", "s": 60, "lagging": {"t": 1}},
        ):
            self.assert_violation(self.run_check(event)[0])
        self.assert_valid(
            self.run_check(
                {"f": "stop", "node": "p1", "took": 1.0, "tail": ""},
                {"f": "settled", "s": 1, "open": []},
                {"f": "repaired", "s": 1, "lagging": {}},
            )[0]
        )

    def test_wait_after_a_leader_kill(self):
        acks = [(5 * S, 1 * S), (6 * S, 4 * S)]
        self.assertEqual(checks.next_commit(acks, 3 * S), 3.0)
        self.assertIsNone(checks.next_commit(acks, 5 * S))


class Percentiles(Case):
    def test_nearest_rank(self):
        self.assertEqual(checks.percentile([5], 0.99), 5)
        self.assertEqual(checks.percentile(range(1, 201), 0.99), 198)
        self.assertEqual(checks.percentile([3, 1, 2], 0.5), 2)


class Schedule(Case):
    def test_plan_covers_all_kinds(self):
        plan = schedule.plan_rounds(len(schedule.KINDS) // 2, 1, list(schedule.KINDS), ["kill"])
        self.assertEqual({kind for chosen in plan for kind in chosen}, set(schedule.KINDS))
        self.assertEqual({len(set(chosen)) for chosen in plan}, {3})
        self.assertTrue(all("kill" in chosen for chosen in plan))

    def test_rounds_with_zones_cycle_through_the_faults_of_zones(self):
        plan = schedule.plan_rounds(7, 1, list(schedule.KINDS), has_zones=True)
        expected = {"kill", "restart", "outage", "pause", "sick", "partition", "slowdisk"}
        self.assertEqual({chosen[0] for chosen in plan}, expected)

    def test_share_of_rounds_with_zones(self):
        def run(zones, rounds=0, seconds=0):
            """Returns a "z" for each round with zones, which takes 5 s, and "-" for one of 1 s."""
            done = ""
            clock = lambda: done.count("-") + 5 * done.count("z")
            for has_zones, numbers in schedule.plan_clusters(zones, rounds, seconds, clock):
                for number in numbers:
                    self.assertEqual(number, len(done))
                    done += "z" if has_zones else "-"
            return done

        self.assertEqual(run("none", seconds=3), "---")
        self.assertEqual(run("all", seconds=12), "zzz")
        self.assertEqual(run("half", seconds=9), "---zzz")
        self.assertEqual(run("half", rounds=5, seconds=100), "--zzz")
        self.assertEqual(run("half", rounds=1), "z")

    def test_planned_restart_must_finish(self):
        def violations(kinds, *finished):
            events = [{"f": "round", "kinds": kinds}]
            events += [{"f": "nemesis", "kind": "rolling restart", "finished": f} for f in finished]
            return checks.recorded_violations(history.Recording([{"t": 0, **e} for e in events]))

        self.assert_valid(violations(["kill"]))
        self.assert_valid(violations(["kill", "restart"], True, False))
        self.assert_violation(violations(["kill", "restart"]))
        self.assert_violation(violations(["kill", "restart"], False))


class Throughput(Case):
    @staticmethod
    def timestamps(*rates):
        """Timestamps with the given count in each second."""
        return [n * S + k for n, rate in enumerate(rates) for k in range(rate)]

    def test_recovery_time(self):
        timestamps = self.timestamps(*[50] * 8, *[0] * 5, *[20] * 4, *[50] * 6)
        self.assertEqual(throughput.baseline(timestamps, 0, 8 * S), 50)
        took, best = throughput.recovery(timestamps, 50, 8 * S, 23 * S)
        self.assertEqual((took, best), (12, 50))
        self.assertIsNone(throughput.recovery(timestamps, 50, 8 * S, 16 * S)[0])

    def test_outlier_is_ignored(self):
        timestamps = self.timestamps(*[50] * 3, 2, *[50] * 4, *[50] * 2, 0, *[50] * 2)
        self.assertEqual(throughput.baseline(timestamps, 0, 8 * S), 50)
        self.assertEqual(throughput.recovery(timestamps, 50, 8 * S, 13 * S)[0], 5)

    def test_short_baseline(self):
        self.assertIsNone(throughput.baseline(self.timestamps(50, 50), 0, 2 * S))

    def test_sustained_drop(self):
        def recording(**fact):
            return history.Recording(
                [
                    {
                        "t": 1,
                        "p": "main",
                        "type": "info",
                        "f": "throughput",
                        "s": 30,
                        "rate": 50,
                        "best": 20,
                        "back": None,
                        "machine": False,
                        **fact,
                    }
                ]
            )

        self.assert_violation(throughput.check(recording()))
        self.assert_valid(throughput.check(recording(back=12)))
        self.assert_valid(throughput.check(recording(machine=True)))
        self.assert_valid(throughput.check(recording(rate=None)))

    def test_busy_machine(self):
        def stretch(commits, ours, idle):
            return throughput.Sample(0, 0, 0, 0), throughput.Sample(10 * S, commits, ours, idle)

        before = stretch(500, 10, 4)
        less = throughput.machine_is_busy
        self.assertTrue(less(before, stretch(250, 5, 1), 2))
        self.assertFalse(less(before, stretch(250, 5, 8), 2))  # spare capacity
        self.assertFalse(less(before, stretch(250, 10, 1), 2))  # each commit costs more
        self.assertTrue(less(before, stretch(250, 10, 8), 2, slowdown=2))  # so does all work
        self.assertFalse(less(before, stretch(250, 10, 1), 2, slowdown=1.2))


class Outcomes(Case):
    """How responses determine the known outcome of a load."""

    @staticmethod
    def load(op, kind, n=1, t=2 * S, **more):
        base = {"f": "load", "n": n, "own": True, "table": "t", "i": 5}
        op.take({**base, "t": S, "type": "invoke"})
        op.take({**base, "t": t, "type": kind, "text": "", **more})
        return op

    @staticmethod
    def new(kind="plain"):
        return history.Op(1, kind, "l")

    def test_resolve_by_label(self):
        lost = self.load(self.new(), "info")
        self.assertEqual(lost.settled(), "info")
        lost.take({"f": "resolved", "t": 3 * S, "type": "info", "val": "VISIBLE"})
        self.assertEqual((lost.settled(), lost.acked, lost.shown), ("ok", None, 3 * S))
        self.assertTrue(lost.resolved)

    def test_resolved_outcome_is_checked(self):
        lost = self.load(self.new(), "info")
        lost.take({"f": "resolved", "t": 3 * S, "type": "info", "val": "VISIBLE"})
        self.assert_violation(txns.commits_durable({"t": feed(rows(1, 4))}, [lost], []))
        kept = {"t": feed(rows(1, 5))}
        self.assert_valid(txns.commits_durable(kept, [lost], [scan(1, [5], 4, 5)]))
        self.assert_violation(txns.commits_durable(kept, [lost], [scan(0, [], 4, 5)]))
        gone = self.load(self.new(), "info")
        gone.take({"f": "resolved", "t": 3 * S, "type": "info", "val": "ABORTED"})
        self.assert_violation(txns.aborts_invisible(kept, [gone], []))

    def test_unsent_request(self):
        refused = self.load(self.new(), "fail", sent=False)
        self.assertEqual((refused.settled(), refused.commit_invoked), ("fail", None))
        self.assert_violation(txns.aborts_invisible({"t": feed(rows(1, 5))}, [refused], []))
        twice = self.load(self.load(self.new("retry"), "info"), "fail", n=2, sent=False)
        self.assertEqual((twice.settled(), twice.commit_invoked), ("info", S))

    def test_abort_does_not_resolve_retry(self):
        again = self.load(self.new("retry"), "info")
        again.take({"f": "resolved", "t": 3 * S, "type": "info", "val": "ABORTED"})
        self.assertEqual(again.settled(), "info")


class Responses(Case):
    """Each case goes through checks.check, as a history does."""

    FAIL = {"type": "fail", "status": 200, "text": '{"Status": "Fail"}'}
    SUCCESS = {"type": "ok", "status": 200, "text": '{"Status": "Success"}'}
    EXISTS = {"type": "fail", "status": 200, "text": '{"Status": "Label Already Exists"}'}
    CLOSED = {"type": "info", "text": "the connection was closed"}
    UNSENT = {"type": "fail", "text": "connect: refused", "sent": False}

    @staticmethod
    def check(*attempts, visible=False):
        events = [{"t": 1, "f": "records", "val": [["w", 0, 5]] if visible else []}]
        for n, end in enumerate(attempts):
            call = {"t": 1, "f": "load", "n": n}
            events += [{**call, "type": "invoke", "label": "l", "node": "n", "i": 5}, call | end]
        return checks.check(history.Recording(events))[0]

    def test_http_status(self):
        self.assert_valid(self.check(self.FAIL, self.CLOSED, self.UNSENT, self.SUCCESS))
        for status in (401, 500, 502, 503, 504):
            self.assert_violation(self.check({"type": "info", "status": status, "text": "<html>"}))

    def test_failed_load_is_invisible(self):
        self.assert_valid(self.check(self.FAIL))
        self.assert_violation(self.check(self.FAIL, visible=True))
        not_relayed = {**self.FAIL, "text": '{"status": "FAILED"}'}
        self.assert_violation(self.check(not_relayed, visible=True))

    def test_only_another_attempt_explains_a_failed_load(self):
        for other in (self.SUCCESS, self.CLOSED):
            self.assert_valid(self.check(self.FAIL, other, visible=True))
        for other in (self.EXISTS, self.UNSENT):
            self.assert_violation(self.check(self.FAIL, other, visible=True))


class Connectors(Case):
    @staticmethod
    def check(records, *events):
        """The writer has saved offset 2. `records` are (offset, load number)."""
        rows = [["w", offset, i] for offset, i in records]
        facts = [{"f": "offset", "val": 2}, {"f": "records", "val": rows}, *events]
        return checks.check(history.Recording([{"t": 1, "p": "w", **fact} for fact in facts]))[0]

    def repeated(self, listed, commit, records=((0, 5), (1, 5), (0, 6), (1, 6))):
        """The commit of load 5 ends as `commit`. A restarted task then lists it, and sends load 6."""
        return self.check(
            records,
            {"f": "load", "n": 1, "type": "invoke", "label": "l", "node": "n", "i": 5},
            {"f": "load", "n": 1, **Responses.SUCCESS},
            {"f": "connector commit", "n": 2, "type": "invoke", "label": "l", "t": S},
            {"f": "connector commit", "n": 2, "t": 2 * S, **commit},
            {"f": "listed", "began": 9 * S, "val": {"l": listed} if listed else {}},
        )

    def test_lost_record(self):
        self.assert_valid(self.check([(0, 5), (1, 5)]) + self.check([(0, 5), (1, 5), (2, 6)]))
        self.assertEqual(self.check([(1, 5), (2, 6)]), ["w lost 1 of 2 records, first 0"])
        self.assert_violation(connectors.records_once([("v", 0, 5)], {"w": 1}, set()))

    def test_doubled_record(self):
        self.assert_violation(self.check([(0, 5), (1, 5), (1, 6)]))
        self.assert_violation(self.check([(0, 5), (1, 5), (1, 5)]))

    def test_kafka_repeats_an_unconfirmed_commit(self):
        self.assert_valid(self.repeated("PRECOMMITTED", {"type": "info"}))

    def test_kafka_repeats_nothing_else(self):
        self.assert_violation(self.repeated(None, {"type": "info"}))
        self.assert_violation(self.repeated("ABORTED", {"type": "info"}))
        self.assert_violation(self.repeated("COMMITTED", {"type": "info"}))
        self.assert_violation(self.repeated("PRECOMMITTED", {"type": "ok"}))
        self.assert_violation(self.repeated("PRECOMMITTED", {"type": "fail", "sent": False}))
        thrice = [(0, 5), (0, 6), (0, 7), (1, 7)]
        self.assert_violation(self.repeated("COMMITTED", {"type": "info"}, thrice))


def test_benchmark_finds_lost_partial_and_doubled_loads():
    acknowledged, unknown = [KEYS, KEYS + 1], [2 * KEYS, 2 * KEYS + 1]
    wrong = lambda keys: wrong_loads(keys, sent={1: 2, 2: 2}, acknowledged={1})
    assert not wrong(acknowledged) and not wrong(acknowledged + unknown)
    assert wrong(unknown) == ["load 1 has 0 rows instead of 2"]
    assert wrong(acknowledged + unknown[:1]) == ["load 2 has 1 rows instead of 2"]
    assert wrong(acknowledged + [3 * KEYS]) == ["load 3 has 1 rows instead of 0"]
    assert wrong([KEYS, KEYS]) == ["1 rows are duplicates"]
