# SPDX-License-Identifier: Apache-2.0
"""Debezium's JSON, written by hand. tests/mirror/test_debezium.py runs the real one."""

import base64
import contextlib
import itertools
import json
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

import pyarrow as pa
import pytest

import kafka_mock
import tide
from routine_load import Job

PLACEHOLDER = "__debezium_unavailable_value"


@pytest.fixture(scope="module")
def c():
    with tide.Cluster() as cluster:
        cluster.sql("CREATE DATABASE d")
        yield cluster


@pytest.fixture(scope="module")
def held():
    """Below feature level 6, a load needs no source_key, and looks for rows that it would merge."""
    with tide.Cluster(1, 1, ["hold_feature_level=true"]) as shared:
        shared.sql("CREATE DATABASE d")
        yield shared


def lines(*documents):
    return "\n".join(json.dumps(document, separators=(",", ":")) for document in documents)


def b64(data):
    return base64.b64encode(data).decode()


@pytest.mark.lenient
def test_plain_json_stores_no_placeholder(c):
    c.create_table("plain", "k INT, s STRING, j JSON, a ARRAY<INT>, d DATE", "UNIQUE")
    good = {"k": 1, "s": PLACEHOLDER + "s", "d": "2024-06-01Z", "new": 1}
    bad = [{"s": PLACEHOLDER}, {"s": b64(PLACEHOLDER.encode())}, {"j": PLACEHOLDER}]
    bad.append({"a": list(PLACEHOLDER.encode())})
    body = lines(good, *(good | row for row in bad))
    response = c.load_ok("plain", body, {"format": "json", "max_filter_ratio": "1"})
    assert (response["NumberFilteredRows"], response["UnknownFieldNames"]) == (4, "new")
    assert c.read("plain") == [rf"1,{PLACEHOLDER}s,\N,\N,2024-06-01"]


@pytest.mark.lenient
def test_reports_cut_no_character(c):
    c.create_table("cut", "k INT, n INT")
    response = c.load_ok(
        "cut",
        lines({"k": 1, "n": "😀" * 20, "😀" * 20: 1}),
        {"format": "json", "report_conversions": "true"},
    )
    assert response["UnknownFieldNames"] == "😀" * 15
    assert response["Conversions"][0]["Example"] == "😀" * 9


@pytest.mark.parametrize("model", ["UNIQUE", "DUPLICATE"])
def test_plain_json_stores_no_unread_delete(c, model):
    def filtered(rows, **headers):
        headers |= {"format": "json", "max_filter_ratio": "1"}
        return c.load_ok(table, lines(*rows), headers)["NumberFilteredRows"]

    c.create_table(table := f"marks_{model}", "k INT, v STRING", model)
    rows = [{"k": 1, "__deleted": mark} for mark in ("false", "true")]
    assert filtered(rows) == filtered(rows, columns="k,__deleted") == 1
    assert filtered(rows, columns="k,__deleted", jsonpaths='["$.k","$.__deleted"]') == 1
    wrapped = [{"schema": {}, "payload": row} for row in rows]
    assert (
        filtered(wrapped, jsonpaths='["$.payload.k"]')
        == filtered(wrapped, json_root="$.payload")
        == 1
    )
    assert filtered(rows, columns="k,__deleted,v=__deleted") == 0
    if model == "UNIQUE":
        assert not filtered(
            rows, columns="k,__deleted", merge_type="MERGE", delete="__deleted='true'"
        )
        assert c.read(table) == []


ENVELOPE = {"envelope": "debezium", "max_filter_ratio": "1", "timezone": "+02:00"}
EVENTS = ENVELOPE | {"source_key": "k"}  # for a Stream Load
TEXT = {"type": "string"}
NAMES = (f"t{n}" for n in itertools.count())


def named(name, base="int64"):
    return {"type": base, "name": f"io.debezium.{name}"}


def decimal(scale):
    name = "org.apache.kafka.connect.data.Decimal"
    return {"type": "bytes", "name": name, "parameters": {"scale": str(scale)}}


def map_of(keys, values):
    return {"type": "map", "keys": keys, "values": values}


def struct_of(**fields):
    return {"type": "struct", "fields": [{"field": name, **s} for name, s in fields.items()]}


