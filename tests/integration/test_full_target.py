# SPDX-License-Identifier: Apache-2.0
"""Moves avoid a participant that has no space. Repairs give up on it, say why, and go elsewhere."""

from tide import request, run, wait_until

ROWS = sorted([str(k)] for k in range(100))


def load(c, through):
    c.load_ok("t", "".join(f"{k}\n" for k in range(100)).encode(), node=through.http)


def restart_without_space(node):
    """Its heartbeats report plenty of free space, but all of it is reserved."""
    node.stop()
    node.set_option("disk_reserve_bytes", 1 << 40)
    node.start()
    node.set_option("disk_reserve_bytes", "1m")  # `node add` copies this configuration file


def wait_tablets(c, counts):
    def placed():
        status = c.status("/api/nodes")
        return [n["tablets"] for n in status["nodes"]] == counts and not status["replicas_behind"]

    wait_until(f"the participants have {counts} tablets", placed)


def wait_reason(c):
    def shown():
        listing = run("tidegate", "node", "list", "--url", c.address())
        return "receives no new replicas: cloning keeps failing" in listing and listing

    listing = wait_until("node list shows the failing target", shown)
    assert "no space" in listing
    assert listing.count("receives no new replicas") == 1


def test_decommission_avoids_full_target(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    load(c, c.participants[0])
    restart_without_space(c.add_participant())
    listing = ("tidegate", "node", "list", "--url", c.address())
    wait_until("node list shows the full target", lambda: "disk full" in run(*listing))
    assert request(c.address(), "POST", "/api/nodes/1/decommission").json()["code"] == 0
    wait_tablets(c, [1, 0])
    spare = c.add_participant()
    wait_tablets(c, [0, 0, 1])
    assert c.scan("t", node=spare.http) == ROWS


def test_unrepairable_replica_is_replaced(cluster):
    c = cluster(1, 3)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    restart_without_space(c.participants[2])
    load(c, c.participants[0])
    wait_reason(c)
    spare = c.add_participant()
    wait_tablets(c, [1, 1, 0, 1])
    assert c.scan("t", node=spare.http) == ROWS
