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
from decimal import Decimal
from pathlib import Path

import pyarrow as pa
import pytest

import tide
from arrow_streams import parquet, stream


class Tool:
    def __init__(self, c, directory):
        self.c, self.directory = c, directory

    def load(self, table, contents, *flags, status=0):
        paths = []
        for i, content in enumerate(contents if isinstance(contents, list) else [contents]):
            paths.append(self.directory / f"f{i}")
            paths[-1].write_bytes(content.encode() if isinstance(content, str) else content)
        flags = flags if "--raw" in flags else ("--changed=add", *flags)  # the names are reused
        return tide.run("tidegate", "load", f"d.{table}", *paths, *flags, status=status)

    def rows(self, table):
        text = tide.request(self.c.address(), "GET", f"/api/d/{table}/_scan?order=key").text()
        return [list(json.loads(line).values()) for line in text.splitlines()]


@pytest.fixture
def tool(cluster, tmp_path, monkeypatch):
    c = cluster(1, 1, tide.WAIT_VISIBLE)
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
        ("1,5;2,5\n1,5;2,5\n", [1.5, 2.5]),
        (f"text,id\n{'x' * 70000},1\n", [1, "x" * 70000]),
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
        ("names", "Given Name,Family Name\na,b\n", "--first-line"),
        ("new", "# exported today\n1,2\n3,4\n", "title or comment"),
        ("new", "[[1,2],[3,4]]", "not objects"),
        ("new", b"PAR1\x15\x04\x15\x10\x00", "Parquet"),
    ]:
        assert message in tool.load(table, content, "--create", status=1)


@pytest.mark.parquet
def test_parquet(tool):
    nested = pa.map_(pa.utf8(), pa.struct({"a`b": pa.list_(pa.int8())}))
    columns = {
        "f": pa.array([0.5], pa.float32()),
        "k": pa.array(["a"]).dictionary_encode(),
        "u": pa.array([2**64 - 1], pa.uint64()),
        "d": pa.array([Decimal("1.50")], pa.decimal128(5, 2)),
        "b": [b"\xff"],
        "t": pa.array([1], pa.timestamp("ms")),
        "m": pa.array([[("x", {"a`b": [1]})]], nested),
    }
    files = [parquet(columns), gzip.compress(parquet({"k": ["b"], "t": [None]}))]
    output = tool.load("t", files, "--create", "--strict", "--key", "k")
    types = "VARCHAR(65533) FLOAT DECIMAL(20,0) DECIMAL(5,2) VARBINARY(1048576) DATETIME(3)"
    types += " MAP<STRING,STRUCT<`a``b`:ARRAY<TINYINT>>>"
    assert re.findall(r"^ +`\w` (.*?),?$", output, re.M) == types.split()
    assert tool.rows("t") == [
        ["a", 0.5, 2**64 - 1, 1.5, "0xFF", "1970-01-01 00:00:00.001", {"x": {"a`b": [1]}}],
        ["b", *[None] * 6],
    ]
    assert 'no column "z"' in tool.load("t", parquet({"k": ["c"], "z": [1]}), "--force", status=1)
    for other, message in ((parquet({"k": [1]}), "in an earlier file"), ("k,f\nx,1\n", "declare")):
        assert message in tool.load("new", [files[0], other], "--create", status=1)

    scan = [Path(tide.BIN, "tidegate"), "scan", "--db", "d", "--table", "t", "--format", "parquet"]
    rows = tool.rows("t")
    tool.load("t", subprocess.check_output(scan), "--overwrite", "--strict", "--force")
    assert tool.rows("t") == rows


@pytest.mark.parquet
def test_default_key_changes_no_value(tool):
    text = "x" * 70000
    for table, content, row in [
        ("text", parquet({"v": [text], "id": [1]}), [1, text]),
        ("bytes", parquet({"v": [text.encode()]}), ["0x" + text.encode().hex()]),
        ("floats", parquet({"x": [1.5], "y": [2.5]}), [1.5, 2.5]),
        ("csv", "x,y\n1.5e100,2e-100\n", [1.5e100, 2e-100]),
    ]:
        tool.load(table, content, "--create")
        assert tool.rows(table) == [row]
    tool.load("keys", parquet({"v": [text + "a", text + "b"]}), "--create", "--key", "v", status=1)
    assert "table not found" in str(tool.rows("keys"))


