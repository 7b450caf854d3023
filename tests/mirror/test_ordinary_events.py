# SPDX-License-Identifier: Apache-2.0
"""Retention jobs, deployments and failovers cause no copy, and what only resembles them does."""

import concurrent.futures
import contextlib
import os
import signal

import pytest

import tide
from mirrored import Mirrored
from postgres_server import Postgres, Standby


@pytest.fixture
def m(postgres, node):
    with contextlib.closing(Mirrored(postgres, node)) as pair:
        yield pair


def run_cases(m, create, cases):
    """Gives each case a table of its name, which replaces $T, and runs its transactions while no mirror
    runs. Returns the tables that were then copied."""
    for name in cases:
        m.source(create.replace("$T", name))
    m.sync()
    for name, transactions in cases.items():
        m.source(*(text.replace("$T", name) for text in transactions))
    return m.sync() & cases.keys()


# ---- Partitions ----


def partition(day, table="$T"):
    bounds = f"FROM ({day}0) TO ({day + 1}0)"
    return f"CREATE TABLE {table}{day} PARTITION OF {table} FOR VALUES {bounds}"


DAYS = f"""CREATE TABLE $T (k int PRIMARY KEY, v text) PARTITION BY RANGE (k);
    {partition(1)}; {partition(2)}; {partition(3)}; CREATE TABLE $T_rest PARTITION OF $T DEFAULT;
    INSERT INTO $T VALUES (9), (10), (19), (20), (30), (999)"""
DROP, DETACH = "DROP TABLE $T1", "ALTER TABLE $T DETACH PARTITION $T1"
ATTACH_FILLED = """CREATE TABLE $T4 (LIKE $T); INSERT INTO $T4 VALUES (40);
    ALTER TABLE $T ATTACH PARTITION $T4 FOR VALUES FROM (40) TO (50)"""


def insert(key):
    return f"INSERT INTO $T VALUES ({key})"


def test_partitions_change_while_the_mirror_is_stopped(m):
    followed = {
        "dropped": [insert(11), "UPDATE $T SET k = 21 WHERE k = 10", DROP, insert(22)],
        "detached": [DETACH + " ; INSERT INTO $T1 VALUES (12)", insert(8)],
        "weekend": [partition(4), DROP, insert(40), partition(5), "DROP TABLE $T2", insert(50)],
        "renamed_key": [DROP, "ALTER TABLE $T RENAME k TO id"],
        "late_row_left": [DROP, insert(15), "UPDATE $T SET k = 5 WHERE k = 15"],
    }
    doubtful = {
        "late_row": [DROP, insert(10)],
        "same_range": [DROP, partition(1), insert(15)],
        "no_default": ["DROP TABLE $T_rest"],
        "attached": [ATTACH_FILLED],
        "other_bounds": [
            DETACH + "; DELETE FROM $T1",
            "ALTER TABLE $T ATTACH PARTITION $T1 FOR VALUES FROM (50) TO (60)",
            insert(55),
            DROP,
        ],
    }
    assert run_cases(m, DAYS, followed | doubtful) == doubtful.keys()
    m.source("DROP TABLE dropped2")
    m.run("--verify")
    m.source("DROP TABLE dropped3; ALTER TABLE dropped RENAME TO renamed")
    assert not m.sync()


def test_attached_partition_is_recognized_after_a_crash_of_the_source(m):
    m.source(DAYS.replace("$T", "t"))
    m.sync()
    m.source(ATTACH_FILLED.replace("$T", "t"))
    m.postgres.kill()
    m.postgres.start()
    assert m.sync() == {"t"}


def test_new_partition_is_emptied_while_it_is_detached(m):
    m.source(DAYS.replace("$T", "t"))
    m.sync()
    with m.postgres.connect(m.db) as older:
        older.execute("BEGIN; SELECT pg_current_xact_id()")
        m.source(partition(4, "t"), "INSERT INTO t VALUES (40)")
        m.source("ALTER TABLE t DETACH PARTITION t4; DELETE FROM t4")
        older.execute("ALTER TABLE t ATTACH PARTITION t4 FOR VALUES FROM (40) TO (50); COMMIT")
    m.source("VACUUM t4")
    assert m.source("SELECT pg_relation_size('t4')") == [(0,)]
    assert m.sync() == {"t"}


