# SPDX-License-Identifier: Apache-2.0
"""Warns of rows that share a UNIQUE key, or refuses them.

A load reports only the shared keys among the rows that it sorts together. The exact check therefore
compares the number of loaded rows with the server's count of the transaction's distinct keys.
"""

from collections.abc import Sequence
from typing import Any, Literal, TypeAlias, get_args

from ._http import Transport, expect, log, route
from ._schema import TableName
from .errors import RequestError

SharedKeys: TypeAlias = Literal["warn", "refuse", "allow"]

# A header, because release 0.4.0 ignores an unknown header but refuses an unknown parameter.
REPORT_HEADERS = {"report_shared_keys": "true"}


class KeyReport:
    """What the server has reported about the keys of one load."""

    def __init__(self, name: TableName, action: SharedKeys) -> None:
        if action not in get_args(SharedKeys):
            raise ValueError(f'shared_keys must be "warn", "refuse" or "allow", not {action!r}')
        self.name = name
        self.refuses = action == "refuse"
        self.rows = 0
        self.example: str | None = None
        self._warns = action == "warn"

    def note(self, response: dict[str, Any]) -> dict[str, Any]:
        """Takes the response to a successful attempt, and returns it. Warns at most once."""
        self.rows = response.get("NumberLoadedRows", 0)
        self.example = response.get("SharedKey")
        if self._warns and (merged := response.get("NumberMergedRows")):
            self._warns = False
            log.warning(
                "rows for %s share a key%s, so the table keeps at most %d of %d rows; choose with "
                'shared_keys="refuse" or "allow"',
                self.name,
                _such_as(self.example),
                self.rows - merged,
                self.rows,
            )
        return response


def check_keys(http: Transport, txn_id: int, reports: Sequence[KeyReport]) -> None:
    """Raises RequestError if rows of a precommitted transaction share a key, in a table for which one
    of its loads refuses that. `reports` must be those of all its loads."""
    for name in sorted({report.name for report in reports if report.refuses}):
        own = [report for report in reports if report.name == name]
        counted = _count_keys(http, txn_id, name)
        rows, keys = sum(report.rows for report in own), counted["keys"]
        if rows != keys:
            examples = [counted.get("shared_key"), *(report.example for report in own)]
            raise RequestError(
                f"nothing was loaded, because rows share a key"
                f"{_such_as(next(filter(None, examples), None))}: the {rows} rows for table {name} "
                f"have {keys} distinct key{'' if keys == 1 else 's'}; correct the input, or omit "
                'shared_keys="refuse"'
            )


def _count_keys(http: Transport, txn_id: int, name: TableName) -> dict[str, Any]:
    target = route(*name, "_scan", txn_id=txn_id, count_keys=True)
    retry = http.retry(f"count the keys for {name}")
    try:
        return retry.run(lambda: expect(http.send("GET", target), "keys"))
    except RequestError as error:
        message = (
            f'nothing was loaded, because shared_keys="refuse" could not check {name}: {error}'
        )
        raise type(error)(message, error.status, error.cause) from None


def _such_as(example: str | None) -> str:
    return f", such as {example}" if example else ""
