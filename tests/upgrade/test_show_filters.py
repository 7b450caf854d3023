# SPDX-License-Identifier: Apache-2.0
"""The filters of SHOW, between a coordinator of 0.2.0 and one of this build."""

import tide

UNCHANGED = [
    "SHOW TRANSACTION FROM d WHERE LABEL LIKE 'a%'",
    "SHOW TRANSACTION WHERE status = 'visible'",
    "SHOW TIMELINE FROM t ACTION deltacommit LIMIT 1",
    "SHOW CATALOG RECYCLE BIN WHERE NAME = 't' LIMIT 1",
    "SHOW LOAD WHERE LABEL = 'l' AND STATE = 'FINISHED'",
    "SHOW ROUTINE LOAD TASK WHERE JobName = 'j'",
    "SHOW TABLES WHERE Tables_in_d = 't'",
]


def test_mixed_coordinators(cluster, release):
    c = cluster(3, 1, programs=release)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.load_ok("t", b"1\n", {"label": "a"})
    c.wait_published()
    expected = [c.sql(statement, "d")["data"] for statement in UNCHANGED]
    old, new = c.leader(), c.follower()
    new.stop()
    new.programs = tide.BIN
    c.start_stopped()
    c.wait_healthy()
    newest = "SHOW LOAD ORDER BY CreateTime DESC LIMIT 1"
    for leader in old, new:
        c.make_leader(leader)
        for node in old, new:
            assert [c.sql(statement, "d", node.http)["data"] for statement in UNCHANGED] == expected
        assert c.sql(newest, "d", new.http)["data"] == []
        assert "feature level 3" in c.sql(
            "SHOW AUDIT WHERE User = 'root'", "d", new.http, fails=True
        )
    assert "finish the upgrade" in c.sql(newest, "d", old.http, fails=True)
