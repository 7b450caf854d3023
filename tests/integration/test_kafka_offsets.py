# SPDX-License-Identifier: Apache-2.0
"""Loads with the labels of Kafka Connect must not skip offsets. tests/engines has the real connector."""

import itertools
import json
import re

import pytest

import tide

SKIPS = "the load skips Kafka offsets"
# What the connector takes for a successful commit.
COMMITTED = re.compile(r"transaction \[\d+\] is already committed, not pre-committed.")
TABLES = (f"t{i}" for i in itertools.count())
ATTEMPTS = itertools.count(0, 100)


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1, tide.WAIT_VISIBLE, tide.WAIT_VISIBLE) as c:
        c.sql("CREATE DATABASE d")
        yield c


@pytest.fixture
def table(c):
    name = next(TABLES)
    c.create_table(name, "k INT NOT NULL")
    return name


class Task:
    """One run of a task of the connector. The row of a record is its offset."""

    def __init__(self, c, table, partition=0, **headers):
        self.c, self.table, self.headers = c, table, headers
        self.prefix = f"a__KC_b__KC_{partition}__KC_d_{table}"
        self.attempts = itertools.count(next(ATTEMPTS))

    def send(self, first, last, rows=None, **headers):
        label = f"{self.prefix}__KC_{last}__KC_{next(self.attempts)}"
        body = "\n".join(json.dumps({"k": k}) for k in rows or range(first, last + 1))
        headers = {"label": label, "format": "json", "read_json_by_line": "true"} | headers
        return self.c.load(self.table, body, self.headers | headers)

    def load(self, first, last, rows=None, **headers):
        response = self.send(first, last, rows, **headers)
        assert response["Status"] == "Success", response
        return response["TxnId"]

    def precommit(self, first, last, rows=None):
        return self.load(first, last, rows, two_phase_commit="true")

    def refused(self, first, last, message=SKIPS):
        for two_phase in ("true", "false"):
            tide.assert_load_failed(self.send(first, last, two_phase_commit=two_phase), message)


def offsets(c, table):
    return sorted(int(row[0]) for row in c.scan(table))


def precommitted(c, table):
    listed = c.status("/api/_transactions")["transactions"]
    return [t["txn"] for t in listed if t["tables"] == [table] and t["state"] == "PRECOMMITTED"]


def test_load_that_skips_offsets_is_refused_until_the_task_restarts(c, table):
    task = Task(c, table)
    task.load(100, 109)
    task.refused(111, 129, "back from offset 129 to 111, but offset 110 is not committed")
    task.refused(130, 139, "max.retries=0 and sink.properties.allow_offset_gaps=true")
    Task(c, table, partition=1).load(20, 20)
    Task(c, table).load(110, 139)
    assert offsets(c, table) == [20, *range(100, 140)]


def test_small_loads_are_checked_while_the_table_has_leases(c, table):
    task = Task(c, table)
    for offset in range(40):
        c.load_ok(table, "-1\n")
        task.load(offset, offset)
    task.refused(41, 41)


def test_failed_first_load_is_not_skipped(c, table):
    task = Task(c, table)
    tide.assert_load_failed(task.send(100, 109, [None] * 10), "")
    task.refused(105, 109, "the first load of its task failed")  # the retry has only the last poll
    task.refused(110, 119)
    Task(c, table).refused(110, 119, "its first offset is unknown")  # 109 would lose nine rows
    Task(c, table).load(100, 119)
    assert offsets(c, table) == list(range(100, 120))


def test_retry_from_offset_0_needs_no_restart(c, table):
    task = Task(c, table)
    tide.assert_load_failed(task.send(0, 9, [None] * 10), "")
    task.load(0, 9)
    assert offsets(c, table) == list(range(10))


def test_precommits_continue_each_other_and_commit_in_order(c, table):
    task = Task(c, table)
    txns = [task.precommit(first, first + 9) for first in (10, 20, 30)]
    task.refused(41, 49)
    task.refused(35, 49)  # it would store five rows twice
    tide.assert_load_failed(task.send(40, 49), SKIPS)  # it would commit before them
    response = c.end_txn(txns[1], "commit")
    assert response["status"] != "Success" and SKIPS in response["msg"]
    assert not re.search("is already|not found", response["msg"])
    for txn in txns:
        c.commit(txn)
    assert offsets(c, table) == list(range(10, 40))


def test_restarted_task_may_repeat_committed_offsets(c, table):
    Task(c, table).load(10, 29)
    task = Task(c, table)
    task.load(15, 19)
    task.load(30, 39)
    task.refused(41, 49)


def test_filtered_and_unselected_rows_have_offsets(c, table):
    task = Task(c, table, where="k < 12", max_filter_ratio="0.5")
    task.load(0, 9)
    c.commit(task.precommit(10, 13, [10, None, 12, 11]))
    task.load(14, 15)
    assert offsets(c, table) == list(range(12))


def test_header_and_property_allow_gaps(c, table):
    task = Task(c, table)
    task.load(0, 0)
    c.commit(Task(c, table, allow_offset_gaps="true").precommit(5, 5))
    task.load(6, 6)
    c.sql(f"ALTER TABLE d.{table} SET ('allow_offset_gaps' = 'true')")
    task.load(9, 9)
    c.sql(f"CREATE TABLE d.{table}_like LIKE d.{table}")
    assert (
        '"allow_offset_gaps" = "true"' in c.sql(f"SHOW CREATE TABLE d.{table}_like")["data"][0][1]
    )
    c.sql(f"ALTER TABLE d.{table} SET ('allow_offset_gaps' = 'false')")
    task.refused(11, 11)
    assert offsets(c, table) == [0, 5, 6, 9]


