# SPDX-License-Identifier: Apache-2.0
"""tidegate backup: what is restored, and what happens when something fails on the way."""

import base64
import contextlib
import hashlib
import http.server
import json
import os
import pty
import re
import subprocess
import threading
from pathlib import Path

import pyarrow as pa
import pytest

import background
import tide
from faults import FaultPage
from object_server import SECRET, ObjectServer, show_load, wait_load, with_s3

VALUES = {
    "BOOLEAN": ["0", "1"],
    "TINYINT": ["-128", "127"],
    "SMALLINT": ["-32768"],
    "BIGINT": [str(-(2**63))],
    "LARGEINT": [str(-(2**127)), str(2**127 - 1)],
    "FLOAT": ["0.1", "nan", "-inf", "-0", "1e-45", "3.4028235e38"],
    "DOUBLE": ["0.30000000000000004", "nan", "inf", "-0", "5e-324"],
    "DECIMAL(38,38)": ["-0." + "9" * 38],
    "DECIMAL(9,2)": ["0.10"],
    "DATE": ["0000-01-01", "0000-03-01", "9999-12-31"],
    "DATETIME(6)": ["0000-01-01 00:00:00.000001", "9999-12-31 23:59:59.999999"],
    "CHAR(4)": ["", " a  ", "\0"],
    "STRING": ["", "\\N", "null", '\ufeff"\t\r\n\0\\', "😀" * 262144],
    "VARBINARY(300)": [b"", b"\\N", bytes(range(256))],
    "JSON": ["null", '"x"', '{"a": 1e999, "a":0.10}'],
    "VARIANT": ["null", '"12"', "[1.0]"],
    "IPV4": ["255.255.255.255"],
    "IPV6": ["::", "::ffff:1.2.3.4"],
    "ARRAY<DOUBLE>": ["[]", '[null,"nan",-0,0.1]'],
    "ARRAY<ARRAY<STRING>>": ['[null,[],["null",null,"\\\\N"," \\u0000\\""]]'],
    "MAP<STRING,LARGEINT>": ["{}", f'{{"null":null,"":{2**127 - 1}}}'],
    "STRUCT<a:BOOLEAN,b:DATETIME(3)>": ['{"a":true,"b":"2026-01-01 00:00:00.5"}', '{"a":null}'],
}


def backup(url, verb, folder, *flags, **kwargs):
    return tide.run("tidegate", "backup", verb, "--url", url, *flags, folder, **kwargs)


def call(c, method, path, body=None):
    response = tide.request(c.address(), method, f"/api/{path}", body)
    assert response.status == 200, response.text()
    return response


def databases(c):
    return {name for (name,) in c.sql("SHOW DATABASES")["data"]} - {"information_schema"}


def contents(c, db):
    def describe(table):
        quoted = "`" + table.replace("`", "``") + "`"
        definition = c.sql(f"SHOW CREATE TABLE {quoted}", db)["data"][0][1]
        rows = c.sql(f"SELECT * FROM {quoted}", db)["data"]
        if table.isalpha():  # the text shows what parsed JSON would hide, such as -0
            rows += call(c, "GET", f"{db}/{table}/_scan?format=csv").body.split(b"\n")
        return re.sub(r'_num" = "\d|INCREMENT\(\d+', "", definition), sorted(map(repr, rows))

    return {table: describe(table) for (table,) in c.sql("SHOW TABLES", db)["data"]}


