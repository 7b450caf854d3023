# SPDX-License-Identifier: Apache-2.0
"""A table with the most columns, whose names have the greatest length, through every client."""

import json
import subprocess

import pyarrow as pa
import pytest

import tide
import tidegate
from nginx_proxy import Nginx
from tide import request

NAMES = [f"q{i:04} " + "é" * 29 for i in range(1024)]
PASSWORD = "secret-1"
ROW = list(range(1024))
QUOTED = ",".join(f"`{name}`" for name in NAMES)
LINE = ",".join(map(str, ROW))


@pytest.fixture(scope="module")
def c():
    assert {len(name.encode()) for name in NAMES} == {64}
    with tide.Cluster(1, 1, tide.WAIT_VISIBLE, ["memory_bytes=512m"], tls=True) as c:
        c.sql("CREATE DATABASE d")
        c.sql(f"CREATE USER ann IDENTIFIED BY '{PASSWORD}'")  # a proxy's clients need a password
        c.sql("GRANT ADMIN_PRIV ON *.* TO ann")
        auth = tide.basic_auth("ann", PASSWORD)
        tide.wait_until(
            "the participant knows the user",
            lambda: request(c.participants[0].http, "GET", "/api/_scrub", auth=auth).status == 200,
        )
        yield c


def command(c, *arguments, address=None, status=0):
    env = {"TIDEGATE_URL": address or c.address(), "TIDEGATE_CA_FILE": str(c.certs / "ca.crt")}
    env |= {"TIDEGATE_USER": "ann", "TIDEGATE_PASSWORD": PASSWORD}
    return tide.run("tidegate", *arguments, env=env, status=status)


def lines_up_to(count):
    return "".join(f"{key}{LINE[1:]}\n" for key in range(count))


def load_and_read(c, address, table, folder):
    """With the command, curl and Python."""
    rows, text = folder / "rows.csv", folder / "text"
    rows.write_text(",".join(NAMES) + f"\n{LINE}\n")
    create = "load", f"d.{table}", rows, "--create"
    assert "without a key has at most 1023" in command(c, *create, address=address, status=1)
    command(c, *create, "--key", NAMES[0], address=address)
    read = "scan", f"d.{table}", "--columns", QUOTED, "--format", "csv"
    assert command(c, *read, address=address) == f"{LINE}\n"

    def curl(route, *flags):
        login = "-sS", "-u", f"ann:{PASSWORD}", "--cacert", c.certs / "ca.crt", "--location-trusted"
        url = f"https://{address}/api/d/{table}/{route}"
        return subprocess.check_output(["curl", *login, *flags, url], timeout=tide.DEADLINE_S)

    # Both headers have all names. With Expect, a coordinator redirects; without, it relays.
    paths = json.dumps([f'$."{name}"' for name in NAMES], ensure_ascii=False)
    text.write_text(f"format: json\ncolumns: {QUOTED}\njsonpaths: {paths}\n")
    for key, expect in enumerate(["Expect: 100-continue", "Expect:"], 1):
        rows.write_text(json.dumps(dict(zip(NAMES, [key, *ROW[1:]], strict=True))))
        response = curl("_stream_load", "-H", f"@{text}", "-H", expect, "-T", rows)
        assert json.loads(response)["Status"] == "Success"
    text.write_text(QUOTED)
    output = curl("_scan?format=csv&order=key", "--data-urlencode", f"columns@{text}")
    assert output.decode() == lines_up_to(3)

    frame = pa.table([[value] for value in [3, *ROW[1:]]], NAMES)
    with tidegate.connect(
        address, user="ann", password=PASSWORD, ca_file=c.certs / "ca.crt"
    ) as client:
        client.load(f"d.{table}", frame)
        found = client.read(f"d.{table}", columns=NAMES[::-1], where=f"`{NAMES[0]}` = 3")
        assert found.column_names == NAMES[::-1] and found.to_pylist() == frame.to_pylist()


def test_clients_and_backup(c, tmp_path):
    load_and_read(c, c.address(), "t", tmp_path)
    command(c, "backup", "create", "-D", "d", tmp_path / "backup")
    command(c, "backup", "restore", "-D", "e", tmp_path / "backup")
    output = command(c, "scan", "e.t", "--format", "csv_with_names", "--key-order")
    assert output == ",".join(NAMES) + "\n" + lines_up_to(4)


def test_keys_that_need_other_names(c, tmp_path):
    """The command then sends both the keys and the names, which it has shortened."""
    rows = tmp_path / "rows.json"
    rows.write_text(json.dumps({f"{name} and more": k for k, name in enumerate(NAMES)}))
    command(c, "load", "d.renamed", rows, "--create", "--key", NAMES[0])
    assert command(c, "scan", "d.renamed", "--format", "csv") == f"{LINE}\n"


@pytest.mark.long
def test_nginx(c, tmp_path):
    with Nginx(c) as nginx:
        load_and_read(c, nginx.http, "proxied", tmp_path)


def test_limit_of_a_head(c):
    for node in c.nodes():
        response = request(node.http, "GET", "/api/health", headers={"x": "x" * 255 * 1024})
        assert response.status == 200
        response = request(node.http, "GET", "/api/health", headers={"x": "x" * 256 * 1024})
        assert response.status == 431 and "the limit is 256 KiB" in response.text()
