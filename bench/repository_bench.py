#!/usr/bin/env python3
"""Replays a repository's history against repotxnd and stock Git. See bench/README.md."""

import argparse
import json
import os
import signal
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from git_servers import GC, PUSH_SETTINGS, BenchmarkError, Repotxnd, Server, StockGit, git, pack_of

Item = TypeVar("Item")
MAIN = "refs/heads/main"
# `git gc` with a new delta search, at the usual window and depth.
SEARCHING_GC = ("-c", "gc.aggressiveWindow=10", "-c", "gc.aggressiveDepth=50", *GC, "--aggressive")
OUR_REPOSITORY = "store/repositories/r.git"
# repotxnd leaves clones to Git until they have cost as much as loading the bitmap. Each of these follows a push,
# because an answer from the cache does not count.
WARM_UP_CLONES = 6
# Commits that are pushed for each row after the first.
STEPS = {"fetch": 40, "warm-up": WARM_UP_CLONES, "clone": 3, "shallow clone": 3, "many push": 10, "many fetch": 10,
         "hook": 20}


@dataclass(frozen=True)
class Step:
    old: str
    new: str
    pack: bytes


class History:
    """The last first-parent commits of a repository, as prepared pushes. Only reads the source."""

    def __init__(self, source: Path, revision: str, pushes: int) -> None:
        self.label = source.name.removesuffix(".git") or source.parent.name
        if (source / ".git").exists():
            source /= ".git"
        self.source = source
        if git(source, "rev-parse", "--is-shallow-repository").strip() == b"true":
            raise BenchmarkError(f"{source} is shallow: expected a full history (git fetch --unshallow)")
        self.object_format = git(source, "rev-parse", "--show-object-format").decode().strip()
        try:
            git(source, "rev-parse", "--verify", "--end-of-options", f"{revision}^{{commit}}")
        except BenchmarkError:
            raise BenchmarkError(f"{source} has no commit {revision}: expected a history to replay") from None
        reserved = sum(STEPS.values())
        self.commits = git(source, "rev-list", "--first-parent", "--reverse", f"--max-count={pushes + reserved + 1}",
                           "--end-of-options", f"{revision}^{{commit}}", "--").decode().split()
        if len(self.commits) < reserved + 2:
            raise BenchmarkError(f"{revision} has {len(self.commits)} first-parent commits: expected at least "
                                 f"{reserved + 2}")
        print(f"replaying {len(self.commits) - 1} commits", flush=True)
        self.zero = "0" * len(self.commits[0])
        self.first = Step(self.zero, self.commits[0], self.pack(self.commits[0]))
        rest = [Step(old, new, self.pack(new, f"^{old}")) for old, new in zip(self.commits, self.commits[1:])]
        self.steps = {}
        for name, count in {"push": len(rest) - reserved, **STEPS}.items():
            self.steps[name], rest = rest[:count], rest[count:]

    def pack(self, *revisions: str) -> bytes:
        # New deltas make the result independent of how the source happens to be packed.
        return git(self.source, "pack-objects", "-q", "--revs", "--thin", "--delta-base-offset", "--stdout",
                   "--no-reuse-delta", "--no-use-bitmap-index", data="".join(r + "\n" for r in revisions).encode())

    def count_objects(self, *arguments: str) -> int:
        return git(self.source, "rev-list", "--objects", *arguments).count(b"\n")


def push(server: Server, step: Step) -> None:
    server.push([(MAIN, step.old, step.new)], step.pack)


def fetch(server: Server, step: Step) -> bytes:
    # A client's first round: its newest commits, without "done".
    return server.fetch(step.new, f"have {step.old}")


def pack_mib(repository: Path) -> float:
    return sum(pack.stat().st_size for pack in repository.glob("objects/pack/*.pack")) / 2**20


