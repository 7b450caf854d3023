# SPDX-License-Identifier: Apache-2.0
"""Lets the fault rigs clean a table while they load it.

Such a table retains only its latest version. Feed consumers keep a hold at their position, so they
still see every change, and the checks still know the table's whole history."""

import random

import tide
import wire

NONE_RETAINED = '"retention_seconds" = "0"'  # a table property
HOLD_TTL_S = 86400


def version_of(position):
    """The last version that a consumer at "after=V" or "token=T" has read completely."""
    name, value = position.split("=")
    return int(value if name == "after" else value.split(".")[2])


class Table:
    """Each request goes to a random coordinator, and returns whether it is known to have worked."""

    def __init__(self, cluster, db, name):
        self.cluster = cluster
        self.name = name
        self.path = f"/api/{db}/{name}/"

    def call(self, method, route):
        node = random.choice(self.cluster.coordinators)
        try:
            return wire.request(node.http, method, self.path + route).json()["code"] == 0
        except wire.NoResponse:
            return False

    def insist(self, method, route):
        tide.wait_until(f"{method} {self.path}{route} succeeds", lambda: self.call(method, route))

    def hold(self, name, version):
        return self.call("POST", f"_hold?name={name}&version={version}&ttl={HOLD_TTL_S}")

    def start_holds(self, *names):
        """Call before the first load."""
        for name in names:
            self.insist("POST", f"_hold?name={name}&version=0&ttl={HOLD_TTL_S}")

    def keep(self, version):
        """Ensures that the version has a savepoint."""
        route = f"_savepoint?name=v{version}"
        tide.wait_until(
            f"version {version} of {self.name} has a savepoint",
            lambda: self.call("POST", f"{route}&version={version}") or self.call("GET", route),
        )

    def wait_cleaned(self):
        """Fails a run in which nothing expires, because it says nothing about clean."""

        def expired():
            node = random.choice(self.cluster.participants)
            return (
                wire.request(node.http, "GET", self.path + "_changes?after=0&until=1").status == 410
            )

        tide.wait_until(f"the first changes of {self.name} expire", expired)
