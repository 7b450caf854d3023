# SPDX-License-Identifier: Apache-2.0
"""`tidegate mirror` against real PostgreSQL servers."""

import contextlib
import itertools
import pty
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pyarrow.compute as pc
import pytest

import tide
from mirrored import Mirrored
from postgres_server import Postgres

# Stored outside the row, so that updates of other columns omit it.
LARGE = "(SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 200))"
VALUES = {
    "boolean": ["t", "f"],
    "smallint": ["-32768", "32767"],
    "integer": ["-2147483648", "7"],
    "bigint": ["-9223372036854775808", "9223372036854775807"],
    "real": ["0.1", "NaN", "-Infinity", "3.4028235e38", "1e-45", "-0", "16777216"],
    "float8": ["0.30000000000000004", "NaN", "Infinity", "5e-324", "1.7976931348623157e308", "-0"],
    "numeric(12,2)": ["-26588.24", "0"],
    "numeric(38,10)": ["9" * 28 + "." + "9" * 10],
    "numeric": ["1.500", "NaN", "1e60"],
    "text": ["", "\\N", "a\tb\nc\r\\", 'é😀"\x01\b', " x ", "null", "NULL", "\ufeffa", "now()"],
    "varchar(5)": ["ééééé", "it's", "\\."],
    "char(4)": ["a", ""],
    "bytea": ["", "\\x00ff5c0a"],
    "date": ["0001-01-01", "9999-12-31", "2024-02-03"],
    "timestamp": ["0001-01-01", "9999-12-31 23:59:59.999999"],
    "timestamptz": ["2024-10-27 02:30:00.5+01", "1890-01-01 00:00+05", "9999-12-31 23:59:59Z"],
    "time": ["24:00", "01:02:03.000004"],
    "timetz": ["01:02+03"],
    "interval": ["-1 year 2 days 00:00:03.5"],
    "uuid": ["a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"],
    "json": ['{"a": 1,  "a": 2}', "null", '"12"'],
    "jsonb": ['{"b": [1.10, null]}', "null"],
    "int[]": ["{1,2,NULL}", "{}"],
    "text[]": ['{"a,b",NULL,"NULL"}', '{""," \t\n\x1f","\\\\N","\\"é😀",it\'s,],"null"}'],
    "boolean[]": ["{t,f,NULL}"],
    "real[]": ["{0.1,NaN,-Infinity,3.4028235e38,1e-45,-0}"],
    "float8[]": ["{0.30000000000000004,5e-324,1e100}"],
    "numeric(38,10)[]": ["{-0.5," + "9" * 28 + "}"],
    "date[]": ["{0001-01-01,9999-12-31}"],
    "timestamp[]": ['{2024-02-03,"9999-12-31 23:59:59.999999"}'],
    "timestamptz[]": ['{"2024-10-27 02:30:00.5+01"}'],
    "bytea[]": ['{"",ab}'],
    "inet": ["10.0.0.1/8", "::1"],
    "money": ["1234.5"],
    "varbit": ["0101"],
    "tstzrange": ["[2024-02-03,)"],
    "box": ["(1.1,2),(3,4)"],
    "mood": ["sad", "glad"],
}
ALL_TYPES = ", ".join(f"c{i} {kind}" for i, kind in enumerate(VALUES))
ODD_SETTINGS = """DateStyle='SQL,DMY' TimeZone='Asia/Kathmandu' IntervalStyle=sql_standard
    extra_float_digits=-5 bytea_output=escape default_transaction_isolation=serializable"""
TABLE = """CREATE TABLE t (k int PRIMARY KEY, a int, b varchar(9), n numeric(5,2), e mood[]);
    INSERT INTO t SELECT i, i, 'b' || i, i, '{sad}' FROM generate_series(1, 5) i"""
PARTITIONED = """CREATE TABLE p (k int PRIMARY KEY, v text) PARTITION BY RANGE (k);
    CREATE TABLE p0 PARTITION OF p FOR VALUES FROM (0) TO (10);
    CREATE TABLE p1 (v text, k int NOT NULL);
    ALTER TABLE p ATTACH PARTITION p1 FOR VALUES FROM (10) TO (20);
    INSERT INTO p VALUES (1, 'a'), (11, 'b')"""
NEW_PARTITION = "CREATE TABLE p2 PARTITION OF p FOR VALUES FROM (20) TO (30)"
INSTANT, LOCAL = "timestamp[us, tz=UTC]", "timestamp[us]"
WRITE = "UPDATE t SET k = k + 10 WHERE k = (SELECT min(k) FROM t)"


@contextlib.contextmanager
def mirrored(postgres, cluster):
    with contextlib.closing(Mirrored(postgres, cluster)) as m:
        m.source("CREATE TYPE mood AS ENUM ('sad', 'glad')")
        m.source(";".join(f"ALTER DATABASE {m.db} SET {s}" for s in ODD_SETTINGS.split()))
        yield m


@pytest.fixture
def m(postgres, node):
    with mirrored(postgres, node) as pair:
        yield pair


def literal(value):
    return "NULL" if value is None else f"$v${value}$v$"


def test_values_in_copy_and_stream(m):
    m.source(f"CREATE TABLE t (k serial PRIMARY KEY, {ALL_TYPES})")
    rows = (", ".join(map(literal, row)) for row in itertools.zip_longest(*VALUES.values()))
    insert = "INSERT INTO t VALUES " + ", ".join(f"(DEFAULT, {row})" for row in rows)
    m.source(insert)
    assert m.sync() == {"t"}
    m.source(insert)
    assert not m.sync()
    assert "t: equal, 18 rows" in m.run("--verify")


