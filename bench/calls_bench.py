#!/usr/bin/env python3
"""Measures the CPU time of a forge's everyday requests, beside the Git command for each. See bench/README.md."""

import argparse
import http.client
import json
import random
import resource
import signal
import statistics
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

from git_servers import GC, GIT_ENVIRONMENT, BenchmarkError, Repotxnd, git, init_stock, packets
from report import Row
from repository_bench import parse_options

WIDE_FILES = 20_000
MANY_REFS = 100_000
LARGE_BYTES = 100_000_000
# The kernel counts the time of a server's children in steps of 10 ms, so a turn must be much longer.
TURN_SECONDS = 0.3
QUIET = ("--housekeeping-interval", "off", "--scrub-interval", "off")
AUTHOR = {"name": "Ann", "email": "ann@example.org"}


class Call(NamedTuple):
    text: str
    repository: str
    request: Callable[[Repotxnd], object]
    command: Sequence[str]
    data: bytes = b""
    is_first: bool = False  # The first request after the server has started.


def commit_of(branch: str, files: dict[str, bytes], parent: str = "") -> bytes:
    """The input for `git fast-import`."""
    head = f"commit refs/heads/{branch}\ncommitter Ann <ann@example.org> 2000000000 +0000\ndata 0\n"
    changes = (b"M 644 inline %s\ndata %d\n%s\n" % (name.encode(), len(data), data) for name, data in files.items())
    return b"".join([head.encode(), f"from {parent}\n".encode() if parent else b"", *changes])


def make_repositories(options: argparse.Namespace) -> None:
    """Makes Git's repositories, with all indexes. The server imports them."""
    source = subprocess.check_output(["git", "-C", options.repository, "rev-parse", "--absolute-git-dir"], text=True)
    object_format = git(Path(source.strip()), "rev-parse", "--show-object-format").decode().strip()
    history, wide, large, refs = (options.dir / f"{name}.git" for name in ("history", "wide", "large", "refs"))
    for directory in (history, wide, large, refs):
        init_stock(directory, object_format)
    git(Path(source.strip()), "push", "-q", str(history), f"{options.rev}^{{commit}}:refs/heads/main")
    lines = b"".join(b"line %d\n" % number for number in range(200))
    sides = [commit_of(side, {"CONFLICT": side.encode() + lines}, "refs/heads/base") for side in ("ours", "theirs")]
    git(history, "fast-import", data=b"".join([commit_of("base", {"CONFLICT": lines}, "refs/heads/main^0"), *sides]))
    git(wide, "fast-import", data=commit_of("main", {f"wide/{n}": b"%d\n" % n for n in range(WIDE_FILES)}))
    git(large, "fast-import", data=commit_of("main", {"large": random.Random(1).randbytes(LARGE_BYTES)}))
    git(refs, "fast-import", data=b"".join(commit_of("main", {"file": b"%d" % n}) for n in range(1000)))
    commits = git(refs, "rev-list", "main").decode().split()
    (refs / "packed-refs").write_text("".join(f"{commits[n % 1000]} refs/tags/v{n:06}\n" for n in range(MANY_REFS)))
    for directory in (history, wide, large, refs):
        git(directory, *GC)


def ask(server: Repotxnd, route: str, body: object = None, expected: int = 200) -> bytes:
    with closing(http.client.HTTPConnection("127.0.0.1", server.port, timeout=600)) as connection:
        connection.request("POST" if body else "GET", f"/api/repositories/{server.repository}/-/{route}",
                           json.dumps(body) if body else None, {"Content-Type": "application/json"})
        response = connection.getresponse()
        answer = response.read()
    if response.status != expected:
        raise BenchmarkError(f"{route} answered {response.status}: {answer[:500]!r}")
    return answer


def getting(route: str) -> Callable[[Repotxnd], object]:
    return lambda server: ask(server, route)


def paging(route: str) -> Callable[[Repotxnd], object]:
    def read_all(server: Repotxnd) -> None:
        after = ""
        while cursor := json.loads(ask(server, f"{route}&limit=1000{after}")).get("next"):
            after = f"&after={quote(cursor)}"
    return read_all


