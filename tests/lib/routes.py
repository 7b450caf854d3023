# SPDX-License-Identifier: Apache-2.0
"""The servers' route tables, read from their source."""

import re
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]
ROW = r'\{"([A-Z*]+)",\s*"([^"]+)",\s*\w+,\s*(\w+),\s*([\w\s|]+)\}'


class Route(NamedTuple):
    method: str
    pattern: str
    takes_body: bool
    need: frozenset  # names from common/access/users.h


def c_table(path, name):
    """The initializer of an array in a C file."""
    return re.search(rf"\b{name}\[\] = \{{(.*?)\n\}};", (ROOT / path).read_text(), re.S)[1]


def of(role):
    """The routes of "coordinator" or "participant"."""
    table = c_table(f"{role}/api/api.c", "routes")
    rows = re.findall(ROW, table)
    assert len(rows) == re.sub(r'"[^"]*"', "", table).count("{"), "could not parse every row"
    return [
        Route(method, path, body == "HTTP_ANY_BODY", frozenset(re.findall(r"\w+_\w+", need)))
        for method, path, body, need in rows
    ]
