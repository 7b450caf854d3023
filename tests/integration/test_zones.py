# SPDX-License-Identifier: Apache-2.0
"""Zones, from the option to a zone's outage. test_move_plan.c covers the placement rules,
test_zone_risk.c those of the warning, and test_probes.py the restart of a zone."""

import pytest

import tide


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
