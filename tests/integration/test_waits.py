# SPDX-License-Identifier: Apache-2.0
"""What requests wait for while a node is slow or down, and what they say about it."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest

import faults
import tide
from tide import wait_until

pytestmark = pytest.mark.slow


def with_fault_pages(c):
    pages = {node: faults.FaultPage(node) for node in c.participants}
    for node, page in pages.items():
        node.stop()
        node.start(env=page.env)
    c.wait_ready()
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", buckets=2)
    return pages


def test_latest_read_is_current_while_all_participants_disks_hang(cluster):
    c = cluster(3, 3)
    pages = with_fault_pages(c)
    txns = [c.precommit("t", f"{k}\n") for k in range(6)]
    for page in pages.values():
        page.hang_syncs(True)
    for count, txn in enumerate(txns, 1):
        if count == 4:
            c.make_leader(c.follower())
        c.commit(txn)
        for node in c.participants:
            assert len(c.scan("t", node=node.http)) == count
    for page in pages.values():
        page.hang_syncs(False)
    c.wait_published()


def test_load_names_the_replica_that_it_waits_for(cluster):
    c = cluster(1, 2)
    pages = with_fault_pages(c)
    receiver, slow = c.participants
    pages[slow].hang_syncs(True)
    with ThreadPoolExecutor() as pool:
        load = pool.submit(c.load_ok, "t", "1\n", {"two_phase_commit": "true"}, node=receiver.http)
        state = f"waiting for participant {slow.id}"
        wait_until(state, lambda: state in str(c.sql("SHOW PROCESSLIST")))
        pages[slow].hang_syncs(False)
        response = load.result()
    waited = response["ReplicaWaitTimeMs"]
    assert (response["SlowestParticipant"], response["Leader"]) == (slow.id, c.leader().id)
    assert 0 < waited <= response["LoadTimeMs"] - response["PrecommitTimeMs"]
    assert re.search(f"end .* replica_ms={waited} slowest_participant={slow.id} ", receiver.log())
    (interval,) = [it for it in c.status("/api/_load_stats")["intervals"] if it["succeeded"]]
    assert (interval["replica_ms"], interval["slowest_participant"]) == (waited, slow.id)


def test_statements_work_while_one_of_three_participants_is_down(cluster, tmp_path):
    c = cluster(1, 3)
    c.wait_online(3)
    c.participants[2].kill()
    c.wait_online(2)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", replicas=3)
    by_day = "(day DATE NOT NULL) DUPLICATE KEY(day) PARTITION BY RANGE(day) ()"
    by_day += " DISTRIBUTED BY HASH(day) BUCKETS 1"
    dynamic = {"enable": "true", "time_unit": "DAY", "end": 2, "prefix": "p"}
    dynamic = ", ".join(f"'dynamic_partition.{key}' = '{value}'" for key, value in dynamic.items())
    for statement in [
        "INSERT INTO t VALUES (1)",
        "CREATE TABLE copied AS SELECT * FROM t",
        "CREATE TABLE alike LIKE t",
        "TRUNCATE TABLE t",
        "INSERT OVERWRITE TABLE t SELECT * FROM copied",
        "ALTER TABLE copied ADD COLUMN v INT",
        f"CREATE TABLE days {by_day}",
        "ALTER TABLE days ADD PARTITION p VALUES LESS THAN ('2030-01-01')",
        "INSERT INTO days VALUES ('2020-01-01')",
        f"CREATE TABLE recent {by_day} PROPERTIES ({dynamic})",
        "DROP TABLE alike",
        "RECOVER TABLE alike",
    ]:
        c.sql(statement, "d")
    tide.run("tidegate", "backup", "create", "-D", "d", tmp_path / "b", "--url", c.address())
    c.sql("DROP DATABASE d FORCE")
    tide.run("tidegate", "backup", "restore", tmp_path / "b", "--url", c.address())
    assert '"replication_num" = "3"' in str(c.sql("SHOW CREATE TABLE t", "d"))

    c.participants[1].kill()
    c.wait_online(1)
    assert "enough backend" in c.sql("CREATE TABLE unwritable LIKE t", "d", fails=True)
    c.start_stopped()
    c.wait_repaired()
    assert len(c.scan("t", node=c.participants[2].http)) == 1
