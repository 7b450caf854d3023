# SPDX-License-Identifier: Apache-2.0
"""Whether `tidegate load` takes an input that it has loaded before for a retry (docs/guide/loading.md).

The command runs as a user who has only LOAD_PRIV on the table. Most tables add up their values, so
that a sum shows each load that was skipped or stored twice.
"""

import contextlib
import itertools
import re
import subprocess
from pathlib import Path

import pytest

import tide
from lossy_proxy import LossyProxy
from test_users import PASSWORD, User

SUM = "v BIGINT SUM) AGGREGATE"
UNIQUE = "v BIGINT) UNIQUE"
DUPLICATE = "v BIGINT) DUPLICATE"
MERGE_ON_WRITE = "PROPERTIES ('enable_unique_key_merge_on_write' = 'true')"
LOADED, SKIPPED = "Loaded ", "Already loaded"
REFUSED = "were loaded before, and then"
CSV = {"format": "csv_with_names", "column_separator": ","}

numbers = itertools.count()


def write(path, value):
    Path(path).parent.mkdir(exist_ok=True)
    Path(path).write_text(f"id,v\n1,{value}\n")
    return path


def label_in(output):
    return re.findall(r"label ([\w-]+)", output)[-1]


class Table:
    def __init__(self, c, model=SUM, key="id BIGINT", clauses=""):
        self.c, self.name = c, f"t{next(numbers)}"
        c.sql(f"CREATE TABLE d.{self.name} ({key}, {model} KEY(id) {clauses}")
        self.user = User(c, f"loader_{self.name}", f"LOAD_PRIV ON d.{self.name}")
        self.env = {"TIDEGATE_USER": self.user.name, "TIDEGATE_PASSWORD": PASSWORD}

    def run(self, *args, status=0, url=None, prefix=()):
        args = args if "--raw" in args else (*args, "--changed=add")
        command = "load", f"d.{self.name}", "--url", url or self.c.address(), *args
        return tide.run("tidegate", *command, status=status, env=self.env, prefix=prefix)

    def load(self, value, *flags, path="prices.csv", **kwargs):
        return self.run(write(path, value), *flags, **kwargs)

    def confirm(self, *paths):
        """Loads files that have returned to earlier contents, with the flag that the refusal gives."""
        error = self.run(*paths, status=1)
        assert REFUSED in error and "--force" in error
        return self.run(*paths, "--force")

    def pipe(self, value, *args, **kwargs):
        feed = "sh", "-c", f'printf "id,v\\n1,{value}\\n" | "$@"', "sh"
        return self.run("-", *args, prefix=feed, **kwargs)

    def load_as_release_0_4(self, *paths, with_pipe=False):
        """Commits the files as that release did: under the derived label, and without an entry.

        The rows of a set have the set's label, and each file's own label commits without rows.
        """
        label = label_in(self.run(*paths, "--two-phase"))
        self.c.two_phase({"txn_operation": "abort", "label": label})
        body = "id,v\n" + "".join(Path(path).read_text().partition("\n")[2] for path in paths)
        if with_pipe:
            for operation in "begin", "commit":
                assert self.user.txn(operation, label=label).json()["status"] == "Success"
            label = f"load-{next(numbers):024}"
        self.c.load_ok(self.name, body, CSV | {"label": label})

    def version(self):
        instants = self.c.status(f"/api/d/{self.name}/_timeline")["instants"]
        return max(instant.get("version") or 0 for instant in instants)

    def values(self):
        return sorted(int(v) for _, v in self.c.scan(self.name))


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1, coordinator=[*tide.WAIT_VISIBLE, "timeline_memory=1"]) as c:
        c.sql("CREATE DATABASE d")
        yield c


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def proxy(c):
    with contextlib.closing(LossyProxy(c.address())) as proxy:
        yield proxy
        assert proxy.faults == []


@pytest.mark.parametrize(
    "model, expected", [(UNIQUE, [10]), (SUM, [70]), (DUPLICATE, [10, 10, 10, 20, 20])]
)
def test_file_returns_to_an_earlier_content(c, model, expected):
    t = Table(c, model)
    for i, value in enumerate([10, 20, 10, 20, 10]):
        load = t.run if i < 2 else t.confirm
        loaded, repeated = load(write("prices.csv", value)), t.run("./prices.csv")
        assert LOADED in loaded and SKIPPED in repeated
    assert t.values() == expected