def event(op, after=None, before=None, v=TEXT):
    """`v` is the schema of that field, or None for an event without a schema."""
    payload = {"before": before, "after": after, "op": op}
    if v is None:
        return payload
    fields = [{"field": name, "type": "int32"} for name in "kn"] + [{"field": "v", **v}]
    images = [{"field": name, "type": "struct", "fields": fields} for name in ("before", "after")]
    return {"schema": {"type": "struct", "fields": images}, "payload": payload}


def create(c, column="STRING"):
    c.sql(f"CREATE TABLE d.{(table := next(NAMES))} (K INT PRIMARY KEY, v {column}, n INT)")
    return table


def rows_of(c, table):
    return c.sql(f"SELECT * FROM d.{table} ORDER BY k")["data"]


@pytest.mark.parametrize("together", [True, False])
def test_operations(c, together):
    events = [event("rc"[k % 2], {"k": k, "v": f"v{k}", "n": 0}) for k in range(4)] + [
        event("u", {"k": 0, "v": PLACEHOLDER, "n": 1}),
        event("u", {"k": 1, "v": None, "n": 2}, {"k": 1}),
        event("d", before={"k": 2, "v": PLACEHOLDER, "dropped": 0}),
        None,
        {"schema": None, "payload": None},
        event("u", {"k": 4, "v": "\\N", "n": 3}, {"k": 3}, v=None),
    ]
    table = create(c)
    for body in [lines(*events)] if together else map(lines, events):
        assert c.load_ok(table, body, EVENTS)["NumberChangedValues"] == 0
    assert rows_of(c, table) == [[0, "v0", 1], [1, None, 2], [4, "\\N", 3]]


def change(op, k, n=0):
    """An insert, a delete, or an update with a placeholder."""
    row = {"k": k, "n": n, "v": PLACEHOLDER if op == "u" else "v"}
    return event(op, row, row, v=None)


def test_placeholder_needs_a_row(c):
    table, expected = create(c), []
    histories = ["".join(ops) for n in (1, 2, 3) for ops in itertools.product("cud", repeat=n)]
    cases = list(enumerate(itertools.product(["", "c", "cd"], histories)))
    c.load_ok(table, lines(*(change(op, k) for k, (old, _) in cases for op in old)), EVENTS)
    accepted = []
    for k, (old, new) in cases:
        events = [change(op, k) for op in new]
        if new[-1] == "u" and not (old + new).rstrip("u").endswith("c"):
            tide.assert_load_failed(c.load(table, lines(*events), EVENTS), f"key ({k}); copy")
            new = ""
        else:
            accepted += events
        if (old + new).endswith(("c", "u")):
            expected.append([k, "v", 0])
    c.load_ok(table, lines(*accepted), EVENTS)
    assert rows_of(c, table) == expected


@pytest.mark.parametrize(
    "history, merges",
    [(h, True) for h in ("ra1 rb1", "ca1 cb1", "ca0 cb0", "ra1 cb2", "da1 ca2 ub3 cc4")]
    + [(h, False) for h in ("ra1 rb2", "ra0 ra0", "ca1 ub2 ca1 ub2", "cb3 ca1", "rb2 ca1")]
    + [
        (h, False)
        for h in ("ca1 rb2", "ua1 ub1", "ca0 da0 cb0 ca0 da0 cb0", "ca1 da2 cb3", "cb1 ca1 da1 cb1")
    ],
)
def test_table_with_fewer_key_columns_than_its_source(held, history, merges):
    """An event is written as its operation, its value and its position."""
    c = held
    for name in "lsn", "pos", "ts_ms":
        table = create(c)
        events = [
            event(op, {"k": 7, "v": v}, {"k": 7}, None) | {"source": {name: int(at) or None}}
            for op, v, at in history.split()
        ]
        body = lines(events[0], change("c", 8), *events[1:])
        if merges:
            tide.assert_load_failed(c.load(table, body, ENVELOPE), "rows with the table's key (7)")
            assert rows_of(c, table) == []
        c.load_ok(table, body, ENVELOPE | ({"source_key": "k"} if merges else {}))
        assert rows_of(c, table)[0][1] == history[-2]


