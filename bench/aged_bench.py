#!/usr/bin/env python3
"""Lets the mixed site age through pushes, forks and housekeeping, beside stock Git. See bench/README.md."""

import json
import sys
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from git_servers import PUSH_SETTINGS, BenchmarkError, Repotxnd, StockGit, git
from site_bench import ALLOWANCE, Cells, History, Side, cpu_milliseconds, fetch, pack_range, parse_options, push
from site_bench import read_tips, worst_rows

CYCLES = 20
# Sixteen make a merge due. One more follows the merge and one the repack, so that no answer comes from a cache.
PUSHES_PER_CYCLE = 18
LARGE_PUSH_CYCLE = 8
MOVE_CYCLE = 14
# The flags with which each upstream is forked, and in how many cycles.
UPSTREAMS = {"plain": (("--plain",), CYCLES), "sharing": ((), CYCLES), "founder": ((), 1)}


@dataclass
class Timeline:
    upstream: History
    forks: list[History]  # For each cycle, the upstream's tip at its start and the commit of a fork.


def borrow(directory: Path, lender: Path) -> None:
    (directory / "objects/info/alternates").write_text(f"{lender.resolve()}/objects\n")


def commit_of_fork(scratch: Path, tip: str) -> History:
    """Adds a file to the directory that has the most files."""
    folders = [path.rpartition(b"/")[0] for path in git(scratch, "ls-tree", "-rz", "--name-only", tip).split(b"\0")]
    path = (max(sorted(set(folders)), key=folders.count) + b"/note-of-a-fork").lstrip(b"/")
    time = git(scratch, "log", "-1", "--format=%ct", tip).strip()
    git(scratch, "fast-import", "--quiet", "--force",
        data=b"commit refs/heads/main\ncommitter A <a@example.org> %s +0000\ndata 0\nfrom %s\nM 644 inline %s\n"
             b"data 40\n%s\n" % (time, tip.encode(), path, tip.encode()))
    commit = git(scratch, "rev-parse", "main").decode().strip()
    return History("a fork", [tip, commit], [b"", pack_range(scratch, tip, commit)])


def read_timeline(source: str, name: str, scratch: Path) -> Timeline:
    small = CYCLES * PUSHES_PER_CYCLE
    directory, commits = read_tips(source, 2 * small)
    # The first push and the large one have half of the other commits each.
    large = (len(commits) - small) // 2
    before = LARGE_PUSH_CYCLE * PUSHES_PER_CYCLE + PUSHES_PER_CYCLE // 2
    tips = commits[-small - large - 1:]
    del tips[before:before + large]
    packs = [pack_range(directory, tips[n - 1] if n else None, tip) for n, tip in enumerate(tips)]
    git(scratch, "init", "-q", "--bare")
    borrow(scratch, directory)
    return Timeline(History(name, tips, packs), [commit_of_fork(scratch, tip) for tip in tips[:-1:PUSHES_PER_CYCLE]])


@dataclass
class Site:
    server: Repotxnd
    directory: Path
    cells: Cells
    peers: dict[str, StockGit] = field(default_factory=dict)
    when: str = "at the start"

    def add_peer(self, path: str) -> Path:
        directory = self.directory / f"{path}.git"
        self.peers[path] = StockGit(directory, "sha1", PUSH_SETTINGS[0], "pack.writeReverseIndex=true")
        return directory

    def measure(self, group: str, name: str, path: str, action: Callable[[Side], int]) -> None:
        costs = []
        sides: list[Side] = [self.server, self.peers[path]]
        for side in sides:
            self.server.repository = path
            # Half of a move is done by the command, which is a child of this process as Git is.
            payers = sides if group == "move" and side is self.server else [side]
            before = sum(map(cpu_milliseconds, payers))
            size = action(side)
            costs.append({"ms": sum(map(cpu_milliseconds, payers)) - before, "KiB": size / 1024})
        for unit in ("ms",) if group == "push" else ALLOWANCE:
            ours, theirs = (cost[unit] + ALLOWANCE[unit] for cost in costs)
            self.cells[group, unit, f"{name} of {path} {self.when}"].append((ours, theirs))

    def fork(self, source: str, path: str, flags: tuple[str, ...], history: History) -> None:
        self.server.repository = source
        self.server.fork(path, *flags)
        directory = self.add_peer(path)
        borrow(directory, self.directory / f"{source}.git")
        git(directory, "update-ref", "refs/heads/main", history.tips[0])
        self.measure("push", "push", path, partial(push, 1, 1, history=history))

    def move(self, source: str, path: str, side: Side) -> int:
        """Both sides write a bare repository, and then take it in with all objects checked."""
        exported = self.directory / f"{path}-{type(side).__name__}.git"
        if isinstance(side, Repotxnd):
            side.repository = source
            side.export_repository(exported)
            side.repository = path
            side.import_repository(exported)
        else:
            git(exported, "init", "-q", "--bare")
            git(exported, "fetch", "-q", str(self.directory / f"{source}.git"), "main:main")
            git(self.directory / f"{path}.git", "-c", "fetch.fsckObjects=true", "-c", "fetch.fsck.badTimezone=ignore",
                "-c", "fetch.fsck.zeroPaddedFilemode=ignore", "fetch", "-q", str(exported), "main:main")
        return side.pack_bytes()

    def serve(self, stage: str, path: str, history: History, old: int, last: int) -> None:
        for name, arguments in (("clone", ""), ("fetch", f"have {history.tips[old]}"), ("shallow clone", "deepen 1")):
            self.measure("fetch", f"{name} {stage}", path, partial(fetch, last, arguments, history=history))


