# SPDX-License-Identifier: Apache-2.0
"""Checks that the connectors' table has each record below the saved offset exactly once."""


def check(recording, records):
    """`records` are the table's rows as (writer, offset, load number)."""
    offsets = {fact["p"]: fact["val"] for fact in recording.of("offset")}
    labels = unconfirmed_labels(recording.of("listed"), recording.of("connector commit"))
    repeatable = {invoke["i"] for invoke, _ in recording.loads if invoke["label"] in labels}
    return records_once(records, offsets, repeatable)


def unconfirmed_labels(listings, commits):
    """The labels whose records a Kafka task may store a second time, as it would with Doris.

    A restarted task skips only the records of VISIBLE labels. It loads the others again, although a
    commit of its predecessor may be in flight. That is no excuse for a label that is COMMITTED or
    missing from the listing, or that is not VISIBLE after its commit was acknowledged."""
    invokes = {event["n"]: event for event in commits if event["type"] == "invoke"}
    requested, acknowledged = set(), {}
    for event in commits:
        invoke = invokes[event["n"]]
        if event["type"] != "invoke" and event.get("sent") is not False:
            requested.add(invoke["label"])
        if event["type"] == "ok":
            acknowledged.setdefault(invoke["label"], event["t"])
    return {
        label
        for listing in listings
        for label, state in listing["val"].items()
        if state == "PRECOMMITTED"
        and label in requested
        and not (label in acknowledged and acknowledged[label] < listing["began"])
    }


def records_once(records, offsets, repeatable):
    """No record below its writer's offset is missing. No record is stored twice, not counting one
    copy from each load whose number is in `repeatable`."""
    loads = {}  # (writer, offset) -> load numbers
    for writer, offset, i in records:
        loads.setdefault((writer, offset), []).append(i)
    violations = []
    for writer, end in offsets.items():
        if lost := [offset for offset in range(end) if (writer, offset) not in loads]:
            violations.append(f"{writer} lost {len(lost)} of {end} records, first {lost[0]}")
    doubled = {}
    for (writer, offset), numbers in sorted(loads.items()):
        if len(numbers) - len(repeatable.intersection(numbers)) > 1:
            doubled.setdefault(writer, []).append(f"{offset} in the loads {numbers}")
    for writer, examples in doubled.items():
        violations.append(f"{writer} stored {len(examples)} records twice, first {examples[0]}")
    return violations
