# SPDX-License-Identifier: Apache-2.0
"""What a load is told if its label has committed before."""

import json
import re

import pymysql
import pytest

import faults
import tide
from test_users import User

# What connectors search for: a running or finished load, a repeated commit, and a needless abort.
CONNECTOR_PATTERNS = re.compile(
    r"has already been used|transaction \[\d+\] (is already|not found)|LABEL_ALREADY_EXISTS"
)
TIME = r"\d{4}-\d\d-\d\dT[\d:.]+Z"
OTHER_TABLE = "did not load the same table"


def start(cluster, options=(), participant=()):
    c = cluster(1, 1, ["clean_interval_ms=50", *options], ["heartbeat_ms=50", *participant])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.create_table("u", "k INT", key="UNIQUE")
    return c


def wait_archived(c):
    tide.wait_until(
        "all transactions are archived",
        lambda: (
            c.leader().metric("tidegate_transactions_finished") == 0
            and c.leader().metric("tidegate_transactions_publishing") == 0
        ),
    )


def begin(c, table, label, **kwargs):
    path = "/api/d/" + (f"{table}/" if table else "") + "_stream_load_2pc"
    headers = {"txn_operation": "begin", "label": label}
    return tide.request(c.address(), "PUT", path, b"", headers, **kwargs).json()


def assert_finished(c, table, label):
    response = c.load(table, b"9\n", {"label": label})
    assert response.get("ExistingJobStatus") == "FINISHED", response
    return response


def assert_refused(c, table, label, reason):
    """Tries the label in every way of loading, and returns the message."""
    rows = c.scan(table)
    loads = [
        c.load(table, b"9\n", {"label": label}),
        c.load(table, b"9\n", {"label": label, "two_phase_commit": "true"}),
    ]
    plain = tide.request(c.address(), "POST", f"/api/d/{table}/_load?label={label}", b"9\n")
    for response in *loads, plain.json():
        assert (response["Status"], response["TxnId"]) == ("Fail", -1), response
        assert not any(key.startswith("Existing") for key in response)
    assert plain.status == 409
    explicit = begin(c, table, label)
    assert (explicit["status"], list(explicit)) == ("Fail", ["status", "msg"]), explicit
    messages = [response["Message"] for response in loads] + [
        explicit["msg"],
        c.sql(f"INSERT INTO {table} WITH LABEL {label} VALUES (9)", "d", fails=True),
        c.sql(
            f'LOAD LABEL {label} (DATA INFILE ("https://example.com/a.csv") INTO TABLE {table})',
            "d",
            fails=True,
        ),
    ]
    host, port = tide.split_address(c.coordinators[0].mysql)
    with pymysql.connect(host=host, port=port, user="root", database="d") as connection:
        connection.query(f"BEGIN WITH LABEL {label}")
        with pytest.raises(pymysql.Error) as error:
            connection.query(f"INSERT INTO {table} VALUES (9)")
    for message in *messages, str(error.value):
        assert reason in message and not CONNECTOR_PATTERNS.search(message), message
    assert c.scan(table) == rows
    return messages[0]


@pytest.mark.parametrize("archive_after_s", [3600, 0])
def test_label_of_another_table(cluster, archive_after_s):
    c = start(cluster, [f"archive_after_s={archive_after_s}"], ["load_lease_rate=1"])
    c.load_ok("t", b"1\n", {"label": "run"})
    for _ in range(5):  # the next small load has a lease
        c.load_ok("u", b"1\n")
    if archive_after_s == 0:
        wait_archived(c)
    assert_refused(c, "u", "run", OTHER_TABLE)

    c.sql("ALTER TABLE d.t RENAME renamed")
    assert_finished(c, "renamed", "run")
    c.sql("ALTER TABLE d.u REPLACE WITH TABLE renamed")
    assert_finished(c, "u", "run")
    assert_refused(c, "renamed", "run", OTHER_TABLE)

    c.sql("DROP TABLE d.u")
    c.create_table("u", "k INT")
    assert_refused(c, "u", "run", "was dropped")
    c.sql("RECOVER TABLE d.u AS recovered")
    assert_finished(c, "recovered", "run")
    assert_refused(c, "u", "run", OTHER_TABLE)


def test_label_of_a_statement_is_no_load(cluster):
    c = start(cluster)
    c.sql("TRUNCATE TABLE d.t")
    label = c.status("/api/d/t/_timeline?limit=1")["instants"][0]["label"]
    assert_refused(c, "t", label, OTHER_TABLE)