def test_instants_in_a_cluster_whose_zone_repeats_an_hour(postgres, cluster):
    c = cluster(1, 1)
    c.sql("SET GLOBAL time_zone = 'Europe/Berlin'")
    first, second = "'2024-10-27 02:30+02'", "'2024-10-27 02:30+01'"
    with mirrored(postgres, c) as m:
        m.source(
            "CREATE TABLE t (at timestamptz PRIMARY KEY, v timestamp); CREATE TABLE keyless (v int)",
            "ALTER TABLE keyless REPLICA IDENTITY FULL",
            f"INSERT INTO t VALUES ({first}, {first}), ({second}, {second})",
            "INSERT INTO keyless VALUES (1)",
        )
        m.sync()
        assert [str(kind) for kind in m.scan("t")[0].schema.types] == [INSTANT, LOCAL]
        m.source(
            f"UPDATE t SET at = '2100-01-01 00:00Z' WHERE at = {second}",
            f"ALTER TABLE keyless ADD at timestamptz DEFAULT {second}",
            f"INSERT INTO keyless VALUES (2, {first}); DELETE FROM keyless WHERE v = 1",
        )
        assert not m.sync()
        for kind in "timestamptz", "timestamp":
            m.source(f"ALTER TABLE t ALTER v TYPE {kind}")
            assert m.sync() == {"t"}
        m.run("--verify")


def test_no_load_counts_as_changing_values(m):
    m.source(f"CREATE TABLE t (k serial PRIMARY KEY, {ALL_TYPES})")
    m.sync()
    rows = (", ".join(map(literal, row)) for row in itertools.zip_longest(*VALUES.values()))
    m.source("INSERT INTO t VALUES " + ", ".join(f"(DEFAULT, {row})" for row in rows))
    m.source("DELETE FROM t WHERE k = 1")
    assert not m.sync()
    assert m.cluster.status(f"/api/_load_errors?db={m.db}")["loads"] == []


def test_values_as_defaults(m):
    cases = [(kind, value) for kind in VALUES for value in VALUES[kind]]
    for i in range(len(cases)):
        m.source(f"CREATE TABLE t{i} (k int PRIMARY KEY); INSERT INTO t{i} VALUES (1)")
    m.sync()
    for i, (kind, value) in enumerate(cases):
        m.source(
            f"INSERT INTO t{i} VALUES (2); ALTER TABLE t{i} ADD v {kind} DEFAULT {literal(value)}"
        )
    assert len(m.sync()) < len(cases) / 4


def test_values_as_keys(m):
    kinds = [kind for kind in VALUES if kind not in ("json", "box", "real", "float8")]
    for i, kind in enumerate(kinds):
        m.source(f"CREATE TABLE t{i} (k {kind}, v text, j int, PRIMARY KEY (j, k))")
        m.source(
            ";".join(f"INSERT INTO t{i} VALUES ({literal(v)}, {LARGE}, 1)" for v in VALUES[kind])
        )
    m.source(
        "CREATE TABLE one (k text PRIMARY KEY); INSERT INTO one VALUES ('\ufeffa'), (''), (' ')"
    )
    m.sync()
    m.source(";".join(f"UPDATE t{i} SET j = 2 WHERE k::text <> '\\N'" for i in range(len(kinds))))
    assert not m.sync()
    m.source(f"UPDATE t{kinds.index('text')} SET j = 3")  # a get cannot name the key \N
    m.sync()


def test_markers_of_debezium_are_data(m):
    text = "__debezium_unavailable_value"
    insert = f"""INSERT INTO t VALUES (DEFAULT, '{text}', '{text}', '["{text}"]', 'true')"""
    m.source(
        "CREATE TABLE t (k serial PRIMARY KEY, s text, b bytea, j json, __deleted text)", insert
    )
    m.sync()
    m.source(insert, "DELETE FROM t WHERE k = 1")
    assert not m.sync()


def test_keyless_table_needs_no_copy(m):
    m.source(f"CREATE TABLE t (large text, {ALL_TYPES}); ALTER TABLE t REPLICA IDENTITY FULL")
    rows = (", ".join(map(literal, row)) for row in itertools.zip_longest(*VALUES.values()))
    insert = "INSERT INTO t VALUES " + ", ".join(f"({LARGE}, {row})" for row in rows)
    double = "INSERT INTO t TABLE t"
    halve = "DELETE FROM t WHERE ctid IN (SELECT min(ctid) FROM t GROUP BY large)"
    m.source(insert, double)
    m.sync()
    for statements in (
        [halve],
        [insert, double, "UPDATE t SET c2 = 1", "ALTER TABLE t ADD x int DEFAULT 3", halve],
        ["TRUNCATE t", insert, "UPDATE t SET x = 4 WHERE c0"],
        ["DELETE FROM t"],
    ):
        m.source(*statements)
        assert not m.sync()


@pytest.mark.parametrize("rows, width", [(100001, 1), (40, 1000000)])
def test_large_keyless_table_stops_at_a_delete(m, rows, width):
    m.source(f"CREATE TABLE t AS SELECT k, repeat('x', {width}) FROM generate_series(1, {rows}) k")
    m.source("ALTER TABLE t REPLICA IDENTITY FULL")
    m.run("--once")
    m.source("DELETE FROM t WHERE k = 1")
    for _ in range(2):  # a service that restarts must not copy it each time
        assert re.search("table t is not mirrored: .* add a key", m.run("--once", status=1))
    if width > 1:
        m.source("ALTER TABLE t ADD PRIMARY KEY (k)")
    assert m.sync(*(["--retry", "t"] if width == 1 else [])) == {"t"}


def test_generated_columns(m):
    m.source(TABLE, PARTITIONED)
    add = "ALTER TABLE %s ADD %s int GENERATED ALWAYS AS (k * 2) %s"
    if m.postgres.version >= 18:
        m.source(add % ("t", "s", "STORED"), add % ("p", "s", "STORED"))
        m.source("ALTER TABLE t REPLICA IDENTITY FULL")
        m.sync()
        m.source(WRITE, "UPDATE p SET k = k + 1")
        assert not m.sync()
        m.source("ALTER TABLE t ALTER s SET EXPRESSION AS (k * 3), REPLICA IDENTITY DEFAULT")
        assert m.sync() == {"t"}
    for name in "gh":
        m.source(add % ("t", name, "VIRTUAL" if m.postgres.version >= 18 else "STORED"), WRITE)
        assert "table t is mirrored, but it lacks the generated columns" in m.run("--once")
    [[note]] = m.target("SELECT reason FROM _mirror WHERE name = 't'")
    assert note.endswith(": g, h") and f"t: equal, 5 rows, but {note}" in m.run("--verify")
    m.source(WRITE, "ALTER TABLE t DROP g, DROP h")
    assert not m.sync()


