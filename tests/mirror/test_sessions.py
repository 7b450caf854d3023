# SPDX-License-Identifier: Apache-2.0
"""The mirror's sessions give way to the application, and end if the mirror is frozen."""

import contextlib
import signal

import pytest

import tide
from lossy_proxy import LossyProxy
from mirrored import Mirrored

pytestmark = pytest.mark.long

TIMEOUT_S = 6
TABLES = """CREATE TABLE t (k int PRIMARY KEY);
    CREATE TABLE keyless AS SELECT 'held row' AS v; ALTER TABLE keyless REPLICA IDENTITY FULL"""
# More than the buffers of a socket hold.
FILL = "INSERT INTO keyless SELECT repeat('x', 100000) FROM generate_series(1, 200)"
SESSIONS = """FROM pg_stat_activity
    WHERE application_name = 'tidegate-mirror' AND datname = current_database()"""


@pytest.fixture
def m(postgres, node):
    """The mirror's role is no superuser, and switches to the tables' owner when it logs in."""
    with contextlib.closing(Mirrored(postgres, node)) as m:
        owner = f"{m.db}_owner"
        m.source(
            f"CREATE ROLE {owner} REPLICATION; ALTER DATABASE {m.db} OWNER TO {owner}",
            f"CREATE USER {m.db} REPLICATION IN ROLE {owner}; ALTER ROLE {m.db} SET role = {owner}",
            f"SET ROLE {owner}; {TABLES}",
        )
        m.url = postgres.url(m.db, m.db)
        yield m


@pytest.fixture
def short_timeout(monkeypatch):
    monkeypatch.setenv("TIDEGATE_TEST_SOURCE_TIMEOUT_MS", str(1000 * TIMEOUT_S))


def migrate(m, statement):
    """Returns the words with which the mirror names the statement. Its limit is below the timeout
    that would end the mirror's session anyway."""
    with m.postgres.connect(m.db) as connection:
        connection.execute("SET lock_timeout = '30s'")
        connection.execute(statement)
        process = connection.info.backend_pid
    return f"gave way to a waiting statement of PostgreSQL's process {process}"


def test_copy_restarts_and_verify_fails_for_a_migration(m):
    proxy = m.use_proxy()
    m.source(FILL)
    with proxy.hold(b"held row") as wait_held:
        child = m.start("--once")
        wait_held()
        words = migrate(m, "ALTER TABLE keyless ADD n int")
    assert child.wait() == 0 and words in m.log()
    assert not m.sync()
    with proxy.hold(b"held row") as wait_held:
        child = m.start("--verify")
        wait_held()
        words = migrate(m, "CREATE INDEX CONCURRENTLY ON t (k)")
    assert child.wait() == 1 and f"again after the migration: {words}" in m.log()


def test_only_its_own_queued_request_is_ended(m):
    """The mirror waits for a lock of a session that looks like its own, and a write waits for both."""
    m.sync()
    with (
        m.postgres.connect(m.db, user=m.db, application_name="tidegate-mirror") as other,
        m.postgres.connect(m.db) as migration,
    ):
        # --verify waits for a lock without a timeout. An earlier lock would delay its snapshot.
        with m.use_proxy().hold(b"SAVEPOINT") as wait_held:
            child = m.start("--verify")
            wait_held()
            other.execute("BEGIN; LOCK t")

        waits = f"SELECT 1 {SESSIONS} AND wait_event = 'relation'"
        tide.wait_until("the mirror waits", lambda: m.source(waits))
        migration.pgconn.send_query(b"ALTER TABLE t ADD n int")
        tide.wait_until("it gives way", lambda: "giving way" in m.log())
        assert child.wait() == 1
        other.execute("COMMIT")
        while migration.pgconn.get_result():
            pass
    m.sync()


def test_sessions_of_a_frozen_mirror_end(m, short_timeout):
    """One mirror is frozen in its stream, and another in a COPY."""
    m.source(FILL)
    m.start()
    m.wait_current()
    with m.use_proxy().hold(b"held row") as wait_held:
        m.start("--verify")
        wait_held()
        streams = f"SELECT 1 {SESSIONS} AND query ^@ 'START_REPLICATION'"
        tide.wait_until("the first follows again", lambda: m.source(streams))
        for child in m.children:
            child.send_signal(signal.SIGSTOP)
        tide.wait_until("no session is left", lambda: not m.source(f"SELECT 1 {SESSIONS}"))
    m.source("INSERT INTO t VALUES (1)")
    m.children[0].send_signal(signal.SIGCONT)
    m.wait_equal()


def test_copy_of_a_frozen_mirror_ends_on_a_unix_socket(m, short_timeout):
    m.url = m.postgres.socket_url(m.db, m.db)
    child = m.start()
    m.wait_current()
    # The watchdog does not delay the application, and is replaced if an administrator ends it.
    migrate(m, "CREATE INDEX CONCURRENTLY ON t (k)")
    watchdog = f"SELECT pid {SESSIONS} AND query ^@ 'DO $$'"
    for (pid,) in m.source(watchdog):
        m.source(f"SELECT pg_terminate_backend({pid})")
        tide.wait_until("another runs", lambda: set(m.source(watchdog)) - {(pid,)})

    # Gigabytes to send, which are small while they are compressed.
    m.source(f"""SET ROLE {m.db}_owner; CREATE TABLE big AS SELECT repeat('x', 100000) AS v;
        INSERT INTO big SELECT v FROM big, generate_series(1, 50000);
        ALTER TABLE big REPLICA IDENTITY FULL""")
    blocked = f"SELECT 1 {SESSIONS} AND query ^@ 'COPY' AND wait_event = 'ClientWrite'"
    tide.wait_until("it copies", lambda: m.source(blocked))
    child.send_signal(signal.SIGSTOP)
    tide.wait_until("the copy is blocked", lambda: m.source(blocked))
    migrate(m, "DROP TABLE big; INSERT INTO t VALUES (1)")
    tide.wait_until("no session is left", lambda: not m.source(f"SELECT 1 {SESSIONS}"))
    child.send_signal(signal.SIGCONT)
    m.wait_equal()
    m.run("--verify")
    child.kill()
    tide.wait_until("the watchdog has ended too", lambda: not m.source(f"SELECT 1 {SESSIONS}"))


def test_unix_socket_needs_plpgsql(m):
    m.source("REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC")
    m.sync()
    m.url = m.postgres.socket_url(m.db, m.db)
    assert "or connect through TCP" in m.run("--once", status=1)
    m.url = m.postgres.url(m.db, m.db)


def test_sessions_outlast_a_wait_for_tidegate_but_not_a_shutdown(m, short_timeout):
    with contextlib.closing(LossyProxy(m.cluster.coordinators[0].http)) as proxy:
        m.start(addresses=proxy.address)
        m.wait_current()
        m.source("INSERT INTO t VALUES (1)")
        m.wait_equal()
        with proxy.hold(b"HTTP/1.1") as wait_held:
            wait_held()
            sessions = set(m.source(f"SELECT pid {SESSIONS}"))
            m.source(FILL, f"SELECT pg_sleep({1.5 * TIMEOUT_S})")
            assert sessions <= set(m.source(f"SELECT pid {SESSIONS}"))
            m.postgres.child.send_signal(signal.SIGINT)  # a fast shutdown
            tide.wait_until("it has ended", lambda: m.postgres.child.poll() is not None)
            m.postgres.start()
        m.wait_equal()
