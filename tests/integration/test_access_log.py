# SPDX-License-Identifier: Apache-2.0
"""Refusals and requests in the log (docs/operate/security.md#the-access-log)."""

import re

import pymysql
import pytest

import tide
from test_connector_reads import ScanError, make_plan, read
from test_users import PASSWORD, User, create_tables, denied, with_lease

VALUE = 7654321987  # stands for a user's data; no port, time or id contains it
CLIENT = "127.0.0.2"  # the nodes have 127.0.0.1
SCAN = '"GET /api/{db}/{table}/_scan"'
THRIFT_LOGIN = {"user": "ann", "password": PASSWORD}


def start(cluster, *options):
    c = create_tables(cluster(1, 1, list(options), list(options)))
    c.load_ok("t", b"1\n")
    ann = User(c, "ann", "SELECT_PRIV, LOAD_PRIV ON d.t")
    with_lease(lambda: ann.get("d/t/_scan"))
    return c, ann, *c.nodes()


def send(node, method, path, body=None, user="ann", password=PASSWORD, **headers):
    auth = tide.basic_auth(user, password)
    return with_lease(
        lambda: tide.request(node.http, method, path, body, headers, auth=auth, source=CLIENT)
    )


def expect(node, event, port, action, tables, outcome, user="ann", peer=CLIENT):
    node.wait_log(
        f" access {event} user={user} peer={peer} port={port} action={action} tables={tables} "
        f"outcome={outcome}"
    )


def access_lines(c):
    return [line for node in c.nodes() for line in node.log().splitlines() if " access " in line]


def test_refusals_on_every_port(cluster):
    c, ann, coordinator, participant = start(cluster)
    for node in c.nodes():
        assert send(node, "GET", "/api/d/secret/_scan").status == 403
        expect(node, "denied", "http", SCAN, "d.secret", "NO_PRIVILEGE status=403")
        assert denied(send(node, "PUT", "/api/d/secret/_stream_load", b"1\n"))
        load = '"PUT /api/{db}/{table}/_stream_load"'
        expect(node, "denied", "http", load, "d.secret", "NO_PRIVILEGE status=200")
        assert send(node, "GET", "/api/d/t/_scan", password="wrong").status == 401
        expect(node, "login_failed", "http", SCAN, "d.t", "DENIED")
        assert send(node, "GET", "/api/d/t/_scan", user="typed_password").status == 401
        expect(node, "login_failed", "http", SCAN, "d.t", "DENIED", user="(unknown)")
        commit = {"txn_id": str(c.precommit("secret", b"1\n")), "txn_operation": "commit"}
        assert denied(send(node, "PUT", "/api/d/_stream_load_2pc", **commit))
        expect(node, "denied", "http", '"PUT /api/{db}/_stream_load_2pc"', "d.*", "NO_PRIVILEGE")

    with pytest.raises(pymysql.OperationalError, match="Access denied"):
        ann.mysql("wrong", bind_address=CLIENT)
    expect(coordinator, "login_failed", "mysql", '"login"', "-", "DENIED")
    with ann.mysql(bind_address=CLIENT) as db:
        for statement, node, action, tables in (
            ("SELECT * FROM d.t JOIN d.secret USING (k)", participant, "SELECT", "d.t,d.secret"),
            ("DROP TABLE d.secret", coordinator, "DROP TABLE|TABLES", "d.secret"),
            ("SELECT * FROM d.`a\nuser=root`", participant, "SELECT", "d.a%0Auser%3Droot"),
        ):
            with pytest.raises(pymysql.MySQLError, match="Access denied"):
                db.cursor().execute(statement)
            expect(node, "denied", "rpc", f'"{action}"', tables, "NO_PRIVILEGE")

    plan, thrift = make_plan(c, table="secret"), ("thrift", '"open_scanner"')
    with pytest.raises(ScanError, match="Access denied"):
        read(plan, user="ann", password="wrong")
    expect(participant, "login_failed", *thrift, "-", "DENIED", peer="127.0.0.1")
    with pytest.raises(ScanError, match="Access denied"):
        read(plan, **THRIFT_LOGIN)
    expect(participant, "denied", *thrift, "d.secret", "NO_PRIVILEGE", peer="127.0.0.1")
    assert not [line for line in access_lines(c) if re.search("access request|typed_", line)]


