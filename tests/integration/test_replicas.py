# SPDX-License-Identifier: Apache-2.0
"""Replicas that lag, are corrupt or are lost: repair, scrubbing, --rejoin and declare-lost.

These are rule 3 (lagging replicas do not count), rule 4 (a commit always finishes) and rule 13
(stale participants are fenced) in docs/internals/transactions.md."""

import contextlib
import functools
import random
import shutil
from pathlib import Path

import pytest

import background
import tide
from faults import corrupt_blocks
from tide import wait_until

BIG = 30000  # rows in big_body()
PAGE = 4096
SCRUB = ("scrub_bytes_per_s=0", "scrub_interval_s=1")  # continuous and unthrottled


def start(cluster, *options, coordinators=1):
    c = cluster(coordinators, 3, participant=["heartbeat_ms=50", *options])
    c.sql("CREATE DATABASE d")
    return c


@pytest.fixture
def c(cluster):
    return start(cluster)


def create(c, table, key="DUPLICATE", buckets=2, **properties):
    listed = ", ".join(f"'{name}' = '{value}'" for name, value in properties.items())
    c.sql(
        f"CREATE TABLE d.{table} (k INT, v VARCHAR(64)) {key} KEY(k) "
        f"DISTRIBUTED BY HASH(k) BUCKETS {buckets} {listed and f'PROPERTIES ({listed})'}"
    )


def running(c):
    """A coordinator may send requests to a dead participant until its lease expires."""
    return next(node for node in c.participants if node.alive()).http


def load_each(c, table, keys):
    for k in keys:
        c.load_ok(table, f"{k}\tvalue-{k}\n", node=running(c))


@functools.cache
def big_body():
    """Rows that compress poorly."""
    rng, letters = random.Random(1), bytes(65 + i % 26 for i in range(256))
    return b"".join(b"%d\t%s\n" % (k, rng.randbytes(40).translate(letters)) for k in range(BIG))


def load_big(c, table, times=1):
    c.load_ok(table, big_body() * times, node=running(c))


def load_when_possible(c, table, body, cause=""):
    def loaded():
        response = c.load(table, body, node=running(c))
        assert response["Status"] == "Success" or cause in response["Message"]
        return response["Status"] == "Success"

    wait_until(f"a load into {table} succeeds", loaded)


def count(c, table, query=""):
    return len(c.read(table, f"_scan?columns=k,v{query}", node=running(c)))


def wait_lagging(c):
    wait_until("a replica lags", lambda: c.status("/api/cluster")["cluster"]["replicas_behind"])


def heal(c):
    c.wait_repaired()
    c.wait_equal_tablets()


def assert_no_leaks(c):
    """Every stored rowset must belong to a version."""
    c.wait_repaired()
    clean = '"sealed":0,"open":0,"dropping":0,"missing":0,"leaked":0,'
    for node in c.participants:
        wait_until(f"{node} has no leftovers", lambda: clean in node.get("/api/_rowsets").text())


@contextlib.contextmanager
def alone(c, node):
    """Leaves only this participant running, so that reads must use its replicas."""
    heal(c)
    for other in c.participants:
        if other is not node:
            other.kill()
    yield
    c.tool("start")
    heal(c)
    assert_no_leaks(c)


def wipe(node):
    node.kill()
    node.wipe()


def rejoin(node):
    node.cluster.tool("restart", node.name, "--rejoin")


def start_fails(node, advice):
    """Returns the exit status."""
    offset = node.log_size()
    node.start(wait=False)
    status = node.wait_exit()
    assert advice in node.log(offset)
    return status


# ---- missed loads ----


def test_catch_up_without_new_load(c):
    node = c.participants[2]
    create(c, "t", buckets=4)
    load_each(c, "t", range(20))
    txn = c.precommit("t", "900\tp\n901\tp\n902\tp\n903\tp\n")
    node.kill()
    load_each(c, "t", range(20, 40))
    c.commit(txn)
    c.sql("TRUNCATE TABLE d.t")
    load_each(c, "t", range(40, 60))
    wait_lagging(c)
    node.start()
    heal(c)
    assert count(c, "t") == 20
    assert_no_leaks(c)