def expire_versions(c, table):
    """Returns once the table has forgotten its restores and reverts."""
    c.load_ok(table, b"0\n")
    c.sql(f"ALTER TABLE d.{table} SET ('retention_seconds' = '0', 'retention_versions' = '1')")
    c.sql(f"CLEAN TABLE d.{table}")


@pytest.mark.parametrize("table", ["t", "u"])
def test_label_of_an_undone_load(cluster, table):
    c = start(cluster)
    labels = "kept", "reverted", "reverted_twice", "restored", "restored_twice"
    for key, label in enumerate(labels[:3], 1):
        c.load_ok(table, f"{key}\n", {"label": label})
    c.sql(f"REVERT TABLE d.{table} VERSION 2")
    c.sql(f"REVERT TABLE d.{table} VERSION 3")
    assert_refused(c, table, "reverted_twice", "was reverted")
    c.sql(f"REVERT TABLE d.{table} VERSION 5")
    c.load_ok(table, b"4\n", {"label": "restored_twice"})
    c.sql(f"RESTORE TABLE d.{table} TO VERSION 3")
    assert_refused(c, table, "restored_twice", "a restore")
    assert_finished(c, table, "reverted")  # the restore has undone its revert
    c.load_ok(table, b"5\n", {"label": "restored"})
    c.sql(f"RESTORE TABLE d.{table} TO VERSION 7")
    assert c.scan(table) == [["1"], ["3"], ["4"]]

    def check():
        for label in "kept", "reverted_twice", "restored_twice":
            assert_finished(c, table, label)
        assert_refused(c, table, "reverted", "was reverted")
        assert_refused(c, table, "restored", "a restore")

    check()
    c.sql(f"DELETE FROM d.{table} WHERE k = 1" if table == "u" else "TRUNCATE TABLE d.t")
    c.load_ok(table, b"7\n", {"overwrite": "true"})
    expire_versions(c, table)
    check()


def test_responses_have_the_version(cluster):
    c = start(cluster)
    assert c.load_ok("t", b"1\n").get("Version") == 1
    assert c.load_ok("t", b"2\n3\n", {"label": "offset_0"})["Version"] == 2
    completed = c.status("/api/d/t/_timeline?limit=1")["instants"][0]["completed"]
    stored = {
        "ExistingVersion": 2,
        "ExistingTime": completed,
        "ExistingRows": 2,
        "ExistingBytes": 4,
    }
    repeated = assert_finished(c, "t", "offset_0")
    assert stored.items() <= repeated.items() and "Version" not in repeated
    assert {(k, str(v)) for k, v in stored.items()} <= begin(c, "t", "offset_0").items()
    error = c.sql("INSERT INTO d.t WITH LABEL offset_0 VALUES (1)", fails=True)
    assert error.endswith(f"It stored 2 rows (4 bytes) as version 2 at {completed}.")

    assert c.sql("INSERT INTO d.t VALUES (4)")["version"] == 3
    precommitted = c.load_ok("t", b"5\n", {"two_phase_commit": "true"})
    txn = precommitted["TxnId"]
    assert "Version" not in precommitted
    assert c.end_txn(txn, "commit", node=c.participants[0].http) == {
        "status": "Success",
        "msg": f"transaction [{txn}] commit successfully.",
        "version": "4",
    }
    assert c.end_txn(txn, "commit")["version"] == "4"

    txn = c.begin("both")
    for table in "t", "u":
        c.precommit(table, b"6\n", {"txn_id": str(txn)})
    versions = {"version.t": "5", "version.u": "1"}
    assert versions.items() <= c.end_txn(txn, "commit").items()
    assert versions.items() <= begin(c, "", "both").items()
    assert assert_finished(c, "u", "both")["ExistingRows"] == 1

    # A load needs only its own table, but a transaction would skip all.
    c.sql("REVERT TABLE d.u LABEL 'both'")
    assert_finished(c, "t", "both")
    assert "was reverted" in begin(c, "t", "both")["msg"]


