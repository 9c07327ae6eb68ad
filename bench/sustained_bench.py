#!/usr/bin/env python3
"""Pushes to one repository from 32 clients for ten minutes, and compares the end with the start."""

import argparse
import json
import random
import signal
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from backup_bench import Commit
from busy_bench import SMALL_CLIENTS
from git_servers import BenchmarkError, Repotxnd
from http_servers import RepotxnSite, Site
from repository_bench import positive

PERIODS = 10
WINDOWS = 6  # In each period.
PROBES = 15
UNITS = {"small pushes": "/s", "clone of depth 1": "ms", "fetch of 10 commits": "ms", "peak memory": "MiB",
         "peak memory of Git": "MiB"}


class Client:
    """Pushes commits of 1 to 10 new files of 1 KiB to its own branch."""

    def __init__(self, site: Site, number: int) -> None:
        self._site, self._ref, self._random = site, f"refs/heads/b{number}", random.Random(number)
        self._tips: list[str] = []

    def push_until(self, deadline: float) -> list[float]:
        """Returns the times at which the pushes ended."""
        ends = []
        while time.monotonic() < deadline:
            old = self._tips[-1] if self._tips else None
            commit = Commit([1024] * self._random.randint(1, 10), old, self._random)
            self._site.push("hot", [(self._ref, old or "0" * 40, commit.id)], commit.pack())
            self._tips.append(commit.id)
            ends.append(time.monotonic())
        return ends

    def fetch_ms(self, is_clone: bool) -> float:
        begun = time.perf_counter()
        self._site.fetch("hot", self._tips[-1], "deepen 1" if is_clone else f"have {self._tips[-11:][0]}")
        return 1000 * (time.perf_counter() - begun)


def run_period(server: Repotxnd, clients: list[Client], seconds: float, rates: list[float]) -> list[float]:
    """Returns the values of UNITS, and appends the rate of each window to `rates`."""
    begun, git_mib, window = time.monotonic(), 0.0, seconds / WINDOWS
    with ThreadPoolExecutor(len(clients)) as pool:
        floods = [pool.submit(client.push_until, begun + seconds) for client in clients]
        while wait(floods, timeout=0.2).not_done:
            git_mib = max(git_mib, server.children_memory_mib())
    windows = [int((end - begun) / window) for flood in floods for end in flood.result()]
    values = [len(windows) / (time.monotonic() - begun)]
    rates += [windows.count(number) / window for number in range(WINDOWS)]
    values += [statistics.median(client.fetch_ms(is_clone) for client in clients[:PROBES])
               for is_clone in (True, False)]
    values += [server.peak_memory_mib(), git_mib]
    print(*(f"{name} {value:.1f} {unit}" for (name, unit), value in zip(UNITS.items(), values)), sep=", ", flush=True)
    return values


def table_of(options: argparse.Namespace) -> list[dict[str, object]]:
    server = Repotxnd(options.binaries, options.dir / "store", "sha1")
    rates: list[float] = []
    try:
        site = RepotxnSite("repotxn", server.port)
        site.create("hot", "sha1")
        clients = [Client(site, number) for number in range(SMALL_CLIENTS)]
        seconds = (30 if options.quick else options.seconds) / PERIODS
        periods = [run_period(server, clients, seconds, rates) for _ in range(PERIODS)]
    finally:
        server.stop()
    rows = [(f"{name}, last tenth", last, unit, "first tenth", first)
            for (name, unit), first, last in zip(UNITS.items(), periods[0], periods[-1][:-1])]
    rows += [("small pushes, worst window", min(rates), "/s", "mean", statistics.mean(rates)),
             ("peak memory of Git", max(period[-1] for period in periods), "MiB", "server", periods[-1][-2])]
    return [{"benchmark": "Sustained", "question": question, "value": value, "unit": unit,
             "peer": peer, "peer_value": peer_value, "ratio": value / peer_value, "runs": 1}
            for question, value, unit, peer, peer_value in rows]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, required=True, help="the directory of repotxnd")
    parser.add_argument("--dir", type=Path, required=True, help="an empty directory with 16 GB of space")
    parser.add_argument("--table", type=Path, required=True, help="file for the results as JSON")
    parser.add_argument("--seconds", type=positive, default=600, help="the length of the run")
    parser.add_argument("--quick", action="store_true", help="run for 30 seconds")
    options = parser.parse_args()
    # Unwinds, so that the server is stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        options.table.write_text(json.dumps(table_of(options), indent=1) + "\n")
    except (BenchmarkError, OSError) as error:
        print(f"sustained_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
