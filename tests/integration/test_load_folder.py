# SPDX-License-Identifier: Apache-2.0
"""`tidegate load DB.TABLE FOLDER`, and the list of files that it relies on (docs/guide/loading.md)."""

import ast
import bz2
import contextlib
import gzip
import itertools
import os
import re
import struct
import subprocess
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import tide
from arrow_streams import parquet
from export_history import Export
from lossy_proxy import LossyProxy
from test_users import PASSWORD, User

numbers = itertools.count()
DUPLICATE, UNIQUE = "DUPLICATE KEY(id)", "UNIQUE KEY(id)"


def csv(*rows):
    return "id,v\n" + "".join(f"{key},{value}\n" for key, value in rows)


class Inbox:
    """A folder and its table. The command runs as a user who has only `privileges` on the table."""

    def __init__(self, c, model=DUPLICATE, privileges="LOAD_PRIV"):
        self.c, self.name = c, f"t{next(numbers)}"
        self.path = Path(c.lake, f"inbox_{self.name}")
        self.path.mkdir()
        self.env = {"TIDEGATE_URL": c.address()}
        if c.tls:
            self.env["TIDEGATE_CA_FILE"] = str(c.certs / "ca.crt")
        if model is not None:
            c.sql(f"CREATE TABLE d.{self.name} (id INT, v INT) {model}")
            user = User(c, f"loader_{self.name}", f"{privileges} ON d.{self.name}")
            self.env |= {"TIDEGATE_USER": user.name, "TIDEGATE_PASSWORD": PASSWORD}

    def put(self, name, text):
        """Delivers a file that was complete an hour ago, so that no run waits for it."""
        path = self.path / name
        path.write_bytes(text.encode() if isinstance(text, str) else text)
        os.utime(path, (time.time() - 3600,) * 2)
        return path

    def run(self, command, *args, status=0):
        return tide.run("tidegate", command, f"d.{self.name}", *args, status=status, env=self.env)

    def load(self, *flags, status=0):
        return self.run("load", self.path, *flags, status=status)

    def rows(self, db="d"):
        return sorted((int(key), int(v)) for key, v in self.c.scan(self.name, db=db))

    def files(self, db="d"):
        listed = self.c.status(f"/api/{db}/{self.name}/_files?limit=10000")["files"]
        return [(file["name"], file["state"]) for file in reversed(listed)]


@pytest.fixture(scope="module")
def c(tmp_path_factory):
    folder = tmp_path_factory.mktemp("lake")
    options = [*tide.WAIT_VISIBLE, "timeline_memory=1"]
    with tide.Cluster(1, 1, coordinator=options, participant=[f"export_folders={folder}"]) as c:
        c.lake = folder
        c.sql("CREATE DATABASE d")
        yield c


def test_new_files_load_in_order_and_known_ones_are_skipped(c):
    inbox = Inbox(c, UNIQUE)
    for day in 10, 9:
        inbox.put(f"day{day}.csv", csv((1, day)))
    assert "2 loaded, 0 known, 0 waiting, 0 rejected" in inbox.load()
    inbox.put("day11.csv", csv((2, 11)))
    c.sql(f"INSERT INTO d.{inbox.name} VALUES (3, 0)")
    assert "1 loaded, 2 known" in inbox.load("--strict")
    assert inbox.rows() == [(1, 10), (2, 11), (3, 0)]
    listing = inbox.run("files").splitlines()[1:]
    assert [(line.split()[1], line.split()[-1]) for line in listing] == [
        ("4", "day11.csv"),
        ("2", "day10.csv"),
        ("1", "day9.csv"),
    ]


def test_another_part_of_a_folders_file_loads_only_by_its_name(c):
    inbox = Inbox(c)
    path = inbox.put("d1.csv", csv((1, 0), (2, 1)))
    inbox.load("--where", "v = 0")
    for flags in (), ("--force",):
        assert "with another --where" in inbox.load("--where", "v = 1", *flags, status=1)
    inbox.run("load", path, "--where", "v = 1", "--force")
    assert all("0 loaded, 1 known" in inbox.load("--where", f"v = {v}") for v in (0, 1))
    inbox.put("d1.csv", csv((1, 0), (3, 1)))
    assert "in parts" in inbox.load("--where", "v = 0", "--changed", "replace", status=1)
    assert inbox.rows() == [(1, 0), (2, 1)]


def test_file_that_was_loaded_in_parts_is_not_reverted_in_part(c):
    inbox = Inbox(c, privileges="LOAD_PRIV, ALTER_PRIV")
    path = inbox.put("d1.csv", csv((1, 0), (2, 1)))
    inbox.run("load", path, "--where", "v = 0")
    inbox.run("load", inbox.put("d2.csv", csv((3, 3))))
    inbox.run("load", path, "--where", "v = 1", "--force")
    refusal = inbox.run("revert", "--file=d1.csv", status=1)
    assert "in parts, such as versions 1 and 3" in refusal and len(inbox.rows()) == 3
    inbox.run("revert", "--version=1")
    assert "reverts version 3" in inbox.run("revert", "--file=d1.csv")
    assert inbox.rows() == [(3, 3)]


def test_wider_condition_replaces_the_loads_of_a_folder_but_not_its_copies(c):
    inbox = Inbox(c, DUPLICATE, "LOAD_PRIV, ALTER_PRIV")
    for name, day in ("d1.csv", 1), ("d1 (1).csv", 1), ("d2.csv", 2):
        inbox.put(name, csv((day, 0), (day, 1)))
    inbox.put("d3.csv", csv((3, 1)))
    inbox.load("--where", "v = 0")
    assert "1 loaded, 1 known, 0 waiting, 2 rejected" in inbox.load(status=1)
    assert "2 loaded, 2 known" in inbox.load("--changed", "replace")
    assert "0 loaded, 4 known" in inbox.load()
    assert "with another --where" in inbox.load("--where", "v = 0", status=1)
    assert inbox.rows() == [(1, 0), (1, 1), (2, 0), (2, 1), (3, 1)]


@pytest.mark.parametrize("model", [DUPLICATE, UNIQUE])
@pytest.mark.parametrize("flags", [(), ("--where", "v < 9")])
def test_job_with_new_flags_keeps_its_old_files_once_they_are_assumed(c, model, flags):
    inbox = Inbox(c, model, "LOAD_PRIV, ALTER_PRIV")
    old = [inbox.put(f"d{i}.csv", csv((i, i))) for i in (1, 2)]
    inbox.load("--where", "v < 5")
    inbox.put("d3.csv", csv((3, 7)))
    output = inbox.load(*flags, status=1)
    assert "--assume-loaded" in output and "1 loaded, 0 known, 0 waiting, 2 rejected" in output
    inbox.run("load", *old, *flags, "--assume-loaded")
    assert "0 loaded, 3 known" in inbox.load(*flags)
    inbox.run("revert", "--file", "d1.csv")
    inbox.load(*flags)
    assert inbox.rows() == [(2, 2), (3, 7)]


def test_rejected_file_stops_no_other_and_is_tried_again(c):
    inbox = Inbox(c, privileges="LOAD_PRIV, SELECT_PRIV")
    check = f"--check=SELECT * FROM {inbox.name} WHERE v < 0"
    for name, value in ("a", "x"), ("b", -1), ("c", 3):
        inbox.put(f"{name}.csv", csv((1, value)))
    inbox.put("bb.csv", b"PAR1 and no more")
    for known in 0, 1:
        summary = f"{1 - known} loaded, {known} known, 0 waiting, 3 rejected: a.csv, b.csv, bb.csv"
        assert summary in inbox.load(check, status=1)
    for name, value in ("a", 1), ("b", 2), ("bb", 4):
        inbox.put(f"{name}.csv", csv((1, value)))
    assert "3 loaded, 1 known" in inbox.load(check)
    assert inbox.rows() == [(1, 1), (1, 2), (1, 3), (1, 4)]


