#!/usr/bin/env python3
"""Compares the library and repotxnd with those of another release. See bench/README.md."""

import argparse
import hashlib
import json
import os
import re
import resource
import shutil
import signal
import statistics
import sys
import tempfile
import time
import zlib
from collections import defaultdict
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

from busy_bench import Workload, loads_of
from git_servers import BenchmarkError, Repotxnd, checked_cluster, git
from http_servers import RepotxnSite
from release_turns import SIDE_PROGRAM, Cost, library_rows, print_shares, row_of, sides_in_turn
from report import Row, print_table
from repository_bench import MAIN, History, Step, positive, push

MEASUREMENTS = ("library", "push", "listing", "cluster", "busy", "unlink", "log")
CLUSTER_CLIENTS = 32
STRACE = ("strace", "-D", "-f", "--seccomp-bpf", "-y", "-s0", "-e", "trace=fsync,fdatasync,syncfs,pwrite64", "-o")
# The log is opened with O_DSYNC, so each write to it is a sync.
SYNC_CALL = re.compile(r" (?:fsync|fdatasync|syncfs)\(| pwrite64\(\d+<[^>]*\.seg>")
PACK_TYPES = {"commit": 1, "tree": 2, "blob": 3}
# Neither task may open the repository before the listing does.
NO_BACKGROUND = ("--scrub-interval", "off", "--housekeeping-interval", "off")


def pack_entry(kind: str, content: bytes) -> tuple[bytes, bytes]:
    """Returns the id of an object of less than 2 KiB, and its entry in a pack."""
    size = len(content)
    assert size < 2048
    header = bytes([0x80 | PACK_TYPES[kind] << 4 | size & 15, size >> 4])
    return hashlib.sha1(b"%s %d\0%s" % (kind.encode(), size, content)).digest(), header + zlib.compress(content)


def make_history(count: int) -> list[Step]:
    """Each push changes one small file."""
    steps: list[Step] = []
    for number in range(count):
        blob, blob_entry = pack_entry("blob", b"version %d of the file\n" % number)
        tree, tree_entry = pack_entry("tree", b"100644 file\0" + blob)
        parent = f"parent {steps[-1].new}\n" if steps else ""
        person = f"A <a@example.org> {1_700_000_000 + number} +0000"
        text = f"tree {tree.hex()}\n{parent}author {person}\ncommitter {person}\n\nnext\n"
        commit, commit_entry = pack_entry("commit", text.encode())
        pack = b"PACK\0\0\0\2\0\0\0\3" + commit_entry + tree_entry + blob_entry
        steps.append(Step(steps[-1].new if steps else "0" * 40, commit.hex(), pack + hashlib.sha1(pack).digest()))
    return steps


