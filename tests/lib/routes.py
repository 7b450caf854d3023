# SPDX-License-Identifier: Apache-2.0
"""The servers' route tables, read from their source."""

import re
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]
ROW = r'\{"([A-Z*]+)",\s*"([^"]+)",\s*\w+,\s*(\w+),\s*([\w\s|]+)\}'
PROBES = "/api/live", "/api/ready"  # common/http/http_probes.c serves them before either table


class Route(NamedTuple):
    method: str
    pattern: str
    takes_body: bool
    need: frozenset  # names from common/access/users.h


def c_table(path, name):
    """The initializer of an array in a C file."""
    return re.search(rf"\b{name}\[\] = \{{(.*?)\n\}};", (ROOT / path).read_text(), re.S)[1]


def operations():
    """The text of each row of the list of operations, by name, with its macros expanded."""
    text = (ROOT / "common/proto/operation_list.h").read_text().replace("\\\n", "")
    for name, value in re.findall(r"^#define (\w+) (.*)", text, re.M):
        text = re.sub(rf"\b{name}\b", value, text)
    return dict(re.findall(r"^(?:RPC_)?OPERATION\((\w+),(.*?)\)\n\n", text, re.S | re.M))


def of_operation(row):
    method, need = re.search(r'\.method = "(\w+)"', row), re.search(r"\.need = ([^,]+)", row)
    return [
        Route(method[1], path, ".takes_body" in row, frozenset(re.findall(r"\w+", need[1])))
        for path in re.findall(r'path = "(.+?)"', row)
    ]


def of(role):
    """The routes of "coordinator" or "participant"."""
    folder = {"coordinator": "coordinator/serve", "participant": "participant"}[role]
    table = c_table(f"{folder}/api/api.c", "routes")
    rows = re.findall(ROW, table)
    assert len(rows) == re.sub(r'"[^"]*"', "", table).count("{"), "could not parse every row"
    declared = operations().values() if role == "coordinator" else []
    rows += [("GET", path, "HTTP_ANY_BODY", "NEED_NOTHING") for path in PROBES]
    return [route for row in declared for route in of_operation(row)] + [
        Route(method, path, body == "HTTP_ANY_BODY", frozenset(re.findall(r"\w+_\w+", need)))
        for method, path, body, need in rows
    ]
