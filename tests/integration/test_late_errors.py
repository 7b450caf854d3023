# SPDX-License-Identifier: Apache-2.0
"""An error that follows the first rows of a streamed result reaches the command and Python."""

import json
import re

import pytest

import tide
import tidegate

ROWS = 60_000
OVERFLOW = f"{2**63 - 1} - {ROWS - 10} + k"
STATEMENT = f"SELECT k, v, {OVERFLOW} FROM d.t"


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1) as c:
        c.sql("CREATE DATABASE d")
        c.create_table("t", "k BIGINT, v STRING", "UNIQUE", buckets=1)
        c.load_ok("t", "".join(f"{k}\t{'v' * 40}\n" for k in range(ROWS)))
        yield c


def failure(c, *arguments):
    output = tide.run("tidegate", *arguments, "--url", c.address(), status=1)
    return re.search("tidegate: .*", output)[0]


def test_the_command_prints_the_error_of_one_row(c):
    early = failure(c, "sql", f"{STATEMENT} WHERE k = {ROWS - 1}")
    assert "out of range" in early
    assert failure(c, "sql", STATEMENT) == early
    for command in ["scan", "d.t"], ["diff", "d.t", "0"]:
        assert "out of range" in failure(c, *command, "--where", f"{OVERFLOW} > 0")


def test_python_raises_it_without_retrying(c):
    with tidegate.connect(c.address(), retry_for=0) as client:
        for call in (
            lambda: client.sql(STATEMENT),
            lambda: client.read("d.t", where=f"{OVERFLOW} > 0"),
            lambda: client.scan("d.t", where=f"{OVERFLOW} > 0").read_all(),
        ):
            with pytest.raises(tidegate.RequestError, match="out of range"):
                call()
        assert client.read("d.t").num_rows == ROWS


def test_python_reads_rows_that_end_like_the_start_of_the_mark(c):
    c.create_table("ends", "k BIGINT NOT NULL")
    c.load_ok("ends", f"{-(2**57)}\n")  # its last byte is 0xfe
    with tidegate.connect(c.address(), retry_for=0) as client:
        assert client.read("d.ends").to_pydict() == {"k": [-(2**57)]}


def test_only_a_request_with_a_mark_gets_a_complete_response(c):
    def send(mark):
        headers = {"X-Tidegate-Error-Mark": mark} if mark else {}
        body = json.dumps({"stmt": STATEMENT})
        return tide.request(c.address(), "POST", "/api/query/internal", body, headers)

    rows, error = send("00ff").body.split(b"\0\xff")
    head, envelope = error.split(b"\r\n\r\n")
    assert len(rows) > 2**18 and head.startswith(b"200\r\n")
    assert "out of range" in json.loads(envelope)["data"]
    for mark in "", "0", "xy":
        with pytest.raises(tide.NETWORK_ERRORS):
            send(mark)
