# SPDX-License-Identifier: Apache-2.0
"""Isolation of statements and transactions (docs/reference/mysql.md#isolation)."""

import contextlib
import itertools
import re
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pymysql
import pytest

import tide
from test_sql_transactions import CONFLICT, REFUSED, ROLLED_BACK, Database

SERIALIZABLE = "SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE"
PARTITIONED = """CREATE TABLE p (k INT NOT NULL, v INT) {} KEY(k) AUTO PARTITION BY LIST(k)
    (PARTITION p1 VALUES IN (1), PARTITION p2 VALUES IN (2)) DISTRIBUTED BY HASH(k) BUCKETS 1"""


@pytest.fixture(scope="module")
def shared():
    with tide.Cluster(1, 2, tide.WAIT_VISIBLE) as c:
        yield c


@pytest.fixture
def d(shared):
    return Database(shared)


def succeeds(s, *statements):
    try:
        s(*statements)
    except pymysql.Error as error:
        assert error.args[0] == CONFLICT, error
        s("ROLLBACK")
        return False
    return True


@contextlib.contextmanager
def repeating(*actions):
    """Calls each action in a loop on a thread of its own."""
    stop = threading.Event()

    def repeat(action):
        while not stop.is_set():
            action()

    with ThreadPoolExecutor() as pool:
        running = [pool.submit(repeat, action) for action in actions]
        try:
            yield
        finally:
            stop.set()
        for each in running:
            each.result()


# ---- The table of anomalies ----
# p has (1, 10) and (2, 20), each in its own partition. A function returns whether its anomaly occurred.


def put(k, v):
    return f"UPDATE p SET v = {v} WHERE k = {k}"


def values(s, where="TRUE"):
    return [v for (v,) in s(f"SELECT v FROM p WHERE {where} ORDER BY k")]


def g0(a, b):
    a(put(1, 10))  # changes nothing
    b(put(1, 7), put(2, 7), "COMMIT")
    succeeds(a, put(2, 10), "COMMIT")
    return values(b) not in ([7, 7], [10, 10])


def g1a(a, b):
    a(put(1, 101))
    before = values(b)
    a("ROLLBACK")
    return 101 in before + values(b)


def g1b(a, b):
    a(put(1, 101))
    before = values(b)
    a("REPLACE INTO p VALUES (1, 11)", "COMMIT")
    return 101 in before + values(b)


def g1c(a, b):
    a(put(1, 11))
    b(put(2, 22))
    return (values(a, "k = 2"), values(b, "k = 1")) != ([20], [10])


def otv(a, b):
    a(put(1, 11), put(2, 19), "COMMIT", put(1, 12))
    seen = values(b, "k = 1")
    a(put(2, 18))
    return seen + values(b, "k = 2") != [11, 19]


def pmp(a, b):
    before = values(a, "v = 30")
    b("INSERT INTO p VALUES (3, 30)", "COMMIT")
    return values(a, "v % 3 = 0") != before


def pmp_in_a_write(a, b):
    assert values(a, "v = 30") == []
    b("INSERT INTO p VALUES (3, 30)", "COMMIT")
    return succeeds(a, "DELETE FROM p WHERE v = 30", "COMMIT") and values(b) == [10, 20]


def p4(a, b):
    assert values(a, "k = 1") == values(b, "k = 1") == [10]
    return all([succeeds(s, put(1, 11), "COMMIT") for s in (a, b)])


def p4_in_a_write(a, b):
    for s in a, b:
        s("REPLACE INTO p SELECT k, v + 1 FROM p WHERE k = 1")
    return [10 + succeeds(a, "COMMIT") + succeeds(b, "COMMIT")] != values(a, "k = 1")


def g_single(a, b):
    first = values(a, "k = 1")
    b(put(1, 12), put(2, 18), "COMMIT")
    return sum(first + values(a, "k = 2")) != 30


def g_single_in_a_write(a, b):
    assert values(a, "k = 1") == [10]
    b(put(1, 12), put(2, 18), "COMMIT")
    return succeeds(a, "DELETE FROM p WHERE v = 20", "COMMIT") and values(b) == [12, 18]


def g2_item(a, b):
    assert values(a, "k IN (1, 2)") == values(b, "k IN (1, 2)")
    a(put(1, 11))
    b(put(2, 21), "COMMIT")
    return succeeds(a, "COMMIT")