def test_order_of_events_across_log_files(held):
    c = held

    def at(op, v, ts_ms, file, pos):
        source = {"ts_ms": ts_ms, "file": f"binlog.{file:06}", "pos": pos}
        return event(op, {"k": 7, "v": v}, {"k": 7}, None) | {"source": source}

    c.load_ok(create(c), lines(*[at("c", "a", 1, 1, 900), at("u", "b", 1, 2, 4)] * 2), ENVELOPE)
    for second in at("c", "b", 1, 2, 4), at("c", "b", 2, 1, 4):
        response = c.load(create(c), lines(at("c", "a", 1, 1, 900), second), ENVELOPE)
        tide.assert_load_failed(response, "two different rows")


def begin(c, label=None):
    headers = {"txn_operation": "begin", "label": label or uuid.uuid4().hex}
    return tide.request(c.address(), "PUT", "/api/d/_stream_load_2pc", b"", headers).json()[
        "txn_id"
    ]


def test_source_key_is_compared(c):
    c.sql("CREATE TABLE d.stated (k INT, n INT, v STRING, PRIMARY KEY (k, n))")
    body = lines(change("c", 1))
    tide.assert_load_failed(c.load("stated", body, ENVELOPE), "in the header source_key")
    for key in "k", "k,k", "k,v", "k,n,v":
        response = c.load("stated", body, EVENTS | {"source_key": key})
        tide.assert_load_failed(response, "is not the table's key")
    c.load_ok("stated", body, EVENTS | {"source_key": "N,k"})


@pytest.mark.parametrize(
    "other",
    [
        "DELETE FROM d.%s WHERE k = 1",
        "DELETE FROM d.%s WHERE n = 0",
        "TRUNCATE TABLE d.%s",
        "INSERT OVERWRITE TABLE d.%s VALUES (2, 'v', 0)",
        "RESTORE TABLE d.%s TO VERSION 1",
        None,
    ],
)
def test_row_is_deleted_after_the_lookup(c, other):
    def load():
        txn = begin(c)
        headers = EVENTS | {"two_phase_commit": "true", "txn_id": txn}
        return c.load_ok(table, lines(change("u", 1), change("d", 3)), headers)["TxnId"]

    table = create(c)
    for k in 2, 1:
        c.load_ok(table, lines(change("c", k)), EVENTS)
    txn = load()
    c.sql(f"UPDATE d.{table} SET v = 'no conflict'")
    c.commit(txn)
    txn = load()
    c.sql(other % table) if other else c.load_ok(table, lines(change("d", 1)), EVENTS)
    assert "may have deleted" in c.end_txn(txn, "commit")["msg"]
    assert 1 not in [row[0] for row in rows_of(c, table)]


@pytest.mark.parametrize("first, second", ["du", "ud"])
@pytest.mark.parametrize("is_explicit", [False, True])
def test_conflict_fails_the_second_precommit(c, first, second, is_explicit):
    c.load_ok(table := create(c), lines(change("c", 1)), EVENTS)
    headers = EVENTS | {"two_phase_commit": "true"}
    txn = c.load_ok(table, lines(change(first, 1, 5)), headers)["TxnId"]
    body, error = lines(change(second, 1, 6)), f"--db d --txn {txn})"
    if is_explicit:
        other = begin(c)
        c.load_ok(table, body, headers | {"txn_id": other})
        assert error in c.end_txn(other, "precommit")["msg"]
    else:
        tide.assert_load_failed(c.load(table, body, headers), error)
    if second == "d":
        tide.assert_load_failed(c.load(table, body, EVENTS), error)
    c.commit(txn)
    assert rows_of(c, table) == ([[1, "v", 5]] if first == "u" else [])


def create_partitioned(c):
    """Key 1 is in partition p, and key 7 in q."""
    table = next(NAMES)
    c.sql(f"""CREATE TABLE d.{table} (k INT, v STRING, n INT) UNIQUE KEY (k) PARTITION BY RANGE (k)
        (PARTITION p VALUES LESS THAN ("5"), PARTITION q VALUES LESS THAN ("9"))
        DISTRIBUTED BY HASH (k) BUCKETS 1 PROPERTIES ("enable_unique_key_merge_on_write" = "true")""")
    c.load_ok(table, lines(change("c", 1), change("c", 7)), EVENTS)
    return table


