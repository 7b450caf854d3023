# SPDX-License-Identifier: Apache-2.0
"""What a load does if another transaction has its label.

If that transaction has committed, the load is compared with it. If it is open, the load waits, unless
the transaction is preemptible: it is then an earlier attempt of the same job, and is aborted.
"""

from dataclasses import dataclass
from typing import Any

from ._digest import PREFIX
from ._http import Transient, Transport, expect, log, route
from ._schema import TableName
from .errors import RequestError


class LabelInUse(Transient):
    """An open transaction has the label."""

    def __init__(self, db: str, txn_id: int, state: str) -> None:
        super().__init__(
            f"transaction {txn_id} has the label, and is {state}; if its client has stopped, run: "
            f"tidegate txn abort --db {db} --txn {txn_id}",
            may_have_applied=False,
        )
        self.txn_id = txn_id


@dataclass(frozen=True)
class EarlierLoad:
    """What the committed transaction of a label has stored in one table."""

    version: int | None  # None for a label from a backup, like `rows`
    rows: int | None
    digest: str | None  # of the whole transaction
    response: dict[str, Any]


def preempt(http: Transport, db: str, **transaction: object) -> bool:
    """Makes one attempt to abort the transaction with a txn_id or label. The server refuses unless the
    same user began it as preemptible. Returns whether it did."""
    headers = {
        "txn_operation": "preempt",
        **{key: str(value) for key, value in transaction.items()},
    }
    try:
        response = expect(
            http.send("PUT", route(db, "_stream_load_2pc"), headers=headers), "status"
        )
    except Transient as failure:
        failure.may_have_applied = False  # it stores no rows
        raise
    if response["status"] == "Success":
        log.warning("aborted an earlier attempt with the same label in database %s", db)
    return bool(response["status"] == "Success")


def earlier_load(http: Transport, name: TableName, label: str) -> EarlierLoad:
    """Makes one attempt to describe a committed label. Raises RequestError unless the table has the
    rows of its transaction."""
    try:
        found = http.call("GET", route(*name, "_label", label=label))
    except Transient as failure:
        failure.may_have_applied = False
        raise
    except RequestError as refused:
        raise RequestError(
            f"could not load {name}: {refused}", refused.status, refused.cause
        ) from None
    if found["state"] != "FINISHED":
        raise RequestError(
            f"could not load {name}: label {label!r} has just expired; load again only if the "
            "table lacks the rows"
        )
    return EarlierLoad(found.get("version"), found.get("rows"), found.get("digest"), found)


def check_same_digest(label: str, earlier: str | None, digest: str, tables: str) -> None:
    """Raises RequestError if the label has committed with another digest."""
    if earlier is None:
        log.warning(
            "label %r has committed, so nothing more was loaded; the values could not be compared, "
            "because the label is from a backup, another client or an earlier release. If they "
            "differ, use another label",
            label,
        )
    elif not earlier.startswith(PREFIX):
        raise RequestError(
            f"nothing was loaded into {tables}: another kind of client, such as the command tidegate "
            f"load, has used label {label!r}, and its input cannot be compared with this batch. Use "
            "another label, unless the table already has these rows"
        )
    elif earlier != digest:
        raise RequestError(
            f"nothing was loaded into {tables}: label {label!r} has stored an earlier batch, and this "
            "one differs from it in its values, columns, order of rows, options or tables. The "
            "earlier batch stays. If this one corrects it, remove its rows, for example with "
            "tidegate revert, and use another label. If it only repeats that batch, as in another "
            "order or with the current time in a column, do not load it again"
        )
