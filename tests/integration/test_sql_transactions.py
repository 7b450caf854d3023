# SPDX-License-Identifier: Apache-2.0
"""Transactions on the MySQL port (docs/reference/mysql.md#transactions)."""

import itertools
import re
import signal
from concurrent.futures import ThreadPoolExecutor

import pymysql
import pytest
from pymysql.constants import CLIENT, COMMAND

import tide
from mysql_client import connect, error_of, query

COM_RESET_CONNECTION = 0x1F
STATUS_FLAGS = 0x2003  # in a transaction, autocommit, read-only
CONFLICT, REFUSED, BAD_VALUE, ROLLED_BACK = 1213, 1235, 1366, 4060
NUMBERS = itertools.count()


class Session:
    def __init__(self, node, database, **options):
        self.db = connect(node, database=database, **options)

    def __call__(self, *statements):
        return [query(self.db, statement) for statement in statements][-1]

    def error(self, statement):
        return error_of(query, self.db, statement)

    def keys(self, table="t"):
        return [k for (k,) in self(f"SELECT k FROM {table} ORDER BY k")]

    def write(self, statement):
        """Returns the label of its transaction."""
        with self.db.cursor() as cursor:
            cursor.execute(statement)
            return re.search(r"'label':'(.*?)'", cursor._result.message.decode())[1]

    def warnings(self):
        return " ".join(row[2] for row in self.db.show_warnings())


class Database:
    """Has a UNIQUE table t and a DUPLICATE table u. `other` has autocommit on."""

    def __init__(self, c, node=None):
        self.c, self.node, self.name = c, node or c.coordinators[0], f"d{next(NUMBERS)}"
        c.sql(f"CREATE DATABASE {self.name}")
        c.create_table("t", "k INT NOT NULL, v INT", "UNIQUE", buckets=2, db=self.name)
        c.create_table("u", "k INT NOT NULL, v STRING", db=self.name)
        self.other = self.session(autocommit=True)

    def session(self, **options):
        return Session(self.node, self.name, **options)

    def wait_state(self, label, state):
        self.c.wait_load_state(label, state, db=self.name)

    def loads(self):
        """How many loads the participants have finished."""
        return sum(node.log().count(f" table={self.name}.") for node in self.c.participants)


@pytest.fixture(scope="module")
def shared():
    with tide.Cluster(1, 2, [*tide.WAIT_VISIBLE, "max_running_txn_num_per_db=40"]) as c:
        yield c


@pytest.fixture
def d(shared):
    return Database(shared)


def large_insert(last="(0, 'x')"):
    """Its rows are too large to be collected."""
    return "INSERT INTO u VALUES " + "(7, repeat('x', 60000)), " * 80 + last


def test_nested_values_count_as_their_text(d):
    """A table can be read after a statement with up to 1 MiB of rows. These take 2.4 MB when packed."""
    d.c.create_table("arrays", "k INT NOT NULL, v ARRAY<BIGINT>", "UNIQUE", db=d.name)
    ones = ",".join("1" * 1000)
    d.c.load_ok("arrays", "".join(f"{k}\t[{ones}]\n" for k in range(301)), db=d.name)
    s = d.session()
    s("INSERT INTO arrays SELECT k + 1000, v FROM arrays WHERE k > 0")
    assert [size for (size,) in s("SELECT size(v) FROM arrays WHERE k = 0")] == [1000]
    s("COMMIT")
    assert len(d.other.keys("arrays")) == 601