def test_statements_conflict_only_in_their_partition(c):
    table = create_partitioned(c)
    headers = EVENTS | {"two_phase_commit": "true"}
    txns = [c.load_ok(table, lines(change("u", k, 5)), headers)["TxnId"] for k in (1, 7)]
    c.sql(f"TRUNCATE TABLE d.{table} PARTITION (q)")
    assert "may have deleted" in c.end_txn(txns[1], "commit")["msg"]
    c.end_txn(txns[1], "abort")
    c.sql(f"ALTER TABLE d.{table} DROP PARTITION q")
    c.sql(f"RECOVER PARTITION q FROM d.{table}")
    c.load_ok(table, "1\tnew\t0")
    c.commit(txns[0])
    assert rows_of(c, table) == [[1, "new", 5]]


def test_delete_in_another_tablet_fails_only_a_precommit(c):
    table, txns = create_partitioned(c), [begin(c), begin(c)]
    for txn in txns:
        headers = EVENTS | {"two_phase_commit": "true", "txn_id": txn}
        c.load_ok(table, lines(change("u", 1, 5)), headers)
    c.sql(f"DELETE FROM d.{table} WHERE k = 7")
    assert "may have deleted" in c.end_txn(txns[0], "precommit")["msg"]
    c.commit(txns[1])
    assert rows_of(c, table) == [[1, "v", 5]]


def test_leased_delete_conflicts_with_a_precommit(cluster):
    def uses_lease():
        before = node.metric("tidegate_loads_leased_total")
        c.load_ok(table, "1\tv\t0")
        return node.metric("tidegate_loads_leased_total") > before

    c = cluster(1, 1, participant=["load_lease_rate=1"])
    node = c.participants[0]
    c.sql("CREATE DATABASE d")
    c.load_ok(table := create(c), "1\tv\t0")
    headers = EVENTS | {"two_phase_commit": "true"}
    txn = c.load_ok(table, lines(change("u", 1, 5)), headers)["TxnId"]
    for two_phase in "false", "true":
        tide.wait_until("a load uses a lease", uses_lease)
        response = c.load(table, "1\tv\t0", {"merge_type": "DELETE", "two_phase_commit": two_phase})
        tide.assert_load_failed(response, f"--db d --txn {txn})")
    c.commit(txn)
    assert rows_of(c, table) == [[1, "v", 5]]


def test_row_is_deleted_in_the_same_transaction(c):
    c.load_ok(table := create(c), lines(change("c", 1)), EVENTS)
    txn = begin(c)
    for op in "du":
        c.load_ok(table, lines(change(op, 1)), EVENTS | {"txn_id": txn, "two_phase_commit": "true"})
    assert "another load of the transaction" in c.end_txn(txn, "commit")["msg"]


def test_lookup_needs_select_priv(c):
    def load(op, k):
        path, auth = f"/api/d/{table}/_stream_load", "Basic " + b64(b"loader:secret")
        return tide.request(
            c.participants[0].http, "PUT", path, lines(change(op, k)), EVENTS, auth=auth
        ).json()

    c.sql("CREATE USER loader IDENTIFIED BY 'secret'")
    c.sql(f"GRANT LOAD_PRIV ON d.{(table := create(c))} TO loader")
    tide.wait_until("it may insert", lambda: load("c", 1).get("Status") == "Success")
    for k in 1, 2:
        tide.assert_load_failed(load("u", k), "SELECT")
    c.sql(f"GRANT SELECT_PRIV ON d.{table} TO loader")
    tide.wait_until("it may update", lambda: load("u", 1)["Status"] == "Success")


def test_placeholders_in_many_tablets_of_other_nodes(cluster):
    c = cluster(1, 2)
    c.sql("CREATE DATABASE d")
    c.sql(
        "CREATE TABLE d.t (k VARCHAR(9) NOT NULL, n INT NOT NULL, v STRING) UNIQUE KEY (k, n) "
        "AUTO PARTITION BY LIST (n) () DISTRIBUTED BY HASH (k) BUCKETS 3 "
        "PROPERTIES ('enable_unique_key_merge_on_write' = 'true', 'replication_num' = '1')"
    )
    headers = ENVELOPE | {"source_key": "k,n"}
    keys = [(f"k-{k}", k % 2) for k in range(9000)]
    c.load_ok("t", lines(*(change("c", *key) for key in keys)), headers)
    for step in 1, 997:
        updates = [change("u", *key) for key in keys[::step]]
        c.load_ok("t", lines(*updates), headers)
        for key in ("a", 0), ("k-500", 1), ("z", 1), ("k-1", 2):
            body = lines(*updates, change("u", *key), change("u", "b"))
            tide.assert_load_failed(c.load("t", body, headers), f"key ({key[0]}, ...)")
    assert c.sql("SELECT count(*), count(v) FROM d.t")["data"] == [[9000, 9000]]


