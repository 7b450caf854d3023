# SPDX-License-Identifier: Apache-2.0
"""Files as people save them give the table of a clean file, or a message whose remedy works."""

import gzip
import io
import itertools
import json
import re
import shlex
import subprocess
import sys
import zipfile

import pytest

import tide
from arrow_streams import stream

NUMBERS = itertools.count()


class Table:
    def __init__(self, c, directory):
        self.c, self.directory, self.name = c, directory, f"t{next(NUMBERS)}"

    def load(self, content, *flags, status=0):
        path = self.directory / f"file{next(NUMBERS)}"
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        flags = f"--url={self.c.address()}", f"--label={path.name}", *flags
        return tide.run("tidegate", "load", f"d.{self.name}", path, *flags, status=status)

    def refuse(self, content, message, *flags):
        """Returns the first flag that the error recommends, with its value."""
        output = self.load(content, *flags, status=1)
        assert message in output, content
        remedy = re.search(r"--[a-z-]+ ('[^']*'|\d+)", output)
        return shlex.split(remedy[0]) if remedy else None

    def records(self):
        path = f"/api/d/{self.name}/_scan?order=key"
        lines = tide.request(self.c.address(), "GET", path).text().splitlines()
        return [json.loads(line) for line in lines]


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1, tide.WAIT_VISIBLE) as cluster:
        yield cluster


@pytest.fixture
def table(c, tmp_path):
    return Table(c, tmp_path)


def test_respelled_names_find_their_columns(table):
    def record(n):
        return [{"id": 1, "unit_price": n, "Währung": "EUR"}]

    table.load("id,unit_price,Währung\n1,0,EUR\n", "--create", "--key=id")
    forms = [
        "ID,Unit Price,WÄHRUNG\n1,1,EUR\n",
        "Wa\u0308hrung,unit-price,id\nEUR,2,1\n",
        '{"id":1,"unitPrice":3,"WÄHRUNG":"EUR"}',
        stream({"id": [1], "Unit Price": [4], "WÄHRUNG": ["EUR"]}),
    ]
    for n, form in enumerate(forms, 1):
        assert "ALTER" not in table.load(form, "--evolve")
        assert table.records() == record(n)
    table.c.load_ok(
        table.name, stream({"id": [1], "UnitPrice": [5], "währung": ["EUR"]}), {"format": "arrow"}
    )
    assert table.records() == record(5)
    headers = {"format": "csv_with_names", "column_separator": ","}
    table.c.load_ok(table.name, "Id,Unit Price,WÄHRUNG\n1,6,EUR\n".encode(), headers)
    assert table.records() == record(6)


def test_an_equal_name_goes_before_a_respelled_one(table):
    table.load("id,unit_price\n1,0\n", "--create", "--key=id")
    forms = [
        "id,Unit Price,unit_price\n1,9,1\n",
        '{"id":1,"Unit Price":9,"unit_price":2}',
        stream({"id": [1], "Unit Price": [9], "unit_price": [3]}),
    ]
    for n, form in enumerate(forms, 1):
        assert 'no column "Unit Price"' in table.load(form, status=1)
        table.load(form, "--ignore-unknown")
        assert table.records() == [{"id": 1, "unit_price": n}]


def zipped(files):
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return out.getvalue()


