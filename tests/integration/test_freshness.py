# SPDX-License-Identifier: Apache-2.0
"""A writer's deadline and incomplete tables, in the status, the metrics and set.json."""

import json
import re

import pytest

import tide
from export_history import DatabaseExport
from test_iceberg import start
from test_users import User, create_tables
from tide import wait_until

ROUTE = "/api/d/t/_freshness"


def declare(c, **body):
    return tide.request(c.address(), "POST", ROUTE, json.dumps(body)).json()


def problems(status):
    return {
        p["name"]: {t["table"]: t.get("detail") for t in p["tables"]} for p in status["problems"]
    }


def wait_problems(c, **expected):
    def has_them():
        found = problems(c.status("/api/status"))
        names = "writer_overdue", "tables_stopped", "tables_incomplete"
        return {name: set(found[name]) for name in names if name in found} == expected

    wait_until(f"the status has {expected}", has_them)


@pytest.mark.long
def test_life_of_a_declaration(cluster):
    c = create_tables(cluster(1, 1))
    tables = [{"table": "absent", "stopped": True}, {"table": "t"}, {"table": "*"}]
    assert declare(c, incomplete=tables)["data"] == {"incomplete": 3}
    assert declare(c, within_s=1, if_version=0)["data"] == {"due_in_s": 1, "incomplete": 3}
    assert "version is 0, not 1" in declare(c, incomplete=[], if_version=1)["data"]
    listed = {"tables_stopped": {"absent"}, "tables_incomplete": {"t", "*"}}
    wait_problems(c, writer_overdue={"t"}, **listed)
    gauges = "writers_overdue", "tables_stopped", "tables_incomplete"
    assert [c.leader().metric(f"tidegate_{name}") for name in gauges] == [1, 1, 2]

    c.sql("ALTER TABLE t REPLACE WITH TABLE secret", "d")
    c.sql("DROP TABLE d.t")
    wait_problems(c)
    c.sql("RECOVER TABLE d.t")
    wait_problems(c, writer_overdue={"t"}, **listed)
    declare(c, within_s=9000)
    wait_problems(c, **listed)
    status = json.dumps(c.status("/api/status"))
    assert "tidegate clear-writer d.t" in status and "reason FROM d._mirror" in status
    declare(c, incomplete=[{"table": "a\x1b[2J\nb"}])
    wait_problems(c, tables_incomplete={"a [2J b"})
    assert "removed" in tide.run("tidegate", "clear-writer", "d.t", "--url", c.address())
    wait_problems(c)


@pytest.mark.long
@pytest.mark.parametrize("scope", [["-D", "d"], ["--all"]])
def test_a_restore_keeps_declarations(cluster, tmp_path, scope):
    def backup(verb):
        return tide.run("tidegate", "backup", verb, "--url", c.address(), *scope, tmp_path / "b")

    def post(table, **body):
        route = f"/api/d/{table}/_freshness"
        return tide.request(c.address(), "POST", route, json.dumps(body)).json()["data"]

    c = create_tables(cluster(1, 1))
    for table in "undeclared", "listing":
        c.create_table(table, "k INT")
    post("t", within_s=1)
    post("secret", within_s=9000)
    post("listing", incomplete=[{"table": "a", "reason": "why", "stopped": True}, {"table": "b"}])
    reported = {"writer_overdue": {"t"}, "tables_stopped": {"a"}, "tables_incomplete": {"b"}}
    wait_problems(c, **reported)
    backup("create")
    c.sql("DROP DATABASE d FORCE")
    wait_problems(c)

    output = backup("restore")
    assert set(re.findall(r"clear-writer d\.(\w+)", output)) == {"t", "secret", "listing"}
    wait_problems(c, **reported)
    assert problems(c.status("/api/status"))["tables_stopped"] == {"a": "why"}
    assert 8000 < post("secret", incomplete=[])["due_in_s"] <= 9000


@pytest.mark.long
def test_limits_and_privileges(cluster):
    c = create_tables(cluster(1, 1))
    largest = [{"table": f"{n:064}", "reason": "x" * 200} for n in range(1024)]
    assert declare(c, incomplete=largest)["data"] == {"incomplete": 1024}
    lists = [*largest, {"table": "t"}], ["t"], {}, [{"table": "t", "stoped": True}]
    for body in (
        *({}, {"within": 5}, {"within_s": -1}, {"within_s": 2**32}, {"within_s": "5"}),
        *({"incomplete": tables} for tables in lists),
        *({"incomplete": [{"table": name}]} for name in ("", "x" * 65, "t\0x", 5)),
    ):
        assert "invalid declaration" in declare(c, **body)["data"], body

    loader, reader = User(c, "loader", "LOAD_PRIV ON d.t"), User(c, "reader", "SELECT_PRIV ON d.t")
    for name in "t", "secret", "*":
        response = loader.request("POST", ROUTE, json.dumps({"incomplete": [{"table": name}]}))
        assert (response.json()["code"] == 0) == (name == "t")
    declare(c, incomplete=[{"table": name, "reason": "key\x1b77"} for name in ("t", "secret")])
    wait_problems(c, tables_incomplete={"t", "secret"})
    for user, reason in (loader, None), (reader, "key 77"):
        assert problems(user.get("status").json()["data"]) == {"tables_incomplete": {"t": reason}}
        assert ("key 77" in user.sql("SHOW CLUSTER STATUS").text()) == bool(reason)


@pytest.mark.long
@pytest.mark.parquet
def test_the_set_changes_without_a_commit(cluster, tmp_path):
    c = start(cluster, tmp_path)
    c.sql("DROP DATABASE IF EXISTS d FORCE")
    export = DatabaseExport(c, "d", "a", "t", exclude_tables="t").start()
    export.wait(a=0)
    declare(c, within_s=2, incomplete=[{"table": name} for name in ("new", "a", "t", "a")])
    wait_until("the set has the deadline", lambda: export.read_set()["overdue"] == ["t"])
    assert export.read_set()["incomplete"] == ["a", "new"]
    declare(c, within_s=0, incomplete=[])
    wait_until("the set is complete", lambda: export.read_set()["incomplete"] == [])
    assert export.read_set()["overdue"] == []
