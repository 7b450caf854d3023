# SPDX-License-Identifier: Apache-2.0
"""A mirror that the program of an earlier release began continues with its types, and without a copy."""

import contextlib
import itertools
import re

import pytest

import previous_release
import tide
from mirrored import Mirrored
from test_copy import RANGE_ROWS, kill, table_ids
from test_mirror import ALL_TYPES, VALUES, literal, mirrored

pytestmark = pytest.mark.timeout(1800)  # the first run builds the releases

TABLES = """CREATE TYPE mood AS ENUM ('sad');
    CREATE TABLE t (k int PRIMARY KEY, a int[], at timestamptz, day date, ssn text, e mood, l mood[]);
    CREATE TABLE p (k int PRIMARY KEY, a text[]) PARTITION BY RANGE (k);
    CREATE TABLE p0 PARTITION OF p FOR VALUES FROM (0) TO (10);
    CREATE TABLE p1 PARTITION OF p DEFAULT;
    CREATE TABLE whole (k int NOT NULL UNIQUE, v int); ALTER TABLE whole REPLICA IDENTITY FULL"""
MOVE = "SET k = 10 + (SELECT count(*) FROM t) WHERE k = 1"
WRITE = f"UPDATE t {MOVE}; UPDATE p {MOVE}; UPDATE whole {MOVE};"
WRITE += """
    INSERT INTO t VALUES (1, '{{1},{2}}', '2026-01-01 00:30+01', 'infinity', 'SECRET', 'sad', '{}');
    INSERT INTO p VALUES (1, '{a}'); INSERT INTO whole VALUES (1, 1)"""
FLAGS = "--as-text", "t.day", "--as-null", "t.ssn"


def definitions(m):
    return [m.target(f"SHOW CREATE TABLE {name}") for name in ("t", "p", "whole")]


@pytest.mark.parametrize(
    "programs",
    [previous_release.programs, previous_release.oldest_programs],
    ids=["previous", "oldest"],
)
def test_mirror_continues(postgres, node, monkeypatch, programs):
    """The earlier release is killed during a copy."""
    with contextlib.closing(Mirrored(postgres, node)) as m:
        export = "--export", f"{node.folder}/exports/{m.db}"
        flags = *FLAGS, *export
        write = WRITE.replace("{{1},{2}}", "{1}")
        m.use_proxy()
        m.source(TABLES)
        with monkeypatch.context() as patch:
            patch.setattr(tide, "BIN", programs())
            for _ in "copy", "stream":
                m.source(write)
                m.run("--once", *flags)
            before = definitions(m)
            m.source("""CREATE TABLE big (k int PRIMARY KEY, mark text);
                INSERT INTO big SELECT i, 'row' || i || '.' FROM generate_series(1, 12) i""")
            patch.setenv(RANGE_ROWS, "3")
            with m.proxy.hold(b"row8.") as wait_held:
                m.start()
                wait_held()
                kill(m)
        [[staging_id]] = m.target("""SELECT get_json_int(copy, '$.id') FROM _mirror
            WHERE name = 'big' AND get_json_int(copy, '$.rows') > 0""")
        m.source(write, "UPDATE big SET mark = 'new' WHERE k IN (1, 12)")
        output = m.run("--once", *flags)
        assert re.findall(r"copied table \w+|new copy|altered", output) == ["copied table big"]
        assert table_ids(m)["big"] == staging_id and definitions(m) == before
        output = m.run("--verify")
        assert output.count("equal, 3 rows") == 3 and "big: equal, 12 rows" in output
        assert m.target("SELECT day, ssn FROM t") == [["infinity", None]] * 3