HEADER, TEA, JAM = "id,item,amount\n", "1,tea,5\n", "2,jam,4\n"
CLEAN = HEADER + TEA + JAM
RECORDS = [{"id": 1, "item": "tea", "amount": 5}, {"id": 2, "item": "jam", "amount": 4}]
PAGE = json.dumps({"data": RECORDS, "has_more": False})
METADATA = {"a/": "", "__MACOSX/a/._x.csv": "\0\5", "a/.DS_Store": "\0"}
# Each has the notice that it must cause, if any.
SAVED = {
    "empty rows": (HEADER + TEA + ",,\n" + JAM + " , ,\n,,", "3 empty rows, the first in line 3"),
    "empty rows, CRLF": ((CLEAN + ",,\n").replace("\n", "\r\n"), "1 empty row, in line 4"),
    "empty rows, CR": ((CLEAN + ",,\n").replace("\n", "\r"), "1 empty row, in line 4"),
    "empty rows, tabs": (gzip.compress((CLEAN + ",,\n").replace(",", "\t").encode()), "empty"),
    "empty first row": (",,\n" + CLEAN, None),
    "title": ('Sales, "draft\n\n' + CLEAN, "1 line above the header"),
    "padded titles": ("Sales,,\nMarch 2026,,\n,,\n" + CLEAN, "2 lines above the header"),
    "title with a comma": ("Sales, March\n" + CLEAN.replace(",", ";"), "Sales, March"),
    "sep": ("\ufeffsep=;\r\n" + CLEAN.replace(",", ";"), None),
    "joined files": (HEADER + TEA + "\ufeff" + HEADER + JAM, "1 repeated header, in line 3"),
    "nameless columns": (CLEAN.replace("\n", ",,\n"), None),
    "nameless first column": ("".join("," + line for line in (HEADER, TEA, JAM)), None),
    "longer header": ("id,item,amount,\n" + TEA + JAM, None),
    "longer rows": (HEADER + (TEA + JAM).replace("\n", ",\n"), None),
    "spaces": ('"id", "item", "amount"\n1, "tea", 5\n2, jam, 4\n', None),
    "space before a quote": (HEADER + '1, "tea",5\n' + JAM, None),
    "zip": (zipped({**METADATA, "a/März.csv": CLEAN, "Thumbs.db": "x"}), None),
    "zip of JSON": (zipped({"a.json": json.dumps(RECORDS)}), None),
}


@pytest.mark.parametrize("name", SAVED)
def test_a_saved_file_gives_the_clean_table(table, name):
    content, notice = SAVED[name]
    definition = table.load(CLEAN, "--create", "--key=id", "--dry-run").partition("CREATE")[2]
    created = table.load(content, "--create", "--key=id")
    assert definition in created and table.records() == RECORDS
    table.c.sql(f"TRUNCATE TABLE d.{table.name}")
    for output in created, table.load(content, "--quiet"):
        assert notice in output if notice else "notice" not in output
    assert table.records() == RECORDS


def test_extras_far_into_a_file(table):
    rows = "".join(f"{n},{'é' * 100},1\n" for n in range(3, 12000))
    extras = ",,\n" + HEADER + '2, "j,\n,,\nm",4\n'
    remedy = table.refuse(HEADER + TEA + rows + extras + "Total,,9\n", "line 12005, ", "--create")
    table.load(HEADER + TEA + rows + extras + "Total,,9\n", "--create", "--key=id", *remedy)
    records = table.records()
    assert len(records) == 11999 and records[1] == {"id": 2, "item": "j,\n,,\nm", "amount": 4}
    table.refuse(HEADER + ",,\n" + HEADER + "x,y,1\nTotal,,1\n", "line 4: column(id)")
    table.refuse(
        "id,item,amount,\n" + rows.replace("\n", ",\n") + "1,a,1,b\nTotal,,1,\n", "without a name"
    )


def test_titles_in_a_table_of_text(table):
    table.load("name,city\nAnn,Rome\n", "--create", "--key=name")
    table.load("Customers,\nAccount,7,EUR\nPeriod,March,2026\nName,City\nBob,Bern\n")
    joined = "Cy,Graz\nname,city\nDee,Oslo\n"
    assert table.refuse(joined, "line 2 looks like the header") == ["--skip-lines", "1"]
    table.refuse("name,city\nCy,Graz\ncity,name\nOslo,Dee\n", "names in another order")
    assert [record["name"] for record in table.records()] == ["Ann", "Bob"]