def g2(a, b):
    assert values(a, "k > 2") == values(b, "k > 2") == []
    a("INSERT INTO p VALUES (3, 30)")
    b("INSERT INTO p VALUES (4, 42)", "COMMIT")
    return succeeds(a, "COMMIT")


def documented_cells():
    page = (tide.SOURCE / "docs/reference/mysql.md").read_text()
    lines = re.search(r"^\| Anomaly .*?\n\n", page, re.S | re.M)[0].strip().splitlines()
    head, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in lines)
    return [
        (re.sub(r"\W", "_", row[0].lower()), level, cell)
        for row in rows
        for level, cell in zip(head[2:], row[2:], strict=True)
    ]


@pytest.mark.parametrize("anomaly, level, cell", documented_cells())
def test_anomaly(d, anomaly, level, cell):
    d.other(PARTITIONED.format("UNIQUE"), "INSERT INTO p VALUES (1, 10), (2, 20)")
    start = f"SET SESSION TRANSACTION ISOLATION LEVEL {level}"
    occurred = globals()[anomaly](d.session(init_command=start), d.session(init_command=start))
    assert cell == ("possible" if occurred else "no")


# ---- Checked reads ----


@pytest.mark.parametrize(
    "change",
    [
        "INSERT INTO p VALUES (2, 2)",
        "INSERT INTO p VALUES (3, 3)",
        "DELETE FROM p WHERE k = 1",
        "TRUNCATE TABLE p",
        "ALTER TABLE p DROP PARTITION p1",
        "RESTORE TABLE p TO VERSION 0",
        "ALTER TABLE p REPLACE WITH TABLE t",
        "DROP TABLE p; CREATE TABLE p LIKE t",
    ],
)
def test_a_move_of_rows_conflicts_with_a_change_of_its_source(d, change):
    d.other(PARTITIONED.format("DUPLICATE"), "INSERT INTO p VALUES (1, 1)")
    d.other("CREATE VIEW inbox AS SELECT * FROM p")
    s = d.session()
    s("START TRANSACTION WITH CONSISTENT SNAPSHOT", "INSERT INTO u SELECT * FROM inbox")
    d.other(*change.split(";"))
    assert not succeeds(s, "DELETE FROM p", "COMMIT")
    assert s.keys("u") == []