# The type, the bounds of the partition that is dropped, and values on both sides of them.
BOUNDS = {
    "big": ("bigint", f"FROM (-5) TO ({2**53 + 1})", [-6, -5, 2**53, 2**53 + 1]),
    "unlimited": ("smallint", "FROM (MINVALUE) TO (MAXVALUE)", [0, None]),
    "days": ("date", "FROM (MINVALUE) TO ('2024-02-01')", ["2024-01-31", "2024-02-01", None]),
    "skipped_hour": (
        "timestamp",
        "FROM ('2024-03-31 02:30:00.5') TO (MAXVALUE)",
        ["2024-03-31 02:30:00.499999", "2024-03-31 02:30:00.5"],
    ),
    "repeated_hour": (
        "timestamptz",
        "FROM ('2024-10-27 02:30+02') TO ('2024-10-27 02:30+01')",
        [f"2024-10-27 02:{rest}" for rest in ("29+02", "30+02", "29+01", "30+01")],
    ),
    "words": ("varchar", "IN ('a, 1', '', NULL)", ["a, 1", "A, 1", "a, 1 ", "", "1", "NULL", None]),
    "long_list": ("int", f"IN {tuple(range(600))}", [0, 100, 599, 600]),
    "text_range": ("text", "FROM ('a') TO ('b')", ["a", "b"]),
    "numbers": ("numeric", "IN (1)", ["1.0", 2]),
    "quoted": ("text", "IN ('it''s')", ["it's", "it"]),
}


def test_types_of_bounds(postgres, cluster):
    c = cluster(1, 1)
    c.sql("SET GLOBAL time_zone = 'Europe/Berlin'")
    with contextlib.closing(Mirrored(postgres, c)) as m:
        for name, (kind, bounds, values) in BOUNDS.items():
            strategy = "LIST" if bounds.startswith("IN") else "RANGE"
            rows = ", ".join("(NULL)" if value is None else f"($${value}$$)" for value in values)
            m.source(
                f"""CREATE TABLE {name} (k {kind}) PARTITION BY {strategy} (k);
                CREATE TABLE {name}1 PARTITION OF {name} FOR VALUES {bounds};
                CREATE TABLE {name}2 PARTITION OF {name} DEFAULT; INSERT INTO {name} VALUES {rows}""",
                *(f"ALTER TABLE {name}{end} REPLICA IDENTITY FULL" for end in ("", 1, 2)),
            )
        m.sync()
        m.source(*(f"DROP TABLE {name}1" for name in BOUNDS))
        assert m.sync() == {"text_range", "numbers", "quoted"}


def test_partitions_of_a_partition(m):
    create = f"""{DAYS}; {partition(4)} PARTITION BY LIST (k);
        CREATE TABLE $T40 PARTITION OF $T4 FOR VALUES IN (40);
        CREATE TABLE $T41 PARTITION OF $T4 DEFAULT; {insert(40)}; {insert(41)}"""
    cases = {"whole": ["DROP TABLE $T4"], "half": ["DROP TABLE $T40"]}
    assert run_cases(m, create, cases) == {"half"}


def test_retention_job_beside_inserts(m):
    m.source(DAYS.replace("$T", "t"))
    m.start()
    m.wait_current()
    for day in range(4, 8):
        job = f"{partition(day, 't')}; DROP TABLE t{day - 3}"
        m.source(*(f"INSERT INTO t VALUES ({key})" for key in (day * 10 - 1, -day)), job)
        m.source(*(f"INSERT INTO t VALUES ({key})" for key in (day * 10, day * 1000)))
        m.wait_equal()
    assert m.log().count("copied table") == 1