def test_running_mirror_outlasts_the_upgrade_of_its_cluster(postgres, cluster, monkeypatch):
    """Each step has all types, a new table, and the changes that the mirror sends as an empty overwrite."""
    release = previous_release.programs()
    c = cluster(1, 1, programs=release)
    values = itertools.zip_longest(*VALUES.values())
    rows = ", ".join(f"({k}, {', '.join(map(literal, row))})" for k, row in enumerate(values))
    large = "(SELECT string_agg(md5(i::text), '') FROM generate_series(1, 300) i)"
    steps = itertools.count()

    def write_and_compare():
        step = next(steps)
        m.source("TRUNCATE t; DELETE FROM keyless")
        m.wait_equal()
        m.source(
            f"INSERT INTO t VALUES {rows}; INSERT INTO keyless VALUES (1)",
            f"TRUNCATE toasted; INSERT INTO toasted VALUES (1, 1, {large}); UPDATE toasted SET n = 2",
            f"CREATE TABLE t{step} (LIKE t INCLUDING ALL); INSERT INTO t{step} TABLE t",
        )
        m.wait_equal()

    with mirrored(postgres, c) as m:
        m.source(f"""CREATE TABLE t (k int PRIMARY KEY, {ALL_TYPES});
            CREATE TABLE toasted (k int PRIMARY KEY, n int, v text);
            CREATE TABLE keyless (k int); ALTER TABLE keyless REPLICA IDENTITY FULL""")
        with monkeypatch.context() as patch:
            patch.setattr(tide, "BIN", release)
            m.run("--once")
            child = m.start()
        write_and_compare()
        assert "upgrade the cluster first" in m.run("--once", status=1)
        for node in c.participants + c.coordinators:
            node.stop()
            node.programs = tide.BIN
            node.start()
            c.wait_healthy()
            write_and_compare()
        tide.wait_until("the level rises", lambda: c.leader().metric("tidegate_feature_level") == 6)
        write_and_compare()
        assert child.poll() is None and m.copies("t") == 1


def test_mirror_of_release_3_keeps_its_types(postgres, node, monkeypatch):
    with contextlib.closing(Mirrored(postgres, node)) as m:
        m.source(TABLES)
        with monkeypatch.context() as patch:
            patch.setattr(tide, "BIN", previous_release.build_release("0.3.0"))
            for _ in "copy", "stream":
                m.source(WRITE)
                m.run("--once", *FLAGS)
        before = definitions(m)
        for flags in (), FLAGS:
            m.source(WRITE)
            assert not re.search("copied table|new copy|altered", m.run("--once", *flags))
        assert definitions(m) == before
        assert m.run("--verify").count("equal, 4 rows") == 3
        row = ["{{1},{2}}", "2025-12-31 23:30:00.000000", "infinity", None]
        assert m.target("SELECT a, at, day, ssn FROM t") == [row] * 4

        m.source(
            "ALTER TABLE p ADD at timestamptz, ADD b int[] DEFAULT '{1}'",
            "CREATE TABLE later (at timestamptz PRIMARY KEY, b int[])",
        )
        assert re.findall(r"copied table (\w+)", m.run("--once")) == ["later"]
        for table in "p", "later":
            assert list(map(str, m.scan(table)[0].schema.types[-2:])) == ["timestamp[us]", "string"]
        assert "time_zone" not in m.target("SHOW CREATE TABLE later")[0][1]
        m.source("DROP TABLE p0")
        assert "deleted the rows" in m.run("--once")
        m.run("--verify")


def test_interrupted_first_copy_of_release_3(postgres, node):
    """That release leaves an empty table, and a row without its id."""
    with contextlib.closing(Mirrored(postgres, node)) as m:
        m.source("CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1)")
        m.sync()
        m.target("DROP TABLE t")
        m.target("CREATE TABLE t (k INT) UNIQUE KEY(k)")
        m.target("""UPDATE _mirror SET state = 'copying', table_id = 0, definition = '', copy = ''
            WHERE name = 't'""")
        assert "drop or rename that table (to try again: --once" in m.run("--once", status=1)
        m.target("DROP TABLE t")
        assert m.sync("--retry", "t") == {"t"}