@pytest.mark.long
def test_placeholder_waits_for_a_committed_row(cluster):
    """The row is not visible while another table of its transaction lacks a replica."""
    c = cluster(1, 3)
    c.sql("CREATE DATABASE d")
    table = create(c)
    c.create_table("single", "k INT", buckets=3, replicas=1)
    txn = begin(c, "both")
    join = {"txn_id": txn, "two_phase_commit": "true"}
    c.load_ok(table, lines(change("c", 1)), EVENTS | join)
    c.load_ok("single", lines(*range(99)), join | {"overwrite": "true"})
    c.participants[2].kill()
    with ThreadPoolExecutor() as pool:
        pool.submit(c.commit, txn)
        c.wait_load_state("both", "COMMITTED")
        body, headers = lines(change("u", 1, 1)), EVENTS | {"label": "u"}
        update = pool.submit(c.load, table, body, headers, node=c.participants[0].http)
        assert c.wait_load_state("u", "PREPARE", "ABORTED") == "PREPARE"
        c.participants[2].start()
        assert update.result()["Status"] != "Fail"
    tide.wait_until("it is visible", lambda: rows_of(c, table) == [[1, "v", 1]])


@pytest.mark.long
def test_job_pauses_at_a_placeholder_without_a_row(c, runs_kafka_client):
    with contextlib.closing(kafka_mock.Broker()) as broker:
        broker.create_topic(table := create(c))
        events = [change("c", 1), change("u", 1, 1), change("u", 2, 2), change("u", 1, 3)]
        broker.produce(table, map(lines, events), key='{"k":0}')
        began = time.monotonic()
        job = Job(c, broker.address, table, **ENVELOPE)
        assert job.wait_paused("partition 0, offset 2: the field `v`")["Progress"] == {"0": "1"}
        assert time.monotonic() - began >= 10, "it did not wait for a delete"
        c.sql(f"INSERT INTO d.{table} VALUES (2, 'copied', 0)")
        job.control("RESUME")
        expected = [[1, "v", 3], [2, "copied", 2]]
        job.wait("the rows are visible", lambda _: rows_of(c, table) == expected)
        job.control("STOP")


@pytest.mark.long
def test_job_reads_on_to_the_delete_of_a_repeated_update(c, runs_kafka_client):
    """Counts end both batches: the first has read a backlog, and the second is full."""
    with contextlib.closing(kafka_mock.Broker()) as broker:
        broker.create_topic(table := create(c))
        broker.produce(table, [lines(change("u", 1))] + [None] * 99_999)
        job = Job(
            c, broker.address, table, max_batch_rows=100_002, max_batch_interval=3600, **ENVELOPE
        )
        timeline = f"/api/d/{table}/_timeline"
        job.wait("a batch fails", lambda _: "placeholder" in c.leader().get(timeline).text())
        broker.produce(table, [lines(change("d", 1)), lines(change("c", 2))])
        job.wait_keys([2])
        job.control("STOP")


@pytest.mark.lenient
def test_logical_types(c):
    cases = [
        (decimal(2), "1234", "-26588.24"),
        (decimal(0), b64(b"\xff\0\0"), "-65536"),
        (decimal(3), "AA==", "0.000"),
        (decimal(-2), "AA==", "0"),
        (decimal(-2), "BQ==", "500"),
        (decimal(2), 1.25, "1.25"),
        (decimal(60), b64((10**50 + 1).to_bytes(22, "big")), f"0.{10**50 + 1:060}"),
        (named("data.VariableScaleDecimal", "struct"), {"scale": 1, "value": "Dw=="}, "1.5"),
        (named("time.Date"), -1, "1969-12-31"),
        (named("time.Timestamp"), -1, "1969-12-31 23:59:59.999"),
        (named("time.MicroTimestamp"), 10**15, "2001-09-09 01:46:40"),
        (named("time.NanoTimestamp"), 10, "1970-01-01 00:00:00.00000001"),
        (named("time.MicroTime"), -360_000_500_000, "-100:00:00.5"),
        (named("time.IsoTimestamp", "string"), "2024-06-01T10:00:00Z", "2024-06-01T10:00:00"),
        (named("time.Year", "int32"), 1900, "0"),
        (named("time.Year", "int32"), 1901, "1901"),
        ({"type": "bytes"}, "AAE=", "0x0001"),
        ({"type": "array", "items": decimal(1)}, ["Dw==", None], "[1.5,null]"),
    ]
    events = [event("c", {"k": k, "v": case[1]}, v=case[0]) for k, case in enumerate(cases)]
    c.load_ok(table := create(c), lines(*events), EVENTS)
    assert [row[1] for row in rows_of(c, table)] == [case[2] for case in cases]