def test_commit_and_rollback(d):
    s = d.session()
    s("INSERT INTO t VALUES (1, 1)", "INSERT INTO u VALUES (1, 'a')")
    assert s.error("SELECT * FROM t") == REFUSED
    assert d.other.keys() == d.other.keys("u") == []
    s("ROLLBACK")
    assert s.keys() == [] and s.warnings() == ""
    label = s.write("INSERT INTO t VALUES (2, 2)")
    assert s.keys("u") == [] and s.warnings() == ""
    s("INSERT INTO u VALUES (2, 'b')", "COMMIT")
    assert d.other.keys() == d.other.keys("u") == [2]
    assert d.c.load_state(label, db=d.name) == "VISIBLE"
    for statement in "BEGIN", "COMMIT", "LOCK TABLES t READ":
        assert "need a session" in str(d.c.sql(statement, fails=True))


DBT_COMMENT = '/* {"app": "dbt", "node_id": "seed"} */'
DBT_SEED = "\n          insert into `{}`.`t` (`k`, `v`) values\n          (1,1)\n      "


@pytest.mark.parametrize(
    "first, write",
    [
        (f"{DBT_COMMENT}\nDROP TABLE u", "INSERT INTO t VALUES (1, 1)"),
        (f"DROP TABLE u\n{DBT_COMMENT};", "INSERT INTO t VALUES (1, 1)"),
        ("TRUNCATE TABLE t", DBT_SEED),
    ],
    ids=["comment", "appended", "seed"],
)
def test_dbt_needs_autocommit_or_begin(d, first, write):
    s, write = d.session(), write.format(d.name)
    s(first, "SELECT @@session.sql_mode")
    with pytest.raises(pymysql.Error, match="1235.*SET autocommit = 1"):
        s(write)
    s("COMMIT", "BEGIN", write, "ROLLBACK")
    assert d.other.keys() == []
    s("SET autocommit = 1", write)
    assert d.session().error(f"{DBT_COMMENT}\n truncate table t") == REFUSED
    assert d.other.keys() == [1]


def test_writes_that_only_resemble_those_of_dbt_roll_back(d):
    s, seed = d.session(), DBT_SEED.format(d.name)
    for statements in (
        ["COMMIT", seed],
        ["BEGIN", seed],
        [seed.replace("values\n", "values")],
        [seed.replace(f"`{d.name}`.", "")],
        [f"INSERT INTO u VALUES (1, '\n{DBT_COMMENT}') /* traced */"],
    ):
        s("TRUNCATE TABLE t", *statements, "ROLLBACK")
        assert d.other.keys() == d.other.keys("u") == []


def test_a_transaction_saves_again_a_row_whose_key_it_generated(d):
    s = d.session()
    s("CREATE TABLE a (k INT AUTO_INCREMENT PRIMARY KEY, v INT)")
    s("INSERT INTO a (v) VALUES (1), (2)", "REPLACE INTO a VALUES (1, 3)")
    assert d.other.error("INSERT INTO a VALUES (1, 0)") == CONFLICT
    s("INSERT INTO a (v) VALUES (4)", "REPLACE INTO a VALUES (3, 5), (9, 6)", "COMMIT")
    assert s("SELECT * FROM a ORDER BY k") == [(1, 3), (2, 2), (3, 5), (9, 6)]


@pytest.mark.parametrize("ending", ["disconnect", "reset", "kill", "timeout"])
def test_an_abandoned_transaction_is_aborted(d, ending):
    s = d.session()
    s("BEGIN WITH LABEL mine", "INSERT INTO t VALUES (1, 1)")
    assert d.c.load_state("mine", db=d.name) == "PREPARE"
    if ending == "disconnect":
        s.db.close()
    elif ending == "reset":
        s.db._execute_command(COM_RESET_CONNECTION, b"")
        s.db._read_ok_packet()
        s("COMMIT")
    elif ending == "kill":
        d.other(f"KILL {s.db.thread_id()}")
    else:
        s("SET idle_write_transaction_timeout = 1")
    d.wait_state("mine", "ABORTED")
    assert d.other.keys() == []


