# SPDX-License-Identifier: Apache-2.0
"""Strict serializability: the dependency graph of the history must be acyclic.

A table is a list to which versions append. Version order and reads give the write-write, write-read
and read-write edges; timestamps give the real-time edges. Tarjan's algorithm finds the cycles."""


class Graph:
    def __init__(self):
        self.names = []
        self.next = []

    def node(self, name):
        self.names.append(name)
        self.next.append([])
        return len(self.names) - 1

    def edge(self, a, b, kind):
        if a != b:
            self.next[a].append((b, kind))

    def cycles(self):
        """The strongly connected components with more than one node."""
        index, low, on_stack, stack, found = {}, {}, set(), [], []
        for root in range(len(self.names)):
            if root in index:
                continue
            work = [(root, 0)]
            while work:
                node, at = work.pop()
                if at == 0:
                    index[node] = low[node] = len(index)
                    stack.append(node)
                    on_stack.add(node)
                for k in range(at, len(self.next[node])):
                    other = self.next[node][k][0]
                    if other not in index:
                        work += [(node, k + 1), (other, 0)]
                        break
                    if other in on_stack:
                        low[node] = min(low[node], index[other])
                else:
                    if low[node] == index[node]:
                        found.append(self._pop(node, stack, on_stack))
                    if work:
                        parent = work[-1][0]
                        low[parent] = min(low[parent], low[node])
        return [cycle for cycle in found if len(cycle) > 1]

    @staticmethod
    def _pop(node, stack, on_stack):
        cycle = []
        while True:
            cycle.append(stack.pop())
            on_stack.discard(cycle[-1])
            if cycle[-1] == node:
                return cycle

    def describe(self, cycle):
        inside = set(cycle)
        edges = [
            f"{self.names[a]} -{kind}-> {self.names[b]}"
            for a in cycle
            for b, kind in self.next[a]
            if b in inside and self.names[a] and self.names[b]
        ]
        names = [self.names[node] for node in cycle if self.names[node]]
        return f"dependency cycle among {names[:8]}: {edges[:8]}"


def add_times(graph, timed):
    """Adds real-time edges for `timed`, a list of (begin, end or None, node). A chain of auxiliary
    nodes keeps the number of edges linear."""
    events = [(begin, 1, node) for begin, _, node in timed]
    events += [(end, 0, node) for _, end, node in timed if end is not None]
    moment = None
    for _, is_begin, node in sorted(events):
        if is_begin:
            if moment is not None:
                graph.edge(moment, node, "time")
        else:
            later = graph.node("")
            if moment is not None:
                graph.edge(moment, later, "time")
            graph.edge(node, later, "time")
            moment = later


def cycles(feeds, ops, scans):
    graph = Graph()
    owner, timed = {}, []
    for op in ops:
        at = [(table, feeds[table].loads[i]) for table, i in op.parts if i in feeds[table].loads]
        if at:
            node = graph.node(f"{op.kind} {op.label}")
            timed.append((op.commit_invoked or op.begun, op.acked, node))
            owner.update((key, node) for key in at)
    for table, feed in feeds.items():
        for version, (_, loads) in feed.versions.items():
            if not loads:
                owner[table, version] = graph.node(f"version {version} of {table}")
        for version in feed.versions:
            if (table, version + 1) in owner and (table, version) in owner:
                graph.edge(owner[table, version], owner[table, version + 1], "ww")
    groups = {}
    for number, scan in enumerate(scans):
        key = ("s", scan.snapshot) if scan.snapshot is not None else ("one", number)
        groups.setdefault(key, []).append(scan)
    for reads in groups.values():
        node = graph.node(" + ".join(f"read of {r.table} {r.version}" for r in reads))
        # Historical reads have no real-time constraint.
        if all(read.how == "newest" for read in reads):
            timed.append((min(r.begin for r in reads), max(r.end for r in reads), node))
        for read in reads:
            if (read.table, read.version) in owner:
                graph.edge(owner[read.table, read.version], node, "wr")
            if (read.table, read.version + 1) in owner:
                graph.edge(node, owner[read.table, read.version + 1], "rw")
    add_times(graph, timed)
    return [graph.describe(cycle) for cycle in graph.cycles()]
