# SPDX-License-Identifier: Apache-2.0
"""One table's trouble stops only that table, and --tables can exclude it."""

import contextlib
import re
import shlex

import pytest

import tide
from mirrored import Mirrored

GOOD = "CREATE TABLE good (k serial PRIMARY KEY)"
BAD = "CREATE TABLE bad (k int PRIMARY KEY, d date); INSERT INTO bad VALUES (1)"
SECRET = "CREATE TABLE secret (k int PRIMARY KEY); INSERT INTO secret VALUES (1)"


@pytest.fixture
def m(postgres, node):
    with contextlib.closing(Mirrored(postgres, node)) as pair:
        pair.source(GOOD)
        yield pair


def reason(m, table):
    return m.target(f"SELECT reason FROM _mirror WHERE name = '{table}'")[0][0]


def wait_state(m, table, state):
    tide.wait_until(f"{table} is {state}", lambda: m.states().get(table) == state)


def assert_others_follow(m):
    [(key, lsn)] = m.source("INSERT INTO good DEFAULT VALUES RETURNING k, pg_current_wal_lsn()")
    confirmed = f"""SELECT 1 FROM pg_replication_slots
        WHERE slot_name = '{m.slot}' AND confirmed_flush_lsn > '{lsn}'"""
    tide.wait_until("the slot advances", lambda: m.source(confirmed))
    tide.wait_until("the row arrives", lambda: [key] in m.target("SELECT k FROM good"))


def printed_exclusion(output):
    return shlex.split(re.search("^--tables .*", output, re.MULTILINE)[0])


@pytest.mark.parametrize("where", ["copy", "stream"])
def test_bad_value_stops_its_table_until_a_retry(m, where):
    m.source(BAD)
    if where == "stream":
        m.sync()
    m.source("INSERT INTO good DEFAULT VALUES; UPDATE bad SET d = 'infinity'")
    child = m.start()
    wait_state(m, "bad", "skipped")
    wait_state(m, "good", "current")
    assert_others_follow(m)
    # Another read would now succeed, so a table that stays skipped has not been read.
    m.source("UPDATE bad SET d = NULL", SECRET, "CREATE INDEX ON bad (d); ANALYZE")
    assert "1 selected table is not mirrored: bad;" in m.run("--once", status=1)
    output = m.run("--verify", status=1)
    assert "good: equal, 2 rows" in output and "bad: not mirrored: " in output
    assert "named 'typo'" in m.run("--once", "--retry", "typo", status=1)
    assert m.sync(*shlex.split(re.search(r"--retry '.*'", reason(m, "bad"))[0])) == {"bad"}
    assert_others_follow(m)
    assert child.poll() is None


def use_encoding(m, encoding):
    m.postgres.sql(f"DROP DATABASE {m.db}")
    m.postgres.sql(f"CREATE DATABASE {m.db} ENCODING {encoding} TEMPLATE template0")
    m.postgres.sql(f"ALTER DATABASE {m.db} SET client_encoding = UTF8")
    m.source(GOOD)


# Text that the encoding has, and bytes without a form in UTF-8.
ENCODINGS = {
    "SQL_ASCII": ("é€", "e9"),
    "WIN1252": ("é€", "81"),
    "EUC_JP": ("日ｱ丂", "a9a1"),
    "EUC_JIS_2004": ("か゚本", "8fa2a1"),
}


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_text_without_a_form_in_utf8_stops_only_its_table(m, encoding):
    word, code = ENCODINGS[encoding]
    spoil = f"UPDATE bad SET v = convert_from('\\x78{code}', '{encoding}')"
    use_encoding(m, encoding)
    m.source("CREATE TABLE bad (k int PRIMARY KEY, v text); INSERT INTO bad VALUES (1)")
    m.source(f'CREATE TABLE words ("{word}" text PRIMARY KEY, list text[])')
    m.source(f'CREATE PUBLICATION "{word}" FOR TABLE good, bad, words')
    m.sync("--publication", word)
    child = m.start()
    m.source(f"INSERT INTO words VALUES ('{word}', '{{a{word}}}'), ('a{word}b', NULL); {spoil}")
    wait_state(m, "bad", "skipped")
    assert "needs a new copy" not in m.log()
    assert f"column v: 0x{code} in encoding {encoding}" in reason(m, "bad")
    m.source(f"""{spoil}; UPDATE words SET "{word}" = '{word * 2}' WHERE list IS NULL""")
    assert_others_follow(m)
    m.run("--once", "--retry", "bad", status=1)
    m.run("--once", *re.search(r"--as-null \S+", m.log())[0].split())
    m.source(spoil)
    assert_others_follow(m)
    m.source("UPDATE bad SET v = NULL")
    m.wait_equal()
    assert m.states()["bad"] == "current" and child.poll() is None
    assert m.copies("good") == m.copies("words") == 1


