# SPDX-License-Identifier: Apache-2.0
"""tidegate load DB.TABLE and tidegate sql."""

import bz2
import gzip
import json
import os
import pty
import re
import select
import signal
import subprocess
from datetime import UTC, datetime, timedelta

import pyarrow as pa
import pytest

import tide


class Tool:
    def __init__(self, c, directory):
        self.c, self.directory = c, directory

    def load(self, table, contents, *flags, status=0):
        paths = []
        for i, content in enumerate(contents if isinstance(contents, list) else [contents]):
            paths.append(self.directory / f"f{i}")
            paths[-1].write_bytes(content.encode() if isinstance(content, str) else content)
        return tide.run("tidegate", "load", f"d.{table}", *paths, *flags, status=status)

    def rows(self, table):
        text = tide.request(self.c.address(), "GET", f"/api/d/{table}/_scan?order=key").text()
        return [list(json.loads(line).values()) for line in text.splitlines()]


@pytest.fixture
def tool(cluster, tmp_path, monkeypatch):
    c = cluster(1, 1)
    monkeypatch.setenv("TIDEGATE_URL", f"127.0.0.1:1,{c.address()}")
    return Tool(c, tmp_path)


def test_formats(tool):
    rows = [[1, 'a,"b', 2.5], [2, "c;d", None]]
    csv = 'id,name,price\n1,"a,""b",2.5\n2,c;d,\n'
    objects = [dict(zip(["id", "name", "price"], row, strict=True)) for row in rows]
    forms = [
        csv,
        csv.rstrip(),
        csv.partition("\n")[2],
        "\ufeff" + csv.replace("\n", "\r\n"),
        csv.replace("\n", "\r"),
        csv.replace('""', '\\"'),
        gzip.compress(csv.encode()),
        bz2.compress(csv.encode()),
        '"ID";"Name";"Price"\n"1";"a,""b";"2.5"\n"2";"c;d";""\n',
        '1\ta,"b\t2.5\n2\tc;d\t\\N\n',
        'id|price|name\n1|2.5|a,"b\n2||c;d\n',
        "\n".join(map(json.dumps, objects)),
        "\n".join(json.dumps(o, indent=1) for o in objects),
        json.dumps(objects, indent=1).replace('"id"', '"Id"'),
        json.dumps({"the-rows.1": objects}),
    ]
    for i, form in enumerate(forms):
        tool.load(f"t{i}", form, "--create", "--strict")
        assert list(map(set, tool.rows(f"t{i}"))) == list(map(set, rows)), form
        tool.load("t0", form, "--overwrite", "--strict")
        assert tool.rows("t0") == rows, form


def test_awkward_files(tool):
    start = "k,v\n" + f"1,{'x' * 1000}\n" * 1100  # longer than the first window
    tabs = start.replace(",", "\t")
    cases = [
        (tabs + '2\t"a ""b"""\n', [2, 'a "b"']),
        (tabs + '2\t"a\n3\t"b\n', [3, '"b']),
        (start + '2,"a \\"b\\""\n', [2, 'a "b"']),
        ("1,5;2,5\n1,5;2,5\n", ["1,5", "2,5"]),
        (f"text,n\n{'x' * 70000},1\n", [1, "x" * 70000]),
        ('a`"b,c\n1,2\n', [1, 2]),
    ]
    for i, (content, last_row) in enumerate(cases):
        tool.load(f"t{i}", content, "--create", "--strict")
        assert tool.rows(f"t{i}")[-1] == last_row
    tool.c.sql(f"INSERT INTO d.t{i} VALUES (3, 4)")
    tool.c.create_table("names", "first_name VARCHAR(20), last_name STRING")
    for table, content, message in [
        ("t0", start + '2,"x\n3,y\n4,"z\n5,"w"\n', "stray quote"),
        ("t0", '1,C:\\new\n2,"q\\"r"\n', "backslashes"),
        ("names", "First Name,Last Name\na,b\n", "--first-line"),
        ("new", "# exported today\nk,v\n1,2\n", "title or comment"),
        ("new", "sep=;\nk;v\n1;2\n", "title or comment"),
        ("new", "[[1,2],[3,4]]", "not objects"),
    ]:
        assert message in tool.load(table, content, "--create", status=1)


