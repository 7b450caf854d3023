# SPDX-License-Identifier: Apache-2.0
"""Compares random expressions and SELECTs with MariaDB, where its dialect and Doris's agree."""

import json
import random
import re
from datetime import datetime, timedelta
from decimal import Decimal
from itertools import zip_longest

import pytest

import tide
from mysql_client import connect, query

pytestmark = pytest.mark.slow

COLUMNS = {"i": "INT", "n": "DECIMAL(9,3)", "s": "VARCHAR(40)", "t": "DATETIME"}
# @i is an integer, @n a decimal, @s a string, @t a time, @b a condition, and @k a small number.
FORMS = {
    "i": """@i + @i; @i - @i * @k; @i DIV @i; @i % @i; mod(@i, @k); - @i; abs(@i); sign(@n); @b;
        length(@s); char_length(@s); ascii(@s); instr(@s, 'a'); locate('b', @s, @k);
        year(@t); quarter(@t); month(@t); day(@t); hour(@t); minute(@t); second(@t); week(@t);
        dayofyear(@t); dayofweek(@t); weekday(@t); weekofyear(@t); datediff(@t, @t);
        unix_timestamp(@t); nullif(@i, @i); least(@i, @i); round(@i, -1);
        CASE @i WHEN 1 THEN @i WHEN 2 THEN @k END; week(@t, length(concat_ws(1, s))); week(@t, 7); yearweek(@t);
        yearweek(@t, @k); to_days(@t); time_to_sec(@t); extract(QUARTER FROM @t);
        extract(WEEK FROM @t); timestampdiff(MONTH, @t, @t); timestampdiff(YEAR, '2005-01-03', @t);
        timestampdiff(WEEK, @t, @t); timestampdiff(QUARTER, @t, t + INTERVAL i MONTH);
        field(@i, 1, @i, 3); strcmp(@s, @s); find_in_set(@s, concat_ws(',', s, 'a', ''));
        unix_timestamp(@t) DIV 300 * 300; convert(@i, SIGNED); @n DIV n; @i DIV n""",
    "n": """@n + @n; @n - @i; @n * n; @n % @n; round(@n, @k); truncate(@n, 1); floor(@n); ceil(@n);
        abs(@n); greatest(@n, @i); coalesce(@n, @i); cast(@n AS DECIMAL(30,1)); round(n / @i, 7);
        cast(sqrt(i) + ln(n) + log2(n) + log10(n) + exp(i) + pow(n, 2) AS DECIMAL(20,3))""",
    "s": """concat(@s, @i); concat_ws('-', @s, @s); upper(@s); lower(@s); substr(@s, i);
        substring(@s, i, @k); left(@s, @k); right(@s, @k); trim(@s); ltrim(@s); rtrim(@s);
        lpad(@s, @k, 'x€'); rpad(@s, 9, 'xy'); repeat(@s, @k); replace(@s, 'a', 'bb'); reverse(@s);
        substring_index(@s, 'a', i); md5(@s); sha1(@s); sha2(@s, 256); concat(crc32(@s));
        to_base64(s); if(@b, @s, @s); ifnull(@s, @s); concat(dayname(@t), monthname(@t));
        substring(@s FROM i FOR @k); trim(BOTH 'a' FROM @s); trim(TRAILING FROM @s); mid(@s, 2, @k);
        concat(makedate(year(@t), i * 50), from_days(to_days(@t)));
        concat(makedate(year(@t), 1) + INTERVAL quarter(t) QUARTER - INTERVAL 1 QUARTER);
        concat(date(date_sub(t, INTERVAL dayofweek(date_sub(t, INTERVAL 1 DAY)) - 1 DAY)));
        concat(last_day(@t), date(@t)); regexp_replace(@s, '[ab]+', '_');
        date_format(@t, '%a %b %c %D %e %f %j %k %l %r %T %U %u %V %v %w %X %x %y %%')""",
    "t": """@t + INTERVAL i DAY; date_sub(@t, INTERVAL i MONTH); @t - INTERVAL i HOUR;
        date_add(@t, INTERVAL @k YEAR); from_unixtime(unix_timestamp(@t)); greatest(@t, @t);
        timestampadd(WEEK, i, @t); date_add(date(t), INTERVAL (hour(t) * 60 + minute(t)) MINUTE);
        convert_tz(@t, '+01:00', '-05:30'); @t + INTERVAL n MINUTE;
        str_to_date(date_format(@t, '%d %M %Y %r'), '%d %M %Y %r')""",
    "b": """@i < @n; @n >= @n; @s <= @s; @t > @t; @i <=> @i; @i != @i; @b AND @b OR @b; @b XOR @b;
        NOT @b; @s IS NULL; @b IS NOT FALSE; @i IN (1, 2, @i); @i NOT IN (3, @i);
        @n BETWEEN @i AND @n; @s LIKE '%a_%'; @s NOT LIKE s; @s REGEXP '^a|b.$';
        @s LIKE '%B%%' ESCAPE 'B'; (@i, @s) < (i, @s); (@i, n) != (i, @n); (i, @i) >= (@i, 1);
        (@i, @b) IN ((1, 1), (i, 0), (2, NULL))""",
}