def calls_of(history: Path) -> list[Call]:
    tip, near = git(history, "rev-parse", "main", "main~10").decode().split()
    capability = f"object-format={git(history, 'rev-parse', '--show-object-format').decode().strip()}"
    clone = packets("command=fetch", capability) + b"0001" + packets("ofs-delta", f"want {tip}", "done") + b"0000"
    merge = {"from": "theirs", "into": "ours", "author": AUTHOR}
    return [
        Call("a merge with a conflict", "history", lambda server: ask(server, "merge", merge, expected=409),
             ["merge-tree", "--write-tree", "ours", "theirs"]),
        Call("a tar of the tip", "history", getting("archive"), ["archive", "main"]),
        Call(f"a tar of {WIDE_FILES:,} files", "wide", getting("archive"), ["archive", "main"]),
        Call("a diff of ten commits", "history", getting(f"diff?from={near}"),
             ["diff-tree", "-r", "--raw", "--numstat", "--find-renames", "--patch", near, tip]),
        Call("the first clone", "history", lambda server: server.request("upload-pack", clone),
             ["upload-pack", "--stateless-rpc", str(history)], clone, is_first=True),
        Call(f"the first read of a ref, of {MANY_REFS:,}", "refs", getting("refs/tags/v050000"),
             ["rev-parse", "v050000"], is_first=True),
        Call(f"{MANY_REFS:,} refs in pages", "refs", paging("refs?prefix=refs/tags/"),
             ["show-ref", "--tags", "--dereference"]),
        Call(f"a directory of {WIDE_FILES:,} in pages", "wide", paging("tree?path=wide"),
             ["ls-tree", "-l", "main:wide"]),
        Call("the whole log in pages", "history", paging("log?rev=main"), ["log", "main"]),
        Call(f"a file of {LARGE_BYTES // 10**6} MB", "large", getting("raw?path=large"),
             ["cat-file", "blob", "main:large"])]


def seconds_of_one(step: Callable[[], object], clock: Callable[[], float], is_single: bool) -> float:
    begun, count = clock(), 0
    while count == 0 or (not is_single and clock() - begun < TURN_SECONDS):
        step()
        count += 1
    return (clock() - begun) / count


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def git_seconds(call: Call, directory: Path) -> float:
    def step() -> None:
        done = subprocess.run(["git", f"--git-dir={directory / call.repository}.git", *call.command], input=call.data,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, check=False,
                              env=GIT_ENVIRONMENT | {"GIT_PROTOCOL": "version=2"})
        # 1 is a conflict.
        if done.returncode != (call.command[0] == "merge-tree"):
            raise BenchmarkError(f"git {call.command[0]} ended with {done.returncode}: {done.stderr[-500:]!r}")
    return seconds_of_one(step, children_seconds, call.is_first)


@contextmanager
def started(options: argparse.Namespace) -> Iterator[Repotxnd]:
    object_format = git(options.dir / "history.git", "rev-parse", "--show-object-format").decode().strip()
    server = Repotxnd(options.binaries, options.dir / "store", object_format, QUIET)
    try:
        yield server
    finally:
        server.stop()


def server_seconds(call: Call, options: argparse.Namespace) -> float:
    with started(options) as server:
        server.repository = call.repository
        if not call.is_first:
            call.request(server)
        server.await_idle()
        return seconds_of_one(lambda: call.request(server), server.cpu_seconds_with_children, call.is_first)


def table_of(options: argparse.Namespace) -> list[Row]:
    make_repositories(options)
    calls = calls_of(options.dir / "history.git")
    with started(options) as server:
        for name in {call.repository for call in calls}:
            server.repository = name
            server.import_repository(options.dir / f"{name}.git")
            server.housekeeping()
    rounds = options.rounds or (1 if options.quick else 5)
    rows: list[Row] = []
    for call in calls:
        pairs = [(server_seconds(call, options), git_seconds(call, options.dir)) for _ in range(rounds)]
        ours, theirs = (1000 * statistics.median(side) for side in zip(*pairs))
        rows.append({"benchmark": "Calls", "question": f"CPU over HTTP: {call.text}", "value": ours, "unit": "ms",
                     "peer": f"git {call.command[0]}", "peer_value": theirs, "ratio": ours / theirs, "runs": rounds})
    return rows


def main() -> int:
    options = parse_options(__doc__)
    options.dir = options.dir.resolve()
    # Unwinds, so that the server is stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        options.table.write_text(json.dumps(table_of(options), indent=1) + "\n")
    except (BenchmarkError, OSError, subprocess.CalledProcessError) as error:
        print(f"calls_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
