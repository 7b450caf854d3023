# SPDX-License-Identifier: Apache-2.0
"""The subject `breadth` of peers.py: runs breadth_tasks.py, and lists the worst rows first."""

import argparse
import fnmatch
import os
import resource
import shutil
import sys
import time
import traceback
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from statistics import geometric_mean, median
from typing import Any

import duckdb
import pyarrow as pa

import breadth_starts
import document
import tidegate
from breadth_data import Batch, Data, Generate, embeddings, visits
from breadth_systems import Given, Node, System, package_of
from breadth_tasks import TASKS, Action, Task
from document import number
from harness import BIN, Run, cpu_seconds, expect
from shapes import RELEASE, release_programs, single_node

Row = dict[str, Any]  # name, peer, target; ours and theirs: {"wall" or "cpu": samples}
Samples = dict[str, list[float]]
SMALL_ROWS = 1000
SETTLE_S = 0.04  # the samples are many and short
START_TARGET, SPACE_TARGET, TYPES_MEAN_TARGET, TYPES_WORST_TARGET = 0.3, 1.1, 0.7, 1.0
WORST_DOCUMENTED = 10


# ---- comparing results ----


def as_table(result: Any, session: Any, scratch: Path) -> Any:
    """Takes an Arrow table, a file, JSON lines, or names and rows. Returns a relation of DuckDB."""
    if isinstance(result, tuple):
        names, rows = result
        result = pa.table({name: [row[i] for row in rows] for i, name in enumerate(names)})
    if isinstance(result, Path) and result.suffix == ".diff":
        lines = result.read_bytes().splitlines(keepends=True)
        result = b"".join(line[1:] for line in lines if not line.startswith((b"---", b"+++")))
    if isinstance(result, bytes):
        scratch.write_bytes(result)
        result = scratch
    if not isinstance(result, Path):
        return session.from_arrow(result)
    if result.suffix == ".csv":
        return session.read_csv(
            str(result),
            header=True,
            all_varchar=True,
            na_values="\\N",
            quotechar='"',
            escapechar='"',
        )
    return session.sql(f"FROM '{result}'")


def fingerprint(result: Any, data: Data) -> Any:
    """Returns the number of rows, and each column's sum of hashes, which include the row's id.

    The values get the types of the source. Columns that describe a change are left out.
    """
    if isinstance(result, pa.Table) and pa.binary() in data.rows.schema.types:
        result = result.cast(data.rows.schema)  # ClickHouse returns bytes as text
    with duckdb.connect() as session:
        source, rows = (
            session.from_arrow(data.rows),
            as_table(result, session, data.folder / "result.json"),
        )
        types = dict(zip(source.columns, source.types, strict=True))
        key = "id::BIGINT" if "id" in rows.columns else "0"
        sums = {}
        for name, actual in zip(rows.columns, rows.types, strict=True):
            # The direct cast of a decimal does not always give the nearest float.
            value = f'"{name}"' + "::VARCHAR" * (actual.id == "decimal")
            if not name.startswith("_"):
                sums[name] = f"sum(hash({key}, {value}::{types.get(name, 'VARCHAR')}))"
        values = rows.aggregate(", ".join(["count(*)", *sums.values()])).fetchall()[0]
        return dict(zip(["rows", *sums], values, strict=True))


# ---- measuring ----