def test_paths(tool):
    def load(table, name, content, *flags, status=0):
        path = tool.directory / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(content)
        return tide.run("tidegate", "load", f"d.{table}", path, *flags, status=status)

    lost = 'directory name "day=7" is not loaded'
    assert lost in load("t", "day=7/a", "id,v\n1,1\n", "--create", status=1)
    load("t", "day=7/a", "id,v\n1,1\n", "--create", "--key", "id", "--ignore-unknown")
    assert lost not in load("t", "day=7/b", "id,v\n1,1\n", "--ignore-unknown", "--force")
    tide.run("tidegate", "sql", "ALTER TABLE d.t ADD COLUMN day INT")
    assert lost in load("t", "day=7/c", "id,v\n1,2\n", "--ignore-unknown", status=1)
    load("t", "day=7/x=1", "id,v,DAY\n2,2,7\n", "--strict")
    load("t", "day=7/d", "3,3\n", "--strict", "--columns", "id, v, day = 7")
    assert tool.rows("t") == [[1, 1, None], [2, 2, 7], [3, 3, 7]]
    assert "not a complete Parquet file" in load("t", "cut.parquet", "", status=1)
    assert "could not read the Parquet file" in load("t", "bad.parquet", "PAR1\x16\x04", status=1)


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
    assert sorted(tool.rows("t")) == [[1, 1], [3, None], [4, 5]]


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


def test_keys_stay_different(tool):
    for i, keys in enumerate(
        [
            ["1.1", "1.10"],
            ["0", "-0"],
            ["1", " 1"],
            ["true", "TRUE"],
            ["2024-01-01", "2024-01-01 00:00:00"],
            ["2024-01-01T01:00:00+01:00", "2024-01-01T00:00:00Z"],
            ["1", "NA"],
        ]
    ):
        text = "release,name\n" + "".join(f"{key},x\n" for key in keys)
        flags = "--create", "--key=release", "--strict", "--timezone=Europe/Berlin"
        tool.load(f"t{i}", text, *flags)
        assert sorted(row[0] for row in tool.rows(f"t{i}")) == sorted(keys)
    assert "keeps apart" in tool.load("u", '{"k":1}{"k":"1"}', "--create", "--key=k", status=1)


@pytest.mark.parametrize("kind", ["JSON", "VARIANT"])
def test_refuses_a_string_that_would_be_parsed(tool, kind):
    def lines(values):
        return "".join(json.dumps({"k": k, "v": v}) + "\n" for k, v in enumerate(values))

    tool.c.sql("CREATE DATABASE d")
    tool.c.sql(f"CREATE TABLE d.t (k INT, v {kind}) UNIQUE KEY(k)")
    strings, kept = ["12", "null", "true", "[1]"], [12, True, [1], "abc", "", {"a": "1"}]
    assert "would parse the JSON text" in tool.load("t", lines(strings), status=1)
    assert tool.rows("t") == []
    tool.load("t", lines(kept), "--strict")
    assert [v for _, v in tool.rows("t")] == kept
    assert "column v: 3 values parsed" in tool.load("t", lines(strings), "--lenient")
    assert [v for _, v in tool.rows("t")][:4] == [12, None, True, [1]]


def test_inferred_types_hold_their_values(tool):
    columns = [
        ["123456789012.123456", "NaN"],
        ["1e-400", "1"],
        ["12E3", "45E1"],
        ["1", "n/a"],
        ["2024-01-01 10:00-11:00", "2024-01-02 10:00-11:00"],
    ]
    rows = [[k, *values] for k, values in enumerate(zip(*columns, strict=True))]
    text = "k,a,b,c,d,e\n" + "".join(",".join(map(str, row)) + "\n" for row in rows)
    tool.load("t", text, "--create", "--strict")
    assert tool.rows("t") == rows

    values = [True, 1, "maybe", {"a": [None]}, ""]
    text = "\n".join(json.dumps({"k": k, "v": v}) for k, v in enumerate(values))
    assert "`v` JSON" in tool.load("j", text, "--create", "--strict")
    assert [repr(v) for _, v in tool.rows("j")] == list(map(repr, values))
    assert "keeps apart" in tool.load("u", '{"k":1,"v":true}{"k":2,"v":"1"}', "--create", status=1)
    assert "`v` JSON" in tool.load("unsorted", '{"v":true}{"v":1}', "--create")
    assert "v twice" in tool.load("u", '{"v":1,"v":2}', "--create", "--strict", status=1)
    assert "v twice" in tool.load("j", '{"v":1,"v":2}', "--lenient")
    assert "holds at most" in tool.load("u", f"k,v\n1,{'x' * 1100000}\n", "--create", status=1)


