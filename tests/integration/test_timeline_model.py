# SPDX-License-Identifier: Apache-2.0
"""Applies every timeline action to a partitioned table in random order, while nodes are killed, and
compares each kind of read with a model. Transactions, feeds, a load job and an export stay open
meanwhile, and the precommitted ones are read too. docs/internals/reliability.md lists the properties."""

import contextlib
import dataclasses
import itertools
import json
import urllib.parse
from collections import Counter, defaultdict

import pytest

import kafka_mock
import tide
from export_history import Export
from iceberg_table import canonical
from routine_load import Job
from test_backup import backup, contents
from test_feed import wait_for_jobs

MERGE_ON_WRITE = "PROPERTIES ('enable_unique_key_merge_on_write' = 'true'"
PLAIN = "(p INT, k INT, n INT, a ARRAY<INT>)"
TABLES = {
    "duplicate": f"{PLAIN} DUPLICATE KEY(p, k)",
    "merge_on_read": f"{PLAIN} UNIQUE KEY(p, k)",
    "merge_on_write": f"{PLAIN} UNIQUE KEY(p, k) {MERGE_ON_WRITE})",
    "sequence": f"{PLAIN} UNIQUE KEY(p, k) {MERGE_ON_WRITE}, 'function_column.sequence_col' = 'n')",
    "aggregate": "(p INT, k INT, n INT SUM, a ARRAY<INT> REPLACE_IF_NOT_NULL) AGGREGATE KEY(p, k)",
}
UPDATABLE = ("merge_on_write", "sequence")
PERMANENT = tuple("pkna")  # the columns that every version has
INITIAL = 7  # of added columns


def apply_change(kind, images, change):
    """Applies a record of the feed's log mode to {identity: row}."""
    op = change["_op"]
    if op.startswith(("truncate", "drop")):
        for key, row in list(images.items()):
            if op == "truncate" or change["_values"] == f'IN ("{row["p"]}")':
                del images[key]
        return
    key = object() if kind == "duplicate" else (change["p"], change["k"])
    old = images.get(key, {"n": None, "a": None})
    omitted = change.get("_omitted", [])
    new = change | {name: old.get(name, INITIAL) for name in omitted}
    if omitted or kind == "aggregate":
        new = old | new  # keeps the columns that were added under the load
    if kind == "aggregate":
        new["n"] = (old["n"] or 0) + (-new["n"] if op == "subtract" else new["n"])
        new["a"] = new["a"] or old["a"]
    if op == "delete":
        new = {"_op": op, "p": new["p"], "n": new["n"] if kind == "sequence" else None, "a": None}
    if kind != "sequence" or (new["n"] or 0) >= (old["n"] or 0):
        images[key] = new


def bag(rows, columns):
    return Counter(str([row.get(name, INITIAL) for name in columns]) for row in rows)


def live(images):
    return [row for row in images.values() if row["_op"] != "delete"]


def check_difference(before, changes, after, columns, context):
    """Checks that the changes, which have old images, turn one list of rows into the other."""
    rows = bag(before, columns)
    for change in changes:
        (row,) = bag([change], columns)
        rows[row] += -1 if change["_op"] in ("delete", "update_before") else 1
        assert rows[row] >= 0, (context, change)
    assert +rows == bag(after, columns), context


@dataclasses.dataclass
class Version:
    images: dict
    columns: tuple = PERMANENT
    logged: bool = True  # the log mode returns it as it was loaded
    revives: bool = False  # it brings back a dropped column
    receipts: int = 0  # rows of the table that some transactions also write
    labels: frozenset = frozenset()  # of the committed loads that no restore has undone
    time_us: int = 0
    token: str = ""


@dataclasses.dataclass
class Load:
    label: str
    changes: list
    receipts: int = 0
    may_fail: bool = False