def test_first_good_file_creates_the_table(c):
    inbox = Inbox(c, None)
    inbox.put("d0.csv", "other\nx\n")
    inbox.put("d1.csv", csv((1, 1), (1, 2)))  # a new table refuses rows that share a key
    inbox.put("d2.csv", csv((1, 2)))
    inbox.put("d2 (1).csv", csv((1, 2)))
    inbox.put("d3.csv", "id,v,w\n2,3,4\n")
    flags = "--create", "--evolve", "--key=id"
    assert "2 loaded, 1 known, 0 waiting, 2 rejected" in inbox.load(*flags, status=1)
    assert c.scan(inbox.name) == [["1", "2", "\\N"], ["2", "3", "4"]]
    for name in "d2.csv", "d2 (1).csv", "d3.csv":
        assert "Already loaded" in inbox.run("load", inbox.path / name, *flags)


@pytest.mark.parametrize("model, loaded", [(DUPLICATE, 2), (UNIQUE, 1)])
def test_file_that_is_being_written_waits(c, model, loaded):
    inbox = Inbox(c, model)
    for name in ".hidden.csv", "a.csv.part", "a.tmp", "a.csv.crdownload", "d1.csv", "d3.csv":
        inbox.put(name, csv((len(name), name[1] if name[0] == "d" else 0)))
    with open(inbox.path / "d2.csv", "w") as file:
        file.write("id,v\n2,7")
        file.flush()
        assert f"{loaded} loaded, 0 known, {6 - loaded} waiting" in inbox.load()
        file.write("5\n")
    assert "0 loaded" in inbox.load("--min-age=7200")
    assert f"{3 - loaded} loaded, {loaded} known, 3 waiting" in inbox.load()
    assert (2, 75) in inbox.rows() and (6, 3) in inbox.rows()


def test_copy_is_skipped_unless_another_file_came_between_in_a_table_with_a_key(c):
    plain, keyed = Inbox(c), Inbox(c, UNIQUE)
    ordered = Inbox(c, f"{UNIQUE} PROPERTIES ('function_column.sequence_col' = 'v')")
    for inbox in plain, keyed, ordered:
        for name, value in ("d1", 1), ("d2", 1), ("d3", 2):
            inbox.put(f"{name}.csv", csv((1, value)))
        assert 'the same contents as "d1.csv"' in inbox.load()
        inbox.put("d4.csv", csv((1, 1)))
    assert "0 loaded, 4 known" in plain.load() and plain.rows() == [(1, 1), (1, 2)]
    assert "0 loaded, 4 known" in ordered.load()
    assert "3 known, 0 waiting, 1 rejected: d4.csv" in keyed.load(status=1)
    for summary in "1 loaded, 3 known", "0 loaded, 4 known":
        assert summary in keyed.load("--force") and keyed.rows() == [(1, 1)]


