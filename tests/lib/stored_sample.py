# SPDX-License-Identifier: Apache-2.0
"""Samples of what a release has stored, with what that release read from them.

tests/upgrade/make_sample.py makes one archive for each release:

    sample.json                 "before": an observation of the database d; see observe()
                                "more": further loads, as [table, body, headers]
                                "after": the rows of each version once the release had run those
                                "precommit": the transaction that waits in the table WAITING
                                "files": from 0.6.0 on, "known" ones of the table DELIVERED and a "new" one, as
                                [name, text, flags], and the "new_row" that its declarations make of that
                                "stopped_s": the time at which the nodes were stopped
    backup/                     of the same moment as "before"
    coordinator/, participant/  the data directories; from 0.4.0 on
    lake/                       the bucket of the paused exports; from 0.4.0 on

A sample names its own tables, reads and loads, so the script can change without outdating it."""

import contextlib
import json
import tarfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import tide

FOLDER = tide.SOURCE / "tests/golden/releases"
LATEST = "_scan"
WAITING = "waiting"
DELIVERED = "delivered"
INSTANT_FIELDS = "version", "action", "label", "txn", "completed_us"


def path_of(release):
    return FOLDER / f"{release}.tar.xz"


def unpack(release, folder):
    """Returns the contents of sample.json."""
    with tarfile.open(path_of(release)) as archive:
        for member in archive:
            path = Path(folder, member.name)
            if member.isdir():
                path.mkdir(parents=True)
            else:
                path.write_bytes(archive.extractfile(member).read())
    return json.loads(Path(folder, "sample.json").read_bytes())


def read(c, table, route):
    response = tide.request(c.participants[0].http, "GET", f"/api/d/{table}/{route}")
    assert response.status == 200, f"{table}/{route}: {response.text()}"
    return sorted(response.body.decode().split("\n")[:-1])


def versions(c, table):
    """The instants that made the table's versions, oldest first."""
    instants = c.status(f"/api/d/{table}/_timeline?limit=1000")["instants"]
    found = [
        [i.get(name) for name in INSTANT_FIELDS] for i in instants if i["txn"] and i.get("version")
    ]
    return sorted(found, key=lambda instant: instant[0])


def read_versions(c, tables):
    """Returns {table: {route: rows}} for the latest version and for each by its number."""
    return {
        table: {
            route: read(c, table, route)
            for route in (LATEST, *(f"_scan?version={v}" for v, *_ in versions(c, table)))
        }
        for table in tables
    }


def observe(c, tables, other_reads):
    """`other_reads` lists pairs of a table and a route."""
    seen = {"rows": read_versions(c, tables), "versions": {t: versions(c, t) for t in tables}}
    for table, route in other_reads:
        seen["rows"][table][route] = read(c, table, route)
        assert seen["rows"][table][route], route
    return seen


def check_rows(c, rows):
    for table, routes in rows.items():
        for route, expected in routes.items():
            assert read(c, table, route) == expected, f"{table}/{route}"


def check_latest_rows(c, rows):
    check_rows(c, {table: {LATEST: routes[LATEST]} for table, routes in rows.items()})


def check_observation(c, seen):
    check_rows(c, seen["rows"])
    assert {table: versions(c, table) for table in seen["versions"]} == seen["versions"]


def check_labels(c, seen):
    """Repeats each load that sample_data.py has labelled. None may be stored again."""
    loads = [
        (table, label)
        for table, instants in seen["versions"].items()
        for _, _, label, *_ in instants
        if label and label.startswith("sample_")
    ]
    assert len(loads) > 20
    for table, label in loads:
        assert c.load_state(label) == "VISIBLE", label
        assert c.load(table, b"", {"label": label})["Status"] != "Success", label


def commit_waiting(c, precommit):
    assert c.load_state("waiting") == "PRECOMMITTED"
    c.commit(precommit)
    assert read(c, WAITING, LATEST) == ['{"k":1,"l":["replaced"]}', '{"k":2,"l":["added",null]}']


def load_more(c, loads):
    for table, body, headers in loads:
        c.load_ok(table, body.encode(), headers)


def load_file(c, folder, name, text, flags):
    """The path is relative, so that a sample has none of the machine's."""
    Path(folder, name).write_text(text)
    with contextlib.chdir(folder):
        return tide.run("tidegate", "load", "--url", c.address(), f"d.{DELIVERED}", name, *flags)


def check_files(c, folder, files):
    """The list must know its files with their flags, and the table its notation."""
    before = read(c, DELIVERED, LATEST)
    for file in files["known"]:
        assert "Already loaded" in load_file(c, folder, *file)
    load_file(c, folder, *files["new"])
    assert read(c, DELIVERED, LATEST) == [*before, files["new_row"]]


def compact(c, tables):
    def completed(table):
        response = tide.request(c.address(), "POST", f"/api/d/{table}/_compact", b"").json()
        assert response["code"] == 0, response
        return response["data"]["state"] == "COMPLETED"

    with ThreadPoolExecutor(len(tables)) as pool:  # each request waits for heartbeats
        tide.wait_until("the tables are compacted", lambda: all(pool.map(completed, tables)))