def test_remedy_spares_the_other_tables(cluster):
    c = start(cluster)
    for statement in (
        "REVERT TABLE d.u VERSION 1",
        "RESTORE TABLE d.u TO VERSION 0",
        "DROP TABLE d.u",
    ):
        label = statement.split()[0] + "_both"
        txn = c.begin(label)
        for table in "t", "u":
            c.precommit(table, b"1\n", {"txn_id": str(txn)})
        c.commit(txn)
        c.sql(statement)
        for message in begin(c, "", label)["msg"], begin(c, "t", label)["msg"]:
            assert "load only that table's rows with another label" in message
            assert ("was dropped" if "DROP" in statement else "in table u;") in message
            assert "DROP" in statement or "check each other table" in message


def test_verdict_tells_nothing_about_other_tables(cluster):
    c = start(cluster)
    c.create_table("dropped", "k INT")
    for table, label in ("t", "loaded"), ("t", "reverted"), ("dropped", "dropped"):
        c.load_ok(table, b"1\n", {"label": label})
    c.sql("REVERT TABLE d.t LABEL 'reverted'")
    c.sql("DROP TABLE d.dropped")
    c.sql("CREATE USER ann IDENTIFIED BY 'secret-of-ann'")
    c.sql("GRANT LOAD_PRIV ON d.u TO ann")
    auth = tide.basic_auth("ann", "secret-of-ann")

    for label in "loaded", "reverted", "dropped":
        path = "/api/d/u/_stream_load"
        load = tide.request(c.address(), "PUT", path, b"1\n", {"label": label}, auth=auth).json()
        for response in load, *(begin(c, t, label, auth=auth) for t in ("", "t", "u", "absent")):
            text = json.dumps(response)
            assert OTHER_TABLE in text and not re.search("Existing|ersion", text), text


def listed_labels(c):
    rows = c.sql("SHOW TRANSACTION WHERE label LIKE '%'", "d")["data"]
    return [row[1] for row in rows if row[1] in ("kept", "reverted", "later")]


def test_backup_has_no_finished_label_without_its_rows(cluster, tmp_path):
    c = start(cluster)
    for label in "kept", "reverted":
        c.load_ok("t", b"1\n", {"label": label})
    c.sql("REVERT TABLE d.t LABEL 'reverted'")
    tide.run("tidegate", "backup", "create", "-Dd", tmp_path / "b", "--url", c.address())
    c.sql("DROP DATABASE d FORCE")
    tide.run("tidegate", "backup", "restore", tmp_path / "b", "--url", c.address())

    assert_refused(c, "t", "reverted", "the restored backup lacks")
    assert_refused(c, "u", "kept", OTHER_TABLE)
    c.load_ok("t", b"2\n", {"label": "later"})
    c.sql("REVERT TABLE d.t LABEL 'later'")
    assert listed_labels(c) == ["kept"]
    assert "ExistingRows" not in assert_finished(c, "t", "kept")
    c.sql("RESTORE TABLE d.t TO VERSION 0")
    assert_refused(c, "t", "kept", "may have been undone")
    assert listed_labels(c) == []


class AgingCluster:
    """A cluster whose elapsed time can be advanced."""

    def __init__(self, cluster, options=()):
        self.c = start(cluster, ["archive_after_s=0", *options])
        self.clock, self.hours = faults.FaultPage(self.c.coordinators[0]), 0
        self.restart()

    def restart(self):
        self.c.coordinators[0].stop()
        self.c.coordinators[0].start(env=self.clock.env)
        self.c.wait_ready()

    def advance(self, hours):
        """Also archives a load, at which the filters drop their expired labels."""
        wait_archived(self.c)
        self.hours += hours
        self.clock.skip_time(self.hours * 3600)
        self.c.load_eventually("u", b"1\n", {"label": f"at_{self.hours}"})
        wait_archived(self.c)


@pytest.mark.long
def test_late_retry_fails_with_the_date(cluster, tmp_path):
    aging = AgingCluster(cluster)
    c = aging.c
    (tmp_path / "day.csv").write_text("k\n2\n")

    def run_command(*args, status=0):
        path = str(tmp_path / "day.csv")
        return tide.run("tidegate", "load", "d.t", path, "--url", c.address(), *args, status=status)

    c.load_ok("t", b"1\n", {"label": "monday"})
    c.end_txn(c.precommit("t", b"1\n", {"label": "aborted"}), "abort")
    run_command()
    aging.advance(62)
    aging.restart()

    message = assert_refused(c, "t", "monday", "more than label_keep_s ago")
    assert re.search(f"committed at {TIME}", message)
    assert c.leader().metric("tidegate_label_history_seconds") >= 62 * 3600
    assert "Already loaded" in run_command()
    assert "more than label_keep_s ago" in run_command("--label", "monday", status=1)
    assert c.sql("SHOW TRANSACTION WHERE label LIKE 'mon%'", "d")["data"] == []
    c.load_ok("t", b"3\n", {"label": "aborted"})

    # Without its record, the label must not become free.
    wait_archived(c)
    c.sql("DROP TABLE __tidegate.archive FORCE")
    tide.assert_load_failed(c.load("t", b"1\n", {"label": "monday"}), "the outcome is unknown")
    aging.advance(91 * 24)
    c.load_ok("t", b"4\n", {"label": "monday"})
    assert c.scan("t") == [["1"], ["2"], ["3"], ["4"]]