def test_header_is_no_row_and_no_row_a_header(tool):
    countries = "Country,ID\nAngola,AO\nIndonesia,ID\nNorway,NO\n"
    titled = 'Sales, "draft\n\nday,n\n2024-01-01,1\n2024-01-02,2\n'
    units = "day,n\nUTC,pieces\n2024-01-01,1\n2024-01-02,2\n"
    sales = [["2024-01-01", 1], ["2024-01-02", 2]]
    for i, (content, flags, rows) in enumerate(
        [
            (countries, [], [["Angola", "AO"], ["Indonesia", "ID"], ["Norway", "NO"]]),
            ("1,5;2,5\n3,5;4,5\n5,5;6,5\n", [], [[1.5, 2.5], [3.5, 4.5], [5.5, 6.5]]),
            ("district,2020\na,17\nb,4\n", [], [["a", 17], ["b", 4]]),
            ("Ann,Oslo\nBob,Rome\n", ["--first-line", "data"], [["Ann", "Oslo"], ["Bob", "Rome"]]),
            ("1,a;b\n2,c;d\n", ["--separator", ","], [[1, "a;b"], [2, "c;d"]]),
            (titled, ["--skip-lines", "2"], sales),
            (
                gzip.compress(b"Sales,\nday,n\n2024-01-01,1\n2024-01-02,2"),
                ["--skip-lines", "1"],
                sales,
            ),
            (units, ["--header-lines", "2"], sales),
        ]
    ):
        if flags and flags[0] != "--skip-lines":  # a title above a header is found
            assert flags[0] in tool.load(f"t{i}", content, "--create", status=1), content
        tool.load(f"t{i}", content, "--create", "--strict", *flags)
        assert tool.rows(f"t{i}") == rows
    assert "--header-lines" in tool.load(f"t{i}", units + "2024-01-03,3\n", status=1)
    assert "--first-line" in tool.load("t2", "Bezirk,2021\na,18\nb,5\n", status=1)


def test_no_load_by_position_into_reordered_columns(tool):
    tool.load("t", "qty,id\n10,1\n", "--create", "--key", "id")
    assert "--columns" in tool.load("t", "30,3\n", status=1)
    assert "--columns" in tool.load("t", "a,b\n30,3\n", "--first-line=skip", status=1)
    tool.load("t", "30,3\n", "--columns", "qty,id")
    assert tool.rows("t") == [[1, 10], [3, 30]]
    tool.load("sorted", "x,id\n1e-9,1\n", "--create")
    assert "--columns" in tool.load("sorted", "2,3\n", status=1)
    tool.load("unnamed", "10,1\n", "--create", "--key", "c2")
    tool.load("unnamed", "30,3\n")
    assert tool.rows("unnamed") == [[1, 10], [3, 30]]


def test_strict_includes_strict_mode(tool):
    tool.c.sql("CREATE DATABASE d")
    tool.c.create_table("t", "k INT, d DATE, s STRING")
    assert "nothing was loaded" in tool.load("t", "1,25/12/24,a\n", "--strict", status=1)
    tool.load("t", "1,,\n", "--strict", "-Hstrict_mode:true", status=1)
    tool.load("t", '1,,\n2,"",""\n', "--strict")
    assert tool.rows("t") == [[1, None, None], [2, None, ""]]


