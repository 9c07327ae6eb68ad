#!/usr/bin/env python3
"""Serves several histories from one server, and finds what costs it most beside stock Git. See bench/README.md."""

import argparse
import json
import resource
import signal
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from git_servers import PUSH_SETTINGS, BenchmarkError, Repotxnd, StockGit, git
from repository_bench import positive

PUSHES_PER_STAGE = 10
STAGES = ("before housekeeping", "after routine housekeeping", "after full housekeeping")
# Both sides get these on top, so that a ratio of two tiny values is not taken for a finding.
ALLOWANCE = {"ms": 50, "KiB": 4}
Side = Repotxnd | StockGit
# The measurements of both sides, by group of steps, unit and name of the step.
Cells = dict[tuple[str, str, str], list[tuple[float, float]]]


@dataclass
class History:
    name: str
    tips: list[str]
    packs: list[bytes]  # Each leads to the tip at the same position.


def read_tips(source: str, count_min: int) -> tuple[Path, list[str]]:
    """Returns the Git directory and its first-parent commits, oldest first."""
    path, _, revision = source.partition("@")
    directory = Path(path, ".git") if Path(path, ".git").exists() else Path(path)
    tips = git(directory, "rev-list", "--first-parent", "--reverse", revision or "HEAD").decode().split()
    if len(tips) < count_min or len(tips[0]) != 40:
        raise BenchmarkError(f"{source}: expected a SHA-1 history with at least {count_min} first-parent commits")
    return directory, tips


def pack_range(directory: Path, old: str | None, new: str) -> bytes:
    # New deltas make the result independent of how the source happens to be packed.
    return git(directory, "pack-objects", "-q", "--revs", "--stdout", "--thin", "--delta-base-offset",
               "--no-reuse-delta", "--no-use-bitmap-index", data=(f"{new}\n^{old}\n" if old else f"{new}\n").encode())


def read_history(source: str) -> History:
    count = len(STAGES) * PUSHES_PER_STAGE + 1
    directory, tips = read_tips(source, count)
    tips = tips[-count:]
    packs = [pack_range(directory, tips[n - 1] if n else None, tip) for n, tip in enumerate(tips)]
    return History(Path(source.partition("@")[0]).name, tips, packs)


def push(first: int, last: int, side: Side, history: History) -> int:
    for n in range(first, last + 1):
        side.push([("refs/heads/main", history.tips[n - 1] if n else "0" * 40, history.tips[n])], history.packs[n])
    return 0