def test_a_failed_statement_leaves_nothing(d):
    elsewhere = Database(d.c)
    d.other("CREATE TABLE p (k INT) PARTITION BY LIST(k) (PARTITION a VALUES IN (1))")
    s = d.session()
    assert s.error("INSERT INTO t VALUES (9, 9), (NULL, 9)") == BAD_VALUE
    s("INSERT INTO t VALUES (1, 1)", "INSERT INTO p VALUES (1)", "INSERT INTO u VALUES (1, 'a')")
    assert s.error("INSERT INTO t VALUES (2, 2), (3, 'x')") == BAD_VALUE
    assert s.error("INSERT INTO p VALUES (1), (2)") == BAD_VALUE
    assert s.error(large_insert("(NULL, 'x')")) == BAD_VALUE
    assert s.error(large_insert("(0, no_such_function())")) == 1305
    assert s.error(f"INSERT INTO {elsewhere.name}.t VALUES (1, 1)") == REFUSED
    assert s.error("INSRT INTO t VALUES (4, 4)") == 1064
    assert d.other.keys() == []
    s("INSERT INTO t VALUES (5, 5)", large_insert(), "COMMIT")
    assert (s.keys(), s.keys("p"), s.keys("u")) == ([1, 5], [1], [0, 1] + [7] * 80)
    assert elsewhere.other.keys() == []


def test_many_statements_share_few_loads(d):
    d.other(
        "CREATE TABLE a (id BIGINT NOT NULL AUTO_INCREMENT, v INT, w INT) UNIQUE KEY(id)",
        "CREATE TABLE p (k INT) AUTO PARTITION BY LIST(k) ()",
        "INSERT INTO t VALUES " + ", ".join(f"({k}, 0)" for k in range(400)),
    )
    before = d.loads()
    s = d.session()
    for k in range(400):
        s(f"INSERT INTO a ({'vw'[k % 2]}) VALUES ({k})")
        assert s.db.insert_id() == k + 1
        s(f"INSERT INTO p VALUES ({k % 3})")
        s(f"DELETE FROM t WHERE k = {k}", f"INSERT INTO t VALUES ({k}, {k})")
    s.db.cursor().executemany("INSERT INTO u VALUES (%s, %s)", [(k, "x") for k in range(10000)])
    s("COMMIT")
    assert d.loads() - before < 40
    assert s("SELECT id, coalesce(v, w) FROM a ORDER BY id") == [(k + 1, k) for k in range(400)]
    assert s("SELECT * FROM t ORDER BY k") == [(k, k) for k in range(400)]
    assert (len(s.keys("p")), s.keys("u")) == (400, list(range(10000)))
    s("INSERT INTO a (v) VALUES (-1)", "COMMIT")
    assert s("SELECT count(*) FROM a") == [(401,)]


def test_a_write_that_needs_own_writes_is_refused(d):
    d.other("INSERT INTO t VALUES (1, 1), (2, 2), (3, 3), (4, 4)")
    s = d.session()
    s("INSERT INTO t VALUES (1, 5), (9, 9)")
    for where in "k = 1", "k > 4", "v = 5", "k = 2 OR v = 5", "k = 9 AND v = 9", "TRUE":
        assert s.error(f"DELETE FROM t WHERE {where}") == REFUSED
    s("DELETE FROM t WHERE k = 2 AND v = 2 OR k = 3 AND v = 0", "COMMIT")
    assert s.keys() == [1, 3, 4, 9]
    s("UPDATE t SET v = v + 1 WHERE k = 1", "UPDATE t SET v = v - 1 WHERE k IN (3, 4)")
    assert s.error("UPDATE t SET v = v + 1 WHERE k = 1") == REFUSED
    d.other("INSERT INTO u VALUES (1, 'old'), (2, 'old')")
    s("DELETE FROM u WHERE k = 1", "INSERT INTO u VALUES (1, 'new')")
    assert s.error("DELETE FROM u WHERE k = 2") == REFUSED
    s("COMMIT")
    assert s("SELECT v FROM t ORDER BY k") == [(6,), (2,), (3,), (9,)]
    assert s("SELECT * FROM u ORDER BY k") == [(1, "new"), (2, "old")]