def test_labels_are_added_to_an_enum(m):
    add, rename = "ALTER TYPE mood ADD VALUE '%s'", "ALTER TYPE mood RENAME VALUE '%s' TO '%s'"
    insert = "INSERT INTO t VALUES (DEFAULT, '%s')"
    m.source("CREATE TABLE t (k serial PRIMARY KEY, e mood)", insert % "sad")
    m.sync()
    m.source(add % "a" + " BEFORE 'sad'", insert % "a")
    assert not m.sync()
    for statements in (
        [rename % ("sad", "blue")],
        [add % "b", insert % "b", rename % ("b", "c")],
        [add % "d", insert % "d", rename % ("d", "e"), add % "d"],
    ):
        m.source(*statements)
        assert m.sync() == {"t"}


@pytest.mark.parametrize("name", ["__DORIS_x", "K", "a\tb"])
def test_column_name_that_cannot_be_used(m, name):
    m.source(f'CREATE TABLE t (k int PRIMARY KEY, "{name}" int)')
    assert "run ALTER TABLE public.t RENAME" in m.run("--once", status=1)
    [[reason]] = m.target("SELECT reason FROM _mirror WHERE state = 'skipped'")
    m.source(reason.split("; run ")[1].replace("...", "other"))
    assert m.sync() == {"t"}


def test_progress_bar(m):
    m.source(TABLE, "ANALYZE t")
    ours, theirs = pty.openpty()
    with open(ours, "rb", 0) as terminal, open(theirs, "wb", 0) as device:
        child, shown = m.start("--once", stderr=device), b""
        device.close()
        with contextlib.suppress(OSError):  # EIO at the end
            while piece := terminal.read(4096):
                shown += piece
    assert child.wait() == 0
    assert re.search(rb"(?s)\[[# ]{30}\] +\d+ % .* MB/s\r\x1b\[K.* copied table t", shown), shown


def test_names(m):
    table = '"Order Détails`.x"'
    m.source(f'CREATE TABLE {table} ("a ""b" int PRIMARY KEY, "sel`ect,=" text, __op int)')
    m.source(f"INSERT INTO {table} VALUES (1, 'a', 1)")
    m.sync()
    m.source(f"INSERT INTO {table} VALUES (2, 'a', 1)")
    assert not m.sync()
    m.source("CREATE SCHEMA s; CREATE DOMAIN d AS int; CREATE TABLE s.t (k d PRIMARY KEY)")
    m.source("CREATE TABLE s.child () INHERITS (s.t); INSERT INTO s.child VALUES (2)")
    m.source("INSERT INTO s.t VALUES (1)")
    assert "no table 'typo'" in m.run("--once", "--tables", "s.*,typo", status=1)
    m.run("--once", "--tables", "s.*,-s.child")
    m.source("UPDATE s.t SET k = k + 2")
    m.run("--once")
    assert m.stored() == {"s__t": (["k"], ["(3,)"])}


# Statements, and the tables that need a new copy after them.
CHANGES = {
    "add": (
        f"ALTER TABLE t ADD x int DEFAULT 3; {WRITE}; ALTER TABLE t ADD y text; UPDATE t SET y = 'y' WHERE k = 4",
        "",
    ),
    "drop": (f"ALTER TABLE t DROP a; {WRITE}", ""),
    "rename": ("ALTER TABLE t RENAME a TO z; ALTER TABLE t RENAME k TO id; UPDATE t SET z = 0", ""),
    "widen": (
        "ALTER TABLE t ALTER b TYPE text, ALTER n TYPE numeric(30,2); UPDATE t SET n = 1e20 WHERE k = 3",
        "",
    ),
    "rename_table": ("ALTER TABLE t RENAME TO u; DELETE FROM u WHERE k = 3", ""),
    "rename_rewritten": ("ALTER TABLE t ALTER a TYPE bigint; ALTER TABLE t RENAME TO u", "u"),
    "rename_chain": ("ALTER TABLE p RENAME TO old; ALTER TABLE t RENAME TO p", ""),
    "drop_table": ("DROP TABLE t", ""),
    "truncate": ("TRUNCATE t; INSERT INTO t VALUES (3)", ""),
    "truncate_only": ("TRUNCATE t", ""),
    "cluster": ("CLUSTER t USING t_pkey", ""),
    "move_row": ("UPDATE p SET k = 12 WHERE k = 1; ALTER TABLE p ADD x int DEFAULT 3", ""),
    "empty_partition": (NEW_PARTITION, ""),
    "rewrite": ("ALTER TABLE t ALTER a TYPE int USING a * 2", "t"),
    "bigint": ("ALTER TABLE t ALTER a TYPE bigint", "t"),
    "bigint_key": ("ALTER TABLE t ALTER k TYPE bigint", "t"),
    "volatile": ("ALTER TABLE t ADD x float8 DEFAULT random()", "t"),
    "default_rewritten": ("ALTER TABLE t ADD x int DEFAULT 3; CLUSTER t USING t_pkey", "t"),
    "same_name": ("ALTER TABLE t DROP e, ADD e mood[]", "t"),
    "swap_columns": (
        "ALTER TABLE t RENAME a TO z; ALTER TABLE t RENAME b TO a; ALTER TABLE t RENAME z TO b",
        "t",
    ),
    "swap_tables": (
        "ALTER TABLE t RENAME TO u; ALTER TABLE p RENAME TO t; ALTER TABLE u RENAME TO p",
        "p",
    ),
    "new_key": ("ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (b)", "t"),
    "recreate": (f"DROP TABLE t; {TABLE}; {WRITE}", "t"),
    "enum": ("ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'", "t"),
    "unpublished": (
        f"ALTER PUBLICATION $P DROP TABLE t; {WRITE}; ALTER PUBLICATION $P ADD TABLE t",
        "t",
    ),
    "no_updates": (f"ALTER PUBLICATION $P SET (publish = 'insert'); {WRITE}", "t p"),
    "no_publication": (f"DROP PUBLICATION $P; {WRITE}", "t p"),
    "detach": ("ALTER TABLE p DETACH PARTITION p1", "p1"),
    "attach": (
        "CREATE TABLE q (LIKE p); INSERT INTO q VALUES (25); ALTER TABLE p ATTACH PARTITION q DEFAULT",
        "p",
    ),
    "truncate_partition": ("TRUNCATE p0", "p"),
    "brief_partition": (f"{NEW_PARTITION}; INSERT INTO p VALUES (25); DROP TABLE p2", "p"),
    "emptied_partition": (f"{NEW_PARTITION}; INSERT INTO p VALUES (25); TRUNCATE p2", "p"),
    "brief_partition_identity": (
        """ALTER TABLE p0 ALTER v SET NOT NULL; CREATE UNIQUE INDEX i ON p0 (v);
        ALTER TABLE p0 REPLICA IDENTITY USING INDEX i; UPDATE p SET k = 2 WHERE k = 1;
        ALTER TABLE p0 REPLICA IDENTITY DEFAULT""",
        "p",
    ),
}