class Consumer:
    """Keeps copies of tables by following one feed, of a table or of the database, with its tokens."""

    def __init__(self, model, table):
        self.model, self.table = model, table
        self.position = {"after": "earliest"}
        self.copies = defaultdict(Counter)

    def apply(self, changes):
        renamed = {}
        for change in changes:
            name, op = change.get("_table", self.table), change["_op"]
            if op == "rename_table":
                renamed[change["_to"]] = self.copies.pop(name, Counter())
            elif op == "drop_table":
                self.copies.pop(name, None)
            elif op == "recover_table":
                rows = self.model.read("_scan", table=name, as_of=change["_time_us"])
                self.copies[name] = bag(rows, PERMANENT)
            else:
                (row,) = bag([change], PERMANENT)
                self.copies[name][row] += -1 if op in ("delete", "update_before") else 1
                assert self.copies[name][row] >= 0, change
        self.copies |= renamed

    def check(self, rows):
        """Reads to the end of the feed. The copy of t must then have `rows`."""
        more = True
        while more:
            response = self.model.call("_changes", table=self.table, mode="cdc", **self.position)
            self.apply(map(json.loads, response.body.splitlines()))
            self.position = {"token": response.headers["x-tidegate-token"]}
            more = "x-tidegate-more" in response.headers
        assert +self.copies["t"] == bag(rows, PERMANENT), self.table