@pytest.mark.parametrize("model", [DUPLICATE, UNIQUE])
def test_compression_does_not_make_a_file_new(c, model):
    inbox, text = Inbox(c, model), csv((1, 1), (2, 2)).encode()
    inbox.put("a.csv.gz", gzip.compress(text, 1))
    assert "1 loaded" in inbox.load("--changed=add")
    inbox.put("a.csv.gz", gzip.compress(text, 9))
    inbox.put("A.CSV.BZ2", bz2.compress(text))
    with zipfile.ZipFile(inbox.path / "b.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("a.csv", text)
    inbox.put("b.zip", (inbox.path / "b.zip").read_bytes())
    assert inbox.load().count('the same contents as "a.csv.gz"') == 2
    assert "notice" not in inbox.load()
    assert inbox.files() == [("a.csv.gz", "loaded"), ("A.CSV.BZ2", "copy"), ("b.zip", "copy")]

    inbox.put("c.csv", text)
    assert "0 loaded, 4 known" in inbox.load()
    other = gzip.compress(csv((3, 3)).encode())
    inbox.put("c.csv.gz", other[:-4])
    assert "wait until the file is complete" in inbox.load(status=1)
    inbox.put("c.csv.gz", other)
    assert "1 loaded, 4 known" in inbox.load()
    assert inbox.rows() == [(1, 1), (2, 2), (3, 3)]


@pytest.mark.parametrize("model, flags", [(UNIQUE, []), (DUPLICATE, ["--overwrite"])])
def test_older_file_and_returning_contents_are_refused(c, model, flags):
    inbox = Inbox(c, model)
    inbox.put("d2.csv", csv((1, 2)))
    inbox.put("d3.csv", csv((1, 3)))
    inbox.load(*flags)
    inbox.put("d1.csv", csv((1, 1)))
    inbox.put("d4.csv", csv((1, 2)))
    output = inbox.load(*flags, status=1)
    assert 'older than "d3.csv"' in output and "2 rejected: d1.csv, d4.csv" in output
    assert inbox.rows() == [(1, 3)]


@pytest.mark.parametrize("is_daily", [False, True])
@pytest.mark.parametrize("dates", [("31.01.2026", "01.02.2026"), ("12-31-2025", "01-01-2026")])
def test_dates_in_names_count_as_dates(c, dates, is_daily):
    inbox = Inbox(c, UNIQUE)
    for value, date in enumerate(dates):
        inbox.put(f"stand_{date}.csv", csv((1, value)))
        if is_daily:
            inbox.load()
    assert "0 rejected" in inbox.load() and inbox.rows() == [(1, 1)]
    late = inbox.put("stand_01.01.2025.csv", csv((1, 9)))
    assert "it is older" in inbox.run("load", late, status=1)


@pytest.mark.parametrize("in_table", [False, True])
def test_day_and_month_are_not_guessed(c, in_table):
    inbox = Inbox(c, UNIQUE)
    inbox.put("s_01.02.2026.csv", csv((1, 1)))
    inbox.put("s_02.01.2026.csv", csv((1, 2)))
    output = inbox.load(status=1)
    assert '"s_02.01.2026.csv" or "s_01.02.2026.csv"' in output and "--date-format" in output
    assert inbox.rows() == []
    if in_table:
        c.sql(f'ALTER TABLE d.{inbox.name} SET ("date_format" = "MM/DD/YYYY")')
    inbox.load(*([] if in_table else ["--date-format", "DD.MM.YYYY"]))
    assert inbox.rows() == [(1, 2 if in_table else 1)]


@pytest.mark.parametrize("old, new", [("31.01.26", "01.02.26"), ("260131", "260201")])
def test_short_year_is_not_guessed(c, old, new):
    inbox = Inbox(c, UNIQUE)
    inbox.put(f"s_{old}.csv", csv((1, 1)))
    inbox.load()
    path = inbox.put(f"s_{new}.csv", csv((1, 2)))
    assert "another folder, with YYYY-MM-DD" in inbox.load(status=1)
    inbox.run("load", path, "--force")
    assert "2 known" in inbox.load() and inbox.rows() == [(1, 2)]
    inbox.path /= "new"
    inbox.path.mkdir()
    inbox.put("s_2026-02-02.csv", csv((1, 3)))
    assert "1 loaded" in inbox.load() and inbox.rows() == [(1, 3)]


def test_first_refusal_of_a_corrected_older_file_names_all_flags(c):
    inbox = Inbox(c, UNIQUE, "LOAD_PRIV, ALTER_PRIV")
    inbox.put("d1.csv", csv((1, 1)))
    inbox.put("d2.csv", csv((2, 2)))
    inbox.put("d2 (1).csv", csv((2, 2)))
    inbox.load()
    path = inbox.put("d1.csv", csv((1, 3)))
    output = inbox.load(status=1)
    assert "--changed replace --force" in output and "sequence column" in output
    inbox.run("load", path, "--changed", "replace", "--force")
    assert inbox.rows() == [(1, 3), (2, 2)]
    assert "skipped as a copy" in inbox.run("revert", "--file=d2 (1).csv", status=1)
    assert "without its directory" in inbox.run("revert", "--file", path, status=1)


@pytest.mark.parametrize("model", [DUPLICATE, UNIQUE])
def test_changed_file_replaces_its_delivery_and_the_table_remembers(c, model):
    inbox = Inbox(c, model, "LOAD_PRIV, ALTER_PRIV")
    inbox.put("a.csv", csv((1, 1), (2, 1)))
    inbox.load()
    inbox.put("a.csv", csv((1, 2)))
    assert "--changed replace" in inbox.load(status=1)
    assert "Reverted version 1" in inbox.load("--changed=replace") and inbox.rows() == [(1, 2)]
    inbox.put("a.csv", csv((1, "x")))
    assert "1 rejected" in inbox.load(status=1) and inbox.rows() == [(1, 2)]
    inbox.put("a.csv", csv((1, 1), (2, 1)))
    assert "1 loaded" in inbox.load() and inbox.rows() == [(1, 1), (2, 1)]
    inbox.put("a.csv", csv((3, 1)))
    inbox.load("--changed=add")
    inbox.put("a.csv", csv((4, 1)))
    assert "1 loaded" in inbox.load() and [key for key, _ in inbox.rows()] == [1, 2, 3, 4]
    assert [state for _, state in inbox.files()] == ["reverted"] * 2 + ["loaded"] * 3


def test_checks_of_a_replacement_see_no_earlier_delivery(c):
    inbox = Inbox(c, privileges="LOAD_PRIV, ALTER_PRIV, SELECT_PRIV")
    check = f"--check=SELECT id FROM {inbox.name} GROUP BY id HAVING count(*) > 1"
    inbox.put("a.csv", csv((1, 1)))
    inbox.put("b.csv", csv((2, 1)))
    inbox.load()
    for name, key in ("b.csv", 2), ("a.csv", 1):
        inbox.put(name, csv((key, 2)))
        assert "1 loaded" in inbox.load(check, "--changed=replace")
    inbox.put("a.csv", csv((2, 3)))
    assert "1 rejected" in inbox.load(check, status=1) and inbox.rows() == [(1, 2), (2, 2)]


def test_table_with_a_key_refuses_checks_of_a_replacement(c):
    inbox = Inbox(c, UNIQUE, "LOAD_PRIV, ALTER_PRIV, SELECT_PRIV")
    check = f"--check=SELECT count(*) FROM {inbox.name} HAVING count(*) < 2"
    inbox.put("a.csv", csv((1, 1), (2, 1)))
    inbox.load(check, "--changed=replace")
    inbox.put("a.csv", csv((1, 2)))  # it would pass with a key that the commit removes
    assert "tidegate revert --file" in inbox.load(check, status=1)
    assert inbox.rows() == [(1, 1), (2, 1)]
    inbox.run("revert", "--file", "a.csv")
    assert "1 rejected" in inbox.load(check, status=1) and inbox.rows() == []
    inbox.put("a.csv", csv((1, 2), (3, 2)))
    assert "1 loaded" in inbox.load(check) and inbox.rows() == [(1, 2), (3, 2)]


PARTITIONS = (
    'PARTITION BY RANGE(id) (PARTITION p VALUES LESS THAN ("2"), '
    'PARTITION q VALUES LESS THAN ("9"))'
)


@pytest.mark.parametrize(
    "model",
    [
        f"{DUPLICATE} {PARTITIONS}",
        f'{UNIQUE} PROPERTIES ("function_column.sequence_col" = "v")',
        f'{UNIQUE} {PARTITIONS} PROPERTIES ("enable_unique_key_merge_on_write" = "true")',
    ],
    ids=["partitions", "sequence", "merge_on_write"],
)
def test_replacement_with_lower_values_or_no_rows(c, model):
    inbox = Inbox(c, model, "LOAD_PRIV, ALTER_PRIV")
    inbox.put("a.csv", csv((1, 1)))
    kept = [(1, 1)] if DUPLICATE in model else []
    for rows, expected in (
        ([(1, 9), (2, 9), (3, 9)], [*kept, (1, 9), (2, 9), (3, 9)]),
        ([(2, 5)], [(1, 1), (2, 5)]),
        ([], [(1, 1)]),
    ):
        inbox.put("b.csv", csv(*rows))
        inbox.load("--changed=replace")
        assert inbox.rows() == expected


def test_replacement_learns_of_a_failure_between_its_requests(c):
    """With wait_ms=0, each revert outlasts its request, as that of a large delivery does."""
    inbox = Inbox(c, UNIQUE)
    inbox.run("load", inbox.put("a.csv", csv((1, 1))))
    txn = c.begin(inbox.name)
    c.load_ok(inbox.name, "2\t2\n", {"txn_id": txn, "two_phase_commit": "true", "replaces": "1"})
    c.end_txn(txn, "precommit")

    def outcome(files):
        path = f"/api/d/{inbox.name}/_revert?version=1&txn_id={txn}&if_files={files}&wait_ms=0"
        text = tide.request(c.address(), "POST", path).text()
        return "INFLIGHT" not in text and text

    assert "lists 1 files" in tide.wait_until("the revert fails", lambda: outcome(0))
    assert "COMPLETED" in tide.wait_until("the revert commits", lambda: outcome(1))
    assert inbox.rows() == [(2, 2)]


@pytest.mark.long
def test_replacement_survives_a_new_leader_before_it_is_published(tmp_path):
    with tide.Cluster(1, 1, coordinator=tide.WAIT_VISIBLE, failpoints=True) as c:
        c.lake = tmp_path
        c.sql("CREATE DATABASE d")
        inbox = Inbox(c, UNIQUE, "LOAD_PRIV, ALTER_PRIV")
        inbox.put("a.csv", csv((1, 1)))
        inbox.load("--changed=replace")
        c.wait_published()
        inbox.put("a.csv", csv((2, 2)))
        with ThreadPoolExecutor(1) as pool:
            with c.participants[0].hold("part.bind_before_commit") as point:
                pool.submit(inbox.load, status=None)
                point.wait_reached()
                c.coordinators[0].kill()
                c.start_stopped()
        tide.wait_until("both versions are visible", lambda: inbox.rows() != [(1, 1)])
        assert inbox.rows() == [(2, 2)] and "0 loaded, 1 known" in inbox.load()


@pytest.mark.parametrize("model", [DUPLICATE, UNIQUE])
def test_interrupted_replacement_leaves_one_delivery(c, model):
    inbox = Inbox(c, model, "LOAD_PRIV, ALTER_PRIV")
    inbox.put("a.csv", csv((1, 1)))
    inbox.load("--changed=replace")
    inbox.put("a.csv", csv((2, 2)))
    with proxy_of(inbox) as proxy:
        proxy.lose_request(b"/_revert")
        proxy.lose_request(b"/_revert")  # libcurl repeats it if it has reused a connection
        assert "nothing was loaded" in inbox.load(status=1) and inbox.rows() == [(1, 1)]
        proxy.lose_response(b"/_revert", stays_down=True)
        assert "outcome is unknown" in inbox.load(status=1) and inbox.rows() == [(2, 2)]
        proxy.is_down = False
        assert "0 loaded, 1 known" in inbox.load()


@pytest.mark.parametrize("other", ["INSERT", "file"])
def test_replacement_is_checked_again_if_another_write_overtakes_it(c, other):
    inbox = Inbox(c, None)
    table = f"d.{inbox.name}"
    c.sql(f"CREATE TABLE {table} (id INT, v INT, omitted INT) {UNIQUE}")
    inbox.put("a.csv", csv((1, 1)))
    inbox.load()
    inbox.put("a.csv", csv((2, 2)))
    elsewhere = Inbox(c, None).put("b.csv", csv((3, 3)))

    def overtake(answer):
        if other == "file":
            tide.run("tidegate", "load", "--url", c.address(), table, elsewhere)
        else:
            c.sql(f"INSERT INTO {table} (id, v) VALUES (3, 3)")
        return answer

    with proxy_of(inbox) as proxy:
        proxy.edit_response(b"/_timeline?limit=1 ", lambda answer: answer)  # the table's history
        proxy.edit_response(b"/_timeline?limit=1 ", overtake)  # the start of the check
        assert "1 loaded" in inbox.load("--changed=replace")
        assert sum(b"/_revert" in request for request in proxy.requests) > 1
    assert sorted(row[0] for row in c.scan(inbox.name)) == ["2", "3"]


def test_replacement_that_cannot_be_made_stops_no_other_file(c):
    inbox = Inbox(c)  # its user may not revert
    for value, status in (1, 0), (2, 1):
        paths = [inbox.put(f"{name}.csv", csv((key, value))) for key, name in enumerate("ab")]
        inbox.put(f"c{value}.csv", csv((2, value)))
        output = inbox.load("--changed=replace", status=status)
    assert "ALTER_PRIV" in output and "1 loaded, 1 known, 0 waiting, 2 rejected" in output
    assert "one at a time" in inbox.run("load", *paths, status=1)
    assert inbox.rows() == [(0, 1), (1, 1), (2, 1), (2, 2)]


def test_reverted_file_stays_out_until_it_is_forced(c):
    inbox = Inbox(c, privileges="LOAD_PRIV, ALTER_PRIV")
    name = "a 'b', \"ä\"%41\t\x1b[31m.csv"
    odd = inbox.put(name, csv((1, 1)))
    inbox.put("b.csv", csv((2, 2)))
    assert "'b', \"ä\"%41\\t\\u001b[31m.csv" in inbox.load("-q")
    assert "reverts version 1" in inbox.run("revert", "--file", name)
    assert "has not loaded a file" in inbox.run("revert", "--file=c.csv", status=1)
    assert "which was reverted" in inbox.load() and "reverted" in inbox.run("load", odd)
    assert inbox.rows() == [(2, 2)] and inbox.files() == [(name, "reverted"), ("b.csv", "loaded")]
    assert len(inbox.run("files").splitlines()) == 3
    inbox.run("load", odd, "--force")
    inbox.run("load", inbox.put("c.csv", csv((3, 3))), inbox.put("d.csv", csv((4, 4))))
    assert "loaded 2 files at once" in inbox.run("revert", "--file=c.csv", status=1)
    assert len(inbox.rows()) == 4


def test_list_follows_its_table(c, tmp_path):
    inbox = Inbox(c, None)
    table = f"d.{inbox.name}"
    for i in range(2):
        file = inbox.put(f"d{i}.csv", csv((i, i)))
    inbox.load("--create")
    c.sql(f"RESTORE TABLE {table} VERSION 1")
    assert inbox.files() == [("d0.csv", "loaded"), ("d1.csv", "reverted")]
    c.sql(f"RESTORE TABLE {table} VERSION 2")
    c.sql(f"DROP TABLE {table}")
    c.sql(f"RECOVER TABLE {table}")
    assert "0 loaded, 2 known" in inbox.load()
    c.sql(f"TRUNCATE TABLE {table}")
    assert "0 loaded, 2 known" in inbox.load()
    assert "may have removed its rows" in inbox.run("load", file, status=1)
    c.sql(f"ALTER TABLE {table} RENAME {inbox.name}_old")
    assert "2 loaded" in inbox.load("--create")
    assert len(c.sql(f"SHOW FILES FROM {table}_old")["data"]) == 2


@pytest.mark.parametrize(
    "swap",
    [
        "ALTER TABLE d.{0} REPLACE WITH TABLE {0}_new",
        "RENAME TABLE d.{0} TO d.{0}_old, d.{0}_new TO d.{0}",
    ],
)
def test_rebuilt_table_must_be_told_its_files(c, swap):
    inbox = Inbox(c)
    table = f"d.{inbox.name}"
    old = [inbox.put(f"d{i}.csv", csv((i, i))) for i in range(2)]
    inbox.load()
    c.sql(f"CREATE TABLE {table}_new (id BIGINT, v INT) {DUPLICATE}")
    c.sql(f"INSERT INTO {table}_new SELECT * FROM {table}")
    c.sql(swap.format(inbox.name))
    inbox.run("load", inbox.put("d2.csv", csv((2, 2))), "--force")
    inbox.put("d3.csv", csv((3, 3)))
    for flags in [], ["--force"]:
        assert "--assume-loaded" in inbox.load(*flags, status=1)
    assert "name the files" in inbox.load("--assume-loaded", status=2)
    assert "Listed 2 files" in inbox.run("load", *old, "--assume-loaded")
    assert "1 loaded, 3 known" in inbox.load()
    assert inbox.rows() == [(i, i) for i in range(4)]


@pytest.mark.parametrize(
    "steps",
    [
        "create_new copy_to_new file_to_new swap",
        "create_new file_to_new copy_to_new swap",
        "create_new swap copy_back file",
        "create_new swap file copy_back",
        "rename create file copy_back",
        "create_new copy_to_new file_to_new drop rename_new",
        "create_new copy_to_new drop create copy_back file",
        "create_new copy_to_new drop create empty_file copy_back file",
    ],
)
def test_copied_rows_stay_unlisted_although_the_table_has_loaded_a_file(c, steps):
    inbox = Inbox(c)
    table = f"d.{inbox.name}"
    old = inbox.put("d0.csv", csv((0, 0)))
    inbox.load()
    new = inbox.put("d1.csv", csv((1, 1)))
    statements = {
        "create": f"CREATE TABLE {table} LIKE {table}_new",
        "create_new": f"CREATE TABLE {table}_new LIKE {table}",
        "copy_to_new": f"INSERT INTO {table}_new SELECT * FROM {table}",
        "copy_back": f"INSERT INTO {table} SELECT * FROM {table}_new",
        "swap": f"ALTER TABLE {table} REPLACE WITH TABLE {inbox.name}_new",
        "rename": f"RENAME TABLE {table} TO {table}_new",
        "rename_new": f"RENAME TABLE {table}_new TO {table}",
        "drop": f"DROP TABLE {table} FORCE",
    }
    for step in steps.split():
        if step in statements:
            c.sql(statements[step])
        elif step == "empty_file":
            inbox.run("load", inbox.put("empty.csv", csv()))
            (inbox.path / "empty.csv").unlink()
        else:
            target = table + "_new" * (step == "file_to_new")
            tide.run("tidegate", "load", "--url", c.address(), target, new, "--force")
    assert "--assume-loaded" in inbox.load(status=1)
    inbox.run("load", old, "--assume-loaded")
    c.sql(f"INSERT INTO {table} VALUES (2, 2)")
    inbox.put("d3.csv", csv((3, 3)))
    assert "1 loaded, 2 known" in inbox.load() and inbox.rows() == [(i, i) for i in range(4)]


@pytest.mark.parametrize("is_loaded", [True, False])
def test_replacement_that_is_empty_or_loaded_from_the_folder_needs_no_help(c, is_loaded):
    inbox = Inbox(c)
    table = f"d.{inbox.name}"
    inbox.put("d0.csv", csv((0, 0)))
    inbox.load()
    c.sql(f"CREATE TABLE {table}_new (id BIGINT, v INT) {DUPLICATE}")
    if is_loaded:
        tide.run("tidegate", "load", "--url", c.address(), f"{table}_new", inbox.path)
    c.sql(f"ALTER TABLE {table} REPLACE WITH TABLE {inbox.name}_new")
    inbox.put("d1.csv", csv((1, 1)))
    inbox.load()
    inbox.run("load", inbox.put("d2.csv", csv((2, 2))))
    inbox.put("d3.csv", csv((3, 3)))
    inbox.load()
    assert inbox.rows() == [(i, i) for i in range(4)]


def test_table_that_is_created_again_and_loaded_from_the_folder_needs_no_help(c):
    inbox = Inbox(c, None)
    table = f"d.{inbox.name}"
    inbox.put("d0.csv", csv((0, 0)))
    inbox.load("--create")
    c.sql(f"DROP TABLE {table}")
    assert "1 loaded, 0 known" in inbox.load("--create")
    c.sql(f"INSERT INTO {table} VALUES (1, 1)")
    inbox.put("d2.csv", csv((2, 2)))
    assert "1 loaded, 1 known" in inbox.load() and inbox.rows() == [(i, i) for i in range(3)]


@pytest.mark.parametrize(
    "steps",
    [
        "drop create dump",
        "drop create file copy_back",
        "drop create file dump",
        "create_new dump_to_new swap",
    ],
)
def test_folder_does_not_repeat_rows_that_were_copied_after_a_first_file(c, tmp_path, steps):
    inbox = Inbox(c)
    table = f"d.{inbox.name}"
    old = inbox.put("d0.csv", csv((0, 0)))
    inbox.load()
    c.sql(f"CREATE TABLE {table}_copy LIKE {table}")
    c.sql(f"INSERT INTO {table}_copy SELECT * FROM {table}")
    new = inbox.put("d1.csv", csv((1, 1)))
    dump = tmp_path / "dump.csv"
    dump.write_text("v,id\n0,0\n")
    statements = {
        "drop": f"DROP TABLE {table} FORCE",
        "create": f"CREATE TABLE {table} LIKE {table}_copy",
        "create_new": f"CREATE TABLE {table}_new LIKE {table}",
        "copy_back": f"INSERT INTO {table} SELECT * FROM {table}_copy",
        "swap": f"ALTER TABLE {table} REPLACE WITH TABLE {inbox.name}_new",
    }
    loads = {
        "file": (table, new),
        "dump": (table, dump),
        "dump_to_new": (f"{table}_new", dump),
    }
    for step in steps.split():
        if step in statements:
            c.sql(statements[step])
        else:
            tide.run("tidegate", "load", "--url", c.address(), *loads[step])
    assert "--assume-loaded" in inbox.load(status=1)
    inbox.run("load", old, "--assume-loaded")
    inbox.load()
    assert inbox.rows() == [(0, 0), (1, 1)]


def test_restore_does_not_vouch_for_a_dump(c, tmp_path):
    inbox = Inbox(c, None)
    old = inbox.put("d0.csv", csv((0, 0)))
    (tmp_path / "dump.csv").write_text("v,id\n0,0\n")

    def run(*args, status=0):
        return tide.run("tidegate", *args, status=status, env=inbox.env)

    run("load", "dumped.t", inbox.path, "--create")
    c.sql("DROP TABLE dumped.t")
    run("load", "dumped.t", tmp_path / "dump.csv", "--create")
    run("backup", "create", tmp_path / "backup", "-D", "dumped")
    run("backup", "restore", tmp_path / "backup", "-D", "undumped")
    assert "--assume-loaded" in run("load", "undumped.t", inbox.path, status=1)
    run("load", "undumped.t", old, "--assume-loaded")
    assert "0 loaded, 1 known" in run("load", "undumped.t", inbox.path)
    assert len(c.scan("t", db="undumped")) == 1


def test_restore_does_not_vouch_for_a_dump_beside_a_folder(c, tmp_path):
    inbox, other = Inbox(c, None), Inbox(c, None)
    inbox.put("d0.csv", csv((0, 0)))
    other.put("e1.csv", csv((1, 1)))
    (tmp_path / "dump.csv").write_text("v,id\n0,0\n")

    def run(*args, status=0):
        return tide.run("tidegate", *args, status=status, env=inbox.env)

    run("load", "mixed.t", inbox.path, "--create")
    run("load", "mixed.new", tmp_path / "dump.csv", "--create")
    run("load", "mixed.new", other.path)
    c.sql("ALTER TABLE mixed.t REPLACE WITH TABLE new")
    run("backup", "create", tmp_path / "backup", "-D", "mixed")
    run("backup", "restore", tmp_path / "backup", "-D", "unmixed")
    assert "--assume-loaded" in run("load", "unmixed.t", inbox.path, status=1)


def test_known_file_that_is_assumed_loaded_can_still_be_reverted(c):
    inbox = Inbox(c, None)
    first, _ = (inbox.put(f"d{i}.csv", csv((i, i))) for i in range(2))
    inbox.load("--create")
    c.sql(f"DROP TABLE d.{inbox.name}")
    inbox.run("load", first, "--create")
    assert "--assume-loaded" in inbox.load(status=1)
    inbox.run("load", first, "--assume-loaded")
    assert "1 loaded, 1 known" in inbox.load() and inbox.rows() == [(0, 0), (1, 1)]
    inbox.run("revert", "--file", first.name)
    assert "0 loaded, 2 known" in inbox.load() and inbox.rows() == [(1, 1)]
    assert "reverted" in inbox.run("load", first)


def test_table_that_is_created_again_takes_several_folders(c):
    inbox, other = Inbox(c, None), Inbox(c, None)
    inbox.put("a.csv", csv((0, 0)))
    other.put("b.csv", csv((1, 1)))
    for _ in range(2):
        c.sql(f"DROP TABLE IF EXISTS d.{inbox.name}")
        inbox.load("--create")
        inbox.run("load", other.path)
        assert inbox.rows() == [(0, 0), (1, 1)]


def test_remedy_for_a_table_that_is_created_again_and_has_rows_of_no_file(c):
    inbox = Inbox(c, None)
    table = f"d.{inbox.name}"
    first, _ = (inbox.put(f"d{i}.csv", csv((i, i))) for i in range(2))
    inbox.load("--create")
    c.sql(f"DROP TABLE {table}")
    c.sql(f"CREATE TABLE {table} (id INT, v INT) {DUPLICATE}")
    c.sql(f"INSERT INTO {table} VALUES (2, 2)")
    assert "first load one by its name with --force" in inbox.load(status=1)
    inbox.run("load", first, "--force")
    inbox.run("load", first, "--assume-loaded")
    assert "1 loaded, 1 known" in inbox.load() and inbox.rows() == [(i, i) for i in range(3)]


def test_backup_has_a_list_only_if_it_is_complete(c, tmp_path):
    inbox = Inbox(c, None)
    old, new = (inbox.put(f"d{i}.csv", csv((i, i))) for i in range(2))

    def run(*args, status=0):
        return tide.run("tidegate", *args, status=status, env=inbox.env)

    def restore(source, target):
        output = run("backup", "create", tmp_path / target, "-D", source)
        run("backup", "restore", tmp_path / target, "-D", target)
        return "lacks the list of files" not in output

    c.sql("CREATE DATABASE b0")
    c.sql(f"CREATE TABLE b0.t (id INT, v INT) {DUPLICATE}")
    c.load_ok("t", "0\t0\n", {"label": "d0_csv-" + "0a" * 12}, db="b0")  # as below level 6
    run("load", "b0.t", new)
    assert not restore("b0", "b1")
    assert "--assume-loaded" in run("load", "b1.t", inbox.path, status=1)
    run("load", "b1.t", third := inbox.put("d2.csv", csv((2, 2))), "--force")
    assert not restore("b1", "b2")
    run("load", "b2.t", old, new, third, "--assume-loaded")
    assert restore("b2", "b3")
    assert "0 loaded, 3 known" in run("load", "b3.t", inbox.path)
    assert len(c.scan("t", db="b3")) == 3

    piped = "sh", "-c", 'printf "id,v\\n7,7\\n" | "$@"', "sh"
    tide.run("tidegate", "load", "b3.t", "-", env=inbox.env, prefix=piped)
    run("load", "b3.t", inbox.put("d3.csv", csv((3, 3))))
    assert restore("b3", "b4")
    c.load_ok("t", "4\t4\n", {"label": "d4_csv-" + "0a" * 12}, db="b3")  # as an older command
    assert not restore("b3", "b5")


@contextlib.contextmanager
def proxy_of(inbox):
    with contextlib.closing(LossyProxy(inbox.c.address())) as proxy:
        inbox.env["TIDEGATE_URL"] = proxy.address
        yield proxy
        assert proxy.faults == []


def response(status, body):
    head = b"HTTP/1.1 %d X\r\nConnection: close\r\nContent-Length: %d\r\n\r\n"
    return head % (status, len(body)) + body


def test_failure_of_a_server_ends_the_run_and_keeps_the_order(c):
    inbox = Inbox(c, UNIQUE, "LOAD_PRIV, SELECT_PRIV")
    check = f"--check=SELECT * FROM {inbox.name} WHERE v < 0"
    for day in 5, 6:
        inbox.put(f"day{day}.csv", csv((1, day)))
    with proxy_of(inbox) as proxy:
        with proxy.refuse(b"day5.csv"):
            assert "0 loaded, 0 known, 0 waiting, 0 rejected" in inbox.load(status=1)
        for request in b"day5.csv", b"?txn_id=":
            proxy.edit_response(request, lambda _: response(502, b"<html>Bad Gateway</html>"))
            assert "0 loaded, 0 known, 0 waiting, 0 rejected" in inbox.load(check, status=1)
        assert "2 loaded" in inbox.load(check) and inbox.rows() == [(1, 6)]


def test_each_fault_of_its_contents_rejects_a_file(c):
    inbox = Inbox(c, None)
    c.sql(f"CREATE TABLE d.{inbox.name} (id INT NOT NULL, v INT) {DUPLICATE}")
    inbox.put("a.csv", "v\n1\n")
    inbox.put("b.csv.gz", gzip.compress(csv(*((i, i) for i in range(50000))).encode())[:-100])
    inbox.put("c.json", '{"id": 1, "v": 1}\n' * 50000 + '{"id": ')
    inbox.put("d.csv", "id,v,w\n1,1,1\n")
    inbox.put("e.csv", csv((1, 1)))
    assert "1 loaded, 0 known, 0 waiting, 4 rejected" in inbox.load(status=1)


def test_force_loads_the_last_file_again_but_only_once(c):
    inbox = Inbox(c)
    path = inbox.put("a.csv", csv((1, 1), (2, 2)))
    inbox.run("load", path, "--where=id = 1")
    for expected in "Loaded 1 row", "give a --label":
        assert expected in inbox.run("load", path, "--where=id = 2", "--force")
    assert inbox.rows() == [(1, 1), (2, 2)]


def test_labelled_load_adds_no_entry_to_a_full_list(c):
    inbox = Inbox(c)
    last = b'{"msg":"success","code":0,"data":{"files":[{"number":1000000}]}}'
    with proxy_of(inbox) as proxy:
        proxy.edit_response(b"&after=999999&", lambda _: response(200, last))
        for name in "a", "b":
            inbox.run("load", inbox.put(name, csv((1, 1))), "--label", f"{inbox.name}_{name}")
    assert len(inbox.rows()) == 2 and inbox.files() == [("b", "loaded")]


@pytest.mark.long
def test_long_list_leaves_memory_and_survives_a_backup(c, tmp_path):
    inbox = Inbox(c, None)
    c.sql("CREATE DATABASE saved")
    paths = [inbox.put(f"{'x' * 200}{i}.csv", csv((i, i))) for i in range(300)]

    def run(*args):
        return tide.run("tidegate", *args, env=inbox.env)

    before = c.leader().metric("tidegate_timeline_bytes")
    run("load", f"saved.{inbox.name}", *paths[:-1], "--create", "-q")
    tide.wait_until(
        "it is archived", lambda: c.leader().metric("tidegate_timeline_bytes") < 2**16 + before
    )
    run("backup", "create", tmp_path, "-D", "saved")
    run("backup", "restore", tmp_path, "-D", "restored")
    for db in "saved", "restored":
        assert "1 loaded, 299 known" in run("load", f"{db}.{inbox.name}", inbox.path)
        assert [name for name, _ in inbox.files(db)] == [path.name for path in paths]
        assert len(inbox.rows(db)) == 300


def test_commands_at_once_load_equal_contents_once(c):
    inbox = Inbox(c)
    paths = [inbox.put(f"d{i}.csv", csv((i % 3, 0))) for i in range(9)]
    with ThreadPoolExecutor(9) as pool:
        list(pool.map(lambda path: inbox.run("load", path), paths))
    assert inbox.rows() == [(0, 0), (1, 0), (2, 0)]


def test_commit_is_refused_if_the_list_has_grown(c):
    inbox = Inbox(c)
    txn = c.begin(inbox.name)
    c.load_ok(inbox.name, "1\t1\n", {"txn_id": txn, "two_phase_commit": "true"})
    inbox.run("load", inbox.put("a.csv", csv((2, 2))))
    commit = {"txn_operation": "commit", "txn_id": txn}
    assert "lists 1 files" in c.two_phase(commit | {"if_files": "0"})["msg"]
    assert c.two_phase(commit | {"if_files": "1"})["status"] == "Success"
    tide.assert_load_failed(c.load(inbox.name, "", {"files": "a.csv"}), "not a list of files")


@pytest.mark.slow
@pytest.mark.parquet
@pytest.mark.parametrize("model", [DUPLICATE, UNIQUE])
def test_thirty_days_of_deliveries(c, model):
    random = tide.seeded_random()
    inbox = Inbox(c, model, "LOAD_PRIV, ALTER_PRIV, SELECT_PRIV")
    export = Export(c, inbox.name, None).start()
    flags, faults = ["--changed=replace"], ["x"]
    if model == DUPLICATE:  # a table with a key refuses to check a replacement
        flags.append(f"--check=SELECT * FROM {inbox.name} WHERE v < 0")
        faults.append(-1)
    command = [f"{tide.BIN}/tidegate", "load", f"d.{inbox.name}", inbox.path, *flags]
    good, bad, run_s = {}, set(), 0.1

    def deliver(day, draft):
        good[day] = [(key, 100 * day + draft) for key in random.sample(range(40), 5)]
        inbox.put(f"day{day}.csv", csv(*good[day]))

    def correct(day, draft):
        """Each read during the replacement, and between its kills, has one delivery of the day."""
        deliveries = [sorted(good[day])]
        deliver(day, draft)
        deliveries.append(sorted(good[day]))
        with ThreadPoolExecutor(1) as pool:
            loading = pool.submit(load)
            while not loading.done():
                assert [row for row in inbox.rows() if row[1] // 100 == day] in deliveries
            loading.result()

    def load():
        nonlocal run_s
        for _ in range(random.randrange(3)):
            env = os.environ | inbox.env
            with subprocess.Popen(
                command, env=env, stdout=subprocess.DEVNULL, stderr=subprocess.STDOUT
            ) as process:
                time.sleep(random.uniform(0, run_s))
                process.kill()
        started = time.monotonic()
        output = inbox.load(*flags, status=1 if bad else 0)
        run_s = (run_s + time.monotonic() - started) / 2
        assert set(re.findall(r'rejected ".*/(.*?)"', output)) == bad

    for day in range(1, 31):
        if random.random() < 0.3:  # the partner's first attempt is broken, or fails the check
            inbox.put(f"day{day}.csv", csv((1, 1), (2, random.choice(faults))))
            bad.add(f"day{day}.csv")
            load()
            bad.remove(f"day{day}.csv")
        deliver(day, 0)
        if random.random() < 0.3:
            inbox.put(f"day{day} (1).csv", csv(*good[day]))
        if day % 12 == 0:  # nobody ever corrects this one
            inbox.put(f"day{day}_notes.csv", "remark\nnothing to report\n")
            bad.add(f"day{day}_notes.csv")
        load()
        if random.random() < 0.4 or day == 30:
            correct(day if model == UNIQUE else random.randint(1, day), 1 + day)
    rows = [row for day in sorted(good) for row in good[day]]
    expected = sorted(dict(rows).items() if model == UNIQUE else rows)
    assert inbox.rows() == expected
    table = export.wait()
    assert sorted(map(ast.literal_eval, table.read(table.version)[1])) == expected
    timeline = c.status(f"/api/d/{inbox.name}/_timeline?action=revert&limit=1000")
    reverts = {instant["version"] for instant in timeline["instants"] if "version" in instant}
    listed = c.status(f"/api/d/{inbox.name}/_files?limit=1000")["files"]
    assert {version + 1 for version in reverts} <= {file["version"] for file in listed}
    assert reverts and reverts.isdisjoint(table.snapshots)


@pytest.mark.parquet
@pytest.mark.parametrize("kind", ["csv", "gz", "parquet"])
def test_many_small_files(c, kind):
    def put(number, value):
        text = csv((0, value), (number, value))
        columns = {"id": [0, number], "v": [value, value]}
        forms = {
            "csv": text.rstrip(),
            "gz": gzip.compress(text.encode()),
            "parquet": parquet(columns),
        }
        return inbox.put(f"d{number}.{kind}", forms[kind])

    inbox = Inbox(c, UNIQUE)
    paths = [put(i, i) for i in range(1, 41)]
    put(20, 2**40)
    output = inbox.run("load", *paths, "-q", status=1)
    assert f"d20.{kind}" in output and f"d1.{kind}" not in output and inbox.files() == []
    put(20, 20)
    assert "Loaded 80 rows" in inbox.run("load", *paths)
    assert inbox.rows() == [(0, 40), *((i, i) for i in range(1, 41))]
    put(41, 41)
    assert "1 loaded, 40 known" in inbox.load() and inbox.rows()[0] == (0, 41)


@pytest.mark.parquet
def test_folder_of_parquet_files_among_others(c):
    inbox = Inbox(c)
    for i in range(50):  # after the first ten, more copies than are converted ahead
        key = 9 if 9 < i < 30 else i
        inbox.put(f"d{i}.parquet", parquet({"id": [key], "v": [key]}))
    inbox.put("d31.parquet", b"PAR1 and no more")
    inbox.put("d35_more.csv", csv((31, 31)))
    assert "30 loaded, 20 known, 0 waiting, 1 rejected: d31.parquet" in inbox.load(status=1)
    assert inbox.rows() == [(i, i) for i in (*range(10), *range(30, 50))]


@pytest.mark.parquet
def test_small_parquet_file_of_a_folder_may_have_many_rows(c):
    inbox = Inbox(c)
    inbox.put("a.parquet", parquet({"id": [1] * 300_000, "v": [1] * 300_000}))
    assert "Loaded 300000 rows" in inbox.load()


@pytest.mark.long
def test_more_files_than_a_transaction_has_loads(c):
    inbox = Inbox(c, UNIQUE)
    paths = [inbox.put(f"d{i}.csv", csv((i, i))) for i in range(1100)]
    assert "need 1100 loads" in inbox.run("load", *paths, "-q", "--lenient", status=1)
    assert "Loaded 1100 rows" in inbox.run("load", *paths, "-q")
    assert "0 loaded, 1100 known" in inbox.load()


def test_file_without_checks_is_one_request_until_another_load_interferes(c):
    inbox = Inbox(c)
    paths = [inbox.put(f"d{i}.csv", csv((i, i))) for i in range(3)]
    with proxy_of(inbox) as proxy:
        inbox.load()
        assert sum(request.startswith(b"PUT") for request in proxy.requests) == 3
        inbox.put("d3.csv", csv((3, 3)))
        inbox.put("d4.csv", csv((4, 4)))
        copy = paths[0].parent.with_name(f"copy_{inbox.name}.csv")
        copy.write_text(csv((4, 4)))

        def interfere(answer):
            tide.run("tidegate", "load", "--url", c.address(), f"d.{inbox.name}", copy)
            return answer

        proxy.edit_response(b"label: d3_csv", interfere)
        assert "1 loaded, 4 known" in inbox.load()
    assert inbox.rows() == [(i, i) for i in range(5)]


def deliver_days(inbox, count):
    """Each file has a key of its own, and replaces key 0."""
    return [inbox.put(f"d{i}.csv", csv((0, i), (i, i))).name for i in range(1, count + 1)]


def assert_has_days(inbox, days):
    assert inbox.files() == [(f"d{i}.csv", "loaded") for i in days]
    assert inbox.rows() == [(0, days[-1]), *((i, i) for i in days)]


@pytest.mark.parametrize("properties", ["", "PROPERTIES ('concurrency' = 'occ')"])
def test_file_that_is_rejected_among_others_in_flight_stops_none(c, properties):
    inbox = Inbox(c, f"{UNIQUE} {properties}")
    deliver_days(inbox, 60)
    inbox.put("d30.csv", csv((0, 30), (30, "x")))
    with proxy_of(inbox) as proxy:
        output = inbox.load(status=1)
    assert "59 loaded, 0 known, 0 waiting, 1 rejected: d30.csv" in output
    days = [i for i in range(1, 61) if i != 30]
    assert re.findall(r'Loaded 2 rows of "d(\d+)', output) == [*map(str, days)]
    assert output.count("could not load") == 1
    assert_has_days(inbox, days)
    if not properties:  # it was in flight behind the rejected file
        assert sum(b"label: d31_csv" in request for request in proxy.requests) == 2


@pytest.mark.parametrize("are_named", [False, True])
def test_files_need_no_lookup_of_their_labels_after_an_insert(c, are_named):
    inbox = Inbox(c, UNIQUE)
    c.sql(f"INSERT INTO d.{inbox.name} VALUES (0, 0)")
    paths = [inbox.path / name for name in deliver_days(inbox, 20)]
    with proxy_of(inbox) as proxy:
        inbox.run("load", *(paths if are_named else [inbox.path]))
    assert sum(b"get_load_state" in request for request in proxy.requests) <= 2
    assert_has_days(inbox, range(1, 21))


def test_known_and_copied_files_among_others_in_flight(c):
    inbox = Inbox(c)
    names = [inbox.put(f"d{i}.csv", csv((i, i))).name for i in range(0, 40, 2)]
    inbox.load()
    for i in range(1, 40, 2):
        inbox.put(f"d{i}.csv", csv((i, "x" if i == 15 else i)))
    inbox.put("d31_again.csv", csv((31, 31)))
    assert f"19 loaded, {len(names) + 1} known, 0 waiting, 1 rejected" in inbox.load(status=1)
    assert inbox.rows() == [(i, i) for i in range(40) if i != 15]


def test_lost_response_among_files_in_flight_ends_the_run(c):
    inbox = Inbox(c, UNIQUE)
    deliver_days(inbox, 80)
    with proxy_of(inbox) as proxy:
        proxy.lose_response(b"label: d20_csv")
        assert 'd20.csv": the outcome is unknown' in inbox.load(status=1)
        inbox.load()
    assert_has_days(inbox, range(1, 81))


def test_kill_with_files_in_flight_leaves_the_first_ones_and_no_open_transaction(c):
    inbox = Inbox(c, UNIQUE)
    deliver_days(inbox, 150)
    command = os.path.join(tide.BIN, "tidegate"), "load", f"d.{inbox.name}", inbox.path
    with proxy_of(inbox) as proxy, proxy.hold(b'"d40_csv') as wait_held:
        env = os.environ | inbox.env
        with subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL) as process:
            wait_held()
            tide.wait_until("a later file has committed", lambda: len(inbox.files()) > 40)
            process.kill()
    inbox.env["TIDEGATE_URL"] = c.address()

    def open_transactions():
        rows = c.sql("SHOW TRANSACTION FROM d WHERE label LIKE 'd%_csv-%'")["data"]
        return [row for row in rows if "PREPARE" in row or "PRECOMMITTED" in row]

    tide.wait_until("the loads have ended", lambda: not open_transactions())
    known = len(inbox.files())
    assert_has_days(inbox, range(1, known + 1))
    assert f"{150 - known} loaded, {known} known" in inbox.load()
    assert_has_days(inbox, range(1, 151))


@pytest.mark.long
def test_fewer_files_are_in_flight_only_while_many_are_rejected(c):
    inbox = Inbox(c, UNIQUE)
    deliver_days(inbox, 145)
    for i in *range(5, 41, 5), 140:
        inbox.put(f"d{i}.csv", csv((0, i), (i, "x")))
    with proxy_of(inbox) as proxy:
        assert "136 loaded, 0 known, 0 waiting, 9 rejected" in inbox.load(status=1)
    sent = {i: sum(b"label: d%d_csv" % i in r for r in proxy.requests) for i in (36, 41, 141)}
    assert sent[36] == sent[41] == 1 and sent[141] > 1


@pytest.mark.long
@pytest.mark.parametrize("is_finished", [True, False])
def test_file_waits_for_a_stalled_one_before_it_and_holds_up_no_other_load(c, is_finished):
    model, inbox = Inbox(c, UNIQUE), Inbox(c, UNIQUE)
    deliver_days(model, 3)
    with proxy_of(model) as proxy:
        model.load()

    def headers_of(day):
        request = next(r for r in proxy.requests if b"label: d%d_csv" % day in r)
        headers = dict(re.findall(r"^(files|if_files): ([^\r]+)", request.decode(), re.M))
        return headers | {"if_files": headers["if_files"].rpartition(":")[0]}  # for any table

    c.load_ok(inbox.name, "0\t1\n1\t1\n", headers_of(1))
    with ThreadPoolExecutor(1) as pool:
        with c.open_load(inbox.name, headers_of(2) | {"label": inbox.name}) as finish:
            c.wait_load_state(inbox.name, "PREPARE")
            third = pool.submit(c.load, inbox.name, "0\t3\n3\t3\n", headers_of(3))
            c.load_ok(inbox.name, "1\t1\n")
            time.sleep(1)  # the leader refuses a held report after 0.5 s, and it is repeated
            assert not third.done()
            if is_finished:
                finish(b"0\t2\n2\t2\n")
        assert third.result()["Status"] == ("Success" if is_finished else "Fail")
    assert_has_days(inbox, [1, 2, 3] if is_finished else [1])


def test_table_that_is_replaced_meanwhile_gets_the_folder_from_its_start(c):
    inbox = Inbox(c, UNIQUE)
    deliver_days(inbox, 60)
    c.sql(f"CREATE TABLE d.new_{inbox.name} (id INT, v INT) {UNIQUE}")
    with proxy_of(inbox) as proxy, ThreadPoolExecutor(1) as pool:
        with proxy.hold(b'"d10_csv') as wait_held:
            output = pool.submit(inbox.load, status=1)
            wait_held()
            c.sql(f"ALTER TABLE d.{inbox.name} REPLACE WITH TABLE new_{inbox.name}")
        assert "was replaced or dropped while the folder was loaded" in output.result()
        assert "60 loaded" in inbox.load()
    assert_has_days(inbox, range(1, 61))


@pytest.mark.parametrize("is_folder", [True, False])
def test_table_that_is_swapped_in_with_an_equally_long_list_gets_no_file_twice(c, is_folder):
    inbox, other = Inbox(c), Inbox(c)
    inbox.put("d1.csv", csv((1, 1)))
    inbox.load()
    file = inbox.put("d2.csv", csv((2, 2)))
    other.run("load", file)
    swap = f"ALTER TABLE d.{inbox.name} REPLACE WITH TABLE {other.name}"
    with proxy_of(inbox) as proxy:
        proxy.run_before(b"/_stream_load ", lambda: c.sql(swap))
        assert "was replaced" in inbox.run("load", inbox.path if is_folder else file, status=1)
    assert inbox.rows() == [(2, 2)]


def test_one_file_with_a_mark_does_not_make_the_encoding_needless(c):
    inbox = Inbox(c)
    inbox.put("a.csv", csv((1, 1)).encode("utf-8-sig"))
    inbox.put("b.csv", csv((2, 2)))
    assert "no effect" not in inbox.load("--encoding", "windows-1252")
    assert inbox.rows() == [(1, 1), (2, 2)]


def test_files_in_flight_are_read_in_the_encoding_of_the_table(c):
    inbox = Inbox(c, None)
    c.sql(f"CREATE TABLE d.{inbox.name} (id INT, v STRING) PROPERTIES ('encoding' = 'ISO-8859-15')")
    for i in range(40):
        inbox.put(f"d{i}.csv", csv((i, "5 €")).encode("iso-8859-15"))
    with proxy_of(inbox) as proxy:
        assert "40 loaded" in inbox.load()
    assert [v for _, v in c.scan(inbox.name)] == ["5 €"] * 40
    assert sum(b"/_describe" in request for request in proxy.requests) < 20  # none fell back


@pytest.mark.long
@pytest.mark.parametrize("victim", ["is asked", "is not asked"])
def test_files_in_flight_keep_their_order_when_the_leader_is_killed(tmp_path, victim):
    with tide.Cluster(3, 3, coordinator=tide.WAIT_VISIBLE, tls=True) as c:
        c.lake = tmp_path
        c.sql("CREATE DATABASE d")
        inbox = Inbox(c, UNIQUE)
        deliver_days(inbox, 300)
        leader = c.leader()
        inbox.env["TIDEGATE_URL"] = (leader if victim == "is asked" else c.follower()).http
        command = os.path.join(tide.BIN, "tidegate"), "load", f"d.{inbox.name}", inbox.path
        env = os.environ | inbox.env
        with subprocess.Popen(command, env=env, stdout=subprocess.PIPE, text=True) as process:
            assert any('"d60.csv"' in line for line in process.stdout)
            leader.kill()
            summary = process.stdout.readlines()[-1]
        assert " 0 rejected" in summary
        assert process.returncode == (0 if ": 300 loaded" in summary else 1)
        c.leader(other_than=leader)
        inbox.env["TIDEGATE_URL"] = c.address()
        assert " 0 waiting, 0 rejected" in inbox.load()
        assert_has_days(inbox, range(1, 301))


def test_truncated_frames_are_refused(c):
    inbox = Inbox(c)
    body = struct.pack("<IQ", 1, 4) + b"a1\t1\n"
    for size in 5, 12, 15:
        response = c.load(inbox.name, body + body[:size], {"file_frames": "true"})
        tide.assert_load_failed(response, "not a sequence of whole files")
    c.load_ok(inbox.name, body + body, {"file_frames": "true"})
    assert inbox.rows() == [(1, 1), (1, 1)]


def test_below_level_6_only_labels_know_a_file(cluster, tmp_path):
    c = cluster(1, 1, [*tide.WAIT_VISIBLE, "hold_feature_level=true"])
    c.lake = tmp_path
    inbox = Inbox(c, None)
    path = inbox.put("a.csv", csv((1, 1)))
    for expected in "Loaded 1 row", "Already loaded":
        assert expected in inbox.run("load", path, "--create")
    assert "finish the upgrade" in inbox.load(status=1)
    saved = tide.run("tidegate", "backup", "create", tmp_path / "saved", "-D", "d", env=inbox.env)
    assert "list of files" not in saved