@pytest.mark.parametrize("change", CHANGES)
def test_ddl(m, change):
    statements, copied = CHANGES[change]
    m.source(TABLE, PARTITIONED)
    m.start()
    m.wait_current()
    m.source(f"{WRITE}; {statements}".replace("$P", m.slot))
    m.wait_equal()
    m.children[0].terminate()
    assert m.children[0].wait() == 0
    assert not m.sync()
    assert set(re.findall(r"copied table (.*):", m.log())[2:]) == set(copied.split())


@pytest.mark.parametrize("identity", ["DEFAULT", "FULL", "USING INDEX t_u_key"])
def test_unchanged_large_values(m, identity):
    m.source("CREATE TABLE t (k int PRIMARY KEY, u int NOT NULL UNIQUE, n int, a text, b bytea)")
    insert = f"INSERT INTO t VALUES (%d, %d, 0, {LARGE}, {LARGE}::bytea)"
    move = "UPDATE t SET k = k + 10, u = u + 10"
    m.source(f"ALTER TABLE t REPLICA IDENTITY {identity}", insert % (1, 1))
    m.sync()
    m.source(
        insert % (2, 2),
        f"UPDATE t SET a = {LARGE}",
        move,
        insert % (1, 5),
        "DELETE FROM t WHERE k = 1",
        move,
        "UPDATE t SET n = 1",
    )
    assert not m.sync()
    m.source("TRUNCATE t", insert % (21, 21), "UPDATE t SET n = 2", move)
    assert not m.sync()


@pytest.mark.parametrize(
    "change",
    [
        "DELETE FROM t WHERE k = 3",
        "ALTER TABLE t DROP COLUMN a",
        "DROP TABLE t",
        "RESTORE TABLE t TO VERSION 1",
    ],
)
def test_change_in_tidegate(m, change):
    m.source(TABLE)
    m.sync()
    m.source(WRITE)
    m.sync()
    m.target(change)
    assert "t: not current: it was changed in Tidegate" in m.run("--verify", status=1)
    assert m.sync() == {"t"}


def test_database_is_dropped_or_has_the_name(m):
    m.source(TABLE)
    m.sync()
    m.cluster.sql(f"DROP DATABASE {m.db} FORCE")
    assert m.sync() == {"t"}
    m.target("CREATE TABLE p (mine INT)")
    m.source(PARTITIONED)
    assert f"{m.db}.p belongs to another table" in m.run("--once", status=1)
    assert m.stored()["p"] == (["mine"], [])


def test_table_was_a_partition_for_a_while(m):
    m.source(PARTITIONED, "CREATE TABLE q (LIKE p INCLUDING ALL)")
    m.sync()
    m.source(
        "ALTER TABLE p ATTACH PARTITION q DEFAULT",
        "INSERT INTO q VALUES (25)",
        "ALTER TABLE p DETACH PARTITION q",
    )
    assert m.sync() == {"p", "q"}


REWRITE = "ALTER TABLE t ALTER a TYPE int USING a * %d"
HISTORIES = {
    "lost_write": (WRITE, "SELECT"),
    "new_write": ("SELECT", WRITE),
    "copied_write": (WRITE, "SELECT"),
    "other_rewrite": (REWRITE % 2, REWRITE % 3),
    "other_default": ("ALTER TABLE t ADD x int DEFAULT 2", "ALTER TABLE t ADD x int DEFAULT 3"),
}


@pytest.mark.parametrize("history", HISTORIES)
def test_source_returns_to_a_disk_snapshot(m, history):
    """Its identifier, timeline and slot stay, and its new history passes the mirror's position."""
    server, data, saved = m.postgres, m.postgres.folder / "data", m.postgres.folder / "saved"
    advance = "SELECT pg_logical_emit_message(true, '', repeat('x', %d))"
    lost, new = HISTORIES[history]
    m.source(TABLE)
    m.sync()
    server.kill()
    subprocess.run(["cp", "-a", data, saved], check=True)
    server.start()
    m.source(lost, advance % 1e6)
    if history == "copied_write":
        m.target("DROP TABLE t")
    m.sync()
    server.kill()  # a crash also takes the slot back
    server.start()
    assert not m.sync()
    server.kill()
    shutil.rmtree(data)
    saved.rename(data)
    server.start()
    m.source(new, advance % 9e6)
    assert m.sync() == {"t"}