class Round:
    """One replay into new repositories. The servers take turns, one operation at a time."""

    def __init__(self, history: History, ours: Repotxnd, peers: dict[Server, Path], directory: Path) -> None:
        self._history, self._ours, self._peers, self._directory = history, ours, peers, directory
        # For each row: our value, the best peer's, its name and the unit.
        self.rows: dict[str, tuple[float, float, str, str]] = {}

    def run(self, refs: int) -> None:
        steps = self._history.steps
        self._compare("first push of the history", [self._history.first], push)
        # An operator would do this after an import, and repotxnd has its background housekeeping.
        for repository in self._peers.values():
            git(repository, "commit-graph", "write", "--reachable")
        self._compare("push of the next commit", steps["push"], push)
        self._compare("fetch of the commit just pushed", steps["fetch"], fetch, before=push)
        tip = steps["fetch"][-1].new
        self._compare("poll with nothing new", [tip] * 50, Server.poll)
        self._first_housekeeping()
        self._clones(tip)
        self._compare("later full housekeeping, against gc", [None], lambda server, _: server.housekeeping())
        self._many_refs(refs)

    def _first_housekeeping(self) -> None:
        """Both sides reuse the deltas of a large push, and then search for new ones on request."""
        self._compare("first full housekeeping, against gc", [None], lambda server, _: server.housekeeping())
        self._compare_sizes("size of the packs, against gc")
        start = time.perf_counter()
        self._ours.housekeeping("--aggressive")
        times: dict[Server, float] = {self._ours: 1000 * (time.perf_counter() - start)}
        for peer, repository in self._peers.items():
            start = time.perf_counter()
            git(repository, *SEARCHING_GC)
            times[peer] = 1000 * (time.perf_counter() - start)
        self._record("aggressive housekeeping, against new deltas", times, "ms")
        self._compare_sizes("size of the packs, against new deltas")

    def _compare_sizes(self, row: str) -> None:
        repositories: dict[Server, Path] = {self._ours: self._directory / OUR_REPOSITORY, **self._peers}
        self._record(row, {server: pack_mib(path) for server, path in repositories.items()}, "MiB")

    def _clones(self, tip: str) -> None:
        count = self._history.count_objects
        self._compare("cold first full clone", [tip], lambda server, tip: server.fetch(tip, "done"), objects=count(tip))
        for step in self._history.steps["warm-up"]:
            tip = step.new
            for server in (self._ours, *self._peers):
                push(server, step)
                server.fetch(tip, "deepen 1", "done")
                server.fetch(tip, "done")
        self._compare("same clone of depth 1, 10 times", [tip] * 10,
                      lambda server, tip: server.fetch(tip, "deepen 1", "done"), objects=count("-1", tip))
        self._compare("same full clone, 5 times", [tip] * 5, lambda server, tip: server.fetch(tip, "done"),
                      objects=count(tip))
        self._compare("uncached full clone", self._history.steps["clone"],
                      lambda server, step: server.fetch(step.new, "done"), before=push, objects=count(tip))
        self._compare("uncached clone of depth 1", self._history.steps["shallow clone"],
                      lambda server, step: server.fetch(step.new, "deepen 1", "done"), before=push)

    def _many_refs(self, refs: int) -> None:
        history, steps = self._history, self._history.steps
        targets = [step.new for step in steps["push"]]
        names = sorted(f"refs/changes/{n % 100:02}/{n}/1" for n in range(refs))
        created = [(name, history.zero, targets[n % len(targets)]) for n, name in enumerate(names)]
        for server in (self._ours, *self._peers):
            server.create_refs(created, history.pack())
        os.sync()
        self._compare("many refs: push", steps["many push"], push)
        self._compare("many refs: fetch of the commit just pushed", steps["many fetch"], fetch, before=push)
        tip = steps["many fetch"][-1].new
        self._compare("many refs: poll after a ref was deleted", created[:10], lambda server, _: server.poll(tip),
                      before=lambda server, ref: server.push([(ref[0], ref[2], history.zero)], b""))
        hook = self._directory / "hook"
        hook.write_text("#!/bin/sh\ncat >/dev/null\n")
        hook.chmod(0o755)
        for server in (self._ours, *self._peers):
            server.install_hook(hook)
        self._compare("many refs: push with a hook", steps["hook"], push)

    def _compare(self, row: str, items: Iterable[Item], act: Callable[[Server, Item], bytes | None],
                 before: Callable[[Server, Item], None] | None = None, objects: int = 1) -> None:
        """Times `act` for each item. A response must hold a pack of at least `objects` objects."""
        times: dict[Server, list[float]] = defaultdict(list)
        for item in items:
            for server in (self._ours, *self._peers):
                if before is not None:
                    before(server, item)
                start = time.perf_counter()
                response = act(server, item)
                times[server].append(1000 * (time.perf_counter() - start))
                if response is not None and int.from_bytes(pack_of(response)[8:12], "big") < objects:
                    raise BenchmarkError(f"{row}: {server.name} sent fewer than {objects} objects")
        self._record(row, {server: statistics.mean(values) for server, values in times.items()}, "ms")

    def _record(self, row: str, values: dict[Server, float], unit: str) -> None:
        best = min(self._peers, key=values.__getitem__)
        self.rows[row] = (values[self._ours], values[best], best.name, unit)
        print(f"{row:44}" + "".join(f"{value:11.2f} {unit:3}" for value in values.values()), flush=True)