@pytest.mark.parametrize(
    "start",
    [
        ["INSERT INTO u SELECT * FROM p"],
        ["SET autocommit = 1", "BEGIN", "INSERT INTO u SELECT * FROM w"],
        ["SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "INSERT INTO u SELECT * FROM p"],
        [SERIALIZABLE, "BEGIN", "SELECT * FROM p"],
        ["LOCK TABLES p WRITE", "SELECT * FROM p", "BEGIN"],
    ],
    ids=["default", "view", "repeatable", "serializable", "locked"],
)
def test_ddl_does_not_remove_rows_that_the_transaction_has_not_read(d, start):
    d.other(PARTITIONED.format("DUPLICATE"), "INSERT INTO p VALUES (1, 1)")
    d.other("CREATE VIEW w AS SELECT * FROM p")
    s = d.session()
    s(*start)
    d.other("INSERT INTO p VALUES (2, 2)")
    for statement in (
        "TRUNCATE TABLE p",
        f"/*!40000 truncate `{d.name}`.`p` */",
        "TRUNCATE TABLE p PARTITION (p2)",
        "ALTER TABLE p TRUNCATE PARTITION p2",
        "ALTER TABLE p DROP PARTITION p2",
        "DROP TABLE IF EXISTS missing, p",
        "DROP TABLE " + " " * 20000 + "p",
        f"DROP DATABASE {d.name}",
        "RESTORE TABLE p TO VERSION 0",
        "REVERT TABLE p VERSION 2",
        "ALTER TABLE p REPLACE WITH TABLE t",
        "RENAME TABLE p TO old, t TO p",
    ):
        with pytest.raises(pymysql.Error, match=f"{REFUSED}.*table 'p'.*DELETE, or COMMIT first"):
            s(statement)
    assert d.other.keys("p") == [1, 2] and d.other.keys("u") == []
    s("COMMIT", "TRUNCATE TABLE p")
    assert s.keys("p") == []


COPY, CREATE_AS = "INSERT INTO u SELECT * FROM p", "CREATE TABLE x AS SELECT * FROM w"
DDL = "CREATE TABLE x (k INT)"


@pytest.mark.parametrize("begin", [[], ["SET autocommit = 1", "BEGIN"], [SERIALIZABLE]], ids=len)
@pytest.mark.parametrize(
    "copy",
    [
        [CREATE_AS],
        [COPY, DDL],
        [DDL, COPY],
        [CREATE_AS, "DELETE FROM p WHERE v = 0", "DROP VIEW w"],
    ],
)
def test_reads_stay_checked_after_ddl(d, begin, copy):
    d.other(PARTITIONED.format("DUPLICATE"), "INSERT INTO p VALUES (1, 0), (1, 1)")
    d.other("CREATE VIEW w AS SELECT * FROM p")
    s = d.session()
    s(*begin, *copy)
    d.other("INSERT INTO p VALUES (2, 2)")
    with pytest.raises(pymysql.Error, match=f"{REFUSED}.*table 'p'"):
        s("TRUNCATE TABLE p")
    assert not succeeds(s, "DELETE FROM p", "COMMIT")
    assert 2 in d.other.keys("p")
    s("DELETE FROM p", "COMMIT")
    assert d.other.keys("p") == []


@pytest.mark.parametrize("begin", [[], ["SET autocommit = 1", "BEGIN"], [SERIALIZABLE]], ids=len)
def test_a_migration_does_not_conflict_with_itself(d, begin):
    d.other("INSERT INTO t VALUES (1, 1), (2, 2)")
    s = d.session()
    s(*begin, "UPDATE t SET v = 3", "ALTER TABLE t ADD COLUMN w INT", "UPDATE t SET w = v")
    s("CREATE TABLE x AS SELECT * FROM t", "DELETE FROM t WHERE k = 1", "CREATE INDEX i ON t (v)")
    s("DELETE FROM t WHERE k = 2", "RENAME TABLE t TO old", "RENAME TABLE x TO t")
    s("DELETE FROM t WHERE k = 1", "COMMIT")
    assert s("SELECT k, w FROM t ORDER BY k") == [(2, 3)]


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK", "BEGIN", "SET autocommit = 1"])
def test_reads_before_ddl_are_checked_only_for_writes_until_the_end(d, end):
    s = d.session()
    s("CREATE TABLE x AS SELECT * FROM t")
    d.other("INSERT INTO t VALUES (1, 1)")
    s("INSERT INTO x VALUES (2, 2)", DDL.replace("x", "y"), end, "DELETE FROM t", "COMMIT")
    assert s.keys("x") == [2] and s.keys("t") == []


def test_other_ddl_commits_a_transaction_that_has_read(d):
    s, copy = d.session(), "INSERT INTO u SELECT k, '' FROM t"
    s("INSERT INTO t VALUES (1, 1)", "TRUNCATE TABLE t", "SELECT * FROM t", "TRUNCATE TABLE t")
    s(copy, "TRUNCATE TABLE u", copy, f"DROP TABLE {Database(d.c).name}.t")
    s(copy, "ALTER TABLE t ADD COLUMN w INT", "UPDATE t SET w = v", "ALTER TABLE t DROP COLUMN v")
    s(copy, "RENAME TABLE t TO renamed", "SELECT * FROM renamed", "COMMIT", "DROP TABLE renamed")


@pytest.mark.parametrize(
    "between, table",
    [
        (["ALTER TABLE x RENAME COLUMN v TO p"], "p"),
        (["DELETE FROM x WHERE v = 0", "RENAME TABLE x TO archive"], "p"),
        (["RENAME TABLE p TO old", "RENAME TABLE x TO p"], "old"),
        (["ALTER TABLE p RENAME old"], "old"),
        (["RENAME TABLES p TO old"], "old"),
        (["LOCK TABLES p WRITE"], "p"),
        (["LOCK TABLES p WRITE", "RENAME TABLE p TO old"], "old"),
        (["LOCK TABLES x WRITE", "LOCK TABLES p WRITE"], "p"),
        (["ALTER TABLE p CHANGE v v BIGINT"], "p"),
        (["ALTER TABLE p DROP COLUMN IF EXISTS nope"], "p"),
        (["ALTER TABLE p RENAME COLUMN v TO w"], "p"),
    ],
)
def test_later_statements_do_not_end_the_checks_after_ddl(d, between, table):
    d.other(PARTITIONED.format("DUPLICATE"), "INSERT INTO p VALUES (1, 1)")
    s = d.session()
    s("CREATE TABLE x AS SELECT * FROM p")
    d.other("INSERT INTO p VALUES (2, 2)")
    with pytest.raises(pymysql.Error, match="nope"):
        s("ALTER TABLE p DROP COLUMN nope")
    with pytest.raises(pymysql.Error, match=str(REFUSED)):
        s(f"ALTER DATABASE {d.name} RENAME other")
    s(*between)
    with pytest.raises(pymysql.Error, match=str(REFUSED)):
        s(f"DROP TABLE {table}")
    assert not succeeds(s, f"DELETE FROM {table}", "COMMIT")
    assert d.other.keys(table) == [1, 2]


@pytest.mark.parametrize("scope", ["SESSION", ""])
def test_a_serializable_select_after_ddl_is_checked(d, scope):
    s = d.session()
    s("SET autocommit = 1", f"SET {scope} TRANSACTION ISOLATION LEVEL SERIALIZABLE", "BEGIN", DDL)
    s("SELECT * FROM t")
    d.other("INSERT INTO t VALUES (1, 1)")
    assert not succeeds(s, "DELETE FROM t", "COMMIT")


@pytest.mark.parametrize("begin", [[], ["SET autocommit = 1", "BEGIN"]], ids=len)
def test_the_status_shows_a_transaction_while_ddl_has_left_checks(d, begin):
    d.other("CREATE VIEW w AS SELECT * FROM t")
    s = d.session()
    s(*begin, CREATE_AS)
    assert s.db.server_status & 1
    s("COMMIT")
    assert not s.db.server_status & 1


def test_a_column_that_is_removed_after_ddl_conflicts_with_later_reads(d):
    d.other("INSERT INTO t VALUES (1, 1)", "ALTER TABLE t ADD COLUMN a INT")
    s = d.session()
    s("UPDATE t SET v = 2", "ALTER TABLE t ADD COLUMN b INT, RENAME COLUMN v TO w")
    s("UPDATE t SET b = w", "LOCK TABLES t WRITE", "ALTER TABLE t DROP COLUMN b")
    s("INSERT INTO t (k) VALUES (2)", "UNLOCK TABLES", "UPDATE t SET w = 3", DDL)
    s("INSERT INTO u SELECT k, a FROM t")
    d.other("ALTER TABLE t DROP COLUMN a")
    assert not succeeds(s, "DELETE FROM t", "COMMIT")


def test_ddl_leaves_no_needless_checks(d):
    s = d.session()
    s("INSERT INTO t VALUES (1, 1)", "COMMIT", "UPDATE t SET v = 2")
    s("ALTER TABLE t ADD COLUMN restore INT", "ALTER TABLE t CHANGE COLUMN v w INT")
    s("UPDATE t SET w = 3", "ALTER TABLE t RENAME COLUMN w TO v", "UPDATE t SET v = 4")
    s("ALTER TABLE t DROP COLUMN restore", "UPDATE t SET v = 5", "RENAME TABLE t TO r")
    s("UPDATE r SET v = 6", "SET autocommit = 1", "LOCK TABLES r WRITE", "BEGIN", DDL)
    s("UNLOCK TABLES", "SELECT * FROM u")
    d.other("INSERT INTO u VALUES (1, '')")
    s("INSERT INTO u VALUES (2, '')")
    assert s.keys("u") == [1, 2] and s("SELECT v FROM r") == [(6,)]


@pytest.mark.parametrize("table", ["u", "p"])
def test_a_delete_that_matches_nothing_is_checked(d, table):
    d.other(PARTITIONED.format("DUPLICATE"))
    sessions = d.session(), d.session()
    for s in sessions:
        s(f"DELETE FROM {table} WHERE k = 7")
    insert = f"INSERT INTO {table} VALUES (7, 100)"
    assert [succeeds(s, insert, "COMMIT") for s in sessions] == [True, False]
    assert d.other.keys(table) == [7]


@pytest.mark.parametrize("rows", ["WHERE k = 1", "x WHERE x.k < 2 AND v = 1", "PARTITION (p1)"])
def test_sources_other_partitions_and_blind_inserts_do_not_conflict(d, rows):
    d.other(PARTITIONED.format("UNIQUE"), "INSERT INTO p VALUES (1, 1)")
    s = d.session()
    s("INSERT INTO u SELECT * FROM t", f"DELETE FROM p {rows}", "INSERT INTO p VALUES (2, 0)")
    assert s.error("DELETE FROM t WHERE missing = 1") == 1054
    d.other(*(f"INSERT INTO {table} VALUES (2, 2), (3, 3)" for table in "ptu"))
    d.other("RENAME TABLE t TO renamed")
    assert s("COMMIT", "SELECT * FROM p ORDER BY k") == [(2, 0), (3, 3)]


def test_more_keys_than_a_read_set_holds_are_checked(d):
    d.other(PARTITIONED.format("UNIQUE"))
    keys = list(range(10, 410, 2))
    s = d.session()
    for k, conflicts in (2, False), (10, True), (300, True), (408, True), (999, False):
        s(*(f"DELETE FROM p WHERE k IN {tuple(keys[i::2])} AND v = 0" for i in (1, 0)))
        d.other(f"INSERT INTO p VALUES ({k}, 1)")
        assert succeeds(s, "COMMIT") != conflicts
        # Another name gives the next transaction another fingerprint, and so no reservation.
        s(f"CREATE TABLE e{k} LIKE t", f"DELETE FROM e{k}")


@pytest.mark.long
def test_a_statement_that_reads_its_target_loses_no_update(d):
    d.other("INSERT INTO t VALUES (1, 0)")
    statements = [
        "REPLACE INTO t SELECT k, v + 1 FROM t",
        "INSERT INTO t SELECT 1, (SELECT max(v) + 1 FROM t)",
    ]
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda statement: d.c.sql(statement, d.name), statements * 20))
    assert d.other("SELECT v FROM t") == [(40,)]