def test_unknown_arrow_columns(tool):
    def stream(**columns):
        table, sink = pa.table(columns), pa.BufferOutputStream()
        with pa.ipc.new_stream(sink, table.schema) as writer:
            writer.write(table)
        return sink.getvalue().to_pybytes()

    tool.load("t", "k,v\n1,1\n", "--create")
    assert 'no column "z"' in tool.load("t", stream(k=[2], v=[2], z=[2]), status=1)
    tool.load("t", stream(k=[3], z=[3]), "--ignore-unknown")
    tool.load("t", stream(V=[5], k=[4], __index_level_0__=[0]))
    assert tool.rows("t") == [[1, 1], [3, None], [4, 5]]


def test_types_fit_every_row(tool):
    columns = [
        ("1", "-2", "BIGINT"),
        ("1", "9" * 19, "LARGEINT"),
        ("1", "9" * 39, "STRING"),
        ("1", "007", "STRING"),
        ("1", "+49301", "STRING"),
        ("1.5", "0.125", "DECIMAL(18,3)"),
        ("1.5", "1e-9", "DOUBLE"),
        ("true", "FALSE", "BOOLEAN"),
        ("2024-02-29", "", "DATE"),
        ("2024-02-29", "2023-02-29", "STRING"),
        ("2024-02-29", "2024-03-01T01:02:03.4Z", "DATETIME(6)"),
        ("NA", "DE", "STRING"),
    ]
    usual, last, types = zip(*columns, strict=True)
    text = (",".join(usual) + "\n") * 20000 + ",".join(last)
    assert len(text) > 1 << 20
    output = tool.load("t", text, "--create", "--strict")
    assert tuple(re.findall(r"`c\d+` (\S+?),?\n", output)) == types
    assert tool.rows("t")[0][10] == "2024-03-01 01:02:03.400000"


def test_nothing_is_lost_silently(tool):
    tool.c.sql("CREATE DATABASE d")
    tool.c.create_table("t", "k INT, s VARCHAR(2), p DECIMAL(5,1)")
    lossy = "1,abc,n/a\n2,ab,1.25\n3,,\n4,ab,?\n9,abc,x\n"
    for content, flags, message in [
        (lossy, ["--strict"], "nothing was loaded"),
        ("k,s,q\n1,a,2\n", [], 'no column "q"'),
        ("x,y,z\n1,a,2\n", [], "--first-line"),
        ('{"k":1}\n' * 150000 + '{"q":2}', [], 'no column "q"'),
        ('{"k":1}\n{"K":2}', [], "name the same column"),
        (["1,a,1\n", "2,a,1\n3,a\n", "4,a,1\n"], [], "Column count mismatch"),
        (gzip.compress(b"1,a,1\n")[:-4], [], "f0"),
        ("1,a,1\n".encode("utf-16"), [], "UTF-16"),
    ]:
        assert message in tool.load("t", content, *flags, status=1)
    tool.load("t", lossy, "--dry-run")
    assert tool.rows("t") == []
    assert sorted(re.findall("column (.*)", tool.load("t", lossy, "--where", "k < 9"))) == [
        'p: 1 value rounded, such as "1.25"',
        'p: 2 values became NULL, such as "n/a"',
        's: 1 value truncated, such as "abc"',
    ]
    assert tool.rows("t") == [[1, "ab", None], [2, "ab", 1.3], [3, "", None], [4, "ab", None]]
    assert "skipped 1 bad row" in tool.load("t", "5,a,1\n6\n", "--max-filter-ratio", "0.5")


def test_columns_without_a_field_are_named(tool):
    tool.load("t", "k,a,b,c,d,e,f,g\n1,1,1,1,1,1,1,1\n", "--create", "--key", "k")
    assert "; no field for b, g\n" in tool.load("t", "k,A,c,d,e,f\n1,2,2,2,2,2\n")
    assert "; no field for a, b, c, d, e and 2 more\n" in tool.load("t", '{"k":1}')
    assert "no field" not in tool.load("t", "1,3,3,3,3,3,3,3\n")