def test_a_preamble_that_could_be_a_table_is_declared_once(table):
    preamble = "Account,7\nPeriod,March\n\n"
    remedy = table.refuse(preamble + CLEAN + "3,oil,1\n4,egg,2\n", "line 4 looks like", "--create")
    table.load(preamble + HEADER + TEA, "--create", "--key=id", *remedy)
    headers = {"format": "csv_with_names", "column_separator": ","}
    table.c.load_ok(table.name, preamble + HEADER + JAM, headers)
    assert table.records() == RECORDS
    assert "skip_lines" in table.c.load(table.name, CLEAN + CLEAN, headers)["Message"]
    table.refuse(TEA + JAM + TEA + JAM, "--skip-lines 0")
    table.c.load_ok(table.name, CLEAN, {**headers, "skip_lines": "0"})
    table.load(CLEAN)
    assert table.records() == RECORDS


def test_one_column_that_repeats_its_name(table):
    table.refuse("name\nAnn\nname\n", "--first-line names", "--create")
    table.load("name\nAnn\nname\n", "--create", "--first-line=names")
    assert table.records() == [{"name": "Ann"}, {"name": "name"}]


@pytest.mark.parametrize(
    "footer",
    ["Total,,9\n,,\n", "Summe:,,9\n\nPrinted on 1 March\n", "End of report\n"],
)
def test_a_footer_is_refused_until_it_is_declared(table, footer):
    remedy = table.refuse(CLEAN + footer, "line 4, ", "--create")
    assert "at the end" in table.load(CLEAN + footer, "--create", "--key=id", *remedy)
    assert table.records() == RECORDS
    table.c.sql(f"TRUNCATE TABLE d.{table.name}")
    assert "at the end" in table.load(HEADER + TEA + footer, "--quiet")
    headers = {"format": "csv_with_names", "column_separator": ","}
    table.c.load_ok(table.name, HEADER + JAM + footer, headers)
    assert table.records() == RECORDS

    without = CLEAN + "3,oil,1\n"
    assert "looks like a row" in table.c.load(table.name, without, headers)["Message"]
    table.load(without, *table.refuse(without, "looks like a row"))
    assert len(table.records()) == 3


@pytest.mark.parametrize("footer", [",,9", ",Summe:,9\n", "End of report,,\n"])
def test_a_footer_with_the_fields_of_a_row_is_declared_each_time(table, footer):
    remedy = table.refuse(CLEAN + footer, "line 4, ", "--create")
    table.load(CLEAN + footer, "--create", "--key=id", *remedy)
    table.refuse(HEADER + TEA + footer, "looks like a row")
    table.refuse(HEADER + TEA + footer, "SET ('skip_last_lines' = '')", *remedy)
    table.c.sql(f"ALTER TABLE d.{table.name} SET ('skip_last_lines' = '')")
    table.load(HEADER + TEA + footer, *remedy)
    assert table.records() == RECORDS


def test_a_row_that_is_cut_off_is_no_footer(table):
    start = "day;text;n\n2026-01-30;a;1\n"
    headers = {"format": "csv_with_names", "column_separator": ";"}
    table.load(start + "Total;;1\n", "--create", "--skip-last-lines=1")
    for cut in "2026-01-31;Ren", "2026-01-31;", "2026-0", ";Ren":
        table.refuse(start + cut, "the file is complete")
        assert "looks like a row" in table.c.load(table.name, start + cut, headers)["Message"]
    table.load(start + "1 record\n")
    table.c.load_ok(table.name, start + "Printed;2026-01-31\n", headers)
    assert len(table.records()) == 3


def test_a_row_that_is_cut_off_in_text_is_no_footer(table):
    start = "firm;city;n\nAcme;Oslo;1\n"
    headers = {"format": "csv_with_names", "column_separator": ";"}
    table.load(start + "End of report\n", "--create", "--skip-last-lines=1")
    for cut in "Be", "Beta;", "Beta;Ro", '"Beta; Lt', "Total Ener", ";Ro":
        table.refuse(start + cut, "the file is complete")
        assert "looks like a row" in table.c.load(table.name, start + cut, headers)["Message"]
    for footer in "End of report\r\n", "Total;1":
        table.load(start + footer)
        table.c.load_ok(table.name, start + footer, headers)
    assert len(table.records()) == 5