def test_rename_and_drop_wait_for_the_backlog(m):
    m.source(TABLE, PARTITIONED, "CREATE TABLE big (k serial PRIMARY KEY, v text)")
    m.sync()
    ends_batch = "INSERT INTO big (v) SELECT repeat('x', 1000000) FROM generate_series(1, 35)"
    m.source(f"{WRITE}; DELETE FROM p WHERE k = 1; {ends_batch}; TRUNCATE big")
    halfway = m.expected()
    m.source(f"INSERT INTO big (v) VALUES ('held back'); {WRITE}")
    m.source("DROP TABLE p; ALTER TABLE t RENAME TO u", TABLE)
    with m.use_proxy(rate=None).hold(b"held back"):
        child = m.start()
        tide.wait_until("the first batch is applied", lambda: m.stored() == halfway)
        child.kill()
    [lags] = m.target("SELECT lag_ms, lag_bytes, retained_bytes FROM _mirror WHERE oid = 0")
    assert lags[0] > 0 and 0 < lags[1] <= lags[2]
    assert m.states() == {None: "altering", "big": "current", "t": "altering", "p": "altering"}
    assert m.sync() == {"t"}
    assert "renamed table t to u" in m.log()
    assert set(m.states().values()) == {"current"}


def test_restart_while_columns_are_ahead(m):
    m.source(TABLE, "CREATE TABLE big (k serial PRIMARY KEY, v text)")
    m.sync()
    ends_batch = "INSERT INTO big (v) SELECT repeat('x', 1000000) FROM generate_series(1, 35)"
    m.source(f"{WRITE}; {ends_batch}; TRUNCATE big")
    m.source(f"INSERT INTO big (v) VALUES ('held back'); {WRITE}")
    m.source("ALTER TABLE t DROP a", WRITE)
    with m.use_proxy(rate=None).hold(b"held back"):
        child = m.start()
        tide.wait_until("the first batch is applied", lambda: 11 in m.scan("t")[0]["k"].to_pylist())
        child.kill()
    assert m.states()["t"] == "altering"
    assert not m.sync()


def test_table_of_another_owner(m):
    m.source(TABLE, PARTITIONED, f"CREATE USER {m.db} REPLICATION")
    m.source(f"GRANT CREATE ON DATABASE {m.db} TO {m.db}; ALTER TABLE t OWNER TO {m.db}")
    m.url = m.postgres.url(m.db, m.db)
    assert "copied table t" in m.run("--once", "--tables", "t")
    output = m.run("--once", "--tables", "*", status=1)
    commands = re.findall("^(?:GRANT|ALTER) .*", output, re.MULTILINE)
    assert "--tables '*,-public.p'" in output
    m.source(*commands)
    assert m.sync("--tables", "*") == {"p"}


ROLES = {
    "plain": "SELECT",
    "no_inherit": "ALTER ROLE {reader} NOINHERIT",
    "owner_is_member": "GRANT {reader} TO {app}",
    "superuser": "ALTER ROLE {app} SUPERUSER",
    "database_owner": "ALTER DATABASE {db} OWNER TO {app}; ALTER TABLE t OWNER TO pg_database_owner",
}


@pytest.mark.parametrize("roles", ROLES)
def test_printed_commands_leave_the_application_working(m, roles):
    app, reader = f"{m.db}_app", f"{m.db}_reader"
    m.source(f"CREATE USER {app}; CREATE USER {reader}; GRANT CREATE ON SCHEMA public TO {app}")
    m.source(f"SET ROLE {app}; {TABLE}; {PARTITIONED}; ALTER TABLE t REPLICA IDENTITY FULL")
    if m.postgres.version >= 18:
        m.source("ALTER TABLE t ADD g int GENERATED ALWAYS AS (k) STORED")
    m.source(ROLES[roles].format(app=app, reader=reader, db=m.db))
    m.url = m.postgres.url(m.db, reader)
    *commands, _ = m.run("--once", status=1).splitlines()
    m.source(*commands)
    for column in "xy":
        m.source(f"SET ROLE {app}; {WRITE}; UPDATE p SET k = k + 1; ALTER TABLE t ADD {column} int")
        m.sync()
    assert not m.source(
        f"SELECT 1 FROM pg_roles WHERE rolsuper AND pg_has_role('{reader}', oid, 'MEMBER')"
    )


def test_printed_commands_keep_a_hostile_name_whole(m):
    names = {"a\nb", "a\nDROP TABLE t; --"}
    m.source(TABLE, *(f'CREATE TABLE "{name}" (k int PRIMARY KEY)' for name in sorted(names)[::-1]))
    m.source(f"CREATE USER {m.db}")
    m.url = m.postgres.url(m.db, m.db)
    m.source(m.run("--once", status=1).rpartition("tidegate: ")[0])
    assert published(m) == names | {"t"}


def test_publication_of_others_is_neither_dropped_nor_advised_on(m):
    m.source(TABLE, "CREATE PUBLICATION theirs FOR TABLE t WHERE (k > 1)")
    m.source("SELECT pg_create_logical_replication_slot('theirs', 'pgoutput')")
    for flag in "--drop", "--once":
        [error] = m.run(flag, "--slot", "theirs", status=1).splitlines()
        assert "slot theirs belongs to another database or program" in error
    m.source("SELECT pg_drop_replication_slot('theirs')", "DROP PUBLICATION theirs")


def test_slot_and_publication_of_others_stay(m):
    m.source(TABLE, PARTITIONED, "CREATE PUBLICATION theirs FOR TABLE p")
    m.source("SELECT pg_create_logical_replication_slot('other', 'pgoutput')")
    state = """SELECT confirmed_flush_lsn, tablename FROM pg_replication_slots, pg_publication_tables
        WHERE slot_name = 'other'"""
    before = m.source(state)
    for name in "theirs", "other":
        output = m.run("--once", "--tables", "t", "--slot", name, status=None)
        assert m.source(state) == before
        assert "choose a name with --slot" in output
    m.source("SELECT pg_drop_replication_slot('other')")
    m.sync()