def expand(rng, form, depth):
    def operand(match):
        kind = match[1]
        if kind == "k":
            return str(rng.randint(1, 4))
        if depth == 0:
            return "(i > 0)" if kind == "b" else kind
        return f"({expand(rng, rng.choice(FORMS[kind].split(';')), rng.randrange(depth))})"

    return re.sub(r"@(\w)", operand, form.strip())


def random_row(rng):
    days = rng.choice([rng.randint(-7, 7), rng.randrange(365)])
    values = [
        rng.randint(-6, 6),
        Decimal(rng.randint(-9999, 9999)) / rng.choice([10, 200, 1000]),
        "".join(rng.choices("aabB €%_éÉжß", k=rng.randrange(8))),
        datetime(rng.randint(1990, 2020), 1, 1) + timedelta(days, rng.randrange(86400)),
    ]
    return [None if rng.random() < 0.1 else str(value) for value in values]


def test_same_results(cluster, mariadb):
    rng = random.Random(9)
    rows = [[str(k), *random_row(rng)] for k in range(100)]
    cases = [
        (kind, expand(rng, form, depth))
        for kind, forms in FORMS.items()
        for form in forms.split(";")
        for depth in (0, 1, 2, 2)
    ]
    values = ",".join(str(tuple(row)).replace("None", "NULL") for row in rows)
    reference = mariadb.run(f"""
        SET NAMES utf8mb4 COLLATE utf8mb4_nopad_bin, time_zone = '+00:00';
        CREATE DATABASE d COLLATE utf8mb4_nopad_bin;
        CREATE TABLE d.r (k INT, {",".join(map(" ".join, COLUMNS.items()))});
        INSERT INTO d.r VALUES {values};
        SELECT {",".join(text for _, text in cases)} FROM d.r ORDER BY k""")
    assert reference.returncode == 0, reference.stderr[-500:]
    expected = [line.split("\t") for line in reference.stdout.splitlines()]

    c = cluster(1, 1)
    c.sql("CREATE DATABASE IF NOT EXISTS d")
    body = "\n".join("\t".join(r"\N" if v is None else v for v in row) for row in rows).encode()
    fields = ["k", *COLUMNS, *(f"{name}=cast({name} AS {to})" for name, to in COLUMNS.items())]
    differences = {}
    for start in range(0, len(cases), 50):
        group = dict(enumerate(cases[start : start + 50], start))
        c.create_table(f"r{start}", "k INT," + ",".join(f"c{i} STRING" for i in group))
        columns = ",".join(fields + [f"c{i}={text}" for i, (_, text) in group.items()])
        # As in MariaDB, a lost value is then NULL.
        c.load_ok(f"r{start}", body, {"columns": columns.encode(), "exact": "false"})
        scan = tide.request(c.address(), "GET", f"/api/d/r{start}/_scan?order=key").text()
        for ours, theirs in zip(map(json.loads, scan.splitlines()), expected, strict=True):
            for i, (kind, text) in group.items():
                parse = Decimal if kind in "in" else str
                a, b = (
                    None if v in (None, "NULL") else parse(v) for v in (ours[f"c{i}"], theirs[i])
                )
                if a != b:
                    differences[text] = f"{text} of {rows[ours['k']]}: {a!r}, MariaDB {b!r}"
    assert not differences, "\n".join(differences.values())


