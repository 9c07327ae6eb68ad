#!/usr/bin/env python3
"""Measures how long a node takes to join a busy cluster, against `cp -a` and `sync` of a store. See bench/README.md."""

import argparse
import http.client
import json
import os
import random
import shutil
import signal
import statistics
import subprocess
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

from backup_bench import MIB, Commit
from git_servers import BenchmarkError, checked_cluster, packets

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "scripts"))
from local_cluster import LocalCluster, wait_for  # noqa: E402

REFS = 10
MISSED_REPOSITORIES = 10
PUSH_PERIOD_SECONDS = 0.02
RETENTION = "64KiB"
PATIENCE_SECONDS = 1800


def push(url: str, repository: str, old: str | None, commit: Commit, refs: int = 1) -> bool:
    commands = [f"{old or '0' * 40} {commit.id} refs/heads/b{number}" for number in range(refs)]
    body = packets(commands[0] + "\0 report-status", *commands[1:]) + b"0000" + commit.pack()
    with closing(http.client.HTTPConnection(url.removeprefix("http://"), timeout=600)) as connection:
        connection.request("POST", f"/{repository}.git/git-receive-pack", body,
                           {"Content-Type": "application/x-git-receive-pack-request"})
        return connection.getresponse().read().count(b"ok refs/heads/") == refs


class Benchmark:
    """Node a owns the log, b follows, and c comes and goes."""

    def __init__(self, cluster: LocalCluster, repository_bytes: int) -> None:
        self._cluster, self._repository_bytes = cluster, repository_bytes
        self._owner, self._follower, self._node = cluster.nodes
        self._repositories = 0
        self._pushes = 0
        self.values: dict[str, list[float]] = defaultdict(list)

    def start(self) -> None:
        for node in self._cluster.nodes:
            node.command += ["--access-log", "off"]
            path = Path(self._cluster.directory, f"{node.name}.json")
            config = json.loads(path.read_text())
            config["etcd"]["retention"] = RETENTION
            path.write_text(json.dumps(config))
        self._cluster.start()
        self._tool("cluster", "transfer", self._owner.name)
        # If a member was still starting at the founding, the first commit raises the format level.
        self._tool("repo", "create", "first")
        header = Path(self._node.store, "STORE")
        wait_for("inventories", lambda: not header.read_text().splitlines()[0].endswith(" 1"), 60)
        self._node.stop()

    def add_repositories(self, count: int) -> None:
        def add(number: int) -> None:
            commit = Commit([self._repository_bytes], None, random.Random(number))
            if not push(self._owner.url, f"g{number % 100}/r{number}", None, commit, REFS):
                raise BenchmarkError(f"the push of repository {number} was refused")

        with ThreadPoolExecutor(8) as pool:
            list(pool.map(add, range(self._repositories, self._repositories + count)))
        self._repositories += count

    def run_round(self, number: int) -> None:
        copy = Path(self._cluster.directory, "copy")
        shutil.rmtree(self._node.store)
        with self._pushing(f"busy/r{number}"):
            self._measure("copy", lambda: self._copy_repositories(copy))
            self._measure("join", self._start_node)
            self._node.stop(PATIENCE_SECONDS)
            self.add_repositories(MISSED_REPOSITORIES)
            head = self._owner.status()["head_lsn"]
            wait_for("a trim", lambda: self._owner.status().get("trimmed_lsn", 0) > head, PATIENCE_SECONDS)
            self._measure("rejoin", self._start_node)
        print(", ".join(f"{name} {values[-1]:.2f}" for name, values in self.values.items()), flush=True)
        self._tool("cluster", "verify")
        self._node.stop(PATIENCE_SECONDS)
        shutil.rmtree(copy)

    def _measure(self, name: str, action: Callable[[], None]) -> None:
        os.sync()
        start, pushes = time.perf_counter(), self._pushes
        action()
        self.values[name].append(time.perf_counter() - start)
        self.values[f"pushes during {name}"].append(self._pushes - pushes)

    def _copy_repositories(self, copy: Path) -> None:
        # Files of the busy repository vanish meanwhile, which is all that may go wrong.
        errors = subprocess.run(["cp", "-a", Path(self._follower.store, "repositories"), copy], capture_output=True,
                                text=True, check=False, env={"LC_ALL": "C", "PATH": os.defpath}).stderr
        if any("No such file" not in line for line in errors.splitlines()):
            raise BenchmarkError(errors)
        subprocess.run(["sync", "-f", copy], check=True)

    def _start_node(self) -> None:
        self._node.start()
        wait_for("the node", lambda: self._node.is_ready() or not self._node.is_running(), PATIENCE_SECONDS)
        if not self._node.is_running():
            raise BenchmarkError(f"the node exited:\n{Path(self._node.log).read_text()}")

    @contextmanager
    def _pushing(self, repository: str) -> Iterator[None]:
        stop = threading.Event()

        def work() -> None:
            tip, generator = None, random.Random(repository)
            while not stop.wait(PUSH_PERIOD_SECONDS):
                commit = Commit([1000], tip, generator)
                if not push(self._owner.url, repository, tip, commit):
                    raise BenchmarkError("a push was refused")
                tip = commit.id
                self._pushes += 1

        with ThreadPoolExecutor(1) as pool:
            pusher = pool.submit(work)
            try:
                yield
            finally:
                stop.set()
                pusher.result()

    def _tool(self, *words: str) -> None:
        subprocess.run([Path(self._cluster.binary).with_name("repotxn"), "--server", self._owner.url, *words],
                       check=True, stdout=sys.stderr)