@pytest.mark.parametrize("first", [10, 20, 50], ids=["again", "on", "later"])
@pytest.mark.parametrize(
    "undo", ["TRUNCATE TABLE {}", "RESTORE TABLE {} TO VERSION 1", "REVERT TABLE {} VERSION 2"]
)
def test_task_can_start_anywhere_after_rows_were_taken_back(c, table, undo, first):
    task = Task(c, table)
    task.load(0, 9)
    task.load(10, 19)
    c.sql(undo.format(f"d.{table}"))
    task = Task(c, table)
    task.load(first, first + 1)
    task.refused(first + 3, first + 4)


@pytest.mark.parametrize(
    "swap",
    [
        "ALTER TABLE d.{0} REPLACE WITH TABLE {0}_b PROPERTIES ('swap' = 'true')",
        "RENAME TABLE d.{0} TO d.{0}_c, d.{0}_b TO d.{0}, d.{0}_c TO d.{0}_b",
    ],
)
def test_task_goes_on_after_its_table_was_swapped_back(c, table, swap):
    c.sql(f"CREATE TABLE d.{table}_b LIKE d.{table}")
    task = Task(c, table)
    for first in (10, 20):
        task.load(first, first + 9)
        c.sql(swap.format(table))
    task.load(30, 39)
    task.refused(41, 49)


def test_gap_is_noticed_after_the_table_was_renamed_back(c, table):
    c.sql(f"DROP TABLE d.{table}")  # an owner of the name from before the task does not count
    c.create_table(table, "k INT NOT NULL")
    task = Task(c, table)
    task.load(0, 9)
    c.sql(f"ALTER TABLE d.{table} RENAME {table}_b")
    assert task.send(10, 19)["Status"] == "Fail"
    c.sql(f"ALTER TABLE d.{table}_b RENAME {table}")
    task.refused(20, 29)


def test_precommits_outlast_a_truncation_and_a_failure(c, table):
    task = Task(c, table)
    txns = [task.precommit(first, first + 9) for first in (10, 20)]
    c.sql(f"TRUNCATE TABLE d.{table}")
    for _ in range(2):
        tide.assert_load_failed(task.send(30, 39, [None] * 10), "")
    for txn in txns:
        c.commit(txn)
    task.load(30, 39)
    assert offsets(c, table) == list(range(10, 40))


def test_covered_precommits_are_aborted(c, table):
    killed = Task(c, table)
    left = [killed.precommit(first, first + 9) for first in (0, 10)]
    other = Task(c, table, partition=1).precommit(0, 0, [-1])
    task = Task(c, table)
    task.load(0, 14)
    tide.wait_until("one is aborted", lambda: precommitted(c, table) == [left[1], other])
    c.commit(task.precommit(15, 24))
    tide.wait_until("both are aborted", lambda: precommitted(c, table) == [other])
    # Its task may run after all, on another topic of that name, and must not move its offset.
    response = c.end_txn(left[0], "commit")
    assert response["status"] == "Fail" and "restart it" in response["msg"]
    assert offsets(c, table) == list(range(25))
    assert "precommit_expired" not in json.dumps(c.status("/api/status"))


def test_task_recovers_from_a_precommit_whose_response_it_missed(c, table):
    task = Task(c, table)
    task.load(0, 9)
    task.precommit(10, 19)
    pending = [task.precommit(20, 29)]
    assert SKIPS in c.end_txn(pending[0], "commit")["msg"]
    pending.append(task.precommit(10, 24))  # after a failed commit, the worker rewinds
    assert SKIPS in c.end_txn(pending[0], "commit")["msg"]
    pending.append(task.precommit(25, 34))
    assert COMMITTED.search(c.end_txn(pending[0], "commit")["msg"])
    for txn in pending[1:]:
        c.commit(txn)
    assert offsets(c, table) == list(range(35))
    tide.wait_until("the others are aborted", lambda: not precommitted(c, table))


def test_precommit_in_an_allowed_gap_is_not_covered(c, table):
    task = Task(c, table, allow_offset_gaps="true")
    earlier = task.precommit(0, 9)
    task.load(10, 19)
    c.commit(earlier)
    assert offsets(c, table) == list(range(20))


def test_precommit_is_covered_only_by_a_load_with_its_offset(c, table):
    """Two Kafka clusters may have topics of one name, whose loads then get the same prefix."""
    ahead, behind = Task(c, table), Task(c, table)
    ahead.load(100, 109)
    waiting = behind.precommit(10, 19)
    ahead.load(110, 119)
    assert c.end_txn(waiting, "commit")["status"] == "Success"
    assert offsets(c, table) == [*range(10, 20), *range(100, 120)]


def test_new_topic_of_the_same_name_is_not_covered(c, table):
    Task(c, table).load(0, 99)
    task = Task(c, table)
    for txn in [task.precommit(first, first + 9) for first in (0, 10)]:
        c.commit(txn)
    assert len(offsets(c, table)) == 120


def test_loads_that_mix_partitions_are_not_checked(c, table):
    task = Task(c, table, partition=-1)
    task.load(0, 0)
    task.load(5, 5)
    assert offsets(c, table) == [0, 5]
