# SPDX-License-Identifier: Apache-2.0
"""Kills or stalls processes at failpoints."""

from failpoints import NONFATAL, POINTS
from nemesis import Nemesis

HIT_S = 6  # give up on a failpoint that is not reached within this time


class Point(Nemesis):
    ACTIONS = {
        "crash participant": 6,
        "crash leader": 6,
        "crash coordinator": 2,
        "disturb participant": 2,
        "disturb leader": 2,
    }

    def crash(self, victims):
        node = victims[0]
        names = [
            name
            for name, (role, _, _) in POINTS.items()
            if (role in ("participant", "cloning")) == (node.role == "participant")
        ]
        name = self.random.choice(names)
        _, highest, action = POINTS[name]
        if action == "later":
            action = f"later:{self.random.randint(0, 10)}"
        node.may_exit = f"failpoint {name} is armed"
        node.arm(f"{name} {action} {self.random.randint(1, highest)}")
        gone = self.wait_hit(node)
        node.arm("")
        # The node may have read the line just before it was removed.
        if gone or node.exits_within(0.3):
            self.history.count("kills")
            self.history.count(f"killed at {name}")
            if node.child.returncode != -9:
                self.record_exit(node)
            node.up = False
            self.hold([0, 0, 0.5, 2])
            node.start()
        else:
            self.history.count("failpoints not reached")
        node.may_exit = None

    def wait_hit(self, node):
        for _ in range(HIT_S * 10):
            if node.exits_within(0.1):
                return True
            if self.stop.is_set():
                break
        return False

    def disturb(self, victims):
        node = victims[0]
        fit = [
            (name, action)
            for name, action, role in NONFATAL
            if (role == "participant") == (node.role == "participant")
        ]
        name, action = self.random.choice(fit)
        self.history.count(f"{action.split(':')[0]} at {name}")
        node.arm(f"{name} {action} {self.random.randint(1, 5)}")
        self.hold([1, 2, 4])
        node.arm("")