def test_times_are_in_the_zone_that_expires_them(tool):
    ttl = "'row_ttl.column'='seen', 'row_ttl.seconds'='3600'"
    dynamic = """'dynamic_partition.time_unit'='DAY', 'dynamic_partition.end'='2',
        'dynamic_partition.start'='-2', 'dynamic_partition.create_history_partition'='true'"""
    now = datetime.now(UTC).replace(microsecond=0, tzinfo=None)
    tool.c.sql("CREATE DATABASE d")
    for i, (properties, flags, hours) in enumerate(
        [
            ("'retention_versions'='2'", [], 0),
            (ttl, [], 0),
            (ttl + ", 'row_ttl.time_zone'='-03:30'", [], -3.5),
            (ttl, ["--timezone", "+09:00"], 9),
            (dynamic, [], 0),
            (dynamic + ", 'dynamic_partition.time_zone'='+02:00'", [], 2),
        ]
    ):
        partitions = "PARTITION BY RANGE(seen) ()" if "dynamic" in properties else ""
        tool.c.sql(f"""CREATE TABLE d.t{i} (seen DATETIME) {partitions}
            DISTRIBUTED BY RANDOM BUCKETS 1 PROPERTIES ({properties})""")
        tool.load(f"t{i}", f"seen\n{now.isoformat()}Z\n", *flags)
        assert tool.rows(f"t{i}") == [[str(now + timedelta(hours=hours))]], properties


def test_ignored_fields_may_have_any_name(tool):
    tool.load("t", "k,v\n1,1\n", "--create")
    tool.load("t", f'x,x,{"y" * 65},"a\nb",v,k\n0,0,0,0,3,2\n', "--ignore-unknown")
    assert "same column" in tool.load("t", "k,v,v\n4,4,4\n", "--ignore-unknown", status=1)
    assert sorted(tool.rows("t")) == [[1, 1], [2, 3]]


def test_later_file_wins(tool):
    files = ["v,k\n" + f"{i},{i // 2}\n" * (1 if i % 2 else 20000) for i in range(12)]
    tool.load("t", files, "--create", "--key", "k")
    assert tool.rows("t") == [[k, 2 * k + 1] for k in range(6)]
    assert tool.c.scan("t", "&version=1") == tool.c.scan("t")


def test_running_again(tool):
    assert "--create" in tool.load("t", "k\n1\n", status=1)
    for _ in range(2):
        assert "Loaded 1 row" in tool.load("t", "k\n1\n", "--create")
        assert "Already loaded" in tool.load("t", "k\n1\n", "--create")
        assert tool.rows("t") == [[1]]
        tool.c.sql("TRUNCATE TABLE d.t")
        assert "may have removed" in tool.load("t", "k\n1\n", status=1)
        tool.c.sql("DROP TABLE d.t")

    tide.run("tidegate", "txn", "begin", "-Dd", "--label", "left_open")
    for expected in "Loaded", "Already":
        assert expected in tool.load("t", "k\n1\n", "--create", "-lleft_open")
    assert "this table" in tool.load("u", "k\n1\n", "--create", "-lleft_open", status=1)


def test_label_names_the_first_file(tool):
    paths = [tool.directory / name for name in ("z.csv", "März 1" + "x" * 200)]
    for path in paths:
        path.write_text("k\n1\n")
    output = tide.run("tidegate", "load", "d.t", *paths, "--create")
    label = re.search(r"label (M__rz_1x{57}-[0-9a-f]{24})\)", output)[1]
    assert f"Already loaded (label {label})" in tide.run("tidegate", "load", "d.t", *paths[::-1])
    assert f" label={label} " in tool.c.participants[0].log()


