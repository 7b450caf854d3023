# SPDX-License-Identifier: Apache-2.0
"""Users' text cannot control a terminal, data stays exact, and new names can be shown."""

import contextlib
import json
import os
import pty
import re
import subprocess

import pytest

import tide
import tidegate

TEXT = "\x1b]0;title\x07\r\x7f\x9b\u202eé"
SHOWN = r"\u001b]0;title\u0007\r\u007f\u009b\u202eé"
INVISIBLE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202e]")
BAD_NAMES = [".", "..", "a\nb", "a\x1b[2J", "a\x9b", "a\u202e"]
PARTITIONED = "(k INT NOT NULL) DUPLICATE KEY(k) PARTITION BY LIST(k)"


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1) as c:
        c.sql("CREATE DATABASE d")
        c.create_table("t", "k INT, v STRING", "UNIQUE")
        rows = [{"k": 1, "v": TEXT}, {"k": 2, "v": "two\nlines"}]
        c.load_ok("t", json.dumps(rows), {"format": "json", "strip_outer_array": "true"})
        yield c


def output(c, *arguments):
    """Unlike tide.run, this keeps carriage returns."""
    command = [os.path.join(tide.BIN, "tidegate"), *map(str, arguments), "--url", c.address()]
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    return subprocess.run(command, **streams, timeout=tide.DEADLINE_S).stdout.decode()


def test_text_for_people_has_escapes(c, tmp_path):
    (tmp_path / "good.csv").write_text("k,v\n3,c\n")
    (tmp_path / "bad.json").write_text(json.dumps({"k": TEXT, "v": "v"}))
    for arguments in (
        ["sql", "SELECT * FROM d.t"],
        ["sql", "SELECT * FROM d.t WHERE k = 1"],
        ["sql", r"SELECT * FROM d.t\G"],
        ["sql", f"SELECT * FROM d.`{TEXT}`"],
        ["diff", "d.t", 0],
        ["load", "d.t", tmp_path / "good.csv", "--check", "SELECT * FROM t WHERE k = 1"],
        ["load", "d.t", tmp_path / "bad.json"],
        ["timeline", "d.t", "--verbose"],
    ):
        text = output(c, *arguments)
        assert not INVISIBLE.search(text), arguments
        assert SHOWN in text.lower() or arguments[0] == "timeline", arguments
    assert output(c, "sql", "SELECT v, k FROM d.t ORDER BY k").splitlines()[1:] == [
        f"{SHOWN}  1",
        r"two\nlines".ljust(len(SHOWN)) + "  2",
    ]
    assert output(c, "sql", "SHOW CREATE TABLE d.t").count("\n") > 4
    c.sql(f"DROP TABLE d.`{TEXT}`", fails=True)
    c.load("a%C2%9B", "1\n")
    for node in c.nodes():
        assert not INVISIBLE.search(node.log_path.read_bytes().decode())


def test_data_stays_exact(c):
    select = "SELECT v FROM d.t WHERE k = 1"
    assert output(c, "sql", "--csv", select) == f'v\n"{TEXT}"\n'
    assert f'"{TEXT}"' in output(c, "scan", "d.t", "--format", "csv")
    for arguments in ["sql", "--json", select], ["scan", "d.t"], ["get", "d.t", 1]:
        assert TEXT[-4:] in output(c, *arguments)


def on_terminal(c, *arguments):
    """The output must fit into the terminal's buffer."""
    ours, theirs = pty.openpty()
    command = [os.path.join(tide.BIN, "tidegate"), *map(str, arguments), "--url", c.address()]
    with open(ours, "rb", 0) as screen:
        with open(theirs, "wb", 0) as device:
            subprocess.run(command, stdout=device, check=True, timeout=tide.DEADLINE_S)
        seen = b""
        with contextlib.suppress(OSError):  # EIO after the last byte
            while piece := screen.read(4096):
                seen += piece
    return seen.decode().replace("\r\n", "\n")


