# SPDX-License-Identifier: Apache-2.0
"""A check passes only if it could judge every row: generated checks never pass a planted bad row.

Each round creates a random table and loads it with `tidegate load --two-phase`. A random condition for each
kind of bad value is put into every form of check. The checks must pass the good rows, and must return a row or
fail once a bad one is among them. To test another kind of bad value, add it to KINDS."""

import dataclasses
import itertools
import json
import re
import urllib.parse

import pytest

import tide

numbers = itertools.count()


@dataclasses.dataclass
class Kind:
    """Values are CSV fields. A condition on the column {c} is true for no good value."""

    type: str
    good: list[str]
    bad: list[str]
    conditions: list[str]
    index: str = "{c}"  # its term, in a table with indexes
    is_error: bool = True  # a bad value fails the query, instead of matching


KINDS = [
    Kind("STRING", ["a"], [""], ["{c} IS NULL"], is_error=False),
    Kind(
        "VARCHAR(40)",
        ["2.50", "7", "1e2", r"\N"],
        ["-$7.00", "n/a", "-7 EUR", "minus 1"],
        [
            "{c} < 0",
            "0 > {c}",
            "{c} NOT BETWEEN 0 AND 1000",
            "{c} IN (-7, -1)",
            "{c} * 2 < 0",
            "-{c} > 0",
            "{c} <=> -7",
            "abs({c}) <> {c}",
            "coalesce({c} + 0, 0) < 0",
            "ifnull({c}, 0) < 0",
            "least({c}, 1) < 0",
            "CAST({c} AS DOUBLE) < 0",
            "CAST({c} AS DECIMAL(9, 2)) < 0",
            "CASE WHEN {c} < 0 THEN 1 ELSE 0 END = 1",
            "if({c} < 0, true, false)",
            "({c} < 0) IS TRUE",
            "({c}, k) = (-7, k)",
            "{c} < -k",
        ],
        index="(CAST({c} AS DOUBLE))",
    ),
    Kind(
        "STRING",
        ["2020-02-29", "2021-01-01 12:00:00", r"\N"],
        ["12/31/2099", "2099-02-30", "soon", "01/02/03"],
        [
            "{c} > current_date",
            "{c} > now() + INTERVAL 1 DAY",
            "year({c}) > 2090",
            "datediff({c}, '2090-01-01') > 0",
            "CAST({c} AS DATE) > '2090-01-01'",
            "date({c}) > '2090-01-01'",
            "{c} + INTERVAL 1 DAY > '2090-01-01'",
            "unix_timestamp({c}) > 4000000000",
            "date_format({c}, '%Y') = '2099'",
        ],
    ),
    Kind(
        "CHAR(10)",
        ["31.12.2020"],
        ["2099-12-31", "31.02.2099"],
        ["str_to_date({c}, '%d.%m.%Y') > '2090-01-01'"],
    ),
    Kind("STRING", ["true", "1"], ["nope"], ["NOT {c}", "{c} = false", "{c} IS FALSE"]),
    Kind("STRING", ["10.0.0.1"], ["10.0.0.256"], ["{c} < CAST('1.0.0.0' AS IPV4)"]),
    Kind(
        "JSON",
        ['"{""n"": 2}"', '"{""n"": ""2.5""}"', "{}"],
        ['"{""n"": ""-$7""}"'],
        [
            "{c}->'$.n' < 0",
            "{c}->>'$.n' < 0",
            "json_extract_double({c}, '$.n') < 0",
            "CAST({c}->'$.n' AS DOUBLE) < 0",
        ],
        index="(json_extract_double({c}, '$.n'))",
    ),
    Kind("STRING", ['"{""n"": 2}"'], ["{n: -1}"], ["get_json_int({c}, '$.n') < 0"]),
    Kind(
        "INT",
        ["1", "20", r"\N"],
        ["0"],
        ["100 / {c} > 1000", "100 DIV {c} > 1000", "7 % {c} > 7", "ln({c}) < 0"],
        index="(100 / {c})",
    ),
    Kind("BIGINT", ["20200229"], ["20991331"], ["{c} > current_date", "year({c}) > 2090"]),
    Kind("DOUBLE", ["0", "2.5"], ["-4"], ["sqrt({c}) > 100", "pow({c}, 0.5) > 100"]),
    Kind("DECIMAL(9, 2)", ["0", "2.5"], ["-0.01"], ["{c} < 0", "{c} + 0 < 0"], is_error=False),
    Kind("DATE", ["2020-01-01"], [r"\N"], ["{c} IS NULL", "{c} <=> NULL"], is_error=False),
]

