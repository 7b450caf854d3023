# SPDX-License-Identifier: Apache-2.0
"""Membership changes, concurrent with the other faults."""

import os
import random
import time

import wire
from nemesis import Nemesis
from writers import DB


class MembershipChange(Nemesis):
    """Base class for admin operations. A new node gets the zone of the node that it replaces."""

    DEADLINE_S = 60  # counted from when the other faults stop

    def wait(self, what, fetch, send, done):
        """Calls send() until done(members) holds. fetch() returns (members or None, all data)."""
        seconds = self.DEADLINE_S * self.time_factor
        deadline = time.monotonic() + seconds
        calm = None
        response = ""
        while calm is None or time.monotonic() < deadline:
            if calm is None and self.stop.is_set():
                calm = time.monotonic()
                deadline = calm + seconds
            members, data = fetch()
            if members is not None and done(members):
                return members, data
            if members is not None and send:
                response = send()
                self.history.log(
                    p="nemesis", type="info", f="admin", command=what, text=response[:300]
                )
            time.sleep(0.3)
        self.history.log(
            p="nemesis",
            type="info",
            f="violation",
            text=f"{what} did not finish in {seconds} s: {response[:300]} {members} {data}"[:3000],
        )
        return None, None


class Members(MembershipChange):
    """Replaces live and dead coordinators, and transfers leadership."""

    ACTIONS = {
        "replace leader": 2,
        "replace coordinator": 3,
        "replace_dead coordinator": 3,
        "transfer leader": 4,
    }
    PAUSE = 1.5

    def replace(self, victims):
        """Adds a coordinator, then drops the victim."""
        if self.add_node(victims[0].zone):
            self.drop(victims[0])

    def replace_dead(self, victims):
        """Kills and drops the victim, then adds a coordinator."""
        victims[0].kill()
        self.history.count("kills")
        self.drop(victims[0])
        self.add_node(victims[0].zone)

    def transfer(self, _):
        self.history.count("transfers")
        self.cluster.admin("coordinators/transfer")

    def change(self, what, command, done):
        send = (lambda: self.cluster.admin(f"coordinators/{command}")) if command else None
        return self.wait(what, lambda: self.cluster.listing("coordinators"), send, done)

    def add_node(self, zone):
        members, data = self.change("listing the coordinators", None, bool)
        if members is None:
            return False
        node = self.cluster.new_coordinator(data["next_id"], zone)
        members, _ = self.change(
            f"adding {node.name}", None, lambda m: m.get(node.id, {}).get("standing") == "votes"
        )
        self.history.count("coordinators added")
        self.cluster.add(node)
        return members is not None

    def drop(self, node):
        node.may_exit = "it was dropped"
        members, _ = self.change(
            f"dropping {node.name}", f"drop?id={node.id}", lambda members: node.id not in members
        )
        if members is None:
            return
        self.history.count("coordinators dropped")
        self.cluster.remove(node)
        if node.up and not node.exits_within(60):
            self.history.log(
                p="nemesis",
                type="info",
                f="violation",
                text=f"{node} was dropped but does not exit\n{node.log_tail()}",
            )
        elif node.up and node.child.returncode not in (0, os.EX_TEMPFAIL):
            self.record_exit(node)
        node.kill()


def state_of(members, node):
    return members.get(node.id, {}).get("state")


class Participants(MembershipChange):
    """Replaces live and dead participants, and wipes their data directories."""

    ACTIONS = {"replace participant": 3, "replace_dead participant": 2, "wipe participant": 4}
    PAUSE = 2
    LEASE_S = 4  # longer than participant_lease_ms
    ABANDONED_S = 10  # no live client leaves a transaction idle this long

    def change(self, what, node, verb, done):
        send = (lambda: self.cluster.admin(f"nodes/{node.id}/{verb}")) if verb else None
        return (
            self.wait(f"{what} {node}", lambda: self.cluster.listing("nodes"), send, done)[0]
            is not None
        )

    def replace(self, victims):
        """Adds a participant and decommissions the victim, sometimes cancelling once first."""
        old = victims[0]
        if not self.add_node(old.zone):
            return
        if self.random.random() < 0.3:
            self.history.count("participants recommissioned")
            if not self.change(
                "decommissioning",
                old,
                "decommission",
                lambda w: state_of(w, old) not in (None, "active"),
            ):
                return
            if not self.change(
                "recommissioning", old, "recommission", lambda w: state_of(w, old) == "active"
            ):
                return
        if self.change("decommissioning", old, "decommission", self.drained(old)):
            self.history.count("participants decommissioned")
            old.terminate()
            self.drop(old)

    def drained(self, old):
        """Returns a predicate for "fully decommissioned". Like an operator, it aborts an abandoned
        transaction that blocks a move. A held precommit is not abandoned: the move must copy it."""
        waits = [None, 0]

        def done(members):
            txn = members.get(old.id, {}).get("waits_for_txn")
            if txn != waits[0] or txn in self.history.held or not self.stop.is_set():
                waits[:] = txn, time.monotonic()
            elif txn and time.monotonic() - waits[1] > self.ABANDONED_S:
                self.abort(txn)
            return state_of(members, old) == "decommissioned" and not members[old.id]["live_loads"]

        return done

    def abort(self, txn):
        self.history.count("abandoned transactions aborted")
        try:
            wire.request(
                random.choice(self.cluster.coordinators).http,
                "PUT",
                f"/api/{DB}/_stream_load_2pc",
                {"txn_id": str(txn), "txn_operation": "abort"},
            )
        except wire.NoResponse:
            pass

    def replace_dead(self, victims):
        """Adds a participant, then kills and drops the victim."""
        if self.add_node(victims[0].zone):
            victims[0].kill()
            self.history.count("kills")
            self.drop(victims[0])

    def wipe(self, victims):
        """Wipes a participant while all replicas are healthy, and lets it rejoin."""
        node = victims[0]
        members, data = self.cluster.listing("nodes")
        low = ("replicas_behind", "tablets_low", "tablets_moving")
        if (
            members is None
            or any(data[what] for what in low)
            or not all(participant.ready() for participant in self.cluster.participants)
        ):
            self.history.count("wipes skipped: replicas not healthy")
            return
        node.may_exit = "it was wiped"
        node.kill()
        self.history.count("kills")
        node.wipe()
        time.sleep(self.LEASE_S)
        joined = []
        node.options["rejoin"] = "true"
        node.start()

        def rebuilt(members):
            if not node.alive():
                node.start()
            # Until the node has rejoined, the listing may describe its previous incarnation.
            if not joined and node.ready():
                joined.append(True)
                return False
            if not joined:
                return False
            known = members.get(node.id, {})
            return known.get("alive") and not known["behind"]

        if self.change("rejoining", node, None, rebuilt):
            self.history.count("participants wiped and rebuilt")
        del node.options["rejoin"]
        node.may_exit = None

    def add_node(self, zone):
        node = self.cluster.new_participant(zone)
        if not self.change("adding", node, None, lambda w: node.id in w and w[node.id]["alive"]):
            return False
        self.history.count("participants added")
        self.cluster.add(node)
        return True

    def drop(self, node):
        node.may_exit = "it was dropped"
        if self.change("dropping", node, "drop", lambda members: node.id not in members):
            self.history.count("participants dropped")
            self.cluster.remove(node)
