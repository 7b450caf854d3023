# SPDX-License-Identifier: Apache-2.0
"""Requests that are well-formed, but would lose rows or values through a slip of their sender."""

import gzip
import itertools
import json
from datetime import datetime
from zoneinfo import ZoneInfo

import pyarrow as pa
import pytest

import arrow_streams
import routine_load
import tide
from tide import assert_load_failed

OVERWRITE = {"overwrite": "true"}
DAYS = OVERWRITE | {"partitions": "*"}
STORED = [["1", "a"]]
NAMES = (f"t{n}" for n in itertools.count())

# Those of Doris's Stream Load, and the further ones of StarRocks's clients.
DORIS_HEADERS = """
    auth_code cloud_cluster column_separator columns comment compress_type compute_group db delete
    empty_field_as_null enable_profile enclose escape exec_mem_limit format function_column
    function_column.sequence_col fuzzy_parse group_commit hidden_columns json_root jsonpaths label
    line_delimiter load_stream_per_node load_to_single_tablet max_filter_ratio memtable_on_sink_node
    merge_type negative num_as_string partial_columns partial_update_new_key_behavior partitions
    read_json_by_line send_batch_parallelism sequence_col skip_lines sql strict_mode
    strip_outer_array table temporary_partitions time_zone timeout timezone token
    trim_double_quotes two_phase_commit txn_id txn_operation unique_key_update_mode wal_id where
    channel_id channel_num compression ignore_json_size load_mem_limit log_rejected_record_num
    merge_condition partial_update partial_update_mode row_delimiter skip_header trim_space warehouse
"""
OWN_HEADERS = """
    digest documents_as_strings envelope exact if_unchanged_since if_version ignore_unknown_fields
    keep_placeholders null_markers overwrite preemptible reason report_conversions
    report_shared_keys source_key strict_allows_empty
"""
HTTP_HEADERS = """
    Accept Accept-Charset Accept-Encoding Accept-Language Age Allow Alt-Used B3 Baggage
    Cache-Control CDN-Loop CF-Ray Close Content-Digest Content-Encoding Content-Language
    Content-Location Content-MD5 Content-Type Cookie Correlation-Id Date Depth Destination DNT
    Early-Data ETag Forwarded From Idempotency-Key If If-Match If-Modified-Since If-None-Match
    If-Range If-Unmodified-Since Keep-Alive Link Location Max-Forwards Meter Negotiate Position
    Pragma Prefer Priority Proxy-Authorization Proxy-Connection Purpose Range Referer Request-Id
    Save-Data Sec-GPC Server Signature Slug TE Traceparent Tracestate Trailer True-Client-IP TTL
    Uber-Trace-Id Upgrade-Insecure-Requests User-Agent Via Want-Digest Warning Width X-Amzn-Trace-Id
    X-B3-SpanId X-B3-TraceId X-Envoy-Internal X-Forwarded-For X-Forwarded-Host X-Forwarded-Port
    X-Forwarded-Proto X-Real-IP X-Request-Id X-Scheme
"""


@pytest.fixture(scope="module")
def c():
    options = ["allow_empty_password=true"]  # for the headers of proxies
    with tide.Cluster(1, 1, options, options) as cluster:
        cluster.sql("CREATE DATABASE d")
        yield cluster


@pytest.fixture(scope="module")
def held():
    with tide.Cluster(1, 1, coordinator=["hold_feature_level=true"]) as cluster:
        cluster.sql("CREATE DATABASE d")
        yield cluster


def filled_table(c):
    name = next(NAMES)
    c.create_table(name, "k INT, v STRING", key="UNIQUE")
    c.load_ok(name, b"1\ta\n")
    return name


@pytest.mark.parametrize(
    ("name", "value", "meant"),
    [
        ("partial_column", "true", "partial_columns"),
        ("Partial-Column", "true", "partial_columns"),
        ("partitons", "a", "partitions"),
        ("partition", "a", "partitions"),
        ("twophasecommit", "true", "two_phase_commit"),
        ("if_verison", "0", "if_version"),
        ("lable", "x", "label"),
        ("wher", "k > 1", "where"),
        ("mergetype", "DELETE", "merge_type"),
    ],
)
def test_misspelled_header_of_a_load(c, name, value, meant):
    table = filled_table(c)
    assert_load_failed(c.load(table, b"1\tb\n", {name: value}), f"did you mean '{meant}'?")
    plain = tide.request(c.address(), "POST", f"/api/d/{table}/_load", b"1\tb\n", {name: value})
    assert (plain.status, meant in plain.text()) == (400, True)
    assert c.scan(table) == STORED


