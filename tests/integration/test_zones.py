# SPDX-License-Identifier: Apache-2.0
"""Zones, from the option to a zone's outage. test_move_plan.c covers the placement rules,
test_zone_risk.c those of the warning, and test_probes.py the restart of a zone."""

import re

import pytest

import tide

ROWS = "".join(f"{k}\n" for k in range(100))


def test_replicas_spread_and_survive_a_zone(cluster):
    c = cluster(1, 4)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", buckets=4)
    c.load_ok("t", "".join(f"{k}\n" for k in range(50)))
    zones = ["east", "east", "west", "north"]
    for node, zone in zip(c.participants, zones):
        node.stop()
        node.set_option("zone", zone)
        node.start()

    def spread():
        status = c.status("/api/nodes")
        east1, east2, west, north = (node["tablets"] for node in status["nodes"])
        return east1 + east2 == west == north and status["replicas_behind"] == 0

    tide.wait_until("each zone has one replica of every tablet", spread)
    listing = tide.run("tidegate", "node", "list", "--url", c.address())
    assert all(zone in line for zone, line in zip(["ZONE", *zones], listing.splitlines()))
    assert all(zone in row for zone, row in zip(zones, c.sql("SHOW BACKENDS")["data"]))

    for node in c.participants[:2]:
        node.kill()
    survivor = c.participants[2].http
    c.load_eventually("t", "".join(f"{k}\n" for k in range(50)), {"label": "a"}, node=survivor)
    assert len(c.scan("t", node=survivor)) == 100


def wait_zone_risks(c, nodes, tables=()):
    """Waits until the status names exactly these nodes, each with its condition, and the tables of d."""

    def named():
        problems = {p["name"]: p for p in c.status("/api/status")["problems"]}
        problem = problems.get("zone_loss_stops_loads", {"nodes": [], "tables": []})
        return (
            {n["http"]: n["condition"] for n in problem["nodes"]},
            {t["table"]: t["detail"] for t in problem["tables"] if t["db"] == "d"},
        )

    expected = {node.http: condition for node, condition in nodes.items()}, dict(tables)
    tide.wait_until(f"the status names {expected}", lambda: named() == expected)


def zone_metrics(c):
    metrics = c.leader().metrics()
    causes = "no_zone", "coordinators", "tablets"
    return [metrics[f'tidegate_zone_risks{{cause="{cause}"}}'] for cause in causes]


@pytest.mark.long
def test_status_warns_if_loads_need_one_zone(cluster):
    c = cluster(3, 3)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", buckets=2)
    first, second, third = c.coordinators
    odd = c.participants[2]
    c.restart_in_zones({first: "a", second: "b", c.participants[0]: "a", c.participants[1]: "b"})
    wait_zone_risks(c, {third: "no_zone", odd: "no_zone"})
    assert zone_metrics(c) == [2, 0, 0]
    output = tide.run("tidegate", "status", "--url", c.address(), status=4)
    assert f"participant {odd.id} ({odd.http}, no_zone)" in output

    c.restart_in_zones({third: "b", odd: "a"})
    wait_zone_risks(c, {second: "critical_zone", third: "critical_zone"}, {"t": 'needs zone "a"'})
    assert zone_metrics(c)[:2] == [0, 2] and zone_metrics(c)[2] >= 2

    c.restart_in_zones({third: "c", odd: "c"})
    tide.wait_until("all is well", lambda: c.status("/api/status")["status"] == "ok")
    assert zone_metrics(c) == [0, 0, 0]

    def listed():
        lines = tide.run("tidegate", "coordinator", "list", "--url", c.address()).splitlines()
        return {line.split()[1]: line.split()[-1] for line in lines}

    zones = {first.http: "a", second.http: "b", third.http: "c"}
    tide.wait_until("the zones are listed", lambda: listed() == {"HTTP": "ZONE", **zones})
    assert {n["http"]: n["zone"] for n in c.status("/api/cluster")["coordinators"]} == zones


@pytest.mark.parametrize("role", ["coordinator", "participant"])
def test_invalid_zone(tmp_path, role):
    output = tide.run(f"tidegate-{role}", "--data-dir", tmp_path, "--zone", "a b", status=2)
    assert 'invalid zone "a b"' in output


def start_in_zones(cluster, zones, *options):
    """Returns a cluster with the database d, and a participant for each letter of `zones`."""
    c = cluster(1, len(zones), coordinator=["participant_lease_ms=2000", *options])
    for node, zone in zip(c.participants, zones):
        node.stop()
        node.set_option("zone", zone)
        node.start()
    c.wait_healthy()
    c.sql("CREATE DATABASE d")
    return c