class Model:
    """The expected contents of each version, and the checks against them."""

    def __init__(self, c, kind, random):
        self.c, self.kind, self.random = c, kind, random
        self.versions = []
        self.horizon = 0
        self.saved = set()
        self.instants = []
        self.pending = []  # the precommitted loads
        self.table_feed, self.database_feed = Consumer(self, "t"), Consumer(self, None)

    @property
    def latest(self):
        return len(self.versions) - 1

    def readable(self):
        return sorted({*self.saved, *range(self.horizon, self.latest + 1)})

    def address(self, nodes):
        return self.random.choice([node for node in nodes if node.alive()]).http

    table_id = {}  # after a swap, versions need it

    def call(self, route, method="GET", expect=(200,), table="t", **query):
        """Repeats the request while the cluster is unavailable."""
        if (
            method == "GET"
            and route != "_timeline"
            and table
            and {"version", "after", "until"} & set(query)
        ):
            query |= self.table_id
        address = self.address(self.c.participants if method == "GET" else self.c.coordinators)
        text = urllib.parse.urlencode(query, doseq=True, quote_via=urllib.parse.quote)
        path = f"/api/d/{table}/{route}" if table else f"/api/d/{route}"

        def attempt():
            response = tide.request(address, method, f"{path}?{text}")
            return response.status not in (503, 504) and response

        response = tide.wait_until(f"{route}?{text} is available", attempt)
        assert response.status in expect, f"{route}?{text}: {response.text()}"
        return response

    def read(self, route, **query):
        """Follows the pages of a feed to its end."""
        rows = []
        while True:
            response = self.call(route, **query)
            rows += map(json.loads, response.body.splitlines())
            if "x-tidegate-more" not in response.headers:
                return rows
            query.pop("after", None)
            query["token"] = response.headers["x-tidegate-token"]

    def select(self, statement):
        """Repeats the statement while the cluster is unavailable."""

        def attempt():
            address, body = self.address(self.c.coordinators), json.dumps({"stmt": statement})
            response = tide.request(address, "POST", "/api/query/default_cluster", body)
            return response.status != 503 and response.json()

        result = tide.wait_until(f"{statement} is available", attempt)
        assert result["code"] == 0, result
        return result["data"]["data"]

    def as_of(self):
        """For conditions, which refuse a version number that a swapped table had too."""
        return self.call("_scan", limit=1).headers["x-tidegate-as-of"]

    def timeline(self, limit=1):
        return self.c.status(f"/api/d/t/_timeline?state=COMPLETED&limit={limit}")

    def replay(self, number, changes):
        images = dict(self.versions[number].images)
        for change in changes:
            apply_change(self.kind, images, change)
        return images

    def append(self, version):
        self.versions.append(version)
        tide.wait_until("the version is visible", lambda: self.timeline()["version"] >= self.latest)
        headers = self.call("_changes", after=self.latest, until=self.latest).headers
        version.time_us = int(headers["x-tidegate-as-of"])
        version.token = headers["x-tidegate-token"]

    def publish(self, changes=(), **fields):
        fields = {"images": self.replay(-1, changes), "logged": True, "revives": False} | fields
        self.append(dataclasses.replace(self.versions[-1], **fields))

    def check_version(self, number):
        version = self.versions[number]
        bounds = [{"version": number}, {"as_of": version.time_us}]
        bounds += [{"as_of": after.time_us - 1} for after in self.versions[number + 1 :][:1]] or [
            {}
        ]
        if number not in self.readable():
            self.call("_scan", expect=[410], **self.random.choice(bounds))
            return

        def compare(route, selects, **query):
            found = self.read(route, **query)
            assert all(tuple(row) == version.columns for row in found)
            expected = filter(selects, live(version.images))
            assert bag(found, version.columns) == bag(expected, version.columns), query

        for bound in bounds[1:]:
            assert len(self.read("_scan", table="receipts", **bound)) == version.receipts
        if number in self.saved:
            bounds.append({"savepoint": f"s{number}"})
        for bound in bounds:
            compare("_scan", None, **bound)
        p, k = self.random.randrange(3), self.random.randrange(4)
        query = {"version": number, "where": f"p >= {p} AND n > 4", "order": "key"}
        compare("_scan", lambda row: row["p"] >= p and (row["n"] or 0) > 4, **query)
        compare("_get", lambda row: (row["p"], row["k"]) == (p, k), version=number, key=[p, k])

    def check_replay(self, a, b, changes):
        revives = any(version.revives for version in self.versions[a + 1 : b + 1])
        columns = self.versions[0 if revives else b].columns
        before, after = (live(self.versions[number].images) for number in (a, b))
        check_difference(before, changes, after, columns, (a, b))

    def check_changes(self, a, b):
        self.check_replay(a, b, self.read("_changes", mode="net", before="true", after=a, until=b))
        if a < self.horizon:
            self.call("_changes", expect=[410], after=a)
            return
        span, middle = self.versions[a : b + 1], self.random.randint(a, b)
        for mode in "cdc", "log":
            whole = self.read("_changes", mode=mode, after=a, until=b)
            paged = {"mode": mode, "limit": len(whole) // 3 + 1}
            cut = middle if self.versions[middle].columns == span[-1].columns else b
            first = self.read("_changes", token=span[0].token, until=cut, **paged)
            assert first + self.read("_changes", after=cut, until=b, **paged) == whole, (a, cut, b)
            if mode == "cdc":
                self.check_replay(a, b, whole)
            elif all(version.logged for version in span[1:]):
                replayed, columns = live(self.replay(a, whole)), span[-1].columns
                assert bag(replayed, columns) == bag(live(span[-1].images), columns), (a, b)

    def check_precommitted(self, load):
        """Returns whether the load can be read, which must be whether it can commit."""
        txn, latest = {"label": load.label}, self.versions[-1]
        response = self.call("_scan", expect=[200, 409] if load.may_fail else [200], **txn)
        if response.status != 200:
            assert "cannot commit now" in response.text()
            return False
        assert int(response.headers["x-tidegate-base-version"]) == self.latest
        rows = live(self.replay(-1, load.changes))

        def compare(found, selects=None):
            assert all(tuple(row) == latest.columns for row in found)
            assert bag(found, latest.columns) == bag(filter(selects, rows), latest.columns), load

        compare([json.loads(line) for line in response.body.splitlines()])
        p, k = self.random.randrange(3), self.random.randrange(4)
        found = self.read("_scan", where=f"p >= {p} AND n > 4", order="key", **txn)
        compare(found, lambda row: row["p"] >= p and (row["n"] or 0) > 4)
        compare(self.read("_get", key=[p, k], **txn), lambda row: (row["p"], row["k"]) == (p, k))
        changes = self.read("_changes", mode="net", before="true", **txn)
        check_difference(live(latest.images), changes, rows, latest.columns, load)
        counts = ", ".join(
            f"(SELECT count(*) FROM d.{table} FOR TRANSACTION '{load.label}')"
            for table in ("t", "receipts")
        )
        assert self.select(f"SELECT {counts}") == [[len(rows), latest.receipts + load.receipts]]
        return True

    def check_timeline(self):
        """Completed instants never change, whether they are in memory or archived."""
        timeline = self.timeline(10000)
        assert timeline["committed"] == self.latest
        known, self.instants = self.instants, timeline["instants"][::-1]
        for instant in self.instants:
            instant.pop("undone", None)  # this mark tells of later versions
        assert self.instants[: len(known)] == known
        times = [i["completed_us"] for i in self.instants]
        assert times == sorted(set(times))
        commits = [i for i in self.instants if i.get("transaction_state") == "VISIBLE"]
        expected = [(number, version.time_us) for number, version in enumerate(self.versions)]
        assert [(i["version"], i["completed_us"]) for i in commits] == expected[1:]

    def check_feeds(self):
        for consumer in self.table_feed, self.database_feed:
            consumer.check(live(self.versions[-1].images))
        assert set(self.database_feed.copies) <= {"t", "receipts"}

    def check(self):
        if self.random.random() < 0.3:  # otherwise the consumers fall behind
            self.check_feeds()
        self.check_timeline()
        if self.pending:
            self.check_precommitted(self.random.choice(self.pending))
        self.check_version(self.latest)
        self.check_version(self.random.randint(0, self.latest))
        self.check_changes(self.random.choice(self.readable()), self.latest)


class History(Model):
    """The actions, each of which changes both the table and the model."""

    def __init__(self, c, kind, random, broker):
        """Without a Kafka `broker`, there is no load job."""
        super().__init__(c, kind, random)
        self.names = (f"x{i}" for i in itertools.count())
        self.outcomes = {}
        c.sql("CREATE DATABASE d")
        c.create_table("receipts", "k INT")
        self.export = Export(c, "t", f"{TABLES[kind]} AUTO PARTITION BY LIST(p) ()").start()
        self.broker, self.offset = broker, 0
        self.create_job()
        self.append(Version({}))
        self.check_feeds()

    # ---- jobs ----

    def create_job(self):
        if self.broker:
            source = {"kafka_partitions": 0, "kafka_offsets": self.offset}
            self.job = Job(self.c, self.broker.address, "t", "COLUMNS (p, k, n)", source)

    @contextlib.contextmanager
    def message(self):
        """Produces a message, which must become the next version once the block has ended."""
        if not self.broker:
            yield
            return
        p, k, n = self.random.randrange(3), self.random.randrange(4), 9 + self.latest
        self.broker.produce("t", [f"{p}\t{k}\t{n}"])
        yield
        self.offset += 1
        defaults = dict.fromkeys(self.versions[-1].columns[4:], INITIAL) | {"a": None}
        self.publish([{"_op": "insert", "p": p, "k": k, "n": n} | defaults])

    def check_export(self):
        lake = self.export.wait()
        assert lake.read(lake.version) == canonical(self.export.scan(self.latest))

    # ---- transactions ----

    def make_load(self, overwrite=False):
        """Returns the load, its body and its headers."""
        choice = self.random.choice
        headers = {"label": next(self.names), "where": "k < 4", "overwrite": str(overwrite)}
        added, omitted, ops = self.versions[-1].columns[4:], [], ["insert"]
        if self.kind == "aggregate" and not overwrite and choice([0, 1]):
            headers["negative"], ops = "true", ["subtract"]
        elif "UNIQUE" in TABLES[self.kind]:
            headers |= {"merge_type": "MERGE", "delete": "op = 'delete'"}
            ops = ["update", "update", "delete"]
        if self.kind in UPDATABLE and not overwrite:
            omitted = choice([[], ["n"], ["a", *added]])
            headers["partial_columns"] = str(bool(omitted))
        computed = dict.fromkeys(["n", *added], "x")
        computed |= {"p": "x % 3", "a": "concat('[', nullif(x % 4, 0), ']')"}
        headers["ignore_unknown_fields"] = "true"  # only some tables use op
        headers["columns"] = "k,x,op," + ",".join(
            f"{name}={text}" for name, text in computed.items() if name not in omitted
        )
        keys = [0, *self.random.choices(range(5), k=choice([0, 12, 12]))]
        rows = [(k, self.random.randint(1, 9 + self.latest), choice(ops)) for k in keys]
        changes = [{"_op": "truncate"}] * overwrite + [
            {"_op": op, "_omitted": omitted, "p": x % 3, "k": k, "a": [x % 4] if x % 4 else None}
            | dict.fromkeys(["n", *added], x)
            for k, x, op in rows
            if k < 4
        ]
        if overwrite:  # that of a whole table takes no condition
            del headers["where"]
            rows = [row for row in rows if row[0] < 4]
        body = "".join(f"{k}\t{x}\t{op}\n" for k, x, op in rows)
        return Load(headers["label"], changes), body, headers

    def control(self, operation, label):
        headers = {"txn_operation": operation, "label": label}
        return tide.request(self.c.address(), "PUT", "/api/d/_stream_load_2pc", b"", headers).json()

    def record(self, load):
        self.outcomes[load.label] = self.c.wait_load_state(load.label, "VISIBLE", "ABORTED")
        if self.outcomes[load.label] == "VISIBLE":
            receipts = self.versions[-1].receipts + load.receipts
            labels = self.versions[-1].labels | {load.label}
            self.publish(
                load.changes, receipts=receipts, labels=labels, logged="p" in load.changes[0]
            )

    def load(self, overwrite=False):
        load, body, headers = self.make_load(overwrite)
        headers[self.random.choice(["if_version", "if_unchanged_since", "comment"])] = self.as_of()
        self.c.load_eventually("t", body, headers, node=self.address(self.c.participants))
        self.record(load)

    def overwrite(self):
        self.load(overwrite=True)

    def begin(self, overwrite=False):
        load, body, headers = self.make_load(overwrite or self.random.random() < 0.1)
        join = {"two_phase_commit": "true", "txn_id": self.control("begin", load.label)["txn_id"]}
        del headers["label"]
        for table, *request in ("t", body, headers | join), ("receipts", "1", join):
            self.c.load_ok(table, *request, node=self.address(self.c.participants))
        load.receipts = 1
        return load

    def precommit(self, load=None):
        load = load or self.begin()
        assert self.control("precommit", load.label)["status"] == "Success"
        self.pending.append(load)

    def precommit_overwrite(self):
        self.precommit(self.begin(overwrite=True))
        self.check_precommitted(self.pending[-1])

    def commit(self):
        if not self.pending:
            self.precommit()
        load = self.pending.pop(self.random.randrange(len(self.pending)))
        was_readable = self.check_precommitted(load)
        response = self.control("commit", load.label)
        assert (response["status"] == "Success") == was_readable, response
        if response["status"] != "Success":
            assert load.may_fail, response
            self.control("abort", load.label)
        self.call("_scan", expect=[404, 409], label=load.label)
        self.record(load)

    def abort(self):
        self.precommit()
        self.check_precommitted(self.pending[-1])
        assert self.control("abort", self.pending[-1].label)["status"] == "Success"
        self.call("_scan", expect=[404, 409], label=self.pending[-1].label)
        self.outcomes[self.pending.pop().label] = "ABORTED"

    # ---- statements ----

    def change(self, statement, matched, changes, has_unchanged=False):
        if self.kind == "aggregate":
            self.c.sql(statement, fails=True)
            return
        assert self.c.sql(statement)["affected_rows"] == len(matched)
        if matched or has_unchanged:  # an UPDATE also writes the rows that it leaves as they are
            self.publish(changes, logged=self.kind != "duplicate")

    def delete(self):
        bound, p = self.random.randint(1, 9), self.random.randrange(3)
        rows = live(self.versions[-1].images)
        matched = [row for row in rows if row["n"] is not None and row["n"] % 10 < bound]
        matched = [row for row in matched if row["p"] >= p]
        changes = [row | {"_op": "delete", "_omitted": []} for row in matched]
        if self.kind == "duplicate":
            changes = [{"_op": "truncate"}] + [row for row in rows if row not in matched]
        condition = f"p >= {p} AND n % 10 BETWEEN 0 AND {bound - 1}"
        self.change(f"DELETE FROM d.t WHERE {condition}", matched, changes)

    def update(self):
        if self.kind == "duplicate":
            return
        k = self.random.randrange(4)
        rows = live(self.versions[-1].images)
        matched = [row for row in rows if row["k"] <= k and row["n"] is not None]
        has_null = any(row["k"] <= k and row["n"] is None for row in rows)
        changes = [row | {"n": row["n"] + 1, "_omitted": []} for row in matched]
        self.change(f"UPDATE d.t SET n = n + 1 WHERE k <= {k}", matched, changes, has_null)

    # ---- names ----

    def force(self, statement):
        """Runs a statement that a precommitted load must block unless it has FORCE."""
        assert "has precommitted" in self.c.sql(statement, fails=True)
        self.c.sql(f"{statement} FORCE")

    def swap(self):
        """Puts a partial copy in the table's place and back. History and precommitted transactions
        follow the rows, which the checks and commits after this one show."""
        other, version = next(self.names), self.versions[-1]

        def expect(table, rows, **bound):
            found = self.read("_scan", table=table, **bound)
            assert all(tuple(row) == version.columns for row in found)
            assert bag(found, version.columns) == bag(rows, version.columns), table

        self.table_id = {"table_id": self.call("_scan", limit=1).headers["x-tidegate-table-id"]}
        self.c.sql(f"CREATE TABLE d.{other} LIKE d.t")
        expect(other, [])
        copied = [row for row in live(version.images) if row["k"] < 2]
        for _ in range(2):  # what the second does depends on the key model
            self.c.sql(f"INSERT INTO d.{other} SELECT * FROM d.t WHERE k < 2")
        if self.kind == "duplicate":
            copied *= 2
        elif self.kind == "aggregate":
            copied = [row | {"n": 2 * row["n"]} for row in copied]
        self.precommit()
        unfinished = self.begin()
        self.force(f"ALTER TABLE d.t REPLACE WITH TABLE {other}")
        assert "was replaced" in self.control("precommit", unfinished.label)["msg"]
        self.control("abort", unfinished.label)
        self.outcomes[unfinished.label] = "ABORTED"
        with self.message():
            self.export.wait_paused("now means another")
            refusal = self.call(
                "_changes", expect=[400, 404], mode="cdc", **self.table_feed.position
            )
            assert "another table" in refusal.text()
            self.call("_scan", expect=[404, 410], as_of=version.time_us)
            self.database_feed.check(copied)
            expect("t", copied)
            expect(other, live(version.images), version=self.latest)
            self.force(f"ALTER TABLE d.t REPLACE WITH TABLE {other} PROPERTIES ('swap' = 'false')")
            self.call("_scan", table=other, expect=[404])
            self.export.sql("RESUME EXPORT FOR @")
            if self.broker:
                self.c.sql("ALTER ROUTINE LOAD FOR d.t COLUMNS (p, k, n)")
                self.job.control("RESUME")

    def rename(self):
        """Transactions and jobs go on while the table has another name."""
        other, unfinished = next(self.names), self.begin()
        self.c.sql(f"RENAME TABLE d.t TO {other}")
        self.precommit(unfinished)
        assert "has precommitted" in self.c.sql("CREATE TABLE d.t (k INT)", fails=True)
        with self.message():
            if self.broker:
                self.job.wait("it loads", lambda job: job["Progress"] == {"0": str(self.offset)})
            self.c.sql(f"RENAME TABLE d.{other} TO t")

    def drop_and_recover(self):
        self.precommit()
        self.force("DROP TABLE d.t")
        with self.message():
            self.call("_changes", expect=[404], mode="cdc", **self.table_feed.position)
            if self.random.choice([0, 1]):
                self.database_feed.check([])
            if self.broker:
                self.job.wait("the job is cancelled", lambda job: job["State"] == "CANCELLED")
            self.c.sql("RECOVER TABLE d.t")
            self.create_job()
        self.check_feeds()

    # ---- other versions ----

    def remove(self):
        partition = self.random.choice([None, *self.c.sql("SHOW PARTITIONS FROM d.t")["data"]])
        if partition is None:
            self.c.sql("TRUNCATE TABLE d.t")
            self.publish([{"_op": "truncate"}])
            return
        name, values = partition[1], partition[4]
        if self.random.choice([0, 1]):
            self.c.sql(f"TRUNCATE TABLE d.t PARTITION ({name})")
        else:
            self.c.sql(f"ALTER TABLE d.t DROP PARTITION {name} FORCE")
            for load in self.pending:
                load.may_fail |= any(values == f'IN ("{row.get("p")}")' for row in load.changes)
        self.publish([{"_op": "drop_partition", "_values": values}])

    def alter(self):
        columns = self.versions[-1].columns
        if len(columns) == 4:
            columns += (next(self.names),)
            rule = "REPLACE" if self.kind == "aggregate" else ""
            self.c.sql(f"ALTER TABLE d.t ADD COLUMN {columns[4]} INT {rule} DEFAULT {INITIAL}")
        elif self.random.choice([0, 1]):
            digits = min(10 + self.latest, 38)
            self.c.sql(f"ALTER TABLE d.t MODIFY COLUMN {columns[4]} DECIMAL({digits},0)")
        else:
            self.c.sql(f"ALTER TABLE d.t DROP COLUMN {columns[4]}")
            columns = columns[:4]
        self.publish(columns=columns, logged=False)

    def restore(self, number=None):
        number = self.random.choice(self.readable()) if number is None else number
        self.call(
            "_restore", "POST", [200, 409], version=number, if_version=self.as_of(), force="true"
        )
        for load in self.pending:
            load.may_fail = True
        target = self.versions[number]
        revives = not set(target.columns) <= set(self.versions[-1].columns)
        restored = {"images": target.images, "columns": target.columns, "labels": target.labels}
        self.publish(**restored, logged=False, revives=revives)

    def restore_and_undo(self):
        def recycled():
            entries = self.c.status("/api/_recycle_bin")["entries"]
            return sorted((entry["name"], entry["id"]) for entry in entries)

        before = recycled()
        self.restore()
        self.restore(self.latest - 1)
        assert recycled() == before
        with self.message():
            pass
        self.check_export()

    # ---- maintenance ----

    def save(self):
        self.load()
        self.call("_savepoint", "POST", [200, 409], name=f"s{self.latest}")
        self.saved.add(self.latest)

    def clean(self):
        self.c.wait_repaired()  # a repair holds the horizon back
        self.check_export()  # and so does an export that lags
        self.check_feeds()
        self.call("_clean", "POST", keep=3, wait_ms=0)
        wait_for_jobs(self.c)
        self.horizon = max(self.latest - 2, 0)

    def compact(self):
        self.call("_compact", "POST", wait_ms=0)

    def cluster(self):
        self.call("_cluster", "POST", wait_ms=0)

    def index(self):
        self.c.sql(f"CREATE INDEX {next(self.names)} ON d.t (n)")

    def rebucket(self):
        """Takes a version for each partition, until it loses to a crash."""
        while self.pending:  # it would wait for them
            self.commit()
        self.call("_cluster", "POST", [200, 409], buckets=self.random.choice([1, 3]), wait_ms=0)
        if self.random.random() < 0.3:
            with self.killed([self.random.choice(self.c.nodes())]):
                pass
        wait_for_jobs(self.c)
        before = self.latest
        while self.latest < self.timeline()["committed"]:
            self.publish()
        assert self.read("_changes", after=before, until=self.latest) == []

    # ---- failures ----

    @contextlib.contextmanager
    def killed(self, nodes):
        for node in nodes:
            node.kill()
        yield
        self.c.start_stopped()
        self.c.wait_healthy()

    def kill_minority(self):
        self.random.choice([self.compact, self.cluster, self.index])()
        self.c.wait_repaired()
        self.precommit()
        with self.killed([self.c.leader(), self.random.choice(self.c.participants)]):
            self.check_precommitted(self.pending[-1])
            self.load()
            self.precommit()  # the participant will lack its rows
            self.random.choice([self.overwrite, self.restore, self.alter, self.remove])()
            self.random.choice([self.update, self.delete])()
            self.check()

    def kill_all(self):
        self.precommit()
        self.compact()
        with self.killed(self.c.nodes()):
            pass

    def wipe(self):
        while self.pending:
            self.commit()
        self.c.wait_healthy()
        self.precommit()
        node = self.random.choice(self.c.participants)
        node.kill()
        node.wipe()
        self.c.tool("restart", node.name, "--rejoin")
        self.check_precommitted(self.pending[-1])
        self.c.wait_healthy()

    # ---- a run ----

    def run_round(self):
        actions = [self.load] * 6 + [self.precommit, self.commit, self.alter, self.remove] * 2
        actions += [self.overwrite, self.abort, self.restore, self.restore_and_undo, self.save]
        actions += [self.clean, self.compact, self.cluster, self.index, self.rebucket]
        actions += [self.update, self.delete, self.swap, self.rename, self.drop_and_recover]
        actions += [self.precommit_overwrite]
        failures = [self.kill_minority, self.random.choice([self.kill_all, self.wipe])]
        actions += failures[: tide.scale(1, 2, 2)]
        for action in [self.load, *self.random.sample(actions, len(actions))]:
            print(f"at version {self.latest}: {action.__name__}")
            action()
            if action.__name__ not in ("load", "precommit", "abort"):
                self.check()

    def finish(self):
        def actions_after_load():
            self.load()
            self.check_timeline()
            return {instant["action"] for instant in self.instants}

        for _ in range(len(self.pending) + 1):
            self.commit()
        expected = {"deltacommit", "replacecommit", "rollback", "savepoint", "restore", "clean"}
        expected |= {"compaction", "logcompaction", "clustering", "indexing", "archive", "export"}
        expected |= {"commit"} if self.kind in UPDATABLE else set()
        tide.wait_until("every action has completed", lambda: actions_after_load() == expected)
        for label, outcome in self.outcomes.items():
            assert self.c.load_state(label) == outcome
            if outcome != "VISIBLE":
                continue
            retry = self.c.load("t", "", {"label": label})
            if label in self.versions[-1].labels:
                assert retry.get("ExistingJobStatus") == "FINISHED", retry
            else:
                tide.assert_load_failed(retry, "a restore of an earlier version has undone")
        for number in range(self.latest + 1):
            self.check_version(number)
        self.check_feeds()
        self.check_export()
        folder = f"{self.c.top}/backup"
        backup(self.c.address(), "create", folder, "-D", "d")
        backup(self.c.address(), "restore", folder, "-D", "restored")
        assert contents(self.c, "restored") == contents(self.c, "d")


@pytest.fixture
def broker():
    """None in a build that cannot run a Routine Load."""
    with contextlib.closing(kafka_mock.Broker()) as mock:
        mock.create_topic("t")
        yield None if tide.kafka_client_crashes() else mock


@pytest.mark.long
@pytest.mark.parametrize("kind", TABLES)
def test_history_matches_model(cluster, kind, broker, tmp_path):
    expiry = [*tide.AGGRESSIVE_EXPIRY, "clean_interval_ms=50", "timeline_summary_s=1"]
    options, seed = [*tide.AGGRESSIVE_COMPACTION, "heartbeat_ms=100"], 1 + list(TABLES).index(kind)
    c = cluster(3, 3, expiry, [*options, f"export_folders={tmp_path}"], env=tide.small_knobs(seed))
    c.lake = tmp_path
    history = History(c, kind, tide.seeded_random(seed), broker)
    for _ in range(tide.scale(1, 1, 6)):
        history.run_round()
    history.finish()
