# SPDX-License-Identifier: Apache-2.0
"""Labels and transaction ids keep their outcomes after they move to the archive."""

import json
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

import faults
import tide


def wait_archived(c, count):
    tide.wait_until(
        f"{count} archived transactions",
        lambda: c.leader().metric("tidegate_transactions_archived_total") >= count,
    )


def precommit(c, label):
    return c.load_ok("t", b"1\n", {"label": label, "two_phase_commit": "true"})["TxnId"]


@pytest.mark.long
def test_outcomes_survive_archiving_failover_and_restart(cluster):
    c = cluster(3, 3, coordinator=["label_memory_max=256k", "snapshot_bytes=64k"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    committed, aborted = precommit(c, "job_1"), precommit(c, "job_2")
    c.commit(committed)
    c.end_txn(aborted, "abort")
    c.wait_load_state("job_1", "VISIBLE")

    def responses():
        repeat = c.load("t", b"1\n", {"label": "job_1"})
        conditions = (f"id = {committed}", "label = 'job_2'", "label LIKE 'job_%'")
        return [
            (repeat["Status"], repeat.get("ExistingJobStatus"), repeat["Message"]),
            [c.load_state(label) for label in ("job_1", "job_2", "job_3")],
            [c.end_txn(txn, op) for txn in (committed, aborted) for op in ("commit", "abort")],
            [c.sql(f"SHOW TRANSACTION FROM d WHERE {where}")["data"] for where in conditions],
        ]

    before = responses()
    assert before[0][:2] == ("Label Already Exists", "FINISHED")
    assert before[1] == ["VISIBLE", "ABORTED", "UNKNOWN"]
    loads = 500  # more than fit in label_memory_max
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda i: c.load_eventually("t", b"2\n", {"label": f"n{i}"}), range(loads)))
    wait_archived(c, loads // 2)
    assert responses() == before
    assert c.leader().metric("tidegate_archive_lookups_total") > 0

    c.make_leader(c.follower())
    c.wait_ready()
    assert responses() == before
    for node in c.nodes():
        node.kill()
    c.start_stopped()
    c.wait_healthy()
    c.wait_load_state("job_1", "VISIBLE")  # the archive is readable again
    assert responses() == before
    c.load_ok("t", b"3\n", {"label": "job_2"})
    assert len(c.scan("t")) == loads + 2
    c.wait_equal_states()


def test_unreachable_archive_is_an_error(cluster):
    c = cluster(1, 1, coordinator=["archive_after_s=0"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    txn = precommit(c, "a")
    c.commit(txn)
    wait_archived(c, 1)
    c.participants[0].kill()
    assert "could not read the transaction archive" in c.end_txn(txn, "commit")["msg"]
    response = c.leader().get("/api/d/get_load_state?label=a")
    assert response.status == 503 and "transaction archive" in response.text(), response.text()
    c.start_stopped()
    c.wait_load_state("a", "VISIBLE")
    assert "already visible" in c.end_txn(txn, "commit")["msg"]


@pytest.mark.slow
def test_archive_stops_growing(cluster):
    options = [
        "archive_after_s=0",
        "archive_keep_s=43200",
        "timeline_memory=1",
        "clean_interval_ms=50",
    ]
    c = cluster(1, 1, options, ["heartbeat_ms=50", "compaction_idle_ms=100"])
    leader, clock = c.coordinators[0], faults.FaultPage(c.coordinators[0])
    leader.stop()
    leader.start(env=clock.env)
    c.wait_ready()
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.sql("ALTER TABLE d.t SET ('retention_seconds' = '0')")
    first = precommit(c, "first")
    c.commit(first)

    def archive_bytes():
        return c.status("/api/_tables?db=__tidegate")["tables"][0]["stored_bytes"]

    for period in 1, 2, 3:
        for _ in range(63):
            c.load_eventually("t", b"1\n", {"label": str(uuid.uuid4())})
        wait_archived(c, 64 * period)
        c.load_eventually("t", b"1\n", {"label": f"last_{period}"})  # in a row of its own
        wait_archived(c, 64 * period + 1)
        c.sql("CLEAN TABLE d.t")
        tide.wait_until("the archive has grown", lambda: archive_bytes() > 3000)
        clock.skip_time(period * 50000)
        tide.wait_until("the archive has shrunk", lambda: 0 < archive_bytes() < 3000)
        c.wait_online(1)

    assert f"transaction [{first}] has expired" in c.end_txn(first, "commit")["msg"]
    c.wait_load_state("last_3", "VISIBLE")
    instants = c.status("/api/d/t/_timeline?action=deltacommit")["instants"]
    assert [instant["label"] for instant in instants] == ["last_3"]
    assert c.status("/api/_audit")["events"] == []
    assert len(c.scan("t")) == 3 * 64 + 1


def start(cluster):
    c = cluster(1, 1, ["archive_after_s=0", "timeline_memory=1"], ["heartbeat_ms=50"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    return c


def restart(c):
    for node in c.nodes():
        node.kill()
    c.start_stopped()
    c.wait_healthy()


def test_feed_has_a_transaction_that_was_open_while_others_were_archived(cluster):
    c = start(cluster)

    def pull(position):
        page = tide.request(c.address(), "GET", f"/api/d/t/_changes?{position}")
        keys = [json.loads(line)["k"] for line in page.text().splitlines()]
        return keys, f"token={page.headers['x-tidegate-token']}"

    late, loads = precommit(c, "late"), tide.scale(100, 200, 1000)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: c.load_ok("t", b"2\n"), range(loads)))
    wait_archived(c, loads)
    tide.wait_until(
        "instants are archived", lambda: c.leader().metric("tidegate_timeline_archived_pages_total")
    )
    keys, position = pull("after=0")
    assert keys == [2] * loads
    restart(c)
    c.commit(late)
    keys, position = pull(position)
    assert keys == [1] and pull(position)[0] == []
    newest = c.status("/api/d/t/_timeline?action=deltacommit&limit=1")["instants"][0]
    assert (newest["txn"], newest["version"]) == (late, loads + 1)


def test_retries_of_a_load_whose_response_was_lost(cluster):
    c = start(cluster)
    headers = {"label": "a", "Content-Length": "2"}
    with tide.connect(c.participants[0].http) as sock:
        sock.sendall(tide.request_header("PUT", "/api/d/t/_stream_load", headers) + b"1\n")
        c.wait_load_state("a", "VISIBLE")

    def retry():
        for _ in range(5):
            response = c.load("t", b"1\n", {"label": "a"})
            assert response.get("ExistingJobStatus") == "FINISHED", response
            assert "relate to txn [1]" in response["Message"]

    retry()
    wait_archived(c, 1)
    retry()
    restart(c)
    c.wait_load_state("a", "VISIBLE")
    retry()
    assert c.status("/api/d/t/_timeline")["version"] == 1 and c.scan("t") == [["1"]]


def lose_disk(c):
    c.sql("DROP TABLE t", "d")
    c.sql("PURGE TABLE t", "d")
    node = c.participants[0]
    node.kill()
    node.wipe()
    c.tool("restart", node.name, "--rejoin")

    def declared():
        args = ("declare-lost", "__tidegate", "archive", "--url", c.address())
        tide.run("tidegate", *args, status=None)
        return "declared_lost" in c.leader().log()

    tide.wait_until("the loss is declared", declared)
    c.wait_repaired()
    c.create_table("t", "k INT")


def drop_archive(c):
    c.sql("DROP TABLE __tidegate.archive FORCE")


@pytest.mark.parametrize("lose", [lose_disk, drop_archive])
def test_lost_outcomes_are_unknown(cluster, lose):
    c = start(cluster)
    txn = precommit(c, "old")
    c.commit(txn)
    wait_archived(c, 1)
    lose(c)

    c.end_txn(precommit(c, "new"), "abort")
    wait_archived(c, 2)
    c.load_ok("t", b"1\n", {"label": "new"})
    unknown = "outcome is unknown"
    tide.assert_load_failed(c.load("t", b"1\n", {"label": "old"}), unknown)
    assert unknown in c.end_txn(txn, "commit")["msg"]
    assert unknown in c.leader().get("/api/d/get_load_state?label=old").text()
    assert unknown in str(c.sql("SHOW TRANSACTION FROM d WHERE label LIKE 'o%'", fails=True))

    restart(c)
    tide.wait_until("the loss is remembered", lambda: unknown in c.load_state("old"))
