# SPDX-License-Identifier: Apache-2.0
"""Changes that a copy could overlook, because they take no lock or leave the columns as they were."""

import contextlib

import pytest

import tide
from mirrored import Mirrored
from test_mirror import LARGE

BEFORE_COPY = b"OPERATOR(pg_catalog.>)"  # the last response before a range's first statement


@pytest.fixture
def m(postgres, node):
    with contextlib.closing(Mirrored(postgres, node)) as pair:
        pair.use_proxy()
        yield pair


def test_key_gets_another_order(m):
    m.source(f"""CREATE TABLE t (a int, b int, large text, PRIMARY KEY (a, b));
        INSERT INTO t VALUES (1, 2, 'first' || {LARGE}), (2, 1, 'second' || {LARGE})""")
    m.sync()
    m.source("ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (b, a)")
    assert m.sync() == {"t"}
    m.source("UPDATE t SET a = 3 WHERE a = 1")
    assert not m.sync()


def test_schemas_are_exchanged_within_a_range(m):
    m.source("CREATE SCHEMA green")
    for schema, secret in ("public", "plain"), ("green", "secret"):
        m.source(f"""CREATE TABLE {schema}.t (k int PRIMARY KEY, v text);
            INSERT INTO {schema}.t VALUES (1, '{secret}')""")
    with m.proxy.hold(BEFORE_COPY) as wait_held:
        child = m.start("--once", "--as-null", "green.t.v")
        wait_held()
        m.source("ALTER SCHEMA public RENAME TO blue; ALTER SCHEMA green RENAME TO public")
    assert child.wait() == 0
    assert sorted(rows for _, rows in m.stored().values()) == [["(1, 'plain')"], ["(1, None)"]]


def test_definition_changes_only_in_a_constraint(m):
    m.source("""CREATE TABLE t (k int NOT NULL); CREATE UNIQUE INDEX i ON t (k);
        ALTER TABLE t REPLICA IDENTITY USING INDEX i; INSERT INTO t VALUES (1)""")
    m.start()
    m.wait_equal()
    m.source("ALTER TABLE t ADD UNIQUE USING INDEX i")
    m.target("INSERT INTO t VALUES (2)")  # so that it needs a copy
    m.wait_equal()


def test_table_is_published_while_a_snapshot_is_created(m):
    """A new slot waits for two rounds of transactions, but not for one that begins in the second."""
    for name in "first", "late":
        m.source(f"CREATE TABLE {name} (v int); ALTER TABLE {name} REPLICA IDENTITY FULL")
    m.source("CREATE PUBLICATION given FOR TABLE first")
    m.start("--publication", "given")
    m.wait_current()
    m.source("INSERT INTO first VALUES (1)")
    tide.wait_until("the stream is open", lambda: m.target("SELECT v FROM first"))

    def wait_unless_delayed(what, condition):  # a busy machine makes the snapshot time out
        tide.wait_until(what, lambda: condition() or "is delayed" in m.log(), every=0.01)

    def wait_blocking(connection):
        waiters = "SELECT 1 FROM pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))"
        wait_unless_delayed("the slot waits", lambda: connection.execute(waiters).fetchall())

    with m.postgres.connect(m.db) as a, m.postgres.connect(m.db) as b:
        with m.proxy.hold(b"pg_postmaster_start_time") as wait_held:  # the snapshot's connection
            m.target("INSERT INTO first VALUES (2)")  # so that it needs a copy
            wait_held()
            a.execute("BEGIN; SELECT pg_current_xact_id()")
        wait_blocking(a)
        b.execute("BEGIN; SELECT pg_current_xact_id()")
        a.execute("COMMIT")
        wait_blocking(b)
        a.execute("BEGIN; INSERT INTO late VALUES (1)")  # unpublished, so the stream omits it
        b.execute("ALTER PUBLICATION given ADD TABLE late; COMMIT")
        wait_unless_delayed("it is copied", lambda: m.log().count("copied table first") == 2)
        a.execute("COMMIT")
    m.sync()


def test_new_source_has_a_time_with_a_zone(m):
    m.source('CREATE TABLE t (k int PRIMARY KEY, "a` NULL" timestamp DEFAULT now())')
    m.sync()
    m.run("--drop")
    m.source('ALTER TABLE t ALTER "a` NULL" TYPE timestamptz; INSERT INTO t VALUES (1)')
    m.sync()


def test_partition_of_an_excluded_table_is_attached_within_a_range(m):
    m.source("""CREATE TABLE t (k int PRIMARY KEY, v text) PARTITION BY LIST (k);
        CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1);
        CREATE TABLE audit (k int PRIMARY KEY, v text) PARTITION BY LIST (k);
        CREATE TABLE audit2 PARTITION OF audit FOR VALUES IN (2);
        INSERT INTO audit VALUES (2, 'secret')""")
    with m.proxy.hold(BEFORE_COPY) as wait_held:
        m.start("--tables", "*,-audit")
        wait_held()
        m.source("""ALTER TABLE audit DETACH PARTITION audit2;
            ALTER TABLE t ATTACH PARTITION audit2 FOR VALUES IN (2)""")
        with m.proxy.hold(b"pg_current_wal_flush_lsn") as wait_turn_ended:
            wait_turn_ended()
            [staging] = m.staging_tables()
            assert not m.target(f"SELECT v FROM {staging}")