def test_empty_fields_are_null_in_expressions_and_generated_keys(tool):
    tool.c.sql("CREATE DATABASE d")
    tool.c.create_table("t", "k BIGINT NOT NULL AUTO_INCREMENT, v INT", "UNIQUE")
    for value in "cast(a AS INT)", "a * 100 + b", "year(a)":
        flags = "--ignore-unknown", "--first-line=data", f"--columns=k,a,b,v={value}"
        assert "warning" not in tool.load("t", "100,,1\n", *flags, f"--label={value[0]}")
        tool.load("t", "101,,1\n", *flags, "-Hstrict_mode:true", status=1)
    for columns in "k,a,b,v=a+b", "k,a,b,v=cast(concat(ifnull(a+0,1),b) AS INT)", "a,k,v,k=k+0":
        flags = "--ignore-unknown", "--first-line=data", f"--columns={columns}"
        body = "1,,1\n" if columns.startswith("a") else "1,,x\n"
        assert "could not compute" in tool.load("t", body, *flags, status=1)
    assert tool.rows("t") == [[100, None]]
    tool.load("t", "k,v\n,1\n,2\n")
    tool.load("t", "k,v\n,3\n", "--strict")
    tool.load("t", "k,v\nx,4\n", status=1)
    assert sorted(v for k, v in tool.rows("t") if k != 100) == [1, 2, 3]


def test_empty_field_is_null_in_a_nullable_column(tool):
    tool.c.sql("CREATE DATABASE d")
    for table, definition in {
        "u": "(k VARCHAR(9), a STRING DEFAULT 'x', b STRING NOT NULL) UNIQUE KEY(k) "
        "PROPERTIES ('enable_unique_key_merge_on_write' = 'true')",
        "g": "(k VARCHAR(9), a STRING REPLACE, b STRING REPLACE_IF_NOT_NULL) AGGREGATE KEY(k)",
        "p": "(k VARCHAR(9), a VARCHAR(9), b ENUM('x')) DUPLICATE KEY(k, a) "
        "PARTITION BY LIST(a) (PARTITION blank VALUES IN (''))",
    }.items():
        tool.c.sql(f"CREATE TABLE {table} {definition}", "d")

    def stored(table, text, *flags):
        assert "warning" not in tool.load(table, text, "--overwrite", *flags)
        return tool.rows(table)

    blank = 'k,a,b\n"",,\n'  # without the quotes, the row would be left out
    for flags in [], ["--lenient"], ["--strict"], ["--columns=k,a,b", "--first-line=skip"]:
        assert stored("u", blank, *flags) == [["", None, ""]]
    assert stored("u", 'k,a,b\n"","",""\n"q",,"r"\n') == [["", "", ""], ["q", None, "r"]]
    assert stored("u", '{"k": "", "a": "", "b": ""}') == [["", "", ""]]
    assert stored("g", blank) == [["", None, None]]
    assert stored("p", "k,a,b\n,,x\n") == [[None, "", "x"]]
    assert stored("u", "k,a,b\n,x,\n") == [["", "x", ""]]
    for flag in "--keep-empty", "-Hempty_field_as_null:false":
        assert stored("u", blank, flag) == [["", "", ""]]
    tool.load("u", blank, "-Hpartial_columns:true", "--label=partial")
    assert tool.rows("u") == [["", None, ""]]
    assert stored("u", "\t\t\n", "--raw") == [["", "", ""]]

    # Expressions see the empty string.
    skip = "--first-line=skip"
    assert stored("u", blank, skip, "--columns=k,x,b,a=x") == [["", "", ""]]
    assert stored("u", blank, skip, "--columns=k,a,x,b=concat(a,x,'!')") == [["", None, "!"]]
    assert stored("u", blank, "--where=a = ''", "--partitions=u") == [["", None, ""]]
    tool.load("u", blank, "-Hmerge_type:MERGE", "-Hdelete:a = ''", "--label=delete")
    assert tool.rows("u") == []

    check = "--check=SELECT k FROM u WHERE a IS NULL"
    assert "Check failed" in tool.load("u", blank, check, "--label=checked", status=1)
    for label in [], ["--label=blank"]:
        assert "Loaded 1 row" in tool.load("g", "k,a,b\nnew,,\n", "--keep-empty", *label)
        assert "Already" in tool.load("g", "k,a,b\nnew,,\n", *label)


def test_new_table_allows_the_partial_update(tool):
    for table, header in (
        ("t", "-Hpartial_columns:true"),
        ("u", "-Hunique_key_update_mode: UPDATE_FIXED_COLUMNS"),
    ):
        assert "with --key" in tool.load(table, "id\n1\n", "--create", header, status=1)
        tool.load(table, "id,a,b\n1,2,3\n", "--create", "--key=id", header)
        tool.load(table, "id,b\n1,4\n", header)
        assert tool.rows(table) == [[1, 2, 4]]


