# SPDX-License-Identifier: Apache-2.0
"""What the timeline and a difference say that a version did."""

import json
from pathlib import Path

import pytest

import tide


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1, tide.WAIT_VISIBLE) as c:
        c.sql("CREATE DATABASE d")
        yield c


def tool(c, *arguments, **options):
    return tide.run("tidegate", *arguments, "--url", c.address(), **options)


def timeline(c, table):
    instants = c.status(f"/api/d/{table}/_timeline")["instants"]
    return {it["version"]: it for it in instants if it["txn"] and it["version"]}


def test_a_condition_narrows_a_difference(c):
    c.create_table("prices", "k INT, price INT", "UNIQUE")
    c.load_ok("prices", "".join(f"{k}\t2\n" for k in range(1000)))
    c.load_ok("prices", "1\t180\n2\t180\n3\t3\n999\t180\n1000\t500\n1001\t1\n")
    c.sql("DELETE FROM d.prices WHERE k = 4")
    for where, totals in {
        "price > 100": "1 inserted, 3 updated, 0 deleted",
        "price < 100": "1 inserted, 4 updated, 1 deleted",
        "price = 3": "0 inserted, 1 updated, 0 deleted",
        "price = 7": "0 inserted, 0 updated, 0 deleted",
    }.items():
        assert totals in tool(c, "diff", "d.prices", 1, "--stat", "--where", where)
    lines = tool(c, "diff", "d.prices", 1, "--where", "price = 3").splitlines()
    assert lines[2:] == ['-{"k":3,"price":2}', '+{"k":3,"price":3}']
    # A consumer that keeps a copy of the matching rows must still remove those that stop matching.
    feed = tool(c, "changes", "d.prices", "--after", 1, "--mode", "net", "--where", "price = 2")
    changes = [json.loads(line) for line in feed.splitlines() if line.startswith("{")]
    assert [(it["_op"], it["k"]) for it in changes] == [("delete", k) for k in (1, 2, 3, 4, 999)]


def test_the_timeline_names_the_columns_that_changed(c):
    c.create_table("altered", "k INT, a INT, b INT, c INT", "UNIQUE")
    many = ", ".join(f"ADD COLUMN column_{i} INT" for i in range(100))
    for clauses, text in {
        "DROP COLUMN a": "dropped column a",
        "RENAME COLUMN b z": "renamed column b to z",
        "ADD COLUMN e INT, MODIFY COLUMN c BIGINT": "modified column c, added column e",
        many: "added column column_0, added column column_1, ",
    }.items():
        c.sql(f"ALTER TABLE d.altered {clauses}")
        assert text in tool(c, "timeline", "d.altered", "-n", 1)
    assert timeline(c, "altered")[4]["reason"].endswith(" more")
    assert "dropped column a" in tool(c, "show", "d.altered", 1)


def test_the_timeline_marks_what_is_undone(c):
    def undone():
        return {v: it["undone"] for v, it in timeline(c, "undone").items() if "undone" in it}

    c.create_table("undone", "k INT, v INT", "UNIQUE")
    for k in range(3):
        c.load_ok("undone", f"{k}\t1\n", {"label": f"load-{k + 1}"})
    tool(c, "revert", "d.undone", "--version", 2)
    assert undone() == {2: "reverted"}
    assert "load-2  (undone)" in tool(c, "timeline", "d.undone")
    tool(c, "revert", "d.undone", "--version", 4)
    assert undone() == {4: "reverted"}
    tool(c, "restore", "d.undone", "--version", 2)
    assert undone() == dict.fromkeys([3, 4, 5], "restored")


def test_a_comment_is_shown_as_its_user_wrote_it(c, tmp_path):
    c.create_table("commented", "k INT")
    (tmp_path / "a.csv").write_text("k\n1\n")
    tool(c, "load", "d.commented", tmp_path / "a.csv", "-H", "comment: run [7]")
    assert '"run [7]"' in tool(c, "timeline", "d.commented")
    assert "Comment:     run [7]\n" in tool(c, "show", "d.commented")


def test_a_delete_is_not_called_a_truncation(c):
    c.create_table("events", "k INT, v INT")
    c.load_ok("events", "1\t1\n2\t2\n")
    c.sql("DELETE FROM d.events WHERE v = 1")
    for version in 1, 2:
        refusal = tool(c, "revert", "d.events", "--version", version, status=1)
        assert "version 2 (a DELETE, " in refusal


def test_a_stopped_export_keeps_its_error(c):
    c.create_table("exported", "k INT")
    c.load_ok("exported", "1\n")
    folder = Path(c.folder, "exports")
    folder.mkdir(exist_ok=True)
    (folder / "file").write_text("")
    output = tool(c, "export", "create", "d.exported", folder / "file/t", status=1)
    cause = output.partition("its first round failed: ")[2].strip()
    result = c.sql("SHOW ALL EXPORT", "d")
    reason = result["data"][0][[column["name"] for column in result["meta"]].index("Reason")]
    assert cause and reason == f"stopped by user 'root' after this error: {cause}"