def replicas_by_zone(c):
    """Counts the replicas of all tables, including those that are joining."""
    counts = {}
    for node in c.status("/api/nodes")["nodes"]:
        counts[node["zone"]] = counts.get(node["zone"], 0) + node["tablets"]
    return counts


def wait_for_advice(c, text):
    tide.wait_until(
        f"the status says: {text}",
        lambda: any(text in problem["action"] for problem in c.status("/api/status")["problems"]),
    )


@pytest.mark.long
def test_archive_begins_in_three_zones(cluster):
    c = start_in_zones(cluster, "aabbcc", "archive_after_s=1", "balance=false")
    c.create_table("t", "k INT", buckets=1)
    c.load_ok("t", ROWS)
    tide.wait_until("the archive exists", lambda: replicas_by_zone(c) == dict.fromkeys("abc", 2))
    assert "reason=spread" not in c.leader().log()


@pytest.mark.slow
def test_repair_waits_for_a_zone(cluster):
    c = start_in_zones(cluster, "aabbcc", "replace_dead_after_s=8", "balance=false")
    leader, zone = c.leader(), c.participants[4:]
    c.create_table("kept", "k BIGINT", buckets=4)
    c.create_table("cleaned", "k BIGINT", key="UNIQUE", buckets=4)
    c.load_ok("kept", "".join(f"{k * k * 7919}\n" for k in range(100_000)))
    c.wait_published()
    c.wait_repaired()
    offset = leader.log_size()
    for node in zone:
        node.kill()
    wait_for_advice(c, "Repair waits for zone c to return")

    c.create_table("fresh", "k BIGINT", buckets=4)
    for table in "kept", "cleaned", "cleaned", "cleaned", "fresh":
        c.load_ok(table, ROWS)
    c.sql("ALTER TABLE kept ADD COLUMN v INT", "d")
    for path in "/api/d/cleaned/_compact", "/api/d/cleaned/_clean?keep=1":
        tide.wait_until(
            f"{path} completes",
            lambda path=path: (
                tide.request(c.address(), "POST", path).json()["data"]["state"] == "COMPLETED"
            ),
        )
    assert len(set(replicas_by_zone(c).values())) == 1

    for node in zone:
        node.start(wait=False)
    c.wait_ready()
    c.wait_healthy()
    assert "reason=dead" not in leader.log(offset)
    fetched = {}
    for tablet, size in re.findall(r"cloned tablet=(\d+) .* bytes=(\d+)", leader.log(offset)):
        fetched[int(tablet)] = fetched.get(int(tablet), 0) + int(size)
    assert len(fetched) == 12  # all tablets; those of `kept` have the lowest ids
    assert all(fetched[tablet] < 10_000 for tablet in sorted(fetched)[:4])
    assert sum(node.log().count("snapshot_installed") for node in zone) == 4  # those of `cleaned`
    for node in c.participants[:4]:
        node.kill()
    for table, count in ("kept", 100_100), ("cleaned", 100), ("fresh", 100):
        assert len(c.scan(table, node=zone[0].http)) == count


@pytest.mark.long
def test_decommission_gives_up_a_zone(cluster):
    c = start_in_zones(cluster, "aabbcc", "replace_dead_after_s=3")
    c.create_table("t", "k INT", buckets=4)
    for node in c.participants[4:]:
        node.kill()
    wait_for_advice(c, "`tidegate node decommission ID`")
    c.load_ok("t", ROWS)
    for node in c.status("/api/nodes")["nodes"]:
        if node["zone"] == "c":
            tide.run("tidegate", "node", "decommission", node["id"], "--url", c.address())
    tide.wait_until("zone c has no replica", lambda: replicas_by_zone(c)["c"] == 0)
    assert len(c.scan("t")) == 100


@pytest.mark.slow
def test_loads_resume_after_two_participants_fail(cluster):
    c = start_in_zones(cluster, "aabbcc", "balance=false")
    c.create_table("t", "k INT", buckets=1)
    addresses = [node["http"] for node in c.status("/api/nodes")["nodes"] if node["tablets"] > 0]
    holders = [node for node in c.participants if node.http in addresses]
    assert len(holders) == 3
    c.load_ok("t", ROWS)
    txn = c.precommit("t", ROWS)
    c.wait_repaired()
    for node in holders[:2]:
        node.kill()
    assert c.load("t", ROWS, node=holders[2].http)["Status"] == "Fail"
    tide.wait_until(
        "loads resume",
        lambda: c.load("t", ROWS, node=holders[2].http)["Status"] == "Success",
        seconds=30 + tide.DEADLINE_S,
        every=0.5,
    )
    c.commit(txn)
    tide.wait_until("the surplus is removed", lambda: "reason=surplus" in c.leader().log())
    assert len(c.scan("t", node=holders[2].http)) == 300