@pytest.mark.parametrize("autocommit", [True, False])
@pytest.mark.parametrize(
    "write", ["UPDATE t SET v = @v + 1", "INSERT INTO u VALUES (@v, '')", "DELETE FROM u"]
)
def test_reads_under_a_lock_are_checked_until_it_ends(d, autocommit, write):
    d.other("INSERT INTO t VALUES (1, 0)", "INSERT INTO u VALUES (1, '')")
    s, read = d.session(autocommit=autocommit), "SET @v = (SELECT v FROM t)"
    s("LOCK TABLES t WRITE, u WRITE", "TRUNCATE TABLE u", "SELECT * FROM u")
    for _ in range(2):
        s(read, "UPDATE t SET v = @v + 1", "INSERT INTO u VALUES (1, '')", "COMMIT")
    s("DELETE FROM u", "ALTER TABLE u ENABLE KEYS", read, "COMMIT")
    d.other("LOCK TABLES t WRITE", "UPDATE t SET v = v + 1", "UNLOCK TABLES")
    assert s.error("TRUNCATE TABLE t") == REFUSED
    assert s.error("ALTER TABLE t ADD COLUMN a INT NULL DEFAULT '1' COMMENT '', DROP v") == REFUSED
    s("DROP INDEX IF EXISTS i ON t")
    for _ in range(2):
        assert not succeeds(s, write, "COMMIT")
    s("LOCK TABLES t WRITE", read, "UPDATE t SET v = @v + 1", "UNLOCK TABLES")
    assert s("SELECT v FROM t") == [(4,)]