@pytest.mark.long
def test_option_frees_labels_earlier(cluster):
    aging = AgingCluster(cluster, ["label_reuse_after_s=86400"])
    c = aging.c
    c.load_ok("t", b"1\n", {"label": "monday"})
    aging.advance(23)
    tide.assert_load_failed(c.load("t", b"2\n", {"label": "monday"}), "more than label_keep_s")
    aging.advance(2)
    c.load_ok("t", b"2\n", {"label": "monday"})
    assert c.leader().metric("tidegate_label_history_seconds") <= 86400


def test_label_and_comment_name_a_run(cluster, tmp_path):
    c = start(cluster)
    label = "scheduled__2026-01-03T00:00:00+00:00"
    comment = b"\xff" + "é".encode() * 300
    c.load_ok("t", b"1\n", {"label": label, "comment": comment.decode("latin1")})
    assert_finished(c, "t", label)
    for text in label, label.replace("+", "%2B"):
        assert c.load_state(text) == "VISIBLE"
        (instant,) = c.status(f"/api/d/t/_timeline?label={text}")["instants"]
        assert (instant["label"], instant["comment"]) == (label, "?" + "é" * 127)

    (path := tmp_path / "rows").write_text("2\n")
    command = "tidegate", "load", "--url", c.address(), "d.t", path, "--label=a+b"
    tide.run(*command, "-H", "comment: the nightly run")
    assert "has stored the same input" in tide.run(*command, "-H", "timeout: 99")
    for flag in "--overwrite", "--timezone=Asia/Tokyo", "--separator=;", "--strict":
        assert "other contents or flags" in tide.run(*command, flag, status=1)
    c.load_ok("t", b"2\n", {"label": "curl", "comment": "[files of the first of May] sent again"})
    assert "could not be compared" in tide.run(*command[:-1], "--label=curl")
    assert '"the nightly run"' in tide.run("tidegate", "timeline", "--url", c.address(), "d.t")
    path.write_text("3\n")
    assert "other contents" in tide.run(*command, status=1)


# ---- What connectors conclude from their earlier labels ----


def kafka_label(table, offset):
    return f"topic__KC_0__KC_d_{table}__KC_{offset}__KC_1700000000000"


def kafka_offsets(user, table, clauses=""):
    """Asks as a starting task of Kafka Connect does, which skips all records up to the highest result."""
    with user.mysql() as connection, connection.cursor(pymysql.cursors.DictCursor) as cursor:
        cursor.execute(
            f"SHOW TRANSACTION FROM d WHERE LABEL LIKE 'topic__KC_0__KC_d_{table}%' {clauses}"
        )
        labels = [row["Label"] for row in cursor if row["TransactionStatus"] == "VISIBLE"]
    return sorted(int(label.split("__KC_")[3]) for label in labels)