def test_a_count_below_a_column_of_text_is_a_footer(table):
    content = "name,n\ntea,5\n1\n"
    table.load(content, "--create", "--skip-last-lines=1")
    table.load(content)
    table.c.load_ok(table.name, content, {"format": "csv_with_names", "column_separator": ","})
    assert table.records() == [{"name": "tea", "n": 5}] * 3


def test_flags_that_repeat_the_table_drop_no_rows(table):
    flags = "--create", "--key=id", "--skip-lines=1", "--skip-last-lines=1"
    table.load(f"Report\n{HEADER}{TEA}Total,,5\n", *flags)
    table.refuse(f"Report\n{HEADER}{JAM}", "--skip-last-lines 0", *flags)
    headers = {"format": "csv_with_names", "column_separator": ",", "skip_last_lines": "1"}
    response = table.c.load(table.name, f"Report\n{HEADER}{JAM}", headers)
    assert "looks like a row" in response["Message"]

    untitled = f"3,oil,1\n{JAM}Total,,5\n"
    table.refuse(untitled, "SET ('skip_lines' = '')", *flags)
    table.c.sql(f"ALTER TABLE d.{table.name} SET ('skip_lines' = '')")
    table.load(untitled, *flags)
    assert table.records() == RECORDS


@pytest.mark.parametrize(
    "row", [";Bob;5", "Total Energies;2;5", "Acme Ltd;;", "TOTAL;4.2.2026;", ";TOTAL;71"]
)
def test_remembered_lines_are_never_rows(table, row):
    header, first = "firm;who;n\n", "Acme;Ann;1\n"
    table.load(header + first + "Total;;1\n", "--create", "--skip-last-lines=1")
    headers = {"format": "csv_with_names", "column_separator": ";"}
    assert "looks like a row" in table.c.load(table.name, header + first + row, headers)["Message"]
    table.refuse(header + first + row, "looks like a row")
    table.c.sql(f"ALTER TABLE d.{table.name} SET ('skip_lines' = '1', 'skip_last_lines' = '0')")
    assert "skip_lines" in table.c.load(table.name, f"{row}\n{header}{first}", headers)["Message"]
    assert len(table.records()) == 1


def test_totals_are_left_out_on_the_second_day_even_with_a_date(table):
    content = "Datum;Name;Betrag\n31.01.2026;a;2,50\n30.01.2026;b;1,00\nSumme;31.01.2026;3,50\n"
    table.load(content, "--create", "--skip-last-lines=1")
    table.load(content.replace(";a;", ";c;"))
    assert sorted(record["Name"] for record in table.records()) == ["a", "b", "b", "c"]


SALES = "region,item,amount\nNorth,tea,5\nNorth,jam,4\n{}\nSouth,tea,1\nSouth,jam,2\n"


@pytest.mark.parametrize(
    "row",
    [
        "Total,,9",
        "Subtotal North,all,9",
        "North Total,,9",
        "North Total,all,9",
        ",Zwischensumme:,9",
        "Total N,,9",
        "Sum,x,9",
    ],
)
def test_subtotals_are_refused_until_a_flag_decides(table, row):
    content = SALES.format(row)
    table.refuse(content, f'line 4, "{row}", looks like a row of subtotals', "--create")
    last = row.replace("North", "South").replace("9", "3")
    output = table.load(f"{content}{last}\nGrand total,,12\n", "--create", "--subtotals=skip")
    assert "left out 3 subtotal rows, the first in line 4" in output
    assert sorted(record["amount"] for record in table.records()) == [1, 2, 4, 5]
    table.refuse(content, "--subtotals load")
    table.load(content, "--subtotals=load")
    assert len(table.records()) == 9