@pytest.mark.long
def test_loads_survive_rolling_kills(c):
    create(c, "t", "UNIQUE", 3)
    for i, node in enumerate(c.participants):
        node.kill()
        load_each(c, "t", range(10 * i, 10 * i + 15))
        node.start()
        heal(c)
    assert count(c, "t") == 35
    assert_no_leaks(c)


def test_cloned_replica_readable_alone(c):
    node = c.participants[1]
    create(c, "t")
    node.kill()
    load_big(c, "t", 2)
    load_big(c, "t", 2)
    node.start()
    with alone(c, node):
        assert count(c, "t") == 4 * BIG


@pytest.mark.parametrize("wiped", [False, True])
@pytest.mark.long
def test_repair_under_load(c, wiped):
    """A replica becomes healthy even though new versions keep arriving."""
    first, node, third = c.participants
    c.create_table("t", "k INT", buckets=2)
    with background.Loads(c, "t", threads=3, nodes=[first, third]) as loads:
        loads.wait_progress(30)
        wipe(node) if wiped else node.kill()
        wait_lagging(c)
        loads.wait_progress(150)
        rejoin(node) if wiped else node.start()
        c.wait_repaired()
    heal(c)
    loads.verify(allow_failed=True)
    assert_no_leaks(c)


def test_repair_survives_failover(cluster):
    c = start(cluster, coordinators=3)
    create(c, "t", buckets=4)
    c.participants[0].kill()
    load_each(c, "t", range(30))
    c.participants[0].start()
    c.leader().kill()
    heal(c)
    c.tool("start")
    assert count(c, "t") == 30
    assert_no_leaks(c)


@pytest.mark.long
def test_write_quorum_all(c):
    """A load needs every replica, while publishing needs only a majority."""
    create(c, "t", write_quorum="all")
    load_each(c, "t", [1])
    txn = c.precommit("t", "2\tb\n3\tc\n")
    c.participants[2].kill()
    c.commit(txn)
    assert count(c, "t") == 3
    response = c.load("t", "4\td\n", node=running(c))
    tide.assert_load_failed(response, "succ replica num 2 < load required replica num 3")
    assert count(c, "t") == 3
    wait_until("it is reported", lambda: c.leader().metric("tidegate_tablets_without_quorum") > 0)
    c.participants[2].start()
    load_when_possible(c, "t", "5\te\n")
    heal(c)
    assert count(c, "t") == 4
    # A rejoined replica does not count toward the quorum until it is verified.
    wipe(c.participants[1])
    rejoin(c.participants[1])
    load_when_possible(c, "t", "6\tf\n", "load required replica num 3")
    heal(c)
    assert count(c, "t") == 5
    assert_no_leaks(c)


# ---- empty and outdated data directories ----


def fill(c):
    """Creates a history of several kinds, and returns a function that checks it."""
    create(c, "dup", buckets=3)
    create(c, "uni", "UNIQUE")
    create(c, "cut")
    load_big(c, "dup")
    load_each(c, "dup", range(20))
    load_each(c, "uni", range(30))
    load_each(c, "cut", range(10))
    c.sql("TRUNCATE TABLE d.cut")
    load_each(c, "cut", range(5))
    c.wait_equal_tablets()

    def check(dup=0, uni=0):
        """The arguments are the numbers of rows added since."""
        assert count(c, "dup") == BIG + 20 + dup
        assert (count(c, "uni"), count(c, "uni", "&version=1")) == (30 + uni, 1)
        assert (count(c, "cut"), count(c, "cut", "&version=10")) == (5, 10)

    return check


@pytest.mark.long
def test_wiped_participant_restored(c):
    node = c.participants[1]
    check = fill(c)
    create(c, "empty")
    txns = [c.precommit(table, "900\tp\n901\tp\n902\tp\n903\tp\n") for table in ("uni", "empty")]
    wipe(node)
    load_big(c, "dup")
    rejoin(node)
    for txn in txns:
        c.commit(txn)
    with alone(c, node):
        check(dup=BIG, uni=4)
        assert count(c, "empty") == 4


@pytest.mark.long
def test_wiped_or_outdated_directory_needs_rejoin(c):
    node = c.participants[2]
    check = fill(c)
    node.kill()
    old = shutil.copytree(node.data, f"{c.top}/old")
    node.wipe()
    assert start_fails(node, "start with --rejoin") == 3
    node.wipe()
    shutil.copytree(old, node.data, dirs_exist_ok=True)
    node.start()  # its own directory is accepted again

    create(c, "later")
    load_each(c, "later", range(20))
    load_each(c, "uni", range(3))
    heal(c)
    node.stop()
    node.wipe()
    shutil.copytree(old, node.data, dirs_exist_ok=True)
    assert start_fails(node, "fenced") == 3
    rejoin(node)
    with alone(c, node):
        check()
        assert count(c, "later") == 20


