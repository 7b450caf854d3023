# SPDX-License-Identifier: Apache-2.0
"""Invalid input is rejected with a clear message and has no side effects."""

import contextlib
import shlex

import pytest

import tide

FILTERED = "[DATA_QUALITY_ERROR]too many filtered rows"
STRICT = {"strict_mode": "true"}
JSON = {"format": "json"}
LINES = JSON | {"read_json_by_line": "true"}


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1) as c:
        c.sql("CREATE DATABASE d")
        c.create_table("t", "k INT NOT NULL, v VARCHAR(3), x DECIMAL(4,1)", buckets=2)
        yield c


def test_failed_load_leaves_nothing(c):
    for headers, body, message in [
        ({}, "1,a,1\n2,b\n", FILTERED),
        ({}, "1,a,1\n2,b,2,c\n", FILTERED),
        ({}, "x,a,1\n", FILTERED),
        (STRICT, "1,a,nothing\n", FILTERED),
        (STRICT, "1,abcdef,1\n", FILTERED),
        (STRICT, "1,a,12345.6\n", FILTERED),
        ({}, b"1,\xff\xfe,1\n", FILTERED),
        (LINES, '{"k":1}\n{"k":\n', FILTERED),
        (LINES, '{"z":1}\n', FILTERED),
        (JSON | {"strip_outer_array": "true"}, '[{"k":1},{"k":2]', ""),
        ({"columns": "k, nowhere, k"}, "1,2,3\n", ""),
        (JSON | {"jsonpaths": "nonsense"}, "{}\n", ""),
        ({"txn_id": "abc", "two_phase_commit": "true"}, "1\n", "txn_id"),
        ({"compress_type": "gz"}, "this is not gzip", ""),
    ]:
        tide.assert_load_failed(c.load("t", body, {"column_separator": ","} | headers), message)
        assert c.scan("t") == []
        status = c.coordinators[0].get("/api/cluster").text()
        assert '"open":0' in status and '"publishing":0' in status
    metrics = c.participants[0].metrics()
    assert any(count for name, count in metrics.items() if "tidegate_loads_total" in name)


def test_invalid_statements(c):
    rest = "DISTRIBUTED BY HASH(k) BUCKETS"
    for statement, cause in [
        ("CREATE TABEL t (k INT)", "TABEL"),
        ("CREATE TABLE u (k INT", "line 1, column 22"),
        (f"CREATE TABLE u (k WIDGET) DUPLICATE KEY(k) {rest} 1", "WIDGET"),
        (f"CREATE TABLE u (k INT) DUPLICATE KEY(zz) {rest} 1", "zz"),
        (f"CREATE TABLE u (k INT, vv INT, vv INT) DUPLICATE KEY(k) {rest} 1", "vv"),
        (f"CREATE TABLE u (k INT) DUPLICATE KEY(k) {rest} 0", "bucket"),
        (f"CREATE TABLE t (k INT) DUPLICATE KEY(k) {rest} 1", "exists"),
        ("CREATE DATABASE d", "exists"),
        ("DROP TABLE nowhere", "nowhere"),
        ("SHOW CREATE TABLE nowhere", "nowhere"),
        ("TRUNCATE TABLE nowhere", "nowhere"),
        ("UPDATE t SET v = 1", "UPDATE"),
        ("", ""),
    ]:
        message = c.sql(statement, "d", fails=True)
        assert message and cause in message
    assert "nobody" in c.sql("SHOW TABLES", "nobody", fails=True)
    for body in "", "{", "[]", '{"stmt":7}', '{"other":"x"}', '{"stmt":"DROP TABLE nowhere"}':
        response = tide.request(c.address(), "POST", "/api/query/default_cluster/d", body)
        assert response.status == 200 and response.json()["code"] != 0
    assert c.participants[0].get("/api/d/nowhere/_scan").status == 404


def test_corrupt_frames_close_connection(c):
    coordinator, participant = c.nodes()
    http = b"GET / HTTP/1.1\r\nHost: x\r\n\r\nGET / HTTP/1.1\r\n\r\n" + b"0123456789" * 7
    for address in coordinator.rpc, coordinator.raft, participant.rpc:
        for garbage in http, bytes((i * 167 + 13) % 256 for i in range(512)), bytes(512):
            with tide.connect(address, 30) as sock, contextlib.suppress(ConnectionResetError):
                sock.sendall(garbage)
                while sock.recv(4096):
                    pass
    assert c.end_txn(c.precommit("t", "1\ta\t1\n"), "abort")["status"] == "Success"
    assert coordinator.metric("tidegate_raft_links_refused_total") > 0
    for node in c.nodes():
        node.wait_log("WARN")
        assert node.metric("tidegate_rpc_bad_frames_total") > 0


@pytest.mark.parametrize("program", ["tidegate-coordinator", "tidegate-participant"])
def test_invalid_options(program, tmp_path):
    conf = tmp_path / "wrong.conf"
    conf.write_text("data_dir = /tmp\nhttp_prot = 8030\n")
    for args, status, causes in [
        (["--config", conf], 2, ["wrong.conf:2", "http_prot", "http_port"]),
        (["--http-port", 99999], 2, ["http_port"]),
        (["--no-such-flag"], 2, []),
        ([], 2, ["data_dir"]),
        (["--data-dir", tmp_path, "--host", "0.0.0.0"], 2, ["root_password"]),
        (["--config", tmp_path], 2, []),
        (["--config", "/nowhere.conf"], 2, ["/nowhere.conf"]),
        (["--help"], 0, ["http-port"]),
    ]:
        output = tide.run(program, *args, status=status)
        assert all(cause in output for cause in causes), output


def test_cli_errors(c, tmp_path):
    (tmp_path / "unrelated").touch()
    url = f"--url {c.address()}"
    for command, status, cause in [
        ("", 2, ""),
        ("dance", 2, ""),
        ("cluster start", 2, ""),
        ("cluster stop --dir /nowhere", 1, "/nowhere"),
        (f"cluster start --dir {shlex.quote(str(tmp_path))}", 1, "not empty"),
        ("sql --url 127.0.0.1:1 'SHOW DATABASES'", 1, "127.0.0.1:1"),
        (f"load --raw --url nonsense d.t {shlex.quote(__file__)}", 1, ""),
        ("load --raw d.t /nowhere", 1, ""),
        ("--help", 0, ""),
        ("cluster --help", 0, ""),
        ("txn -D d commit some_label", 2, "some_label"),
        (f"timeline -D d -t t {url}", 0, ""),
    ]:
        assert cause in tide.run("tidegate", *shlex.split(command), status=status)
    # Doris reports errors with HTTP 200; the tool must still exit with a failure.
    for command in "scan", "timeline":
        for args, cause in ("-t t -p wrong", "Access denied"), ("-t nowhere", "nowhere"):
            output = tide.run("tidegate", *f"{command} -D d {args} {url}".split(), status=1)
            assert cause in output and not output.startswith("{")