# What puts the text ~ into a definition, and what takes it out again.
SPOILED_DEFINITIONS = [
    ("ALTER TABLE bad ADD w text DEFAULT '~'", "ALTER TABLE bad DROP w"),
    ('ALTER TABLE bad RENAME v TO "~"', 'ALTER TABLE bad RENAME "~" TO v'),
    ('ALTER TABLE bad RENAME secret TO "~"', 'ALTER TABLE bad RENAME "~" TO secret'),
    ("ALTER TYPE mood RENAME VALUE 'a' TO '~'", "ALTER TYPE mood RENAME VALUE '~' TO 'a'"),
    ("CREATE TABLE parts2 PARTITION OF parts FOR VALUES IN ('~')", "DROP TABLE parts2"),
    ('ALTER TABLE bad RENAME TO "~"', 'ALTER TABLE "~" RENAME TO bad'),
]


@pytest.mark.slow
@pytest.mark.parametrize("encoding", ["SQL_ASCII", "WIN1252"])
def test_definition_without_a_form_in_utf8_stops_only_its_table(m, encoding):
    def alter(statement):
        text = f"convert_from('\\x78{ENCODINGS[encoding][1]}', '{encoding}')"
        m.source(f"DO $do$ BEGIN EXECUTE replace($${statement}$$, '~', {text}); END $do$")

    use_encoding(m, encoding)
    m.source(
        "CREATE TYPE mood AS ENUM ('a'); ALTER TABLE good ADD é text DEFAULT '€'",
        "CREATE TABLE bad (k int PRIMARY KEY, v mood, secret text); INSERT INTO bad VALUES (1)",
        "CREATE TABLE parts (k text PRIMARY KEY) PARTITION BY LIST (k)",
        "CREATE TABLE parts1 PARTITION OF parts FOR VALUES IN ('é')",
    )
    m.sync("--as-null", "bad.secret")
    child = m.start()
    for spoil, repair in SPOILED_DEFINITIONS:
        name = "parts" if "parts" in spoil else "x?" if "RENAME TO" in spoil else "bad"
        alter(spoil)
        tide.wait_until("it stops", lambda n=name: child.poll() or m.states().get(n) == "skipped")
        assert child.poll() is None, m.log()
        assert f"0x{ENCODINGS[encoding][1]} in encoding {encoding}" in reason(m, name)
        assert f"1 selected table is not mirrored: {name};" in m.run("--once", status=1)
        assert_others_follow(m)
        alter(repair)
        wait_state(m, name.replace("x?", "bad"), "current")
    m.wait_equal()
    assert m.copies("good") == 1


def test_malformed_text_in_a_utf8_database_is_not_replaced(m):
    m.source("CREATE TABLE bad (k int PRIMARY KEY, v text)")
    m.sync()
    m.source("CREATE FUNCTION unchecked(bytea) RETURNS text LANGUAGE internal AS 'byteasend'")
    m.source("INSERT INTO bad VALUES (1, unchecked('\\xe9'))")
    assert "column v: 0xe9 in encoding UTF8" in m.run("--once", status=1)


def test_stopped_table_resumes_when_its_definition_changes(m):
    m.source(BAD)
    m.sync()
    m.source("UPDATE bad SET d = 'infinity'")
    m.run("--once", status=1)
    m.source("ALTER TABLE bad RENAME TO worse")
    m.run("--once", status=1)
    assert m.target("SELECT * FROM worse") == [[1, None]]
    m.source("ALTER TABLE worse DROP d")
    assert m.sync() == {"worse"}


def test_locked_new_table_delays_no_other(m):
    m.sync()
    m.source(BAD)
    with m.postgres.connect(m.db) as migration:
        migration.execute("BEGIN; LOCK bad")
        m.start()
        wait_state(m, "bad", "copying")
        assert_others_follow(m)
    m.wait_equal()
    assert "starting again" not in m.log()


def test_privileges_of_one_table(m):
    m.source(BAD, f"CREATE USER {m.db} REPLICATION; GRANT CREATE ON DATABASE {m.db} TO {m.db}")
    m.source(*(f"ALTER TABLE {name} OWNER TO {m.db}" for name in ("good", "bad")), SECRET)
    m.url = m.postgres.url(m.db, m.db)
    child = m.start()
    m.wait_current()
    assert m.states()["secret"] == "skipped"
    m.source("ALTER TABLE bad ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY")
    wait_state(m, "bad", "skipped")
    assert_others_follow(m)
    m.source(reason(m, "bad").split(" run ", 1)[1])
    wait_state(m, "bad", "current")
    assert child.poll() is None


