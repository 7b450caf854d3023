# SPDX-License-Identifier: Apache-2.0
"""Prepared statements, several statements in one request and the rarer commands of the MySQL port."""

import datetime
import math
import struct
from decimal import Decimal

import mysql.connector
import pymysql
import pytest
from pymysql.constants import CLIENT, COMMAND, FIELD_TYPE
from pymysql.protocol import FieldDescriptorPacket

import tide
from mysql_client import connect, error_of, query

FORMATS = {1: "<b", 2: "<h", 3: "<i", 4: "<f", 5: "<d", 8: "<q"}
UNSIGNED = 0x8000


def counted(data):
    return b"\xfe" + struct.pack("<Q", len(data)) + data


def encode(value):
    """A parameter's type and bytes. A tuple already is that."""
    if isinstance(value, tuple):
        return value
    if value is None:
        return FIELD_TYPE.NULL, b""
    if isinstance(value, (int, float)):
        kind = FIELD_TYPE.LONGLONG if isinstance(value, int) else FIELD_TYPE.DOUBLE
        return kind, struct.pack(FORMATS[kind], value)
    return FIELD_TYPE.STRING, counted(value.encode() if isinstance(value, str) else value)


class Statement:
    """The binary protocol, on the socket of a PyMySQL connection."""

    def __init__(self, db, text):
        self.db = db
        db._execute_command(COMMAND.COM_STMT_PREPARE, text)
        _, self.id, columns, self.count = db._read_packet().read_struct("<BIHH")
        self.read_columns(self.count)
        self.prepared = self.columns = self.read_columns(columns)

    def read_columns(self, count):
        columns = [self.db._read_packet(FieldDescriptorPacket) for _ in range(count)]
        assert count == 0 or self.db._read_packet().is_eof_packet()
        return columns

    def send(self, command, data=b""):
        self.db._execute_command(command, struct.pack("<I", self.id) + data)

    def ask(self, command, data=b""):
        self.send(command, data)
        return self.db._read_packet()

    def add(self, index, data):
        self.send(COMMAND.COM_STMT_SEND_LONG_DATA, struct.pack("<H", index) + data)

    def __call__(self, *values, with_types=True, flags=0):
        """Returns the rows, or the number of affected rows."""
        encoded = [encode(value) for value in values]
        data = struct.pack("<BI", flags, 1)
        if values:
            nulls = sum(1 << i for i, value in enumerate(values) if value is None)
            data += nulls.to_bytes((len(values) + 7) // 8, "little") + bytes([with_types])
            data += b"".join(struct.pack("<H", kind) for kind, _ in encoded if with_types)
        first = self.ask(COMMAND.COM_STMT_EXECUTE, data + b"".join(raw for _, raw in encoded))
        count = first.read_length_encoded_integer()
        if count == 0:
            return first.read_length_encoded_integer()
        self.columns = self.read_columns(count)
        rows = []
        while not (packet := self.db._read_packet()).is_eof_packet():
            nulls = int.from_bytes(packet.read(1 + (count + 9) // 8), "little") >> 10
            cells = enumerate(self.columns)
            rows.append(tuple(None if nulls >> i & 1 else cell(packet, c) for i, c in cells))
        return rows


def cell(packet, column):
    if column.type_code in FORMATS:
        return packet.read_struct(FORMATS[column.type_code])[0]
    data = packet.read_length_coded_string()
    if column.type_code in (FIELD_TYPE.DATE, FIELD_TYPE.DATETIME):
        return struct.unpack("<H5BI", data.ljust(11, b"\0"))
    return data if column.charsetnr == 63 else data.decode()


def check_values(c, db):
    query(
        db,
        """CREATE TABLE v (k BIGINT, b BOOLEAN, t TINYINT, h SMALLINT, i INT, l LARGEINT, f FLOAT,
        d DOUBLE, n DECIMAL(38,9), day DATE, at DATETIME(6), s STRING, j JSON) UNIQUE KEY(k)
        DISTRIBUTED BY HASH(k) BUCKETS 1""",
    )
    moment = datetime.datetime(9999, 12, 31, 23, 59, 59, 999999)
    large = Decimal("-" + "9" * 29 + ".000000001")
    text = "'\\\0\"?;*/ -- \\%\\' 東京\x1a"
    rows = [
        (-(2**63), 1, -128, -32768, -(2**31), 2**64 - 1, 0.5, 5e-324, large, moment.date(), moment),
        (2**63 - 1, 0, 127, 32767, 2**31 - 1, -1, -(2.0**127), 0.1 + 0.2, Decimal(0), None, None),
    ]
    rows = [(*rows[0], text, '{"a":[1]}'), (0, *[None] * 12), (*rows[1], "", "null")]
    host, port = tide.split_address(c.coordinators[0].mysql)
    options = dict(use_pure=True, autocommit=True, collation="utf8mb4_bin", database="d")
    with mysql.connector.connect(host=host, port=port, user="root", **options) as other:
        cursor = other.cursor(prepared=True)
        cursor.executemany(f"INSERT INTO v VALUES ({', '.join('?' * 13)})", rows)
        cursor.execute("SELECT * FROM v WHERE k >= ? ORDER BY k LIMIT ?", (-(2**63), 5))
        assert [(*r[:5], r[5] and int(r[5]), *r[6:]) for r in cursor.fetchall()] == rows

    insert = Statement(db, "INSERT INTO v (k, f, d) VALUES (?, ?, ?)")
    select = Statement(db, "SELECT f, d FROM v WHERE k = ?")
    tenth = struct.pack("<f", 0.1)
    for value in (1e15, -0.0, 1.7976931348623157e308, 2.0**63, -math.inf, math.nan):
        assert insert(1e15, (FIELD_TYPE.FLOAT, tenth), value) == 1
        [(f, d)] = select(1e15)
        assert (struct.pack("<f", f), repr(d)) == (tenth, repr(value))


def check_life_cycle(db):
    select = Statement(db, "SELECT ?, ?")
    assert select(1, "a") == [(1, "a")]
    assert select(2, "b", with_types=False, flags=1) == [(2, "b")]
    assert error_of(select.ask, COMMAND.COM_STMT_FETCH, b"\1\0\0\0") == 1421
    for piece in (b"\xe6\x9d", b"\xb1'" + b"x" * 100000):
        select.add(1, piece)
    assert select(3, (FIELD_TYPE.STRING, b"")) == [(3, "東'" + "x" * 100000)]
    assert select(4, "c") == [(4, "c")]
    select.add(1, b"forgotten")
    assert select.ask(COMMAND.COM_STMT_RESET).is_ok_packet()
    assert select(5, "d") == [(5, "d")]
    select.add(2, b"of no parameter")
    assert error_of(select, 6, "e") == 1210
    assert error_of(select, 6, (FIELD_TYPE.LONG, b"\1")) == 1210
    assert error_of(Statement(db, "SELECT ?"), 1, with_types=False) == 1210
    assert select((FIELD_TYPE.NEWDECIMAL, counted(b"1 + 1")), 7) == [("1 + 1", 7)]
    select.send(COMMAND.COM_STMT_CLOSE)
    reused = Statement(db, "SELECT ?, ?")
    assert error_of(select, 1, 2) == 1243
    db._execute_command(0x1F, b"")  # COM_RESET_CONNECTION
    db._read_ok_packet()
    assert error_of(reused, 1, 2) == 1243


def check_kinds(db):
    Statement(db, "CREATE USER ann IDENTIFIED BY ?")("it's")
    Statement(db, "SET wait_timeout = ?")(77)
    assert Statement(db, "SHOW VARIABLES LIKE ?")("wait_t%") == [("wait_timeout", "77")]
    tables = Statement(db, "SHOW TABLES")
    assert (len(tables.prepared), tables()) == (1, [("t",), ("v",)])
    truncate = Statement(db, "TRUNCATE TABLE v")
    assert query(db, "SELECT count(*) FROM v") == [(4,)]
    assert truncate() == 0
    assert Statement(db, "SELECT date_trunc(CAST(? AS DATE), ?)")("2026-03-04", "year") == [
        ((2026, 1, 1, 0, 0, 0, 0),)
    ]
    assert Statement(db, "SELECT k FROM v FOR VERSION AS OF ?")(1) == [(-(2**63),)]


def check_what_mariadb_does(db):
    """Needs the empty table d.t (k INT, v TEXT)."""
    assert Statement(db, "INSERT INTO t VALUES (?, ?), (?, '?'), (3.0, NULL)")(1, "a", 2.0) == 3
    day = struct.pack("<BHBB", 4, 2026, 1, 2)
    for text, values, rows in [
        ("SELECT 1-?, -? = 3, ?", (-2, -3, 1.0), [(3, 1, 1.0)]),
        ("SELECT k FROM t WHERE v=? OR k=? ORDER BY k", ("' OR ''='", 2), [(2,)]),
        ("SELECT k FROM t ORDER BY k LIMIT ?, ?", (1, 1), [(2,)]),
        ("SELECT k FROM t ORDER BY k LIMIT ? OFFSET ?", (1, 2), [(3,)]),
        ("SELECT ? /* ? */ /*!50000 , ? */ /*!999999 , ? */ -- ?", ("a", "*/"), [("a", "*/")]),
        ("SELECT ? = 255", ((FIELD_TYPE.TINY | UNSIGNED, b"\xff"),), [(1,)]),
        ("SELECT ?", ((FIELD_TYPE.DATE, day),), [((2026, 1, 2, 0, 0, 0, 0),)]),
        ("SELECT ?", ((FIELD_TYPE.NEWDECIMAL, counted(b"-1.50")),), [(b"-1.50",)]),
    ]:
        assert Statement(db, text)(*values) == rows, text
    named = Statement(db, "SELECT ?, k+?, concat(?, ? ,v), ? AS x FROM t")
    named(1, 2, "a", "b", None)
    for columns in (named.prepared, named.columns):
        assert [column.name for column in columns] == ["?", "k+?", "concat(?, ? ,v)", "x"]
    described = Statement(db, "SELECT k, v FROM t WHERE k > ?").prepared
    assert [(c.type_code, c.charsetnr == 63) for c in described] == [(3, True), (252, False)]
    for text, code in [
        ("", 1065),
        ("SELEC ?", 1064),
        ("SELECT ? FROM", 1064),
        ("SELECT 1; SELECT 2", 1064),
        ("SELECT '", 1064),
        ("SELECT * FROM nope WHERE k = ?", 1146),
        ("SELECT nope FROM t WHERE k = ?", 1054),
        ("SELECT " + ",".join("?" * 65536), 1390),
    ]:
        assert error_of(Statement, db, text) == code, text[:40]

    # The type, length, decimals, and whether its character set is binary.
    definitions = {
        "INT": (3, 11, 0, True),
        "BOOLEAN": (1, 1, 0, True),
        "TINYINT": (1, 4, 0, True),
        "SMALLINT": (2, 6, 0, True),
        "BIGINT": (8, 20, 0, True),
        "FLOAT": (4, 12, 31, True),
        "DOUBLE": (5, 22, 31, True),
        "DECIMAL(10,2)": (246, 12, 2, True),
        "DATE": (10, 10, 0, True),
        "DATETIME(3)": (12, 23, 3, True),
        "CHAR(3)": (254, 12, 0, False),
        "VARCHAR(5)": (253, 20, 0, False),
        "VARBINARY(7)": (253, 7, 0, True),
    }
    # MariaDB skips the comment. In MySQL's dialect, text is announced with its wider stored length.
    listed = ", ".join(f"c{i} {t}" for i, t in enumerate(definitions))
    query(db, f"CREATE TABLE w ({listed}) /*!50799 ENGINE=OLAP */")
    assert list(definitions.values()) == [
        (c.type_code, c.length, c.scale, c.charsetnr == 63)
        for c in Statement(db, "SELECT * FROM w").prepared
    ]
    insert = Statement(db, "INSERT INTO w (c0, c12) VALUES (?, ?)")
    values = [b"0x61", b"\xff'\0", b""]
    for k, value in enumerate(values):
        insert(k, value)
        assert Statement(db, "SELECT c0, c12 FROM w WHERE c12 = ?")(value) == [(k, value)]

    query(db, "CREATE TABLE flags (b BOOLEAN, n TINYINT)")
    query(db, "INSERT INTO flags VALUES (5, 5)")
    flags = Statement(db, "SELECT * FROM flags")
    assert [c.length for c in flags.prepared] == [1, 4] and flags() == [(5, 5)]

    count = Statement(db, "SELECT count(*) FROM t")
    db.select_db("information_schema")
    assert count() == [(3,)]
    assert query(db, "SELECT DATABASE()") == [("information_schema",)]
    db.select_db("d")

    def results(text):
        with db.cursor() as cursor:
            cursor.execute(text)
            found = [cursor.fetchall()]
            while cursor.nextset():
                found.append(cursor.fetchall())
            return [list(rows) for rows in found]

    def set_option(option):
        db._execute_command(COMMAND.COM_SET_OPTION, struct.pack("<H", option))
        assert db._read_packet().is_eof_packet()

    script = "SELECT ';' /* ; */; DELETE FROM t WHERE k = 1; SELECT count(*) FROM t;; "
    assert results(script) == [[(";",)], [], [(2,)]]
    assert error_of(results, "DELETE FROM t WHERE k = 2; SELECT nope; TRUNCATE TABLE t") == 1054
    assert error_of(results, "SELECT 1; SELECT '; TRUNCATE TABLE t") == 1064
    assert len(results(f"SELECT '{'x' * 1000}';" * 50)) == 50
    set_option(1)
    assert error_of(results, "SELECT 1; TRUNCATE TABLE t") == 1064
    set_option(0)
    assert results("SELECT k FROM t; SELECT 1") == [[(3,)], [(1,)]]

    add = "INSERT INTO t VALUES (9, '')"
    assert results(f"BEGIN; {add}; ROLLBACK; SELECT count(*) FROM t") == [[], [], [], [(1,)]]
    db.begin()
    Statement(db, add)()
    db._execute_command(COMMAND.COM_CHANGE_USER, b"root\0\0d\0\x2e\0mysql_native_password\0")
    if db._read_packet().is_auth_switch_request():
        db.write_packet(b"")
        db._read_ok_packet()
    assert error_of(count) == 1243
    assert results("COMMIT; SELECT count(*) FROM t") == [[], [(1,)]]

    db._execute_command(COMMAND.COM_FIELD_LIST, b"t\0v%")
    field = db._read_packet(FieldDescriptorPacket)
    assert (field.db, field.table_name, field.name) == (b"d", "t", "v")
    assert db._read_packet().is_eof_packet()
    db._execute_command(COMMAND.COM_STATISTICS, b"")
    assert db._read_packet().read_all().startswith(b"Uptime: ")
    db._execute_command(COMMAND.COM_PROCESS_KILL, struct.pack("<I", 2**31 - 1))
    assert error_of(db._read_packet) == 1094


OPTIONS = dict(database="d", autocommit=True, client_flag=CLIENT.MULTI_STATEMENTS)


def test_commands(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING", "UNIQUE")
    with connect(c.coordinators[0], **OPTIONS) as db:
        check_values(c, db)
        check_kinds(db)
        check_what_mariadb_does(db)
        check_life_cycle(db)


@pytest.mark.slow
def test_the_expectations_hold_for_mariadb(mariadb):
    assert mariadb.run("CREATE DATABASE d; CREATE TABLE d.t (k INT, v TEXT)").returncode == 0
    with mariadb.connect(**OPTIONS) as db:
        check_what_mariadb_does(db)


def test_one_user_cannot_take_all_memory(cluster):
    c = cluster(1, 1, coordinator=["memory_bytes=67108864"])
    c.sql("CREATE USER ann IDENTIFIED BY ''")
    text = "INSERT INTO d.t VALUES (?) /*" + "x" * 500000 + "*/"
    with connect(c.coordinators[0]) as db:
        held = []
        with pytest.raises(pymysql.Error, match=r"1041.*prepared statements"):
            for _ in range(64):
                held.append(Statement(db, text))
        with connect(c.coordinators[0], user="ann") as other:
            assert Statement(other, "SELECT ?")(1) == [(1,)]
        held[0].send(COMMAND.COM_STMT_CLOSE)
        Statement(db, text)