def tree_cpu_seconds(pid: int) -> float:
    """Of a server and of its children, running or ended, such as the Parquet converter."""
    seconds: float = cpu_seconds(pid)
    with suppress(OSError):  # a process or a thread has just ended
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        seconds += (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")
        for path in Path(f"/proc/{pid}/task").glob("*/children"):
            seconds += sum(tree_cpu_seconds(int(child)) for child in path.read_text().split())
    return seconds


def client_cpu_seconds() -> float:
    commands = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + commands.ru_utime + commands.ru_stime


def measure(system: System, action: Action, data: Data) -> tuple[Any, dict[str, float]]:
    servers = sum(map(tree_cpu_seconds, system.pids))
    client, began = client_cpu_seconds(), time.perf_counter()
    result = action(system, data)
    wall, client = time.perf_counter() - began, client_cpu_seconds() - client
    return result, {"wall": wall, "cpu": client + sum(map(tree_cpu_seconds, system.pids)) - servers}


class Bench:
    """Opens the systems that the selected tasks need, and holds the data of the current task."""

    def __init__(self, run: Run) -> None:
        self.run = run
        self.systems: dict[object, System] = {}
        self.data: dict[int, Data] = {}  # by its number of rows, all from one generator
        self.generate: Generate | None = None
        self.shared: dict[tuple[System, Given, int], str] = {}  # the places of reading tasks

    def system(self, kind: type[System] | str) -> System:
        if kind in self.systems:
            return self.systems[kind]
        if not isinstance(kind, str):
            system = kind(self.run)
        elif kind == RELEASE:
            programs = release_programs()
            system = Node(
                self.run, kind, programs, package_of(programs), slot=2
            )  # 1 has PostgreSQL's ports
        else:
            system = Node(self.run, kind, BIN, tidegate, slot=0)
        return self.systems.setdefault(kind, system)

    def data_of(self, generate: Generate, rows: int) -> Data:
        if generate is not self.generate:
            for (system, _, _), place in self.shared.items():
                system.enter(place)
                system.clear()
            for data in self.data.values():
                shutil.rmtree(data.folder)
            self.generate, self.data, self.shared = generate, {}, {}
        if rows not in self.data:
            self.data[rows] = Data(generate, rows, self.run.directory / f"data-{rows}")
        return self.data[rows]

    def sample(
        self, task: Task, system: System, action: Action, data: Data, checks: bool
    ) -> tuple[Any, dict[str, float]]:
        """Returns the fingerprint of the result if `checks`, and the times."""
        key = system, task.given, len(data.rows)
        if task.writes or key not in self.shared:
            system.prepare(task.given, data)
        if not task.writes:
            system.enter(self.shared.setdefault(key, system.place))
        try:
            self.run.settle(SETTLE_S)
            conversions = Batch.conversions
            result, times = measure(system, action, data)
            if Batch.conversions == conversions:
                return checks and fingerprint(
                    system.read() if result is None else result, data
                ), times
        finally:
            if task.writes:
                system.clear()
        return self.sample(task, system, action, data, checks)

    def compare(self, task: Task, size: str, interfaces: list[str]) -> Iterator[Row]:
        data = self.data_of(
            task.generate, SMALL_ROWS if size == "small" else self.run.scaled(task.rows)
        )
        ours, peer = self.system("Tidegate"), self.system(task.peer[0] if task.peer else RELEASE)
        pairs = {
            name: ((ours, task.ours[name]), (peer, task.peer[1] if task.peer else task.ours[name]))
            for name in interfaces
        }
        samples: dict[tuple[System, Action], Samples] = {
            side: {"wall": [], "cpu": []} for pair in pairs.values() for side in pair
        }
        results: dict[tuple[System, Action], Any] = {}
        for _ in range(self.run.rounds):
            for side, kinds in samples.items():
                result, times = self.sample(task, *side, data, side not in results)
                results.setdefault(side, result)
                for kind, seconds in times.items():
                    kinds[kind].append(document.rounded(seconds))
        for system in ours, peer:
            if isinstance(system, Node) and task.writes and size == "large":
                system.purge()
        for name, (our_side, their_side) in pairs.items():
            expect(f"result through {name}", results[our_side], results[their_side])
            target = task.target if size == "large" else None
            yield row(
                f"{task.name}/{name}/{size}",
                samples[our_side],
                peer.name,
                samples[their_side],
                target,
            )


def row(name: str, ours: Samples, peer: str, theirs: Samples, target: float | None) -> Row:
    return {"name": name, "ours": ours, "peer": peer, "theirs": theirs, "target": target}


def is_selected(run: Run, name: str, has_target: bool) -> bool:
    return any(
        has_target if pattern == "targets" else fnmatch.fnmatch(f"{name}/", f"{pattern}/*")
        for pattern in run.options.tasks
    )


def starts(run: Run) -> Iterator[Row]:
    for interface, way in breadth_starts.WAYS.items():
        names = [f"{step}/{interface}" for step in breadth_starts.STEPS]
        if not any(is_selected(run, name, True) for name in names):
            continue
        programs, folder = release_programs(), run.directory / "started"
        ours, theirs = run.alternate(
            {
                "ours": partial(breadth_starts.seconds, way, BIN, tidegate, folder),
                "theirs": partial(
                    breadth_starts.seconds, way, programs, package_of(programs), folder
                ),
            }
        ).values()
        for step, name in enumerate(names):
            our_s, their_s = ([document.rounded(s[step]) for s in side] for side in (ours, theirs))
            # The release's package does not drain either, so it has no wait to lose.
            target = None if name == "stop/python" else START_TARGET
            yield row(name, {"wall": our_s}, RELEASE, {"wall": their_s}, target)


def spaces(bench: Bench) -> Iterator[Row]:
    """Compares the pages in use after one load, as the subject `shapes` does."""
    run = bench.run
    for task in TASKS:
        name = task.name.replace("load", "space")
        is_nested_load = task.generate in (embeddings, visits) and task.writes
        if not is_nested_load or not is_selected(run, name, True):
            continue
        data = bench.data_of(task.generate, run.scaled(task.rows))
        path = data.folder / "zstd.parquet"
        duckdb.from_arrow(data.rows).to_parquet(str(path), compression="zstd")
        flags = "--participant-option", "compaction_flush_rowsets=0"
        with single_node(run, slot=3, flags=flags) as node:
            empty = node.stored_bytes()
            with tidegate.connect(node.coordinators[0]["http"]) as client:
                client.load("bench.t", data.rows, create=True)
            ours, theirs = node.stored_bytes() - empty, path.stat().st_size
        yield row(
            f"{name}, MB",
            {"wall": [ours / 1e6]},
            "Parquet, zstd",
            {"wall": [theirs / 1e6]},
            SPACE_TARGET,
        )


def summaries(rows: list[Row]) -> Iterator[Row]:
    types = [r for r in rows if r["name"].startswith("type-")]
    if not types:
        return
    ours, theirs = (
        {kind: [geometric_mean(median(r[side][kind]) for r in types)] for kind in ("wall", "cpu")}
        for side in ("ours", "theirs")
    )
    yield row("type-*, geometric mean", ours, types[0]["peer"], theirs, TYPES_MEAN_TARGET)
    worst = max(types, key=lambda r: ratio(r, "wall"))
    yield worst | {"name": f"type-*, the worst: {worst['name']}", "target": TYPES_WORST_TARGET}


def breadth(run: Run) -> dict[str, Any]:
    """each feature through each interface (the peers above, DuckDB, the last release)"""
    rows, failed, bench = list(starts(run)), [], Bench(run)
    for task in TASKS:
        for size in ("small", "large")[not task.has_small :]:
            has_target = size == "large" and (
                task.target is not None or task.name.startswith("type-")
            )
            interfaces = [
                i for i in task.ours if is_selected(run, f"{task.name}/{i}/{size}", has_target)
            ]
            try:
                rows += bench.compare(task, size, interfaces) if interfaces else ()
            except Exception:  # the other tasks are still worth their time
                print(f"{task.name}/{size}: {traceback.format_exc(-1)}", file=sys.stderr)
                failed.append(f"{task.name}/{size}")
    rows += [*spaces(bench), *summaries(rows)]
    data = {"tasks": sorted(rows, key=lambda r: -ratio(r, run.options.worst_by))}
    if failed:
        print(show(data))
        raise RuntimeError(f"tasks failed: {', '.join(failed)}")
    if not rows:
        raise RuntimeError(f"no task matches {','.join(run.options.tasks)}; see breadth_tasks.py")
    return data


# ---- reporting ----


def ratio(r: Row, kind: str) -> float:
    """Ours over theirs. A row without CPU times has only that of its wall times."""
    kind = kind if kind in r["ours"] else "wall"
    return float(median(r["ours"][kind]) / median(r["theirs"][kind]))


def table(rows: list[Row]) -> str:
    def cells(r: Row, kind: str) -> list[str]:
        if kind not in r["ours"]:
            return ["", "", ""]
        return [
            *(number(median(r[side][kind])) for side in ("ours", "theirs")),
            number(ratio(r, kind)),
        ]

    def line(r: Row) -> list[str]:
        target = f"{r['target']:g}" if r["target"] else ""
        is_missed = r["target"] and ratio(r, "wall") > r["target"]
        return [
            f"`{r['name']}`",
            r["peer"],
            *cells(r, "wall"),
            *cells(r, "cpu"),
            f"**{target}**" if is_missed else target,
        ]

    header = [
        "Task",
        "Peer",
        "Ours, s",
        "Theirs",
        "Ratio",
        "Ours, CPU s",
        "Theirs",
        "Ratio",
        "Target",
    ]
    return str(document.table(header, map(line, rows), text_columns=2))


def show(data: dict[str, Any]) -> str:
    return table(data["tasks"])


def write(result: dict[str, Any]) -> None:
    """The page describes this release, so comparisons with an earlier one are only printed."""
    rows = [r for r in result["data"]["tasks"] if r["peer"] != RELEASE]
    worst = [r for r in rows if r["name"].endswith("/large")][:WORST_DOCUMENTED]
    listed = [r for r in rows if r["target"] or r in worst]
    document.replace("breadth", document.conditions({"breadth": result}), table(listed))


class SelectTasks(argparse.Action):
    def __call__(self, parser: Any, options: Any, text: Any, option: Any = None) -> None:
        options.tasks, options.trial = text.split(","), True


def add_options(parser: argparse.ArgumentParser) -> None:
    text = (
        "for the subject breadth, only these tasks, such as upsert, 'load-*/http/large', or "
        "targets for those that have one; implies --trial"
    )
    parser.add_argument("--tasks", action=SelectTasks, default=["*"], metavar="A,B", help=text)
    text = "for the subject breadth, the ratio that orders the rows (default: wall)"
    parser.add_argument("--worst-by", choices=("wall", "cpu"), default="wall", help=text)