# {t} is the table, {v} a view of it, and {bad} the condition. Every row has 0 <= k < 1000 and p IN (1, 2).
QUERIES = [
    "SELECT k FROM {t} WHERE {bad}",
    "SELECT k FROM {t} WHERE p IN (1, 2) AND ({bad}) AND k >= 0 LIMIT 1",
    "SELECT k FROM {t} WHERE k < 0 OR ({bad}) ORDER BY k",
    "SELECT k FROM {t} WHERE NOT (p = 3 OR NOT ({bad}))",
    "SELECT k FROM {t} WHERE ({bad}) AND k NOT IN (SELECT n FROM many)",
    "SELECT count(*) n FROM {t} WHERE {bad} HAVING n > 0",
    "SELECT sum(({bad})) n FROM {t} HAVING n > 0",
    "SELECT p FROM {t} GROUP BY p HAVING count(CASE WHEN {bad} THEN 1 END) > 0",
    "SELECT ({bad}) b FROM {t} GROUP BY b HAVING b",
    "SELECT {c} FROM {t} GROUP BY {c}, k HAVING {bad}",
    "SELECT DISTINCT ({bad}) b FROM {t} HAVING b",
    "SELECT * FROM (SELECT k, ({bad}) b FROM {t}) x WHERE b",
    "SELECT k FROM (SELECT * FROM {t} ORDER BY ({bad}) DESC LIMIT 1) x WHERE k = 999",
    "SELECT k FROM (SELECT * FROM {t} UNION ALL SELECT * FROM {t}) x WHERE {bad}",
    "WITH w AS (SELECT * FROM {t} WHERE {bad}) SELECT k FROM w",
    "SELECT k FROM {v} WHERE k >= 0 AND ({bad})",
    "SELECT k FROM {t} WHERE k IN (SELECT k FROM {t} WHERE {bad})",
    "SELECT k FROM {t} WHERE EXISTS (SELECT 1 FROM {t} WHERE {bad})",
    "SELECT k FROM {t} WHERE (SELECT max(({bad})) FROM {t})",
]
READS = ["_scan?", "_scan?order=key&limit=1&columns=k&", "_range?from=1&to=3&"]
DIFFERENCE = "_changes?mode=net&"  # sees only the rows of the load
MODELS = {
    "duplicate": ("DUPLICATE", "", ""),
    "merge_on_read": ("UNIQUE", "", ", 'enable_unique_key_merge_on_write' = 'false'"),
    "merge_on_write": ("UNIQUE", "", ", 'enable_unique_key_merge_on_write' = 'true'"),
    "aggregate": ("AGGREGATE", "REPLACE", ""),
}
PLANTED_KEY = 999


@pytest.fixture(scope="module")
def c():
    """With one replica on three participants, every read fetches tablets from peers."""
    with tide.Cluster(1, 3, participant=tide.AGGRESSIVE_COMPACTION, env=tide.small_knobs()) as c:
        c.sql("CREATE DATABASE d")
        c.create_table("d.many", "n INT", replicas=1)
        c.load_ok("many", "".join(f"{-n}\n" for n in range(1, 2002)))  # too many for a list
        yield c