@pytest.mark.parametrize(
    "content",
    [
        "Grand total,,12\nNorth,tea,5\nNorth,jam,4\nSouth,tea,3\n",
        "Total,all,12\nNorth,tea,5\nNorth,jam,4\nSouth,tea,3\n",
        "Total N,,9\nNorth,tea,5\nNorth,jam,4\nTotal S,,3\nSouth,tea,1\nSouth,jam,2\n",
        "Total,all,3000\n" + f"North,{'x' * 500},1\n" * 3000,
    ],
    ids=["gap", "sum", "groups", "long"],
)
def test_totals_above_their_rows_are_refused_until_a_flag_decides(table, content):
    rows = [line for line in content.splitlines() if line.startswith(("North", "South"))]
    content = "region,item,amount\n" + content
    table.refuse(content, "line 2, ", "--create")
    table.load(content, "--create", "--subtotals=skip")
    assert len(table.records()) == len(rows)


@pytest.mark.parametrize("row", ["Total Energies,oil,9", "Total Energies,,7", "Total,tea,7"])
def test_a_first_name_like_a_label_is_a_row(table, row):
    table.load(f"region,item,amount\n{row}\nNorth,tea,5\nNorth,jam,4\n", "--create")
    assert len(table.records()) == 3


def test_subtotals_of_long_groups_are_left_out(table):
    group = "".join(f"{'x' * 500},{n},1\n" for n in range(2500))
    content = f"name,id,n\na,1,1\nb,2,2\nTotal A,,3\n{group}Total B,,2500\nc,3,3\n"
    table.load(gzip.compress(content.encode()), "--create", "--subtotals=skip")
    assert sum(record["n"] for record in table.records()) == 2506


@pytest.mark.parametrize("row", ["Total Energies,oil,9", "Total Energies,,7", "Total,tea,7"])
def test_a_name_like_a_label_is_a_row(table, row):
    table.load(SALES.format(row) + "Total Energies,gas,3\n", "--create")
    assert len(table.records()) == 6


@pytest.mark.parametrize("units", [",kg,m", ",%,€", ",%,", "-,[1],(1000 t)", ",1000 EUR,°C", ",-,"])
def test_a_row_of_units_is_refused_until_it_is_counted(table, units):
    content = f"name,a,b\n{units}\ntea,1,2\njam,3,4\n"
    remedy = table.refuse(content, f'line 2, "{units}", looks like a row of units', "--create")
    table.load(content, "--create", *remedy)
    assert table.refuse(content, "row of units") == remedy
    assert table.records() == [{"name": "jam", "a": 3, "b": 4}, {"name": "tea", "a": 1, "b": 2}]


def test_groups_of_thousands_among_integers_are_no_fractions(table):
    content = "id\tqty\n1\t1.200\n2\t3\n3\t25.000\n"
    remedy = table.refuse(content, "could separate thousands", "--create")
    table.load(content, "--create", "--key=id", *remedy)
    assert [record["qty"] for record in table.records()] == [1200, 3, 25000]


def test_a_refused_value_gets_a_remedy_that_works(table):
    table.load("id,price,day\n1,2.50,2026-01-31\n", "--create")
    table.refuse("id,price,day\n2,2.50,46053\n", "formatted as dates")
    table.refuse("id,price,day\n2,NaN,2026-01-31\n", "--null-markers")
    table.load("id,price,day\n2,NaN,2026-01-31\n", "--null-markers=NaN")
    table.refuse('[{"id":3},]', "a comma follows the last element")


def test_totals_in_an_existing_table(table):
    table.load("item,amount\ntea,5\n", "--create", "--key=item")
    content = "item,amount\njam,4\nTotal,4\n"
    table.refuse(content, "load it as a row with --skip-last-lines 0")
    table.load(content, "--skip-last-lines=0")
    assert [record["item"] for record in table.records()] == ["Total", "jam", "tea"]


def test_the_server_skips_the_end_of_a_stream(table):
    table.load(CLEAN, "--create", "--key=id")
    body = "".join(f"{n},x,1\n" for n in range(1, 100001)) + "100001,x,1\nEnd\n"
    headers = {"column_separator": ",", "skip_last_lines": "2", "compress_type": "gz"}
    response = table.c.load_ok(table.name, gzip.compress(body.encode()), headers)
    assert response["NumberLoadedRows"] == 100000
    headers["skip_last_lines"] = "50000"
    assert (
        "longer than" in table.c.load(table.name, gzip.compress(body.encode()), headers)["Message"]
    )


