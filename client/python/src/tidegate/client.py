# SPDX-License-Identifier: Apache-2.0
"""The entry point: `connect`, and the client that it returns."""

import os
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Any, Literal, Self

import pyarrow as pa

from . import _export, _feed, _read, _sql
from ._command import FilePath, load_path
from ._feed import Changes
from ._http import Transport
from ._input import Data, Input
from ._keys import SharedKeys
from ._load import Exact, Load, LoadResult
from ._omitted import LACKS_COLUMN
from ._prepare import Preparation
from ._scan import Scan
from ._schema import TableName
from ._undo import OwnStatements
from .errors import RequestError
from .producer import Producer
from .transaction import Transaction, commit_in_transaction


def connect(
    addresses: str | Sequence[str] | None = None,
    *,
    user: str | None = None,
    password: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
    timeout: float = 60,
    retry_for: float = 120,
) -> "Client":
    """Returns a client of a cluster. It opens connections when it needs them.

    Args:
        addresses: The coordinators, as in "c1:8030,c2:8030" or ["https://gateway"]. Only if it is
            omitted are TIDEGATE_URL, TIDEGATE_USER, TIDEGATE_PASSWORD and TIDEGATE_CA_FILE read,
            so that one cluster's password is not sent to another.
        user: By default root.
        password: By default empty.
        ca_file: Uses TLS, and trusts this CA instead of the system's.
        timeout: Seconds for which a node may be silent before the attempt counts as failed.
        retry_for: Seconds after a request's first failure during which it is repeated.
    """
    if addresses is None:
        addresses = os.environ.get("TIDEGATE_URL") or "127.0.0.1:8030"
        user = user or os.environ.get("TIDEGATE_USER")
        password = os.environ.get("TIDEGATE_PASSWORD") if password is None else password
        ca_file = ca_file or os.environ.get("TIDEGATE_CA_FILE") or None
    if isinstance(addresses, str):
        addresses = addresses.split(",")
    return Client(Transport(addresses, user or "root", password or "", ca_file, timeout, retry_for))


