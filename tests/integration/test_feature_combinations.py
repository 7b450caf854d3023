# SPDX-License-Identifier: Apache-2.0
"""Key models, partitions, expressions, nested types, transactions and retention, used together."""

import json
import urllib.parse

import pytest

import tide

MERGE_ON_WRITE = "PROPERTIES ('enable_unique_key_merge_on_write' = 'true'"
PLAIN = "(p INT, k INT, n INT, a ARRAY<INT>)"
TABLES = {
    "duplicate": f"{PLAIN} DUPLICATE KEY(p, k)",
    "unique": f"{PLAIN} UNIQUE KEY(p, k) {MERGE_ON_WRITE})",
    "sequence": f"{PLAIN} UNIQUE KEY(p, k) {MERGE_ON_WRITE}, 'function_column.sequence_col' = 'n')",
    "aggregate": "(p INT, k INT, n INT SUM, a ARRAY<INT> REPLACE_IF_NOT_NULL) AGGREGATE KEY(p, k)",
}


def apply_change(kind, images, change):
    """Applies a record of the change feed to {identity: row}."""
    op = change["_op"]
    if op.startswith(("truncate", "drop")):
        for key, row in list(images.items()):
            if op == "truncate" or change["_values"] == f'IN ("{row["p"]}")':
                del images[key]
        return
    key = object() if kind == "duplicate" else (change["p"], change["k"])
    old = images.get(key, {"n": None, "a": None})
    new = change | {name: old[name] for name in change.get("_omitted", [])}
    if kind == "aggregate":
        new["n"] = (old["n"] or 0) + (-new["n"] if op == "subtract" else new["n"])
        new["a"] = new["a"] or old["a"]
    if op == "delete":
        new |= {"a": None, "n": new["n"] if kind == "sequence" else None}
    if kind != "sequence" or (new["n"] or 0) >= (old["n"] or 0):
        images[key] = new


def visible(rows):
    return sorted(([r[name] for name in "pkna"] for r in rows if r.get("_op") != "delete"), key=str)


class History:
    """Changes a table at random and keeps the expected images of each readable version."""

    def __init__(self, c, kind, random):
        self.c, self.kind, self.random = c, kind, random
        self.versions = {0: {}}
        self.latest = self.horizon = 0
        self.saved = set()
        self.pending = {}  # the changes of precommitted transactions
        c.sql(
            f"CREATE TABLE d.t {TABLES[kind]} AUTO PARTITION BY LIST(p) () "
            "DISTRIBUTED BY HASH(k) BUCKETS 2"
        )

    def call(self, route, method="GET", **query):
        address = (
            self.random.choice(self.c.participants).http if method == "GET" else self.c.address()
        )
        text = urllib.parse.urlencode(query, doseq=True, quote_via=urllib.parse.quote)
        response = tide.request(address, method, f"/api/d/t/{route}?{text}")
        assert response.status == 200, response.text()
        return response

    def read(self, route, **query):
        return [json.loads(line) for line in self.call(route, **query).text().splitlines()]

    def replay(self, version, changes):
        images = dict(self.versions[version])
        for change in changes:
            apply_change(self.kind, images, change)
        return images

    def publish(self, changes):
        self.versions[self.latest + 1] = self.replay(self.latest, changes)
        self.latest += 1

    def load(self):
        choice = self.random.choice
        headers = {"where": "k < 4", "two_phase_commit": choice(["true", "false", "false"])}
        omitted, ops = [], ["insert"]
        if self.kind == "aggregate" and choice([0, 1]):
            headers["negative"], ops = "true", ["subtract"]
        elif self.kind in ("unique", "sequence"):
            omitted, ops = choice([[], ["n"], ["a"]]), ["update", "update", "delete"]
            headers |= {
                "merge_type": "MERGE",
                "delete": "op = 'delete'",
                "partial_columns": str(bool(omitted)),
            }
        computed = {"p": "x % 3", "n": "x", "a": "concat('[', nullif(x % 4, 0), ']')"}
        headers["columns"] = "k,x,op," + ",".join(
            f"{name}={text}" for name, text in computed.items() if name not in omitted
        )
        keys = [0, *self.random.choices(range(5), k=choice([0, 12]))]
        rows = [(k, self.random.randint(1, 9 + self.latest), choice(ops)) for k in keys]
        body = "".join(f"{k}\t{x}\t{op}\n" for k, x, op in rows)
        txn = self.c.load_ok("t", body.encode(), headers)["TxnId"]
        self.pending[txn] = [
            {
                "_op": op,
                "_omitted": omitted,
                "p": x % 3,
                "k": k,
                "n": x,
                "a": [x % 4] if x % 4 else None,
            }
            for k, x, op in rows
            if k < 4
        ]
        if headers["two_phase_commit"] == "false":
            self.publish(self.pending.pop(txn))

    def commit(self):
        if self.pending:
            txn = self.random.choice(list(self.pending))
            self.c.commit(txn)
            self.publish(self.pending.pop(txn))

    def remove(self):
        listed = self.c.sql("SHOW PARTITIONS FROM d.t")["data"]
        partition = self.random.choice([None, *listed])
        if partition is None:
            self.c.sql("TRUNCATE TABLE d.t")
            self.publish([{"_op": "truncate"}])
            return
        name, values = partition[1], partition[4]
        if self.random.choice([0, 1]):
            self.c.sql(f"TRUNCATE TABLE d.t PARTITION ({name})")
        else:
            self.c.sql(f"ALTER TABLE d.t DROP PARTITION {name} FORCE")
            for txn, changes in list(self.pending.items()):
                if any(values == f'IN ("{change["p"]}")' for change in changes):
                    assert self.c.end_txn(txn, "commit")["status"] != "Success"
                    del self.pending[txn]
        self.publish([{"_op": "drop_partition", "_values": values}])

    def save(self):
        if self.latest > 0 and self.latest not in self.saved:
            self.call("_savepoint", "POST", name=f"s{self.latest}")
            self.saved.add(self.latest)

    def clean(self):
        self.call("_clean", "POST", keep=2, dry_run="true")
        self.check(self.horizon)
        self.call("_clean", "POST", keep=2)
        self.horizon = max(self.latest - 1, 0)
        self.versions = {
            v: i for v, i in self.versions.items() if v >= self.horizon or v in self.saved
        }

    def check(self, version):
        rows = visible(self.versions[version].values())
        p, k = self.random.randrange(3), self.random.randrange(4)
        assert visible(self.read("_scan", version=version)) == rows
        found = self.read("_scan", version=version, where=f"p >= {p} AND n > 4", order="key")
        assert visible(found) == [r for r in rows if r[0] >= p and (r[2] or 0) > 4]
        found = self.read("_get", version=version, key=[p, k])
        assert visible(found) == [r for r in rows if r[:2] == [p, k]]
        if version >= self.horizon:
            images = self.replay(version, self.read("_changes", after=version))
            assert visible(images.values()) == visible(self.versions[self.latest].values())

    def run(self, steps):
        actions = [self.load, self.commit, self.remove, self.save, self.clean]
        for action in self.random.choices(actions, [10, 3, 2, 1, 1], k=steps):
            action()
            self.check(self.latest)
        for version in self.versions:
            self.check(version)