def random_select(rng):
    """Returns the kinds of the result columns and a statement whose order is total."""

    def expression(kind):
        return expand(rng, f"@{kind}", rng.randrange(2))

    def aggregate(kind):
        forms = ["min({})", "max({})"]
        if kind in "in":
            forms += [
                "sum({})",
                "sum(DISTINCT {})",
                "count({})",
                "count(DISTINCT {}, s)",
                "count(*)",
                "avg(n)",
                "sum({}) - min(i)",
            ]
        return rng.choice(forms).format(expression(kind))

    def condition():
        constants = {"i": "2", "n": "-1.5", "s": "'a'", "t": "'2005-01-01'", "k": "4500"}
        column, constant = rng.choice(list(constants.items()))
        simple = f"{column} {rng.choice(['<', '<=', '=', '!=', '>=', '>'])} {constant}"
        few = f"FROM d.r WHERE k < {rng.choice([0, 3, 40])}"
        forms = [f"IN (SELECT {column} {few})", f">= (SELECT max({column}) {few})"]
        return rng.choice([simple, expression("b"), f"{column} {rng.choice(forms)}"])

    def source(depth):
        """A table with the columns of d.r."""
        if depth == 0 or rng.random() < 0.4:
            return rng.choice(["d.r", "w"])
        inner = f"{source(depth - 1)} x"
        where = f"WHERE {condition()}"
        first = rng.choice(list(COLUMNS))
        swapped = ", ".join(c if c != "i" else "k % 7 AS i" for c in ["k", *COLUMNS])
        return rng.choice(
            [
                f"(SELECT * FROM {inner} {where})",
                f"(SELECT {swapped} FROM {inner})",
                f"(SELECT DISTINCT x.* FROM {inner} {where})",
                f"(SELECT * FROM {inner} ORDER BY {first} DESC, k LIMIT 50, 2000)",
                f"(SELECT * FROM {inner} {where} UNION SELECT * FROM d.r WHERE k < 900)",
            ]
        )

    def select():
        keys = rng.randint(0, len(kinds))
        items = [(expression if i < keys else aggregate)(kind) for i, kind in enumerate(kinds)]
        if "DISTINCT" in str(items):
            # MariaDB 10.11 then loses the NULL group of a computed DECIMAL key.
            items[:keys] = ["n" if kinds[i] == "n" else items[i] for i in range(keys)]
        text = "SELECT DISTINCT " if rng.random() < 0.3 else "SELECT "
        text += ", ".join(f"{item} AS c{i}" for i, item in enumerate(items))
        text += f" FROM {source(2)} t"
        if rng.random() < 0.7:
            text += f" WHERE {rng.choice(['', 'NOT'])} ({condition()} {rng.choice(['AND', 'OR'])} {condition()})"
        if 0 < keys < len(kinds):
            names = (rng.choice([str(i + 1), f"c{i}", items[i]]) for i in range(keys))
            text += " GROUP BY " + ", ".join(names)
            text += rng.choice(["", " HAVING count(n) > 1", f" HAVING c{keys} IS NOT NULL"])
        return text

    kinds = rng.choices("inst", k=rng.randint(1, 3))
    text = select() + rng.choice(["", "", f" UNION ALL {select()}", f" UNION {select()}"])
    if rng.random() < 0.3:
        text = f"SELECT * FROM ({text}) t WHERE c0 IS {rng.choice(['', 'NOT', 'NOT'])} NULL"
    text = f"WITH w AS (SELECT * FROM d.r WHERE k > 100) {text}"
    order = (
        f"c{i} {rng.choice(['ASC', 'DESC'])}" for i in rng.sample(range(len(kinds)), len(kinds))
    )
    return (
        kinds,
        f"{text} ORDER BY {', '.join(order)} {rng.choice(['', 'LIMIT 20', 'LIMIT 3, 700'])}",
    )


def test_same_select_results(cluster, mariadb):
    rng = random.Random(10)
    rows = [(k, *random_row(rng)) for k in range(9000)]
    cases = [random_select(rng) for _ in range(tide.scale(40, 120, 1000))]
    columns = "k INT," + ",".join(map(" ".join, COLUMNS.items()))
    insert = "INSERT INTO d.r VALUES " + ",".join(map(str, rows)).replace("None", "NULL")
    reference = mariadb.run(f"""
        SET NAMES utf8mb4 COLLATE utf8mb4_nopad_bin, time_zone = '+00:00';
        CREATE DATABASE d COLLATE utf8mb4_nopad_bin;
        CREATE TABLE d.r ({columns}); {insert};
        {"".join(f"SELECT '--next--'; {text};" for _, text in cases)}""")
    assert reference.returncode == 0, reference.stderr[-500:]

    def parse(kinds, row):
        cells = zip(kinds, row, strict=True)
        return [None if v in (None, "NULL") else Decimal(v) if k in "in" else v for k, v in cells]

    c = cluster(1, 2)
    c.sql("CREATE DATABASE d")
    c.create_table("r", columns, "UNIQUE", buckets=3, replicas=1)
    c.sql(insert)
    differences, refused = [], 0
    for (kinds, text), lines in zip(cases, reference.stdout.split("--next--\n")[1:], strict=True):
        response = tide.request(
            c.address(), "POST", "/api/query/internal", json.dumps({"stmt": text})
        )
        result = json.loads(response.body, parse_float=Decimal)
        if result["code"] != 0:  # MariaDB takes a lost value for NULL
            assert "has no result for" in result["data"], (text, result)
            refused += 1
            continue
        ours = [parse(kinds, row) for row in result["data"]["data"]]
        theirs = [parse(kinds, line.split("\t")) for line in lines.splitlines()]
        differences += [
            f"{text}: {a}, MariaDB {b}" for a, b in zip_longest(ours, theirs) if a != b
        ][:1]
    assert not differences, "\n".join(differences)
    assert refused < len(cases) / 3


