# SPDX-License-Identifier: Apache-2.0
"""Transactions of several loads, which can be read before they commit.

If a load gets no response, it may have broken off, and then its transaction cannot commit. The
client therefore aborts that transaction, begins another with the same label, and sends all loads
again. Only the last one is ever asked to commit.

If the label has committed before, no rows are sent. That transaction may have had other tables or
rows, so each load is compared with it, and only the precommit or commit reports the repetition.
For that comparison, a transaction with the user's label ends with an empty load, whose comment has
the digest of all loads. The server keeps only the first comment, so the other loads send none.
"""

import contextlib
import re
from collections.abc import Callable, Iterator, Sequence
from types import TracebackType
from typing import Any, Literal, Self

import pyarrow as pa

from . import _read, _sql
from ._digest import stored_digest, with_digest
from ._http import Retry, Transient, Transport, error_message, expect, log, refusal, route
from ._input import KEPT_BYTES_MAX, Data, Input
from ._load import (
    Exact,
    Load,
    LoadResult,
    check_same_digest,
    label_in_use,
    load_result,
    new_label,
    transaction_digest,
)
from ._prepare import Preparation
from ._scan import Scan
from ._schema import TableName
from .errors import AlreadyCommittedError, Error, InputConsumedError, RequestError

State = Literal["open", "precommitted", "committed", "aborted", "unknown"]

CLEANUP_S = 5  # for the abort after an error, which should not delay the exception for long
# Doris's protocol reports these only in its messages.
ALREADY = re.compile(r"transaction \[\d+\] is already (\w+)")
TOO_FEW_REPLICAS = "Failed to commit txn"


