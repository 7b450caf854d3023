# SPDX-License-Identifier: Apache-2.0
"""A scan of the Python package can be read many times. engines/test_recipes.py has DuckDB and Polars."""

import datetime

import pyarrow as pa
import pyarrow.dataset as ds
import pytest

import tide
import tidegate
from python_client import frame, keys, new_table


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1, tide.WAIT_VISIBLE) as c:
        c.sql("CREATE DATABASE d")
        yield c


@pytest.fixture
def client(c):
    with tidegate.connect(c.address()) as client:
        yield client


@pytest.fixture
def t(c, client):
    table = new_table(c)
    client.load(table, frame(1, 2))
    return table


def query(scan):
    """Reads the keys as a query engine does."""
    return sorted(pa.RecordBatchReader.from_stream(scan).read_all()["k"].to_pylist())


def refusal(scan):
    with pytest.raises(tidegate.RequestError) as raised:
        scan.to_reader().read_all()
    return str(raised.value)


def test_passes_keep_their_version(client, t):
    now = datetime.datetime.now(datetime.UTC)
    client.sql(f"CREATE SAVEPOINT kept ON {t}")
    scans = [client.scan(t, **bound) for bound in ({}, {"as_of": now}, {"savepoint": "kept"})]
    for statement in [
        f"INSERT INTO {t} (k) VALUES (3)",
        f"DROP SAVEPOINT kept ON {t}",
        f"ALTER TABLE {t} DROP COLUMN s",
        f"RESTORE TABLE {t} TO VERSION 2",
    ]:
        client.sql(statement)
        assert [query(scan) for scan in scans] == [[1, 2]] * 3, statement


def test_pass_never_reads_another_table(c, client, t):
    other, scan = new_table(c), client.scan(t)
    client.load(other, frame(7))
    assert query(scan) == [1, 2]
    client.sql(f"ALTER TABLE {t} REPLACE WITH TABLE {other[2:]}")
    assert "was replaced" in refusal(scan)
    client.sql(f"ALTER TABLE {t} RENAME {t[2:]}_renamed")
    with pytest.raises(Exception, match=t[2:]):
        query(scan)


def test_passes_over_a_precommit(client, t):
    with client.transaction("d") as txn:
        txn.load(t, frame(3))
        txn.precommit()
        scan, unread, by_label = txn.scan(t), txn.scan(t), client.scan(t, label=txn.label)
        assert query(scan) == query(scan) == query(by_label) == query(by_label) == [1, 2, 3]
        unread.close()
        client.load(t, frame(4))
        assert "the table has changed" in refusal(scan)
        assert query(unread) == query(unread) == [1, 2, 3, 4]
        txn.abort()
    with client.transaction("d", label=txn.label) as again:
        again.load(t, frame(5))
        again.precommit()
        assert str(txn.id) in refusal(by_label)


def test_rows_that_may_differ_are_read_once(c, client, t):
    for options, reason in [
        ({"limit": 2}, "limit may select other rows"),
        ({"where": "k < unix_timestamp( )"}, "the current time"),
        ({"where": "k < year(NOW())"}, "the current time"),
        ({"where": "k < year(current_date)"}, "the current time"),
    ]:
        scan = client.scan(t, **options)
        pa.RecordBatchReader.from_stream(scan).close()  # DuckDB asks for the schema in this way
        assert query(scan) == [1, 2]
        assert reason in refusal(scan)
    scan = client.scan(t, limit=1, order="key", where="s != 'now()'")
    assert query(scan) == query(scan) == [1]


def test_pass_shows_no_expired_row(client):
    """A read of a numbered version has the rows that had not expired when it was made."""
    client.sql(
        "CREATE TABLE d.ttl (k INT, t DATETIME(6)) DUPLICATE KEY(k) "
        "PROPERTIES ('row_ttl.column' = 't', 'row_ttl.seconds' = '1')"
    )
    client.sql("INSERT INTO d.ttl VALUES (1, now(6) - INTERVAL 0.7 SECOND), (2, '9000-01-01')")
    tide.wait_until("the row expires", lambda: len(client.read("d.ttl")) == 1)
    scan = client.scan("d.ttl")
    scan.close()
    assert query(scan) == [2]
    assert "row TTL" in refusal(scan)
    scan = client.scan("d.ttl", as_of=datetime.datetime.now(datetime.UTC))
    assert query(scan) == query(scan) == [2]


def test_scan_that_was_closed_unread(client, t):
    scan = client.scan(t)
    scan.close()
    client.load(t, frame(3))
    assert len(pa.table(scan)) == 2


def test_uses_of_a_reader(c, client, t, tmp_path):
    with pytest.raises(tidegate.RequestError, match="nosuch"):
        client.scan(t, columns=["nosuch"])
    with client.scan(t, order="key") as scan:
        assert scan.schema.metadata[b"tidegate.version"] == b"1"
        assert len(scan.read_next_batch()) + len(scan.read_all()) == 2
        with pytest.raises(StopIteration):
            scan.read_next_batch()
        assert scan.read_all() == pa.Table.from_batches(list(scan)) == pa.table(scan)
        assert scan.read_all() == frame(1, 2)
    ds.write_dataset(scan, tmp_path, format="feather")
    assert ds.dataset(tmp_path, format="feather").count_rows() == 2
    copy = new_table(c)
    for _ in range(2):
        client.load(copy, scan)
    assert keys(client, copy) == [1, 1, 2, 2]