def test_never_a_synchronous_standby(postgres, node):
    settings = {"synchronous_standby_names": "ANY 1 (*)", "synchronous_commit": "local"}
    with (
        contextlib.closing(Postgres(postgres.version, **settings)) as server,
        mirrored(server, node) as m,
    ):
        child = m.start()
        counted = "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'quorum'"
        tide.wait_until("it ends or counts", lambda: child.poll() or m.source(counted))
        assert child.poll() == 1 and "synchronous_standby_names" in m.log()


def test_slot_that_exceeds_its_wal_limit(postgres, node):
    with (
        contextlib.closing(Postgres(postgres.version, max_slot_wal_keep_size="32MB")) as server,
        mirrored(server, node) as m,
    ):
        m.source(TABLE)
        assert "max_slot_wal_keep_size" not in m.run("--once")
        m.source(*[WRITE, "SELECT pg_switch_wal()"] * 5, "CHECKPOINT")
        assert m.source("SELECT wal_status FROM pg_replication_slots") == [("lost",)]
        assert m.sync() == {"t"}


def test_password_from_file_or_environment(m, monkeypatch, tmp_path):
    rules = m.postgres.folder / "data/pg_hba.conf"
    rules.write_text(f"host all {m.db} all scram-sha-256\n{rules.read_text()}")
    m.source(TABLE, f"CREATE USER {m.db} SUPERUSER PASSWORD 'hunter2'")
    m.postgres.kill()
    m.postgres.start()
    m.url = m.postgres.url(m.db, m.db)
    monkeypatch.setenv("PGPASSWORD", "hunter3")
    assert "password authentication failed" in m.run("--once", status=1)
    monkeypatch.delenv("PGPASSWORD")
    (file := tmp_path / "pgpass").touch(0o600)
    file.write_text("*:*:*:*:hunter2")
    monkeypatch.setenv("PGPASSFILE", str(file))
    m.sync()
    assert "hunter" not in m.log()


def test_export_secret_is_hidden(m):
    m.start()
    m.wait_current()
    child = m.start("--export", "s3://lake/a", "--property", "s3.secret_key=hunter2")
    tide.wait_until("it waits", lambda: "waiting for another mirror" in m.log())
    assert "hunter2" not in Path(f"/proc/{child.pid}/cmdline").read_text()


def test_verify_compares_values(m):
    m.source(TABLE)
    m.sync()
    m.target("UPDATE t SET a = 6 - a")
    m.target("UPDATE _mirror SET table_version = table_version + 1 WHERE name = 't'")
    assert "t: differs, 5 rows, column a;" in m.run("--verify", status=1)


@pytest.mark.parametrize(
    "loss",
    ["pg_drop_replication_slot('%s')", "pg_replication_slot_advance('%s', pg_current_wal_lsn())"],
    ids=["dropped", "advanced"],
)
def test_lost_slot(m, loss):
    m.source(TABLE, PARTITIONED)
    m.sync()
    tide.wait_until(
        "the slot is free", lambda: not m.source("SELECT 1 FROM pg_replication_slots WHERE active")
    )
    m.source(WRITE, "SELECT " + loss % m.slot)
    assert m.sync() == {"t", "p"}


@pytest.mark.parametrize(
    "kind, value, flag",
    [
        ("timestamptz", "'infinity'", "--as-text"),
        ("date", "'0044-03-15 BC'", "--as-text"),
        ("numeric(5,2)", "'NaN'", "--as-text"),
        ("text", "repeat('x', 1048577)", "--invalid-as-null"),
        ("int[]", "'{{1},{2}}'", "--as-text"),
    ],
)
def test_value_that_cannot_be_stored(m, kind, value, flag):
    m.source(f"CREATE TABLE t (k int PRIMARY KEY, v {kind})")
    m.sync()
    m.source(f"INSERT INTO t VALUES (7, {value})")
    for _ in "stream", "copy":
        output = m.run("--once", "--retry", "t", status=1)
        assert "not mirrored: table t, key (k=7), column v:" in output and f"{flag} t.v" in output
    m.source("UPDATE t SET v = NULL")
    m.sync("--retry", "t")
    m.source(f"UPDATE t SET v = {value}")
    m.run("--once", status=1)
    m.run("--once", flag, "t.v")
    m.source("UPDATE t SET k = 8")
    m.run("--verify")
    assert m.target("SELECT * FROM t") == [[8, value.strip("'") if flag == "--as-text" else None]]


def test_text_that_is_not_unicode(m):
    m.postgres.sql(f"DROP DATABASE {m.db}")
    m.postgres.sql(f"CREATE DATABASE {m.db} ENCODING WIN1252 TEMPLATE template0")
    m.source("CREATE TABLE t (k int PRIMARY KEY, v text)")
    m.sync()
    m.source("INSERT INTO t VALUES (1, 'é'), (2, chr(129))")
    m.source("CREATE TABLE other (k int PRIMARY KEY)")
    assert re.search("table t is not mirrored: .*0x81", m.run("--once", status=1))
    m.source("UPDATE t SET v = v")
    assert "copied table other" not in m.run("--once", status=1)
    m.source("UPDATE t SET v = '' WHERE k = 2")
    assert m.sync("--retry", "t") == {"t"}
    m.source(WRITE)
    assert not m.sync()


def test_table_with_too_many_columns(m):
    m.source(f"CREATE TABLE w (k int PRIMARY KEY, {','.join(f'c{i} int' for i in range(1024))})")
    m.source(TABLE)
    assert "w is not mirrored: it has over 1024 columns" in m.run("--once", status=1)
    m.source("ALTER TABLE w DROP c0")
    assert m.sync() == {"w"}


def test_most_columns_with_longest_names(m):
    names = [f"c{i:04}".ljust(63, "_") for i in range(1024)]
    m.source(f"CREATE TABLE w ({' int, '.join(names)} int, PRIMARY KEY ({names[0]}))")
    m.source("INSERT INTO w VALUES (1, 1), (2, 2)")
    assert m.sync() == {"w"}
    m.source(f"UPDATE w SET {names[0]} = 3, {names[-1]} = 4 WHERE {names[0]} = 1")
    m.source(f"DELETE FROM w WHERE {names[0]} = 2")
    assert not m.sync()