def cpu_of_ended_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def flood_cluster(binaries: Path, directory: Path, steps: list[Step], counts_syncs: bool) -> tuple[float, float, float]:
    """Each client pushes to its own repository. Returns pushes a second, and the CPU ms and syncs of one."""
    # It stays until the end, because ext4 can be slow to create files after many were deleted.
    name = tempfile.mkdtemp(dir=directory)
    with checked_cluster(binaries, Path(name), lease="10s") as cluster:
        for node in cluster.nodes:
            tracer = [*STRACE, f"{node.log}.trace"] if counts_syncs else []
            node.command = [*tracer, *node.command, "--access-log", "off"]
        cluster.start()
        owner = cluster.owner()
        site = RepotxnSite("repotxn", int(owner.url.rsplit(":", 1)[1]))

        def run(some: list[Step]) -> tuple[float, float, int]:
            def client(number: int) -> None:
                for step in some:
                    site.push(f"r{number}", [(MAIN, step.old, step.new)], step.pack)

            with ThreadPoolExecutor(CLUSTER_CLIENTS) as pool:
                list(pool.map(client, range(CLUSTER_CLIENTS)))
            # A read waits until its node has applied every push.
            for node in cluster.nodes:
                RepotxnSite(node.name, int(node.url.rsplit(":", 1)[1])).send("GET /api/repositories/r0 HTTP/1.0")
            ticks = sum(int(field) for node in cluster.nodes
                        for field in Path(f"/proc/{node.pid}/stat").read_text().rsplit(")", 1)[1].split()[11:15])
            return (time.perf_counter(), 1000 * ticks / os.sysconf("SC_CLK_TCK"),
                    sum(len(SYNC_CALL.findall(trace.read_text())) for trace in Path(name).glob("*.trace")))

        for number in range(CLUSTER_CLIENTS):
            site.create(f"r{number}", "sha1")
        before = run(steps[:1])
        seconds, _, syncs = (end - start for start, end in zip(before, run(steps[1:])))
        # The nodes' CPU time includes their last checkpoint, so work that is put off still counts.
        others = cpu_of_ended_children()
        for node in sorted(cluster.nodes, key=lambda node: node is owner):
            if node.stop() != 0:
                raise BenchmarkError(f"node {node.name} did not stop cleanly")
        cpu_ms = 1000 * (cpu_of_ended_children() - others) - before[1]
    pushes = CLUSTER_CLIENTS * (len(steps) - 1)
    return pushes / seconds, cpu_ms / pushes, syncs / pushes


