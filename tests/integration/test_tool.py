#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The command-line tool. In particular, a node that was dropped or failed to start must not prevent
the next `tidegate cluster start`."""

import http.server
import json
import os
import re
import shutil
import signal
import subprocess
import threading

import pytest

import tide
from tide import wait_until


def tool(*args, good=True):
    return tide.run("tidegate", *args, status=0 if good else 1)


def node(c, *args, good=True):
    return tool("node", *args, "--url", c.coordinators[0].http, good=good)


def listed(c, role="participants"):
    with open(os.path.join(c.folder, "cluster.json"), encoding="utf-8") as file:
        return [entry["id"] for entry in json.load(file)[role]]


def drop(c, number):
    """Follows the procedure in docs/operate/operations.md."""
    node(c, "decommission", str(number))
    wait_until("it is decommissioned", lambda: "decommissioned" in node(c, "list"))
    c.tool("stop", f"participant-{number}")
    node(c, "drop", str(number))


def test_failed_node_add_is_rolled_back(cluster):
    c = cluster(1, 1)
    output = tool(
        "node", "add", "--dir", c.folder, "--participant-option", "colour=red", good=False
    )
    assert "unknown option 'colour'" in output, output
    assert listed(c) == [1]
    c.add_participant()  # must not inherit the bad option
    assert listed(c) == [1, 2]


def test_start_skips_dropped_participants(cluster):
    c = cluster(1, 3)
    drop(c, 2)
    assert "dropped" in c.tool("status")
    c.tool("stop")
    output = c.tool("start")
    assert "participant-2 was dropped" in output, output
    assert listed(c) == [1, 3]
    drop(c, 3)
    assert "participant-3 was dropped" in c.tool("start")
    c.add_participant()  # must not reuse a dropped id
    assert listed(c) == [1, 4]


def test_timeline_prints_json_lines(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    for label in ("first", "second"):
        c.load_ok("t", b"1\n", {"label": label})
    output = tool("timeline", "--json", "-D", "d", "-t", "t", "--url", c.address())
    assert [json.loads(line)["label"] for line in output.splitlines()] == ["second", "first"]
    output = tide.run("tidegate", "timeline", "-D", "d", "-t", "t", "-n", 1, "--url", c.address())
    assert "raise --limit" in output.splitlines()[-1]
    output = tool("timeline", "-D", "nobody", "--url", c.address(), good=False)
    assert output == "tidegate: Unknown database 'nobody'\n"


@pytest.mark.long
def test_start_skips_dropped_coordinators(cluster):
    c = cluster(3, 1)
    # After a recovery, the two lost coordinators must not re-form the old cluster.
    c.tool("stop")
    conf = os.path.join(c.folder, "coordinator-1", "coordinator.conf")
    subprocess.run(
        [
            os.path.join(tide.BIN, "tidegate-coordinator"),
            "--config",
            conf,
            "--recover-alone",
            "--accept-loss",
        ],
        check=True,
        capture_output=True,
    )
    c.tool("restart", "coordinator-1")
    output = c.tool("start")
    assert "coordinator-2 was dropped" in output and "coordinator-3 was dropped" in output, output
    assert listed(c, "coordinators") == [1]
    # A drop over HTTP does not update cluster.json.
    c.tool("add-coordinator")
    c.tool("add-coordinator")
    tool("coordinator", "drop", "5.0.0.1", "--url", c.coordinators[0].http, good=False)
    tool("coordinator", "drop", "5", "--url", c.coordinators[0].http)
    c.tool("stop")
    assert "coordinator-5 was dropped" in c.tool("start")
    assert listed(c, "coordinators") == [1, 4]


def test_start_skips_removed_directory(cluster):
    c = cluster(1, 2)
    drop(c, 2)
    shutil.rmtree(os.path.join(c.folder, "participant-2"))
    c.participants.pop()
    output = c.tool("start")
    assert "Skipping participant-2" in output, output
    assert listed(c) == [1]


@pytest.mark.slow
def test_start_skips_a_minority_of_deleted_coordinators(cluster):
    c = cluster(3, 1)
    c.tool("stop")
    shutil.rmtree(f"{c.folder}/coordinator-1")
    os.rename(f"{c.folder}/coordinator-2", f"{c.top}/away")
    assert "coordinator.conf does not exist; put back" in c.tool("start", status=1)
    os.rename(f"{c.top}/away", f"{c.folder}/coordinator-2")
    c.coordinators.pop(0)
    assert "tidegate coordinator drop 1" in c.tool("start")
    c.sql("CREATE DATABASE after_the_loss")


def test_start_keeps_the_nodes_that_can_run(cluster):
    c = cluster(1, 2)
    intact, lost = c.participants
    intact.kill()
    lost.kill()
    shutil.rmtree(lost.data)
    output = c.tool("start", status=1)
    assert "participant-2 exited" in output, output
    assert intact.alive()
    wait_until("it serves", intact.ready)


@pytest.mark.parametrize("role", ["coordinator", "participant"])
def test_start_immediately_after_kill(cluster, role):
    """A killed process holds its lock and ports until the kernel has torn it down."""
    c = cluster(1, 1)
    node = c.by_name[f"{role}-1"]
    for command in [["start"], ["restart", node.name], ["restart"]] * 2:
        killed = node.pid
        node.signal(signal.SIGKILL)
        c.tool(*command)
        assert node.pid != killed and node.ready()


@pytest.mark.long
def test_copied_cluster_is_independent(cluster):
    c = cluster(1, 1)
    c.add_participant()
    c.tool("add-coordinator")
    c.tool("stop")
    copy = os.path.join(c.top, "copy")
    subprocess.run(["cp", "-a", c.folder, copy], check=True)
    c.tool("start")
    c.sql("CREATE DATABASE only_in_original")

    shutil.copy(c.manifest, copy)  # with the original's process ids
    assert "alive" not in tool("cluster", "status", "--dir", copy, good=False)
    tool("cluster", "kill", "participant-1", "--dir", copy, good=False)
    tool("cluster", "stop", "--dir", copy)
    assert all(node.alive() for node in c.nodes())

    c.tool("stop")
    for node in c.nodes():
        shutil.rmtree(node.data)
    try:
        tool("cluster", "start", "--dir", copy)
        assert "only_in_original" not in tool(
            "sql", "--url", c.coordinators[0].http, "SHOW DATABASES"
        )
        assert not any(os.path.exists(node.data) for node in c.nodes())
    finally:
        tool("cluster", "stop", "--dir", copy)


def test_unreachable_nodes_are_skipped(cluster, tmp_path):
    c = cluster(1, 3)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k DATETIME")
    file = tmp_path / "rows"
    file.write_text("2024-03-01 20:00:00\n")
    unused = f"127.0.0.1:{c.ports.spare[0]}"
    flags = ["--url", f"{unused},{c.address()}", "-D", "d", "-t", "t"]
    tool("load", "--raw", *flags, file)
    c.wait_equal_tablets()
    dead = c.busiest_loader()
    dead.kill()
    assert "alive" not in c.tool("status", dead.name, status=1)
    for _ in range(2):  # the coordinator still redirects them to that participant
        tool("load", "--raw", *flags, file)
    found = tool("get", *flags, "--timezone", "UTC", "2024-03-01T20:00:00Z")
    assert len(found.splitlines()) == 3
    assert "could not connect" in tool("sql", "--url", f"{unused},{unused}", "x", good=False)
    assert "is not host:port" in tool("sql", "--url", f"{unused},", "x", good=False)


def test_redirect_retries_are_bounded(cluster):
    unused = cluster(start=False).ports.spare[0]
    requests = []

    class Redirect(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append(self.path)
            self.send_response(307)
            self.send_header("Location", f"http://127.0.0.1:{unused}/")
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", 0), Redirect) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"127.0.0.1:{server.server_port}"
        output = tool("scan", "--url", url, "-D", "d", "-t", "t", good=False)
        server.shutdown()
    assert f"could not connect to 127.0.0.1:{unused}" in output
    assert len(requests) == 16


def test_help_for_a_command():
    assert tool("help", "load") == tool("load", "--help") != tool("help")


def test_help_has_an_example_and_groups():
    text = tool("--help")
    names = re.findall(r"^  ([a-z][\w-]*) ", text, re.M)
    assert "$ tidegate load " in text and "\nGet started:\n  start " in text
    assert names[1] == "load" and "declare-lost" in names and len(names) == len(set(names))


def test_load_of_a_url_names_broker_load():
    for url in "s3://b/x.parquet", "https://host/x.csv?signature=secret", "gs://b/x":
        for flags in (), ("--raw",):
            output = tide.run("tidegate", "load", "d.t", url, *flags, status=2)
            assert "Broker Load" in output and "secret" not in output


def test_sql_prints_csv(cluster, tmp_path):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.t (k INT, v STRING, n DECIMAL(9,2), b BOOLEAN, a ARRAY<INT>)")
    insert = r"""INSERT INTO t VALUES (1, 'a,b', 1.5, true, '[1,2]'), (2, 'say "hi"\n', 0, 0, '[]'),
        (3, '', NULL, NULL, NULL), (4, '\\N', 2, 1, '[3]'), (5, NULL, 3, 0, '[4]')"""
    flags = "-D", "d", "--url", c.address()
    command = [os.path.join(tide.BIN, "tidegate"), "sql", "--csv", *flags]
    result = subprocess.run(
        [*command, insert, "SELECT * FROM t ORDER BY k"], capture_output=True, text=True, check=True
    )
    assert result.stderr == "ok, 5 rows\n"
    assert result.stdout == tool("scan", "t", "-o", "-f", "csv_with_names", *flags)
    assert tool("sql", "--csv", "SELECT k AS `a,b` FROM t WHERE k = 0", *flags) == '"a,b"\n'
    tide.run("tidegate", "sql", "--csv", "--json", "SELECT 1", *flags, status=2)


def test_txn_list(cluster):
    c = cluster(1, 1)
    for db in "d", "e":
        c.sql(f"CREATE DATABASE {db}")
    c.sql("CREATE TABLE d.t (k INT)")
    flags = "--url", c.address()
    tool("txn", "begin", "-D", "e", "-l", "open", *flags)
    c.load_ok("t", b"1\n2\n", {"label": "waiting", "two_phase_commit": "true"})

    def listed(*args):
        """Without the id and the time."""
        rows = [line.split() for line in tool("txn", "list", *args, *flags).splitlines()]
        return [" ".join(row[1:-2] + row[-1:]) for row in rows]

    head, waiting = "Label DbName Tables User State Rows", "waiting d t root PRECOMMITTED 2"
    assert listed() == [head, "open e root PREPARE 0", waiting]
    assert listed("-D", "d") == [head, waiting]
    assert "typo" in tool("txn", "list", "-D", "typo", *flags, good=False)
    c.sql("CREATE USER stranger IDENTIFIED BY 'pw'")
    assert listed("-u", "stranger", "-p", "pw") == [head]