def test_no_flag_is_ignored_silently(tool):
    tool.load("t", "id,v\n1,a\n", "--create")
    tool.load("u", "v,id,n\na,1,1\n", "--create", "--key=id,n")
    for table, key in ("t", "id"), ("u", "id"), ("u", "id,v"), ("u", "id,n,v"):
        assert "UNIQUE key" in tool.load(table, "id\n1\n", "--create", "--key", key, status=1)
    assert "exists" in tool.load("u", "id,n\n1,2\n", "--create", "--key=N,id")
    for flag, *others in [
        ["--quote='"],
        ["--first-line=skip"],
        ["--skip-lines=1"],
        ["--header-lines=2"],
        ["--encoding=latin1"],
        ["--ignore-unknown", "--columns=id", "--lenient"],
    ]:
        output = tool.load("t", '\ufeff{"id":2}', "--dry-run", flag, *others)
        assert f"warning: {flag.split('=')[0]} has no effect" in output
    output = tool.load("t", "id\n2\n", "-n", "-Hstrictmode:true", "-HStrict_Mode:true")
    assert re.findall("-H (.*) is no header", output) == ["strictmode"]
    for flags in ["-fjson", "-s,"], ["-Dother"], ["-j0"], ["--header-lines=2", "--first-line=data"]:
        tool.load("t", "id\n2\n", *flags, status=2)
    for flag in "--ignore-unknown", "--parallel=2", "--encoding=latin1", "--skip-lines=1":
        output = tide.run("tidegate", "load", "--raw", "d.t", os.devnull, flag, status=2)
        assert f"{flag.split('=')[0]} cannot be used with --raw" in output
    assert tool.rows("t") == [[1, "a"]]


def test_raw_decides_however_the_table_is_named(tool, tmp_path):
    def load(*args):
        command = [f"{tide.BIN}/tidegate", "load", *args, "-s,", tmp_path / "rows"]
        return subprocess.run(command, capture_output=True, text=True, check=True)

    tool.c.sql("CREATE DATABASE d")
    tool.c.create_table("t", "k INT, v STRING")
    (tmp_path / "rows").write_text('1,"tea"\n')
    names = ["d.t"], ["-Dd", "t"], ["-Dd", "d.t"], ["-Dd", "-tt"]
    for name in names:
        load(*name)
    assert tool.rows("t") == [[1, "tea"]]
    for name in names:
        assert load("--raw", *name).stderr == ""
    assert tool.rows("t") == [[1, "tea"]] + 4 * [[1, '"tea"']]


def test_names_that_columns_cannot_have(tool):
    question = "Wie zufrieden sind Sie, alles in allem, mit der Qualität Ihrer Ärzte"
    names = [question + " (2023)?", question + "'s \\ (2024)?", "two\nlines", "a", "A", "a_5", "id"]

    def as_csv(names, values):
        return ",".join(f'"{name}"' for name in names) + "\n" + ",".join(map(str, values))

    output = tool.load("t", as_csv(names, range(7)), "--create", "--key", "id")
    assert 'field 3, "two\\nlines", is column `two lines`' in output
    schema = tool.c.coordinators[0].get("/api/d/t/_schema").json()["data"]["properties"]
    assert [column["comment"] or column["name"] for column in schema] == ["id", *names[:-1]]
    tool.load("t", as_csv(names[::-1], range(16, 9, -1)))
    tool.load("t", json.dumps({"id": 26, names[0]: 20, names[2]: 22, "A": 24}))
    assert tool.rows("t") == [
        [6, *range(6)],
        [16, *range(10, 16)],
        [26, 20, None, 22, None, 24, None],
    ]
    assert "no column" in tool.load("t", as_csv(["id", question + "!"], [1, 2]), status=1)

    tool.load("same", "x,x,x\n1,2,3\n", "--create", "--key", "x_3")
    tool.load("same", "x,x,x\n4,5,6\n")
    assert tool.rows("same") == [[3, 1, 2], [6, 4, 5]]
    for k in 1, 2:
        tool.load("hidden", f"k,__DORIS_DELETE_SIGN__,__doris_x\n{k},1,2\n", "--create")
    assert sorted(tool.rows("hidden")) == [[1, 1, 2], [2, 1, 2]]
    survey = [f"{question} {i}" for i in range(600)]
    tool.load("wide", as_csv(survey, range(600)), "--create")
    tool.load("wide", as_csv(survey[::-1], range(599, -1, -1)))
    assert tool.rows("wide") == [list(range(600))] * 2
    tool.load("keys", json.dumps({"k": 1, question: 2, "": 3}), "--create", "--strict")
    assert tool.rows("keys") == [[1, 2, 3]]