@pytest.mark.parametrize(
    "column, nest_schema, nest_value",
    [
        ("STRING", lambda s: s, lambda v: v),
        ("JSON", lambda s: map_of(TEXT, s), lambda v: {"a": v}),
        ("ARRAY<STRING>", lambda s: {"type": "array", "items": s}, lambda v: [v, v]),
        ("STRUCT<x:STRING>", lambda s: struct_of(x=s), lambda v: {"x": v}),
    ],
)
@pytest.mark.lenient
def test_bytes_as_text_are_a_change(c, column, nest_schema, nest_value):
    """The field is a string, then bytes, and then a string again."""
    values = [(TEXT, "0x41"), ({"type": "bytes"}, b64(b"A")), (TEXT, "0x41")]
    events = [
        event("c", {"k": k, "v": nest_value(value), "n": 0}, v=nest_schema(schema))
        for k, (schema, value) in enumerate(values)
    ]
    headers = EVENTS | {"report_conversions": "true"}
    response = c.load_ok(table := create(c, column), lines(*events), headers)
    assert response["NumberChangedValues"] == 1
    assert [(entry["Column"], entry["Change"]) for entry in response["Conversions"]] == [
        ("v", "stored with bytes as hexadecimal text")
    ]
    c.sql(f"ALTER TABLE d.{table} SET ('exact' = 'true')")
    assert "bytes as hexadecimal text" in c.load(table, lines(*events), EVENTS)["Message"]


def test_bytes_in_a_blob_are_no_change(c):
    body = lines(event("c", {"k": 1, "v": b64(b"A")}, v={"type": "bytes"}))
    assert c.load_ok(create(c, "BLOB"), body, EVENTS)["NumberChangedValues"] == 0


@pytest.mark.lenient
def test_bytes_as_the_text_key_of_a_delete_are_a_change(c):
    """If the key was a string when its row was written, the delete misses that row."""
    c.sql("CREATE TABLE d.text_keys (v VARCHAR(9) PRIMARY KEY, n INT)")
    body = lines(event("d", before={"v": b64(b"A")}, v={"type": "bytes"}))
    assert c.load_ok("text_keys", body, EVENTS | {"source_key": "v"})["NumberChangedValues"] == 1


def test_timestamptz_keeps_its_instant(c):
    """The first two are the same local time in the load's zone."""
    c.sql(
        "CREATE TABLE d.instants (k INT PRIMARY KEY, v TIMESTAMP(6), n INT) "
        "PROPERTIES ('enable_unique_key_merge_on_write' = 'true', "
        "'row_ttl.seconds' = '0', 'row_ttl.time_zone' = 'UTC')"
    )
    texts = "2024-10-27T00:30:00Z", "2024-10-27T01:30:00Z", "2024-06-01T10:00:00.000001+02:00"
    zoned = named("time.ZonedTimestamp", "string")
    events = [event("c", {"k": k, "v": text}, v=zoned) for k, text in enumerate(texts)]
    c.load_ok("instants", lines(*events), EVENTS | {"timezone": "Europe/Berlin"})
    c.wait_published()
    body = tide.request(c.address(), "GET", "/api/d/instants/_scan?order=key&format=arrow").body
    stored = pa.ipc.open_stream(body).read_all()["v"].to_pylist()
    assert stored == list(map(datetime.fromisoformat, texts))


DAY = named("time.Date")


