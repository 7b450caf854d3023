# SPDX-License-Identifier: Apache-2.0
"""Warns of rows that share a UNIQUE key, or refuses them.

A load reports only the shared keys among the rows that it sorts together. The exact check therefore
compares the number of loaded rows with the server's count of the transaction's distinct keys.
"""

from collections.abc import Sequence
from typing import Any, Literal, TypeAlias, get_args

from ._http import Transport, expect, log, route
from ._schema import TableName
from .errors import ConflictError, RequestError

SharedKeys: TypeAlias = Literal["warn", "refuse", "allow"]

REPORT_HEADERS = {"report_shared_keys": "true"}


class KeyReport:
    """What the server has reported about the keys of one load."""

    def __init__(self, name: TableName, action: SharedKeys | None) -> None:
        if action is not None and action not in get_args(SharedKeys):
            raise ValueError(f'shared_keys must be "warn", "refuse" or "allow", not {action!r}')
        self.name = name
        self.refuses = action == "refuse"
        self.rows = 0
        self.example: str | None = None
        self.is_default = action is None
        self._warns = action in ("warn", None)

    def guard_new_key(self) -> None:
        """Makes the first load of a table refuse shared keys, because its key is still a guess."""
        if self.is_default:
            self.refuses, self._warns = True, False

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
        is_asked = any(report.refuses and not report.is_default for report in own)
        target = route(*name, "_check", txn_id=txn_id, count_keys=True)
        counted = ask_about_precommit(
            http, target, "keys", f'shared_keys="refuse" could not check {name}'
        )
        rows, keys = sum(report.rows for report in own), counted["keys"]
        if rows != keys:
            examples = [counted.get("shared_key"), *(report.example for report in own)]
            remedy = (
                'correct the input, or omit shared_keys="refuse"'
                if is_asked
                else "give the table a key that tells them apart, or keep the last row of each key "
                'with shared_keys="allow"'
            )
            raise RequestError(
                f"nothing was loaded, because rows share a key"
                f"{_such_as(next(filter(None, examples), None))}: the {rows} rows for table {name} "
                f"have {keys} distinct key{'' if keys == 1 else 's'}; {remedy}"
            )


def ask_about_precommit(http: Transport, target: str, field: str, failure: str) -> dict[str, Any]:
    """Returns the response to a check, which has `field`. `failure` explains a refusal."""
    retry = http.retry("check the transaction")
    try:
        return retry.run(lambda: expect(http.send("GET", target), field))
    except RequestError as error:
        # A transaction cannot be read once the condition of one of its loads has failed.
        kind = ConflictError if "condition failed" in str(error) else RequestError
        message = f"nothing was loaded, because {failure}: {error}"
        raise kind(message, error.status, error.cause) from None


def _such_as(example: str | None) -> str:
    return f", such as {example}" if example else ""