@pytest.mark.parametrize("archive_after_s", [3600, 0])
def test_listing_omits_dropped_and_undone_loads(cluster, archive_after_s):
    c = start(cluster, [f"archive_after_s={archive_after_s}"])
    user = User(c, "kafka", "LOAD_PRIV ON d.t")

    def offsets_after(*statements, clauses=""):
        for statement in statements:
            c.sql(statement, "d")
        if archive_after_s == 0:
            wait_archived(c)
        return kafka_offsets(user, "t", clauses)

    def load(offset):
        label = kafka_label("t", offset)
        txn = user.load("t", f"{offset}\n", label=label, two_phase_commit="true").json()["TxnId"]
        c.commit(txn)
        return txn

    last = [load(offset) for offset in (1, 2, 3, 4)][-1]
    assert offsets_after() == [1, 2, 3, 4]
    assert offsets_after("REVERT TABLE t VERSION 4") == [1, 2, 3]
    assert offsets_after("REVERT TABLE t VERSION 5") == [1, 2, 3, 4]
    assert offsets_after("RESTORE TABLE t TO VERSION 2") == [1, 2]
    assert offsets_after(clauses="LIMIT 1") == [2]
    assert offsets_after(clauses="ORDER BY TransactionId DESC LIMIT 1, 1") == [1]
    assert offsets_after("RESTORE TABLE t TO VERSION 3") == [1, 2, 3]
    expire_versions(c, "t")
    assert offsets_after() == [1, 2, 3]

    c.sql("DROP TABLE d.t")
    c.create_table("t", "k INT")
    assert offsets_after() == []
    for where in f"id = {last}", f"label = '{kafka_label('t', 4)}'":
        assert user.column(f"SHOW TRANSACTION WHERE {where}", 3) == ["VISIBLE"]
    load(9)
    assert offsets_after() == [9]
    recovery = "RECOVER TABLE t AS first", "DROP TABLE t", "ALTER TABLE first RENAME t"
    assert offsets_after(*recovery) == [1, 2, 3]


def test_listing_keeps_loads_that_a_table_has(cluster):
    """Without their labels, the connector would store these rows again."""
    c = start(cluster)
    user = User(c, "kafka", "LOAD_PRIV ON d.*")
    user.load("t", label=kafka_label("t", 1))
    user.load("u", label=kafka_label("u", 2))
    for statement in (
        "ALTER TABLE t ADD COLUMN v INT",
        "ALTER TABLE t RENAME renamed",
        "ALTER TABLE renamed RENAME t",
        "ALTER TABLE t REPLACE WITH TABLE u",
    ):
        c.sql(statement, "d")
        assert (kafka_offsets(user, "t"), kafka_offsets(user, "u")) == ([1], [2])
    c.sql("DROP DATABASE d FORCE")
    c.sql("RECOVER DATABASE d")
    assert (kafka_offsets(user, "t"), kafka_offsets(user, "u")) == ([1], [2])
    c.sql("ALTER TABLE t REPLACE WITH TABLE u PROPERTIES ('swap' = 'false')", "d")
    assert (kafka_offsets(user, "t"), kafka_offsets(user, "u")) == ([1], [])


def test_listing_needs_every_table_of_a_transaction(cluster):
    c = start(cluster)
    user = User(c, "engine", "LOAD_PRIV ON d.*")
    txn = c.begin(kafka_label("t", 1))
    for table in "t", "u":
        c.precommit(table, b"1\n", {"txn_id": str(txn)})
    c.commit(txn)
    c.load_ok("t", b"2\n", {"label": kafka_label("t", 2)})
    for statement, offsets in (
        ("DROP TABLE u", [2]),
        ("RECOVER TABLE u", [1, 2]),
        ("RESTORE TABLE u TO VERSION 0", [2]),
    ):
        c.sql(statement, "d")
        assert kafka_offsets(user, "t") == offsets


@pytest.mark.long
def test_listing_fails_while_a_commit_is_not_visible(cluster):
    c = start(cluster)
    user = User(c, "kafka", "LOAD_PRIV ON d.t")
    txn = c.precommit("t", "1\n", {"label": kafka_label("t", 9)})
    c.participants[0].kill()
    c.wait_online(0)
    assert user.txn("commit", txn_id=txn).json()["status"] == "Success"
    with pytest.raises(pymysql.Error, match=f"transaction {txn} .* committed but not yet visible"):
        kafka_offsets(user, "t")
    assert kafka_offsets(user, "u") == []
    assert len(c.sql("SHOW TRANSACTION WHERE status = 'COMMITTED'", "d")["data"]) == 1
    c.participants[0].start()
    c.wait_load_state(kafka_label("t", 9), "VISIBLE")
    assert kafka_offsets(user, "t") == [9]


def start_flink_job(user):
    """Checks the first label as Flink's connector does, and returns the text of its exception, if any."""
    probe = user.load("t", b"", label="nightly_d_t_0_1", two_phase_commit="true").json()
    assert probe["TwoPhaseCommit"] == "true" and probe["Status"] != "Label Already Exists"
    response = user.txn("abort", txn_id=probe["TxnId"])
    assert response.status == 200
    if response.json()["status"] == "Success" or CONNECTOR_PATTERNS.search(response.json()["msg"]):
        return None
    return "Fail to abort transaction, " + response.text()


