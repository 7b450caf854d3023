# SPDX-License-Identifier: Apache-2.0
"""What all subjects share: options, server processes, the load generators and saved results."""

import argparse
import contextlib
import json
import os
import pwd
import re
import resource
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
BIN = Path(os.environ.get("TIDEGATE_BIN", SOURCE / "build/bin")).resolve()
GENERATORS = Path(os.environ.get("TIDEGATE_BENCH_BIN", SOURCE / "build/bin/bench")).resolve()
PEERS = Path(os.environ.get("TIDEGATE_DEPS", SOURCE / "build/deps")).resolve() / "peers"
os.environ["PATH"] += f":/usr/sbin:{PEERS.parent}/bin"  # as in tests/lib/tide.py
PORT_OFFSET = int(os.environ.get("TIDEGATE_PORT_OFFSET", 4000))
RESULTS = SOURCE / "bench/report/results.json"
# The share of a core below which a system counts as idle, and how long to wait for that.
IDLE_CORES, IDLE_WAIT_S = 0.15, 20
START_WAIT_S = 30


def output(*command, **options):
    return subprocess.check_output(list(map(str, command)), text=True, **options).strip()


def expect(what, actual, expected):
    if actual != expected:
        raise RuntimeError(f"{what}: got {actual}, expected {expected}")


def timed(action, *arguments, **options):
    """Returns the seconds that the call takes."""
    began = time.perf_counter()
    action(*arguments, **options)
    return time.perf_counter() - began


def wait_until(what, condition, seconds=START_WAIT_S, pause=0.1):
    """Returns the first true result. A refused connection or failed command counts as false."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, subprocess.CalledProcessError):
            if result := condition():
                return result
        time.sleep(pause)
    raise TimeoutError(f"timed out waiting for {what}")


def cpu_seconds(pid):
    """Of all threads, or 0 after exit. The clock id is that of clock_getcpuclockid(3)."""
    try:
        return time.clock_gettime(~pid << 3 | 2)
    except OSError:
        return 0


def drive(system, ports, clients, seconds, *operation):
    """Runs a load generator. Returns its operations and their rate per second."""
    ports = ",".join(map(str, ports))
    result = json.loads(output(GENERATORS / f"drive_{system}", ports, clients, seconds, *operation))
    return result["operations"], result["operations"] / result["seconds"]


class Run(contextlib.ExitStack):
    """One subject's run. Its files and servers are removed when it ends."""

    def __init__(self, options):
        super().__init__()
        self.options = options
        self.scale, self.rounds, self.seconds = options.scale, options.rounds, options.seconds
        self.directory = Path(
            self.enter_context(tempfile.TemporaryDirectory("", "tidegate-bench."))
        )
        self.directory.chmod(0o755)
        self.versions = {}
        self.pids = set()  # of the servers
        self.ports = iter(range(8140 + PORT_OFFSET, 8160 + PORT_OFFSET))  # above the cluster's
        # PostgreSQL refuses to run as root.
        self.user = pwd.getpwnam("nobody") if os.geteuid() == 0 else None

    def scaled(self, count):
        return max(1, round(count * self.scale))

    def server_directory(self, name):
        directory = self.directory / name
        directory.mkdir(0o700)
        if self.user:
            os.chown(directory, self.user.pw_uid, self.user.pw_gid)
        return directory

    def as_server(self):
        """Options for subprocess that run a command as the owner of the server directories."""
        user = {"user": self.user.pw_uid, "group": self.user.pw_gid} if self.user else {}
        return {"cwd": self.directory, **user}

    def serve(self, *command, stop=signal.SIGKILL):
        """Starts a server. Its log is shown if it exits by itself."""
        log = self.enter_context(tempfile.TemporaryFile("w+"))
        server = subprocess.Popen(map(str, command), stdout=log, stderr=log, **self.as_server())
        self.pids.add(server.pid)

        def end():
            if server.poll() is not None:
                log.seek(0)
                sys.stderr.writelines(log.readlines()[-10:])
            server.send_signal(stop)
            server.wait()

        self.callback(end)

    def cpu_seconds(self):
        """Of the servers, their child processes, and the engines embedded in this process."""
        children = (Path(f"/proc/{pid}/task/{pid}/children") for pid in self.pids)
        pids = [int(pid) for path in children if path.exists() for pid in path.read_text().split()]
        return time.process_time() + sum(map(cpu_seconds, [*self.pids, *pids]))

    def settle(self, interval=0.2):
        """Lets background work finish, so that it does not slow the next measurement."""
        deadline = time.monotonic() + IDLE_WAIT_S
        while time.monotonic() < deadline:
            before = self.cpu_seconds()
            time.sleep(interval)
            if self.cpu_seconds() - before < IDLE_CORES * interval:
                break

    def alternate(self, measurements):
        """Takes {name: function} and returns {name: results}, calling each once per round."""
        samples = {name: [] for name in measurements}
        for _ in range(self.rounds):
            for name, measure in measurements.items():
                self.settle()
                samples[name].append(measure())
        return samples


