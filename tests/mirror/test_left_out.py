# SPDX-License-Identifier: Apache-2.0
"""The values of a column of --as-null arrive by no route until --as-is names it."""

import contextlib
import json
import re
import subprocess

import pytest

import tide
from mirrored import Mirrored

USERS = """CREATE TABLE users (k int PRIMARY KEY, note text, ssn text);
    INSERT INTO users VALUES (1, 'plain', 'SECRET')"""
PARTITIONED = """CREATE TABLE users (k int PRIMARY KEY, note text, ssn text) PARTITION BY RANGE (k);
    CREATE TABLE part (ssn text, note text, k int NOT NULL);
    ALTER TABLE users ATTACH PARTITION part FOR VALUES FROM (0) TO (100);
    INSERT INTO users VALUES (1, 'plain', 'SECRET')"""
RENAME = "ALTER TABLE users RENAME ssn TO tax_id"
SWAP = f"{RENAME}; ALTER TABLE users RENAME note TO ssn; ALTER TABLE users RENAME tax_id TO note"
WRITE = "UPDATE users SET k = k + 1"
FLAG = "--as-null", "users.ssn"


@pytest.fixture
def m(postgres, node):
    with contextlib.closing(Mirrored(postgres, node)) as pair:
        yield pair


def assert_no_secret(m):
    """Searches the mirror's output, and every version of every table."""
    assert "SECRET" not in m.log()
    for table in m.cluster.status(f"/api/_tables?db={m.db}")["tables"]:
        for version in range(1, table["version"] + 1):
            rows = m.scan(table["table"], f"&version={version}&table_id={table['id']}")[0]
            assert "SECRET" not in str(rows.to_pylist()), (table["table"], version)


def catch_up(m, *flags, status=0):
    output = m.run("--once", *flags, status=status)
    assert_no_secret(m)
    return output


def printed_release(output):
    return re.search(r"--once (--as-is) ([\w.,]+)", output).groups()


@pytest.mark.parametrize("entry", ["auth.users.ssn", "auth__users.ssn"])
def test_table_in_a_schema(m, entry):
    m.source(f"CREATE SCHEMA auth; SET search_path = auth; {USERS}")
    catch_up(m, "--as-null", entry)
    m.source("ALTER SCHEMA auth RENAME TO login", "UPDATE login.users SET k = 2")
    catch_up(m, "--as-null", entry)
    assert m.target("SELECT * FROM login__users") == [[2, "plain", None]]


@pytest.mark.parametrize("flag", ["--as-null", "--as-text", "--as-is"])
def test_entry_that_matches_nothing(m, flag):
    m.source(USERS, f"CREATE SCHEMA auth; SET search_path = auth; {USERS}")
    for entry in "auth.users.SSN", "ssn", "users.ssn":
        assert f"column '{entry}'" in m.run("--once", "--tables", "auth.*", flag, entry, status=1)
    assert [m.db] not in m.cluster.sql("SHOW DATABASES")["data"]


# The first table, what happens to it, and a table that must then have its other values.
CHANGES = {
    "rename": (USERS, f"{RENAME}; {WRITE}", "users"),
    "rename_both": (USERS, f"{RENAME}; ALTER TABLE users RENAME TO people", "people"),
    "rename_and_copy": (USERS, f"{RENAME}; ALTER TABLE users ALTER k TYPE bigint", "users"),
    "rename_and_add": (
        USERS,
        f"{RENAME}; ALTER TABLE users ADD ssn text DEFAULT 'SECRET'",
        "users",
    ),
    "drop_and_add": (USERS, "ALTER TABLE users DROP ssn, ADD ssn text DEFAULT 'SECRET'", "users"),
    "replace": (USERS, f"ALTER TABLE users RENAME TO old; {USERS}", "users"),
    "lose_publication": (USERS, f"{RENAME}; DROP PUBLICATION $P", "users"),
    "inherit": (
        USERS,
        "CREATE TABLE child (PRIMARY KEY (k)) INHERITS (users); INSERT INTO child TABLE users",
        "child",
    ),
    "attach": (
        USERS,
        """CREATE TABLE root (ssn text, k int PRIMARY KEY, note text) PARTITION BY RANGE (k);
        ALTER TABLE root ATTACH PARTITION users DEFAULT; ALTER TABLE root RENAME ssn TO tax_id""",
        "root",
    ),
    "detach": (
        PARTITIONED,
        "ALTER TABLE users DETACH PARTITION part; ALTER TABLE part RENAME ssn TO tax_id",
        "part",
    ),
    "brief_partition": (
        PARTITIONED,
        """CREATE TABLE brief PARTITION OF users DEFAULT; UPDATE users SET k = 200;
        ALTER TABLE users DETACH PARTITION brief""",
        "brief",
    ),
}