def fetch(last: int, arguments: str, side: Side, history: History) -> int:
    tip = history.tips[last]
    lines = arguments.format(tip=tip, old=history.tips[max(last - PUSHES_PER_STAGE // 2, 0)]).split(",")
    answer = side.fetch(tip, *filter(None, lines), "done")
    if b"PACK" not in answer or not answer.endswith(b"0000"):
        raise BenchmarkError(f"{side.name} sent no whole pack of {history.name}: {answer[:300]!r}")
    return len(answer)


def housekeep(is_full: bool, side: Side, _: History) -> int:
    if isinstance(side, Repotxnd) and not is_full:
        side.routine_housekeeping()
    else:
        side.housekeeping()
    return side.pack_bytes()


def steps() -> Iterator[tuple[str, str, Callable[[Side, History], int]]]:
    """Yields the group, the name and the action of each step. An action returns the bytes that it sent or left."""
    yield "push", "first push", partial(push, 0, 0)
    for number, stage in enumerate(STAGES):
        if number > 0:
            group = stage.removeprefix("after ")
            yield group, "all tasks", partial(housekeep, stage == STAGES[-1])
        last = (number + 1) * PUSHES_PER_STAGE
        yield "push", f"pushes {stage}", partial(push, last - PUSHES_PER_STAGE + 1, last)
        for name, arguments in (("clone of depth 1", "deepen 1"), ("clone", ""), ("fetch", "have {old}"),
                                ("clone without blobs", "filter blob:none"), ("clone without trees", "filter tree:0"),
                                ("shallow fetch", "deepen 1,shallow {old},have {old}"),
                                ("clone with a reference", "deepen 1,have {old}"),
                                ("unshallow", "deepen 2147483647,shallow {tip},have {tip}")):
            yield "fetch", f"{name} {stage}", partial(fetch, last, arguments)


def cpu_milliseconds(side: Side) -> float:
    if isinstance(side, StockGit):
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return 1000 * (usage.ru_utime + usage.ru_stime)
    # What the server does after its answer belongs to the request, so this waits until it is idle.
    seen = -1.0
    while (now := side.cpu_seconds_with_children()) - seen > 0.002:
        seen = now
        time.sleep(0.02)
    return 1000 * now


def run_round(binaries: Path, directory: Path, histories: list[History], cells: Cells) -> None:
    directory.mkdir()
    # The first clones come before any gc, so the pushed pack needs a reverse index too.
    peers = [StockGit(directory / f"r{n}.git", "sha1", PUSH_SETTINGS[0], "pack.writeReverseIndex=true")
             for n in range(len(histories))]
    server = Repotxnd(binaries, directory / "store", "sha1", ["--create-on-push", "--scrub-interval", "off"])
    try:
        server.pause_housekeeping()
        for group, name, action in steps():
            for n, (history, peer) in enumerate(zip(histories, peers)):
                server.repository = f"r{n}"
                costs = []
                sides: list[Side] = [server, peer]
                for side in sides:
                    before = cpu_milliseconds(side)
                    size = action(side, history)
                    costs.append({"ms": cpu_milliseconds(side) - before, "KiB": size / 1024})
                for unit in ("ms",) if group == "push" else ALLOWANCE:
                    ours, theirs = (cost[unit] + ALLOWANCE[unit] for cost in costs)
                    cells[group, unit, f"{name}, {history.name}"].append((ours, theirs))
    finally:
        server.stop()


def worst_rows(cells: Cells) -> list[dict[str, object]]:
    worst: dict[tuple[str, str], tuple[float, float, float, str, int]] = {}
    for (group, unit, name), pairs in cells.items():
        cell = (*statistics.median_high((ours / theirs, ours, theirs) for ours, theirs in pairs), name, len(pairs))
        worst[group, unit] = max(worst.get((group, unit), cell), cell)
    return [{"benchmark": "Site", "padding": ALLOWANCE[unit], "speed_up": 1 / ratio,
             "question": f"worst {'CPU' if unit == 'ms' else 'size'} + {ALLOWANCE[unit]} {unit} of {group}: {name}",
             "value": ours, "unit": unit, "peer": "git", "peer_value": theirs, "ratio": ratio, "runs": runs}
            for (group, unit), (ratio, ours, theirs, name, runs) in worst.items()]


def parse_options(description: str) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--binaries", type=Path, required=True, help="the directory of repotxnd and repotxn")
    parser.add_argument("--dir", type=Path, required=True, help="scratch space")
    parser.add_argument("--table", type=Path, required=True, help="file for the results as JSON")
    parser.add_argument("--rounds", type=positive, default=3, help="replays, of which each cell takes the median")
    parser.add_argument("--quick", action="store_true", help="one round")
    parser.add_argument("sources", nargs="+", metavar="GIT-DIR[@REV]", help="the histories; they are only read")
    # Unwinds, so that the server is stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    return parser.parse_args()


def main() -> int:
    options = parse_options(__doc__)
    cells: Cells = defaultdict(list)
    try:
        histories = [read_history(source) for source in options.sources]
        for n, history in enumerate(histories, 1):
            history.name = f"{n} ({history.name})"  # Two directories may have the same name.
        for number in range(1 if options.quick else options.rounds):
            run_round(options.binaries, options.dir / str(number), histories, cells)
        options.table.write_text(json.dumps(worst_rows(cells), indent=1) + "\n")
    except (BenchmarkError, OSError) as error:
        print(f"site_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
