# SPDX-License-Identifier: Apache-2.0
"""A test can hold a thread of an ordinary build at a failpoint."""

from concurrent.futures import ThreadPoolExecutor


def test_held_load_waits_for_its_release(cluster):
    c = cluster(1, 1, failpoints=True)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    node = c.participants[0]
    assert "failpoints_enabled" in node.log()
    rows = b"1\n" * 100_000  # a small load would run on the event loop
    for label in ("first", "second"):
        with ThreadPoolExecutor() as pool, node.hold("recv.mid_body") as point:
            held = pool.submit(c.load_ok, "t", rows, {"label": label})
            point.wait_reached()
            for _ in range(3):
                c.load_ok("t", rows)
            assert c.load_state(label) == "PREPARE"
        assert held.result()["NumberLoadedRows"] == 100_000


def test_failpoints_are_inactive_by_default(cluster):
    assert not any("failpoints_enabled" in node.log() for node in cluster(1, 1).nodes())