@pytest.mark.parametrize("is_running", [False, True], ids=["stopped", "running"])
@pytest.mark.parametrize("change", CHANGES)
def test_column_stays_out(m, change, is_running):
    create, statements, table = CHANGES[change]
    m.source(create)
    child = m.start(*FLAG)
    m.wait_current()
    if not is_running:
        child.terminate()
        child.wait()
    m.source(f"{WRITE}; {statements}; UPDATE {table} SET note = 'new'".replace("$P", m.slot))
    if is_running:
        tide.wait_until("it has followed", lambda: "'new'" in str(m.stored().get(table)))
        child.kill()
    catch_up(m)
    m.source(f"UPDATE {table} SET note = 'newer'")
    assert f"{table}: equal" in m.run("--verify", *FLAG)
    assert m.target(f"SELECT note FROM `{table}`") == [["newer"]]
    assert_no_secret(m)


@pytest.mark.parametrize("dropped", ["part", "users"])
def test_brief_partition_of_a_table_that_no_longer_follows(m, dropped):
    m.source(PARTITIONED)
    catch_up(m, *FLAG)
    m.source(CHANGES["brief_partition"][1], f"DROP TABLE {dropped}")
    catch_up(m)
    assert m.target("SELECT * FROM brief") == [[200, "plain", None]]


@pytest.mark.parametrize("create", [USERS, PARTITIONED], ids=["plain", "partitioned"])
def test_exchanged_names(m, create):
    m.source(create)
    catch_up(m, *FLAG)
    m.source(WRITE, SWAP, WRITE)
    assert "columns left out: users.note,users.ssn" in catch_up(m, *FLAG)
    catch_up(m, "--as-is", "users.ssn")
    assert m.target("SELECT ssn, note FROM users") == [["plain", None]]


def test_last_changes_of_a_dropped_table(m):
    """The stream has the names that the mirror knows, but they belong to other columns."""
    m.source(USERS)
    catch_up(m, *FLAG)
    m.source("ALTER TABLE users DROP note; ALTER TABLE users RENAME ssn TO note")
    m.source("ALTER TABLE users ADD ssn text", WRITE, "DROP TABLE users")
    catch_up(m)
    m.target("RECOVER TABLE users")
    assert_no_secret(m)


def test_only_as_is_brings_a_column_back(m):
    m.source(USERS, "CREATE TABLE other (k int PRIMARY KEY)")
    catch_up(m, *FLAG)
    assert "earlier versions" in catch_up(m, "--as-null", "users.note")
    catch_up(m, "--as-null", "", "--as-text", "users.ssn")
    catch_up(m, "--tables", "other", *FLAG)
    m.source(RENAME)
    catch_up(m, "--tables", "*")
    catch_up(m, "--as-is", "users.note")
    assert m.target("SELECT * FROM users") == [[1, "plain", None]]
    assert "present name" in m.run("--once", "--as-is", "users.ssn", status=1)
    assert "needs --once" in m.run("--as-is", "users.tax_id", status=2)
    m.sync("--as-is", "users.tax_id")
    assert not m.sync()


def test_name_stays_out_while_nothing_has_it(m):
    m.source(USERS)
    catch_up(m, *FLAG)
    for statement in RENAME, "ALTER TABLE users DROP tax_id", "DROP TABLE users":
        m.source(statement)
        assert "not mirrored" not in catch_up(m, *FLAG)
    m.source(USERS, RENAME)
    assert "copied table users" in catch_up(m)


def test_running_mirror_keeps_what_another_has_added(m):
    m.source(USERS, "UPDATE users SET ssn = NULL")
    m.start("--as-null", "users.note")
    m.wait_current()
    catch_up(m, *FLAG)
    m.source(RENAME, "UPDATE users SET k = 2, tax_id = 'SECRET'")
    tide.wait_until("it has followed", lambda: m.target("SELECT k FROM users") == [[2]])
    assert_no_secret(m)
    m.cluster.sql(f"DROP DATABASE {m.db} FORCE")
    tide.wait_until("it has copied", lambda: m.states().get("users") == "current")
    assert_no_secret(m)