@pytest.mark.slow
def test_suppressed_refusals_are_counted(cluster):
    c, _, *nodes = start(cluster)
    for node in nodes:
        for i in range(100):
            assert send(node, "GET", f"/api/d/x{i}/_scan").status == 403

    def counts(node):
        log = node.log()
        suppressed = sum(map(int, re.findall(r"access suppressed refusals=(\d+)", log)))
        return log.count("access denied"), suppressed

    for node in nodes:
        tide.wait_until("every refusal is logged or counted", lambda n=node: sum(counts(n)) == 100)
        assert counts(node)[1] > 0


def test_requests_on_every_port(cluster):
    c, ann, coordinator, participant = start(cluster, "log_requests=true")
    c.sql("CREATE VIEW d.v AS SELECT k FROM d.t")
    c.sql("GRANT SELECT_PRIV ON d.v TO ann")

    # Only the coordinator knows the client of a request that it relays.
    assert send(coordinator, "GET", f"/api/d/t/_scan?where=k%3C{VALUE}").status == 200
    expect(coordinator, "request", "http", SCAN, "d.t", "RELAYED status=200")
    first = send(participant, "GET", "/api/d/t/_scan")
    expect(participant, "request", "http", SCAN, "d.t", "OK status=200")
    table_id = first.headers["x-tidegate-table-id"]
    send(
        participant,
        "GET",
        f"/api/d/t/_scan?format=arrow&for_backup=true&version=1&table_id={table_id}",
    )
    participant.wait_log(f"tables=d.t,d.(id:{table_id}) ")
    bad_row = send(participant, "PUT", "/api/d/t/_stream_load", f"x{VALUE}\n", strict_mode="true")
    assert bad_row.json()["Status"] == "Fail"
    load = '"PUT /api/{db}/{table}/_stream_load"'
    expect(participant, "request", "http", load, "d.t", "DATA_QUALITY status=200")
    assert send(participant, "GET", f"/no/route/{VALUE}").status == 404
    expect(participant, "request", "http", '"GET -"', "-", "FAILED status=404", user="-")

    query = "POST", "/api/query/internal/d"
    send(coordinator, *query, f'{{"stmt": "SELECT * FROM v WHERE k < {VALUE}"}}')
    expect(participant, "request", "rpc", '"SELECT"', "d.v,d.t", "OK")
    send(coordinator, *query, f'{{"stmt": "SELECT x{VALUE} FROM t"}}')
    action = '"POST /api/query/{catalog}/{db}"'
    expect(coordinator, "request", "http", action, "-", "UNKNOWN_COLUMN status=200")

    with ann.mysql(bind_address=CLIENT, autocommit=True) as db, db.cursor() as cursor:
        expect(coordinator, "request", "mysql", '"login"', "-", "OK")
        cursor.execute(f"DELETE FROM d.t WHERE k > {VALUE}")
        expect(coordinator, "request", "mysql", '"INSERT|REPLACE|UPDATE|DELETE"', "-", "OK")
        expect(participant, "request", "rpc", '"DELETE"', "d.t", "OK")
        cursor.execute("BEGIN")  # needs no other node
        expect(coordinator, "request", "mysql", '"BEGIN"', "-", "OK")
        cursor.execute("SHOW CREATE TABLE d.t")
        expect(coordinator, "request", "rpc", '"SHOW CREATE TABLE"', "d.t", "OK")
        with pytest.raises(pymysql.MySQLError):
            cursor.execute(f"x{VALUE}")
        expect(coordinator, "request", "mysql", '"-"', "-", "FAILED")

    assert read(make_plan(c, rest=f"where k < {VALUE}", auth=ann.auth), **THRIFT_LOGIN) == [(1,)]
    for action in '"open_scanner"', '"get_next"', '"close_scanner"':
        expect(participant, "request", "thrift", action, "d.t", "OK", peer="127.0.0.1")
    assert not [line for line in access_lines(c) if str(VALUE) in line or PASSWORD in line]