def test_printed_exclusion_keeps_the_earlier_ones(m):
    m.source(SECRET, """CREATE TABLE "it's" (k int); CREATE SCHEMA s; CREATE SCHEMA empty""")
    m.source("CREATE TABLE s.t (k int PRIMARY KEY)", "CREATE TABLE s__t (v int PRIMARY KEY)")
    assert "no table 'secert'" in m.run("--once", "--tables", "*,-secert", status=1)
    assert "only exclusions" in m.run("--once", "--tables=-secret", status=1)
    assert [m.db] not in m.cluster.sql("SHOW DATABASES")["data"]
    output = m.run("--once", "--tables", "*,-secret,-empty.*", status=1)
    m.source("DROP TABLE secret")
    m.run("--once", *printed_exclusion(output))
    m.source(SECRET)
    m.run("--verify")
    assert m.stored() == {"good": (["k"], []), "s__t": (["k"], [])}


@pytest.mark.parametrize(
    "change",
    [
        "ALTER TABLE secret RENAME TO other",
        """CREATE TABLE other (k int PRIMARY KEY) PARTITION BY RANGE (k);
        ALTER TABLE other ATTACH PARTITION secret DEFAULT""",
    ],
    ids=["renamed", "attached"],
)
def test_excluded_rows_under_another_name_are_held_back(m, change):
    m.source(SECRET)
    m.run("--once", "--tables", "*,-secret")
    m.source(change)
    assert "that -secret excluded" in m.run("--once", "--tables", "*,-secret", status=1)
    assert set(m.stored()) == {"good"}
    assert m.sync("--tables", "*,-secret,other") == {"other"}


def test_unique_index_is_the_key(m):
    for name in "plain", "whole":
        m.source(f"""CREATE TABLE {name} (a int UNIQUE, b int NOT NULL, c int NOT NULL);
            CREATE UNIQUE INDEX ON {name} (b) WHERE a > 0; CREATE UNIQUE INDEX ON {name} (b, (-c));
            CREATE UNIQUE INDEX "{name} key" ON {name} (c) INCLUDE (a);
            INSERT INTO {name} VALUES (NULL, 0, 1), (NULL, 0, 2)""")
    m.source("ALTER TABLE whole REPLICA IDENTITY FULL")
    m.run("--once", status=1)
    assert "UNIQUE KEY(`c`)" in m.target("SHOW CREATE TABLE whole")[0][1]
    m.source(reason(m, "plain").split("; run ")[1], "UPDATE whole SET c = c + 2")
    assert m.sync() == {"plain"}
    m.source('DROP INDEX "whole key"', "INSERT INTO whole VALUES (NULL, 1, 3)")
    assert m.sync() == {"whole"}


def test_parent_is_reported_with_its_children(m):
    m.source("CREATE TABLE child (PRIMARY KEY (k)) INHERITS (good); INSERT INTO child VALUES (1)")
    note = "it lacks the rows of the tables that inherit from it: public.child"
    assert note in m.run("--once") and reason(m, "good") == note
    assert f"good: equal, 0 rows, but {note}" in m.run("--verify")
    m.source("ALTER TABLE child NO INHERIT good")
    assert not m.sync() and reason(m, "good") == ""


@pytest.mark.slow
def test_table_that_tidegate_refuses(m):
    m.sync()
    for name in "bad", "brief":
        m.target(f"CREATE VIEW {name} AS SELECT k FROM good")
    m.source(BAD, "CREATE TABLE brief (k int PRIMARY KEY)")
    m.start()
    tide.wait_until("it is refused", lambda: "table brief is delayed" in m.log())
    m.target("DROP VIEW brief")
    wait_state(m, "brief", "current")
    tide.wait_until("it stops", lambda: m.states().get("bad") == "skipped", seconds=180)
    assert_others_follow(m)
    m.target("DROP VIEW bad")
    m.children[0].terminate()
    m.run("--once", status=1)
    m.target("UPDATE _mirror SET retry_us = retry_us - 600000000 WHERE retry_us > 0")
    assert m.sync() == {"bad"}


@pytest.mark.slow
def test_limit_counts_only_mirrored_tables(m):
    m.source("CREATE TABLE early (k int)")
    m.source(";".join(f"CREATE TABLE t{i} (k int PRIMARY KEY)" for i in range(999)))
    m.start()
    tide.wait_until("they are listed", lambda: m.states().get("t998") in ("copying", "current"))
    m.source("ALTER TABLE early ADD PRIMARY KEY (k)")
    tide.wait_until("it has no place", lambda: "already has 1000" in reason(m, "early"))
    m.source("DROP TABLE t0")
    tide.wait_until("it has a place", lambda: m.states()["early"] != "skipped")
