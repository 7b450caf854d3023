# SPDX-License-Identifier: Apache-2.0
"""A bad row is reported with its file and line, in the order of the input."""

import json
import re

import pytest

import tide

CSV = {"format": "csv_with_names", "column_separator": ",", "enclose": '"'}


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1) as c:
        c.sql("CREATE DATABASE d")
        c.sql(
            "CREATE TABLE d.t (k INT NOT NULL, v STRING) DUPLICATE KEY(k) "
            "PARTITION BY RANGE(k) (PARTITION p VALUES LESS THAN ('1000000'))"
        )
        yield c


def positions(response):
    address, path = re.fullmatch("http://(.*?)(/.*)", response["ErrorURL"]).groups()
    log = tide.request(address, "GET", path).body.decode()
    return re.findall(r"^Reason: (\w+ \d+): ", log, re.M)


def listed(c, txn):
    return c.status(f"/api/_load_errors?txn={txn}")["loads"]


@pytest.mark.parametrize("exact", ["false", None])
def test_lines_count_the_header_blank_lines_and_breaks_in_values(c, exact):
    body = 'k,v\r\n1,"a\r\nb"\r\n\r\n1000000,no partition\r\n,null\r\n2,too,many\r\n'
    response = c.load("t", body, CSV | ({"exact": exact} if exact else {}))
    assert positions(response) == ["line 5", "line 6", "line 7"]
    assert response["FirstErrorMsg"].startswith("line 5: no partition")
    (load,) = listed(c, response["TxnId"])
    assert (load["first_error"], load["stopped_early"]) == (response["FirstErrorMsg"], False)


def test_the_earliest_rows_are_kept(c):
    response = c.load("t", "k,v\n" + "1000000,a\n1,b,c\n" * 100, CSV)
    assert positions(response) == [f"line {n}" for n in range(2, 52)]


@pytest.mark.parametrize("format", ["csv", "json"])
def test_lines_of_a_file_that_is_parsed_in_parallel(c, format):
    good = f"1\t{'v' * 40}" if format == "csv" else json.dumps({"k": 1, "v": "v" * 40})
    lines = [good if n % 7 else "" for n in range(200_000)]
    bad = [1, 5000, 99_999, 150_001, 200_000]
    for n in bad:
        lines[n - 1] = "bad"
    headers = {"format": format, "max_filter_ratio": "0.1"}
    response = c.load_ok("t", "\n".join(lines), headers | {"read_json_by_line": "true"})
    assert positions(response) == [f"line {n}" for n in bad]


def test_rows_are_numbered_where_lines_would_not_help(c):
    array = {"format": "json", "strip_outer_array": "true"}
    assert positions(c.load("t", '[{"k":1},{"k":null}]', array)) == ["row 2"]
    assert positions(c.load("t", "1\ta;bad;", {"line_delimiter": ";"})) == ["row 2"]


def test_a_load_says_that_it_stopped_early(c):
    response = c.load("t", "bad\n" + "1\ta\n" * 500_000, {"exact": "true"})
    (load,) = listed(c, response["TxnId"])
    assert load["stopped_early"] and load["total_rows"] < 500_000


def test_the_command_names_the_file(c, tmp_path):
    files = [tmp_path / name for name in ("a.csv", "b é%41.csv")]
    files[0].write_text("k,v\n1,a\n")
    files[1].write_text("k,v\n1,a\n2,b\nx,c\n")
    flags = "--label", "files", "--url", c.address()
    assert "line 4: " in tide.run("tidegate", "load", "d.t", *files, *flags, status=1)
    loads = c.status("/api/_load_errors")["loads"]
    (load,) = [it for it in loads if it["label"] == "files" and "first_error" in it]
    assert (load["file"], load["first_error"][:7]) == (str(files[1]), "line 4:")


def test_a_load_that_joins_a_failed_transaction_is_not_a_second_failure(c):
    before = len(c.status("/api/_load_errors")["loads"])
    joined = {"txn_id": c.begin("joined"), "two_phase_commit": "true"}
    assert [c.load("t", body, joined)["Status"] for body in ("bad\n", "1\ta\n")] == ["Fail"] * 2
    assert len(c.status("/api/_load_errors")["loads"]) == before + 1