def test_row_that_commits_during_a_concurrent_detach(m):
    m.source(DAYS.replace("$T", "t"), "DROP TABLE t_rest; CREATE TABLE clock (k int PRIMARY KEY)")
    m.start("--tables", "t,clock")
    m.wait_current()
    m.source("INSERT INTO t VALUES (11)")
    with concurrent.futures.ThreadPoolExecutor() as pool, m.postgres.connect(m.db) as writer:
        writer.execute("BEGIN; INSERT INTO t VALUES (12)")
        detach = pool.submit(m.source, "ALTER TABLE t DETACH PARTITION t1 CONCURRENTLY")
        tide.wait_until("the mirror sees it", lambda: m.states()["t"] == "altering")
        for count in 1, 2, 3:
            m.source(f"INSERT INTO clock VALUES ({count})")
            tide.wait_until("the mirror moves on", lambda: len(m.scan("clock")[0]) == count)
        assert m.states()["t"] == "altering"
        writer.execute("COMMIT")
        detach.result()
    m.source("DROP TABLE t1")
    m.wait_equal()
    assert m.log().count("copied table t") == 1


@pytest.mark.parametrize("prefix, copied", [("mirror_delete", set()), ("other", {"t"})])
def test_crash_after_the_deletion(m, prefix, copied):
    m.source(DAYS.replace("$T", "t"))
    m.sync()
    m.source("DROP TABLE t1")
    with m.postgres.connect(m.db) as migration:
        migration.execute("BEGIN; LOCK t_rest")  # puts the deletion off
        child = m.start()
        saved = "SELECT table_id, table_version FROM _mirror WHERE earlier NOT IN ('', definition)"
        [[table_id, version]] = tide.wait_until("the removal is saved", lambda: m.target(saved))
        child.kill()
        child.wait()
    m.target(f"DELETE FROM t WITH LABEL {prefix}_{table_id}_{version + 1} WHERE k IN (10, 19)")
    assert m.sync() == copied


def test_late_row_that_is_sent_but_not_yet_visible(postgres, node):
    settings = {"synchronous_standby_names": "absent", "synchronous_commit": "local"}
    with (
        concurrent.futures.ThreadPoolExecutor() as pool,
        contextlib.closing(Postgres(postgres.version, **settings)) as server,
        contextlib.closing(Mirrored(server, node)) as m,
    ):
        m.source(DAYS.replace("$T", "t"))
        m.sync()
        m.source("DROP TABLE t1")
        pool.submit(m.source, "SET synchronous_commit = on; INSERT INTO t VALUES (15)")
        waiting = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
        [(pid,)] = tide.wait_until("the commit waits", lambda: m.source(waiting))
        m.start()
        for key in 21, 22, 23:
            m.source(f"INSERT INTO t VALUES ({key})")
            tide.wait_until("it follows", lambda: m.target(f"SELECT k FROM t WHERE k = {key}"))
        m.source(f"SELECT pg_cancel_backend({pid})")
        m.wait_equal()


def test_copy_continues_through_a_retention_job_and_a_deployment(m, monkeypatch):
    monkeypatch.setenv("TIDEGATE_TEST_MIRROR_RANGE_ROWS", "1")
    m.source(DAYS.replace("$T", "t"), "UPDATE t SET v = 'halfway' WHERE k = 20")
    with m.use_proxy(rate=None).hold(b"halfway") as wait_held:
        child = m.start()
        wait_held()
        child.kill()
    m.source("INSERT INTO t VALUES (11)", f"{partition(4, 't')}; DROP TABLE t1")
    m.source("ALTER TABLE t DROP v, ADD x int DEFAULT 3; INSERT INTO t VALUES (21)")
    assert m.sync() == {"t"}
    assert "deleted the rows" in m.log() and "needs a new copy" not in m.log()


# ---- Columns ----

COLUMNS = """CREATE TABLE $T (k int PRIMARY KEY, a int, b text, n int);
    INSERT INTO $T SELECT i, i * 100, 'b' || i, -i FROM generate_series(1, 20) i"""
WRITE = "UPDATE $T SET k = k + 100 WHERE k = (SELECT min(k) FROM $T)"


def deployment(*clauses):
    """Each write is the last of its row, so that none hides a wrong value."""
    return [WRITE, *(text for clause in clauses for text in (f"ALTER TABLE $T {clause}", WRITE))]