def run_rounds(options: argparse.Namespace) -> list[dict[str, object]]:
    history = History(options.repository, options.rev, options.pushes or (30 if options.quick else 300))
    rounds, memory = [], []
    for number in range(options.rounds or (1 if options.quick else 3)):
        print(f"round {number + 1}: repotxn; git with " + "; git with ".join(PUSH_SETTINGS), flush=True)
        with tempfile.TemporaryDirectory(dir=options.dir) as name:
            directory = Path(name)
            paths = {setting: directory / f"{n}.git" for n, setting in enumerate(PUSH_SETTINGS)}
            peers: dict[Server, Path] = {StockGit(path, history.object_format, setting): path
                                         for setting, path in paths.items()}
            ours = Repotxnd(options.binaries, directory / "store", history.object_format)
            try:
                ours.create_repository()
                replay = Round(history, ours, peers, directory)
                replay.run(options.refs or (10_000 if options.quick else 100_000))
                memory.append(ours.peak_memory_mib())
            finally:
                ours.stop()
            git(directory / OUR_REPOSITORY, "fsck", "--connectivity-only", "--no-dangling")
        rounds.append(replay.rows)
    common = {"benchmark": f"History/{history.label}", "runs": len(rounds)}
    table: list[dict[str, object]] = []
    for row in rounds[0]:
        own, peer, names, units = zip(*(rows[row] for rows in rounds))
        value, peer_value = statistics.median(own), statistics.median(peer)
        table.append({"question": row, "value": value, "unit": units[0], "peer": statistics.mode(names),
                      "peer_value": peer_value, "ratio": value / peer_value, **common})
    table.append({"question": "peak resident memory of repotxnd", "value": statistics.median(memory), "unit": "MiB",
                  "peer": None, "peer_value": None, "ratio": None, **common})
    return table


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"expected a positive number, got {text!r}")
    return int(text)


def parse_options(description: str) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--repository", type=Path, required=True, help="the repository to replay; it is only read")
    parser.add_argument("--binaries", type=Path, required=True, help="the directory of repotxnd and repotxn")
    parser.add_argument("--dir", type=Path, required=True, help="scratch space on a journaled file system")
    parser.add_argument("--table", type=Path, required=True, help="file for the results as JSON")
    parser.add_argument("--rev", default="HEAD", help="the last commit to replay")
    parser.add_argument("--pushes", type=positive, help="commits for the row of pushes (300)")
    parser.add_argument("--refs", type=positive, help="refs for the rows with many refs (100000)")
    parser.add_argument("--rounds", type=positive, help="replays, of which the median is reported (3)")
    parser.add_argument("--quick", action="store_true", help="one round, and a tenth of the pushes and refs")
    parser.add_argument("--history-only", action="store_true", help="leave out the rows that do not use the history")
    options = parser.parse_args()
    if not options.dir.is_dir():
        parser.error(f"--dir {options.dir}: expected an existing directory")
    if not (options.binaries / "repotxnd").is_file():
        parser.error(f"--binaries {options.binaries}: expected a directory with repotxnd and repotxn")
    return options


def main() -> int:
    options = parse_options(__doc__)
    # Unwinds, so that the server is stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        options.table.write_text(json.dumps(run_rounds(options), indent=1) + "\n")
    except (BenchmarkError, OSError) as error:
        print(f"repository_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