def test_columns_may_be_qualified_after_a_write(d):
    d.other("INSERT INTO t VALUES (1, 1), (2, 2), (3, 3), (4, 4)")
    s = d.session()
    s("UPDATE t SET v = 0 WHERE k = 1", "UPDATE t SET v = 0 WHERE t.k = 2")
    s(f"DELETE FROM t WHERE {d.name}.t.k = 3 AND t.k > 0", "UPDATE t x SET v = 0 WHERE x.k = 4")
    s(
        "INSERT INTO u SELECT k, 'a' FROM t a WHERE a.k = 8 UNION SELECT k, 'b' FROM t b WHERE b.k = 9"
    )
    assert s.error("UPDATE t x SET v = 9 WHERE x.k = 4") == REFUSED
    assert s.error("DELETE FROM t WHERE u.k = 7") == 1054
    assert s("COMMIT", "SELECT * FROM t ORDER BY k") == [(1, 0), (2, 0), (4, 0)]


def test_a_supplied_key_never_replaces_a_generated_one(d):
    d.other("CREATE TABLE a (k BIGINT AUTO_INCREMENT PRIMARY KEY, v INT)")
    s, generate = d.session(), "INSERT INTO a (v) VALUES (0)"
    s("INSERT INTO a VALUES (1, 1)")
    d.other(generate)
    s("INSERT INTO a (v) VALUES (3)", "COMMIT")
    assert s("SELECT * FROM a ORDER BY k") == [(1, 1), (2, 0), (3, 3)]

    many = [f"INSERT INTO a VALUES ({k}, 1)" for k in range(4, 1200)]
    s(*many[:110])
    d.other(generate)
    assert d.other.db.insert_id() == 104
    assert s.error("COMMIT") == CONFLICT
    assert s("SELECT v FROM a WHERE k = 104") == [(0,)]
    s("DELETE FROM a WHERE k = 104", *many, "COMMIT")
    assert s.keys("a") == list(range(1, 1200))


def test_own_writes_are_found_wherever_the_key_is_declared(d):
    d.other("CREATE TABLE p (a INT, b INT, v INT, c INT, PRIMARY KEY (b, a, c))")
    d.other("INSERT INTO p VALUES (1, 2, 0, 3), (2, 1, 0, 4)")
    s = d.session()
    s("UPDATE p SET v = v + 1 WHERE a = 1 AND b = 2")
    assert s.error("UPDATE p SET v = v + 1 WHERE a = 1 AND b = 2") == REFUSED
    s("UPDATE p SET v = v + 1 WHERE c = 4", "COMMIT")
    assert s("SELECT v FROM p") == [(1,), (1,)]


def test_an_omitted_time_is_that_of_its_statement(d):
    columns = "k INT NOT NULL, at DATETIME(6) DEFAULT CURRENT_TIMESTAMP(6), v INT"
    d.other(f"CREATE TABLE keyed ({columns}) UNIQUE KEY(k, at)")
    d.other(
        f"CREATE TABLE latest ({columns}) UNIQUE KEY(k) PROPERTIES "
        "('function_column.sequence_col' = 'at', 'enable_unique_key_merge_on_write' = 'true')"
    )
    s = d.session()
    s("INSERT INTO keyed (k, v) VALUES (1, 1)", "INSERT INTO keyed (k, v) VALUES (1, 2)")
    s("INSERT INTO latest (k, v) SELECT 1, 1 UNION ALL SELECT 3, 2")
    s("INSERT INTO latest (k, v) VALUES (2, 1) ON DUPLICATE KEY UPDATE v = VALUES(v)")
    s("INSERT INTO latest VALUES (1, now(6), 2), (2, now(6), 2)", "COMMIT")
    assert s("SELECT v FROM keyed ORDER BY at") == [(1,), (2,)]
    assert s("SELECT v FROM latest") == [(2,)] * 3