def test_bad_rows_in_a_new_table(tool):
    start = 'k,v\n1,"two\nlines"\n\n' + f"1,{'x' * 1000}\n" * 2200  # three windows
    assert "line 2205 has 1 field instead of 2" in tool.load(
        "t", start + "1.5\n", "--create", status=1
    )
    assert "line 3 has 3 fields" in tool.load("t", "k,v\n1,a\n2,b,c\n3,d\n", "--create", status=1)
    assert "`k` DECIMAL" in tool.load("t", "k,v\n1,a\n1.5,b\n", "--create")
    assert "skipped 1" in tool.load("u", "k,v\n1,a\n2\n", "--create", "--max-filter-ratio=0.5")
    assert "--max-filter-ratio; the new table remains" in tool.load(
        "v", b"k,v\n1,\xfc\n", "--create", status=1
    )


def test_file_that_changes(tool):
    """Opening the pipe returns once the command has examined the file before it."""
    file, pipe = tool.directory / "file", tool.directory / "pipe"
    file.write_text("k\n1\n")
    os.mkfifo(pipe)
    command = [f"{tide.BIN}/tidegate", "load", "d.t", file, pipe, "--create"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
        with open(pipe, "w") as out:
            file.write_text("k\n2\n")
            out.write("k\n3\n")
        assert "the file changed" in process.stderr.read()
    assert process.returncode == 1 and tool.rows("t") == []


def test_read_moves_on_from_a_frozen_coordinator(cluster):
    c = cluster(3, 1)
    frozen = c.follower()
    other = next(node for node in c.coordinators if node is not frozen)
    frozen.signal(signal.SIGSTOP)
    try:
        tide.run("tidegate", "node", "list", "--wait=5", f"--url={frozen.http},{other.http}")
    finally:
        frozen.signal(signal.SIGCONT)


def test_script(tool):
    script = tool.directory / "script.sql"
    script.write_text(r"""CREATE DATABASE d; USE `d`;; -- it's; a comment
        CREATE TABLE t (`k;` VARCHAR(9)); /* ; '
        */ INSERT INTO t VALUES ('a\';'), ("b--"), ('c''\\'); # ;
        nonsense;
        DROP TABLE t""")
    assert "script.sql:4" in tide.run("tidegate", "sql", "-f", script, status=1)
    assert tool.rows("t") == [["a';"], ["b--"], ["c'\\"]]
    wide = r"SELECT `k;`, '\\G' AS name FROM d.t ORDER BY 1 LIMIT 2\G; /* \G */ SELECT 1 n"
    assert tide.run("tidegate", "sql", wide) == (
        "  k;: a';\nname: \\G\n\n  k;: b--\nname: \\G\nn\n1\n"
    )
    tide.run("tidegate", "sql", "SELECT 1; /* SELECT 2", status=1)
    tide.run("tidegate", "sql", "USE missing", status=1)
    assert tide.run("tidegate", "sql", "SELECT repeat('1', 70) a, 2 b").split()[2:] == [
        "1" * 70,
        "2",
    ]


def on_terminal(arguments, dialogue):
    ours, theirs = pty.openpty()
    command = [f"{tide.BIN}/tidegate", *arguments]
    environment = {**os.environ, "TERM": "vt100", "EDITRC": os.devnull}
    process = subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs, env=environment)
    try:
        for pattern, keys in dialogue:
            seen = b""
            while not re.search(pattern, seen, re.S):
                assert select.select([ours], [], [], tide.DEADLINE_S)[0], seen
                seen += os.read(ours, 4096)
            os.write(ours, keys)
        assert process.wait(tide.DEADLINE_S) == 0
    finally:
        process.kill()
        process.wait()
        os.close(ours)
        os.close(theirs)


def test_terminal(tool):
    up, back = b"\x10", b"\x02"
    on_terminal(
        ["sql"],
        [
            (b"tidegate> ", b"nonsense\n"),
            (b" -> ", b";\n"),
            (b"tidegate: .*tidegate> ", b"SELECT 111*7;\n"),
            (b"777.*> ", up + back + b"0\n"),
            (b"7770.*> ", b"quit\n"),
        ],
    )
    real_file = "/usr/share/unicode/UnicodeData.txt"
    on_terminal(["load", "d.t", real_file, "--create"], [(rb"no header.*\[#+ +\].*Loaded", b"")])
