# SPDX-License-Identifier: Apache-2.0
"""Disk faults: full disks, slow disks and failed syncs."""

import sickness
from nemesis import Nemesis

SYNC_ERROR_S = 30  # a process must exit within this time of a failed sync
# Files that need not be durable: discarded preallocations and the cached coordinator lists.
NOT_DURABLE = ("(deleted)", "/coordinators.new", "/members.new")


class Disk(Nemesis):
    """Temporarily leaves little or no free space."""

    ACTIONS = {"fill leader": 1, "fill all": 3}
    NEEDS_NET = True

    def victims(self, what):
        return [node for node in super().victims(what) if node.own_disk]

    def fill(self, victims):
        node = self.random.choice(victims)
        self.history.count("full disks")
        left = self.random.choice([0, 64 << 10, 2 << 20, 12 << 20])
        node.may_exit = f"its disk had {left} bytes left"
        node.fill_disk(left)
        self.hold([1, 2, 4, 8])
        node.restore_disk()
        if not node.alive():
            self.history.count("exits on a full disk")
            if node.child.returncode < 0:
                self.record_exit(node)
            node.start()
        node.may_exit = None


class Sync(Nemesis):
    """Fails a sync. The process must exit, because the data may be lost."""

    ACTIONS = {"fail leader": 3, "fail coordinator": 2, "fail participant": 5}
    PAUSE = 1.5

    def fail(self, victims):
        node = victims[0]
        before = node.faults.syncs_failed()
        node.may_exit = "a sync failed"
        node.faults.fail_syncs(1)
        self.stop.wait(3)
        node.faults.fail_syncs(0)
        if node.faults.syncs_failed() > before:
            self.history.count("failed syncs")
            exited = node.exits_within(SYNC_ERROR_S)
            file = node.faults.failed_file()
            if not exited and file.endswith(NOT_DURABLE):
                self.history.count("failed syncs of non-durable files")
            elif not exited and "/exports/" in f"{file}/":
                # Only the round fails, as after an error of S3. The next one writes new files.
                self.history.count("failed syncs of exports")
            elif not exited:
                self.history.log(
                    p="nemesis",
                    type="info",
                    f="survived",
                    node=node.name,
                    file=file,
                    tail=node.log_tail(),
                )
            if not exited:
                node.kill()
            elif node.child.returncode < 0:
                self.record_exit(node)
            node.up = False
            node.start()
        node.may_exit = None


class SlowDisk(Nemesis):
    """Throttles the writes of a node, or of each node in a zone."""

    ACTIONS = {"slow leader": 3, "slow coordinator": 2, "slow participant": 4}
    ZONE_ACTIONS = {"slow zone": 1}
    PAUSE = 1.5
    RATES = [1 << 10, 16 << 10, 256 << 10]

    def slow(self, victims):
        self.history.count("slow disks", len(victims))
        writes_slowed = lambda: sum(node.faults.writes_slowed() for node in victims)
        before = writes_slowed()
        rate = self.random.choice(self.RATES)
        with sickness.together(sickness.slow_writes(node, rate) for node in victims):
            self.hold([1, 2, 4, 8])
        self.history.count("writes slowed", writes_slowed() - before)