class Table:
    """Column c{i} has the values of KINDS[i]."""

    def __init__(self, c, rng, model, directory):
        self.c, self.rng, self.file = c, rng, directory / "rows.csv"
        self.name = f"t{next(numbers)}"
        key, rule, properties = MODELS[model]
        parts = [f"c{i} {kind.type} {rule}" for i, kind in enumerate(KINDS)]
        if rng.random() < 0.5:
            terms = [kind.index.format(c=f"c{i}") for i, kind in enumerate(KINDS)]
            parts += [f"INDEX i{i} ({term})" for i, term in enumerate(terms)]
        partitions = rng.choice(["", "AUTO PARTITION BY LIST(p) ()"])
        c.sql(
            f"CREATE TABLE d.{self.name} (p INT NOT NULL, k INT, {', '.join(parts)}) "
            f"{key} KEY(p, k) {partitions} DISTRIBUTED BY HASH(k) BUCKETS 3 "
            f"PROPERTIES ('replication_num' = '1'{properties})"
        )
        c.sql(f"CREATE VIEW d.{self.name}_view AS SELECT * FROM d.{self.name}")

    def row(self, key, bad=None):
        """`bad` maps the index of a column to its value."""
        values = [(bad or {}).get(i, self.rng.choice(kind.good)) for i, kind in enumerate(KINDS)]
        return ",".join([str(self.rng.choice([1, 2])), str(key), *values])

    def precommit(self, rows):
        """Returns the label."""
        label = f"label-{next(numbers)}"
        header = ",".join(["p", "k", *(f"c{i}" for i in range(len(KINDS)))])
        self.file.write_text("\n".join([header, *self.rng.sample(rows, len(rows)), ""]))
        flags = "--two-phase", "--label", label, "--url", self.c.address()
        tide.run("tidegate", "load", f"d.{self.name}", str(self.file), *flags)
        return label

    def finish(self, label, operation):
        assert self.c.two_phase({"label": label, "txn_operation": operation})["status"] == "Success"

    def query(self, form, column, bad, label):
        """Returns the rows, or else the error as a string."""
        table, parameter = self.name, f"?label={label}"
        if "{v}" not in form and self.rng.random() < 0.5:
            table, parameter = f"{table} FOR TRANSACTION '{label}'", ""
        text = form.format(t=table, v=f"{self.name}_view", c=column, bad=bad)
        path = f"/api/query/default_cluster/d{parameter}"
        response = tide.request(self.c.address(), "POST", path, json.dumps({"stmt": text})).json()
        return response["data"]["data"] if response["code"] == 0 else str(response["data"])

    def read(self, route, bad, label):
        parameters = urllib.parse.urlencode(
            {"label": label, "where": bad}, quote_via=urllib.parse.quote
        )
        response = tide.request(self.c.address(), "GET", f"/api/d/{self.name}/{route}{parameters}")
        return response.text().splitlines() if response.status == 200 else response.text()

    def outcomes(self, label, forms, quote=""):
        """Yields the index of a kind, a description of a check of it, and the check's result."""
        for i, kind in enumerate(KINDS):
            for form in self.rng.sample(forms, min(len(forms), tide.scale(2, 4, 99))):
                bad = self.rng.choice(kind.conditions).format(c=f"{quote}c{i}{quote}")
                if form.startswith("_"):
                    yield i, f"{form} {bad}", self.read(form, bad, label)
                else:
                    yield i, f"{form} {bad}", self.query(form, f"c{i}", bad, label)


def assert_all_fail(table, label, forms, planted):
    for i, check, result in table.outcomes(label, forms):
        described = f"{check} with {planted[i]}: {result}"
        if KINDS[i].is_error:
            assert "could not evaluate" in result, described
            assert re.findall(r"\w+", planted[i])[-1] in result, described  # it names the value
        else:
            assert isinstance(result, list) and result, described


@pytest.mark.parametrize("model", MODELS)
def test_checks_never_pass_a_bad_row(c, model, tmp_path):
    rng = tide.seeded_random(list(MODELS).index(model) + 1)
    forms = [*QUERIES, *READS]
    for _ in range(tide.scale(1, 1, 5)):
        table = Table(c, rng, model, tmp_path)
        table.finish(table.precommit([table.row(k) for k in range(40)]), "commit")
        good = [table.row(k) for k in range(30, 60)]

        label = table.precommit(good)
        for _, check, result in table.outcomes(label, [*forms, DIFFERENCE], rng.choice(["", "`"])):
            assert result == [], check
        for _, check, result in table.outcomes(label, [*forms, DIFFERENCE], '"'):
            assert isinstance(result, str) and result, check
            assert "backticks" in result or "->" in check, check  # "c"->'$' is a syntax error
        table.finish(label, "abort")

        # Each check reads one column, so one row can have a bad value of every kind.
        planted = {i: rng.choice(kind.bad) for i, kind in enumerate(KINDS)}
        label = table.precommit([*good, table.row(PLANTED_KEY, planted)])
        assert_all_fail(table, label, [*forms, DIFFERENCE], planted)

        table.finish(label, "commit")
        label = table.precommit([table.row(60)])
        assert_all_fail(table, label, forms, planted)
        table.finish(label, "abort")