def test_database_is_dropped_while_the_mirror_is_stopped(m):
    m.source(USERS)
    catch_up(m, *FLAG)
    m.source(r"""ALTER TABLE users RENAME ssn TO "it's \ 100%s" """)
    for _ in "before the mirror has seen the name", "afterwards":
        m.cluster.sql(f"DROP DATABASE {m.db} FORCE")
        assert "copied table users" in catch_up(m)


def test_position_table_returns_to_an_earlier_state(m):
    m.source(USERS, "UPDATE users SET ssn = NULL")
    catch_up(m, "--as-null", "users.note")
    m.target("CREATE SAVEPOINT early ON _mirror")
    catch_up(m, *FLAG)
    m.source("UPDATE users SET ssn = 'SECRET'")
    m.target("RESTORE TABLE _mirror TO SAVEPOINT early")
    assert "columns left out: users.note,users.ssn" in catch_up(m)


def test_column_joins_the_key(m):
    m.source(USERS)
    catch_up(m, *FLAG)
    m.source(RENAME, "ALTER TABLE users DROP CONSTRAINT users_pkey, ADD PRIMARY KEY (tax_id)")
    assert "users.tax_id is in its table's key" in m.run("--once", status=1)
    assert_no_secret(m)
    m.sync("--as-is", "users.tax_id")


def test_error_that_quotes_a_row(m):
    m.source("CREATE TABLE users (ssn text, d date); ALTER TABLE users REPLICA IDENTITY FULL")
    catch_up(m, *FLAG)
    m.source(RENAME, "INSERT INTO users VALUES ('SECRET', 'infinity')")
    for _ in "stream", "copy":
        assert "cannot store infinity" in m.run("--once", "--retry", "users", status=1)
    assert_no_secret(m)


@pytest.mark.parametrize("removal", ["DROP TABLE users", "ALTER TABLE users RENAME TO old"])
def test_table_takes_the_name_without_the_column(m, removal):
    m.source(USERS)
    catch_up(m, *FLAG)
    m.source(removal, USERS, RENAME, "CREATE TABLE other (k int PRIMARY KEY, ssn text)")
    output = catch_up(m, *FLAG, status=1)
    assert (m.states()["users"], m.states()["other"]) == ("skipped", "current")
    catch_up(m, "--as-null", "users.tax_id", *printed_release(output))
    assert m.target("SELECT * FROM users") == [[1, "plain", None]]


def test_held_back_table_is_renamed(m):
    m.source(USERS)
    catch_up(m, *FLAG)
    m.source("DROP TABLE users", USERS, RENAME)
    catch_up(m, status=1)
    m.source("ALTER TABLE users RENAME TO people")
    m.sync(*printed_release(catch_up(m, status=1)))


def test_columns_of_the_row_type(m):
    values = {
        "whole": "u FROM users u",
        "listed": "ARRAY[u] FROM users u",
        "of_domain": "ARRAY[u::person] FROM users u",
        "nested": "ROW(u)::pair FROM users u",
        "ranged": "span_multirange(span(u, NULL)) FROM users u",
        "of_partition": "p FROM part p",
    }
    m.source(PARTITIONED)
    catch_up(m, *FLAG)
    m.source("CREATE DOMAIN person AS users; CREATE TYPE pair AS (u users)")
    m.source("CREATE TYPE span AS RANGE (subtype = users)")
    for name, value in values.items():
        m.source(f"CREATE TABLE {name} (k, v) AS SELECT k, {value}")
        m.source(f"ALTER TABLE {name} ADD PRIMARY KEY (k)")
    output = catch_up(m, status=1)
    assert {name for name, state in m.states().items() if state == "skipped"} == set(values)
    assert "copied table listed" in catch_up(m, "--as-null", "listed.v", status=1)
    m.run("--once", *printed_release(output), status=1)
    assert [name for name, rows in m.stored().items() if "SECRET" in str(rows)] == ["whole"]


