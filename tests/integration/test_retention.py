# SPDX-License-Identifier: Apache-2.0
"""The retention routes and commands. Policy details are in unit/coordinator/leader/retention."""

import json

import tide
from tide import wait_until


def start(cluster, coordinators):
    """Version n of the table has the one row (1, n), for n up to 6."""
    c = cluster(
        coordinators,
        1,
        coordinator=["clean_interval_ms=50"],
        participant=["heartbeat_ms=50", "compaction_idle_ms=3600000"],
    )
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v INT", "UNIQUE", buckets=2)
    for version in range(1, 7):
        c.load_eventually("t", f"1\t{version}\n".encode(), {"label": f"v{version}"})
    return c


def call(c, method, route, **kwargs):
    return tide.request(c.address(), method, f"/api/d/t/{route}", **kwargs)


def cli(c, *args, status=0):
    return tide.run("tidegate", *args, "--url", c.address(), "-D", "d", "-t", "t", status=status)


def wait_expired(c, version):
    path = f"/api/d/t/_scan?version={version}"
    wait_until(f"version {version} expires", lambda: c.participants[0].get(path).status == 410)


def completed(c, action):
    """Waits for the one requested instant of this action."""

    def find():
        instants = c.status(f"/api/d/t/_timeline?action={action}")["instants"]
        (instant,) = (i for i in instants if not i["automatic"])
        return instant["state"] == "COMPLETED" and instant

    return wait_until(f"the {action} completes", find)


def test_commands_and_errors(cluster):
    c = start(cluster, 1)
    assert "s: version 2 of 20" in cli(c, "savepoint", "create", "s", "--version", 2)
    assert "h: version 5, expires in" in cli(c, "hold", "create", "h", "--version", 5)
    assert "s: version 2" in cli(c, "savepoint", "list")
    assert "h: version 5" in cli(c, "hold", "list")
    assert "already exists" in cli(c, "savepoint", "create", "s", status=1)
    cli(c, "savepoint", "create", status=2)

    cli(c, "compact")
    assert completed(c, "compaction")["statistics"]["bytes_written"] > 0
    report = json.loads(cli(c, "clean", "--keep", 1, "--dry-run", "--json"))["data"]
    kept = {k.get("name"): k["bytes"] for k in report["kept"]}
    assert kept["s"] > 0 and kept["h"] > 0 and report["reclaimable_bytes"] > 0, report
    assert c.scan("t", "&version=1") == [["1", "1"]]

    assert "earliest version 5" in cli(c, "clean", "--keep", 1)
    statistics = completed(c, "clean")["statistics"]
    assert statistics["versions"] == 5 and statistics["bytes_freed"] > 0

    for method, route, status in [
        ("POST", "_savepoint?name=x&version=3", 410),
        ("POST", "_savepoint?name=s", 409),
        ("POST", "_clean?keep=0", 400),
        ("DELETE", "_hold?name=x", 404),
        ("GET", "_clean", 405),
    ]:
        assert call(c, method, route).status == status, route
    assert call(c, "POST", "_clean?keep=1", auth=None).status == 401
    assert c.scan("t", "&savepoint=s") == [["1", "2"]]
    assert "dropped" in cli(c, "savepoint", "drop", "s")
    wait_expired(c, 2)


def dry_run(c, table):
    def report():
        path = f"/api/d/{table}/_clean?keep=1&dry_run=true"
        data = tide.request(c.address(), "POST", path).json()["data"]
        return data["unreported_replicas"] == 0 and data

    return wait_until("the replicas report", report)


def test_dry_run_before_compaction(cluster):
    c = cluster(1, 1, participant=["heartbeat_ms=50", "compaction_flush_rowsets=0"])
    c.sql("CREATE DATABASE d")
    for table, model in ("appended", "DUPLICATE"), ("t", "UNIQUE"):
        c.create_table(table, "k INT, v INT", model)
        for i in range(7):
            c.load_eventually(table, b"1\t1\n2\t2\n", {"label": f"{table}{i}"})

    def frees_six_loads():
        report = dry_run(c, "t")
        return report["reclaimable_bytes"] == 6 * report["latest_bytes"] > 0

    wait_until("six of seven loads are reclaimable", frees_six_loads)
    assert dry_run(c, "appended")["reclaimable_bytes"] == 0
    for name, version in ("a", 0), ("b", 2), ("c", 2), ("d", 7):
        cli(c, "savepoint", "create", name, "--version", version)
    assert "5 versions would expire" in cli(c, "clean", "--keep", 1, "--dry-run")
    assert c.participants[0].metric("tidegate_disk_free_bytes") > 0


def test_failover(cluster):
    c = start(cluster, 3)
    for route in "_savepoint?name=s&version=1", "_hold?name=h&version=4", "_clean?keep=4&wait_ms=0":
        assert tide.request(c.follower().http, "POST", f"/api/d/t/{route}").status == 200
    c.leader().kill()
    assert completed(c, "clean")["statistics"]["versions"] == 3

    c.sql('ALTER TABLE t SET ("retention_seconds" = "1")', "d")
    wait_expired(c, 3)
    assert c.scan("t", "&version=4") == [["1", "4"]]
    assert call(c, "POST", "_hold?name=h&ttl=1").status == 200
    wait_expired(c, 5)
    assert c.scan("t", "&savepoint=s") == [["1", "1"]]
    assert c.scan("t") == [["1", "6"]]
    c.wait_equal_states()