def test_no_update_is_lost(d):
    d.other("INSERT INTO t VALUES (1, 0), (2, 0)")

    def transfer(_):
        s = d.session()
        for _ in range(10):
            while True:
                s("UPDATE t SET v = v + 1 WHERE k = 1", "UPDATE t SET v = v - 1 WHERE k = 2")
                try:
                    s("COMMIT")
                    break
                except pymysql.Error as error:
                    assert error.args[0] == CONFLICT

    with ThreadPoolExecutor() as pool:
        list(pool.map(transfer, range(3)))
    assert d.other("SELECT v FROM t ORDER BY k") == [(30,), (-30,)]


def test_a_conflict_fails_the_commit(d):
    d.other("INSERT INTO t VALUES (1, 1), (2, 2)")
    s = d.session()
    label = s.write("DELETE FROM t WHERE k = 1 AND v = 1")
    d.other("INSERT INTO t VALUES (1, 7)")
    s("DELETE FROM t WHERE k = 2", "INSERT INTO u VALUES (1, 'a')")
    assert s.error("COMMIT") == CONFLICT
    assert d.c.load_state(label, db=d.name) == "ABORTED"
    assert (s.keys(), s.keys("u")) == ([1, 2], [])
    s("DELETE FROM t WHERE k = 1")
    d.other("INSERT INTO t VALUES (1, 8)")
    assert s.error("TRUNCATE TABLE u") == CONFLICT
    assert s.error("INSERT INTO u VALUES (1, 'a')") == s.error("COMMIT") == ROLLED_BACK
    s("INSERT INTO t VALUES (3, 3)")
    d.other("ALTER TABLE t ADD COLUMN w INT")
    assert s.error("COMMIT") == CONFLICT


def test_an_occ_table_conflicts_like_a_condition(d):
    d.other(
        "CREATE TABLE o (k INT, v STRING) DISTRIBUTED BY HASH(k) PROPERTIES ('concurrency' = 'occ')"
    )
    s = d.session()
    s(large_insert().replace("INTO u", "INTO o"))
    d.other("INSERT INTO o VALUES (7, '')")
    assert s.error("COMMIT") == CONFLICT


def test_several_statements_in_one_request(d):
    s = d.session(client_flag=CLIENT.MULTI_STATEMENTS)
    script = "INSERT INTO t VALUES (1, 1); DROP TABLE u; INSERT INTO t VALUES (2, 2); SELECT @@in_transaction; ROLLBACK; SELECT k FROM t"
    with s.db.cursor() as cursor:
        cursor.execute(script)
        results = [cursor.fetchall()]
        while cursor.nextset():
            results.append(cursor.fetchall())
    assert [list(rows) for rows in results] == [[], [], [], [(1,)], [], [(1,)]]


def test_every_kind_of_write_joins(d, tmp_path):
    d.other("INSERT INTO t VALUES (1, 1)", "CREATE TABLE o (k INT)", "INSERT INTO o VALUES (9)")
    d.other("CREATE VIEW seen AS SELECT k, v FROM u")
    (tmp_path / "good").write_text("2\tb\n")
    (tmp_path / "bad").write_text("8\tb\nx\tb\n")
    s = d.session(local_infile=True, max_allowed_packet=1 << 24)
    for end in "ROLLBACK", "COMMIT":
        s("INSERT INTO u SELECT k, 'a' FROM t", "INSERT OVERWRITE TABLE o SELECT k FROM t")
        s(f"LOAD DATA LOCAL INFILE '{tmp_path}/good' INTO TABLE u", "REPLACE INTO t VALUES (5, 5)")
        assert s.error(f"LOAD DATA LOCAL INFILE '{tmp_path}/bad' INTO TABLE u") == BAD_VALUE
        s("INSERT INTO u VALUES " + ", ".join([f"(3, '{'x' * 50000}')"] * 30))
        for source in "u", "seen":
            assert s.error(f"INSERT INTO t SELECT k, 0 FROM {source}") == REFUSED
        assert s.error("INSERT OVERWRITE TABLE u VALUES (1, 'a')") == REFUSED
        assert (d.other.keys(), d.other.keys("u"), d.other.keys("o")) == ([1], [], [9])
        s(end)
    assert (s.keys(), s.keys("u"), s.keys("o")) == ([1, 5], [1, 2] + [3] * 30, [1])
    s("INSERT INTO t VALUES (6, 6)", "CREATE TABLE copy AS SELECT * FROM t", "ROLLBACK")
    assert s.keys("copy") == [1, 5, 6]