@pytest.mark.parametrize("is_rename_seen", [True, False])
def test_source_is_restored_from_a_dump(m, is_rename_seen):
    if not (m.postgres.programs / "pg_dump").exists():
        pytest.skip("this installation has no pg_dump")
    m.source(USERS, "ALTER TABLE users DROP note, ADD note text DEFAULT 'plain'")
    catch_up(m, *FLAG)
    rename = f"{RENAME}; ALTER TABLE users RENAME TO people"
    m.source(rename if is_rename_seen else "SELECT")
    m.run("--drop")
    m.source("SELECT" if is_rename_seen else rename)
    programs = m.postgres.programs
    dump = subprocess.check_output([programs / "pg_dump", m.url])
    m.postgres.sql(f"DROP DATABASE {m.db} (FORCE)")
    m.postgres.sql(f"CREATE DATABASE {m.db}")
    subprocess.run([programs / "psql", "-q", m.url], input=dump, check=True)
    flags = FLAG
    if not is_rename_seen:
        flags = "--as-null", "people.tax_id", *printed_release(m.run("--once", *FLAG, status=1))
    catch_up(m, *flags)
    assert m.target("SELECT * FROM people") == [[1, None, "plain"]]


@pytest.mark.parametrize("is_slot_lost", [True, False])
def test_source_is_promoted(m, is_slot_lost):
    m.source(USERS)
    catch_up(m, *FLAG)
    m.source(RENAME)
    m.postgres.kill()
    (m.postgres.folder / "data/standby.signal").touch()
    m.postgres.start()
    # A standby can accept connections before it has replayed the creation of this test's database.
    assert m.postgres.sql("SELECT pg_promote()") == [(True,)]
    if is_slot_lost:
        m.source(f"SELECT pg_drop_replication_slot('{m.slot}')")
    assert ("copied table users" in catch_up(m)) == is_slot_lost


def test_as_text_follows_a_rename_and_adds_up(m):
    m.source("CREATE TABLE t (k int PRIMARY KEY, a date, b date)")
    m.run("--once", "--as-text", "public.t.a")
    m.run("--once", "--as-text", "t.b")
    m.source("ALTER TABLE t RENAME a TO c", "INSERT INTO t VALUES (1, 'infinity', 'infinity')")
    assert "copied" not in m.run("--once")
    assert m.target("SELECT c, b FROM t") == [["infinity", "infinity"]]


@pytest.mark.slow
def test_column_in_each_of_the_most_tables(m):
    """The tables have no key, which spares their copies."""
    tables = [f"customer_table{i}" for i in range(1000)]
    m.source(";".join(f"CREATE TABLE {name} (search_vector int)" for name in tables))
    m.run("--once", "--as-null", ",".join(f"{name}.search_vector" for name in tables), status=1)
    m.source(f"ALTER TABLE {tables[0]} ADD k int PRIMARY KEY")
    m.source(f"INSERT INTO {tables[0]} VALUES (7, 1)")
    m.run("--once", status=1)
    assert m.target(f"SELECT * FROM {tables[0]}") == [[None, 1]]


def remember_as_release_3(m, as_null):
    """Release 0.3 saved the flag's text, and no rules."""
    [[text]] = m.target("SELECT definition FROM _mirror WHERE oid = 0")
    settings = json.loads(text) | {"as_null": as_null}
    settings.pop("column_rules", None)
    m.source(f"COMMENT ON PUBLICATION {m.slot} IS 'tidegate mirror {settings['stamp']}'")
    m.target(f"UPDATE _mirror SET definition = '{json.dumps(settings)}' WHERE oid = 0")


def test_list_of_release_3(m):
    m.source(PARTITIONED)
    catch_up(m, *FLAG)
    remember_as_release_3(m, "users.ssn")
    m.source(RENAME, WRITE)
    assert "copied" not in catch_up(m, *FLAG)
    remember_as_release_3(m, "users.tax_id,users.typo")
    m.source("ALTER TABLE users DETACH PARTITION part")
    catch_up(m, *printed_release(m.run("--once", status=1)))
    assert m.target("SELECT * FROM part") == [[None, "plain", 2]]


@pytest.mark.parametrize("column", ["regclass", "date DEFAULT 'infinity'", "users"])
def test_printed_flag_can_be_pasted_into_a_shell(m, column):
    name = "a';echo $HOME;'b"
    m.source(USERS)
    m.source(f'CREATE TABLE t (k int PRIMARY KEY, "{name}" {column}); INSERT INTO t VALUES (1)')
    output = m.run("--once", *FLAG, status=1)
    flag = re.search(r"--as-(null|text) '?t\..*", output)[0].partition(" (to try again")[0]
    words = subprocess.check_output(f"printf '%s\\n' {flag}", shell=True, text=True).splitlines()
    assert words[1:] == [f"t.{name}"]
    assert "copied table t:" in catch_up(m, *FLAG, *words)