@pytest.mark.parametrize("autocommit", [True, False])
@pytest.mark.parametrize("begin", ["BEGIN", "COMMIT AND CHAIN"])
def test_the_checks_of_a_lock_last_through_the_transaction_that_releases_it(d, autocommit, begin):
    d.other("INSERT INTO t VALUES (1, 0)")
    s, read = d.session(autocommit=autocommit), "SELECT v FROM t"
    change, write = "UPDATE t SET v = v + 1", "UPDATE t SET v = 11"
    for steps in (begin, read), (read, begin):
        s("LOCK TABLES t WRITE", *steps)
        d.other(change)
        assert not succeeds(s, write, "COMMIT")
    s("LOCK TABLES t WRITE", read, change, begin, read, change, "COMMIT")
    assert s(read) == [(4,)]
    # Without UNLOCK TABLES, the session goes on like any other.
    for end in "COMMIT", "ROLLBACK":
        s("LOCK TABLES t WRITE", read, begin, read, end, read)
        d.other(change)
        s(write, "COMMIT")
    s(read, "DROP TABLE t")


@pytest.mark.parametrize("first", ["DELETE FROM u", "DELETE FROM t", "SELECT * FROM t"])
def test_a_transaction_that_changes_nothing_takes_its_label(d, first):
    s = d.session()
    s("BEGIN WITH LABEL cleanup", first, "COMMIT", "INSERT INTO u VALUES (1, '')", "COMMIT")
    with pytest.raises(pymysql.Error, match="label 'cleanup' belongs to transaction"):
        s("BEGIN WITH LABEL cleanup", "DELETE FROM u")
    s("COMMIT")
    assert s.keys("u") == [1]