def test_deleting_the_rows_of_a_known_file_is_not_skipped(c):
    t = Table(c, UNIQUE)
    t.run(write("prices.csv", 10))
    deletion = write("withdrawn.csv", 10), "-H", "merge_type:DELETE"
    assert LOADED in t.run(*deletion) and SKIPPED in t.run(*deletion)
    assert t.values() == []


def test_repeated_script_with_one_path_loads_nothing(c):
    t = Table(c, UNIQUE, key="id BIGINT NOT NULL AUTO_INCREMENT")
    for value, status in (10, 0), (20, 0), (10, 1), (20, 0):
        Path("batch.json").write_text(f'{{"v": {value}}}\n')
        output = t.run("batch.json", status=status)
        assert status == 0 or REFUSED in output
    assert t.values() == [10, 20]


@pytest.mark.parametrize("cwd, path", [(".", "current/prices.csv"), ("current", "prices.csv")])
def test_link_returns_to_an_earlier_directory(c, cwd, path):
    t = Table(c, UNIQUE)
    enter = "sh", "-c", f'cd {cwd} && "$@"', "sh"
    for target, value, status in ("blue", 10, 0), ("green", 20, 0), ("blue", 10, 1):
        write(f"{target}/prices.csv", value)
        Path("current").unlink(missing_ok=True)
        Path("current").symlink_to(target)
        output = t.run(path, status=status, prefix=enter)
    assert REFUSED in output


def test_later_load_on_another_host(c):
    other_host = "unshare", "-r", "--uts", "sh", "-c", 'hostname other && "$@"', "sh"
    if subprocess.run([*other_host, "true"], capture_output=True).returncode != 0:
        pytest.skip("needs user namespaces")
    t = Table(c, UNIQUE)
    t.load(10)
    t.load(20, prefix=other_host)
    assert REFUSED in t.load(10, status=1)


@pytest.mark.parametrize("model", [UNIQUE, DUPLICATE])
@pytest.mark.parametrize("has_label, has_set", [(True, False), (False, True), (True, True)])
def test_later_load_with_a_label_or_in_a_set(c, model, has_label, has_set):
    t = Table(c, model)
    t.load(10)
    others = [write("other/a.csv", 2)] if has_set else []
    Path("other").mkdir(exist_ok=True)
    path = write(Path.cwd() / "other/../prices.csv", 20)
    t.run(*others, path, *(["--label", t.name] if has_label else []))
    assert LOADED in t.confirm(write("prices.csv", 10)) and SKIPPED in t.run("prices.csv")


@pytest.mark.parametrize("writer", ["http", "raw", "pipe", "sql"])
@pytest.mark.parametrize(
    "model, clauses", [(UNIQUE, ""), (UNIQUE, MERGE_ON_WRITE), (DUPLICATE, "")]
)
def test_later_write_does_not_make_a_file_new(c, model, clauses, writer):
    t = Table(c, model, clauses=clauses)
    t.load(10)
    raw = "--raw", *(f"-H{name}:{value}" for name, value in CSV.items())
    {
        "http": lambda: c.load_ok(t.name, "id,v\n1,20\n", CSV),
        "raw": lambda: t.load(20, *raw),
        "pipe": lambda: t.pipe(20),
        "sql": lambda: c.sql(f"INSERT INTO d.{t.name} VALUES (1, 20)"),
    }[writer]()
    assert SKIPPED in t.load(10) and t.values() == ([10, 20] if model == DUPLICATE else [20])


def test_deleted_rows_do_not_come_back(c):
    keyed, plain = Table(c, UNIQUE), Table(c, DUPLICATE)
    for t in keyed, plain:
        t.load(10)
        c.sql(f"DELETE FROM d.{t.name} WHERE id = 1")
    assert SKIPPED in keyed.load(10) and "may have removed its rows" in plain.load(10, status=1)
    assert keyed.values() == plain.values() == []


