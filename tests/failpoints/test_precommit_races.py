# SPDX-License-Identifier: Apache-2.0
"""Whatever happens during a read of a precommitted transaction, the read is complete or fails.

This is rule 36 (a precommitted transaction is read whole or not at all) in
docs/internals/transactions.md."""

import json
import random
from concurrent.futures import ThreadPoolExecutor

import pytest

from test_drop import assert_no_alarm, wait_dropped
from tide import request, wait_until

pytestmark = pytest.mark.long

GONE = "no longer has the precommitted rows"


def start(cluster, participants=1, options=(), replicas=1):
    coordinator = ["balance=false", "commit_visible_wait_ms=1"]
    c = cluster(1, participants, coordinator, ["heartbeat_ms=50", *options], failpoints=True)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING", key="UNIQUE", replicas=replicas)
    return c


def rows_of(keys):
    """A hundred of these rows are too large to be stored with the metadata of their rowset."""
    rng = random.Random(str(keys))
    return {str(k): rng.randbytes(500).hex() for k in keys}


def body_of(rows):
    return "".join(f"{k}\t{v}\n" for k, v in rows.items())


def scan(node, txn):
    return node.get(f"/api/d/t/_scan?format=csv&txn_id={txn}")


def rows_in(response):
    assert response.status == 200, response.text()
    return dict(line.split(",") for line in response.text().splitlines())


def has_staged_rows(node):
    return '"standing":"sealed"' in node.get("/api/_rowsets").text()


def find_holder(c):
    """Returns the participant with the only replica, and the other one."""
    wait_until("the rows are in LMDB", lambda: any(map(has_staged_rows, c.participants)))
    return sorted(c.participants, key=has_staged_rows, reverse=True)


def compact(c):
    response = request(c.address(), "POST", "/api/d/t/_compact?wait_ms=20000").json()
    assert response["data"]["state"] == "COMPLETED", response


@pytest.mark.parametrize("point", ["read.state_taken", "read.inputs_opened"])
@pytest.mark.parametrize("operation", ["abort", "commit"])
def test_transaction_ends_during_the_read(cluster, point, operation):
    """Another load takes the version after the base. The read runs on the replica, then on its peer."""
    c = start(cluster, 2)
    for n in range(2):
        committed = dict(c.scan("t"))
        rows = rows_of(range(n, 100))
        txn = c.precommit("t", body_of(rows))
        holder, _ = nodes = find_holder(c)
        with ThreadPoolExecutor() as pool, holder.hold(point) as held:
            read = pool.submit(scan, nodes[n], txn)
            held.wait_reached()
            c.load_ok("t", f"{n}\tlater\n{200 + n}\tlater\n")
            assert c.end_txn(txn, operation)["status"] == "Success"
            c.wait_published()
            wait_until("no rows are staged", lambda node=holder: not has_staged_rows(node))
        if operation == "abort":
            assert (read.result().status, GONE in read.result().text()) == (503, True)
        else:
            assert rows_in(read.result()) == committed | rows
    assert_no_alarm(c)


@pytest.mark.parametrize("base", [0, 1])
def test_other_loads_are_compacted_during_the_read(cluster, base):
    """The read is held in its first tablet, so it finds the later versions in the others."""
    c = start(cluster)
    c.sql("DROP TABLE d.t")
    c.create_table("t", "k INT, v STRING", key="UNIQUE", buckets=4)
    committed, rows = rows_of(range(30 * base)), rows_of(range(20, 50))
    if committed:
        c.load_ok("t", body_of(committed))
    txn = c.precommit("t", body_of(rows))
    (node,) = c.participants
    with ThreadPoolExecutor() as pool, node.hold("read.state_taken") as held:
        read = pool.submit(scan, node, txn)
        held.wait_reached()
        for first in range(3):
            c.load_ok("t", body_of(rows_of(range(first, 60))))
        c.wait_published()
        compact(c)
    assert rows_in(read.result()) == committed | rows


def test_rows_move_during_the_read(cluster):
    c = start(cluster, 2)
    c.load_ok("t", "1\told\n")
    c.wait_published()
    rows = rows_of(range(100))
    txn = c.precommit("t", body_of(rows))
    holder, other = find_holder(c)
    with ThreadPoolExecutor() as pool, holder.hold("read.inputs_opened") as held:
        read = pool.submit(scan, holder, txn)
        held.wait_reached()
        assert request(c.address(), "POST", f"/api/nodes/{holder.id}/decommission").status == 200
        wait_dropped(holder)
    assert (read.result().status, "has moved" in read.result().text()) == (503, True)
    assert rows_in(scan(other, txn)) == rows
    assert_no_alarm(c)


def test_replica_that_lacks_the_rows_is_not_asked(cluster):
    c = start(cluster, 3, ["clone_bytes_per_s=1k"], replicas=3)
    late = c.participants[2]
    late.kill()
    rows = rows_of(range(2000))
    txn = c.precommit("t", body_of(rows), node=c.participants[0].http)
    late.start(wait=False)  # it is not ready until it has copied the rows
    wait_until("it serves reads", lambda: late.get("/api/d/t/_scan").status == 200)
    assert rows_in(scan(late, txn)) == rows
    assert "replica_failed" not in late.log()


def test_read_waits_for_an_earlier_commit(cluster):
    """An overwrite is visible only once it is bound, but the transaction would commit after it."""
    c = start(cluster)
    c.load_ok("t", "1\told\n")
    txn = c.precommit("t", "2\tchecked\n")
    overwrite = c.precommit("t", "3\tnew\n", {"overwrite": "true"})
    c.wait_published()
    (node,) = c.participants

    def is_waiting():
        return "_scan" in str(c.sql("SHOW PROCESSLIST")["data"])

    with ThreadPoolExecutor() as pool, node.hold("part.bind_before_commit") as held:
        c.end_txn(overwrite, "commit")
        held.wait_reached()
        read = pool.submit(scan, node, txn)
        wait_until("the read has begun", lambda: read.done() or is_waiting())
        assert c.scan("t") == [["1", "old"]]
    assert rows_in(read.result()) == {"2": "checked", "3": "new"}


def test_select_reads_one_transaction_at_one_instant(cluster):
    c = start(cluster)
    c.create_table("u", "k INT, v STRING")
    (node,) = c.participants

    def precommit(label, key):
        txn = c.begin(label)
        for table in "tu":
            c.precommit(table, f"{key}\tx\n", {"txn_id": txn})
        assert c.end_txn(txn, "precommit")["status"] == "Success"
        return txn

    def select_during(action):
        body = json.dumps({"stmt": "SELECT (SELECT count(*) FROM t), count(*) FROM u"})
        with ThreadPoolExecutor() as pool, node.hold("sql.before_one_instant") as held:
            read = pool.submit(request, c.address(), "POST", "/api/query/internal/d?label=l", body)
            held.wait_reached()
            action()
        return read.result().json()["data"]

    def reuse_label():
        c.end_txn(txn, "abort")
        precommit("l", 3)

    txn = precommit("l", 1)
    assert select_during(lambda: c.commit(precommit("other", 2)))["data"] == [[2, 2]]
    assert "was aborted" in select_during(reuse_label)