def test_only_a_user_who_may_load_takes_a_label(d):
    d.other("CREATE USER reader IDENTIFIED BY 'pw'", f"GRANT SELECT_PRIV ON {d.name}.* TO reader")
    with pytest.raises(pymysql.Error, match="LOAD_PRIV"):
        d.session(user="reader", password="pw")("BEGIN WITH LABEL tomorrow", "COMMIT")
    d.other("INSERT INTO t WITH LABEL tomorrow VALUES (1, 1)")


@pytest.mark.parametrize("start", [SERIALIZABLE, "LOCK TABLES u WRITE"])
def test_a_read_of_a_view_is_checked(d, start):
    d.other("CREATE VIEW w AS SELECT k FROM t")
    s = d.session()
    for source in "tu":
        s(start, "SELECT * FROM w")
        d.other(f"CREATE OR REPLACE VIEW w AS SELECT k FROM {source}")
        assert succeeds(s, "INSERT INTO u VALUES (1, '')", "COMMIT") == (source == "t")


@pytest.mark.parametrize("start", [SERIALIZABLE, "LOCK TABLES u WRITE"])
def test_a_read_conflicts_with_the_loss_of_a_column(d, start):
    s = d.session()
    for change in "ADD COLUMN a INT", "RENAME COLUMN v w", "DROP COLUMN w":
        s(start, "SELECT * FROM t")
        d.other(f"ALTER TABLE t {change}")
        assert succeeds(s, "INSERT INTO u VALUES (1, '')", "COMMIT") == ("ADD" in change)


@pytest.mark.long
def test_a_serializable_snapshot_does_not_skip_an_earlier_commit(cluster):
    """The overwrite has read t without the load, so no reader may see only the load."""
    d = Database(c := cluster(1, 2))
    writer, reader = (d.session(init_command=SERIALIZABLE) for _ in range(2))
    start = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"
    label = writer.write("INSERT OVERWRITE TABLE u SELECT count(*), '' FROM t")
    own = tide.wait_until(
        "the load is logged", lambda: [p for p in c.participants if f"={d.name}.u" in p.log()]
    )
    (replica,) = (p for p in c.participants if p not in own)
    load = c.precommit("t", "1\t1\n", db=d.name)
    for _ in range(4):  # fills the caches of read points
        assert reader(start, "SELECT * FROM u") == []
    replica.signal(signal.SIGSTOP)
    with ThreadPoolExecutor() as pool:
        commit = pool.submit(writer, "COMMIT")
        d.wait_state(label, "COMMITTED")
        assert c.end_txn(load, "commit", d.name)["status"] == "Success"
        reader(start)
        replica.signal(signal.SIGCONT)
        commit.result()
    d.wait_state(label, "VISIBLE")
    seen = reader.keys()
    assert not succeeds(reader, "SELECT * FROM u"), (seen, reader.keys("u"))
    assert reader.keys("u") == [0]


@pytest.mark.long
@pytest.mark.parametrize("drops", [False, True])
def test_a_read_is_checked_after_its_version_has_expired(d, drops):
    d.other(PARTITIONED.format("UNIQUE"), "ALTER TABLE p SET ('retention_seconds' = '0')")
    d.other("INSERT INTO p VALUES (1, 1)")
    s = d.session()
    s("INSERT INTO u SELECT * FROM p WHERE k = 1", "INSERT INTO p VALUES (2, 0)")
    if drops:
        d.other("ALTER TABLE p DROP PARTITION p1", "PURGE PARTITION p1 FROM p")
    d.other("INSERT INTO p VALUES (2, 2)", "CLEAN TABLE p")
    assert succeeds(s, "COMMIT") != drops