def table_of(values: dict[str, list[float]]) -> list[dict[str, object]]:
    table: list[dict[str, object]] = []
    for name, question, unit, peer, peer_name in (
            ("join", "a new node joins", "s", "copy", "cp -a, sync"),
            ("pushes during join", f"pushes meanwhile; etcd keeps {RETENTION}", "pushes", "", None),
            ("rejoin", f"a node that lacks {MISSED_REPOSITORIES} repositories rejoins", "s", "join", "a new node")):
        value = statistics.median(values[name])
        peer_value = statistics.median(values[peer]) if peer else None
        table.append({"benchmark": "Join", "question": question, "value": value, "unit": unit, "peer": peer_name,
                      "peer_value": peer_value, "ratio": value / peer_value if peer_value else None,
                      "runs": len(values[name])})
    return table


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, required=True, help="the directory of repotxnd and repotxn")
    parser.add_argument("--dir", type=Path, required=True, help="an empty directory with 20 GiB and 2 million inodes")
    parser.add_argument("--table", type=Path, required=True, help="file for the results as JSON")
    parser.add_argument("--rounds", type=int, default=3, help="rounds, of which the median is reported (3)")
    parser.add_argument("--repositories", type=int, default=20000, help="repositories in the store (20000)")
    parser.add_argument("--mib", type=int, default=2048, help="their total size (2048)")
    parser.add_argument("--quick", action="store_true", help="one round, and a tenth of the repositories")
    options = parser.parse_args()
    if min(options.rounds, options.repositories, options.mib) < 1:
        parser.error("expected positive numbers")
    # Unwinds, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        with checked_cluster(options.binaries, options.dir, lease="3s") as cluster:
            benchmark = Benchmark(cluster, options.mib * MIB // options.repositories)
            benchmark.start()
            benchmark.add_repositories(options.repositories // (10 if options.quick else 1))
            for number in range(1 if options.quick else options.rounds):
                benchmark.run_round(number)
        options.table.write_text(json.dumps(table_of(benchmark.values), indent=1) + "\n")
    except (BenchmarkError, OSError, RuntimeError, subprocess.CalledProcessError) as error:
        print(f"join_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