def push_and_merge(first: int, last: int, history: History, side: Side) -> int:
    push(first, last - 1, side, history)
    if isinstance(side, Repotxnd):
        side.routine_housekeeping("merge-packs")
    return push(last, last, side, history)


def housekeep(is_full: bool, feeds_pool: bool, side: Side) -> int:
    """Tends a repository, and its pool if that has new packs. Returns the bytes of both."""
    if isinstance(side, StockGit):
        side.housekeeping()
        return side.pack_bytes()
    tend: Callable[[], None] = side.housekeeping if is_full else side.routine_housekeeping
    member = side.repository
    tend()
    size = side.pack_bytes()
    for pool in side.network_pools():
        side.repository = pool
        if feeds_pool or is_full:
            tend()
        side.repository = member
        size += side.pooled_bytes()
    return size


def run_cycle(site: Site, cycle: int, kind: str, timeline: Timeline) -> None:
    history = timeline.upstream
    path, fork = f"{history.name}-{kind}", f"{history.name}-{kind}-fork{cycle + 1}"
    flags, forked_cycles = UPSTREAMS.get(kind, ((), 0))
    start, last = cycle * PUSHES_PER_CYCLE, (cycle + 1) * PUSHES_PER_CYCLE
    if cycle < forked_cycles:
        site.fork(path, fork, flags, timeline.forks[cycle])
    site.measure("push", "pushes and merge", path, partial(push_and_merge, start + 1, last - 1, history))
    if cycle == MOVE_CYCLE and kind == "plain":
        moved = f"{history.name}-moved"
        site.add_peer(moved)
        site.measure("move", "export and import", moved, partial(site.move, path, moved))
        site.measure("push", "push", moved, partial(push, last, last, history=history))
    site.serve("before housekeeping", path, history, start + 1, last - 1)
    site.measure("routine housekeeping", "all tasks", path, partial(housekeep, False, cycle < forked_cycles))
    site.measure("push", "push", path, partial(push, last, last, history=history))
    site.serve("after housekeeping", path, history, start + 1, last)
    if cycle < forked_cycles:
        site.measure("fetch", "clone", fork, partial(fetch, 1, "", history=timeline.forks[cycle]))


def upstreams(timelines: list[Timeline], cycle: int) -> Iterator[tuple[str, Timeline]]:
    for kind in [*UPSTREAMS, *(["moved"] if cycle > MOVE_CYCLE else [])]:
        for timeline in timelines:
            yield kind, timeline


def run_round(binaries: Path, directory: Path, timelines: list[Timeline], cells: Cells) -> float:
    """Returns the server's peak memory in MiB."""
    directory.mkdir()
    server = Repotxnd(binaries, directory / "store", "sha1", ["--create-on-push", "--scrub-interval", "off"])
    site = Site(server, directory, cells)
    try:
        server.pause_housekeeping()
        for kind, timeline in upstreams(timelines, 0):
            path = f"{timeline.upstream.name}-{kind}"
            site.add_peer(path)
            site.measure("push", "first push", path, partial(push, 0, 0, history=timeline.upstream))
            if kind == "sharing":
                server.share()
        for cycle in range(CYCLES):
            site.when = f"in cycle {cycle + 1}"
            for kind, timeline in upstreams(timelines, cycle):
                run_cycle(site, cycle, kind, timeline)
        site.when = "at the end"
        for kind, timeline in upstreams(timelines, CYCLES):
            site.measure("full housekeeping", "all tasks", f"{timeline.upstream.name}-{kind}",
                         partial(housekeep, True, True))
        return server.peak_memory_mib()
    finally:
        server.stop()


def main() -> int:
    options = parse_options(__doc__)
    cells: Cells = defaultdict(list)
    rounds = 1 if options.quick else options.rounds
    try:
        timelines = [read_timeline(source, f"history{n}", options.dir / f"scratch{n}.git")
                     for n, source in enumerate(options.sources, 1)]
        memory = max(run_round(options.binaries, options.dir / str(number), timelines, cells)
                     for number in range(rounds))
        rows = [*worst_rows(cells), {"question": "peak resident memory of repotxnd", "value": memory, "unit": "MiB",
                                     "peer": None, "peer_value": None, "ratio": None, "runs": rounds}]
        options.table.write_text(json.dumps([row | {"benchmark": "AgedSite"} for row in rows], indent=1) + "\n")
    except (BenchmarkError, OSError) as error:
        print(f"aged_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