@pytest.mark.parametrize("query", ["partial_columns=true", "two_phase_comit=true", "label=x"])
def test_option_in_the_url_of_a_stream_load(c, query):
    table = filled_table(c)
    response = tide.request(c.address(), "PUT", f"/api/d/{table}/_stream_load?{query}", b"1\tb\n")
    assert_load_failed(response.json(), "must be sent as a header")
    assert c.scan(table) == STORED


def test_slips_in_commits_and_operations(c):
    table = filled_table(c)
    assert_load_failed(c.load(table, b"1\tb\n", {"dry_run": "true"}), "nothing was done")
    txn = c.precommit(table, b"1\tb\n")
    commit = {"txn_operation": "commit", "txn_id": str(txn), "if_verison": "0"}
    for node in c.nodes():
        assert "did you mean 'if_version'?" in c.two_phase(commit, node=node.http)["msg"]
    c.end_txn(txn, "abort")
    for name in "dryrun", "if_versions":
        path = f"/api/d/{table}/_restore?version=0"
        response = tide.request(c.address(), "POST", path, b"", {name: "1"})
        assert (response.status, "nothing was done" in response.text()) == (400, True)
    assert c.scan(table) == STORED


def test_slips_in_the_properties_of_jobs(c):
    table = filled_table(c)
    files = f"LOAD LABEL d.l (DATA INFILE ('http://127.0.0.1:1/a') INTO TABLE {table}"
    job = f"CREATE ROUTINE LOAD d.j ON {table}"
    kafka = "FROM KAFKA ('kafka_broker_list' = '127.0.0.1:1', 'kafka_topic' = 't'"
    for name, statement in [
        ("partial_column", f"{files}) PROPERTIES ('partial_column' = 'true')"),
        ("skip_line", f"{files} PROPERTIES ('skip_line' = '1'))"),
        ("partial_column", f"{job} PROPERTIES ('partial_column' = 'true') {kafka})"),
        ("kafka_partition", f"{job} {kafka}, 'kafka_partition' = '0')"),
        ("kafka_default_offset", f"{job} {kafka}, 'property.kafka_default_offset' = '0')"),
    ]:
        assert name in c.sql(statement, fails=True)


def test_real_headers_are_no_slips(c):
    """A commit of an unknown transaction gets past the check, whatever its headers mean to a load."""
    for name in (DORIS_HEADERS + OWN_HEADERS + HTTP_HEADERS).split():
        response = c.two_phase({"txn_operation": "commit", "txn_id": "999999", name: "999999"})
        assert "nothing was done" not in response["msg"], name
    table = filled_table(c)
    c.load_ok(table, b"2\tb\n", {"Expect": "100-continue", "db": "d", "table": table})


@pytest.mark.parametrize(
    ("body", "headers"),
    [
        (b"", {}),
        (b"\n", {}),
        (b"\xef\xbb\xbf\r\n", {"format": "csv_with_names"}),
        (b"", {"format": "json", "read_json_by_line": "true"}),
        (b"", {"format": "json", "strip_outer_array": "true"}),
        (b"", {"format": "postgres_text"}),
        (gzip.compress(b"", mtime=0), {"compress_type": "gz"}),
        (b"", {"compress_type": "gz"}),
        ((), {}),  # chunked
        (b"", {"two_phase_commit": "true"}),
    ],
)
def test_overwrite_without_input(c, body, headers):
    table = filled_table(c)
    assert_load_failed(c.load(table, body, OVERWRITE | headers), "use TRUNCATE TABLE")
    assert c.scan(table) == STORED


def test_overwrite_without_input_in_a_transaction(c, tmp_path):
    """Only a declared length of 0 asks for it. A pipe has none, and the command sends none."""
    table = filled_table(c)
    joined = OVERWRITE | {"two_phase_commit": "true"}
    for body in (), b"\n":
        txn = c.begin(next(NAMES))
        assert_load_failed(c.load(table, body, joined | {"txn_id": txn}), "use TRUNCATE TABLE")
    (path := tmp_path / "empty.csv").touch()
    for flags in [], ["--raw"]:
        load = "load", "--url", c.address(), f"d.{table}", path, "--overwrite", *flags
        tide.run("tidegate", *load, status=1)
    txn = c.begin(next(NAMES))
    c.load_ok(table, b"", joined | {"txn_id": txn})
    assert c.scan(table) == STORED
    c.commit(txn)
    assert c.scan(table) == []


def test_emptying_on_purpose(c):
    for body, headers in [
        (b"[]", {"format": "json", "strip_outer_array": "true"}),
        (b"k\tv\n", {"format": "csv_with_names"}),
    ]:
        table = filled_table(c)
        c.load_ok(table, body, OVERWRITE | headers)
        assert c.scan(table) == []
    table = filled_table(c)
    c.sql(f"INSERT OVERWRITE TABLE {table} SELECT * FROM {table} WHERE k > 1", "d")
    assert c.scan(table) == []


