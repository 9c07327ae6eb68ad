#!/usr/bin/env python3
"""Loads repotxnd and `git http-backend` as a busy site does, in turn. See bench/README.md."""

import argparse
import json
import os
import random
import signal
import statistics
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from backup_bench import Commit
from git_servers import PUSH_SETTINGS, BenchmarkError, Repotxnd, checked_cluster, git, pack_of
from http_servers import RepotxnSite, Site, http_backend
from repository_bench import MAIN, WARM_UP_CLONES, History, Step, parse_options

CLIENTS = 8
SMALL_CLIENTS = 32
BRANCHES = 5000
SMALL_PUSHES = "small pushes, one repository, 32 clients"
SMALL_PUSH_CPU = "server CPU for one small push"
RESPONSE_SIZE = ": response size"


def small_steps(seed: int, count: int) -> list[Step]:
    """Commits of 1 to 10 new files of 1 KiB."""
    generator, steps, parent = random.Random(seed), [], None
    for _ in range(count):
        commit = Commit([1024] * generator.randint(1, 10), parent, generator)
        steps.append(Step(parent or "0" * 40, commit.id, commit.pack()))
        parent = commit.id
    return steps


def push_steps(site: Site, repository: str, ref: str, steps: Sequence[Step]) -> None:
    for step in steps:
        site.push(repository, [(ref, step.old, step.new)], step.pack)


def rate_of(operations: int, clients: int, client: Callable[[int], object]) -> float:
    os.sync()
    begun = time.perf_counter()
    with ThreadPoolExecutor(clients) as pool:
        list(pool.map(client, range(clients)))
    return operations * clients / (time.perf_counter() - begun)


class Workload:
    """The prepared requests. Each method loads one site and returns its operations per second."""

    def __init__(self, history: History, is_quick: bool) -> None:
        self._history = history
        self._small = [small_steps(n, 3 if is_quick else 60) for n in range(SMALL_CLIENTS)]
        self.small_count = sum(map(len, self._small))
        self._steps = [step for steps in history.steps.values() for step in steps]
        self._late = self._steps[:30]
        # The number of steps that main has taken, by site and repository.
        self._taken: Counter[tuple[Site, str]] = Counter()
        self._line = git(history.source, "rev-list", "--first-parent", "--reverse", self._late[-1].new).decode().split()
        self._early = [Step(history.zero, self._line[0], history.pack(self._line[0]))]
        self._early += [Step(old, new, history.pack(new, f"^{old}")) for old, new in zip(self._line, self._line[1:21])]
        # The number of objects in each clone, on which the sites must agree.
        self._counts: dict[str, bytes] = {}
        # The mean size of a response in KiB, for each call of clones() and fetches().
        self.sizes: list[float] = []

    def _next_steps(self, site: Site, repository: str, count: int) -> list[Step]:
        begin = self._taken[site, repository]
        self._taken[site, repository] += count
        return self._steps[begin:begin + count]

    def small_pushes(self, site: Site, branches: int = 0) -> float:
        name = f"hot{branches}"
        site.create(name, "sha1")
        if branches:
            first = small_steps(SMALL_CLIENTS, 1)[0]
            site.push(name, [(f"refs/heads/old/{n}", first.old, first.new) for n in range(branches)], first.pack)
            site.housekeeping(name)
        count = len(self._small[0][:10 if branches else None])
        return rate_of(count, SMALL_CLIENTS,
                       lambda n: push_steps(site, name, f"refs/heads/b{n}", self._small[n][:count]))

    def own_repositories(self, site: Site) -> float:
        for n in range(CLIENTS):
            site.create(f"own{n}", self._history.object_format)
        return rate_of(len(self._early), CLIENTS, lambda n: push_steps(site, f"own{n}", MAIN, self._early))

    def one_repository(self, site: Site) -> float:
        """Also creates the repository of clones() and fetches()."""
        first = self._history.first
        site.create("big", self._history.object_format)
        refs = [f"refs/heads/b{n}" for n in range(CLIENTS)]
        site.push("big", [(ref, first.old, first.new) for ref in (MAIN, *refs)], first.pack)
        site.housekeeping("big")
        # This grows the client's buffer, which must not count as a cost of the server.
        site.reserve(2 * len(first.pack))
        return rate_of(len(self._late), CLIENTS, lambda n: push_steps(site, "big", refs[n], self._late))

    def clones(self, site: Site, count: int, *arguments: str, warm_up: int = 1) -> float:
        for step in self._next_steps(site, "big", warm_up):
            push_steps(site, "big", MAIN, [step])
            site.fetch("big", step.new, *arguments)
        os.sync()
        begun, size = time.perf_counter(), 0
        for step in self._next_steps(site, "big", count):
            push_steps(site, "big", MAIN, [step])
            response = site.fetch("big", step.new, *arguments)
            size += len(response)
        rate = count / (time.perf_counter() - begun)
        self.sizes.append(size / count / 1024)
        objects = pack_of(bytes(response))[8:12]
        if self._counts.setdefault(step.new, objects) != objects:
            raise BenchmarkError(f"the clones of {step.new} differ in their number of objects")
        return rate

    def fetches(self, site: Site) -> float:
        haves = random.Random(1).choices(self._line[-301:-1], k=5 * CLIENTS)
        sizes: list[int] = []
        rate = rate_of(5, CLIENTS, lambda n: sizes.extend(
            [len(site.fetch("big", self._line[-1], f"have {have}")) for have in haves[n::CLIENTS]]))
        self.sizes.append(statistics.mean(sizes) / 1024)
        return rate

    def checked_pushes(self, site: Site) -> float:
        """Also creates the repository of old_fetches(). Its objects are new to it, unlike those of clones()."""
        site.create("checked", self._history.object_format)
        push_steps(site, "checked", MAIN, [self._history.first])
        site.housekeeping("checked")
        site.configure("checked", "[receive]\nfsckObjects = true\n")
        return rate_of(14, 1, lambda _: push_steps(site, "checked", MAIN, self._next_steps(site, "checked", 14)))

    def old_fetches(self, site: Site, count: int, *arguments: str, warm_up: int = 1) -> float:
        """Times only the fetch after each push. In an argument, {} stands for the previous tip."""
        seconds = []
        for step in self._next_steps(site, "checked", warm_up + count):
            push_steps(site, "checked", MAIN, [step])
            begun = time.perf_counter()
            site.fetch_version_0("checked", step.new, *(argument.format(step.old) for argument in arguments))
            seconds.append(time.perf_counter() - begun)
        return count / sum(seconds[warm_up:])