def test_data_has_escapes_on_a_terminal(c):
    select = "SELECT v FROM d.t ORDER BY k"
    assert on_terminal(c, "sql", "--csv", select) == f'v\n"{SHOWN}"\n"two\nlines"\n'
    assert f'"{SHOWN}"\n' in on_terminal(c, "scan", "d.t", "--format", "csv")
    for arguments in ["scan", "d.t", "--key-order"], ["changes", "d.t"], ["get", "d.t", 1]:
        shown = on_terminal(c, *arguments)
        assert not INVISIBLE.search(shown), arguments
        assert TEXT in [json.loads(line).get("v") for line in shown.splitlines()], arguments
    shown = on_terminal(c, "sql", "--json", select)
    assert not INVISIBLE.search(shown) and json.loads(shown)["data"][0] == [TEXT]


def test_characters_stay_whole_in_long_output(c):
    assert output(c, "sql", "SELECT repeat('a€😀', 9000) AS v") == f"v\n{'a€😀' * 9000}\n"


def test_errors_of_python_have_escapes(c):
    with tidegate.connect(c.address()) as client, pytest.raises(tidegate.Error) as error:
        client.sql(f"SELECT * FROM d.`{TEXT}`")
    assert SHOWN in str(error.value)


def test_new_names_are_refused(c):
    c.sql(f"CREATE TABLE d.p {PARTITIONED} (PARTITION p VALUES IN (1))")
    c.create_table("dropped", "k INT")
    c.sql("DROP TABLE d.dropped")
    for name in BAD_NAMES:
        for statement in (
            "CREATE DATABASE {}",
            "ALTER DATABASE d RENAME {}",
            "CREATE TABLE {} (k INT)",
            "CREATE TABLE {} LIKE t",
            "CREATE VIEW {} AS SELECT k FROM t",
            "ALTER TABLE t RENAME {}",
            "RENAME TABLE t TO {}",
            "RECOVER TABLE dropped AS {}",
            f"CREATE TABLE q {PARTITIONED} (PARTITION {{}} VALUES IN (1))",
            "ALTER TABLE p ADD PARTITION {} VALUES IN (2)",
            "CREATE SAVEPOINT {} ON t",
            f"CREATE EXPORT {{}} ON t TO 'file://{c.folder}/exports/t'",
        ):
            refusal = c.sql(statement.format(f"`{name}`"), "d", fails=True)
            assert re.search("choose another name|without a dot|must (match|consist)", refusal), (
                statement
            )
        assert "user name must" in c.sql(f"CREATE USER `{name}` IDENTIFIED BY 'pw'", fails=True)
    c.create_table("`a.b é 😀`", "k INT")


@pytest.mark.long
def test_earlier_names_stay_usable_and_restorable(cluster, tmp_path):
    c = cluster(coordinator=["hold_feature_level=true"])
    db, table = "d\x1b", "t\n"
    name = f"`{db}`.`{table}`"
    c.sql(f"CREATE DATABASE `{db}`")
    create = f"CREATE TABLE IF NOT EXISTS {name} {PARTITIONED} (PARTITION `p\x07` VALUES IN (1))"
    c.sql(create)
    (node,) = c.coordinators
    node.stop()
    node.set_option("hold_feature_level", "false")
    node.start()
    c.wait_ready()
    tide.wait_until("level 6", lambda: c.leader().metric("tidegate_feature_level") >= 6)

    assert "choose another name" in c.sql(f"CREATE TABLE `{db}`.`.` (k INT)", fails=True)
    for statement in (
        create,
        f"TRUNCATE TABLE {name}",
        f"INSERT INTO {name} VALUES (1)",
        f"DROP TABLE {name}",
        f"RECOVER TABLE {name}",
    ):
        c.sql(statement)
    flags = tmp_path / "backup", "--db", db, "--url", c.address()
    tide.run("tidegate", "backup", "create", *flags)
    c.sql(f"DROP DATABASE `{db}` FORCE")
    tide.run("tidegate", "backup", "restore", *flags)
    assert c.sql(f"SELECT * FROM {name}")["data"] == [[1]]
