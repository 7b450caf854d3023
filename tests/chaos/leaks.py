# SPDX-License-Identifier: Apache-2.0
"""Finds leaked or missing records in the participants' stores, using mdb_dump."""

import os
import struct
import subprocess
from collections import Counter, defaultdict

FILES = {
    "lock",
    "coordinators",
    "crashes",
    "running",
    "reserve",
    "blocks-64k",
    "blocks-256k",
    "meta",
    "error_log",
    "export_cache",
    "intent-log",
}
VERSION_COUNT = 12  # offset of the rowset count in a version record: docs/internals/formats.md
VERSION_HEADER = 56  # offset of the first rowset
ROWSET_ITEM = 24
VERSION_FLAGS = 9  # offset
BATCH_FLAG = 4
BATCH_HEADER = 34
DIGEST = 16
VALUE_HEADER = 9
HOLDER = struct.Struct("<Q3x")


def dump(environment, table):
    """(key, value) of a table of an LMDB environment, as bytes."""
    done = subprocess.run(
        ["mdb_dump", "-s", table, environment], capture_output=True, text=True, check=False
    )
    if done.returncode != 0 and "NOTFOUND" not in done.stderr:
        raise RuntimeError(f"mdb_dump {environment} {table}: {done.stderr.strip()}")
    lines = [line[1:] for line in done.stdout.splitlines() if line.startswith(" ")]
    data = [bytes.fromhex(line) for line in lines]
    return list(zip(data[::2], data[1::2]))


def numbers(key):
    return list(struct.unpack(f">{len(key) // 8}Q", key))


def read_integer(value, at):
    """A msgpack integer, and the offset after it."""
    tag = value[at]
    if not 0xCC <= tag <= 0xD3:
        return struct.unpack_from("b", value, at)[0], at + 1
    end = at + 1 + (1 << tag % 4)
    return int.from_bytes(value[at + 1 : end], "big", signed=tag >= 0xD0), end


def rowsets_of(value):
    """The rowset ids in a version record of either kind."""
    if value[0] != 2:
        raise RuntimeError(f"a version's record has format {value[0]}")
    if value[VERSION_FLAGS] != BATCH_FLAG:
        for item in range(struct.unpack_from("<I", value, VERSION_COUNT)[0]):
            yield struct.unpack_from("<Q", value, VERSION_HEADER + item * ROWSET_ITEM)[0]
        return
    at, rowset = BATCH_HEADER, 0
    while at < len(value):
        for field in ("version", "txn", "rowset", "bytes"):
            number, at = read_integer(value, at)
            rowset += number if field == "rowset" else 0
        at += DIGEST
        yield rowset


def shared_state(value):
    """The place of a shared block, and the tablets that hold it."""
    at, fields = VALUE_HEADER + 1, {}
    for field in ("format", "txn", "version", "digest", "table", "last", "id"):
        if field == "digest":
            at += 2 + DIGEST
        else:
            fields[field], at = read_integer(value, at)
    holders = value[at + 1 + (1 << value[at] - 0xC4) :]
    place = [fields["table"], fields["last"], fields["id"]]
    return place, [tablet for (tablet,) in HOLDER.iter_unpack(holders)]


def inspect(data, tablets):
    """Summarizes a store for the history. `tablets` is {id: [version, digest]}, as served."""
    meta = os.path.join(data, "meta")
    # Read versions first: a version published meanwhile already has its rowsets.
    bound = set()
    for key, value in dump(meta, "version") + dump(meta, "external"):
        bound.update((numbers(key)[0], rowset) for rowset in rowsets_of(value))
    blocks = set()
    for environment in ("blocks-64k", "blocks-256k"):
        for key, _ in dump(os.path.join(data, environment), "block"):
            blocks.add(tuple(numbers(key)[:2]))
    manifests = dict(dump(meta, "manifest"))
    parts = [key for key, _ in dump(meta, "run")]
    return {
        "tablets": tablets,
        "checkpoints": [numbers(key)[0] for key, _ in dump(meta, "checkpoint")],
        "series": sorted({tuple(numbers(key)[:2]) for key, _ in dump(meta, "pack")}),
        "staged": [numbers(key) for key, _ in dump(meta, "staged")],
        "rowsets": sorted(tuple(numbers(key)) for key, _ in dump(meta, "rowset")),
        "shared": [[*numbers(key), *shared_state(value)] for key, value in dump(meta, "shared")],
        "places": [numbers(key) for key, _ in dump(meta, "shared_block")],
        "frames": sorted({tuple(numbers(key)[:3]) for key, _ in dump(meta, "shared_pack")}),
        "bound": sorted(bound),
        "blocks": sorted(blocks),
        "manifests": [numbers(key)[0] for key in manifests],
        "parts": [numbers(key) for key in parts],
        # A part id has its top bit set, so msgpack stores the same 8 bytes as the key.
        "listed": [numbers(key) for key in parts if key[8:] in manifests.get(key[:8], b"")],
        "strays": sorted(set(os.listdir(data)) - FILES),
    }


