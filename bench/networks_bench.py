#!/usr/bin/env python3
"""Measures a fork network of a real repository with many forks against one with ten. See bench/README.md."""

import argparse
import http.client
import json
import random
import signal
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any

from backup_bench import BackupServer, Commit
from git_servers import BenchmarkError, checked_log

FEW_FORKS = 10
# One fork in so many has a commit of its own.
CHANGED_EVERY = 10
SAMPLES = 50


def seconds_of(action: Callable[[], object]) -> float:
    begun = time.perf_counter()
    action()
    return time.perf_counter() - begun


class Network:
    """A server with one network. Its upstream, which shares, has the history as the branch "history"."""

    def __init__(self, server: BackupServer, source: Path, forks: int) -> None:
        self._server, self._random = server, random.Random(1)
        self._forks = 0
        self._tip: str | None = None
        self.values: dict[str, list[float]] = defaultdict(list)
        subprocess.run(["git", "-C", source, "push", "-q", f"{server.url}/up.git", "HEAD:refs/heads/history"],
                       check=True)
        self.push()
        self.call("PUT", "repositories/up/-/sharing", {"sharing": True})
        self.call("POST", "repositories/up/-/network")
        self._pool = self.call("GET", "repositories/up")["network"]
        for number in range(forks):
            name = self.fork()
            if number % CHANGED_EVERY == 0:
                server.push(name, self._tip, Commit([1000], self._tip, self._random))
        self.housekeeping(self._pool, {"all": True})

    def call(self, method: str, route: str, body: object = None) -> Any:
        with closing(http.client.HTTPConnection(self._server.url.removeprefix("http://"), timeout=3600)) as connection:
            connection.request(method, f"/api/{route}", None if body is None else json.dumps(body),
                               {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read()
        if response.status >= 300:
            raise BenchmarkError(f"{method} {route}: {text[:500]!r}")
        return json.loads(text)

    def housekeeping(self, repository: str, tasks: object) -> Any:
        return self.call("POST", f"repositories/{repository}/-/housekeeping", tasks)

    def fork(self) -> str:
        self._forks += 1
        self.call("POST", "repositories/up/-/fork", {"path": f"forks/{self._forks}"})
        return f"forks/{self._forks}"

    def push(self) -> None:
        commit = Commit([1000], self._tip, self._random)
        self._server.push("up", self._tip, commit)
        self._tip = commit.id

    def _fork_and_delete(self) -> None:
        self.values["fork"].append(seconds_of(self.fork))
        name = f"forks/{self._forks}"
        self.values["delete"].append(seconds_of(lambda: self.call("DELETE", f"repositories/{name}")))

    def _prune(self) -> None:
        reply = self.housekeeping(self._pool, {"tasks": ["repack"], "grace_seconds": 0})
        if reply["tasks"][0]["removed"] == 0:
            raise BenchmarkError("the repack of the pool has pruned nothing")

    def _push_beside_prune(self) -> None:
        # A commit that is pushed, shared and then dropped gives the pool something to prune.
        self._server.push("up", self._tip, garbage := Commit([1000], self._tip, self._random))
        self.housekeeping("up", {"tasks": ["repack"]})
        self.call("PUT", "repositories/up/-/refs/heads/main", {"value": self._tip, "expected": garbage.id})
        with ThreadPoolExecutor(1) as executor:
            begun = time.perf_counter()
            prune = executor.submit(self._prune)
            while not prune.done():
                self.values["push beside prune"].append(seconds_of(self.push))
                time.sleep(0.02)
            prune.result()
            self.values["prune"].append(time.perf_counter() - begun)

    def run_round(self) -> None:
        for _ in range(SAMPLES):
            self._fork_and_delete()
        for row in self.call("GET", "deleted")["repositories"]:
            self.call("POST", "purge", {"repository": row["id"]})
        self.values["push"] += [seconds_of(self.push) for _ in range(SAMPLES)]
        self._push_beside_prune()

    def _verify(self) -> None:
        if not (reply := self.call("POST", "verify"))["ok"]:
            raise BenchmarkError(f"the store is damaged: {reply['findings'][:3]}")

    def run_maintenance(self) -> None:
        repack = {"run": True, "tasks": ["repack"]}
        self.values["housekeeping"].append(seconds_of(lambda: self.call("POST", "housekeeping", repack)))
        self.values["verify"].append(seconds_of(self._verify))


@contextmanager
def started(binaries: Path, store: Path) -> Iterator[BackupServer]:
    command = [str(binaries / "repotxnd"), "serve", "--store", str(store), "--listen", "127.0.0.1:0",
               "--create-on-push", "--access-log", "off"]
    with (checked_log(Path(f"{store}.log")) as log,
          subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True) as process):
        try:
            yield BackupServer(process)
        finally:
            process.terminate()


def table_of(many: Network, few: Network, forks: int) -> list[dict[str, object]]:
    table: list[dict[str, object]] = []
    rows: list[tuple[str, str, str, Callable[[list[float]], float]]] = [
        ("fork", "fork", "ms", statistics.median),
        ("delete", "delete", "ms", statistics.median),
        ("push", "push to the upstream", "ms", statistics.median),
        ("push beside prune", "the same while the pool is pruned, mean", "ms", statistics.mean),
        ("push beside prune", "the same, slowest", "ms", max),
        ("prune", "prune the pool", "s", statistics.median),
        ("housekeeping", "repack every repository", "s", statistics.median),
        ("verify", "verify the store", "s", statistics.median)]
    for name, question, unit, summary in rows:
        value, peer = (summary(network.values[name]) * (1000 if unit == "ms" else 1) for network in (many, few))
        table.append({"benchmark": f"Network of {forks} forks", "question": question, "value": value, "unit": unit,
                      "peer": f"{FEW_FORKS} forks", "peer_value": peer, "ratio": value / peer,
                      "runs": len(many.values[name])})
    return table


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, required=True, help="the directory of repotxnd")
    parser.add_argument("--dir", type=Path, required=True, help="an empty directory")
    parser.add_argument("--table", type=Path, required=True, help="file for the results as JSON")
    parser.add_argument("--source", type=Path, default=Path(__file__).resolve().parents[1],
                        help="the Git repository whose HEAD is forked (this project)")
    parser.add_argument("--forks", type=int, default=5000, help="forks in the larger network (5000)")
    parser.add_argument("--rounds", type=int, default=3, help="rounds, in which the two networks take turns (3)")
    parser.add_argument("--quick", action="store_true", help="one round, and a tenth of the forks")
    options = parser.parse_args()
    if min(options.rounds, options.forks) < 1:
        parser.error("expected positive numbers")
    forks = options.forks // (10 if options.quick else 1)
    # Unwinds, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        with ExitStack() as stack:
            many, few = (Network(stack.enter_context(started(options.binaries, options.dir / name)),
                                 options.source, count)
                         for name, count in (("many", forks), ("few", FEW_FORKS)))
            for _ in range(1 if options.quick else options.rounds):
                few.run_round()
                many.run_round()
            few.run_maintenance()
            many.run_maintenance()
        options.table.write_text(json.dumps(table_of(many, few, forks), indent=1) + "\n")
    except (BenchmarkError, OSError, subprocess.CalledProcessError) as error:
        print(f"networks_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