@pytest.mark.long
def test_wipe_while_another_is_down(c):
    """Both are restored from the third."""
    down, _, wiped = c.participants
    check = fill(c)
    down.kill()
    load_each(c, "dup", [1])
    wipe(wiped)
    rejoin(wiped)
    load_when_possible(c, "uni", "100\tx\n")
    down.start()
    with alone(c, wiped):
        check(dup=1, uni=1)


# ---- corruption ----


def test_corruption_found_by_a_read(c):
    node = c.participants[1]
    create(c, "t", buckets=1)
    load_big(c, "t", 2)
    c.wait_equal_tablets()
    node.stop()
    corrupt_blocks(node)
    node.start()
    assert len(c.read("t", "_scan?columns=k,v", node=node.http)) == 2 * BIG
    node.wait_log("replacing_corrupt_rowset")
    with alone(c, node):
        assert count(c, "t") == 2 * BIG


def scrub_status(node):
    return node.get("/api/_scrub").json()["data"]


def wait_clean_pass(c, node):
    """Waits until all replicas are healthy and a full pass after that finds nothing."""

    def clean():
        heal(c)
        before = scrub_status(node)
        wait_until("a full pass", lambda: scrub_status(node)["passes"] >= before["passes"] + 2)
        return scrub_status(node)["damaged"] == before["damaged"]

    wait_until("a pass finds nothing", clean)


@pytest.mark.parametrize("damage", ["while_running", "while_stopped", "inline"])
def test_corruption_found_by_scrubbing(cluster, damage):
    c = start(cluster, *SCRUB)
    node = c.participants[1]
    create(c, "t")
    body = b"1\tneedle-in-the-metadata\n" if damage == "inline" else big_body()
    c.load_ok("t", body)
    c.wait_equal_tablets()
    if damage != "while_running":
        node.stop()
    if damage == "inline":
        meta = Path(node.data, "meta/data.mdb")
        assert b"needle" in meta.read_bytes()
        meta.write_bytes(meta.read_bytes().replace(b"needle", b"Needle"))
    else:
        corrupt_blocks(node)
    if damage != "while_running":
        node.start()
    node.wait_log("scrub corruption_found")
    node.wait_log("replacing_corrupt_rowset")
    wait_clean_pass(c, node)
    assert scrub_status(node)["last_pass_bytes"] > 0
    assert node.metric("tidegate_scrub_passes_total") > 0
    with alone(c, node):
        assert c.read("t", node=node.http) == body.decode().replace("\t", ",").splitlines()