def test_encodings(tool):
    def text(word):  # characters cross the boundaries of chunks
        return "k,größe\r\n" + f"1,{word * 30001}\r\n2,é\r\n"

    for i, (word, codec, flags, pack) in enumerate(
        [
            ("a😀", "utf-16", [], bytes),
            ("a😀", "utf-32", [], gzip.compress),
            ("a😀", "utf-16-be", ["--encoding=utf-16"], bytes),
            ("€ü", "cp1252", ["--encoding=windows-1252"], bz2.compress),
            ("ÿü", "latin-1", ["--encoding=latin-1"], bytes),
        ]
    ):
        content = pack(text(word).encode(codec))
        if flags:
            assert "--encoding" in tool.load(f"t{i}", content, "--create", status=1)
        assert "`größe` STRING" in tool.load(f"t{i}", content, "--create", "--strict", *flags)
        assert tool.rows(f"t{i}") == [[1, word * 30001], [2, "é"]]
    command = [f"{tide.BIN}/tidegate", "load", "d.t0", "-"]
    piped = '\ufeff[{"k":3,"größe":"ß"}]'.encode("utf-16-be")
    assert b"UTF-16BE, JSON" in subprocess.check_output(command, input=piped)
    assert tool.rows("t0")[-1] == [3, "ß"]

    late = ("k\tgröße\n" + f"4\t{'€' * 1000}\n" * 400).encode() + b"5\t\xfc\n"
    for content, flags, message in [
        (late, [], "line 402 is not UTF-8"),
        (late, ["--max-filter-ratio=1"], "--encoding"),
        (text("ü"), ["--encoding=latin1"], "looks like UTF-8"),
        (text("ü").encode("utf-16")[:-1], [], "not valid UTF-16LE"),
        (b"4,\x81\n", ["--encoding=cp1252"], "not valid cp1252 at byte 3"),
    ]:
        assert message in tool.load("t0", content, *flags, status=1)
    tool.load("t0", "4,a\n", "--encoding=utf-8//IGNORE", status=2)
    assert "skipped 1" in tool.load("t0", late, "--encoding=utf-8", "--max-filter-ratio=0.1")


def test_nothing_is_lost_silently(tool):
    tool.c.sql("CREATE DATABASE d")
    tool.c.create_table("t", "k INT, s VARCHAR(2), p DECIMAL(5,1)")
    lossy = "1,abc,n/a\n2,ab,1.25\n3,,\n4,ab,?\n9,abc,x\n"
    for content, flags, message in [
        (lossy, [], "nothing was loaded"),
        ("k,s,q\n1,a,2\n", [], 'no column "q"'),
        ("x,y,z\n1,a,2\n", [], "--first-line"),
        ('{"k":1}\n' * 150000 + '{"q":2}', [], 'no column "q"'),
        ('{"k":1}\n{"K":2}', [], "name the same column"),
        (["1,a,1\n", "2,a,1\n3,a\n", "4,a,1\n"], [], "Column count mismatch"),
        (gzip.compress(b"1,a,1\n")[:-4], [], "f0"),
        ("1,a,1\n".encode("utf-16-le"), [], "--encoding utf-16"),
    ]:
        assert message in tool.load("t", content, *flags, status=1)
    tool.load("t", lossy, "--dry-run")
    assert tool.rows("t") == []
    assert sorted(
        re.findall("column (.*)", tool.load("t", lossy, "--lenient", "--where", "k < 9"))
    ) == [
        'p: 1 value rounded, such as "1.25"',
        'p: 2 values became NULL, such as "n/a"',
        's: 1 value truncated, such as "abc"',
    ]
    assert tool.rows("t") == [[1, "ab", None], [2, "ab", 1.3], [3, None, None], [4, "ab", None]]
    assert "skipped 1 bad row" in tool.load("t", "5,a,1\n6\n", "--max-filter-ratio", "0.5")