class Transaction:
    """Loads into tables of one database that commit together. See `Client.transaction`.

    A `with` block commits at its end, and aborts on an exception. Any failed load aborts the
    transaction too. Use a transaction from one thread at a time.
    """

    db: str
    label: str
    id: int
    """The server's id, which changes if the transaction has to start again."""
    state: State
    versions: dict[str, int]
    """After the commit, the new version of each table."""

    def __init__(
        self, http: Transport, db: str, label: str | None, timeout: int, if_unchanged: bool
    ) -> None:
        self.db = db
        self.label = new_label() if label is None else label
        self.state = "open"
        self.versions = {}
        self._http = http
        self._owns_label = label is None
        self._timeout = timeout
        self._condition = {"if_version": "precommit"} if if_unchanged else {}
        self._loads: list[Load] = []
        self._sent = 0  # how many of the loads the server's transaction has
        self._has_sent_digest = False  # to the server's transaction
        self._must_restart = False
        self._may_have_begun = False
        self._has_failed = False
        self._is_repeated = False  # the label has committed, and `id` is that transaction's
        self._earlier_rows: dict[TableName, int] = {}  # of that transaction, where they are known
        self._earlier_digest: str | None = None
        http.retry(f"begin transaction {self.label!r}").run(self._begin)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None
    ) -> None:
        if error is not None:
            self._abandon()
        elif self.state in ("open", "precommitted", "unknown") or self._has_failed:
            self.commit()

    def load(
        self,
        table: str,
        data: Data,
        *,
        create: bool = False,
        key: str | Sequence[str] | None = None,
        partition_by: str | None = None,
        evolve: bool = False,
        exact: Exact = True,
        progress: bool | None = None,
        **options: Any,
    ) -> LoadResult:
        """Adds rows for a table of the transaction's database. The arguments are those of
        `Client.load`. What `create` or `evolve` has changed stays if the transaction aborts."""
        self._require("load", "open")
        with self._abandoning():
            name = self._name(table)
            kept = sum(load.source.kept_bytes for load in self._loads)
            source = Input(data, keep_bytes=KEPT_BYTES_MAX - kept, has_digest=not self._owns_label)
            load = Load(self._http, name, source, exact, progress, options)
            preparation = Preparation(create, key, partition_by, evolve, exact, options)
            is_new = not self._is_repeated and preparation.run(self._http, load)
            self._loads.append(load)
            with _sql.reporting_new_table(name, is_new):
                response = self._http.retry(f"load {name}").run(self._send_loads)
            source.detach()
            if self._is_repeated:
                return LoadResult(self.label, source.count_rows(), None, True, response)
        return load_result(self.label, response)

    def precommit(self) -> None:
        """Ends the loads. Their rows are then durable, and only this transaction's reads see them."""
        self._require("precommit", "open", "precommitted")
        with self._abandoning():
            self._http.retry(f"precommit {self.label!r}").run(lambda: self._advance("precommit"))
        self.state = "precommitted"

    def read(self, table: str, **options: Any) -> pa.Table:
        """Returns a table as it would be if the precommitted transaction committed now."""
        return _read.fetch(self._http, self._name(table), "_scan", self._own_rows(options))[0]

    def scan(self, table: str, **options: Any) -> Scan:
        """Like `read`, but returns the rows as they arrive. See `Client.scan`."""
        return Scan(self._http, self._name(table), self._own_rows(options))

    def diff(self, table: str, **options: Any) -> pa.Table:
        """Returns the rows that the precommitted transaction would insert, update or delete."""
        parameters = self._own_rows({"mode": "net", **options})
        rows, headers = _read.fetch(self._http, self._name(table), "_changes", parameters)
        if "X-Tidegate-More" in headers and options.get("limit") is None:
            raise RequestError(f"the difference of {table} is too large; narrow it with where")
        return rows

    def sql(self, query: str, **options: Any) -> pa.Table:
        """Runs a SELECT on the tables as they would be if the precommitted transaction committed now.

        Tables that the transaction does not load are read as committed. A query that names only
        such tables raises RequestError, because it would see no row of the transaction.
        """
        return _sql.execute(
            self._http, query, self.db, is_idempotent=True, **self._own_rows(options)
        )

    def commit(self) -> None:
        """Commits. After OutcomeUnknownError, it can be called again to learn the outcome."""
        self._require("commit", "open", "precommitted", "unknown")
        if self._condition and self.state == "open":
            self.precommit()
        retry = self._http.retry(f"commit {self.label!r}")
        retry.in_doubt = self.state == "unknown"
        try:
            response = retry.run(lambda: self._advance("commit", **self._condition))
        except BaseException as error:
            if retry.in_doubt or not isinstance(error, Error):  # such as KeyboardInterrupt
                self.state = "unknown"
            self._abandon()  # if it succeeds, no attempt can commit any more
            if self.state == "unknown" and isinstance(error, Error):
                raise retry.unknown_outcome(self.label, error) from error
            raise
        self.state = "committed"
        for table in {load.name.table for load in self._loads}:
            if version := response.get(f"version.{table}", response.get("version")):
                self.versions[table] = int(version)
        self._loads.clear()

    def abort(self) -> None:
        """Discards the rows. The end of the `with` block then does nothing."""
        self._require("abort", "open", "precommitted", "unknown", "aborted")
        self._http.retry(f"abort {self.label!r}").run(self._abort)
        self.state = "aborted"
        self._has_failed = False

    def _name(self, table: str) -> TableName:
        name = TableName.parse(table) if "." in table else TableName(self.db, table)
        if name.db != self.db:
            raise ValueError(f"could not use {table}: the transaction is in database {self.db}")
        return name

    def _require(self, action: str, *states: State) -> None:
        if self.state not in states:
            state = "aborted after an error" if self._has_failed else self.state
            hint = "; call precommit() first" if self.state == "open" else ""
            raise Error(f"could not {action}: transaction {self.label!r} is {state}{hint}")

    def _own_rows(self, options: dict[str, Any]) -> dict[str, Any]:
        self._require("read", "precommitted")
        return {**options, "txn_id": self.id}

    # Each of the next seven makes one attempt, and raises Transient if it should be repeated.

    def _begin(self) -> None:
        try:
            response, error = self._request("begin", label=self.label, timeout=str(self._timeout))
        except Transient as failure:
            self._may_have_begun |= failure.may_have_applied
            raise
        existing = response.get("ExistingJobStatus")
        if error is None or (existing == "RUNNING" and self._owns_label):
            self.id = int(response["txn_id"])
            self._may_have_begun = False
            return
        if existing == "FINISHED":
            self.id, self._is_repeated = int(response["txn_id"]), True
            return
        if existing is None:
            raise error
        # Whether our lost request began it or another client did, it is unsafe to join.
        if existing == "RUNNING" and self._may_have_begun:
            with contextlib.suppress(RequestError):  # it has ended meanwhile
                self._http.call("POST", route(self.db, "_cancel", label=self.label))
        raise label_in_use(self.db, response["txn_id"], existing)

    def _send_loads(self) -> dict[str, Any]:
        """Sends the loads that the server's transaction lacks, and returns the last response."""
        if self._must_restart:
            if not all(load.source.can_repeat for load in self._loads):
                raise InputConsumedError(
                    f"transaction {self.label!r} was interrupted and stored nothing, and its input "
                    "is too large to have been kept; run the transaction again"
                )
            self._abort()
            self._begin()
            self._must_restart, self._sent, self._has_sent_digest = False, 0, False
        response = {}
        for load in self._loads[self._sent :]:
            if self._is_repeated:
                response = self._confirm(load.name)
                self._sent += 1
                continue
            response = self._send(load.send, load.comment if self._owns_label else None)
            self._sent += 1
        return response

    def _send(self, send: Callable[..., dict[str, Any]], comment: object) -> dict[str, Any]:
        """Adds one load to the server's transaction."""
        self._must_restart = True  # unless the load is known to be in the transaction
        try:
            response = send(txn_id=self.id, two_phase_commit=True, comment=comment)
        except Transient as failure:
            failure.may_have_applied = False  # this transaction will never commit
            raise
        self._must_restart = False
        return response

    def _confirm(self, name: TableName) -> dict[str, Any]:
        """Raises unless the table has the rows of the earlier transaction, and notes their number."""
        expired = (
            f"label {self.label!r} has just expired; load again only if the table lacks the rows"
        )
        try:
            target = route(self.db, "get_load_state", label=self.label, table=name.table)
            if self._http.call("GET", target) != "FINISHED":
                raise RequestError(expired)
            # Only a refused begin has the number. If the label has just expired, one succeeds,
            # and times out.
            response, error = self._request("begin", name.table, label=self.label, timeout="1")
        except Transient as failure:
            failure.may_have_applied = False
            raise
        except RequestError as refused:
            message = f"could not load {name}: {refused}"
            raise RequestError(message, refused.status, refused.cause) from None
        if response.get("ExistingJobStatus") != "FINISHED":
            raise error or RequestError(f"could not load {name}: {expired}")
        if "ExistingRows" in response:
            self._earlier_rows[name] = int(response["ExistingRows"])
        if self._earlier_digest is None:
            version = int(response.get("ExistingVersion", 0))
            self._earlier_digest = stored_digest(self._http, name, version)
        return response

    def _advance(self, operation: str, **headers: str) -> dict[str, Any]:
        """Precommits or commits, but never a transaction that lacks one of the loads."""
        self._send_loads()
        if self._is_repeated:
            self._check_same_sizes()
            check_same_digest(self.label, self._earlier_digest, self._loads)
            self.state = "committed"
            raise AlreadyCommittedError(f"transaction {self.label!r} has already committed")
        if self._loads and not self._owns_label and not self._has_sent_digest:
            comment = next((load.comment for load in self._loads if load.comment), None)
            comment = with_digest(comment, transaction_digest(self._loads))
            self._send(self._loads[-1].send_no_rows, comment)
            self._has_sent_digest = True
        response, error = self._request(operation, txn_id=str(self.id), **headers)
        if error is None or _reported_state(error) in ("committed", "visible"):
            return response
        if self.state != "precommitted" and str(error).startswith(TOO_FEW_REPLICAS):
            self._must_restart = True
            raise Transient(str(error), may_have_applied=False)
        raise error

    def _abort(self) -> None:
        if self._is_repeated:
            return
        _, error = self._request("abort", txn_id=str(self.id))
        if error is not None and _reported_state(error) != "aborted":
            raise error

    def _check_same_sizes(self) -> None:
        """Notices a table whose batch has changed under the label. The server does not compare rows."""
        for name, earlier in self._earlier_rows.items():
            loads = [load for load in self._loads if load.name == name]
            if any(load.is_filtered for load in loads):
                continue
            if (rows := sum(load.source.count_rows() for load in loads)) != earlier:
                raise RequestError(
                    f"nothing was loaded: label {self.label!r} has stored {earlier} rows in {name}, "
                    f"but this transaction has {rows}; load only the rows that its tables lack "
                    "with another label"
                )

    def _request(
        self, operation: str, *table: str, **headers: str
    ) -> tuple[dict[str, Any], RequestError | None]:
        target = route(self.db, *table, "_stream_load_2pc")
        response = self._http.send("PUT", target, headers={"txn_operation": operation, **headers})
        body = expect(response, "status")
        succeeded = body["status"] == "Success"
        return body, None if succeeded else refusal(error_message(response), response)

    def _abandon(self) -> None:
        """Tries to abort after an error. Unless a commit was sent, nothing commits even if this fails."""
        if self.state in ("committed", "aborted"):
            return
        try:
            Retry(f"abort {self.label!r}", min(CLEANUP_S, self._http.retry_for)).run(self._abort)
        except Error as error:
            if self.state == "unknown":
                return
            log.warning("transaction %d of database %s may stay open: %s", self.id, self.db, error)
        self.state = "aborted"
        self._has_failed = True

    @contextlib.contextmanager
    def _abandoning(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self._abandon()
            raise


def _reported_state(error: RequestError) -> str | None:
    """Returns the state in the response to a repeated commit or abort."""
    match = ALREADY.match(str(error))
    return match[1] if match else None