# ---- Retries ----

MOVE = ["INSERT INTO done SELECT * FROM u", "INSERT INTO done SELECT * FROM p"]
MOVE += ["DELETE FROM u", "DELETE FROM p", "COMMIT"]


@pytest.mark.long
@pytest.mark.parametrize(
    "start",
    [
        ["START TRANSACTION WITH CONSISTENT SNAPSHOT"],
        [SERIALIZABLE, "START TRANSACTION WITH CONSISTENT SNAPSHOT", "SELECT count(*) FROM u"],
        ["LOCK TABLES u WRITE, p WRITE, done WRITE", "SELECT count(*) FROM p"],
    ],
    ids=["default", "serializable", "locked"],
)
def test_a_repeated_transaction_commits_beside_loads(d, start):
    d.other(PARTITIONED.format("DUPLICATE"), "CREATE TABLE done (k INT, v INT)")
    numbers = itertools.count()

    def loader(table):
        return lambda: d.c.load_ok(table, f"1\t{next(numbers)}\n".encode(), db=d.name)

    def attempt():
        s = d.session()  # as a pool may
        with s.db:
            return succeeds(s, *start, *MOVE)

    def commits(_):
        """Five attempts are promised only to a transaction that takes less than 2 s."""
        short = 0
        while short < 5:
            began = time.monotonic()
            if attempt():
                return True
            short = short + 1 if time.monotonic() - began < 2 else 0
        return False

    with repeating(*map(loader, "upu")), ThreadPoolExecutor(2) as pool:
        assert all(pool.map(commits, range(6)))
    stored = [int(v) for table in ("done", "u", "p") for (v,) in d.other(f"SELECT v FROM {table}")]
    assert sorted(stored) == list(range(next(numbers)))


def test_a_reservation_spares_sources_and_other_partitions(d):
    """Also holds if the reservation expires. test_txn_manager.c covers what depends on time."""
    d.other(PARTITIONED.format("UNIQUE"))
    s, work = d.session(), ["INSERT INTO u SELECT * FROM t", "DELETE FROM p WHERE k = 1"]
    for _ in range(2):
        s(*work)
        d.other("INSERT INTO p VALUES (1, 1)")
        assert not succeeds(s, "COMMIT")
    held = d.node.metric("tidegate_commits_held_total")
    s(*work)
    d.other(*(f"INSERT INTO {table} VALUES (2, 2)" for table in "ptu"))
    assert d.node.metric("tidegate_commits_held_total") == held
    s("ROLLBACK")


# ---- What a statement sees ----


def test_a_read_that_needs_own_writes_is_refused(d):
    d.other("INSERT INTO t VALUES (2, 2)", "CREATE VIEW w AS SELECT * FROM t")
    s = d.session()
    s("INSERT INTO t VALUES (1, -5)", "INSERT INTO u VALUES (1, '')")
    for rows in "t WHERE v < 0", "t WHERE k = 1", "w", "u":
        for form in "{}", "SET @n = ({})", "SELECT 1 + ({})":
            assert s.error(form.format(f"SELECT count(*) FROM {rows}")) == REFUSED
        assert s("SELECT v FROM t WHERE k = 2") == [(2,)]
    assert s("SELECT * FROM u LIMIT 0") == s("SELECT * FROM u FOR VERSION AS OF 0") == []
    s("COMMIT")
    assert s.keys() == [1, 2]


@pytest.mark.parametrize("key", ["TINYINT", "CHAR(9)", "DECIMAL(9,2)"])
def test_a_select_after_deletes_is_refused_only_if_it_matches_a_deleted_row(d, key):
    d.other(f"CREATE TABLE c (v INT, k {key}, j INT, PRIMARY KEY (j, k))")
    d.other("INSERT INTO c VALUES (1, 1, 2), (2, 2, 1), (2, 3, 2)")
    s = d.session()
    s("DELETE FROM c WHERE v = 1", "SET sql_select_limit = 1")
    assert s("SELECT count(*) FROM c x WHERE x.v = 2") == [(2,)]
    for where in "v = 1", "v > 0", "j = 2", "v = 2 OR rand() < 0.01", "v = (SELECT 1)":
        assert s.error(f"SELECT count(*) FROM c WHERE {where}") == REFUSED
    s("INSERT INTO c VALUES (2, 9, 9)")
    assert s.error("SELECT count(*) FROM c WHERE v = 2") == REFUSED