@pytest.mark.long
def test_unusable_store_prints_advice(cluster):
    c = start(cluster, *SCRUB)
    node = c.participants[1]
    create(c, "t")
    load_big(c, "t")
    c.wait_equal_tablets()
    for name, damage in [
        ("meta", lambda data: b"\x5a" * 2 * PAGE + data[2 * PAGE :]),
        ("meta", lambda data: data[: len(data) // 2 // PAGE * PAGE]),
        ("meta", lambda data: data[: 2 * PAGE].ljust(len(data), b"\xff")),
        ("meta", lambda data: data[: 2 * PAGE].ljust(len(data), b"\0")),
        ("blocks-256k", lambda data: data[: 3 * PAGE]),
    ]:
        node.kill()
        kept = shutil.copytree(node.data, f"{c.top}/kept")
        path = Path(node.data, name, "data.mdb")
        path.write_bytes(damage(path.read_bytes()))
        assert start_fails(node, "keep its directory") in (1, 70)
        shutil.rmtree(node.data)
        shutil.move(kept, node.data)
        node.start()
    with alone(c, node):
        assert count(c, "t") == BIG


def test_aborted_loads_and_dropped_tables_leave_no_rowsets(c):
    for table in "t", "dropped":
        create(c, table)
        load_each(c, table, [1])
    txn = c.precommit("t", "1\ta\n2\tb\n3\tc\n")
    node = c.participants[1]
    wait_until("it is listed", lambda: '"standing":"sealed"' in node.get("/api/_rowsets").text())
    assert c.end_txn(txn, "abort")["status"] == "Success"
    c.sql("DROP TABLE d.dropped")
    c.sql("PURGE TABLE d.dropped")
    assert_no_leaks(c)


# ---- tablets without an intact replica ----


def create_single(c):
    """Creates table t with one replica, and returns its participant."""
    create(c, "t", buckets=1, replication_num=1)
    (tablet,) = c.status("/api/_replicas?db=d&table=t")["tablets"]
    return c.by_name[f"participant-{tablet['replicas'][0]['participant']}"]


def declare_lost(c, table="t", status=1):
    return tide.run("tidegate", "declare-lost", "d", table, "--url", c.address(), status=status)


def give_up(c, version, rows):
    """Declares the two versions after `version` lost, adds a row, and expects `rows`."""

    def declared():  # refused until the coordinator knows which versions survive
        return "loads can resume" in (output := declare_lost(c, status=None)) and output

    assert f"data after version {version} is lost" in wait_until(
        "it is declared", declared, every=0.1
    )
    load_when_possible(c, "t", "9\tnew\n")
    c.wait_repaired()
    assert c.read("t") == rows
    timeline = c.coordinators[0].get("/api/d/t/_timeline?action=deltacommit").text()
    assert timeline.count('"lost":true') == 2


def test_declare_lost_refused_with_healthy_replica(c):
    create(c, "t")
    load_each(c, "t", [1])
    assert "table t has no lost data" in declare_lost(c)
    declare_lost(c, "nowhere")
    assert count(c, "t") == 1


@pytest.mark.long
def test_declare_lost_unblocks_table(cluster):
    c = start(cluster, *SCRUB)
    node = create_single(c)
    load_each(c, "t", [1])
    txn = c.precommit("t", "2\tb\n", {"label": "stuck"})
    node.kill()
    c.wait_online(2)
    assert c.end_txn(txn, "commit")["status"] == "Success"
    assert c.load_state("stuck") == "COMMITTED"
    declare_lost(c)  # refused while the participant is merely down: its copy may return
    node.wipe()
    rejoin(node)
    wait_lagging(c)
    response = c.load("t", "3\tc\n")
    assert response["Status"] == "Fail"
    assert "is lagging" in response["Message"] or "are lagging" in response["Message"]
    assert c.load_state("stuck") == "COMMITTED"
    wait_until("the status shows the loss", lambda: "'incomplete'" in str(c.status("/api/status")))
    give_up(c, 0, ["9,new"])
    assert c.load_state("stuck") == "VISIBLE"
    declare_lost(c)
    assert_no_leaks(c)


@pytest.mark.long
def test_lost_tablet_in_recycle_bin(cluster):
    c = start(cluster, *SCRUB)
    node = create_single(c)
    load_each(c, "t", [1])
    c.wait_published()
    c.sql("DROP DATABASE d FORCE")
    node.kill()
    node.wipe()
    rejoin(node)

    def is_reported():
        problems = c.coordinators[0].get("/api/status").json()["data"]["problems"]
        return any(problem["name"] == "recycle_bin_under_replicated" for problem in problems)

    wait_lagging(c)
    (tablet,) = c.status("/api/_replicas?db=d&table=t")["tablets"]
    assert tablet["in_recycle_bin"]
    wait_until("the status names it", is_reported)
    assert "name one of its tablets" in declare_lost(c)
    command = f"declare-lost d t --tablet {tablet['tablet']} --url {c.address()}".split()
    wait_until("it is declared", lambda: "is lost" in tide.run("tidegate", *command, status=None))
    wait_until("the status is clear", lambda: not is_reported())
    c.sql("RECOVER DATABASE d")
    assert c.read("t") == []


def test_declare_lost_keeps_readable_versions(cluster):
    c = start(cluster, *SCRUB)
    node = create_single(c)
    load_each(c, "t", [1, 2])
    load_big(c, "t")
    load_each(c, "t", [3])
    c.wait_published()
    corrupt_blocks(node)
    wait_lagging(c)
    rows = ["1,value-1", "2,value-2", "9,new"]
    give_up(c, 2, rows)
    c.tool("restart", node.name)
    assert c.read("t") == rows
    assert_no_leaks(c)
