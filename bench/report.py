#!/usr/bin/env python3
"""Prints the results of benchmarks as one table, and draws them with gnuplot."""

import argparse
import json
import re
import subprocess
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path
from typing import TypedDict

TIME_UNITS = ("ns", "us", "ms")
SIZE_UNITS = ("B", "KiB", "MiB")
Series = dict[str, list[tuple[int, float]]]


class PairFields(TypedDict, total=False):
    detail: bool
    ratio_low: float
    ratio_high: float
    cpu_us: float
    peer_cpu_us: float
    cpu_ratio_min: float
    cpu_ratio_max: float
    flushes: float
    peer_flushes: float
    aborted_percent: float
    peer_aborted_percent: float
    p50_ms: float
    peer_p50_ms: float
    p99_ms: float
    peer_p99_ms: float


class Row(PairFields):
    question: str
    benchmark: str
    value: float
    unit: str
    peer: str | None
    peer_value: float | None
    ratio: float | None
    runs: int


def amount(value: float | None, unit: str) -> str:
    if value is None:
        return "-"
    return f"{value:,.{0 if abs(value) >= 100 else 1 if abs(value) >= 10 else 2}f} {unit}".rstrip()


def factor(ratio: float | None) -> str:
    return "-" if ratio is None else f"{ratio:.2f}" if ratio >= 0.1 else f"{ratio:.1g}"


def speed_up(row: Row) -> float | None:
    """How many times better repotxn is, for rates, times and sizes alike."""
    if not row["ratio"]:
        return None
    if row["unit"] in TIME_UNITS + SIZE_UNITS:
        return 1 / row["ratio"]
    return row["ratio"] if row["unit"].endswith("/s") else None


def print_columns(table: list[tuple[str, ...]]) -> None:
    if len(table) == 1:
        return
    widths = [max(map(len, column)) for column in zip(*table)]
    table.insert(1, tuple("-" * width for width in widths))
    for line in table:
        print(" | ".join(cell.ljust(width) if at in (0, 2) else cell.rjust(width)
                         for at, (cell, width) in enumerate(zip(line, widths))))


def print_latencies(rows: list[Row]) -> None:
    table: list[tuple[str, ...]] = [("commits in flight", "aborted", "peer's", "p50", "peer's", "p99", "peer's")]
    for row in rows:
        times = row["p50_ms"], row["peer_p50_ms"], row["p99_ms"], row["peer_p99_ms"]
        table.append((row["question"], amount(row["aborted_percent"], "%"), amount(row["peer_aborted_percent"], "%"),
                      *(amount(time, "ms") for time in times)))
    print_columns(table)


def keep_best_setups(rows: list[Row]) -> None:
    """Where a peer ran in several set-ups, all but the one that did best against us become details."""
    setups: dict[str, list[Row]] = defaultdict(list)
    for row in rows:
        name, found, _ = row["benchmark"].partition("/setup:")
        if found:
            setups[name].append(row)
    for alternatives in setups.values():
        for row in sorted(alternatives, key=lambda each: each["ratio"] or 0)[1:]:
            row["detail"] = True


def print_table(rows: list[Row]) -> None:
    both = ("repotxn", "peer", "peer value", "ratio")
    subject = "request" if any(row["benchmark"].startswith("Libgit2/") for row in rows) else "commits in flight"
    pairs: list[tuple[str, ...]] = [(subject, *both, "95% interval", "CPU", "peer CPU",
                                     "flushes", "peer flushes", "pairs")]
    rounds: list[tuple[str, ...]] = [("question", *both, "speed-up", "runs")]
    for row in rows:
        cells = (row["question"], amount(row["value"], row["unit"]), row["peer"] or "-",
                 amount(row["peer_value"], row["unit"]), factor(row["ratio"]))
        if "cpu_us" not in row:
            rounds.append((*cells, factor(speed_up(row)), str(row["runs"])))
        elif not row["detail"]:
            interval = f"{factor(row['ratio_low'])} to {factor(row['ratio_high'])}" if "ratio_low" in row else "-"
            times = amount(row["cpu_us"], "us"), amount(row["peer_cpu_us"], "us")
            flushes = factor(row.get("flushes")), factor(row.get("peer_flushes"))
            pairs.append((*cells, interval, *times, *flushes, str(row["runs"])))
    print_columns(pairs)
    print_latencies([row for row in rows if "p99_ms" in row])
    print_columns(rounds)


def quoted(text: str) -> str:
    """A gnuplot string. Names of repositories end up here, and gnuplot runs backquoted text."""
    return "'" + re.sub(r"[^\w ,.:/()=%+-]", "?", text) + "'"


