# SPDX-License-Identifier: Apache-2.0
"""Labels and transaction ids keep their outcomes after they move to the archive."""

from concurrent.futures import ThreadPoolExecutor

import tide


def wait_archived(c, count):
    tide.wait_until(
        f"{count} archived transactions",
        lambda: c.leader().metric("tidegate_transactions_archived_total") >= count,
    )


def precommit(c, label):
    return c.load_ok("t", b"1\n", {"label": label, "two_phase_commit": "true"})["TxnId"]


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