def test_several_column_changes(m):
    django = deployment(
        "DROP a",
        "ADD x int DEFAULT 7 NOT NULL",
        "ALTER x DROP DEFAULT",
        "RENAME b TO c",
        "ALTER n SET NOT NULL",
        "ADD y text DEFAULT 'y'",
    )
    followed = {
        "django": django,
        "at_once": [";".join(django)],
        "add_and_drop": deployment("ADD extra int", "DROP n"),
        "drop_and_add": deployment("DROP n", "ADD extra int DEFAULT 1"),
        "drop_all": deployment("DROP a, DROP b, DROP n, ADD x date"),
        "brief_column": deployment("ADD x int DEFAULT 1", "DROP x"),
        "all_renamed": deployment(*(f"RENAME {c} TO {c}{c}" for c in "abn"))
        + ["ALTER TABLE $T RENAME k TO id"],
        "brief_name": deployment("RENAME a TO x", "RENAME x TO a"),
        "new_type": deployment("ADD x bigint DEFAULT 1", "DROP n", "RENAME x TO n"),
        "moved_name": deployment("DROP a", "ADD a int"),
        "new_had_old_name": deployment("DROP n", "ADD n int", "RENAME n TO x"),
        "new_is_written": [*deployment("ADD x int", "DROP n"), "UPDATE $T SET x = k"],
        "three_steps": deployment("DROP a", "RENAME b TO c", "ADD x int", "DROP n"),
    }
    doubtful = {
        "same_name": deployment("DROP n", "ADD n int"),
        "old_had_new_name": deployment("RENAME n TO x", "DROP x", "ADD x int"),
        "added_twice": deployment("ADD x int DEFAULT 1", "DROP x", "ADD x int"),
    }
    assert run_cases(m, COLUMNS, followed | doubtful) == doubtful.keys()


def follow_first_write(m):
    """Starts a mirror, and lets it apply a change under the table's first columns."""
    m.source(COLUMNS.replace("$T", "t"))
    m.start()
    m.wait_current()
    m.source(WRITE.replace("$T", "t"))
    m.wait_equal()


def test_column_is_replaced_beside_writes(m):
    proxy = m.use_proxy()
    follow_first_write(m)
    # PostgreSQL has sent this change before the migration, but the mirror receives it afterwards.
    with proxy.hold(b"in transit") as wait_held:
        m.source("UPDATE t SET b = 'in transit' WHERE k = 20")
        wait_held()
        m.source(f"ALTER TABLE t ADD extra int DEFAULT 1, DROP n; {WRITE}".replace("$T", "t"))
    m.wait_equal()
    assert m.copies("t") == 1


# Both give the same messages and the same columns, but `extra` is 1 or -2 in the changed row.
LOOKALIKES = {
    "old_column": "UPDATE t SET n = -2 WHERE k = 2; ALTER TABLE t DROP n, ADD extra int DEFAULT 1",
    "new_column": """ALTER TABLE t DROP n, ADD n int DEFAULT 1; UPDATE t SET n = -2 WHERE k = 2;
        ALTER TABLE t RENAME n TO extra""",
}


@pytest.mark.parametrize("case", LOOKALIKES)
def test_change_that_is_decoded_after_its_column_was_replaced(m, case):
    """A WAL sender that has heard of an ALTER TABLE repeats RELATION, also before older changes."""
    follow_first_write(m)
    [(sender,)] = m.source(
        f"SELECT active_pid FROM pg_replication_slots WHERE slot_name = '{m.slot}'"
    )
    os.kill(sender, signal.SIGSTOP)
    try:
        m.source(f"{LOOKALIKES[case]}; UPDATE t SET a = 0 WHERE k = 3")
    finally:
        os.kill(sender, signal.SIGCONT)
    m.wait_equal()
    assert m.copies("t") == 2 and "columns that cannot be told apart" in m.log()


REPLACE = "ALTER TABLE t DROP n, ADD n int"
FILL, RENAME = "UPDATE t SET n = 5 WHERE k = 1", "ALTER TABLE t RENAME n TO x"
# What runs while an older transaction is open, what that then does, and what follows its commit.
UNSEEN_NAMES = {
    "late_write": [REPLACE, FILL, RENAME],
    "late_drop": [f"{RENAME}; UPDATE t SET x = 6", "ALTER TABLE t DROP x, ADD x int", ""],
    "savepoint": ["", f"SAVEPOINT s; {REPLACE}; {FILL}; {RENAME}", ""],
}


