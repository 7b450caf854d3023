# SPDX-License-Identifier: Apache-2.0
"""Random transactions of a source, and checks of the mirror against the states that they produce.

There is one writer, which reads all tables after each commit, so every state of the source is known.
Each transaction also advances the table `clock`, so a table that is ahead or behind matches no state."""

import contextlib
import itertools
import sys

import psycopg

import iceberg_table
import tide
from mirrored import describe_difference, read_lake


class History:
    def __init__(self, m, random, lake):
        self.m, self.random, self.lake = m, random, lake
        self.numbers = itertools.count(100)
        self.states = []  # of the source, as Mirrored.expected() returns them
        self.checked_instants, self.checked_sets = set(), set()  # their times
        self.connect()
        self.commit(
            "CREATE TABLE clock (k int PRIMARY KEY, n int); INSERT INTO clock VALUES (0, 0)"
        )

    # ---- Writing ----

    def connect(self):
        """Call it again after a restart of the source or a failover."""
        self.connection = self.m.postgres.connect(self.m.db, prepare_threshold=None)

    @contextlib.contextmanager
    def transaction(self, rolls_back=False):
        """Yields a connection, and records the state after the commit."""
        with self.connection.transaction(force_rollback=rolls_back):
            yield self.connection
            self.connection.execute(f"UPDATE clock SET n = {len(self.states)}")
        print("ROLLBACK" if rolls_back else "COMMIT", "-- state", len(self.states))
        state = self.m.expected(self.connection)
        for _, rows in state.values():
            rows[:] = map(sys.intern, rows)  # most rows are in many states
        self.states.append(state)

    def commit(self, statement="SELECT"):
        with self.transaction() as connection:
            connection.execute(statement)
            print(statement)

    def attempt(self, connection, statement):
        """Runs a statement that PostgreSQL may refuse. Returns whether it has changed anything."""
        with contextlib.suppress(psycopg.DatabaseError), connection.transaction():
            has_changed = connection.execute(statement).rowcount != 0
            print(statement[:200])
            return has_changed
        return False

    # ---- Checking ----

    def check_state(self, where, tables):
        """Asserts that the source once had all these tables together."""

        def differing(state):
            return [name for name in tables if state.get(name) != tables[name]]

        closest = min(reversed(self.states), key=lambda state: len(differing(state)))
        wanted = {name: closest[name] for name in tables if name in closest}
        difference = describe_difference(tables, wanted)
        assert not difference, f"{where}, against state {self.states.index(closest)}: {difference}"

    def check_tidegate(self):
        """Checks the tables that the last commit marks as current. Returns that commit's time."""
        m = self.m
        position, time = m.scan("_mirror", "&columns=name,state,table_id")
        if time in self.checked_instants:
            return time
        current = [row for row in position.to_pylist() if row["name"] and row["state"] == "current"]
        tables = {row["name"]: m.scan(row["name"], f"&as_of={time}")[0] for row in current}
        # A scan finds its table by the present name, which another table may have taken meanwhile.
        listed = {(entry["table"], entry["id"]) for entry in m.listed_tables()}
        if all((row["name"], row["table_id"]) in listed for row in current):
            found = {name: iceberg_table.canonical(rows) for name, rows in tables.items()}
            self.check_state(f"Tidegate as of {time}", found)
            self.checked_instants.add(time)
        return time

    def check_lake(self):
        """Checks the tables that set.json does not call incomplete. Returns the set and those."""
        found, tables = read_lake(self.lake)
        complete = {
            name: table
            for name, table in tables.items()
            if not {name, "*"} & set(found["incomplete"])
        }
        self.check_state(f"the set of {found['time']}", complete)
        self.checked_sets.add(found["time"])
        return found, complete

    def wait_commit(self, seconds=None):
        """Waits for a commit of the mirror that has not been checked, and checks it."""
        seen = set(self.checked_instants)
        tide.wait_until("the mirror commits", lambda: self.check_tidegate() not in seen, seconds)

    def settle(self, may_stop=()):
        """Waits until each table equals the source in Tidegate and in the lake, or has stopped and is
        named by the status and by set.json. Returns the tables that have stopped."""
        m = self.m
        self.commit()
        expected = self.states[-1]

        def has_caught_up():
            at = f"&as_of={self.check_tidegate()}"
            states = m.states(at)
            is_quiet = states.pop(None) == "current" and states.keys() == expected.keys()
            return is_quiet and iceberg_table.canonical(m.scan("clock", at)[0]) == expected["clock"]

        tide.wait_until("the mirror has caught up", has_caught_up)
        stopped = {name for name, state in m.states().items() if state == "skipped"}
        assert stopped <= set(may_stop)
        expected = {name: table for name, table in expected.items() if name not in stopped}
        stored = {name: table for name, table in m.stored().items() if name not in stopped}
        difference = describe_difference(stored, expected)
        assert not difference, difference

        def is_exported():
            found, complete = self.check_lake()
            is_named = set(found["incomplete"]) == stopped and not found["missing"]
            never_loaded = {name for name, e in found["tables"].items() if e["snapshot_id"] == 0}
            empty = {name: (expected[name][0], []) for name in never_loaded & expected.keys()}
            return is_named and complete | empty == expected

        tide.wait_until("the status names them", lambda: m.reported("tables_stopped") == stopped)
        tide.wait_until("no other is named", lambda: not m.reported("tables_incomplete"))
        tide.wait_until("no staging table is left", lambda: not m.staging_tables())
        tide.wait_until("the lake has caught up", is_exported, every=0.5)
        return stopped