class Client:
    """A client of one cluster, from `connect`. Threads may share it.

    Tables are named "DATABASE.TABLE". A request that fails because of a node or the network is
    repeated at the next coordinator, and raises UnavailableError once `retry_for` has passed.
    """

    def __init__(self, http: Transport) -> None:
        self._http = http

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<tidegate.Client of {', '.join(self.addresses)}>"

    @property
    def addresses(self) -> list[str]:
        """The URLs of the coordinators."""
        return list(self._http.urls)

    def close(self) -> None:
        """Closes the idle connections."""
        self._http.close()

    def load(
        self,
        table: str,
        data: Data | FilePath,
        *,
        label: str | None = None,
        create: bool = False,
        key: str | Sequence[str] | None = None,
        partition_by: str | None = None,
        evolve: bool = False,
        exact: Exact = True,
        shared_keys: SharedKeys | None = None,
        progress: bool | None = None,
        **options: Any,
    ) -> LoadResult:
        """Stores all rows of `data` in one commit, exactly once.

        Args:
            table: The table, whose columns are matched by name. If it has a unique key, and `data`
                lacks a column, the load fails rather than erase a stored value of that column.
            data: A frame of pandas, Polars or pyarrow, a dict of columns, an iterable of records
                (dicts), an Arrow stream such as a DuckDB relation, or an iterable of frames.
                Records and a LazyFrame are read into memory. A stream need not fit into memory,
                but can be retried only within its first 64 MiB. To retry a larger one, pass a
                function that builds a new one at each call. The path of a file or a folder is
                loaded by running `tidegate load`, and `options` are then its flags, such as
                separator=";". The result counts the rows of new files, and is `repeated` if there
                were none.
            label: Names the batch, so that a later call with the same label stores nothing.
                That call raises RequestError if its data or options differ.
            create: Creates the table and its database if they are missing.
            key: The columns of the table's unique key. A new table without one keeps every row.
            partition_by: A column of dates or times. The table has a partition for each of its
                days, which overwrite=True with partitions="*" replaces. It must be part of `key`.
            evolve: First adds the columns that the table lacks, and widens scalar types. A new
                column without values is left out. Of a stream, only the first schema is used.
            exact: With True, the load fails unless each value and column is stored as given.
                "allow_rounding" lets digits of fractions be rounded. False converts as Doris does.
            shared_keys: What to do if rows of `data` share a unique key. "warn" logs a warning, but
                can miss rows that are far apart. "refuse" finds all, and raises RequestError; the
                load then runs as a transaction. "allow" does neither. The default is "refuse" for
                the first load of a table with `create` and `key`, and otherwise "warn".
            progress: Whether to show a progress bar; by default, if standard error is a terminal.
            **options: Options of a Stream Load, such as overwrite=True or if_version=7.

        Raises:
            RequestError: The server refused the rows, the label or the request.
            InputConsumedError: The load stored nothing, and `data` cannot be read again.
            OutcomeUnknownError: The load may have committed. Repeat it with the error's label.
            CommandError: For a path, instead of those: the command has failed or is missing.

        If `data` itself raises an exception, the load stores nothing and passes it on.
        """
        if isinstance(data, str | os.PathLike):
            options.update(label=label, create=create, key=key, partition_by=partition_by)
            options.update(evolve=evolve, shared_keys=shared_keys)
            return load_path(self._http, TableName.parse(table), data, exact, options)
        name, source = TableName.parse(table), Input(data, has_digest=label is not None)
        load = Load(self._http, name, source, exact, progress, options, shared_keys)
        statements = OwnStatements(self._http)
        preparation = Preparation(create, key, partition_by, evolve, exact, options, statements)
        with source.closing_on_error(), statements.undoing_on_error(label):
            preparation.run(self._http, load, label)
            sends_digest_last = label is not None and not source.knows_digest
            has_checks = load.keys.refuses or load.check_table or load.omitted.names()
            if not has_checks and not sends_digest_last:
                try:
                    return load.commit(label)
                except RequestError as error:
                    if LACKS_COLUMN not in str(error) or not source.can_repeat:
                        raise
            return commit_in_transaction(self._http, load, label)

    def transaction(
        self, db: str, *, label: str | None = None, timeout: int = 3600, if_unchanged: bool = False
    ) -> Transaction:
        """Returns a transaction, whose loads into the tables of `db` commit together.

        It begins with its `with` block, or else when it is first used. If the process is killed
        within the block, the same user's next attempt under the label aborts the transaction.

        Args:
            db: The database.
            label: Names the transaction. If one with this label has committed, no rows are sent,
                and the precommit or commit raises AlreadyCommittedError. If that transaction
                had other tables, data or options, RequestError is raised.
            timeout: Seconds until the server aborts the transaction, unless it has precommitted.
            if_unchanged: The commit raises ConflictError if a table that the transaction loads has
                changed since the precommit. What was read in between is then what is committed.
        """
        return Transaction(self._http, db, label, timeout, if_unchanged)

    def producer(self, table: str, name: str, *, timeout: int = 600) -> Producer:
        """Starts a producer, which commits its position with its rows, and fences its earlier copies.

        Args:
            table: The table that it loads.
            name: Identifies the producer in the database. Its position is kept in the table
                _producer_NAME, which is created if it is missing.
            timeout: Seconds that one load may take.
        """
        return Producer(self._http, TableName.parse(table), name, timeout)

    def read(
        self,
        table: str,
        *,
        version: int | None = None,
        as_of: datetime | str | int | None = None,
        label: str | None = None,
        columns: Sequence[str] | None = None,
        where: str | None = None,
        **options: Any,
    ) -> pa.Table:
        """Returns the rows of a table, by default those of its latest version.

        The metadata of the result's schema has the keys tidegate.version and tidegate.as_of.

        Args:
            table: The table.
            version: Reads this version.
            as_of: Reads the table at this time: with a zone, or in microseconds since 1970.
            label: Reads the table as it would be if this precommitted transaction committed now.
            columns: Reads only these columns.
            where: Reads only the rows that match this SQL expression.
            **options: Other parameters of a scan, such as order="key", limit=10 or savepoint.
        """
        options.update(version=version, as_of=as_of, label=label, columns=columns, where=where)
        return _read.fetch(self._http, TableName.parse(table), "_scan", options)[0]

    def scan(self, table: str, **options: Any) -> Scan:
        """Like `read`, but returns the rows as they arrive, so that they need not fit into memory.

        The result can be read many times, and has the same rows each time. If a read breaks off,
        it raises UnavailableError. It never ends early.
        """
        return Scan(self._http, TableName.parse(table), options)

    def changes(
        self,
        table: str,
        *,
        after: int | datetime | str | None = None,
        token: str | None = None,
        mode: Literal["log", "cdc", "net", "keys"] = "log",
        follow: bool = False,
        **options: Any,
    ) -> Iterator[Changes]:
        """Yields the changes of a table in pages, of which some may have no rows.

        Args:
            table: The table.
            after: Starts after this version or time; by default with the earliest retained change.
            token: Continues after the page that had this token.
            mode: "log" returns the rows as they were loaded, and "cdc" what each version changed.
                Neither has a write that lost to a higher sequence value.
            follow: Waits for further changes instead of ending at the latest version.
            **options: Other parameters of the feed, such as columns, where, until or limit.
        """
        if follow and options.get("until") is not None:
            raise ValueError("a feed that ends at `until` cannot be followed; omit one of the two")
        if after is None and token is None:
            after = "earliest"
        options.update(after=after, token=token, mode=mode)
        return _feed.pages(self._http, TableName.parse(table), follow, options)

    def wait_export(self, name: str, *, timeout: float | None = None) -> None:
        """Returns once the export DATABASE.NAME has all that was committed before this call.

        DATABASE alone stands for DATABASE.lake. Raises RequestError if the export is paused or
        failing, and TimeoutError with its lag after `timeout` seconds.
        """
        _export.wait(self._http, TableName.parse(name if "." in name else f"{name}.lake"), timeout)

    def sql(self, statement: str, *, db: str | None = None, **options: Any) -> pa.Table:
        """Runs one statement, which commits by itself, and returns its rows.

        Nested values are returned as JSON text, and a TIMESTAMP as a local time without a zone;
        `read` keeps both types. A statement without rows returns one row with affected_rows,
        changed_values and version. If the response to a statement that writes is lost, the call
        raises OutcomeUnknownError instead of repeating the statement.

        Args:
            statement: The SQL text.
            db: The database of the tables that the statement names without one.
            **options: Parameters of the request, such as timezone.
        """
        return _sql.execute(self._http, statement, db, **options)
