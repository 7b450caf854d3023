# SPDX-License-Identifier: Apache-2.0
"""The pages of a change feed.

The server completes a page before it sends any of it, because the token precedes the rows. One
request at a time would leave the server idle during each transfer, and the client during each
scan. So the next page is requested as soon as the token of this one has arrived. A read changes
nothing on the server, and at most one page that the caller has not asked for is in memory.
"""

import os
import threading
from collections.abc import Iterator, Mapping
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any

import pyarrow as pa

from ._http import Transport, route
from ._read import open_response
from ._schema import TableName

PAGE_ROWS = 100_000
WAIT_S_MAX = 2  # of one request, which a node that stops must wait for
TOKEN, MORE = "X-Tidegate-Token", "X-Tidegate-More"


@dataclass(frozen=True)
class Changes:
    """A page of the change feed."""

    rows: pa.Table
    """The table's columns, after those that describe the change, such as _version and _op."""
    token: str
    """Save it once the rows are processed, and pass it to `changes` to continue after them."""


class _Request:
    """One attempt to read a page, on a thread that does not keep the program from exiting."""

    def __init__(self, http: Transport, target: str) -> None:
        self._target, self._pid = target, os.getpid()
        self.headers: Future[Mapping[str, str]] = Future()
        self.rows: Future[pa.Table] = Future()
        threading.Thread(target=self._run, args=[http], name="tidegate-feed", daemon=True).start()

    def is_for(self, target: str) -> bool:
        """False after a fork, which the thread does not survive."""
        return (self._target, self._pid) == (target, os.getpid())

    def _run(self, http: Transport) -> None:
        try:
            schema, batches, headers, _ = open_response(http, self._target)
            self.headers.set_result(headers)
            self.rows.set_result(pa.Table.from_batches(list(batches), schema))
        except Exception as error:
            (self.rows if self.headers.done() else self.headers).set_exception(error)


def pages(
    http: Transport, name: TableName, follow: bool, parameters: dict[str, Any]
) -> Iterator[Changes]:
    wait_ms = int(1000 * min(WAIT_S_MAX, http.timeout / 2)) if follow else None
    parameters = {"limit": PAGE_ROWS, "wait_ms": wait_ms, **parameters}
    ahead: _Request | None = None

    def following(headers: Mapping[str, str]) -> dict[str, Any]:
        return parameters | {"after": None, "token": headers[TOKEN]}

    def target_of(given: Mapping[str, Any]) -> str:
        return route(*name, "_changes", format="arrow", **given)

    def attempt() -> tuple[pa.Table, Mapping[str, str]]:
        nonlocal ahead
        target = target_of(parameters)
        if ahead is not None and ahead.is_for(target):
            request, ahead = ahead, None
        else:  # if this page has broken off, the next one may be on its way already
            request = _Request(http, target)
        headers = request.headers.result()
        next_target = target_of(following(headers))
        if MORE in headers and (ahead is None or not ahead.is_for(next_target)):
            ahead = _Request(http, next_target)
        return request.rows.result(), headers

    while True:
        rows, headers = http.retry(f"read {name}").run(attempt)
        if len(rows) > 0 or headers[TOKEN] != parameters["token"]:
            yield Changes(rows, headers[TOKEN])
        if not follow and MORE not in headers:
            return
        parameters = following(headers)