def draw(path: Path, width: int, height: int, commands: Iterable[str]) -> None:
    setup = [f"set terminal svg size {width},{height} font 'sans-serif,13' noenhanced background 'white'",
             "set border 3 linecolor '#888888'", "set tics nomirror", "set grid linetype 1 linecolor '#e8e8e8'"]
    svg = subprocess.run(["gnuplot"], input="\n".join([*setup, *commands]) + "\n", stdout=subprocess.PIPE,
                         text=True, check=True).stdout
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(svg)
    print(f"drew {path}")


def lines(series: Series, x_label: str, y_label: str) -> list[str]:
    plots = ", ".join(f"'-' with linespoints linewidth 2 pointtype 7 pointsize 0.6 title {quoted(name)}"
                      for name in series)
    data = ["".join(f"{x} {y}\n" for x, y in sorted(set(points))) + "e" for points in series.values()]
    return ["set logscale x 4", "set xrange [0.8:320]", "set key top left Left reverse",
            f"set xlabel {quoted(x_label)}", f"set ylabel {quoted(y_label)}", f"plot {plots}", *data]


def draw_history(rows: list[Row], directory: Path) -> None:
    histories: dict[str, dict[str, float]] = defaultdict(dict)
    for row in rows:
        if row["benchmark"].startswith("History/") and row["unit"] not in SIZE_UNITS and (speed := speed_up(row)):
            histories[row["benchmark"].removeprefix("History/")][row["question"]] = speed
    if not histories:
        return
    questions = list(next(iter(histories.values())))
    plots = ", ".join(f"'-' with points pointtype {7 + 2 * n} title {quoted(name)}" for n, name in enumerate(histories))
    draw(directory / "history.svg", 860, 110 + 26 * len(questions), [
        "set logscale x", "set xtics (0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200)", "set xrange [*<0.5:20<*]",
        f"set yrange [{len(questions) - 0.5}:-0.5]", "set key above", "set xlabel 'Speed-up over stock Git'",
        "set ytics (" + ", ".join(f"{quoted(text)} {n}" for n, text in enumerate(questions)) + ")",
        "set arrow from 1, graph 0 to 1, graph 1 nohead", f"plot {plots}",
        *("".join(f"{speeds[text]} {n}\n" for n, text in enumerate(questions) if text in speeds) + "e"
          for speeds in histories.values())])


def draw_commits(rows: list[Row], directory: Path) -> None:
    series: Series = defaultdict(list)
    for row in rows:
        found = re.fullmatch(r"Libgit2/MoveRef/(\d+)/open", row["benchmark"])
        if found and row["peer"] and row["peer_value"]:
            series["repotxn"].append((int(found[1]), row["value"]))
            series[row["peer"]].append((int(found[1]), row["peer_value"]))
    if series:
        draw(directory / "commits.svg", 720, 360,
             ["set yrange [0:*]", *lines(series, "Threads", "Durable commits per second")])


def draw_contention(rows: list[Row], directory: Path) -> None:
    panels: dict[str, Series] = {"commits": defaultdict(list), "p99": defaultdict(list)}
    for row in rows:
        found = re.fullmatch(r"Contention/(\w+)/clients:(\d+)", row["benchmark"])
        if found and row["peer_value"] is not None:
            for panel, ours, theirs in (("commits", row["value"], row["peer_value"]),
                                        ("p99", row["p99_ms"], row["peer_p99_ms"])):
                panels[panel][f"repotxn, {found[1]}"].append((int(found[2]), ours))
                panels[panel][f"RocksDB, {found[1]}"].append((int(found[2]), theirs))
    if panels["commits"]:
        draw(directory / "contention.svg", 860, 380, [
            "set multiplot layout 1,2", "set yrange [0:*]", *lines(panels["commits"], "Clients", "Commits per second"),
            "set yrange [*:*]", "set logscale y", *lines(panels["p99"], "Clients", "99th percentile latency, ms"),
            "unset multiplot"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tables", nargs="*", type=Path, help="results as JSON, from scripts/bench --json")
    parser.add_argument("--json", type=Path, help="write all rows to this file")
    parser.add_argument("--plots", type=Path, help="draw SVG files in this directory")
    options = parser.parse_args()
    rows: list[Row] = [{"benchmark": "", **row} for table in options.tables  # type: ignore[misc]
                       for row in json.loads(table.read_text())]
    keep_best_setups(rows)
    print_table(rows)
    if options.json:
        options.json.write_text(json.dumps(rows, indent=1) + "\n")
    if options.plots:
        for plot in (draw_history, draw_commits, draw_contention):
            plot(rows, options.plots)


if __name__ == "__main__":
    main()