def test_columns_without_a_field_are_named(tool):
    tool.load("t", "k,a,b,c,d,e,f,g\n1,1,1,1,1,1,1,1\n", "--create", "--key", "k")
    assert "; no field for b, g\n" in tool.load("t", "k,A,c,d,e,f\n2,2,2,2,2,2\n")
    assert "; no field for a, b, c, d, e and 2 more\n" in tool.load("t", '{"k":3}')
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
    tool.load("t", files, "--create", "--key", "k", "--shared-keys=allow")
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

    for body in "k\n1\n", "k\n2\n":
        tool.load("t", body, "--create")
    tool.c.sql("REVERT TABLE d.t VERSION 2")
    assert "Already loaded" in tool.load("t", "k\n1\n", "--create")
    assert "which was reverted" in tool.load("t", "k\n2\n", "--create")
    assert tool.rows("t") == [[1]]
    tool.c.sql("DROP TABLE d.t")

    tool.c.begin("left_open", preemptible="true")  # as a killed run leaves it
    for expected in "Loaded", "Already used: label left_open":
        assert expected in tool.load("t", "k\n1\n", "--create", "-lleft_open")
    tool.c.sql("TRUNCATE TABLE d.t")
    assert "If its rows have been removed" in tool.load("t", "k\n1\n", "-lleft_open")
    assert tool.rows("t") == []
    assert "the same table" in tool.load("u", "k\n1\n", "--create", "-lleft_open", status=1)


def test_label_of_another_input(tool):
    first, second = "k,v\n1,a\n", "k,v\n2,b\n3,c\n"
    tool.load("t", first, "--create", "-lfirst")
    error = tool.load("t", second, "-lfirst", status=1)
    assert "stored 1 row in table d.t from an input of 8 bytes, but this input has 12" in error
    columns = {"k": [4], "v": ["d"]}
    retries = [
        ([first, "", second],),
        ("",),
        (second, "--where", "k > 2"),
        (second + "x,y\n", "--max-filter-ratio=0.5"),
        (gzip.compress(second.encode()),),
        (gzip.compress(second.encode("utf-16")),),
        ("title\n" + second + "4,d\n", "--skip-lines=1"),
        (parquet(columns),),
        (stream(columns),),
    ]
    for i, arguments in enumerate(retries):
        for expected in "Loaded", "Already used":
            assert expected in tool.load("t", *arguments, f"-lretry{i}")
        assert "this input has 8;" in tool.load("t", first, f"-lretry{i}", status=1)


def test_label_of_a_corrected_input(tool):
    first, second, corrected = "k,v\n1,a\n", "k,v\n2,b\n", "k,v\n2,c\n"
    tool.load("t", [first, second], "--create", "-la_b", "-H", "comment: " + "é" * 200)
    assert "Already used" in tool.load("t", [second, first], "-la_b")
    error = tool.load("t", [first, corrected], "-la_b", status=1)
    assert "label a_b has stored an input with other contents or flags in table d.t" in error
    assert "or flags" in tool.load("t", [first, second], "-la_b", "--where", "k > 1", status=1)
    for expected in "Loaded", "Already used":
        assert expected in tool.load("t", first, "-lall", "--overwrite")
    tool.c.load_ok("t", "300\tabc\n", {"label": "plain", "comment": "without a digest"})
    assert "Already used" in tool.load("t", first, "-lplain")


def test_running_again_after_a_partition_was_replaced(tool):
    tool.c.sql("CREATE DATABASE IF NOT EXISTS d")
    tool.c.sql(
        "CREATE TABLE d.t (k INT NOT NULL) DUPLICATE KEY(k) PARTITION BY RANGE(k) "
        "(PARTITION low VALUES LESS THAN ('10'), PARTITION high VALUES LESS THAN ('20')) "
        "DISTRIBUTED BY HASH(k) BUCKETS 2"
    )
    assert "Loaded 1 row" in tool.load("t", "k\n1\n")
    tool.c.load_ok("t", b"11\n", {"overwrite": "true", "partitions": "high"})
    assert "Already loaded" in tool.load("t", "k\n1\n")
    tool.c.sql("TRUNCATE TABLE d.t PARTITION (low)")
    tool.c.load_ok("t", b"12\n", {"overwrite": "true", "partitions": "high"})
    assert "may have removed its rows" in tool.load("t", "k\n1\n", status=1)


