# SPDX-License-Identifier: Apache-2.0
"""Row TTL (docs/guide/retention.md#row-ttl)."""

from datetime import datetime, timedelta
from urllib.parse import quote

import pymysql
import pytest

import tide
from test_feed import fetch
from test_key_models import Table


def test_delete_reaches_expired_rows(cluster):
    c = cluster(1, 1)
    ttl = {"row_ttl.column": "seen", "row_ttl.seconds": 60, "function_column.sequence_col": "s"}
    t = Table(c, "t", "seen DATE, s INT", "UNIQUE", ttl)
    old = "2001-01-01"
    deleted = c.load_ok("t", f"9\t{old}\t5\n".encode(), {"merge_type": "DELETE"})
    assert "NumberExpiredRows" not in deleted
    response = c.load_ok("t", f"1\t\\N\t5\n2\t{old}\t5\n4\t9999-01-01\t6\n".encode())
    assert response["NumberExpiredRows"] == 1
    t.load("", [(1, None, 5), (2, old, 5), (3, old, 6), (4, "9999-01-01", 6), (5, old, 7)])
    c.sql("CREATE USER u IDENTIFIED BY 'p'")
    c.sql("GRANT SELECT_PRIV, LOAD_PRIV ON d.t TO u")
    host, port = tide.split_address(c.coordinators[0].mysql)
    with pymysql.connect(
        host=host, port=port, user="u", password="p", autocommit=True
    ) as connection:
        connection.query(f"INSERT INTO d.t VALUES (2, '{old}', 5)")
        assert "row TTL" in connection.show_warnings()[0][2]
        # The count does not tell which expired rows there were.
        assert connection.query("DELETE FROM d.t WHERE k = 2") == 0
        assert connection.query("DELETE FROM d.t WHERE s = 6") == 1
    c.sql("ALTER TABLE d.t SET ('row_ttl.seconds' = '0')")
    assert [row[0] for row in t.rows()] == [1, 5]


@pytest.mark.parametrize("model", ["DUPLICATE", "UNIQUE", "AGGREGATE"])
def test_rows_expire_at_the_time_of_the_read(cluster, model):
    c = cluster(1, 1)
    ttl = {"row_ttl.column": "seen", "row_ttl.seconds": 60, "row_ttl.time_zone": "-03:30"}
    t = Table(c, "t", "seen DATETIME(6)" + " MAX" * (model == "AGGREGATE"), model, ttl)

    def keys(route):
        return sorted(row[0] for row in t.rows(route))

    def completed():
        return int(fetch(c, "t/_scan")[1]["x-tidegate-as-of"])

    def expiring(us):
        return datetime(1970, 1, 1) + timedelta(hours=-3.5, seconds=-60, microseconds=us)

    # Row k expires k steps after the table was created; one of them does so just after the load.
    created, step = completed(), 10000
    ends = {k: created + k * step for k in range(6000)}
    t.load("", [(-1, None), *((k, expiring(end)) for k, end in ends.items())])
    k = (completed() - created) // step + 1
    alive = [-1, *range(k, len(ends))]
    assert keys(f"_get?key={k}&as_of={ends[k]}") == []
    assert keys(f"_get?key={k}") == []
    assert keys(f"_scan?columns=k&as_of={ends[k] - 1}") == alive
    assert keys("_range?version=1&where=k%3D0+or+k%3E0&limit=1") == [k]
    assert c.sql(f"SELECT k FROM t WHERE k = {k}", "d")["data"] == []
    assert keys(f"_get?key={k}&where=false+OR+true") == []
    escape = "/api/d/t/_scan?where=" + quote("`true) OR (abs`(1)")
    refused = tide.request(c.address(), "GET", escape)
    assert refused.status == 400 and "unknown function 'true) OR (abs'" in refused.text()
    assert len(t.changes("0&mode=net")) == len(ends) + 1

    c.sql("ALTER TABLE t DROP COLUMN seen", "d", fails=True)
    for bad in (
        "column'='k",
        "seconds'='-1",
        "seconds'='9999999999",
        "seconds'='1','retention_versions'='2",
    ):
        c.sql(f"ALTER TABLE t SET ('row_ttl.{bad}')", "d", fails=True)
    c.sql("ALTER TABLE t RENAME COLUMN seen `last seen`", "d")
    assert keys("_get?key=0") == []
    for seconds in (2**32 - 1, 0):  # the first reaches back before 1970
        c.sql(f"ALTER TABLE t SET ('row_ttl.seconds' = '{seconds}')", "d")
        assert keys("_scan") == [-1, *ends]
    assert keys("_scan?version=1") == alive
    t.call("_restore?version=1", method="POST")
    assert keys("_get?key=0") == []
