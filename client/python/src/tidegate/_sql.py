# SPDX-License-Identifier: Apache-2.0
"""Runs SQL statements, and creates the table of a load."""

import contextlib
import json
import re
from collections.abc import Iterator, Sequence
from typing import Any

import pyarrow as pa

from ._http import Transient, Transport, open_envelope, route
from ._schema import TableName, create_statement, identifier, result_table
from .errors import Error, OutcomeUnknownError, RequestError

READS_ONLY = re.compile(r"[\s(]*(SELECT|SHOW|DESC|DESCRIBE|EXPLAIN)\b", re.IGNORECASE)


def execute(
    http: Transport, statement: str, db: str | None, *, is_idempotent: bool = False, **options: Any
) -> pa.Table:
    """Runs a statement. One that writes is repeated only if it cannot have run."""
    target = route("query", "default_cluster", *([db] if db else []), **options)
    body = json.dumps({"stmt": statement}).encode()

    def attempt() -> Any:
        try:
            return open_envelope(http.send("POST", target, body=body))
        except Transient as failure:
            if failure.may_have_applied and not (is_idempotent or READS_ONLY.match(statement)):
                raise OutcomeUnknownError(
                    f"the statement may have run, so check its effect before you repeat it: {failure}"
                ) from failure.__cause__
            raise

    return result_table(http.retry("run the statement").run(attempt))


def ensure_table(
    http: Transport,
    name: TableName,
    schema: pa.Schema,
    create: bool,
    key: str | Sequence[str] | None,
    is_partial: bool = False,
) -> bool:
    """With `create`, makes the table and its database if they are missing. With `key`, checks that
    it is the table's unique key. Returns whether the table was missing."""
    if not create and not key:
        return False
    columns = key.split(",") if isinstance(key, str) else list(key or ())

    def describe() -> Any:
        return http.retry(f"describe {name}").run(lambda: http.call("GET", route(*name, "_schema")))

    was_missing = False
    try:
        table = describe()
    except RequestError as error:
        if not create or error.cause not in ("UNKNOWN_DATABASE", "UNKNOWN_TABLE"):
            raise
        statements = [create_statement(name, schema, columns, is_partial)]
        if error.cause == "UNKNOWN_DATABASE":
            statements.insert(0, f"CREATE DATABASE IF NOT EXISTS {identifier(name.db)}")
        for statement in statements:
            execute(http, statement, None, is_idempotent=True)
        table = describe()  # another client may have been first
        was_missing = True
    actual = {c["name"].lower() for c in table["properties"] if not c["aggregation_type"]}
    if columns and (table["keysType"], actual) != ("UNIQUE_KEYS", {c.lower() for c in columns}):
        raise RequestError(
            f"table {name} exists, but its unique key is not ({', '.join(columns)}); "
            "omit key, or load into another table"
        )
    return was_missing


@contextlib.contextmanager
def reporting_new_table(name: TableName, is_new: bool) -> Iterator[None]:
    """Adds to the error of a load that its new table stays. Dropping the table here could destroy
    rows that another client has loaded meanwhile."""
    try:
        yield
    except Exception as error:
        if is_new and not isinstance(error, OutcomeUnknownError):
            note = (
                f"this call created table {name}, which stays; to create it with other columns, "
                f"check that nobody else has loaded it, and run: DROP TABLE {name.sql}"
            )
            if isinstance(error, Error):
                error.args = (f"{error}; {note}",)
            else:
                error.add_note(note)
        raise