def test_sets_that_share_a_file(tool):
    def load(names, *flags, status=0):
        paths = [tool.directory / name for name in names]
        return tide.run("tidegate", "load", "d.t", *paths, *flags, status=status)

    (tool.directory / "copy").mkdir()
    for name in [*"abcdefghi", "copy/g"]:
        (tool.directory / name).write_text(f"k,v\n1,{name[-1]}\n")
    load("a", "--create")
    load("bc")
    for names, loaded in ("ad", 1), ("bcd", 0), ("dc", 0), ("b", 0):
        assert load(names).count("Already loaded") == len(names) - loaded
    txn = re.search(r"transaction (\d+)", load("ef", "--two-phase"))[1]
    abort = {"txn_operation": "abort", "txn_id": txn}
    tide.request(tool.c.address(), "PUT", "/api/d/_stream_load_2pc", b"", abort)
    assert "Loaded 2 rows" in load("def")
    load("ah", "--label", "again")
    assert "the same contents" in load(["g", "copy/g", "h"])
    assert sorted(v for _, v in tool.rows("t")) == list("aabcdefgh")


def test_label_names_the_first_file(tool):
    paths = [tool.directory / name for name in ("z.csv", "März 1" + "x" * 200)]
    for i, path in enumerate(paths):
        path.write_text(f"k\n{i}\n")
    output = tide.run("tidegate", "load", "d.t", *paths, "--create")
    label = re.search(r"label (M__rz_1x{57}-[0-9a-f]{24})\)", output)[1]
    assert "Loaded" not in tide.run("tidegate", "load", "d.t", *paths[::-1])
    assert f" label={label} " in tool.c.participants[0].log()


def test_bad_rows_in_a_new_table(tool):
    start = 'k,v\n1,"two\nlines"\n\n' + f"1,{'x' * 1000}\n" * 2200  # three windows
    assert "line 2205 has 1 field instead of 2" in tool.load(
        "t", start + "1.5\n", "--create", status=1
    )
    assert "line 3 has 3 fields" in tool.load("t", "k,v\n1,a\n2,b,c\n3,d\n", "--create", status=1)
    assert "`k` DECIMAL" in tool.load("t", "k,v\n1,a\n1.5,b\n", "--create")
    assert "skipped 1" in tool.load("u", "k,v\n1,a\n2\n", "--create", "--max-filter-ratio=0.5")
    assert "skip them with --max-filter-ratio" in tool.load(
        "v", '{"k":1}\n{"k":\n', "--create", status=1
    )


def test_file_that_changes(tool):
    """Opening the pipe returns once the command has read the file before it."""
    file, pipe = tool.directory / "file", tool.directory / "pipe"
    file.write_text("k\n1\n")
    os.mkfifo(pipe)
    command = [f"{tide.BIN}/tidegate", "load", "d.t", file, pipe, "--create"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
        with open(pipe, "w") as out:
            file.write_text("k\n2\n")
            out.write("k\n3\n")
        assert "the file changed" in process.stderr.read()
    assert process.returncode == 1 and "Not Found" in str(tool.rows("t"))


@pytest.mark.long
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


def test_script_with_versioned_comments(tool):
    script = "/*M!999999 SELECT 0 */; /*!50001 SELECT */ /*!50001 ';' a */; /*M! SELECT 2 b */"
    assert tide.run("tidegate", "sql", script).split() == ["a", ";", "b", "2"]
    setting = "/*!40103 SET TIME_ZONE='+00:00' */; SELECT 1"
    assert "need a session" in tide.run("tidegate", "sql", setting, status=1)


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
    real_file = str(next(Path("/usr/share/unicode").rglob("UnicodeData.txt")))
    bar = rb"\[#* +\] +\d+ %"  # whether it has a mark yet depends on the size of libcurl's reads
    on_terminal(
        ["load", "d.t", real_file, "--create", "--text", "c9"],
        [(rb"no header.*%b.*Loaded" % bar, b"")],
    )
