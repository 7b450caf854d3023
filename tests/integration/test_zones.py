# SPDX-License-Identifier: Apache-2.0
"""Zones, from the option to a zone's outage. test_move_plan.c covers the placement rules."""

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


def test_invalid_zone(tmp_path):
    output = tide.run("tidegate-participant", "--data-dir", tmp_path, "--zone", "a b", status=2)
    assert 'invalid zone "a b"' in output