def check_shared(node, val):
    """Every shared block is stored where its state says, and every place has a tablet that may
    need it. A pack keeps all of its blocks for as long as one is needed."""
    violations = []
    places, frames = ({tuple(place) for place in val[what]} for what in ("places", "frames"))
    known = set(map(int, val["tablets"]))
    named = {tuple(place) for _, place, _ in val["shared"]}
    held = {tuple(place) for _, place, holders in val["shared"] if known.intersection(holders)}
    packs = {place for place in places if place[1] != 0}
    if missing := (named - places) | (packs - frames):
        violations.append(f"{node}: missing shared blocks: {sorted(missing)[:5]}")
    if orphans := (places - held) | (frames - packs):
        violations.append(f"{node}: orphaned shared blocks: {sorted(orphans)[:5]}")
    return violations


def check_copies(facts):
    """Each zone, or each participant if there are no zones, must have exactly one replica of every
    tablet, with the same version and digest as the others."""
    replicas = defaultdict(list)  # (tablet, version, digest), by zone or participant
    for fact in facts:
        owner = f"zone {fact['zone']}" if fact.get("zone") else fact["node"]
        replicas[owner] += [(tablet, *chain) for tablet, chain in fact["val"]["tablets"].items()]
    violations = []
    first = None
    for owner, held in replicas.items():
        counts = Counter(tablet for tablet, _, _ in held)
        if repeated := sorted(tablet for tablet, count in counts.items() if count > 1):
            violations.append(f"{owner} has several replicas of tablets {repeated[:5]}")
        chains = {(tablet, version, digest) for tablet, version, digest in held if version > 0}
        first = first or (owner, chains)
        if chains != first[1]:
            odd = sorted(chains ^ first[1])[:5]
            violations.append(f"{owner} and {first[0]} hold different versions: {odd}")
    return violations


def check_stores(facts):
    """Versions, rowsets and blocks must reference each other, and the stores must pass
    check_copies(). Runs and packs differ, but each needs a manifest or a checkpoint."""
    violations = check_copies(facts)
    for fact in facts:
        node, val = fact["node"], fact["val"]
        rowsets, bound, blocks, parts, listed = (
            {tuple(pair) for pair in val[what]}
            for what in ("rowsets", "bound", "blocks", "parts", "listed")
        )
        if val["staged"]:
            violations.append(f"{node}: staged and never collected: {val['staged'][:5]}")
        staged = {(tablet, rowset) for _, rowset, tablet in val["staged"]}
        if rowsets - bound - staged:
            violations.append(f"{node}: orphaned rowsets: {sorted(rowsets - bound)[:5]}")
        shared = {(tablet, rowset) for rowset, _, holders in val["shared"] for tablet in holders}
        if missing := bound - rowsets - shared:
            violations.append(f"{node}: versions without their rowsets: {sorted(missing)[:5]}")
        violations += check_shared(node, val)
        if orphans := blocks - rowsets - staged - parts:
            violations.append(f"{node}: orphaned blocks: {sorted(orphans)[:5]}")
        if orphans := parts - listed:
            violations.append(f"{node}: orphaned run parts: {sorted(orphans)[:5]}")
        stored = {*val["manifests"], *val["checkpoints"], *(tablet for tablet, _ in bound)}
        if orphans := stored - set(map(int, val["tablets"])):
            violations.append(f"{node}: records of unknown tablets: {sorted(orphans)[:5]}")
        if orphans := Counter(tablet for tablet, _ in val["series"]) - Counter(val["checkpoints"]):
            violations.append(f"{node}: orphaned packs of tablets {sorted(orphans)[:5]}")
        if val["strays"]:
            violations.append(f"{node}: unexpected files: {val['strays']}")
    return violations
