# SPDX-License-Identifier: Apache-2.0
"""The console's files and the routes that it reads. tests/browser tests the pages."""

import tide


def test_files(cluster):
    address = cluster().address()
    assert tide.request(address, "GET", "/ui", auth=None).status == 401
    assert tide.request(address, "GET", "/ui/..%2Fconsole.c").status == 404
    response = tide.request(address, "GET", "/ui/main.js")
    assert response.text() == (tide.SOURCE / "coordinator/serve/console/web/main.js").read_text()
    assert "default-src 'none'" in response.headers["content-security-policy"]
    cached = {"If-None-Match": response.headers["etag"]}
    assert tide.request(address, "GET", "/ui/main.js", headers=cached).status == 304
    assert tide.request(address, "GET", "/ui/api.js", headers=cached).status == 200


def test_loads_of_all_participants(cluster):
    c = cluster(participants=2)
    first, second = (node.http for node in c.participants)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT NOT NULL", buckets=8)
    c.load_ok("t", "1\n2\n", {"label": "good"}, node=first)
    c.load("t", "1\n2\n", {"label": "good"}, node=first)
    c.load_ok("t", "3\nx\n", {"label": "partly", "max_filter_ratio": "1"}, node=second)
    txn = c.load("t", "wrong\n", {"label": "rows"}, node=first)["TxnId"]
    c.load("t", "4\n", {"label": "header", "format": "xml"}, node=second)
    tide.request(first, "PUT", "/api/d/t/_stream_load", "5\n", auth=None)

    intervals = c.status("/api/_load_stats")["intervals"]
    totals = [sum(i[name] for i in intervals) for name in ("succeeded", "failed", "rows", "bytes")]
    assert totals == [2, 2, 3, 8]

    def reads(query=""):
        intervals = c.status(f"/api/_load_stats{query}")["intervals"]
        assert all((i["reads_succeeded"] > 0) == bool(i["read_p99_us"]) for i in intervals)
        return [sum(i[name] for i in intervals) for name in ("reads_succeeded", "reads_failed")]

    for route in "_scan", "_scan?version=99", "_changes?after=0":
        tide.request(first, "GET", f"/api/d/t/{route}")
    assert [reads("?participant=1"), reads("?participant=2")] == [[1, 1], [0, 0]]
    c.sql("INSERT INTO d.t VALUES (6)")
    c.sql("SELECT * FROM d.t")
    tide.wait_until("only the SELECT is counted", lambda: reads() == [2, 1])

    loads = c.status("/api/_load_errors")["loads"]
    assert [load["label"] for load in loads] == ["header", "rows", "partly"]
    (load,) = c.status(f"/api/_load_errors?txn={txn}")["loads"]
    path = f"/api/nodes/{load['participant']}/_load_error_log?file={load['error_file']}"
    assert "[wrong]" in c.coordinators[0].get(path).text()

    def has_size():
        (table,) = c.status("/api/_tables")["tables"]
        return (
            table["stored_bytes"] > table["largest_tablet_bytes"] > 0
            and table["unreported_replicas"] == 0
        )

    tide.wait_until("all replicas have reported", has_size)
    c.participants[1].kill()
    assert c.status("/api/_load_errors") == {"loads": [load], "missing_participants": [2]}


def test_a_read_without_a_replica_names_the_table(cluster):
    c = cluster(participants=2)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT NOT NULL", buckets=8, replicas=1)
    c.load_ok("t", "".join(f"{k}\n" for k in range(100)))
    c.wait_published()
    c.participants[1].kill()
    error = tide.request(c.participants[0].http, "GET", "/api/d/t/_scan").json()["data"]
    assert "table d.t" in error and "participant 2" in error
    tide.wait_until(
        "participant 1 runs the SELECT",
        lambda: "table d.t" in c.sql("SELECT sum(k) FROM d.t", fails=True),
    )


def test_lists_follow_the_grants(cluster):
    c = cluster()
    c.sql("CREATE DATABASE d")
    for table in ("loaded", "read", "secret"):
        c.create_table(f"`{table}`", "k INT NOT NULL")
        c.load(table, "x\n", {"label": f"bad-{table}"})
        c.load_ok(table, "1\n", {"label": table, "two_phase_commit": "true"})
    c.sql("CREATE USER ann IDENTIFIED BY 'pw'")
    c.sql("GRANT LOAD_PRIV ON d.loaded TO ann")
    c.sql("GRANT SELECT_PRIV ON d.`read` TO ann")
    ann = tide.basic_auth("ann", "pw")
    path = "/api/d/loaded/_stream_load"
    tide.request(c.address(), "PUT", path, "x\n", {"label": "own"}, auth=ann)

    def listed(route, name, field):
        data = tide.request(c.address(), "GET", f"/api/{route}", auth=ann).json()["data"]
        return [item[field] for item in data[name]]

    assert listed("_tables", "tables", "table") == ["loaded", "read"]
    assert listed("_tables?db=d&table=secret", "tables", "table") == []
    assert listed("_transactions", "transactions", "label") == ["loaded", "read"]
    assert listed("_load_errors", "loads", "label") == ["own", "bad-read"]


def test_access_follows_the_table_and_the_user_not_their_names(cluster):
    c = cluster()
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT NOT NULL")
    ann = tide.basic_auth("ann", "pw")

    def create_ann(grant):
        c.sql("DROP USER IF EXISTS ann")
        c.sql("CREATE USER ann IDENTIFIED BY 'pw'")
        c.sql(f"GRANT {grant} TO ann")

    def visible():
        loads = tide.request(c.address(), "GET", "/api/_load_errors", auth=ann).json()["data"]
        return len(loads["loads"])

    def sees_reason(path, body=None):
        method = "POST" if body else "GET"
        return "filtered" in tide.request(c.address(), method, path, body, auth=ann).text()

    create_ann("LOAD_PRIV ON d.t")
    tide.request(c.address(), "PUT", "/api/d/t/_stream_load", "secret\n", auth=ann)
    show = ("/api/query/default_cluster/d", '{"stmt": "SHOW TRANSACTION"}')
    for is_same_user in True, False:
        assert visible() == sees_reason("/api/d/t/_timeline") == sees_reason(*show) == is_same_user
        create_ann("LOAD_PRIV ON d.t")

    c.sql("ALTER TABLE d.t RENAME private")
    c.create_table("t", "k INT NOT NULL")
    for grant, count in ("d.t", 0), ("d.private", 1):
        create_ann(f"SELECT_PRIV ON {grant}")
        assert visible() == count
    c.sql("DROP TABLE d.private")
    for grant, count in ("d.private", 0), ("d.t", 0), ("d.*", 1):
        create_ann(f"SELECT_PRIV ON {grant}")
        assert visible() == count


def test_abort_with_a_reason_is_a_load_error(cluster):
    c = cluster()
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    reason = "check failed: SELECT * FROM t WHERE k < 0"
    txn = c.precommit("t", "1\n", {"label": "rejected"})
    c.two_phase({"txn_operation": "abort", "txn_id": txn, "reason": reason})
    (load,) = c.status("/api/_load_errors?table=t")["loads"]
    assert (load["label"], load["status"], load["message"]) == ("rejected", "aborted", reason)

    c.sql("CREATE USER other IDENTIFIED BY 'pw'")
    for privilege, visible in ("LOAD_PRIV", []), ("SELECT_PRIV", [load]):
        c.sql(f"GRANT {privilege} ON d.t TO other")
        response = tide.request(
            c.address(), "GET", "/api/_load_errors", auth=tide.basic_auth("other", "pw")
        )
        assert response.json()["data"]["loads"] == visible