@pytest.mark.parametrize("case", UNSEEN_NAMES)
def test_unseen_name_with_a_misleading_order_of_transactions(m, case):
    during, own, after = UNSEEN_NAMES[case]
    m.source(COLUMNS.replace("$T", "t"))
    m.sync()
    with m.postgres.connect(m.db) as older:
        older.execute("BEGIN; SELECT pg_current_xact_id()")
        m.source(*during.split(";"))
        older.execute(f"{own}; COMMIT")
    m.source(after)
    assert m.sync() == {"t"}


def test_unconfirmed_columns_are_not_forgotten_in_a_crash(m):
    m.source(COLUMNS.replace("$T", "t"), "CREATE TABLE other (k int PRIMARY KEY, v text)")
    m.sync()
    slow = "INSERT INTO other VALUES ({}, repeat('x', 300000) || '{}')".format  # ends its batch
    m.source(REPLACE, FILL, slow(1, ""), slow(2, "held"), RENAME)
    with m.use_proxy(rate=500_000).hold(b"held"):
        child = m.start()
        tide.wait_until("it has the change", lambda: len(m.scan("other")[0]) > 0)
        child.kill()
    assert m.sync() == {"t"}


# ---- Failover ----


@pytest.mark.parametrize("loses_commit", [False, True], ids=["complete", "behind"])
def test_failover(node, loses_commit):
    def write():
        m.source("INSERT INTO t DEFAULT VALUES")

    with (
        contextlib.closing(Postgres(18)) as primary,
        contextlib.closing(Standby(primary)) as standby,
        contextlib.closing(Mirrored(primary, node)) as m,
    ):
        m.source("CREATE TABLE t (k serial PRIMARY KEY)")
        m.url = standby.url_of_both(m.db)
        child = m.start()
        m.wait_current()
        standby.synchronize(m.slot, write)
        if loses_commit:
            standby.kill()
            primary.configure("synchronized_standby_slots", "")
        write()
        m.wait_equal()
        primary.kill()
        if loses_commit:
            standby.start()
        attempts = m.log().count("starting again") + 2
        tide.wait_until("it finds no primary", lambda: m.log().count("starting again") >= attempts)
        standby.promote()
        m.postgres = standby
        m.source("SELECT pg_switch_wal()")  # passes the mirror's position
        write()
        m.wait_equal()
        assert child.poll() is None and m.log().count("copied table") == 1 + loses_commit


def test_copy_does_not_read_from_a_second_primary(node):
    with (
        contextlib.closing(Postgres(18)) as primary,
        contextlib.closing(Standby(primary)) as standby,
        contextlib.closing(Mirrored(primary, node)) as m,
    ):
        primary.configure("synchronized_standby_slots", "")
        m.source("CREATE TABLE t (k serial PRIMARY KEY)")
        m.url = standby.url_of_both(m.db)
        m.start()
        m.wait_current()
        standby.wait_replayed()
        standby.sql("SELECT pg_promote()")
        m.target("DROP TABLE t")
        tide.wait_until("it notices", lambda: "two primary servers" in m.log())
        m.postgres = standby
        m.source("INSERT INTO t DEFAULT VALUES")
        m.wait_equal()


def test_existing_slot_gets_the_failover_option(m):
    if m.postgres.version < 17:
        pytest.skip("slots fail over from version 17")
    slot = f"SELECT failover FROM pg_replication_slots WHERE slot_name = '{m.slot}' AND NOT active"
    m.source("CREATE TABLE t (k int PRIMARY KEY)")
    m.sync()
    assert tide.wait_until("the slot is free", lambda: m.source(slot)) == [(True,)]
    with m.postgres.connect(m.db, replication="database") as connection:
        connection.execute(f"ALTER_REPLICATION_SLOT {m.slot} (FAILOVER false)")
    assert not m.sync()
    assert tide.wait_until("the slot is free", lambda: m.source(slot)) == [(True,)]