def random_join(rng):
    """Joins small tables of constants, as no table of information_schema is alike on both servers."""

    def table(alias):
        def row():
            return f"{rng.choice(['1', '2', '3', 'NULL'])} k, {rng.choice(['1', '2', 'NULL'])} {alias}v"

        return f"({' UNION ALL '.join(f'SELECT {row()}' for _ in range(4))}) {alias}"

    def condition(aliases):
        x, y = rng.sample(aliases, 2)
        forms = [f"{x}.k = {y}.k", f"{x}.k = {y}v + 1", f"{x}v < {y}v", f"{x}.k = 2"]
        forms += [f"{x}v IS NULL", f"{x}.k <=> {y}v", f"({x}v = 1 OR {y}v = 2)"]
        return " AND ".join(rng.sample(forms, rng.randint(1, 2)))

    def kind():
        return rng.choice(["JOIN", "LEFT JOIN", "RIGHT JOIN"])

    on = rng.choice(["USING (k)", f"ON {condition('ab')}"])
    pair = f"{table('a')} {kind()} {table('b')} {on}"
    on = f"ON {condition('abc')}"
    joined = rng.choice(
        [
            f"{pair} {kind()} {table('c')} {on}",
            f"{table('c')} {kind()} ({pair}) {on}",
            f"{table('c')}, {pair}",
        ]
    )
    return f"SELECT * FROM {joined} " + rng.choice(["", f"WHERE {condition('abc')}"])


ZONE_STATEMENTS = """REPLACE INTO z (k, a, d) VALUES (@k, @t, @t);
    REPLACE INTO z VALUES (@k, from_unixtime(1704067200), DEFAULT, from_unixtime(1704067200));
    REPLACE INTO z SELECT k, d, a, b FROM z WHERE a < @t;
    INSERT INTO z (k, a) VALUES (@k, @t) ON DUPLICATE KEY UPDATE a = VALUES(a);
    UPDATE z SET a = @t, d = a WHERE k = @k; UPDATE z SET b = DEFAULT, d = b WHERE a > d;
    UPDATE z SET b = a, a = b + INTERVAL 1 HOUR WHERE hour(a) < 12; UPDATE z SET a = d WHERE b < @t;
    DELETE FROM z WHERE a BETWEEN @t AND @t ORDER BY a, k LIMIT 1;
    SELECT date(a), count(*), max(b) FROM z GROUP BY 1 ORDER BY 1;
    SELECT k, unix_timestamp(a), unix_timestamp(d) FROM z WHERE a IN (@t, @t, d) ORDER BY k;
    SELECT * FROM v WHERE a >= @t ORDER BY k;
    SELECT k FROM z WHERE a = (SELECT max(a) FROM v) OR d IN (SELECT b FROM z) ORDER BY k;
    SELECT a FROM z UNION SELECT d FROM z ORDER BY 1"""


def test_same_results_in_session_zones(cluster, mariadb):
    rng = random.Random(12)
    c = cluster()
    c.sql("SET GLOBAL time_zone = 'Asia/Tokyo'")
    script = """SET time_zone = '+09:00'; CREATE DATABASE zones; USE zones;
        CREATE TABLE z (k INT PRIMARY KEY, a TIMESTAMP NULL,
            b TIMESTAMP(3) NULL DEFAULT '2024-01-01 03:00:00', d DATETIME);
        CREATE VIEW v AS SELECT k, a, hour(b) h FROM z""".split(";")

    def value(match):
        return str(rng.randrange(9)) if match[0] == "@k" else f"'2024-01-01 {rng.randrange(24)}:00'"

    for _ in range(tide.scale(100, 300, 2000)):
        script.append(re.sub("@.", value, rng.choice(ZONE_STATEMENTS.split(";"))))
        script.append(f"SET time_zone = '{rng.choice(['+00:00', '+09:00', '-03:30', '+02:00'])}'")
        script.append("SELECT * FROM z ORDER BY k")
    with (
        connect(c.coordinators[0], autocommit=True) as db,
        mariadb.connect(autocommit=True) as other,
    ):
        for i, statement in enumerate(script):
            assert query(db, statement) == query(other, statement), script[: i + 1][-5:]