def test_nothing_commits_after_a_refused_rollback(d):
    s = d.session()
    s("INSERT INTO t VALUES (1, 1)", "SAVEPOINT s", "INSERT INTO t VALUES (2, 2)")
    assert s.error("ROLLBACK TO s") == REFUSED
    assert s.error("INSERT INTO t VALUES (3, 3)") == s.error("COMMIT") == ROLLED_BACK
    assert s.keys() == []


def test_an_insert_that_its_own_delete_would_hide_is_refused(d):
    d.other(
        "CREATE TABLE q (k INT, s STRING, v INT) UNIQUE KEY(k) "
        "PROPERTIES ('function_column.sequence_col' = 'v')",
        "INSERT INTO q VALUES (1, '', 2099), (2, '', 5)",
    )
    s = d.session()
    s("INSERT INTO q VALUES (9, '', 0)", "DELETE FROM q WHERE k = 2", "DELETE FROM q WHERE k = 1")
    for rows in (
        "(1, '', 2026)",
        "(2, '', NULL)",
        "(7, repeat('x', 60000), 0), " * 20 + "(2, '', 4)",
    ):
        assert s.error(f"INSERT INTO q VALUES {rows}") == REFUSED
    s("INSERT INTO q VALUES (1, '', 2099), (2, '', 6), (3, '', 0)", "COMMIT")
    assert s("SELECT v FROM q ORDER BY k") == [(2099,), (6,), (0,), (0,)]
    s("INSERT OVERWRITE TABLE q VALUES (1, '', 2026)", "COMMIT")
    assert s("SELECT v FROM q") == [(2026,)]


def read_beside_swaps(d, swap):
    """A statement restarts a limited number of times, so each meets only a few swaps."""
    swapper = d.session()
    with ThreadPoolExecutor() as pool:
        for _ in range(30):
            swaps = pool.submit(swapper, *[swap] * 3)
            while not swaps.done():
                assert d.other("SELECT k FROM a UNION ALL SELECT k FROM b") == [(1,)]
            swaps.result()


@pytest.mark.long
def test_a_statement_reads_its_tables_at_one_instant(d):
    d.other("CREATE TABLE a (k INT)", "CREATE TABLE b (k INT)", "INSERT INTO a VALUES (1)")
    d.other("CREATE VIEW w AS SELECT * FROM u")
    writer, keys = d.session(), itertools.count()
    difference = "SELECT (SELECT count(*) FROM t) - (SELECT count(*) FROM w)"

    def write():
        writer(f"INSERT INTO t VALUES ({next(keys)}, 0)", "INSERT INTO u VALUES (1, '')", "COMMIT")

    with repeating(write):
        assert {d.other(difference)[0] for _ in range(200)} == {(0,)}
    read_beside_swaps(d, "ALTER TABLE a REPLACE WITH TABLE b")


@pytest.mark.long
@pytest.mark.parametrize("other", ["VIEW b AS SELECT k FROM u", "TABLE b (k INT)"])
def test_a_statement_reads_its_views_at_that_instant(d, other):
    d.other("INSERT INTO t VALUES (1, 1)", "CREATE VIEW a AS SELECT k FROM t", f"CREATE {other}")
    read_beside_swaps(d, "RENAME TABLE a TO x, b TO a, x TO b")


@pytest.mark.long
def test_a_canceled_select_keeps_its_transaction_and_its_reads(d):
    d.c.load_ok("u", b"1\tx\n" * 20000, db=d.name)
    s = d.session(init_command=SERIALIZABLE)
    for k, changes in enumerate([False, True]):
        s(f"INSERT INTO t VALUES ({k}, 0)")
        cursor = s.db.cursor(pymysql.cursors.SSCursor)
        cursor.execute("SELECT repeat(v, 50000) FROM u")
        assert cursor.fetchone()
        d.other(f"KILL QUERY {s.db.thread_id()}")
        with pytest.raises(pymysql.Error, match="1317"):
            cursor.fetchall()
        if changes:
            d.other("INSERT INTO u VALUES (2, '')")
        assert succeeds(s, "COMMIT") != changes
    assert s.keys() == [0]