def test_labels(d):
    s = d.session()
    s("INSERT INTO t WITH LABEL once VALUES (1, 1)", "ROLLBACK")
    s("INSERT INTO t WITH LABEL once VALUES (2, 2)")
    assert s.error("INSERT INTO t WITH LABEL twice VALUES (3, 3)") == REFUSED
    s("COMMIT")
    with pytest.raises(pymysql.Error, match="already been used"):
        s("INSERT INTO t WITH LABEL once VALUES (4, 4)")
    s("INSERT INTO t VALUES (5, 5)", "COMMIT")
    assert s.keys() == [2, 5]


def test_open_transactions_leave_room_for_loads(d):
    d.c.sql(f"CREATE USER {d.name} IDENTIFIED BY 'p'")
    d.c.sql(f"GRANT LOAD_PRIV ON {d.name}.t TO {d.name}")
    sessions = [d.session(user=d.name, password="p") for _ in range(7)]
    for s in sessions[:6]:
        s("INSERT INTO t VALUES (1, 1)")
    assert sessions[6].error("INSERT INTO t VALUES (2, 2)") == 1637
    d.other("BEGIN", "INSERT INTO t VALUES (3, 3)", "COMMIT")
    sessions[0]("ROLLBACK")
    sessions[6]("INSERT INTO t VALUES (2, 2)", "COMMIT")
    assert d.other.keys() == [2, 3]


