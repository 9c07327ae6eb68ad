#!/usr/bin/env python3
"""Measures the time and disk space of forking a real history, beside a local `git clone`. See bench/README.md."""

import argparse
import json
import os
import shutil
import signal
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from git_servers import BenchmarkError, Repotxnd, git

LATER_COMMITS = 200
KINDS = {"source that does not share": (False, ()), "source that shares": (True, ()), "plain": (False, ("--plain",))}
STEPS = ("first fork", "second fork", f"fork after {LATER_COMMITS} first-parent commits")
Cost = tuple[float, float]  # Milliseconds and KiB.


def used_kib(directory: Path) -> float:
    """Counts a file once, however many names it has."""
    return sum({file.st_ino: file.st_blocks for file in map(Path.lstat, directory.rglob("*"))}.values()) / 2


def milliseconds_of(action: Callable[[], object]) -> float:
    begun = time.monotonic()
    action()
    return (time.monotonic() - begun) * 1000


@contextmanager
def serving(binaries: Path, store: Path) -> Iterator[Repotxnd]:
    server = Repotxnd(binaries, store, "sha1", ["--scrub-interval", "off"])
    try:
        server.pause_housekeeping()
        yield server
    finally:
        server.stop()


def measure_server(binaries: Path, kind: str, store: Path, advance: Callable[[str], object]) -> Iterator[Cost]:
    shares, flags = KINDS[kind]
    for step in STEPS:
        with serving(binaries, store) as server:
            if shares:
                server.share()
            if step == STEPS[-1]:
                advance(f"http://127.0.0.1:{server.port}/r.git")
        # Only a stopped store has written all its files.
        before = used_kib(store / "repositories")
        with serving(binaries, store) as server:
            elapsed = milliseconds_of(partial(server.fork, f"fork{STEPS.index(step)}", *flags))
        yield elapsed, used_kib(store / "repositories") - before


def measure_git(directory: Path, advance: Callable[[str], object]) -> Iterator[Cost]:
    """A local clone links the packs, so it too sees nothing that the source gets later."""
    source = directory / "r.git"
    for step in STEPS:
        if step == STEPS[-1]:
            advance(str(source))
        before, fork = used_kib(directory), directory / f"fork{STEPS.index(step)}.git"
        elapsed = milliseconds_of(partial(git, fork, "clone", "-q", "--bare", "--template=", str(source), str(fork)))
        yield elapsed, used_kib(directory) - before


def run(options: argparse.Namespace) -> list[dict[str, object]]:
    seed, store, work = options.dir / "seed", options.dir / "store", options.dir / "work"

    def push(revision: str, url: str) -> None:
        git(options.repository, "push", "-q", url, f"{revision}:refs/heads/main")

    (seed / "r.git").mkdir(parents=True)
    git(seed / "r.git", "init", "-q", "--bare", "-b", "main")
    git(seed / "r.git", "config", "receive.autogc", "false")
    push(f"{options.rev}~{LATER_COMMITS}", str(seed / "r.git"))
    with serving(options.binaries, store) as server:
        server.import_repository(seed / "r.git")
    costs: dict[tuple[str, str], list[Cost]] = defaultdict(list)
    advance = partial(push, f"{options.rev}^{{commit}}")
    for _ in range(1 if options.quick else options.rounds):
        for kind in ("git", *KINDS):
            shutil.copytree(seed if kind == "git" else store, work, symlinks=True)
            os.sync()
            found = (measure_git(work, advance) if kind == "git"
                     else measure_server(options.binaries, kind, work, advance))
            for step, cost in zip(STEPS, list(found)):
                costs[kind, step].append(cost)
            shutil.rmtree(work)
    table: list[dict[str, object]] = []
    for kind in KINDS:
        for step in STEPS:
            for index, unit in enumerate(("ms", "KiB")):
                ours, theirs = (statistics.median(cost[index] for cost in costs[side, step]) for side in (kind, "git"))
                table.append({"benchmark": "Forks", "question": f"{step}, {kind}", "value": ours, "unit": unit,
                              "peer": "git clone --bare", "peer_value": theirs, "ratio": ours / theirs,
                              "runs": len(costs[kind, step])})
    return table


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, required=True, help="the directory of repotxnd and repotxn")
    parser.add_argument("--dir", type=Path, required=True, help="an empty directory")
    parser.add_argument("--table", type=Path, required=True, help="file for the results as JSON")
    parser.add_argument("--repository", type=Path, required=True, help="the history; it is only read")
    parser.add_argument("--rev", default="HEAD", help="its newest commit (HEAD)")
    parser.add_argument("--rounds", type=int, default=3, help="rounds, of which each row takes the median (3)")
    parser.add_argument("--quick", action="store_true", help="one round")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("expected a positive number of rounds")
    # Unwinds, so that the server is stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        options.table.write_text(json.dumps(run(options), indent=1) + "\n")
    except (BenchmarkError, OSError) as error:
        print(f"fork_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
