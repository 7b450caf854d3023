# SPDX-License-Identifier: Apache-2.0
"""The failpoints in the programs (common/base/failpoint.h) and how the tests trigger them."""

# name -> (node to kill, largest hit count to try, action)
POINTS = {
    "recv.mid_body": ("participant", 3, "kill"),
    "part.rowset_written_before_fsync": ("participant", 9, "kill"),
    "part.prepared_before_reply": ("participant", 5, "kill"),
    "part.intent_before_reply": ("participant", 5, "kill"),
    "part.bind_before_commit": ("participant", 5, "kill"),
    "part.bind_after_commit_before_reply": ("participant", 5, "kill"),
    "gc.after_scan": ("participant", 2, "kill"),
    "gc.mid_delete": ("participant", 2, "kill"),
    "compact.mid_write": ("participant", 5, "kill"),
    "compact.before_swap": ("participant", 5, "kill"),
    "compact.after_swap": ("participant", 5, "kill"),
    "compact.mid_delete": ("participant", 5, "kill"),
    "changelog.before_commit": ("participant", 3, "kill"),
    "changelog.after_commit": ("participant", 3, "kill"),
    "clone.before_swap": ("cloning", 1, "kill"),
    "clone.after_swap": ("cloning", 1, "kill"),
    "feed.cursor_saved": ("participant", 3, "kill"),
    "coord.precommit_applied": ("leader", 4, "kill"),
    "coord.commit_proposed": ("leader", 9, "kill"),
    "coord.commit_applied_before_reply": ("leader", 4, "kill"),
    "coord.visible_proposed": ("leader", 4, "kill"),
    "archive.put_before_evict": ("leader", 3, "kill"),
    "snapshot.mid_write": ("coordinator", 1, "later"),
    "snapshot.installed_before_segment_delete": ("installed", 1, "kill"),
}
# After each step of an export's commit; tests/integration/test_iceberg.py kills the participant there.
EXPORT_POINTS = [
    f"export.{step}" for step in ("loaded", "written", "committed", "confirmed", "hinted")
]
# Points at which tests only hold a thread or plant a fault; see Node.hold in tide.py.
HOLD_POINTS = [
    "clone.staged_before_copy",
    "clone.staged_after_copy",
    "recv.buffer_charged",
    "clone.before_read",
    "compact.before_build",
    "compact.before_flush",
    "compact.before_merge",
    "gc.tablet_extents_deleted",
    "hold.before_expiry",
    "job.before_plan",
    "read.inputs_opened",
    "read.state_taken",
    "scrub.before_verify",
    "sql.before_one_instant",
    "task.before_run",
]
# Actions that may only delay or fail a request: (name, action, node).
NONFATAL = [
    ("part.rowset_written_before_fsync", "error", "participant"),
    ("part.bind_before_commit", "sleep:1500", "participant"),
    ("compact.mid_write", "error", "participant"),
    ("compact.before_swap", "error", "participant"),
    ("compact.after_swap", "sleep:1500", "participant"),
    ("coord.commit_proposed", "sleep:1500", "leader"),  # longer than an election takes
]