@pytest.mark.parametrize(
    "column, schema, value, stored",
    [
        ("JSON", map_of(TEXT, decimal(2)), {"a": "1234", "b": None}, {"a": -26588.24, "b": None}),
        ("MAP<STRING,DECIMAL(9,2)>", map_of(TEXT, decimal(2)), {"a": "1234"}, {"a": -26588.24}),
        ("JSON", map_of(DAY, decimal(1)), [[1, "Dw=="]] * 2, [["1970-01-02", 1.5]] * 2),
        ("MAP<DATE,INT>", map_of(DAY, DAY), [[0, 1], [1, 2]], {"1970-01-01": 1, "1970-01-02": 2}),
        ("MAP<DECIMAL(2,1),DATE>", map_of(decimal(1), DAY), [["Dw==", 0]], {"1.5": "1970-01-01"}),
        ("MAP<INT,INT>", map_of(DAY, DAY), [], {}),
        (
            "ARRAY<STRUCT<m:MAP<STRING,ARRAY<DATE>>,b:INT>>",
            {"items": struct_of(B=named("data.Bits"), m=map_of(TEXT, {"items": DAY}))},
            [{"B": "AAE=", "m": {"a": [0]}}],
            [{"m": {"a": ["1970-01-01"]}, "b": 256}],
        ),
    ],
)
def test_logical_types_within_nested_values(c, column, schema, value, stored):
    body = lines(event("c", {"k": 1, "v": value}, v=schema))
    c.load_ok(table := create(c, column), body, EVENTS)
    assert json.loads(c.sql(f"SELECT CAST(v AS STRING) FROM d.{table}")["data"][0][0]) == stored


@pytest.mark.parametrize(
    "column, schema, value, error",
    [
        ("MAP<STRING,INT>", None, {"a": "1234"}, "schemas.enable"),
        ("MAP<STRING,INT>", map_of(TEXT, decimal(1)), {"a": "Dw=="}, "cannot hold the value"),
        ("MAP<STRING,INT>", map_of(DAY, DAY), [[None, 1]], "a MAP cannot hold"),
        ("ARRAY<INT>", map_of(TEXT, DAY), {"a": 1}, "nested differently"),
        ("STRUCT<a:FLOAT>", struct_of(a={"type": "double"}), {"a": 0.123456789}, "more digits"),
        ("STRUCT<a:INT>", struct_of(a=DAY, b=DAY), {"a": 1, "b": 1}, "its STRUCT lacks"),
        ("JSON", map_of(DAY, decimal(1000)), [[0, "AA=="]] * 3000, "too long for any column"),
        ("DECIMAL(9,1)", decimal(2), "BNI=", "cannot hold the value exactly"),
        ("ARRAY<INT>", {"items": decimal(2)}, ["BNI="], "cannot hold the value exactly"),
        ("DATETIME(3)", named("time.MicroTimestamp"), 1, "cannot hold the value exactly"),
        ("TIME", named("time.MicroTime"), 1, "cannot hold the value exactly"),
        ("VARCHAR(1)", TEXT, "abcde", "cannot hold the value exactly"),
        ("BLOB", TEXT, "0x41", "is not binary"),
        ("JSON", {"items": decimal(1000)}, ["AA=="] * 3000, "too long for any column"),
        ("JSON", {"items": decimal("0" * 100)}, ["AA=="], "does not match"),
        ("FLOAT", {"type": "double"}, 0.123456789, "more digits"),
        ("DOUBLE", {"type": "int64"}, 2**53 + 1, "more digits"),
        ("DATE", named("time.Date"), 2**31 - 1, "outside the years"),
        ("DATE", {"type": "int32"}, 20240601, "not a time"),
        ("DATE", None, 20240601, "schemas.enable"),
        ("DECIMAL(9,2)", None, "1234", "schemas.enable"),
        ("STRING NOT NULL", TEXT, PLACEHOLDER, "allow NULL"),
        ("STRING NOT NULL", TEXT, None, "not nullable"),
    ],
)
def test_inexact_value_fails_the_load(c, column, schema, value, error):
    body = lines(event("u", {"k": 1, "v": value}, v=schema))
    tide.assert_load_failed(c.load(create(c, column), body, EVENTS), error)