def test_repeated_loop_of_release_0_4_skips_its_files(c):
    t = Table(c, UNIQUE)
    t.load_as_release_0_4(write("a.csv", 1))
    t.load_as_release_0_4(write("b.csv", 2))
    assert SKIPPED in t.run("a.csv") and SKIPPED in t.run("b.csv")


def test_repeated_loop_skips_its_sets(c):
    t = Table(c, UNIQUE)
    for expected in LOADED, SKIPPED:
        for names in "ab", "c", "de":
            assert expected in t.run(*(write(name, ord(name) - ord("a")) for name in names))
    t.load(10, path="b")
    assert REFUSED in t.run("a", write("b", 1), status=1)


def test_pattern_matches_known_and_new_files(c):
    t = Table(c)
    paths = [write(f"day{i}.csv", 10**i) for i in range(4)]
    t.run(*paths[:2])
    assert SKIPPED in t.run(paths[1])
    assert "Loaded 2 rows" in t.run(*paths) and t.values() == [1111]


def test_set_returns_to_earlier_contents(c):
    t = Table(c)
    for value, load in (1, t.run), (100, t.run), (1, t.confirm):
        paths = write("a.csv", value), write("b.csv", 10 * value)
        assert LOADED in load(*paths) and SKIPPED in t.run(*paths)
    t.load(5000, path="a.csv")
    assert REFUSED in t.run(write("a.csv", 1), "b.csv", status=1)
    assert t.values() == [6122]


def test_file_was_empty_in_between(c):
    t = Table(c, UNIQUE)
    t.load(10)
    Path("prices.csv").write_text("id,v\n")
    assert LOADED in t.run("prices.csv") and SKIPPED in t.run("prices.csv")
    assert SKIPPED in t.load(10) and t.values() == [10]


@pytest.mark.parametrize(
    "paths",
    [
        ["day1.csv", "day1.csv-2", "day2.csv"],
        ["1/rows.csv", "2/rows.csv", "3/rows.csv"],
        ["ä.csv", "ö.csv", "x" * 64 + "1", "x" * 64 + "2"],  # their labels start alike
    ],
    ids=["names", "directories", "prefixes"],
)
def test_repeated_loop_skips_its_files(c, paths):
    t = Table(c)
    for expected in LOADED, SKIPPED:
        for i, path in enumerate(paths):
            assert expected in t.load(10**i, path=path)
    assert t.values() == [int("1" * len(paths))]


def test_other_flags_load_a_file_again_only_with_a_label(c):
    t = Table(c)
    t.load(10, "--columns", "id,v")
    assert SKIPPED in t.load(10, "--columns", "id, v", "--strict")
    assert "with another --where" in t.load(10, "--columns", "id, v = 1", status=1)
    assert LOADED in t.load(10, "--label", t.name) and t.values() == [20]


def test_file_that_is_loaded_in_parts_is_refused_until_each_is_forced(c):
    t = Table(c, DUPLICATE)
    Path("parts.csv").write_text("id,v\n1,1\n2,2\n3,3\n")
    t.run("parts.csv", "--where", "v = 1")
    assert "with another --where" in t.run("parts.csv", "--where", "v = 2", status=1)
    assert "with another --where" in t.run("parts.csv", status=1)
    for v in 2, 3, 3:
        t.run("parts.csv", "--where", f"v = {v}", "--force")
    assert all(SKIPPED in t.run("parts.csv", "--where", f"v = {v}") for v in (1, 2, 3))
    assert t.values() == [1, 2, 3]

    tide.run("tidegate", "revert", f"d.{t.name}", "--url", c.address(), "--version", "3")
    assert SKIPPED in t.run("parts.csv", "--where", "v = 1")
    t.run("parts.csv", "--where", "v = '4'", "--force")
    assert "with another --where" in t.run("parts.csv", "--where", "v = ' 4'", status=1)
    Path("copy.csv").write_text(Path("parts.csv").read_text())
    t.run("copy.csv", "--where", "v = 1")
    assert t.values() == [1, 2]


def test_content_returns_in_another_directory(c):
    t = Table(c, UNIQUE)
    t.load(10, path="monday/prices.csv")
    t.load(20, path="tuesday/prices.csv")
    t.confirm(write("wednesday/prices.csv", 10))
    assert SKIPPED in t.run("wednesday/prices.csv") and t.values() == [10]