def test_an_envelope_is_refused_until_it_is_declared(table):
    remedy = table.refuse(PAGE, "envelope of an API, with 2 records", "--create")
    assert remedy == ["--json-root", "$.data"]
    table.load(PAGE, "--create", "--key=id", *remedy)
    assert table.records() == RECORDS
    pages = "".join(json.dumps({"data": [record], "next": 1}) + "\n" for record in RECORDS)
    for form in PAGE, pages, json.dumps(RECORDS):
        table.load(form, "--overwrite", "--evolve")
        assert table.records() == RECORDS
    table.refuse('{"error":"rate limited","id":7}', "no records at $.data", "--evolve")
    table.c.sql(f"TRUNCATE TABLE d.{table.name}")
    table.c.load_ok(table.name, PAGE, {"format": "json"})
    assert table.records() == RECORDS


def test_envelopes_and_errors_for_an_existing_table(table):
    table.load(CLEAN, "--create", "--key=id")
    error = '{"error":"rate limited","code":429}'
    for content in error, "error,code\nlimited,429\n", stream({"code": [429]}):
        for flag in "--evolve", "--ignore-unknown":
            table.refuse(
                content, "none of the table's columns", flag, "--overwrite", "--first-line=names"
            )
    nested = json.dumps({"id": 9, "the result": {"items": RECORDS[:1]}})
    table.load(nested, "--overwrite", *table.refuse(nested, "envelope", "--evolve"))
    table.load(json.dumps([{"page": 1}, RECORDS[1:]]), "--json-root=$[1]")
    assert table.records() == RECORDS
    assert "ADD COLUMN `parts`" in table.load('{"id":3,"parts":[{"n":1}]}', "--evolve")


def test_one_record_with_nested_records(table):
    record = {"id": 1, "parts": [{"n": 1}]}
    table.refuse(json.dumps(record), "--json-root '$'", "--create")
    table.load(json.dumps(record), "--create", "--json-root=$")
    assert table.records() == [record]


def test_other_containers_are_refused_by_name(table):
    for content, message in [
        (zipped({"a.csv": CLEAN, "b.csv": CLEAN}), "several files"),
        (zipped(METADATA), "without a data file"),
        (zipped({}), "without a data file"),
        (zipped({"a.csv": CLEAN})[:45], "could not read the ZIP archive"),
        (zipped({"mimetype": "application/vnd.oasis.opendocument.spreadsheet"}), "workbook"),
        (b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1" + bytes(512), "workbook"),
        ("```json\n" + PAGE + "\n```\n", "JSON below a comment"),
        ('[\n{"id": NaN}]', "line 2 is not valid JSON"),
        ('<?xml version="1.0"?>\n<orders/>\n', "XML"),
        ("<orders>\n<order>1</order>\n</orders>\n", "XML"),
    ]:
        table.refuse(content, message, "--create")
    table.load("<ID>,<CLOSE>\n1,2\n", "--create")
    assert table.records() == [{"<ID>": 1, "<CLOSE>": 2}]


def test_the_guide_loads_a_workbook(table):
    import openpyxl

    book, path = openpyxl.Workbook(), table.directory / "orders.xlsx"
    for row in ["Orders"], [], list(RECORDS[0]), *(list(record.values()) for record in RECORDS):
        book.active.append(row)
    book.save(path)
    table.refuse(path.read_bytes(), "loading.md#workbooks", "--create")
    guide = (tide.SOURCE / "docs/guide/loading.md").read_text()
    script = re.search(r"### Workbooks.*?```python\n(.*?)```", guide, re.S)[1]
    subprocess.run([sys.executable, "-c", script], cwd=table.directory, check=True)
    table.load((table.directory / "orders.csv").read_bytes(), "--create")
    assert table.records() == RECORDS
    assert "workbook" in table.c.load(table.name, path.read_bytes())["Message"]