def test_inexact_event_fails_the_load(c):
    table, good = create(c), event("c", {"k": 1})
    for bad, error in [
        (event("t"), "TRUNCATE TABLE"),
        (event("x"), "`x` is unknown"),
        (event("d"), "no row in `before`"),
        (event("c", {"k": 1, "extra": None}), "`extra` is not a column"),
        (event("c", {"k": 1, "__DORIS_DELETE_SIGN__": 1}, v=None), "is not a column"),
        (event("c", {"v": "a"}), "lacks a key column"),
        (event("c", {"k": 1, "v": PLACEHOLDER}), "REPLICA IDENTITY FULL"),
        (event("u", {"k": 2, "v": PLACEHOLDER}, {"k": 1}), "REPLICA IDENTITY FULL"),
        ({"k": 1}, "no change event"),
    ]:
        tide.assert_load_failed(c.load(table, lines(good, bad), EVENTS), error)
    tide.assert_load_failed(c.load(table, lines(good) + "\n{", EVENTS), "Parse json")
    tide.assert_load_failed(c.load(table, lines(good), EVENTS | {"where": "k > 1"}), "remove")
    assert rows_of(c, table) == []
    c.create_table("appended", "k INT")
    tide.assert_load_failed(c.load("appended", lines(good), EVENTS), "PRIMARY KEY")


@pytest.mark.long
def test_job_pauses_exactly_at_the_event(c, runs_kafka_client):
    with contextlib.closing(kafka_mock.Broker()) as broker:
        broker.create_topic(table := create(c, "TINYINT"))
        rows = [{"k": 0}, {"k": 1}, {"k": 2, "v": 300}, {"k": 3, "w": 3}]
        broker.produce(table, [lines(event("c", row, v=None)) for row in rows])
        broker.produce(table, [None], key='{"k":0}')
        job = Job(c, broker.address, table, **ENVELOPE)
        assert job.wait_paused("partition 0, offset 2: column(v)")["Progress"] == {"0": "1"}
        c.sql(f"ALTER TABLE d.{table} MODIFY COLUMN v INT")
        job.control("RESUME")
        job.wait_paused("partition 0, offset 3: the field `w`")
        c.sql(f"ALTER TABLE d.{table} RENAME COLUMN v w")
        job.control("RESUME")
        assert job.wait_loaded(5)["Statistic"]["totalRows"] == 5
        expected = [[1, None, None], [2, 300, None], [3, 3, None]]
        tide.wait_until("the rows are visible", lambda: rows_of(c, table) == expected)
        job.control("STOP")


@pytest.mark.long
def test_job_compares_the_keys_of_message_and_table(c, runs_kafka_client):
    insert = lines({"op": "c", "after": {"k": 1, "n": 2, "v": 3}, "source": {"connector": "mysql"}})
    cases = [
        ('{"schema":{},"payload":{"k":1,"n":2,"v":3}}', "the field `v` is in the message's key"),
        ('{"k":1,"v":3}', "the field `v` is in the message's key"),
        ('{"n":2}', "the table's key has more columns"),
        ("Struct{k=1,n=2}", "the message has no JSON key"),
        (None, "the message has no JSON key"),
    ]
    with contextlib.closing(kafka_mock.Broker()) as broker:
        jobs = []
        for key, _ in cases:
            broker.create_topic(table := next(NAMES))
            c.sql(f"CREATE TABLE d.{table} (k INT, n INT, v INT, PRIMARY KEY (k, n))")
            broker.produce(table, [insert], key='{"N":2,"k":1}')
            broker.produce(table, [insert], key=key)
            jobs.append(Job(c, broker.address, table, **ENVELOPE))
        for job, (_, reason) in zip(jobs, cases):
            assert job.wait_paused(f"offset 1: {reason}")["Statistic"]["loadedRows"] == 1
            job.control("STOP")


@pytest.mark.long
def test_large_key_of_a_message_with_many_documents(c, runs_kafka_client):
    """Parsing the key for each document would take many minutes."""
    with contextlib.closing(kafka_mock.Broker()) as broker:
        broker.create_topic(table := create(c))
        values = ['{"payload":null}' * 30_000 + lines(change("c", k)) for k in range(4)]
        broker.produce(table, values, key='{"k":[' + "0," * 240_000 + "0]}")
        job = Job(c, broker.address, table, **ENVELOPE)
        job.wait_keys(range(4))
        job.control("STOP")


def test_sequence_column_discards_no_event(c):
    c.sql(
        "CREATE TABLE d.ordered (k INT, n INT) UNIQUE KEY (k) PROPERTIES "
        "('enable_unique_key_merge_on_write' = 'true', 'function_column.sequence_col' = 'n')"
    )
    body = lines(event("c", {"k": 1, "n": 5}), event("u", {"k": 1, "n": 1}))
    tide.assert_load_failed(c.load("ordered", body, EVENTS), "sequence column")