def loads_of(work: Workload, is_history_only: bool) -> dict[str, Callable[[Site], float]]:
    """The rows, in the order in which they must run."""
    loads: dict[str, Callable[[Site], float]] = {} if is_history_only else {
        SMALL_PUSHES: work.small_pushes,
        "the same beside 5,000 branches": lambda site: work.small_pushes(site, BRANCHES)}
    loads |= {
        "real commits, 8 clients, a repository each": work.own_repositories,
        "real commits, 8 clients, one repository": work.one_repository,
        "push, then the cold first clone of depth 1": lambda site: work.clones(site, 1, "deepen 1", warm_up=0),
        "push, then a clone of depth 1": lambda site: work.clones(site, 8, "deepen 1", warm_up=WARM_UP_CLONES),
        "push, then a clone without blobs": lambda site: work.clones(site, 4, "filter blob:none"),
        "push, then a full clone": lambda site: work.clones(site, 4),
        "fetches from up to 300 commits behind": work.fetches,
        "real commits with receive.fsckObjects": work.checked_pushes,
        "version 0: fetch of one commit": lambda site: work.old_fetches(site, 8, "have {}"),
        "version 0: clone of depth 1": lambda site: work.old_fetches(site, 5, "deepen 1", warm_up=WARM_UP_CLONES),
        "version 0: full clone": lambda site: work.old_fetches(site, 3)}
    return loads


def run_round(binaries: Path, directory: Path, work: Workload, is_history_only: bool) -> dict[str, list[float]]:
    """Returns our rate or size and the faster Git's for each row, but only our value for SMALL_PUSH_CPU."""
    rates = {}
    print("; git with ".join(("repotxn", *PUSH_SETTINGS)), flush=True)
    server = Repotxnd(binaries, directory / "store", "sha1")
    try:
        with ExitStack() as stack:
            peers = [stack.enter_context(http_backend(directory / f"git{n}", setting))
                     for n, setting in enumerate(PUSH_SETTINGS)]
            ours = RepotxnSite("repotxn", server.port)
            for row, load in loads_of(work, is_history_only).items():
                before = server.cpu_seconds()
                measured = [load(site) for site in (ours, *peers)]
                best = max(range(1, len(measured)), key=measured.__getitem__)
                rates[row] = [measured[0], measured[best]]
                if work.sizes:
                    rates[row + RESPONSE_SIZE], work.sizes = [work.sizes[0], work.sizes[best]], []
                if row == SMALL_PUSHES:
                    # The background work that the pushes have caused is done during Git's turn.
                    rates[SMALL_PUSH_CPU] = [1000 * (server.cpu_seconds() - before) / work.small_count]
                print(f"{row:44}" + "".join(f"{rate:9.1f}/s" for rate in measured), flush=True)
    finally:
        server.stop()
    if is_history_only:
        return rates
    with checked_cluster(binaries, directory / "cluster", lease="3s") as cluster:
        cluster.start()
        owner = RepotxnSite("the cluster", int(cluster.owner().url.rsplit(":", 1)[1]))
        rates["small pushes to three nodes, against one Git"] = [work.small_pushes(owner), rates[SMALL_PUSHES][1]]
    return rates


def table_of(options: argparse.Namespace) -> list[dict[str, object]]:
    history = History(options.repository, options.rev, 1)
    work = Workload(history, options.quick)
    rounds = defaultdict(list)
    for _ in range(options.rounds or (1 if options.quick else 3)):
        with tempfile.TemporaryDirectory(dir=options.dir) as directory:
            for row, rates in run_round(options.binaries, Path(directory), work, options.history_only).items():
                rounds[row].append(rates)
    table: list[dict[str, object]] = []
    for row, pairs in rounds.items():
        value, *peer = (statistics.median(side) for side in zip(*pairs))
        table.append({"benchmark": f"Busy/{history.label}", "question": row, "value": value, "unit": "ms",
                      "peer": None, "peer_value": None, "ratio": None, "runs": len(pairs)})
        if peer:
            unit = "KiB" if row.endswith(RESPONSE_SIZE) else "/s"
            table[-1] |= {"unit": unit, "peer": "git http-backend", "peer_value": peer[0], "ratio": value / peer[0]}
    return table


def main() -> int:
    options = parse_options(__doc__)
    # Unwinds, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        options.table.write_text(json.dumps(table_of(options), indent=1) + "\n")
    except (BenchmarkError, OSError, RuntimeError) as error:
        print(f"busy_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
