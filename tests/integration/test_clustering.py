# SPDX-License-Identifier: Apache-2.0
"""Clustering. Conflicts are in unit/coordinator/machine/apply, and layouts in unit/participant/storage/compact."""

import json
import signal

import tide
from tide import wait_until

BULK = "".join(f"{k}\n" for k in range(4096)).encode()
TENS = "PARTITION BY RANGE(k) (FROM (0) TO (30) INTERVAL 10) DISTRIBUTED BY HASH(k) BUCKETS 2"
CSV = {"column_separator": ","}


def start(cluster, participants=1):
    c = cluster(
        1, participants, coordinator=["clean_interval_ms=50"], participant=["heartbeat_ms=50"]
    )
    c.sql("CREATE DATABASE d")
    return c


def post(c, route, table="t", status=200):
    response = tide.request(c.address(), "POST", f"/api/d/{table}/{route}")
    assert response.status == status, response.text()
    if "wait_ms=0" not in route:
        wait_idle(c, table)
    return response.text()


def read(c, route, table="t"):
    response = c.participants[0].get(f"/api/d/{table}/{route}")
    assert response.status == 200, response.text()
    return [json.loads(line) for line in response.text().splitlines()]


def instants(c, action, table="t"):
    path = f"/api/d/{table}/_timeline?action={action}"
    return c.coordinators[0].get(path).json()["data"]["instants"]


def wait_idle(c, table="t"):
    wait_until(
        "no clustering is pending",
        lambda: all(i["state"] == "COMPLETED" for i in instants(c, "clustering", table)),
    )


def stored(c):
    return {t["tablet"] for t in c.participants[0].get("/api/_tablets").json()["data"]["tablets"]}


def is_sorted(c, query=""):
    keys = [row["k"] for row in read(c, "_scan" + query)]
    return keys == sorted(keys)


def test_bulk_loads_are_sorted_on_request_and_on_schedule(cluster):
    c = start(cluster)
    c.create_table("t", "k INT")
    for body in BULK, b"7\n", BULK:
        c.load_ok("t", body)
    versions = [c.scan("t", f"&version={v}") for v in (1, 2, 3)]
    post(c, "_compact")
    assert not is_sorted(c)
    post(c, "_cluster")
    assert is_sorted(c) and is_sorted(c, "?version=2")
    assert [c.scan("t", f"&version={v}") for v in (1, 2, 3)] == versions
    assert len(read(c, "_changes?after=2")) == 4096

    c.sql('ALTER TABLE d.t SET ("clustering_loads" = "2")')
    assert '"clustering_loads" = "2"' in c.sql("SHOW CREATE TABLE d.t")["data"][0][1]
    c.load_ok("t", BULK)
    assert not is_sorted(c)
    c.load_ok("t", BULK)
    wait_until("the property has clustered the table", lambda: is_sorted(c))
    wait_idle(c)
    assert sorted(bool(i.get("automatic")) for i in instants(c, "clustering")) == [False, True]
    post(c, "_clean?keep=1")
    assert len(read(c, "_get?key=7")) == 5
    post(c, "_cluster?partition=nope", status=404)
    post(c, "_cluster?buckets=0", status=400)


def test_rebucketing_keeps_rows_history_and_feed(cluster):
    c = start(cluster)
    c.sql(f"CREATE TABLE d.t (k INT) DUPLICATE KEY(k) {TENS}")
    c.load_ok("t", "".join(f"{k}\n" for k in range(20)).encode())
    c.sql("CREATE INDEX i ON d.t (k)")
    rows, feed = c.scan("t"), read(c, "_changes?after=0")
    c.wait_published()
    old = stored(c)

    txn = c.load_ok("t", b"15\n", {"two_phase_commit": "true"})["TxnId"]
    assert f"transaction [{txn}]" in post(c, "_cluster?buckets=3", status=409)
    assert len(instants(c, "replacecommit")) == 1
    c.commit(txn)
    post(c, "_cluster?buckets=3")
    assert len(instants(c, "replacecommit")) == 3
    assert c.sql("SHOW CREATE TABLE d.t")["data"][0][1].count("BUCKETS") == 1

    for version in range(1, 6):
        assert c.scan("t", f"&version={version}") == sorted(rows + [["15"]] * (version >= 3))
    assert all(read(c, f"_get?key={k}") and read(c, f"_scan?where=k%3D{k}") for k in range(20))
    assert read(c, "_changes?after=0")[:-1] == feed
    for mode in "log", "cdc", "net":
        assert read(c, f"_changes?after=3&mode={mode}") == []

    post(c, "_restore?version=1")
    assert c.scan("t") == rows and len(read(c, "_changes?after=5")) == 1
    post(c, "_restore?version=5")
    post(c, "_clean?keep=1")
    wait_until("the old tablets are deleted", lambda: not old & stored(c))
    assert len(c.scan("t")) == 21


def test_rebucketing_keeps_hidden_state(cluster):
    c = start(cluster)
    c.sql(
        "CREATE TABLE d.t (k INT, id BIGINT NOT NULL AUTO_INCREMENT) UNIQUE KEY(k) "
        'DISTRIBUTED BY HASH(k) BUCKETS 1 PROPERTIES ("function_column.sequence_type" = "int")'
    )
    headers = {**CSV, "columns": "k,s,__DORIS_DELETE_SIGN__", "function_column.sequence_col": "s"}
    c.load_ok("t", b"1,5,0\n2,5,1\n", headers)
    c.load_ok("t", b"3,5,0\n", headers)
    post(c, "_clean?keep=1")
    c.sql('ALTER TABLE d.t ADD COLUMN added INT DEFAULT "9"')
    rows = c.scan("t")
    post(c, "_cluster?buckets=4")
    c.load_ok("t", b"1,4,1\n2,4,0\n4,1,0\n", headers)
    after = c.scan("t")
    assert after[:-1] == rows and len({row[1] for row in after}) == 3
    assert [len(read(c, f"_history?key={k}")) for k in (3, 4)] == [1, 1]

    c.create_table("a", "k INT, total INT SUM, top INT MAX", key="AGGREGATE", buckets=3)
    for buckets in 1, 2:
        c.load_ok("a", f"1,10,{9 - buckets}\n1,1,0\n".encode(), CSV)
        c.sql(f"CLUSTER TABLE d.a BUCKETS {buckets}")
        wait_idle(c, "a")
    assert c.scan("a") == [["1", "22", "8"]]
    assert c.scan("a", "&version=1") == [["1", "11", "8"]]


def test_crash_during_a_copy_leaves_nothing(cluster):
    c = start(cluster, 2)
    c.create_table("t", "k INT")
    c.load_ok("t", BULK)
    copier, peer = c.participants
    c.wait_published()
    tablets = stored(c)
    peer.signal(signal.SIGSTOP)  # the copy cannot reach its quorum
    post(c, "_cluster?buckets=2&wait_ms=0")
    wait_until(
        "the copy has begun or has given up",
        lambda: len(instants(c, "clustering")) == 2 or instants(c, "rollback"),
    )
    copier.kill()
    c.coordinators[0].kill()
    peer.signal(signal.SIGCONT)
    c.start_stopped()
    c.wait_ready()
    wait_idle(c)
    assert instants(c, "rollback") and not instants(c, "replacecommit")
    wait_until(
        "the staged rows are deleted",
        lambda: all(p.metric("tidegate_staged_transactions") == 0 for p in c.participants),
    )
    assert stored(c) == tablets
    c.wait_healthy()
    post(c, "_cluster?buckets=2")
    assert len(c.scan("t")) == 4096