def table_of_days(c, time_type="DATETIME", unit="day"):
    name = next(NAMES)
    c.sql(
        f"CREATE TABLE d.{name} (at {time_type} NOT NULL, v INT) DUPLICATE KEY(at) "
        f"AUTO PARTITION BY RANGE (date_trunc(at, '{unit}')) () DISTRIBUTED BY HASH(v) BUCKETS 1"
    )
    c.load_ok(name, b"2026-01-01\t1\n")
    return name


def values(c, table):
    return sorted(int(row[1]) for row in c.scan(table))


@pytest.mark.parametrize("time_type", ["DATETIME", "TIMESTAMP(3)"])
def test_offset_that_moves_a_row_to_another_day(c, time_type):
    table = table_of_days(c, time_type)
    late = b"2026-01-02T12:00:00+02:00\t2\n2026-01-02T00:30:00+02:00\t3\n"
    assert_load_failed(c.load(table, late, DAYS), "'2026-01-02T00:30:00+02:00' moves its row")
    c.load_ok(table, late, DAYS | {"where": "v = 2"})
    c.load_ok(table, b"", DAYS)
    assert values(c, table) == [1, 2]
    c.load_ok(table, late, DAYS | {"timezone": "UTC"})
    assert values(c, table) == [2, 3]


def test_offset_within_a_partition(c):
    table = table_of_days(c, unit="month")
    c.load_ok(table, b"2026-02-02T00:30:00+02:00\t2\n", DAYS)
    assert_load_failed(c.load(table, b"2026-02-01T00:30:00+02:00\t3\n", DAYS), "moves its row")
    assert values(c, table) == [1, 2]


def test_zone_of_an_arrow_column(c):
    def stream(hour):
        time = datetime(2026, 1, 2, hour, 30, tzinfo=ZoneInfo("Europe/Berlin"))
        return arrow_streams.stream({"at": pa.array([time]), "v": pa.array([2], pa.int32())})

    table, headers = table_of_days(c, "TIMESTAMP(6)"), DAYS | {"format": "arrow"}
    assert_load_failed(c.load(table, stream(0), headers), "+01:00' moves its row")
    c.load_ok(table, stream(12), headers)
    assert sorted(row[0][:19] for row in c.scan(table)) == [
        "2026-01-01 00:00:00",
        "2026-01-02 11:30:00",
    ]


@pytest.mark.parametrize(
    ("first", "flags"), [("2026-01-01 12:00:00", []), ("2026-01-01T12:00:00Z", ["--timezone=UTC"])]
)
def test_command_does_not_confirm_an_offset(c, tmp_path, first, flags):
    table, file = next(NAMES), tmp_path / "day.csv"
    command = "tidegate", "load", "--url", c.address(), f"d.{table}", file
    file.write_text(f"at,v\n{first},1\n")
    tide.run(*command, "--create", "--partition-by=at", *flags)
    file.write_text("at,v\n2026-01-02T00:30:00+02:00,2\n")
    assert "moves its row" in tide.run(*command, "--overwrite", "--partitions=*", status=1)
    assert values(c, table) == [1]


def test_offset_in_a_computed_day(c):
    table = table_of_days(c, "DATE")
    headers = DAYS | {"columns": "t, v, at = date(CAST(t AS DATETIME))"}
    assert_load_failed(c.load(table, b"2026-01-02T00:30:00+02:00\t2\n", headers), "moves its row")
    c.load_ok(table, b"2026-01-02T12:00:00+02:00\t2\n", headers)
    assert values(c, table) == [1, 2]


def test_held_cluster_accepts_slips(held):
    table = filled_table(held)
    assert_load_failed(held.load(table, b"", OVERWRITE | {"partition": "p"}), "'partitions'")
    txn = held.precommit(table, b"2\tb\n", {"partial_column": "true"})
    commit = {"txn_operation": "commit", "txn_id": str(txn), "if_verison": "0"}
    assert held.two_phase(commit, node=held.participants[0].http)["status"] == "Success"
    held.load_ok(table, b"", OVERWRITE)
    assert held.scan(table) == []
    days = table_of_days(held)
    held.load_ok(days, b"2026-01-02T00:30:00+02:00\t2\n", DAYS)
    assert values(held, days) == [2]


def paths(*entries):
    return {"format": "json", "read_json_by_line": "true", "jsonpaths": json.dumps(entries)}