def test_same_join_results(cluster, mariadb):
    rng = random.Random(11)
    cases = [random_join(rng) for _ in range(tide.scale(150, 300, 3000))]
    script = "".join(f"SELECT '--next--'; {text};" for text in cases)
    reference = mariadb.run(f"CREATE DATABASE IF NOT EXISTS j; USE j; {script}")
    assert reference.returncode == 0, reference.stderr[-500:]
    c = cluster(1, 1)
    for text, lines in zip(cases, reference.stdout.split("--next--\n")[1:], strict=True):
        body = json.dumps({"stmt": text})
        result = json.loads(tide.request(c.address(), "POST", "/api/query/internal", body).body)
        assert result["code"] == 0, (text, result)
        ours = ["\t".join(map(str, row)).replace("None", "NULL") for row in result["data"]["data"]]
        assert sorted(ours) == sorted(lines.splitlines()), text


# MariaDB orders JSON by its text, and keeps 38 fractional digits. test_sql_comparisons.py has the rest.
WIDE_AND_JSON = """a * b; a * 1; a * b + a; a - b * n; -a * n * n; round(a * b, 20); floor(a * b);
    truncate(a * b, 3); cast(a * b AS DECIMAL(38,12)); a * b > a; a * n BETWEEN b AND a; a % b;
    coalesce(a * b, n); if(n > 0, a * b, b); greatest(a * b, n); nullif(a, b); a * b IS NULL;
    a + 100000000000000000000000000000.000000000000001; a / 7; a * b IN (a, b * a);
    cast(n / 7 AS DECIMAL(20,8)); cast(a * (k / 8) AS DECIMAL(38,21));
    a * b <=> b * a; a * b <=> a; a * b <=> NULL;
    @s = 'paid'; @s <> 'é'; @s < 'b'; @s <= 'paid'; @s = s; @s <=> s; @s IS NULL; @n = 10; @n > n;
    @n IN (9, 2.5); @n BETWEEN 2 AND 9; NOT @n; @n + 1; cast(@n AS DECIMAL(9,2));
    CASE @n WHEN 9 THEN 1 ELSE 0 END; json_unquote(@s) = s"""


def test_same_wide_decimals_and_json(cluster, mariadb):
    rng = random.Random(12)
    words = ["paid", "void", "é", "a b", 'a"', ""]

    def number(digits, scale):
        limit = 10 ** rng.randint(1, digits)
        return Decimal(f"{rng.randrange(1 - limit, limit)}e-{scale}")

    def row(k):
        document = {"s": rng.choice(words), "n": rng.choice([0, 2.5, 9, 10, 10.0, -3])}
        values = [number(30, 18), number(30, 18), number(9, 3), rng.choice(words)]
        return k, *(None if rng.random() < 0.1 else v for v in [*values, json.dumps(document)])

    rows = [row(k) for k in range(300)]
    columns = "k INT, a DECIMAL(38,18), b DECIMAL(38,18), n DECIMAL(9,3), s VARCHAR(9), j JSON"
    node = cluster(1, 1).coordinators[0]
    with connect(node, autocommit=True) as ours, connect(mariadb, autocommit=True) as theirs:
        for db in ours, theirs:
            query(db, "CREATE DATABASE d COLLATE utf8mb4_bin")
            query(db, f"CREATE TABLE d.r ({columns})")
            query(db, "INSERT INTO d.r VALUES " + ",".join(map(db.escape, rows)))
        differences = []
        for form in WIDE_AND_JSON.split(";"):
            text = re.sub(r"@(\w)", r"json_extract(j, '$.\1')", form.strip())
            for select in f"{text}, k FROM d.r ORDER BY 1, k", f"count(*) FROM d.r WHERE {text}":
                pairs = zip_longest(*(query(db, f"SELECT {select}") for db in (ours, theirs)))
                differences += [f"{select}: {a}, MariaDB {b}" for a, b in pairs if a != b][:1]
        assert not differences, "\n".join(differences)