def test_later_load_counts_once_it_has_committed(c):
    t = Table(c, DUPLICATE)
    t.load(10)
    t.load("not a number", status=1)
    label = label_in(t.load(20, "--two-phase"))
    assert SKIPPED in t.load(10)
    c.two_phase({"txn_operation": "abort", "label": label})
    assert SKIPPED in t.load(10)
    t.load(30)
    c.sql(f"REVERT TABLE d.{t.name} VERSION 2")
    assert SKIPPED in t.load(10) and t.values() == [10]


@pytest.mark.parametrize("model", [UNIQUE, SUM])
def test_other_order_fails_in_a_table_with_a_key(c, model):
    t = Table(c, model)
    day9, day10 = write("day9.csv", 9), write("day10.csv", 10)
    assert 'older than "day10.csv"' in t.run(day10, day9, status=1)
    t.run(day10, day9, "--label", t.name)
    assert "Already" in t.run(day10, day9, "--label", t.name)
    assert "in another order" in t.run(day9, day10, "--label", t.name, status=1)


def test_pipes_are_loaded_each_time(c):
    t = Table(c)
    for _ in range(2):
        assert LOADED in t.pipe(1)
        assert LOADED in t.run(prefix=("bash", "-c", '"$@" <(printf "id,v\\n1,10\\n")', "bash"))
        t.pipe(100, "--label", t.name)
    t.pipe(1000, write("a.csv", 10000))
    assert SKIPPED in t.pipe(1000, "a.csv") and t.values() == [12122]


@pytest.mark.long
def test_unknown_outcome_of_a_pipe_names_its_label(c, proxy):
    t = Table(c)
    proxy.lose_response(b"txn_operation: commit", stays_down=True)
    error = t.pipe(1, url=proxy.address, status=1)
    assert "run the same command again with --label" in error
    assert "Already used" in t.pipe(1, "--label", label_in(error)) and t.values() == [1]


def test_derived_label_is_that_of_release_0_4(c):
    t = Table(c)
    output = t.load(10, "--where", "v > 0", "-H", "comment: daily", "-H", "timeout:60")
    timeline = c.status(f"/api/d/{t.name}/_timeline")
    options = 0xC7E3FE86 ^ timeline["created_us"] % 2**32
    assert label_in(output) == f"prices_csv-{options:08x}4bfd2d03b153adf4"
    assert timeline["instants"][0]["comment"] == "daily"


def test_loads_of_release_0_4(c):
    t = Table(c)
    t.load_as_release_0_4(write("prices.csv", 1))
    t.load_as_release_0_4(write("prices.csv", 10))
    assert "and then other contents" in t.load(1, status=1)
    assert SKIPPED in t.load(10) and SKIPPED in t.load(10, "--where", "v > 0")
    assert LOADED in t.load(1, "--force") and SKIPPED in t.load(1)
    assert t.values() == [12]


@pytest.mark.parametrize("way", ["named", "folder"])
@pytest.mark.parametrize("listed", [(), (0,), (0, 2)], ids=["no-list", "before", "around"])
@pytest.mark.parametrize("company", ["alone", "pipe"])
def test_load_of_release_0_4_is_known_wherever_the_list_began(c, way, listed, company):
    t = Table(c, DUPLICATE)
    paths = [write(f"{t.name}/day{i:02}.csv", i) for i in range(1, 21)]
    for i in listed[:1]:
        t.run(paths[i])
    t.load_as_release_0_4(paths[9], with_pipe=company == "pipe")
    for i in listed[1:]:
        t.run(paths[i])
    t.run(*(paths if way == "named" else (t.name, "--min-age", "0")))
    assert t.values() == list(range(1, 21))


def test_search_of_the_timeline_is_bounded(c, proxy):
    t = Table(c)
    t.load_as_release_0_4(write("prices.csv", 10))
    body = b'{"msg":"success","code":0,"data":{"instants":[],"next_cursor":"c1"}}'
    response = b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n" % len(body)
    for _ in range(100):
        proxy.edit_response(b"&from=", lambda _: response + body)
    assert "too long to compare" in t.load(10, url=proxy.address, status=1)
