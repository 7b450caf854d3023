# SPDX-License-Identifier: Apache-2.0
"""Takes back the CREATE TABLE and ALTER TABLE of loads that have stored nothing, as `tidegate load` does.

The server decides whether that is safe; see _undo_ddl in docs/reference/http-api.md.
"""

import contextlib
from collections.abc import Iterator
from typing import Any

from ._http import Retry, Transport, log, route
from ._schema import TableName
from .errors import Error, OutcomeUnknownError, RequestError

UNDO_S = 5  # it should not delay the load's exception for long


class OwnStatements:
    """The statements that have fitted tables to the loads of one transaction."""

    def __init__(self, http: Transport) -> None:
        self._http = http
        self._made: list[tuple[TableName, int, int]] = []  # with the table's id and version

    def add(self, name: TableName, response: dict[str, Any]) -> None:
        if "table_id" in response:  # otherwise the statement had no effect
            self._made.append((name, response["table_id"], response["table_version"]))

    def undo(self, label: str | None, cause: BaseException | None = None) -> None:
        """Call it once the loads have failed with `cause`, or were aborted. Warns of what stays."""
        made, self._made = self._made, []
        # A later attempt under the label relies on the table, but may not have begun yet.
        is_preempted = isinstance(cause, RequestError) and cause.cause == "PREEMPTED"
        if is_preempted or isinstance(cause, OutcomeUnknownError):
            return
        for name, table_id, version in reversed(made):
            self._undo_one(name, table_id, version, label)

    @contextlib.contextmanager
    def undoing_on_error(self, label: str | None) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            self.undo(label, error)
            raise

    def _undo_one(self, name: TableName, table_id: int, version: int, label: str | None) -> None:
        target = route(*name, "_undo_ddl", table_id=table_id, version=version, label=label)
        statement = "ALTER TABLE" if version else "CREATE TABLE"
        retry = Retry(f"undo the {statement} of {name}", min(UNDO_S, self._http.retry_for))
        try:
            action = retry.run(lambda: self._http.call("POST", target))["action"]
        except Error as error:
            log.warning("the %s of %s for a failed load may stay: %s", statement, name, error)
            return
        if action == "drop_columns":
            log.warning("the wider types of %s stay, because an export has them", name)
        log.info("undid the %s of %s", statement, name)