@contextlib.contextmanager
def proxy(c, intercept, unknown_route=None):
    """Calls intercept(request text) once the cluster has responded; true cuts the response short."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def relay(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if self.path.split("?")[0] == unknown_route:
                self.path = "/unknown"
            response = tide.request(c.address(), self.command, self.path, body, self.headers)
            cut = intercept(f"{self.command} {self.path} {body[:100]}")
            with contextlib.suppress(OSError):
                self.send_response_only(response.status)
                for name in ("content-type", "x-tidegate-as-of", "x-tidegate-supported-level"):
                    self.send_header(name, response.headers.get(name))
                self.send_header("Content-Length", len(response.body))
                self.end_headers()
                self.wfile.write(response.body[:-9] if cut else response.body)

        do_GET = do_PUT = do_POST = do_DELETE = relay

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def once(text, action):
    pending = [action]
    return lambda request: text in request and pending and pending.pop()() and False


def start(cluster, *args, **kwargs):
    c = cluster(*args, **kwargs)
    c.sql("CREATE DATABASE d")
    return c, Path(c.top, "backup")


def test_tables_survive_a_move_to_a_smaller_cluster(cluster):
    c, folder = start(cluster, 1, 2, tide.AGGRESSIVE_EXPIRY, tide.AGGRESSIVE_COMPACTION)
    columns = [f"c{i} {name}" for i, name in enumerate(VALUES)]
    c.create_table("types", "k INT, " + ", ".join(columns))
    cells = {f"c{i}": (texts + [None] * 7)[:7] for i, texts in enumerate(VALUES.values())}
    table, sink = pa.table({"k": range(7), **cells}), pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, table.schema) as writer:
        writer.write_table(table)
    c.load_ok("types", sink.getvalue().to_pybytes(), {"format": "arrow", "strict_mode": "true"})
    required = ", ".join(f"{column} NOT NULL" for column in columns)
    script = f"""
        CREATE TABLE `odd``/ name` (`a,b` VARCHAR(9) DEFAULT 'x"\\\\' COMMENT 'é\\n', n INT,
            INDEX i (n) USING INVERTED) DUPLICATE KEY(`a,b`) COMMENT 'c'
            AUTO PARTITION BY LIST (`a,b`) () PROPERTIES ("bloom_filter_columns" = "n");
        INSERT INTO `odd``/ name` VALUES ('"', 1), ('"', 1), (NULL, 2), ('', 3);
        CREATE TABLE sums (k INT, n BIGINT SUM, m STRING REPLACE_IF_NOT_NULL) AGGREGATE KEY(k)
            PARTITION BY RANGE(k) (PARTITION `a&b` VALUES LESS THAN (5) BUCKETS 2,
            PARTITION a VALUES LESS THAN (9), PARTITION b VALUES LESS THAN MAXVALUE);
        INSERT INTO sums VALUES (NULL, 1, 'a'), (6, 2, 'b'), (6, 3, NULL);
        CREATE TABLE days (day DATE NOT NULL) AUTO PARTITION BY RANGE (date_trunc(day, 'year')) ()
            PROPERTIES ("dynamic_partition.enable" = "false", "dynamic_partition.end" = "1",
            "dynamic_partition.time_unit" = "YEAR", "retention_versions" = "4");
        INSERT INTO days VALUES ('0000-01-01'), ('2001-02-03'), ('9999-12-31');
        ALTER TABLE days ADD COLUMN added DATETIME(3) DEFAULT CURRENT_TIMESTAMP(3);
        CREATE TABLE ids (id BIGINT NOT NULL AUTO_INCREMENT, seen DATE) UNIQUE KEY(id)
            PROPERTIES ("row_ttl.column" = "seen", "row_ttl.seconds" = "1");
        INSERT INTO ids (seen) VALUES ('2001-01-01'), (NULL), (NULL);
        DELETE FROM ids WHERE id = 3;
        CREATE TABLE seq (k INT, _deleted INT) UNIQUE KEY(k) PROPERTIES (
            "function_column.sequence_type" = "INT", "enable_unique_key_merge_on_write" = "true");
        ALTER TABLE seq SET ("export.partition_by" = "_deleted");
        CREATE TABLE gone (k INT, s INT, {required}) UNIQUE KEY(k)
            PROPERTIES ("function_column.sequence_col" = "s");
        CREATE TABLE unused (k INT)"""
    for statement in script.split(";"):
        c.sql(statement, "d")
    c.load_ok("gone", "1\t1\n", {"columns": "k,s", "merge_type": "DELETE"})
    seq = {"columns": "k,_deleted,__DORIS_SEQUENCE_COL__"}
    c.load_ok("seq", "1\t0\t10\n", {**seq, "merge_type": "DELETE"})
    c.load_ok("seq", "2\t0\t10\n3\t0\t1\n", seq)
    call(c, "POST", "d/seq/_clean?keep=1")

    backup(c.address(), "create", folder, "-D", "d")
    other = cluster()
    assert "gone: 1 row, replication_num 1" in backup(other.address(), "restore", folder, "-D", "e")
    assert contents(other, "e") == contents(c, "d")
    for each, db in ((c, "d"), (other, "e")):
        each.load_ok("seq", "1\t5\t5\n2\t5\t5\n3\t5\t5\n", seq, db=db)
        assert each.scan("seq", db=db) == [["2", "0"], ["3", "5"]]
        each.sql("INSERT INTO sums VALUES (6, 1, NULL)", db)
        each.sql("INSERT INTO ids (seen) VALUES (NULL)", db)
        each.sql('ALTER TABLE ids SET ("row_ttl.seconds" = "0")', db)
        assert each.scan("ids", "&columns=id", db) == [["1"], ["2"], ["4"]]
    assert contents(other, "e") == contents(c, "d")
    files = json.loads((folder / "manifest.json").read_text())["files"]
    first = pa.input_stream(str(folder / next(file["name"] for file in files if file["table"])))
    assert pa.ipc.open_stream(first).read_all().num_rows == 7


def test_partitions_that_no_statement_created(cluster):
    c, folder = start(cluster)
    c.sql(
        "CREATE TABLE d.t (k VARCHAR(9)) AUTO PARTITION BY LIST(k) () DISTRIBUTED BY RANDOM BUCKETS 1"
    )
    values = "a\0b\na\nA\nNULL\nMAXVALUE\n\\\n\\%\n\x1a\r \n日本\n".encode()
    assert (
        c.load_ok("t", values, {"max_filter_ratio": 1, "label": "odd"})["NumberFilteredRows"] == 1
    )
    c.sql("""CREATE TABLE d.days (k DATE NOT NULL) PARTITION BY RANGE(k) () PROPERTIES (
        "dynamic_partition.time_unit" = "DAY", "dynamic_partition.end" = "1")""")
    skip = ["--without-labels"]
    for db, creating, restoring in ("e", skip, []), ("f", [], skip):
        backup(c.address(), "create", f"{folder}{db}", "-D", "d", *creating)
        backup(
            c.address(),
            "restore",
            f"{folder}{db}",
            "-D",
            db,
            "--without-dynamic-partitions",
            *restoring,
        )
        restored = contents(c, db)
        assert restored["t"] == contents(c, "d")["t"]
        assert "VALUES" in restored["days"][0] and 'enable" = "false"' in restored["days"][0]
        assert c.load_state("odd", db) == "UNKNOWN"


@pytest.mark.slow
@pytest.mark.parametrize("unit", ["HOUR", "day", "WEEK", "MONTH", "YEAR"])
def test_partitions_that_have_left_their_window_are_kept(cluster, unit):
    c, folder = start(cluster)
    c.sql(f"""CREATE TABLE d.t (k DATETIME NOT NULL) PARTITION BY RANGE(k) () PROPERTIES (
        'dynamic_partition.time_unit' = '{unit}', 'dynamic_partition.end' = '1',
        'dynamic_partition.start' = '-2', 'dynamic_partition.create_history_partition' = 'true')""")
    c.sql("INSERT INTO d.t VALUES (now())")
    backup(c.address(), "create", folder, "-D", "d")
    backup(c.address(), "restore", folder, "-D", "e")
    assert 'start" = "-2"' in contents(c, "e")["t"][0]
    for node in c.coordinators + c.participants:
        node.stop()
        clock = FaultPage(node)
        clock.set_clock(4 * 366 * 86400)
        node.start(env=clock.env)
    output = backup(c.address(), "restore", folder, "-D", "f")
    headers = {"columns": "k,k=now()"}
    tide.wait_until(
        "today has a partition", lambda: c.load("t", b"1\n", headers, db="f")["Status"] == "Success"
    )
    assert len(c.scan("t", db="f")) == 2
    assert 'start" = "-2"' in output and 'start"' not in contents(c, "f")["t"][0]


@pytest.mark.slow
def test_a_file_is_not_loaded_again_after_a_restore(cluster, tmp_path):
    def load(table, *flags, **kwargs):
        return tide.run("tidegate", "load", "--url", c.address(), table, file, *flags, **kwargs)

    c, folder = start(cluster)
    file = tmp_path / "rows.csv"
    file.write_text("k\n1\n")
    load("d.t", "--create")
    backup(c.address(), "create", folder, "-D", "d")
    backup(c.address(), "restore", folder, "-D", "e")
    assert "Already loaded" in load("e.t")
    load("e.t", "--overwrite")
    load("e.t", "--label", "again")
    for db in "de":
        c.sql(f"ALTER TABLE {db}.t SET ('retention_seconds' = '0', 'retention_versions' = '1')")
        c.sql(f"INSERT INTO {db}.t VALUES (3)")
        c.sql(f"CLEAN TABLE {db}.t")
    file.write_text("k\n1\n")  # a newer copy
    assert "Already loaded" in load("d.t") and "Already loaded" in load("e.t")
    pipe = "tidegate", "load", "--url", c.address(), "e.t", "-"
    feed = "sh", "-c", 'printf "k\\n4\\n" | "$@"', "sh"
    assert "Loaded 1 row" in tide.run(*pipe, prefix=feed)  # its label is random
    file.write_text("k\n2\n")
    load("e.t", "--changed=add")
    assert sorted(c.scan("t", db="e")) == [["1"], ["1"], ["2"], ["3"], ["4"]]


def test_labels_match_the_rows(cluster):
    c, folder = start(cluster, coordinator=tide.AGGRESSIVE_EXPIRY)
    c.create_table("t", "k INT")
    c.sql('ALTER TABLE d.t SET ("retention_seconds" = "0")')
    old = [f"old-{i}" for i in range(9000)]  # more than a page
    for i in range(0, len(old), 1000):
        call(c, "POST", "d/_labels", "\n".join(old[i : i + 1000]))
    lookups = "tidegate_archive_lookups_total"
    tide.wait_until(
        "labels are archived", lambda: c.load_state("old-0") and c.leader().metrics().get(lookups)
    )
    c.load_ok("t", "-1\n", {"label": "pending", "two_phase_commit": "true"})
    assert c.load("t", "a\tb\n", {"label": "aborted"})["Status"] == "Fail"
    with background.Loads(c, "t", threads=1) as loads:
        loads.wait_progress()
        with proxy(c, once("/d/_backup", loads.wait_progress)) as url:
            assert "load with label 'pending'" in backup(url, "create", folder, "-D", "d")
    backup(c.address(), "restore", folder, "-D", "e")

    restored = {int(k) for (k,) in c.scan("t", db="e")}
    assert len(restored) >= 10
    for k in range(max(restored) + 5):
        status = c.load("t", f"{k}\n", {"label": loads.label(k)}, "e")["Status"]
        assert status == ("Label Already Exists" if k in restored else "Success")
    for label in ("pending", "aborted"):
        c.load_ok("t", "-1\n", {"label": label}, db="e")
    found = c.sql("SHOW TRANSACTION WHERE label LIKE 'old-%'", "e")["data"]
    assert sorted(row[1] for row in found) == sorted(old)


def test_failures(cluster):
    c, folder = start(cluster)
    c.create_table("t", "k INT, v STRING", buckets=4)
    c.load_ok("t", "".join(f"{k}\t{'x' * 4000}\n" for k in range(1000)))
    expected = contents(c, "d")
    seen = set()

    def lose_first_response(request):
        is_new = request not in seen
        seen.add(request)
        return is_new and not re.search("/api/live|/_backup|SHOW DATABASES", request)

    with proxy(c, lose_first_response) as url:
        backup(url, "create", folder, "-D", "d", "--file-mb", 1)
        backup(url, "restore", folder, "-D", "e")
    assert contents(c, "e") == expected
    assert "is not empty" in backup(c.address(), "create", folder, "-D", "d", status=1)
    assert "database d exists" in backup(c.address(), "restore", folder, status=1)
    backup(c.address(), "restore", folder, "-D", "f", "--replication-num", 3, status=1)
    assert databases(c) == {"d", "e"}

    files = json.loads((folder / "manifest.json").read_text())["files"]
    assert sum(file["table"] == "t" for file in files) > 1
    last = folder / files[-1]["name"]
    intact = last.read_bytes()
    last.write_bytes(intact[:-1])
    for verb, *flags in ["verify"], ["restore", "-D", "f"]:
        assert f"{last.name} is corrupt" in backup(c.address(), verb, folder, *flags, status=1)
    assert databases(c) == {"d", "e"}
    last.write_bytes(intact)

    with proxy(c, once("_stream_load", lambda: process.kill())) as url:
        command = [f"{tide.BIN}/tidegate", "backup", "restore", "--url", url, "-D", "f", folder]
        process = subprocess.Popen(command)
        assert process.wait(tide.DEADLINE_S) < 0
    assert [name[:10] for name in databases(c) - {"d", "e"}] == ["__restore_"]
    overtake = once("_stream_load", lambda: backup(c.address(), "restore", folder, "-D", "f"))
    with proxy(c, overtake) as url:
        backup(url, "restore", folder, "-D", "f", status=1)
    assert databases(c) == {"d", "e", "f"}
    assert contents(c, "f") == expected


def test_with_tls_and_grants(cluster):
    c, folder = start(cluster, tls=True)
    c.create_table("t", "k INT")
    c.sql("CREATE USER ann IDENTIFIED BY 'pw'")
    c.sql("GRANT SELECT_PRIV, LOAD_PRIV ON d.* TO ann")
    ann = {"Authorization": tide.basic_auth("ann", "pw")}
    c.load_eventually("t", "1\n", {**ann, "label": "hers"})
    ca = "--ca-file", c.certs / "ca.crt"
    backup(c.address(), "create", folder, "-D", "d", "-u", "ann", "-p", "pw", *ca)
    backup(c.address(), "restore", folder, "-D", "e", *ca)

    def state():
        return tide.request(c.address(), "GET", "/api/e/get_load_state?label=hers", None, ann)

    c.sql("GRANT LOAD_PRIV ON e.t TO ann")
    tide.wait_until("she sees her label", lambda: state().json()["data"] == "VISIBLE")


def test_dropped_tables_reverts_and_replication(cluster):
    c, folder = start(cluster, 1, 2)
    for table, key in ("kept", "DUPLICATE"), ("keys", "UNIQUE"), ("gone", "DUPLICATE"):
        c.create_table(table, "k INT, v INT", key, replicas=1)
        for label, rows in ("good", "1\t1\n"), ("bad", "1\t2\n2\t2\n"), ("later", "3\t3\n"):
            c.load_ok(table, rows, {"label": f"{table}-{label}"})
    c.sql("REVERT TABLE d.kept LABEL 'kept-bad'")
    c.sql("REVERT TABLE d.keys LABEL 'keys-bad'")
    begin = {"txn_operation": "begin", "label": "both"}
    txn = tide.request(c.address(), "PUT", "/api/d/_stream_load_2pc", b"", begin).json()["txn_id"]
    for table in "kept", "keys", "gone":
        c.load_ok(table, "4\t4\n", {"txn_id": txn, "two_phase_commit": "true"})
    c.commit(txn)
    c.wait_load_state("both", "VISIBLE")
    c.sql("DROP TABLE d.gone")
    # Its only row is the tombstone of a revert, which a backup leaves out.
    c.sql(
        'CREATE TABLE d.seq (k INT, s INT) UNIQUE KEY(k) PROPERTIES ("function_column.sequence_col" = "s")'
    )
    c.load_ok("seq", "1\t9\n")
    c.sql("REVERT TABLE d.seq VERSION 1")
    c.sql("CREATE TABLE d.grows (k INT)")
    c.sql('ALTER TABLE d.keys SET ("replication_num" = "2")')

    # What counts is the instant of the backup, not the time at which its labels are listed.
    with proxy(c, once("/d/_backup", lambda: c.sql("RECOVER TABLE d.gone"))) as url:
        backup(url, "create", folder, "-D", "d")
    backup(c.address(), "restore", folder, "-D", "e")
    backup(c.address(), "create", f"{folder}2", "-D", "e")
    backup(c.address(), "restore", f"{folder}2", "-D", "f")
    for db in "ef":
        c.load_ok("seq", "1\t1\n", db=db)
        assert c.scan("seq", db=db) == [["1", "1"]]
        c.create_table("gone", "k INT, v INT", db=db)
        for label in "gone-good", "both":
            response = c.load("gone", "1\t1\n", {"label": label}, db)
            assert response["Status"] == "Fail" and "was dropped" in response["Message"]
        for table in "kept", "keys":
            assert c.scan(table, db=db) == [["1", "1"], ["3", "3"], ["4", "4"]]
            good, reverted = (
                c.load(table, "", {"label": f"{table}-{label}"}, db) for label in ("good", "bad")
            )
            assert good["ExistingJobStatus"] == "FINISHED"
            tide.assert_load_failed(reverted, "whose rows the restored backup lacks")
        for table in "kept", "keys", "grows":
            query = f"SHOW REPLICATION FROM {table}"
            assert c.sql(query, db)["data"][0][:2] == c.sql(query, "d")["data"][0][:2]
        c.sql(f"DROP TABLE {db}.keys")
        assert "was dropped" in c.load("kept", "", {"label": "keys-good"}, db)["Message"]
        assert c.load("kept", "", {"label": "kept-good"}, db)["ExistingJobStatus"] == "FINISHED"
    for body in "1,,2=a", "=a", "99999=a":
        assert (
            tide.request(c.address(), "POST", "/api/f/_labels", body.encode()).json()["code"] != 0
        )


def run_script(c, script, db="d"):
    for statement in script.split(";"):
        c.sql(statement, db)


def copy_database(c, folder):
    backup(c.address(), "create", folder, "-D", "d", "--retry", 10)
    backup(c.address(), "restore", folder, "-D", "e", "--retry", 10)


@pytest.mark.long
def test_restore_stops_if_it_cannot_skip_ids(cluster):
    c, folder = start(cluster)
    backup(c.address(), "create", folder, "-D", "d")
    with proxy(c, lambda _: False, unknown_route="/api/_skip_ids") as url:
        assert "could not start" in backup(url, "restore", folder, "-D", "e", status=1)
    assert databases(c) == {"d"}


@pytest.mark.long
def test_renewal_without_a_hold_is_not_logged(cluster):
    c, proposed = cluster(), "tidegate_raft_commands_proposed_total"
    before = c.leader().metrics()[proposed]
    for _ in range(50):
        call(c, "POST", "_backup_hold?name=none")
    assert c.leader().metrics()[proposed] < before + 50


def test_declared_types_and_damaged_records(cluster):
    c, folder = start(cluster)
    run_script(
        c,
        """CREATE TABLE t (k UUID PRIMARY KEY, s SET('a','b'), b BINARY(2), t TIME,
            u INT UNIQUE NOT ENFORCED,
            d DATE DEFAULT '0000-00-00', y YEAR, f FLOAT UNSIGNED, i BIT(3), e ENUM('a'));
        INSERT INTO t VALUES (repeat('A', 32), 'b,a', 'a', '1:2', 1, NULL, 2001, 1, 1, 'a');
        ALTER TABLE t ADD c CHAR(3) DEFAULT 'a ' UNIQUE NOT ENFORCED;
        CREATE TABLE sums (k INT, v INT SUM, a ARRAY<INT> REPLACE) AGGREGATE KEY(k)""",
    )
    copy_database(c, folder)
    assert contents(c, "e") == contents(c, "d")

    c.sql("CREATE DATABASE f")
    tables = call(c, "GET", "d/_backup").json()["data"]["tables"]
    t, sums = (base64.b64decode(table["record"]) for table in tables)
    for record in (
        sums.replace(b"\xa1v\4\0\0", b"\xa1v\4\0\5"),  # an INT with a scale
        sums.replace(b"\x96\4\0\0", b"\x96\4\0\5"),  # the same as an element
        t.replace(b"year(4)", b"time(4)"),  # text in a SMALLINT
        t.replace(b"\xa4uuid", b"\xa4year"),
    ):
        body = b"1 " + base64.b64encode(record)
        assert tide.request(c.address(), "POST", "/api/f/_table", body).status == 400


@pytest.mark.long
def test_table_keeps_its_zone_without_dynamic_partitions(cluster):
    c, folder = start(cluster)
    run_script(
        c,
        """CREATE TABLE t (k DATE, t TIMESTAMP) PARTITION BY RANGE(k) () PROPERTIES (
            'dynamic_partition.enable' = 'true', 'dynamic_partition.time_unit' = 'DAY',
            'dynamic_partition.end' = '2', 'dynamic_partition.prefix' = 'p',
            'dynamic_partition.time_zone' = '+05:00');
        INSERT INTO t VALUES (curdate(), from_unixtime(1000000))""",
    )
    backup(c.address(), "create", folder, "-D", "d")
    backup(c.address(), "restore", folder, "-D", "e", "--without-dynamic-partitions")
    backup(c.address(), "create", f"{folder}2", "-D", "e")
    backup(c.address(), "restore", f"{folder}2", "-D", "f")
    backup(c.address(), "restore", folder, "-D", "g")
    for db in "defg":
        assert c.sql("SELECT unix_timestamp(t) FROM t", db)["data"] == [[1000000]]


@pytest.mark.long
@pytest.mark.usefixtures("runs_kafka_client")
def test_user_grant_and_job_that_fail_are_left_out(cluster):
    c, folder = start(cluster)
    source = "'kafka_broker_list' = '127.0.0.1:1', 'kafka_topic' = 't'"
    for name in "ann", "bob":
        run_script(
            c,
            f"""CREATE TABLE {name} (k INT); CREATE USER {name} IDENTIFIED BY 'pw';
            GRANT DROP_PRIV ON d.ann TO {name}; GRANT LOAD_PRIV ON d.bob TO {name};
            CREATE ROUTINE LOAD {name} ON {name} FROM KAFKA ({source})""",
        )
    backup(c.address(), "create", folder, "--all")
    *lines, last = (folder / "manifest.json").read_text().splitlines(keepends=True)
    text = "".join(lines)
    snapshot = json.loads(text + last)["snapshot"]
    for part in snapshot["users"][0]["password_hash"], snapshot["jobs"][0]["record"]:
        text = text.replace(part, "damaged", 1)
    text = text.replace("DROP_PRIV", "NO_PRIV")
    last = re.sub("[0-9a-f]{64}", hashlib.sha256(text.encode()).hexdigest(), last)
    (folder / "manifest.json").write_text(text + last)
    new = cluster()
    output = backup(new.address(), "restore", folder, "--all", status=1)
    failed = ["user ann", "a grant of user bob", "Routine Load d.ann"]
    assert re.findall("could not restore (.*?):", output) == failed
    assert contents(new, "d") == contents(c, "d")
    assert "LOAD_PRIV" in str(new.sql("SHOW GRANTS FOR bob")["data"]).upper()
    assert len(new.sql("SHOW ROUTINE LOAD", "d")["data"]) == 1


def test_sums_that_outgrew_their_types(cluster):
    c, folder = start(cluster, 1, 2)
    columns = "k INT, i INT SUM, t TINYINT SUM, d DECIMAL(3,1) SUM, f DOUBLE SUM, s STRING MAX"
    c.create_table("t", columns, "AGGREGATE", replicas=1, buckets=4)
    c.create_table("wide", "k INT, d DECIMAL(38,0) SUM, l LARGEINT SUM", "AGGREGATE")
    rows = "".join(f"{k}\t2000000000\t-128\t99.9\t0.5\ts\n" * k for k in range(9))
    big = f"1\t{6 * 10**37}\t{2**126 + 1}\n"
    for _ in range(2):
        call(c, "POST", "d/t/_compact")
        c.load_ok("t", rows + "9\t\\N\t-64\t0\t\\N\t\\N\n")
        c.load_ok("wide", big)
    c.sql("ALTER TABLE d.t ADD COLUMN added INT SUM DEFAULT '7'")
    copy_database(c, folder)
    for db in "de":
        assert "does not fit" in c.sql("SELECT i FROM t", db, fails=True)
        for column in "i BIGINT", "t INT", "d DECIMAL(9,1)":
            c.sql(f"ALTER TABLE t MODIFY COLUMN {column} SUM", db)
        c.load_ok("wide", big, {"negative": "true"}, db=db)
        assert c.scan("wide", "&columns=d", db) == [[str(6 * 10**37)]]
        assert "no wider one" in c.sql("SELECT l FROM wide", db, fails=True)
    assert c.scan("t", db="e") == c.scan("t")
    assert c.scan("t")[0] == ["1", "4000000000", "-256", "199.8", "1", "s", "7"]


@pytest.mark.long
@pytest.mark.skipif(tide.has_tsan(), reason="under TSan, the snapshot outlasts an election timeout")
def test_definitions_that_only_alter_can_make(cluster):
    c, folder = start(cluster, 3)
    for table in "a_", "b_":  # together they need more than one response
        c.create_table(table, "k INT, gone INT, s STRING")
        c.sql(f"ALTER TABLE d.{table} DROP COLUMN gone")
        for i in range(8):
            added = ", ".join(f"c{i}_{j} INT COMMENT '{'x' * 4000}'" for j in range(60))
            c.sql(f"ALTER TABLE d.{table} ADD COLUMN ({added})")
        c.sql(f"CREATE INDEX i ON d.{table} (concat({', '.join('s' * 70)})) USING INVERTED")
        c.sql(f"ALTER TABLE d.{table} RENAME COLUMN s {'s' * 64}")
        c.sql(f"INSERT INTO d.{table} (k, c7_59) VALUES (1, 2)")
    copy_database(c, folder)
    assert (folder / "manifest.json").stat().st_size > 8 << 20
    leader = c.leader()
    leader.kill()
    leader.start()
    c.leader()
    assert contents(c, "e") == contents(c, "d")


@pytest.mark.slow
def test_row_that_only_partial_updates_can_make(cluster):
    c, folder = start(cluster)
    names = [f"c{i}" for i in range(34)]
    c.sql(f"CREATE TABLE d.t (k INT PRIMARY KEY, {', '.join(f'{n} STRING' for n in names)})")
    for name in names:
        c.load_ok("t", f"1\t{'x' * 2**20}\n", {"partial_columns": "true", "columns": f"k,{name}"})
    copy_database(c, folder)
    assert c.sql("SELECT length(c0), length(c33) FROM e.t")["data"] == [[2**20] * 2]


@pytest.mark.long
def test_unusual_views_names_and_tombstones(cluster):
    c, folder = start(cluster)
    for name in "...", "_table", "t@version=1", "a%2F?b#":
        run_script(c, f"CREATE TABLE `{name}` (k INT); INSERT INTO `{name}` VALUES (1)")
    run_script(
        c,
        """CREATE TABLE t (k INT, s INT, e ENUM('a') NOT NULL MYSQL, t TIME NOT NULL MYSQL,
            id BIGINT NOT NULL AUTO_INCREMENT) UNIQUE KEY(k)
            PROPERTIES ("function_column.sequence_col" = "s");
        INSERT INTO t (k, s, e, t) VALUES (2, NULL, 'a', '1:00:00');
        CREATE VIEW past AS SELECT * FROM t FOR TIME AS OF now(6) + INTERVAL floor(rand()) SECOND;
        CREATE TABLE gone (k INT); CREATE VIEW orphan AS SELECT k, '' FROM gone; DROP TABLE gone""",
    )
    c.load_ok("t", "1\t1\n", {"columns": "k,s", "merge_type": "DELETE"})
    copy_database(c, folder)
    for view in "past", "orphan":
        show = f"SHOW CREATE VIEW {view}"
        assert c.sql(show, "e")["data"] == c.sql(show, "d")["data"]
        run_script(c, f"DROP VIEW d.{view}; DROP VIEW e.{view}")
    assert contents(c, "e") == contents(c, "d")


@pytest.mark.long
def test_readers_cannot_take_all_holds(cluster):
    c, folder = start(cluster, coordinator=tide.AGGRESSIVE_EXPIRY)
    run_script(c, "CREATE TABLE t (k INT); INSERT INTO t VALUES (1)")
    run_script(c, "CREATE USER ann IDENTIFIED BY 'pw'; GRANT SELECT_PRIV ON d.* TO ann")
    ann = {"Authorization": tide.basic_auth("ann", "pw")}
    c.sql("CREATE TABLE d.u (k INT)")
    for i in range(512):
        call(c, "POST", f"d/t/_hold?name=h{i}")
    for i in range(40):
        tide.request(c.address(), "GET", f"/api/d/_backup?hold=b{i}", None, ann)
    assert len(c.sql("SHOW HOLDS FROM d.u")["data"]) == 32
    assert "reserved" in tide.request(c.address(), "GET", "/api/d/_backup?hold=scan:0").text()
    assert "too many holds" in c.sql("CREATE HOLD more ON d.t", fails=True)
    with proxy(c, once("/_labels", lambda: c.sql("DROP TABLE d.t"))) as url:
        assert "d.t: 1 row" in backup(url, "create", folder, "-D", "d")


def test_tables_are_replaced_during_a_backup(cluster):
    c, folder = start(cluster, coordinator=[*tide.AGGRESSIVE_EXPIRY, "recycle_bin_keep_s=0"])
    for i, table in enumerate("abcde"):
        c.sql(f"CREATE TABLE d.{table} (k INT) AUTO PARTITION BY LIST(k) ()")
        c.load_ok(table, f"{i}\n", {"label": table})
    expected = contents(c, "d")
    script = """ALTER TABLE a REPLACE WITH TABLE b; RENAME TABLE c TO old, d TO c; DROP TABLE old;
        CREATE TABLE d (k INT); INSERT INTO d VALUES (9); TRUNCATE TABLE e; CLEAN TABLE e KEEP 1;
        DROP DATABASE d FORCE; CREATE DATABASE d; CREATE TABLE a (k INT)"""
    with proxy(c, once("/d/_backup", lambda: run_script(c, script))) as url:
        backup(url, "create", folder, "-D", "d")
    backup(c.address(), "restore", folder, "-D", "e")
    assert contents(c, "e") == expected
    assert c.load_state("c", "e") == "VISIBLE"

    # An id gives no access to a dropped table without a hold, nor with a grant on another table.
    run_script(c, "CREATE USER ann IDENTIFIED BY 'pw'; GRANT SELECT_PRIV ON e.b TO ann")
    dropped = json.loads((folder / "manifest.json").read_text())["snapshot"]["tables"][0]["id"]
    live = call(c, "GET", "e/_backup").json()["data"]["tables"][0]["id"]
    ann = {"Authorization": tide.basic_auth("ann", "pw")}
    for table, headers, status in (live, {}, 200), (live, ann, 404), (dropped, {}, 404):
        path = f"/api/e/b/_scan?format=arrow&for_backup=true&version=1&table_id={table}"
        assert tide.request(c.address(), "GET", path, None, headers).status == status


def test_an_object_that_fails_is_left_out(cluster):
    c, folder = start(cluster)
    for table in "purged", "damaged", "good":
        c.sql(f"CREATE TABLE d.{table} (k INT) AUTO PARTITION BY LIST(k) ()")
        c.load_ok(table, "1\n2\n", {"label": table})
    purge = once("/_scan", lambda: run_script(c, "DROP TABLE purged; PURGE TABLE purged"))
    with proxy(c, purge) as url:
        assert "table d.purged" in backup(url, "create", folder, "-D", "d", "-j1", status=1)
    assert "table d.purged" in backup(c.address(), "verify", folder, status=1)
    assert call(c, "GET", "d/good/_hold").json()["data"]["holds"] == []
    files = json.loads((folder / "manifest.json").read_text())["files"]
    (folder / [file["name"] for file in files if file["table"] == "damaged"][1]).unlink()
    for verb, *flags in ["verify"], ["restore", "-D", "e"]:
        output = backup(c.address(), verb, folder, *flags, status=1)
        assert re.findall(r"table \w\.(\w+)", output) == ["purged", "damaged"]
    assert contents(c, "e") == {"good": contents(c, "d")["good"]}
    for label in "purged", "damaged":
        assert c.load("good", "1\n", {"label": label}, "e")["Status"] == "Fail"


@pytest.mark.long
def test_ids_and_tokens_of_another_cluster_are_refused(cluster):
    c, folder = start(cluster)
    c.create_table("t", "k INT")
    ids = [c.load_ok("t", "1\n", {"label": f"l{i}"})["TxnId"] for i in range(3)]
    ids.append(c.load_ok("t", "2\n", {"two_phase_commit": "true"})["TxnId"])
    backup(c.address(), "create", folder, "--all")
    feeds = []
    # Two clusters restore one backup, and a third restores that of the second.
    for i, source in enumerate([folder, folder, f"{folder}1"]):
        ids.append(c.load_ok("t", "3\n")["TxnId"])
        for feed in "d/t/_changes", "d/_changes":
            token = call(c, "GET", f"{feed}?after=earliest").headers["x-tidegate-token"]
            feeds.append(f"/api/{feed}?token={token}")
        c = cluster(coordinator=tide.AGGRESSIVE_EXPIRY)
        if i == 1:
            run_script(c, "CREATE DATABASE e; CREATE TABLE t (k INT)", "e")
            own = c.load_ok("t", "1\n", {"two_phase_commit": "true"}, db="e")["TxnId"]
        backup(c.address(), "restore", source, *(["--only", "d"] if i == 1 else ["--all"]))
        for _ in range(6):
            assert 2**39 < c.load_ok("t", "4\n")["TxnId"] < 2**53
        for txn in ids:
            commit = {"txn_operation": "commit", "txn_id": txn}
            response = tide.request(c.address(), "PUT", "/api/d/_stream_load_2pc", b"", commit)
            assert f"transaction [{txn}] not found" in response.json()["msg"]
            assert i > 0 or response.json()["status"] == "Fail"
        for feed in feeds:
            response = tide.request(c.address(), "GET", feed)
            assert response.status in (400, 404) and "to another" in response.text()
        assert c.load_state("l0") == "VISIBLE"
        if i == 1:
            backup(c.address(), "create", f"{folder}1", "--all")
            c.commit(own, db="e")


@pytest.mark.long
def test_labels_are_listed_across_a_recovery(cluster):
    c, folder = start(cluster)
    call(c, "POST", "d/_labels", "before")
    (node,) = c.coordinators
    node.kill()
    tide.run("tidegate-coordinator", "--config", node.conf, "--recover-alone", "--accept-loss")
    node.start()
    c.leader()
    call(c, "POST", "d/_labels", "after")
    assert call(c, "GET", "d/_labels?first_txn=1").json()["data"]["next_txn"] > 2**28
    assert "labels 2" in backup(c.address(), "create", folder, "-D", "d")


def add_users(c):
    c.sql("CREATE USER ann IDENTIFIED BY 'old'")
    c.sql("CREATE USER boss IDENTIFIED WITH caching_sha2_password BY 'old'")
    c.sql("GRANT ADMIN_PRIV ON *.* TO boss")
    c.sql("GRANT SELECT_PRIV, LOAD_PRIV ON d.t TO ann")
    c.sql("GRANT ALTER_PRIV ON `a b`.* TO ann")


@pytest.mark.slow
def test_whole_cluster_under_loads(cluster):
    c, folder = start(cluster)
    c.sql("SET GLOBAL time_zone = 'Asia/Tokyo'")
    c.sql("CREATE DATABASE `a b`")
    c.sql("CREATE DATABASE e")
    for db, table in ("d", "t"), ("e", "t"), ("d", "files"):
        c.create_table(table, "k INT", db=db)
    add_users(c)
    ann = {"Authorization": tide.basic_auth("ann", "old")}
    c.load_eventually("t", "-1\n", {**ann, "label": "hers"})
    sequence = []

    def alternate():
        for _ in range(3):
            for db in "de":
                c.load_ok("t", f"{-2 - len(sequence)}\n", db=db)
                sequence.append(db)

    with ObjectServer() as s3:
        s3.objects, opened = {"done.csv": b"1\n", "open.csv": b"2\n"}, threading.Event()
        load = "LOAD LABEL d.{0} (DATA INFILE ('s3://b/{0}.csv') INTO TABLE files) " + with_s3(
            s3.url
        )
        c.sql(load.format("done"))
        wait_load(c, "done")
        s3.hook = lambda _: opened.wait() and False
        c.sql(load.format("open"))
        with background.Loads(c, "t") as loads:
            alternate()
            loads.wait_progress()
            before = set(loads.acknowledged)

            def go_on():
                opened.set()
                wait_load(c, "open")
                alternate()
                loads.wait_progress()
                c.sql("DROP USER ann")

            with proxy(c, once("/api/_backup?", go_on)) as url:
                output = backup(url, "create", folder, "--all", "--with-credentials")
                assert "databases 3, users 2, jobs 1" in output
        assert not loads.failed and not loads.unknown
        assert {path.stat().st_mode & 0o777 for path in folder.iterdir()} == {0o600}

        new = cluster()
        assert "give --all" in backup(new.address(), "restore", folder, status=1)
        output = backup(new.address(), "restore", folder, "--all")
        assert "Broker Load d.open is paused" in output and "now Asia/Tokyo" in output
        assert databases(new) == {"a b", "d", "e"}
        assert show_load(new, "open")["State"] == "PAUSED"
        assert new.scan("files") == [["1"]]
        for label in "done", "open":
            assert "already been used" in new.sql(load.format(label), fails=True)
        new.sql("RESUME LOAD FROM d WHERE STATE = 'PAUSED'")
        wait_load(new, "open")
        assert new.scan("files") == [["1"], ["2"]]

    restored = {int(k) for (k,) in new.scan("t")}
    assert {k for k in restored if k < 0} == {-1, -2, -4, -6}
    assert new.scan("t", db="e") == [["-3"], ["-5"], ["-7"]]
    assert before <= restored and loads.acknowledged - restored
    for k in loads.acknowledged:
        status = new.load("t", f"{k}\n", {"label": loads.label(k)})["Status"]
        assert status == ("Label Already Exists" if k in restored else "Success")
    assert sorted(int(k) for (k,) in new.scan("t") if int(k) >= 0) == sorted(loads.acknowledged)

    assert new.sql("SHOW GRANTS FOR ann")["data"][0][2:] == [
        "internal.a b: Alter_priv",
        "internal.d.t: Select_priv,Load_priv",
    ]
    state = tide.request(new.address(), "GET", "/api/d/get_load_state?label=hers", None, ann)
    assert state.json()["data"] == "VISIBLE"
    flags = "--all", "-u", "ann", "-p", "old"
    assert "ADMIN_PRIV" in backup(new.address(), "create", f"{folder}2", *flags, status=1)
    events = call(new, "GET", "_audit").json()["data"]["events"]
    details = {event["action"]: event["detail"] for event in events}
    assert {"table_import", "create_user", "grant", "set_time_zone"} <= set(details)
    assert details["cluster_restore"] == "a b, d, e" and details["job_import"] == "open"
    assert SECRET not in str(events) + output + new.leader().log()
    assert "cluster_backup" in call(c, "GET", "_audit?limit=1000").text()


@pytest.mark.slow
@pytest.mark.usefixtures("runs_kafka_client")
def test_conflicts_and_interruptions_of_a_cluster_restore(cluster):
    c, folder = start(cluster)
    c.sql("CREATE DATABASE e")
    for db in "de":
        c.create_table("t", "k INT", db=db)
        c.load_ok("t", "1\n", db=db)
    add_users(c)
    source = "'kafka_broker_list' = '127.0.0.1:1', 'kafka_topic' = 't', 'kafka_partitions' = '0'"
    source += ", 'kafka_offsets' = 'OFFSET_END'"
    c.sql("CREATE USER gone IDENTIFIED BY 'old'")
    c.sql("GRANT LOAD_PRIV ON d.t TO gone")
    for user, db in ("boss", "e"), ("gone", "d"):
        create = f"CREATE ROUTINE LOAD {db}.j ON t FROM KAFKA ({source})"
        tide.run("tidegate", "sql", "--url", c.address(), "-u", user, "-p", "old", create)
    c.sql("DROP USER gone")  # the new cluster may have a user of that name
    c.sql("DROP USER boss")  # its successor does not own the job
    c.sql("CREATE USER boss IDENTIFIED BY 'old'")
    c.sql("GRANT ADMIN_PRIV ON *.* TO boss")
    backup(c.address(), "create", folder, "--all")
    new = cluster()
    new.sql("CREATE USER boss IDENTIFIED BY 'new'")
    new.sql("GRANT ADMIN_PRIV ON *.* TO boss")
    boss = "-u", "boss", "-p", "new"

    def refused(error, *flags):
        before = databases(new), new.sql("SHOW ALL GRANTS")["data"]
        assert error in backup(new.address(), "restore", folder, "--all", *flags, status=1)
        assert (databases(new), new.sql("SHOW ALL GRANTS")["data"]) == before

    refused("user boss exists")
    refused("--only", "-D", "x")
    new.sql("CREATE USER ann IDENTIFIED BY 'old'")
    refused("ADMIN_PRIV", "-u", "ann", "-p", "old")
    new.sql("GRANT DROP_PRIV ON d.* TO ann")
    refused("user ann exists", *boss)
    new.sql("DROP USER ann")
    new.sql("CREATE DATABASE e")
    refused("database e exists", *boss)
    new.sql("ALTER DATABASE e RENAME other")
    new.sql("SET GLOBAL time_zone = 'Asia/Tokyo'")
    refused("time zone", *boss)
    new.sql("DROP DATABASE other")

    for step in "_stream_load", "GRANT", "/_job":
        with proxy(new, once(step, lambda: process.kill())) as url:  # noqa: B023
            command = [f"{tide.BIN}/tidegate", "backup", "restore", "--url", url, *boss, folder]
            command.append("--all")
            process = subprocess.Popen(command)
            assert process.wait(tide.DEADLINE_S) < 0
        assert [name[:10] for name in databases(new)] == ["__restore_"] * 2
    with proxy(new, once("/_job", lambda: new.sql("CREATE DATABASE e"))) as url:
        assert "already used" in backup(
            url, "restore", folder, "--all", *boss, "--retry", 0, status=1
        )
    assert "d" not in databases(new)
    new.sql("DROP DATABASE e")

    seen = set()

    def lose_first_response(request):
        is_new = request not in seen
        seen.add(request)
        return is_new and ("/_job" in request or "_finish_restore" in request)

    with proxy(new, lose_first_response) as url:
        assert "boss runs the restore, and keeps" in backup(url, "restore", folder, "--all", *boss)
    assert databases(new) == {"d", "e"}
    assert [contents(new, db) for db in "de"] == [contents(c, db) for db in "de"]
    assert new.sql("SHOW ALL GRANTS")["data"] == c.sql("SHOW ALL GRANTS")["data"]
    (job,) = new.sql("SHOW ROUTINE LOAD", "e")["data"]
    assert "PAUSED" in job and "boss" not in job
    assert '{"0":"OFFSET_TIME"}' in job  # not the end as of RESUME
    assert "gone" not in new.sql("SHOW ROUTINE LOAD", "d")["data"][0]
    for body in "", "AAAA", "!":
        assert tide.request(new.address(), "POST", "/api/e/_job", body).status == 400
    refused("database d exists", *boss)

    ours, theirs = pty.openpty()
    command = [f"{tide.BIN}/tidegate", "backup", "restore", "--url", new.address(), folder]
    subprocess.run([*command, "--only", "e", "-D", "f"], stderr=theirs, check=True)
    os.close(theirs)
    assert re.search(rb"\[[# ]+\] +\d+ %", os.read(ours, 4096))
    os.close(ours)
    assert contents(new, "f") == contents(c, "e")
    assert new.sql("SHOW ROUTINE LOAD", "f")["data"] == []
