#!/usr/bin/env python3
"""Serves a mixed load on a real history for an hour, and reports what the server keeps. See bench/README.md."""

import argparse
import itertools
import json
import random
import signal
import socket
import statistics
import sys
import threading
import time
import urllib.parse
from collections.abc import Iterator
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from pathlib import Path

from git_servers import BenchmarkError, Repotxnd, git
from http_servers import RepotxnSite
from repository_bench import History, Step, parse_options

CLIENTS = 4
PAUSE_SECONDS = 0.05
SAMPLE_SECONDS = 2
# Nothing is kept for long, so what grows is not meant to.
FLAGS = ("--access-log=off", "--outcome-retention=1min", "--undelete-retention=1min", "--ref-history-retention=1min",
         "--unreachable-grace=1min", "--housekeeping-interval=1min", "--pack-cache=64MiB")
MAIN = "refs/heads/main"
UNITS = {"memory": "MiB", "descriptors": "", "threads": ""}


class Client:
    """Replays the history again and again, and reads what it has pushed."""

    def __init__(self, site: RepotxnSite, history: History, number: int) -> None:
        self._site, self._history, self._number = site, history, number
        self._random = random.Random(number)
        self._steps = [history.first, *itertools.chain.from_iterable(history.steps.values())]
        # These files are in every commit that is replayed.
        listings = (git(history.source, "ls-tree", "-r", "-z", step.new).split(b"\0")[:-1] for step in self._steps)
        self._files = sorted(set.intersection(*({line.split(b"\t", 1)[1] for line in listing if line.startswith(b"100")}
                                                for listing in listings)))
        if not self._files:
            raise BenchmarkError("expected a file that all replayed commits have")
        self.requests = 0

    def run(self, stop: threading.Event) -> None:
        for _ in self._requests():
            self.requests += 1
            if stop.wait(PAUSE_SECONDS if self.requests % 10 == 0 else 0):
                return

    def _requests(self) -> Iterator[object]:
        # Half of the clients keep one repository and rewind it. The others delete theirs.
        keeps = self._number % 2 == 0
        for cycle in itertools.count():
            name = f"c{self._number}/r{0 if keeps else cycle}"
            if not keeps or cycle == 0:
                self._site.create(name, self._history.object_format)
            for number, step in enumerate(self._steps):
                old = self._steps[-1].new if keeps and cycle > 0 and number == 0 else step.old
                self._site.push(name, [(MAIN, old, step.new)], step.pack)
                yield None
                yield from self._reads(name, step, number)
            if not keeps:
                yield self._call("DELETE", name)

    def _reads(self, name: str, step: Step, number: int) -> Iterator[object]:
        if number > 0:
            yield self._site.fetch(name, step.new, f"have {step.old}")
        for path in self._random.choices(self._files, k=10):
            yield self._call("GET", f"{name}/-/raw?rev={step.new}&path={urllib.parse.quote(path)}")
        yield self._call("GET", f"{name}/-/tree?rev={step.new}")
        yield self._call("GET", f"{name}/-/log?rev={step.new}&limit=20")
        if number % 10 == 5:
            yield self._site.fetch(name, step.new, "deepen 1")
            yield self._call("GET", f"{name}/-/archive?rev={step.new}")
            with socket.create_connection(("127.0.0.1", self._site.port)) as abandoned:
                abandoned.sendall(f"GET /api/repositories/{name}/-/archive?rev={step.new} HTTP/1.0\r\n\r\n".encode())
                yield abandoned.recv(1)
        if number % 200 == 100:
            yield self._site.fetch(name, step.new)
            self._site.housekeeping(name)
            yield None

    def _call(self, method: str, path: str) -> memoryview:
        return self._site.send(f"{method} /api/repositories/{path} HTTP/1.0")


def sample(pid: int) -> list[float]:
    """The values of UNITS. Memory leaves out the files that are mapped."""
    status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    descriptors = len(list(Path(f"/proc/{pid}/fd").iterdir()))
    return [int(status["RssAnon"].split()[0]) / 1024, descriptors, int(status["Threads"])]


def run_minutes(server: Repotxnd, clients: list[Client], minutes: int) -> list[list[float]]:
    """The median of each minute's samples."""
    stop = threading.Event()
    medians: list[list[float]] = []
    with ThreadPoolExecutor(len(clients)) as pool:
        running = [pool.submit(client.run, stop) for client in clients]
        try:
            begun = time.monotonic()
            for minute in range(1, minutes + 1):
                samples = []
                while time.monotonic() < begun + 60 * minute:
                    for ended in wait(running, SAMPLE_SECONDS, FIRST_EXCEPTION).done:
                        ended.result()
                    samples.append(sample(server.pid))
                medians.append([statistics.median(values) for values in zip(*samples)])
                print(f"{minute} min: {sum(client.requests for client in clients)} requests",
                      *(f"{name} {value:.0f} {UNITS[name]}".strip() for name, value in zip(UNITS, medians[-1])),
                      sep=", ", flush=True)
        finally:
            stop.set()
    return medians


def table_of(options: argparse.Namespace) -> list[dict[str, object]]:
    first, *later = (1, 2, 3) if options.quick else (10, 30, 60)
    history = History(options.repository, options.rev, options.pushes or 300)
    server = Repotxnd(options.binaries, options.dir / "store", history.object_format, FLAGS)
    try:
        site = RepotxnSite("repotxn", server.port)
        medians = run_minutes(server, [Client(site, history, number) for number in range(CLIENTS)], later[-1])
    finally:
        server.stop()
    return [{"benchmark": "Soak", "question": f"{name} after {minute} min", "value": medians[minute - 1][index],
             "unit": unit, "peer": f"after {first} min", "peer_value": medians[first - 1][index],
             "ratio": medians[minute - 1][index] / medians[first - 1][index], "runs": 1}
            for index, (name, unit) in enumerate(UNITS.items()) for minute in later]


def main() -> int:
    options = parse_options(__doc__ or "")
    # Unwinds, so that the server is stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        options.table.write_text(json.dumps(table_of(options), indent=1) + "\n")
    except (BenchmarkError, OSError) as error:
        print(f"soak_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