def test_replica_identity(m):
    m.source(TABLE, PARTITIONED, "ALTER TABLE p1 REPLICA IDENTITY NOTHING")
    m.source("CREATE TABLE bare AS SELECT 1 AS v FROM generate_series(1, 2)")
    output = m.run("--once", status=1)
    assert (
        "ALTER TABLE public.bare REPLICA IDENTITY FULL" in output
        and "partition public.p1" in output
    )
    m.source("UPDATE bare SET v = 2; UPDATE p SET v = 'c'; ALTER TABLE t DROP CONSTRAINT t_pkey")
    m.run("--once", status=1)
    assert m.states() == {None: "current", "t": "skipped", "p": "skipped", "bare": "skipped"}
    m.source(WRITE, *(f"ALTER TABLE {name} REPLICA IDENTITY FULL" for name in ("t", "p1", "bare")))
    assert m.sync() == {"t", "p", "bare"}
    m.source("INSERT INTO bare VALUES (2); UPDATE p SET k = k + 1", WRITE)
    assert not m.sync()


def published(m):
    return {name for (name,) in m.source("SELECT tablename FROM pg_publication_tables")}


def test_lost_identity_is_unpublished_during_a_copy(m):
    m.source(TABLE, PARTITIONED)
    m.sync()
    m.source("CREATE TABLE new (k text PRIMARY KEY); INSERT INTO new VALUES ('held row')")
    with m.use_proxy().hold(b"held row") as wait_held:
        m.start()
        wait_held()
        m.source("ALTER TABLE t DROP CONSTRAINT t_pkey; ALTER TABLE p1 REPLICA IDENTITY NOTHING")
        tide.wait_until("both are unpublished", lambda: published(m) == {"new"})
        m.source(WRITE, "UPDATE p SET v = 'c'")
        m.source("ALTER TABLE t ADD PRIMARY KEY (k); ALTER TABLE p1 REPLICA IDENTITY DEFAULT")
    m.wait_equal()


def test_lost_identity_is_unpublished_despite_an_error(m):
    m.source(TABLE, PARTITIONED)
    m.sync()
    m.source("ALTER TABLE t DROP CONSTRAINT t_pkey")
    m.run("--once", "--tables", "absent", status=1)
    m.source(WRITE)
    assert published(m) == {"p"}


def test_locked_table_keeps_no_other_published(m):
    m.source(*(f"CREATE TABLE {t} (k int PRIMARY KEY)" for t in "abc"))
    m.sync()
    m.source(*(f"ALTER TABLE {t} DROP CONSTRAINT {t}_pkey" for t in "abc"))
    members = "SELECT prrelid::regclass::text FROM pg_publication_rel"
    with m.postgres.connect(m.db) as migration:
        migration.execute("BEGIN; ALTER TABLE b ADD PRIMARY KEY (k)")
        m.start()
        tide.wait_until("only b is published", lambda: [t for (t,) in m.source(members)] == ["b"])
        migration.execute("ALTER TABLE a ADD PRIMARY KEY (k); ALTER TABLE c ADD PRIMARY KEY (k)")
        migration.execute("INSERT INTO a VALUES (1); INSERT INTO b VALUES (2); COMMIT")
    m.wait_equal()


def test_names_of_objects_are_refused(m):
    m.source(TABLE, "CREATE DOMAIN who AS regrole; CREATE TYPE region AS (n int)")
    m.source("ALTER TABLE t ADD r region[]")
    m.sync()
    m.source("ALTER TYPE region ADD ATTRIBUTE w who")
    m.source("ALTER TABLE t ADD c regclass DEFAULT 't', ADD l aclitem[], ADD m pg_am, ADD o oid")
    assert "add --as-null t.r,t.c,t.l,t.m\n" in m.run("--once", "--as-text", "t.c", status=1)
    assert m.states()["t"] == "skipped"
    m.run("--once", "--as-null", "t.r,t.c,t.l,t.m")
    assert "t: equal" in m.run("--verify")


def test_key_cannot_be_nulled(m):
    m.source(TABLE)
    assert "t.k is in its table's key" in m.run("--once", "--as-null", "t.a,t.k", status=1)
    m.sync()


def test_definition_that_is_too_long(m):
    m.source(TABLE, *(f"ALTER TABLE t ADD {c} text DEFAULT repeat('x', 400000)" for c in "xyz"))
    assert "definition of table t exceeds 1 MiB" in m.run("--once", status=1)
    m.source("VACUUM FULL t")
    m.sync()


def test_printed_commands_suffice(postgres, node):
    with (
        contextlib.closing(Postgres(postgres.version, wal_level="replica")) as server,
        mirrored(server, node) as m,
    ):
        m.source(
            TABLE,
            "CREATE USER app; ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY",
        )
        m.url = server.url(m.db, "app:hunter2")
        *commands, _ = m.run("--once", status=1).splitlines()
        assert any("BYPASSRLS; -- ends all row security" in command for command in commands)
        assert [m.db] not in node.sql("SHOW DATABASES")["data"]
        m.source(*commands)
        server.kill()
        m.run("--once", status=1)
        server.start()
        privileges = "SELECT_PRIV, LOAD_PRIV, CREATE_PRIV, ALTER_PRIV, DROP_PRIV"
        node.sql(f"CREATE USER {m.db} IDENTIFIED BY 'hunter2'")
        node.sql(f"GRANT {privileges} ON {m.db}.* TO {m.db}")
        child = m.start("--user", m.db, "--password", "hunter2")
        m.wait_current()
        m.source("ALTER TABLE t ALTER k TYPE bigint")
        m.source(WRITE)
        m.wait_equal()
        assert "hunter2" not in Path(f"/proc/{child.pid}/cmdline").read_text()
        for password in "hunter2%zz", "a@hunter2", "hunter2/a":
            m.url = server.url(m.db, f"app:{password}")
            m.run(status=2)
        assert "hunter2" not in m.log()