class Comparison:
    """Measures this build and the previous release in turns, so that both meet the same noise."""

    def __init__(self, options: argparse.Namespace, directory: Path, current_git: str | None) -> None:
        self._binaries: list[Path] = [options.binaries, options.previous]
        self._rounds: int = options.rounds
        self._directory = directory
        self._flags = ["--git-program", current_git] if current_git else []
        self._formats = ["files", "reftable"] if current_git else ["files"]
        self.rows: list[Row] = []

    def library(self, history: str | None, wanted: re.Pattern[str], scale: float) -> None:
        self.rows.extend(library_rows(self._binaries, self._directory, history, wanted, self._rounds, scale))

    def busy_site(self, history: str) -> None:
        source, _, revision = history.partition("@")
        work = Workload(History(Path(source).resolve(), revision or "HEAD", 1), is_quick=False)
        costs: dict[str, list[list[Cost]]] = defaultdict(lambda: [[], []])
        for number in range(self._rounds):
            sites = [RepotxnSite(str(binaries), 0) for binaries in self._binaries]
            for row, load in loads_of(work, is_history_only=False).items():
                for side in sides_in_turn(number):
                    # Each row has a server of its own, so that it pays for its own checkpoint.
                    with self._server(side, "busy", ("--scrub-interval", "off")) as server:
                        sites[side].port = server.port
                        before = server.cpu_seconds_with_children()
                        rate = load(sites[side])
                        server.await_idle()
                        costs[row][side].append(Cost(1, 1 / rate, server.stop() - before))
            for side in range(2):
                shutil.rmtree(self._directory / f"busy-{side}")
        self.rows.extend(row_of(f"busy, CPU of the whole row: {row}", sides, self._rounds)
                         for row, sides in costs.items())

    def pushes(self, count: int) -> None:
        steps = make_history(count)
        for ref_format in self._formats:
            self._report(f"server CPU per push, {ref_format}", "us",
                         [self._push_round(steps, ref_format, number) for number in range(self._rounds)])

    def cluster_pushes(self, count: int) -> None:
        steps = make_history(1 + max(1, count // CLUSTER_CLIENTS))
        rounds = []
        for number in range(self._rounds):
            results = {side: flood_cluster(self._binaries[side], self._directory, steps, False)
                       for side in sides_in_turn(number)}
            rounds.append([results[0], results[1]])
        self._report("small pushes to three nodes", "/s", [[side[0] for side in sides] for sides in rounds])
        self._report("CPU per push, all nodes", "ms", [[side[1] for side in sides] for sides in rounds])
        self._report("syncs per push, all nodes", "syncs",
                     [[flood_cluster(binaries, self._directory, steps, True)[2] for binaries in self._binaries]])

    def listings(self, refs: int) -> None:
        source = self._make_source(refs)
        for ref_format in self._formats:
            for side in range(2):
                with self._server(side, "listing", NO_BACKGROUND) as server:
                    if ref_format == "files":
                        server.import_repository(source)
                    else:
                        server.migrate(ref_format)
            self._report(f"first listing of {refs:,} refs, {ref_format}", "ms",
                         [[self._first_listing(side, refs) for side in range(2)] for _ in range(self._rounds)])

    def unlinks(self, source: Path) -> None:
        for side in range(2):
            with self._server(side, "unlink", NO_BACKGROUND) as server:
                server.import_repository(source)
                for number in range(self._rounds):
                    server.fork_plainly(f"fork{number}")
        self._report(f"CPU to unlink a fork of {source.name}", "s",
                     [[self._unlink(side, f"fork{number}") for side in range(2)] for number in range(self._rounds)])

    def logs(self, source: Path) -> None:
        for side in range(2):
            with self._server(side, "log", NO_BACKGROUND) as server:
                server.import_repository(source)
                server.routine_housekeeping("indexes")
        self._report(f"CPU of the route log, 20 commits of {source.name}", "us",
                     [[self._log(side) for side in range(2)] for _ in range(self._rounds)])

    def _log(self, side: int) -> float:
        requests = 1000
        with self._server(side, "log", NO_BACKGROUND) as server:
            site = RepotxnSite("repotxn", server.port)
            line = "GET /api/repositories/r/-/log?limit=20 HTTP/1.0"
            site.send(line)
            before = server.cpu_seconds_with_children()
            for _ in range(requests):
                site.send(line)
            return 1e6 * (server.cpu_seconds_with_children() - before) / requests

    def _unlink(self, side: int, fork: str) -> float:
        """Counts the whole life of a server that does nothing else, with its Git processes."""
        with self._server(side, "unlink", NO_BACKGROUND) as server:
            server.unlink(fork)
            return server.stop()

    @contextmanager
    def _server(self, side: int, store: str, flags: Sequence[str] = ()) -> Iterator[Repotxnd]:
        server = Repotxnd(self._binaries[side], self._directory / f"{store}-{side}", "sha1", [*self._flags, *flags])
        try:
            yield server
        finally:
            server.stop()

    def _push_round(self, steps: list[Step], ref_format: str, number: int) -> list[float]:
        """Includes housekeeping and the final checkpoint, so work that is put off still counts."""
        with ExitStack() as stack:
            servers = [stack.enter_context(self._server(side, f"push-{ref_format}-{number}")) for side in range(2)]
            for server in servers:
                server.create_repository(ref_format)
            before = [server.cpu_seconds() for server in servers]
            for at, step in enumerate(steps):
                for server in servers if at % 2 else reversed(servers):
                    push(server, step)
            after = [server.stop() for server in servers]
        return [1e6 * (end - start) / len(steps) for start, end in zip(before, after)]

    def _make_source(self, refs: int) -> Path:
        source = self._directory / "source.git"
        [step] = make_history(1)
        git(source, "init", "-q", "--bare", "-b", "main")
        git(source, "index-pack", "--stdin", data=step.pack)
        names = sorted([MAIN, *(f"refs/changes/{n % 100:02}/{n}/1" for n in range(refs - 1))])
        (source / "packed-refs").write_text("# pack-refs with: peeled fully-peeled sorted \n"
                                            + "".join(f"{step.new} {name}\n" for name in names))
        return source

    def _first_listing(self, side: int, refs: int) -> float:
        with self._server(side, "listing", NO_BACKGROUND) as server:
            start = time.perf_counter()
            listed = server.count_refs()
            elapsed = time.perf_counter() - start
        if listed != refs:
            raise BenchmarkError(f"{self._binaries[side]} listed {listed} refs: expected {refs}")
        return 1000 * elapsed

    def _report(self, question: str, unit: str, rounds: list[list[float]]) -> None:
        print(f"{question}: " + ", ".join(f"{ours:.1f}/{theirs:.1f}" for ours, theirs in rounds), unit, flush=True)
        value, peer_value = (statistics.median(values) for values in zip(*rounds))
        self.rows.append({"question": question, "benchmark": "Release", "value": value, "unit": unit,
                          "peer": "previous release", "peer_value": peer_value, "ratio": value / peer_value,
                          "runs": len(rounds)})


def pattern(text: str) -> re.Pattern[str]:
    try:
        return re.compile(text)
    except re.error as error:
        raise argparse.ArgumentTypeError(f"expected a regular expression: {error}") from None


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, required=True,
                        help=f"the directory of repotxnd, repotxn and {SIDE_PROGRAM}")
    parser.add_argument("--previous", type=Path, required=True, help="the same, of the other release")
    parser.add_argument("--dir", type=Path, required=True, help="scratch space")
    parser.add_argument("--table", type=Path, help="file for the results as JSON")
    parser.add_argument("--only", choices=MEASUREMENTS, nargs="+", default=["push", "listing"],
                        help="the measurements to take (push listing)")
    parser.add_argument("--rows", type=pattern, default="", metavar="REGEX", help="the library rows, by name (all)")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the length of the library's turns (1)")
    parser.add_argument("--history", metavar="GIT-DIR[@REV]", help="for busy, and for the library's reads and merges")
    parser.add_argument("--source", type=Path, metavar="GIT-DIR", help="the history for --only unlink and log")
    parser.add_argument("--pushes", type=positive, default=1000, help="pushes in a round (1000)")
    parser.add_argument("--refs", type=positive, default=1_000_000, help="refs in a listing (1000000)")
    parser.add_argument("--rounds", type=positive, default=4, help="turns of each side (4)")
    options = parser.parse_args()
    if not options.dir.is_dir():
        parser.error(f"--dir {options.dir}: expected an existing directory")
    if bool({"unlink", "log"} & set(options.only)) != (options.source is not None):
        parser.error("expected --only unlink or log, and --source, together")
    if "busy" in options.only and not options.history:
        parser.error("--only busy needs --history")
    if not 0.01 <= options.scale <= 1000:
        parser.error("--scale: expected a number from 0.01 to 1000")
    programs = {SIDE_PROGRAM if name == "library" else "repotxnd" for name in options.only}
    for path in (binaries / program for binaries in (options.binaries, options.previous) for program in programs):
        if not path.is_file():
            parser.error(f"{path} is missing: expected a build directory with it")
    return options


def main() -> int:
    options = parse_options()
    current_git = os.environ.get("REPOTXN_CURRENT_GIT")
    if not current_git and {"push", "listing"} & set(options.only):
        print("REPOTXN_CURRENT_GIT is not set: only the files format is measured")
    # Unwinds, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        with tempfile.TemporaryDirectory(dir=options.dir.resolve()) as name:
            comparison = Comparison(options, Path(name), current_git)
            if "library" in options.only:
                comparison.library(options.history, options.rows, options.scale)
            if "push" in options.only:
                comparison.pushes(options.pushes)
            if "listing" in options.only:
                comparison.listings(options.refs)
            if "cluster" in options.only:
                comparison.cluster_pushes(options.pushes)
            if "busy" in options.only:
                comparison.busy_site(options.history)
            if "unlink" in options.only:
                comparison.unlinks(options.source.resolve())
            if "log" in options.only:
                comparison.logs(options.source.resolve())
        print_shares([row for row in comparison.rows if "cpu_us" in row])
        print_table([row for row in comparison.rows if "cpu_us" not in row])
        if options.table:
            options.table.write_text(json.dumps(comparison.rows, indent=1) + "\n")
    except (BenchmarkError, OSError, RuntimeError) as error:
        print(f"release_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