@pytest.mark.long
@pytest.mark.parametrize("options", [[], ["label_reuse_after_s=43200"]])
def test_second_night_of_a_flink_job(cluster, options):
    aging = AgingCluster(cluster, options)
    user = User(aging.c, "flink", "LOAD_PRIV ON d.t")
    assert start_flink_job(user) is None
    assert user.load("t", label="nightly_d_t_0_1").json()["Status"] == "Success"
    aging.advance(25)

    error = start_flink_job(user)
    if options:
        assert error is None
        assert user.load("t", label="nightly_d_t_0_1").json()["Status"] == "Success"
    else:
        for text in "a new label prefix", "label_reuse_after_s", "/api/_load_errors has the reason":
            assert text in error
        (refusal,) = user.get("_load_errors").json()["data"]["loads"]
        assert "more than label_keep_s ago" in refusal["message"]


@pytest.mark.parametrize("archive_after_s", [3600, 0])
def test_digest(cluster, archive_after_s):
    c = start(cluster, [f"archive_after_s={archive_after_s}"], ["load_lease_rate=1"])
    for i in range(5):  # the last ones have a lease
        c.load_ok("t", b"1\n2\n", {"label": f"load{i}", "digest": f"sha:{i}"})
    for label, of_precommit, of_commit in ("a", "", ""), ("b", "pre", ""), ("c", "pre", "x" * 95):
        txn = str(c.begin(label))
        for table in "t", "u":
            c.load_ok(table, b"1\n", {"txn_id": txn, "two_phase_commit": "true", "digest": table})
        for operation, digest in ("precommit", of_precommit), ("commit", of_commit):
            response = c.two_phase({"txn_operation": operation, "txn_id": txn, "digest": digest})
            assert response["status"] == "Success"
        c.two_phase({"txn_operation": "commit", "txn_id": txn, "digest": "too-late"})
    c.load_ok("t", b"1\n", {"label": "none"})
    if archive_after_s == 0:
        wait_archived(c)

    def describe(label, table="t"):
        return tide.request(c.address(), "GET", f"/api/d/{table}/_label?label={label}").json()

    found = describe("load4")["data"]
    assert found | {"txn": 0} == dict(
        state="FINISHED", txn=0, version=5, rows=2, bytes=4, digest="sha:4"
    )
    digests = [describe(label)["data"].get("digest") for label in ("a", "b", "c", "none")]
    assert digests == ["u", "pre", "x" * 95, None]
    assert describe("unused")["data"] == {"state": "UNKNOWN"}
    assert OTHER_TABLE in describe("load0", "u")["data"]
    other = User(c, "ann", "LOAD_PRIV ON d.u")
    assert "sha:" not in other.get("d/u/_label?label=load0").text()
    for digest in "x" * 96, "a b":
        tide.assert_load_failed(c.load("t", b"1\n", {"digest": digest}), "header 'digest' must be")
    assert "belongs on a load" in c.two_phase({"txn_operation": "begin", "digest": "x"})["msg"]


def test_preemption(cluster):
    c = start(cluster)
    ann = User(c, "ann", "LOAD_PRIV ON d.*")

    def request(operation, txn, auth=tide.AUTH):
        headers = {"txn_operation": operation, "txn_id": str(txn)}
        return tide.request(c.address(), "PUT", "/api/d/_stream_load_2pc", b"", headers, auth=auth)

    for txn in c.begin("open"), c.precommit("t", b"1\n", {"label": "of-a-connector"}):
        assert "not begun as preemptible" in request("preempt", txn).json()["msg"]
    first = c.begin("job", preemptible="true")
    ann.get("d/t/_schema")  # until the node knows the user
    assert "another user began it" in request("preempt", first, ann.auth).json()["msg"]
    assert request("precommit", first).json()["status"] == "Success"
    assert request("preempt", first).json()["status"] == "Success"

    second = c.begin("job", preemptible="true")
    assert "already aborted" in request("preempt", first).json()["msg"]  # a late repetition
    assert "preempted by a later attempt" in request("commit", first).json()["msg"]
    assert request("abort", first).headers["x-tidegate-cause"] == "PREEMPTED"
    c.commit(second)
    assert "could not abort" in request("preempt", second).json()["msg"]
    assert [c.load_state(label) for label in ("open", "of-a-connector")] == [
        "PREPARE",
        "PRECOMMITTED",
    ]