def idle_seconds():
    """Summed over all cores."""
    return float(Path("/proc/uptime").read_text().split()[1])


def describe_machine():
    before = idle_seconds()
    time.sleep(1)
    busy = ", busy with other work" * (idle_seconds() - before < os.cpu_count() - 0.5)
    cpu = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    cores = len(os.sched_getaffinity(0))
    return f"{cores} cores ({cpu[1] if cpu else os.uname().machine}), {memory:.0f} GiB{busy}"


def parse_options(description, subjects, add_options):
    parser = argparse.ArgumentParser(
        description=description,
        epilog="subjects:\n" + "\n".join(f"  {n:14}{f.__doc__}" for n, f in subjects.items()),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("subjects", nargs="*", help="default: all; the others keep their saved results")
    add("--scale", type=float, default=1, help="multiplies the data sizes (default: 1)")
    add("--rounds", type=int, default=3, help="samples of each comparison (default: 3)")
    add("--seconds", type=float, default=2, help="duration of a sample of rates (default: 2)")
    add("--trial", action="store_true", help="only print the results")
    add("--render", action="store_true", help="only rewrite the document from saved results")
    add_options(parser)
    options = parser.parse_args()
    if unknown := set(options.subjects) - set(subjects):
        parser.error(f"unknown subject {unknown.pop()}; choose from {', '.join(subjects)}")
    return options


def main(part, description, subjects, show, write, add_options=lambda parser: None):
    """Runs the selected subjects, {name: function(run)}, and merges their results into RESULTS.

    show(data) formats one subject's data; write({name: result}) updates the document.
    add_options(parser) adds options, which the subjects find in run.options.
    """
    options = parse_options(description, subjects, add_options)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    commit = subprocess.getoutput(f"git -C '{SOURCE}' rev-parse --short HEAD 2>/dev/null")
    saved, failed = json.loads(RESULTS.read_text()), []
    saved.setdefault(part, {})

    for name in [] if options.render else options.subjects or subjects:
        machine, began = describe_machine(), time.monotonic()
        try:
            with Run(options) as run:
                data = subjects[name](run)
        except Exception:
            traceback.print_exc()
            failed.append(name)
            continue
        print(f"{name} ({time.monotonic() - began:.0f} s)\n\n{show(data)}\n", flush=True)
        if options.trial:
            continue
        saved[part][name] = {
            "conditions": f"{time.strftime('%Y-%m-%d')}, commit {commit or 'unknown'}, "
            f"{machine}, scale {options.scale:g}",
            "versions": run.versions,
            "data": data,
        }
        RESULTS.write_text(json.dumps(saved, indent=1) + "\n")
    if not options.trial:
        write({name: saved[part][name] for name in subjects if name in saved[part]})
    if failed:
        sys.exit(f"bench: {', '.join(failed)} failed; any earlier results of these were kept")