@pytest.mark.parametrize("kind", TABLES)
def test_history_matches_model(cluster, kind):
    c = cluster(
        1,
        3,
        coordinator=["clean_interval_ms=50"],
        participant=[*tide.AGGRESSIVE_COMPACTION, "heartbeat_ms=100"],
    )
    c.sql("CREATE DATABASE d")
    history = History(c, kind, tide.seeded_random())
    history.run(tide.scale(15, 30, 150))
    while history.pending:
        history.commit()
    c.wait_healthy()
    wiped = c.participants[0]
    wiped.kill()
    wiped.wipe()
    c.tool("restart", wiped.name, "--rejoin")
    c.wait_healthy()
    history.run(tide.scale(3, 5, 50))


def test_conditions_decide_only_by_valid_input(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.sql(
        f"CREATE TABLE d.t (k INT, n INT, a ARRAY<INT>, id BIGINT AUTO_INCREMENT) UNIQUE KEY(k) {MERGE_ON_WRITE})"
    )
    c.load_ok("t", b"1\t5\t[1]\t7")
    merge = {"merge_type": "MERGE", "delete": "n IS NULL"}
    for headers, message in [
        (merge | {"partial_columns": "true"}, "delete: column 'n' is not in the input"),
        ({"where": "n = 5", "partial_columns": "true"}, "where: column 'n' is not in the input"),
        ({"where": "n IS NULL", "merge_type": "DELETE"}, "where: column 'n' is not in the input"),
        ({"where": "id > 0"}, "where: column 'id' is not in the input"),
        (merge | {"columns": "k,n", "strict_mode": "true"}, "too many filtered rows"),
        (merge | {"columns": "k,x,n=length(x) + 9223372036854775807"}, "too many filtered rows"),
    ]:
        tide.assert_load_failed(c.load("t", b"1\tbad", {"columns": "k,x"} | headers), message)
    c.load_ok("t", b"1\tbad", {"columns": "k,x,a=x", "where": "a IS NOT NULL"})
    assert c.scan("t") == [["1", "5", "[1]", "7"]]
    c.load_ok("t", b"1\t0\n2\t3", merge | {"columns": "k,x,n=nullif(x, 0)"})
    assert c.scan("t", "&columns=k,n") == [["2", "3"]]


def test_invalid_sequence_value_is_filtered(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.sql(
        "CREATE TABLE d.t (k INT) UNIQUE KEY(k) PROPERTIES ('function_column.sequence_type' = 'INT')"
    )
    for columns in "k,s", "k,x,s=x", "k,x,s=x+0":
        for merge_type in "APPEND", "DELETE":
            headers = {
                "columns": columns,
                "function_column.sequence_col": "s",
                "merge_type": merge_type,
            }
            c.load_ok("t", b"1\t\\N\n1\t5", headers)
            for value in b"1700000000000", b"2026-01-01":
                tide.assert_load_failed(
                    c.load("t", b"1\t" + value, headers), "too many filtered rows"
                )


def test_dry_run_counts_dropped_partitions(cluster):
    c = cluster(1, 1, participant=["heartbeat_ms=50"])
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.t (k INT) PARTITION BY LIST(k) (PARTITION p VALUES IN (1))")

    def call(method, route):
        return tide.request(c.address(), method, f"/api/d/t/{route}").json()["data"]

    def dry_run():
        return call("POST", "_clean?keep=1&dry_run=true")

    c.load_ok("t", b"1\n" * 5000)  # a bulk version, which is stored only once
    call("POST", "_savepoint?name=s")
    tide.wait_until("the replica has reported", lambda: dry_run()["latest_bytes"] > 0)
    c.sql("ALTER TABLE d.t DROP PARTITION p")
    assert dry_run()["latest_bytes"] == 0
    assert dry_run()["live_bytes"] > 0
    call("DELETE", "_savepoint?name=s")
    assert dry_run()["live_bytes"] == 0
    assert dry_run()["reclaimable_bytes"] > 0
