# SPDX-License-Identifier: Apache-2.0
"""The schemas and the migrations of real applications. See `scripts/setup mirror`."""

import contextlib
import gzip
import re
import subprocess
import sys

import pytest

import iceberg_table
import tide
from mirrored import Mirrored, describe_difference, read_lake
from postgres_server import DEPS

DJANGO_APPS = "contenttypes auth admin sessions sites flatpages redirects".split()
# About 30 MB, which take five minutes at DJANGO_RATE.
DJANGO_USERS = """INSERT INTO auth_user (password, last_login, is_superuser, username, first_name,
        last_name, email, is_staff, is_active, date_joined)
    SELECT repeat('😀', 128), now(), false, i, '', '', '', false, true, now()
    FROM generate_series(1, 50000) i"""
DJANGO_RATE = 100_000
GENERATED = """CREATE TABLE {kind}_lines (
        id int PRIMARY KEY, total int GENERATED ALWAYS AS (units * 3) {kind}, units int);
    INSERT INTO {kind}_lines (id, units) VALUES (1, 5), (2, NULL)"""


def django_migrator(m, folder):
    """Returns a function that runs `django-admin migrate` on the source."""
    database = {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": m.db,
        "USER": "postgres",
        "HOST": "127.0.0.1",
        "PORT": m.postgres.port,
    }
    settings = {
        "SECRET_KEY": "test",
        "DATABASES": {"default": database},
        "INSTALLED_APPS": [f"django.contrib.{app}" for app in DJANGO_APPS],
    }
    (folder / "shop.py").write_text("".join(f"{k} = {v!r}\n" for k, v in settings.items()))
    command = [sys.executable, "-m", "django", "migrate", "--settings=shop", "--skip-checks"]
    return lambda *target: subprocess.run([*command, *target], cwd=folder, check=True)


def test_django_migrates_a_table_that_is_being_copied(postgres, node, tmp_path):
    with contextlib.closing(Mirrored(postgres, node)) as m:
        migrate = django_migrator(m, tmp_path)
        migrate("auth", "0001")
        m.source(DJANGO_USERS)
        proxy = m.use_proxy(DJANGO_RATE)
        with proxy.hold("😀".encode()) as wait_held:
            child = m.start()
            wait_held()
        migrate()
        m.source("UPDATE auth_user SET first_name = repeat('x', 150) WHERE id IN (1, 50000)")
        migrate("sites", "zero")
        migrate()
        others = m.expected()
        del others["auth_user"]
        assert len(others["django_migrations"][1]) > 20

        def are_others_equal():
            return all(iceberg_table.canonical(m.scan(t)[0]) == others[t] for t in others)

        tide.wait_until("the other tables are equal", are_others_equal, every=0.5)
        assert m.copies("auth_user") == 0 and "auth_user" in m.reported("tables_incomplete")
        proxy.rate = None
        m.wait_current()
        assert not m.sync() and child.poll() is None


def load_zabbix(m):
    """Joins consecutive INSERTs into one table, since the scripts have one for each of 170,000 rows."""
    last_head = None

    def join(match):
        nonlocal last_head
        continues, last_head = match[0] == last_head, match[0]
        return "," if continues else match[0]

    for name in "schema", "images", "data":
        script = gzip.decompress((DEPS / f"zabbix/{name}.sql.gz").read_bytes()).decode()
        m.source(re.sub(r";\nINSERT INTO \w+ \([\w,]+\) values", join, script))


@pytest.mark.parquet
def test_zabbix_needs_only_the_command_of_the_readme(postgres, cluster, tmp_path):
    c = cluster(1, 1, participant=[f"export_folders={tmp_path}"])
    readme, lake = (tide.SOURCE / "README.md").read_text(), tmp_path / "lake"
    flags = re.search(r"^\$ \S*tidegate mirror \S+ \S+ (.*) &$", readme, re.M)[1].split()
    kinds = ["stored", "virtual"] if postgres.version >= 18 else ["stored"]
    unsent = f"{kinds[-1]}_lines"
    with contextlib.closing(Mirrored(postgres, c)) as m:
        load_zabbix(m)
        m.source(*(GENERATED.format(kind=kind) for kind in kinds))
        child = m.start(*(lake if flag.startswith("/") else flag for flag in flags))
        tide.wait_until("the first set is written", (lake / "_tidegate/set.json").exists, 400)
        m.target("PAUSE EXPORT lake")
        m.target("ALTER EXPORT lake PROPERTIES ('interval' = '1')")  # instead of a minute
        m.target("RESUME EXPORT lake")
        m.source(
            "INSERT INTO history SELECT itemid, 1, itemid / 7.0, 0 FROM items",
            "DELETE FROM hosts WHERE hostid % 50 = 0",  # cascades into many tables
            "UPDATE images SET name = upper(name)",
            *(f"UPDATE {kind}_lines SET units = 7 WHERE id = 2" for kind in kinds),
        )
        expected = m.expected() | {unsent: (["id", "units"], ["(1, 5)", "(2, 7)"])}
        assert len(expected) > 170
        tide.wait_until("it follows", lambda: m.target(f"SELECT 1 FROM {unsent} WHERE units = 7"))
        difference = describe_difference(m.stored(), expected)
        assert not difference, difference
        assert "total" in m.target(f"SELECT reason FROM _mirror WHERE name = '{unsent}'")[0][0]
        assert set(m.states().values()) == {"current"} and not m.reported("tables_stopped")

        def is_exported():
            found, tables = read_lake(lake, [unsent])
            return not found["missing"] and tables.get(unsent) == expected[unsent]

        tide.wait_until("the last change is exported", is_exported, every=0.5)
        found, tables = read_lake(lake)
        assert not found["incomplete"]
        difference = describe_difference(tables, expected)
        assert not difference, difference
        m.run("--verify")
        assert child.poll() is None


@pytest.mark.parquet
def test_the_commands_of_the_readme_print_what_it_shows(postgres, cluster, tmp_path):
    c = cluster(1, 1, participant=[f"export_folders={tmp_path}"])
    readme = (tide.SOURCE / "README.md").read_text().replace("/tmp/tide/exports", str(tmp_path))
    command = r"^\$ \S*tidegate mirror \S+ \S+ ([^&#\n]*).*\n(?:\.\.\. )?(.*)"
    (start_flags, copied), (verify_flags, verified) = re.findall(command, readme, re.M)
    with contextlib.closing(Mirrored(postgres, c)) as m:
        m.source(
            "CREATE TABLE customers (id int PRIMARY KEY, name text)",
            "INSERT INTO customers SELECT i, md5(i::text) FROM generate_series(1, 1000) i",
        )
        child = m.start(*start_flags.split())
        tide.wait_until("the table is copied", lambda: copied in m.log())
        assert verified in m.run(*verify_flags.split())
        tide.wait_until("the set is written", (tmp_path / "crm/_tidegate/set.json").exists)
        assert child.poll() is None