def test_idle_slot_advances_and_is_dropped(m):
    m.source(TABLE)
    child = m.start()
    m.wait_current()
    m.postgres.sql("CREATE TABLE elsewhere AS SELECT 1; DROP TABLE elsewhere")
    [(lsn,)] = m.source("SELECT pg_current_wal_lsn()")
    slot = f"SELECT 1 FROM pg_replication_slots WHERE slot_name = '{m.slot}'"
    tide.wait_until("it confirms", lambda: m.source(f"{slot} AND confirmed_flush_lsn >= '{lsn}'"))
    assert "max_slot_wal_keep_size" in m.log() and "retained_bytes=" in m.log()
    assert "stop it first" in m.run("--drop", status=1)
    child.kill()
    m.run("--drop")
    assert not m.source(f"{slot} UNION SELECT 1 FROM pg_publication")
    m.source(WRITE)
    assert m.sync() == {"t"}


def test_second_mirror_fences_the_first(m):
    m.source("CREATE TABLE log (v int); ALTER TABLE log REPLICA IDENTITY FULL")
    first = m.start()
    m.wait_current()
    second = m.start()
    tide.wait_until("it waits", lambda: "waiting for another mirror" in m.log())
    for i in range(4):
        m.source(f"INSERT INTO log SELECT {i} FROM generate_series(1, 20000)")
        first.send_signal(signal.SIGSTOP)
        m.source(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'tidegate-mirror'"
        )
        m.wait_equal()
        first.send_signal(signal.SIGCONT)
        first, second = second, first
    m.sync()
    assert m.log().count("copied table") == 1


def test_copy_resumes_and_survives_concurrent_ddl(m):
    for name in "abc":
        m.source(f"CREATE TABLE {name} (v date); ALTER TABLE {name} REPLICA IDENTITY FULL")
    m.source("INSERT INTO b SELECT '2020-01-01' FROM generate_series(1, 200000)")
    m.source("INSERT INTO b VALUES ('infinity'); INSERT INTO c VALUES ('2020-01-01')")
    assert "copied table a" in m.run("--once", status=1)
    m.source("DELETE FROM b WHERE v = 'infinity'; INSERT INTO a VALUES ('2020-01-01')")
    m.target("DROP TABLE c")
    child = m.start("--once", "--retry", "b")
    snapshot = (
        "SELECT 1 FROM pg_replication_slots WHERE temporary AND confirmed_flush_lsn IS NOT NULL"
    )
    tide.wait_until(
        "it has a snapshot", lambda: child.poll() is not None or m.source(snapshot), every=0
    )
    m.source("ALTER TABLE c ALTER v TYPE date USING v + 1")
    assert child.wait() == 0
    m.sync()
    assert m.log().count("copied table a") == 1 and "copied table c: 0" not in m.log()


def test_transaction_larger_than_the_spool(m):
    m.source(TABLE, "CREATE TABLE big (k int PRIMARY KEY, v text)")
    m.sync()
    fill = "INSERT INTO big SELECT i, repeat(md5(i::text), 1000) FROM generate_series(1, 2000) i"
    m.source(f"{WRITE}; {fill}; {WRITE}; UPDATE big SET k = -k WHERE k % 2 = 0; {WRITE}")
    assert not m.sync()
    assert m.scan("t")[1] == m.scan("big")[1]


def test_transaction_of_512_tables(m):
    names = [f"t{i}" for i in range(512)]

    def in_each(statement):
        m.source(";".join(statement.replace("$T", name) for name in names))

    in_each("CREATE TABLE $T (k int PRIMARY KEY, v text)")
    m.run("--once")
    in_each("INSERT INTO $T VALUES (1, '$T')")
    assert not m.sync()
    assert len({m.scan(name)[1] for name in names}) == 1
    in_each(f"TRUNCATE $T; INSERT INTO $T VALUES (2, {LARGE}); UPDATE $T SET k = k")
    assert len(m.sync()) == 12  # the others need 1,000 loads


def test_pgbench_balances_agree_at_every_instant(m):
    columns = {
        "accounts": "abalance",
        "tellers": "tbalance",
        "branches": "bbalance",
        "history": "delta",
    }
    subprocess.run(m.postgres.pgbench(m.db, "-iq"), check=True, capture_output=True)
    m.source(f"ALTER TABLE pgbench_history REPLICA IDENTITY FULL; ALTER DATABASE {m.db} RESET ALL")
    m.children.append(subprocess.Popen(m.postgres.pgbench(m.db, "-n", "-c2", "-R200", "-T600")))
    totals = set()

    def has_new_total():
        at = f"&as_of={m.scan('_mirror')[1]}"
        current = [name for name, state in m.states(at).items() if name and state == "current"]
        reads = (m.scan(name, f"{at}&columns={columns[name[8:]]}")[0] for name in current)
        sums = {pc.sum(rows[0], min_count=0).as_py() for rows in reads}
        assert len(sums) <= 1
        is_new = len(current) == 4 and not sums <= totals
        totals.update(sums)
        return is_new

    for name in columns:
        child = m.start()
        for i in range(10):
            tide.wait_until("the balances change", has_new_total)
            if i == 3:  # causes a copy at another snapshot
                m.source(f"ALTER TABLE pgbench_{name} ADD x float8 DEFAULT random()")
        m.run("--verify")
        child.kill()


def test_crash_after_a_rename_whose_table_is_replaced(m):
    m.source("CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1)")
    m.sync()
    m.target("UPDATE _mirror SET state = 'altering', reason = 'it was renamed' WHERE name = 't'")
    m.target("ALTER TABLE t RENAME TO u")
    m.source("DROP TABLE t; CREATE TABLE u (k int PRIMARY KEY); INSERT INTO u VALUES (2)")
    assert m.sync() == {"u"}