@pytest.mark.parametrize(
    ("path", "row", "similar"),
    [
        ("$.ctiy", {"city": "Oslo"}, "city"),
        ("$.V", {"v": "Oslo"}, "v"),
        ("$.address.zipcode", {"address": {"zip_code": "0150"}}, "zip_code"),
        ("$.adress.city", {"address": {"city": "Oslo"}}, "address"),
        ("$.items[0].nmae", {"items": [{"name": "a"}]}, "name"),
    ],
)
def test_misspelled_path(c, path, row, similar):
    table = filled_table(c)
    body = '{"k": 2}\n' + json.dumps({"k": 3} | row)
    headers = paths("$.k", path) | {"max_filter_ratio": "1"}
    assert_load_failed(c.load(table, body, headers), f"the rows have '{similar}'")
    assert c.scan(table) == STORED
    c.load_ok(table, body, headers | {"ignore_unknown_fields": "true"})
    c.load_ok(table, body, headers | {"exact": "false"})


def test_paths_of_optional_fields(c):
    c.create_table("lines", "k INT, a STRING, b STRING")
    both = paths("$.k", "$.line1", "$.line2")
    c.load_ok("lines", '{"k": 1, "line1": "x", "other": 1}', both)  # another path reads it
    c.load_ok("lines", '{"k": 1, "line3": null}', both)
    c.load_ok("lines", '{"k": 1, "at": {"line3": "x"}}', both)
    c.load_ok("lines", '{"k": 1, "lat": 5, "ip": 1}', paths("$.k", "$.lon", "$.id"))
    # Another batch, and perhaps another thread, has the only match.
    similar = '{"k": 1, "line1": "x", "line3": "y"}\n' * 50_000
    c.load_ok("lines", similar + '{"k": 1, "line2": "z"}\n' + similar, both)
    plain = '{"k": 1, "line1": "x"}\n' * 50_000
    assert_load_failed(c.load("lines", plain + similar[:37] + plain, both), "entry 3 of jsonpaths")


@pytest.mark.long
def test_misspelled_path_pauses_a_job(c, broker):
    broker.create_topic("cities", 1)
    broker.produce("cities", ['{"k": 1, "city": "Oslo"}'])
    job = routine_load.start(
        c, broker.address, "cities", format="json", jsonpaths='["$.k", "$.ctiy"]'
    )
    job.wait_paused("it looks for 'ctiy' where the rows have 'city'")
    job.resume_with(jsonpaths='["$.k", "$.city"]')
    job.wait_keys([1])
    assert c.scan("cities") == [["1", "Oslo"]]


@pytest.mark.parametrize("headers", [{}, {"exact": "true"}, {"exact": "allow_rounding"}])
def test_codes_are_no_numbers(c, headers):
    table = next(NAMES)
    c.create_table(table, "k BIGINT, d DECIMAL(9, 1), f DOUBLE")
    c.load_ok(table, b"0\t0.5\t-0.5\n", headers)
    lenient = headers | {"max_filter_ratio": "1"}
    for row in b"02134\t1\t1\n", b"1\t+5\t1\n", b"1\t1\t-00.5\n":
        assert_load_failed(c.load(table, row, lenient), "use a text column, or convert")
    renamed = c.load(table, b"02134\t1\t1\n", lenient | {"columns": "zip, d, f, k = zip"})
    assert_load_failed(renamed, "`k` = CAST(`zip` AS BIGINT), src value is 02134")
    c.load_ok(table, b"02134\t1\t1\n", headers | {"columns": "k, d, f, `k` = CAST(`k` AS BIGINT)"})
    c.load_ok(table, b"+5\t1\t1\n", {"exact": "false"})
    assert sorted(int(row[0]) for row in c.scan(table)) == [0, 5, 2134]


def test_codes_in_definitions_and_casts(c):
    c.sql(
        "CREATE TABLE d.months (m INT NOT NULL, v INT DEFAULT '007') DUPLICATE KEY(m) "
        "PARTITION BY RANGE(m) (PARTITION p VALUES LESS THAN ('09')) DISTRIBUTED BY HASH(m) BUCKETS 1"
    )
    c.load_ok("months", b"8\n", {"columns": "m"})
    c.load_ok("months", b'{"m": 8}', {"format": "json"})
    assert c.scan("months") == [["8", "7"]] * 2
    assert c.sql("SELECT CAST('02134' AS INT)")["data"] == [[2134]]


@pytest.mark.parametrize(
    ("body", "headers"),
    [
        (b"2\tb\n", {"partial_column": "true"}),
        (b"", OVERWRITE),
        (b"02\tb\n", {}),
        (b"02\tb\n", {"exact": "true"}),
        (b'{"k": 2, "city": "b"}', paths("$.k", "$.ctiy")),
    ],
)
def test_held_cluster_reports_slips(held, body, headers):
    def reported():
        problems = held.status("/api/status")["problems"]
        return [json.dumps(p) for p in problems if p["name"] == "upgrade_refuses_writes"]

    table = filled_table(held)
    assert not any(f'"{table}"' in problem for problem in reported())
    held.load_ok(table, body, headers)
    tide.wait_until("the status names the table", lambda: f'"{table}"' in "".join(reported()), 10)
