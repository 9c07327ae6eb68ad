#!/usr/bin/env python3
"""Pushes to one repository from 32 clients for ten minutes, and compares the end with the start."""

import argparse
import json
import random
import signal
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from backup_bench import Commit
from busy_bench import SMALL_CLIENTS
from git_servers import BenchmarkError, Repotxnd
from http_servers import RepotxnSite, Site

PERIODS = 10
PROBES = 15
UNITS = {"small pushes": "/s", "clone of depth 1": "ms", "fetch of 10 commits": "ms", "peak memory": "MiB"}


class Client:
    """Pushes commits of 1 to 10 new files of 1 KiB to its own branch."""

    def __init__(self, site: Site, number: int) -> None:
        self._site, self._ref, self._random = site, f"refs/heads/b{number}", random.Random(number)
        self._tips: list[str] = []

    def push_until(self, deadline: float) -> int:
        before = len(self._tips)
        while time.monotonic() < deadline:
            old = self._tips[-1] if self._tips else None
            commit = Commit([1024] * self._random.randint(1, 10), old, self._random)
            self._site.push("hot", [(self._ref, old or "0" * 40, commit.id)], commit.pack())
            self._tips.append(commit.id)
        return len(self._tips) - before

    def fetch_ms(self, is_clone: bool) -> float:
        begun = time.perf_counter()
        self._site.fetch("hot", self._tips[-1], "deepen 1" if is_clone else f"have {self._tips[-11:][0]}")
        return 1000 * (time.perf_counter() - begun)


def run_period(server: Repotxnd, clients: list[Client], seconds: float) -> list[float]:
    """Returns the values of UNITS."""
    begun = time.monotonic()
    with ThreadPoolExecutor(len(clients)) as pool:
        pushes = sum(pool.map(Client.push_until, clients, [begun + seconds] * len(clients)))
    values = [pushes / (time.monotonic() - begun)]
    values += [statistics.median(client.fetch_ms(is_clone) for client in clients[:PROBES])
               for is_clone in (True, False)]
    values.append(server.peak_memory_mib())
    print(*(f"{name} {value:.1f} {unit}" for (name, unit), value in zip(UNITS.items(), values)), sep=", ", flush=True)
    return values


def table_of(options: argparse.Namespace) -> list[dict[str, object]]:
    server = Repotxnd(options.binaries, options.dir / "store", "sha1")
    try:
        site = RepotxnSite("repotxn", server.port)
        site.create("hot", "sha1")
        clients = [Client(site, number) for number in range(SMALL_CLIENTS)]
        periods = [run_period(server, clients, 3 if options.quick else 60) for _ in range(PERIODS)]
    finally:
        server.stop()
    return [{"benchmark": "Sustained", "question": f"{name}, last tenth", "value": last, "unit": unit,
             "peer": "first tenth", "peer_value": first, "ratio": last / first, "runs": 1}
            for (name, unit), first, last in zip(UNITS.items(), periods[0], periods[-1])]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, required=True, help="the directory of repotxnd")
    parser.add_argument("--dir", type=Path, required=True, help="an empty directory with 16 GB of space")
    parser.add_argument("--table", type=Path, required=True, help="file for the results as JSON")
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
