# SPDX-License-Identifier: Apache-2.0
"""Thirty days of one feed, loaded by the same call each day. The feed's columns appear, begin empty
and widen. Some deliveries are bad or corrected, and the job is killed and repeated."""

import csv
import datetime
import os
import subprocess
import sys
from decimal import Decimal

import duckdb
import pytest

import tide
import tidegate
from export_history import Export

DAYS = 30
CHECK = "SELECT * FROM feed WHERE price < 0 OR city IS NULL"
PYTHON_JOB = f"""
import sys, pyarrow.csv, tidegate

address, path, label = sys.argv[1:]
options = pyarrow.csv.ConvertOptions(strings_can_be_null=True)
frame = pyarrow.csv.read_csv(path, convert_options=options)
tide = tidegate.connect(address)
tide.sql("CREATE DATABASE IF NOT EXISTS d")
try:
    with tide.transaction("d", label=label) as txn:
        txn.load("feed", frame, create=True, evolve=True, key="day,id", partition_by="day",
                 overwrite=True, partitions="*", shared_keys="refuse")
        txn.precommit()
        assert txn.sql("{CHECK}").num_rows == 0, "check failed"
except tidegate.AlreadyCommittedError:
    pass
"""


def command_job(c, path):
    flags = "--create --evolve --key day,id --partition-by day --overwrite --partitions * --shared-keys refuse"
    command = [os.path.join(tide.BIN, "tidegate"), "load", "--url", c.address(), "d.feed", path]
    return [*command, *flags.split(), "--label", path.stem, "--check", CHECK]


def python_job(c, path):
    return [sys.executable, "-c", PYTHON_JOB, c.address(), path, path.stem]


def rows_of(day, random):
    rows = []
    for key in random.sample(range(1000), random.randint(20, 40)):
        row = {
            "id": key,
            "day": datetime.date(2026, 1, 1) + datetime.timedelta(day),
            "city": random.choice(["Oslo", "São Paulo", "Lima, Peru"]) * (1 if day < 20 else 40),
            "price": f"{random.uniform(1, 90 if day < 9 else 90_000):.{2 if day < 12 else 4}f}",
            "units": random.randrange(9 if day < 17 else 2**40),
            "weight": random.randrange(9) + (0 if day < 6 else 0.25),
            "discount": None if day < 8 else random.choice([None, 9, 43, 100]),
        }
        if day >= 15:
            row["coupon"] = None if day < 22 else random.choice([None, "A", "B7"])
        rows.append(row)
    return rows


def spoil(rows, day):
    """Returns the rows with one fault, and a part of its error."""
    fault, error = [
        ({"price": "-7.00"}, "check failed"),
        ({"price": "minus 7"}, "minus 7"),
        ({"city": None}, "check failed"),
        ({"id": rows[0]["id"]}, "rows share a key"),
    ][day // 3 % 4]
    return [*rows[:-1], rows[-1] | fault], error


def comparable(names, rows):
    """Returns the rows without regard to their order, that of the columns, or the types of numbers."""

    def plain(value):
        return (
            Decimal(str(value)).normalize() if isinstance(value, int | float | Decimal) else value
        )

    return sorted(repr(sorted(zip(names, map(plain, row)))) for row in rows)


@pytest.mark.parametrize("job", [command_job, python_job])
def test_a_month(cluster, tmp_path, job):
    c = cluster(1, 1, participant=[f"export_folders={tmp_path}"], failpoints=True)
    c.lake = tmp_path
    export = Export(c, "feed", None, file_rows=1000)
    env = os.environ | {"PYTHONPATH": str(tide.SOURCE / "client/python/src")}
    random, good = tide.seeded_random(), {}

    def write(name, rows):
        with open(path := tmp_path / f"{name}.csv", "w", newline="") as file:
            writer = csv.DictWriter(file, rows[0])
            writer.writeheader()
            writer.writerows(rows)
        return path

    def run(path, error=None):
        result = subprocess.run(job(c, path), env=env, capture_output=True, text=True)
        assert result.returncode == (error is not None), (path, result.stdout, result.stderr)
        assert error is None or error in result.stderr.splitlines()[-1]

    def kill_during_the_checks(path):
        export.wait()  # its reads would reach the failpoint too
        export.sql("PAUSE EXPORT @")
        with (
            c.participants[0].hold("read.state_taken"),
            subprocess.Popen(job(c, path), env=env) as process,
        ):
            try:
                c.wait_load_state(path.stem, "PRECOMMITTED")
            finally:
                process.kill()
        export.sql("RESUME EXPORT @")

    for day in range(DAYS):
        rows, name = rows_of(day, random), f"day-{day}"
        if day % 3 == 0:
            spoiled, error = spoil(rows, day)
            run(write(name, spoiled), error)
        good[day] = write(name, rows)
        if day % 4 == 2:
            kill_during_the_checks(good[day])
        run(good[day])
        if day == 0:
            export.start()
        # A correction of an earlier day is followed by a late repetition of that day's first run.
        if day % 5 == 4:
            earlier = random.choice([d for d in good if good[d].stem == f"day-{d}"])
            first, corrected = good[earlier], rows_of(earlier, random)
            good[earlier] = write(f"day-{earlier}-corrected", corrected)
            run(good[earlier])
            run(first)
            run(write(first.stem, corrected), "has stored")

    expected = duckdb.read_csv([str(path) for path in good.values()], union_by_name=True)
    expected = comparable(expected.columns, expected.fetchall())
    c.wait_published()
    table = tidegate.connect(c.address()).read("d.feed")
    assert comparable(table.column_names, zip(*table.to_pydict().values())) == expected
    lake = export.wait()
    assert comparable(*lake.rows(lake.version)) == expected
    assert export.sql("SHOW TRANSACTION WHERE status = 'PRECOMMITTED'")["data"] == []