def test_snapshots(d):
    s = d.session(autocommit=True)
    for k, (start, end) in enumerate(
        [
            (["START TRANSACTION WITH CONSISTENT SNAPSHOT"], "COMMIT"),
            (
                ["SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "BEGIN", "SELECT * FROM u"],
                "BEGIN",
            ),
            (["LOCK TABLES t READ /*!32311 LOCAL */, u AS x READ", "COMMIT"], "UNLOCK TABLES"),
        ]
    ):
        s(*start)
        d.other(f"INSERT INTO t VALUES ({k}, 0)")
        assert s.keys() == list(range(k))
        s(end)
        assert s.keys() == list(range(k + 1))
    s("START TRANSACTION WITH CONSISTENT SNAPSHOT")
    d.other("INSERT INTO t VALUES (9, 0)")
    s("DELETE FROM t WHERE k = 9", "COMMIT", "LOCK TABLES t READ, u WRITE")
    assert s.keys() == [0, 1, 2]


SCRIPT = """
    BEGIN; INSERT; ROLLBACK; START TRANSACTION; INSERT; BAD; INSERT; COMMIT WORK; BEGIN; INSERT; BEGIN;
    INSERT; ROLLBACK AND CHAIN; INSERT; COMMIT AND CHAIN; INSERT; SET autocommit = 1; ROLLBACK;
    SET autocommit = 0; SELECT 1; COMMIT; SELECT k FROM t WHERE k < 0; COMMIT; INSERT; SET autocommit = 0;
    ROLLBACK; INSERT; CREATE TABLE x (k INT); ROLLBACK; INSERT; DROP TABLE missing; ROLLBACK; INSERT;
    SELEC; ROLLBACK; DELETE FROM t WHERE k < 4; INSERT; SET autocommit = 1; ROLLBACK;
    SAVEPOINT a; ROLLBACK TO a; BEGIN; SAVEPOINT a; INSERT; SAVEPOINT b; BAD; ROLLBACK TO SAVEPOINT B;
    ROLLBACK TO a; RELEASE SAVEPOINT b; INSERT; RELEASE SAVEPOINT a; ROLLBACK TO a; COMMIT;
    START TRANSACTION READ ONLY; INSERT; SET TRANSACTION READ WRITE; COMMIT AND CHAIN; INSERT;
    DROP TABLE x; SET TRANSACTION READ ONLY; BEGIN; INSERT; COMMIT; INSERT; SET SESSION TRANSACTION READ ONLY;
    INSERT; START TRANSACTION READ WRITE; INSERT; COMMIT; SET SESSION TRANSACTION READ WRITE;
    BEGIN; INSERT; UNLOCK TABLES; ROLLBACK; BEGIN; INSERT; LOCK TABLES t READ; INSERT; ROLLBACK;
    UNLOCK TABLES; LOCK TABLE t WRITE; INSERT; UNLOCK TABLES; SET autocommit = 0; LOCK TABLES t WRITE; INSERT;
    ROLLBACK; INSERT; UNLOCK TABLES; ROLLBACK; INSERT; COMMIT RELEASE; SELECT 1"""


def observe(s, other):
    """After each statement: its error, the status flags, and what another session reads."""
    seen = []
    for k, statement in enumerate(text.strip() for text in SCRIPT.split(";")):
        rows = {"INSERT": f"({k}, 0)", "BAD": f"({k}, 0), (0, 'x')"}.get(statement)
        try:
            s(f"INSERT INTO t VALUES {rows}" if rows else statement)
            s.db.ping(reconnect=False)
            outcome = hex(s.db.server_status & STATUS_FLAGS)
        except pymysql.Error as error:
            outcome = error.args[0] if error.args[0] in range(1060, 2000) else "fails"
        seen.append((k, statement, "fails" if "missing" in statement else outcome, other.keys()))
    return seen


@pytest.mark.slow
def test_statements_match_mariadb(d, mariadb):
    mariadb.run("CREATE DATABASE d; CREATE TABLE d.t (k INT PRIMARY KEY, v INT)")
    theirs, reader = (Session(mariadb, "d", autocommit=True) for _ in range(2))
    reader.keys = lambda: (
        [  # it must not wait for LOCK TABLES
            k for (k,) in reader("SET STATEMENT lock_wait_timeout = 0 FOR SELECT k FROM t")
        ]
        if not reader("SHOW OPEN TABLES WHERE In_use > 0")
        else None
    )
    expected = observe(theirs, reader)
    for ours, their in zip(observe(d.session(autocommit=True), d.other), expected, strict=True):
        assert ours[:3] == their[:3] and their[3] in (None, ours[3])


@pytest.mark.long
def test_failures_of_nodes(cluster):
    c = cluster(3, 3, tide.WAIT_VISIBLE)
    leader = c.leader()
    d = Database(c, c.follower())
    s = d.session()
    s("INSERT INTO t VALUES (1, 1)", large_insert())
    leader.kill()
    s("INSERT INTO t VALUES (2, 2)", "COMMIT")
    assert (s.keys(), len(s.keys("u"))) == ([1, 2], 81)
    leader.start()
    c.wait_healthy()

    d.node = c.follower()
    s, leader = d.session(), c.leader()
    s(large_insert())
    leader.signal(signal.SIGSTOP)
    with ThreadPoolExecutor() as pool:
        commit = pool.submit(s, "COMMIT")
        running = "tidegate_mysql_statements_running"
        tide.wait_until("the commit starts", lambda: commit.done() or d.node.metric(running))
        leader.kill()
        commit.result()
    assert len(s.keys("u")) == 162
    leader.start()
    c.wait_healthy()

    label = s.write("INSERT INTO t WITH LABEL lost VALUES (3, 3)")
    for node in c.participants:
        node.kill()
        node.start()
    c.wait_healthy()
    for statement in "INSERT INTO t VALUES (4, 4)", "INSERT INTO u VALUES (4, '')", "DROP TABLE u":
        assert s.error(statement) == ROLLED_BACK
    assert s.keys() == [1, 2]
    assert s.error("COMMIT") == ROLLED_BACK
    d.wait_state(label, "ABORTED")
    s("INSERT INTO t VALUES (5, 5)", "COMMIT")
    assert s.keys() == [1, 2, 5]


def test_orphaned_transaction_is_aborted(cluster):
    c = cluster()
    d = Database(c, c.coordinators[0])
    s = d.session()
    label = s.write("INSERT INTO t WITH LABEL orphan VALUES (1, 1)")
    s(large_insert())
    for node in c.nodes():
        node.kill()
    for node in c.nodes():
        node.start()
    c.wait_healthy()
    d.wait_state(label, "ABORTED")


@pytest.mark.long
def test_bulk_writes_are_atomic_through_a_leader_kill(cluster):
    c = cluster(3, 1, tide.WAIT_VISIBLE)
    leader = c.leader()
    d = Database(c, c.follower())
    keys = list(range(20_000))
    body = "".join(f"{k}\t{k:0200}\n" for k in keys).encode()  # too large to be collected
    c.load_ok("u", body, db=d.name)
    tables = "loaded", "copied", "replaced", "kept"
    for table in tables:
        d.other(f"CREATE TABLE {table} LIKE u", f"INSERT INTO {table} VALUES (-1, '')")
    committed, undone = d.session(), d.session()
    committed("INSERT INTO copied SELECT * FROM u")
    committed("INSERT OVERWRITE TABLE replaced SELECT * FROM u")
    undone("INSERT OVERWRITE TABLE kept SELECT * FROM u", "INSERT INTO copied SELECT * FROM u")
    upload = d.session(autocommit=True, local_infile=True).db
    load = "LOAD DATA LOCAL INFILE 'rows' INTO TABLE loaded WITH LABEL upload"
    upload._execute_command(COMMAND.COM_QUERY, load)
    assert upload._read_packet().is_load_local_packet()
    upload.write_packet(body[:-1000])
    d.wait_state("upload", "PREPARE")

    with ThreadPoolExecutor() as pool:
        # Slow, so that the kill is likely to fall between creating the table and filling it.
        slow = "CREATE TABLE made AS SELECT k, v, md5(repeat(v, 50)) h FROM u"
        create = pool.submit(d.session(), slow)
        tide.wait_until("it exists", lambda: create.done() or d.other("SHOW TABLES LIKE 'made'"))
        leader.kill()
        assert d.other.keys("made") in ([], keys)
        create.result()
    assert d.other.keys("made") == keys
    assert [d.other.keys(table) for table in tables] == [[-1]] * 4
    upload.write_packet(body[-1000:])
    upload.write_packet(b"")
    assert upload._read_query_result() == len(keys)
    undone("ROLLBACK")
    committed("COMMIT")
    assert [d.other.keys(table) for table in tables] == [[-1, *keys], [-1, *keys], keys, [-1]]


def test_a_subquery_may_match_any_written_key(d):
    s = d.session()
    s("CREATE TABLE a (k INT PRIMARY KEY)", "INSERT INTO a VALUES (1)", "COMMIT")
    s("INSERT INTO a VALUES (2)")
    copy = "INSERT INTO a SELECT k + 2 FROM a WHERE k IN (SELECT 1)"
    assert s.error(copy) == 1235
    s(copy + " AND k < 2", "COMMIT")
    assert s("SELECT k FROM a ORDER BY k") == [(1,), (2,), (3,)]
