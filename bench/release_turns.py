"""Runs the library workloads of two releases in turns, for release_bench.py."""

import os
import re
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from git_servers import BenchmarkError
from report import Row, amount, factor, print_columns

# Below a build directory. bench/release/side_main.cc describes its commands.
SIDE_PROGRAM = "bench/release_side"


class Cost(NamedTuple):
    done: float
    seconds: float
    cpu_seconds: float


class Workload(NamedTuple):
    name: str
    turn_seconds: float
    text: str


def sides_in_turn(round_number: int) -> tuple[int, int]:
    """Side 0 is this build. The order is old, new, new, old, so that a steady drift favors neither."""
    return (0, 1) if round_number % 2 else (1, 0)


def row_of(question: str, sides: Sequence[Sequence[Cost]], rounds: int) -> Row:
    """Divides sums, because a median would drop the turn in which deferred work was done."""
    ours, theirs = (Cost(*map(sum, zip(*costs))) for costs in sides)
    rate, peer_rate = ours.done / ours.seconds, theirs.done / theirs.seconds
    shares = [(new.cpu_seconds / new.done) / (old.cpu_seconds / old.done) for new, old in zip(*sides) if new.done]
    row: Row = {"question": question, "benchmark": "Release", "value": rate, "unit": "/s", "peer": "previous release",
                "peer_value": peer_rate, "ratio": rate / peer_rate, "runs": rounds,
                "cpu_us": 1e6 * ours.cpu_seconds / ours.done, "peer_cpu_us": 1e6 * theirs.cpu_seconds / theirs.done,
                "cpu_ratio_min": min(shares), "cpu_ratio_max": max(shares)}
    print(f"{question}: {factor(row['cpu_us'] / row['peer_cpu_us'])} of the CPU, {factor(row['ratio'])} of the rate",
          flush=True)
    return row


def print_shares(rows: Sequence[Row]) -> None:
    table: list[tuple[str, ...]] = [("row", "CPU", "previous", "share", "in the rounds", "rate", "previous", "ratio")]
    for row in rows:
        table.append((row["question"], amount(row["cpu_us"], "us"), amount(row["peer_cpu_us"], "us"),
                      factor(row["cpu_us"] / row["peer_cpu_us"]),
                      f"{factor(row['cpu_ratio_min'])} to {factor(row['cpu_ratio_max'])}",
                      amount(row["value"], "/s"), amount(row["peer_value"], "/s"), factor(row["ratio"])))
    print_columns(table)


class Side:
    """The process that runs one release's library."""

    def __init__(self, program: Path, process: "subprocess.Popen[str]", directory: Path) -> None:
        assert process.stdin is not None and process.stdout is not None
        self._program, self._directory = program, directory
        self._commands, self._answers = process.stdin, process.stdout

    def read_workloads(self) -> list[Workload]:
        lines = (line.split(" ", 2) for line in iter(self._read_line, ""))
        return [Workload(name, float(seconds), text) for name, seconds, text in lines]

    def open(self, workload: Workload) -> None:
        self._ask(f"open {workload.name} store")

    def take_turn(self, seconds: float) -> Cost:
        return self._ask(f"turn {seconds}")

    def finish(self) -> Cost:
        return self._ask("finish")

    def remove_store(self) -> None:
        shutil.rmtree(self._directory / "store")

    def _ask(self, command: str) -> Cost:
        print(command, file=self._commands, flush=True)
        done, nanoseconds, cpu_nanoseconds = map(int, self._read_line().split())
        return Cost(done, nanoseconds / 1e9, cpu_nanoseconds / 1e9)

    def _read_line(self) -> str:
        line = self._answers.readline()
        if not line:
            raise BenchmarkError(f"{self._program} failed")
        return line.rstrip("\n")


@contextmanager
def started_side(program: Path, directory: Path, history: str | None) -> Iterator[Side]:
    command = [str(program), "--dir", str(directory), *([history] if history else [])]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Side(program, process, directory)
        finally:
            process.kill()


def measure(sides: Sequence[Side], workload: Workload, rounds: int, scale: float) -> Row:
    costs: list[list[Cost]] = [[], []]
    for side in sides:
        side.open(workload)
    for number in range(rounds):
        for at in sides_in_turn(number):
            costs[at].append(sides[at].take_turn(scale * workload.turn_seconds))
    for at in sides_in_turn(rounds):
        costs[at].append(sides[at].finish())
    for side in sides:
        side.remove_store()
    os.sync()
    return row_of(f"{workload.text} ({workload.name})", costs, rounds)


def library_rows(binaries: Sequence[Path], directory: Path, history: str | None, wanted: re.Pattern[str],
                 rounds: int, scale: float) -> Iterator[Row]:
    with ExitStack() as stack:
        sides = [stack.enter_context(started_side(build / SIDE_PROGRAM, directory / f"library-{at}", history))
                 for at, build in enumerate(binaries)]
        ours, theirs = (side.read_workloads() for side in sides)
        if ours != theirs:
            raise BenchmarkError("the two sides have different rows: expected both to be built from one bench/")
        chosen = [workload for workload in ours if wanted.search(workload.name)]
        if not chosen:
            raise BenchmarkError(f"no row matches: expected one of {', '.join(workload.name for workload in ours)}")
        for workload in chosen:
            yield measure(sides, workload, rounds, scale)
