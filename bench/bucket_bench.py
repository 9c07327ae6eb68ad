#!/usr/bin/env python3
"""Measures a server whose packs are in SeaweedFS, beside one without a bucket. See bench/README.md."""

import argparse
import json
import os
import random
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from backup_bench import MIB, Commit
from busy_bench import CLIENTS, push_steps, rate_of, small_steps
from git_servers import GIT_ENVIRONMENT, BenchmarkError, Repotxnd, git
from http_servers import RepotxnSite
from repository_bench import MAIN, History, parse_options

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/e2e/support"))
from s3_server import REGION, FaultProxy, S3Server  # type: ignore[import]  # noqa: E402

BUCKET = "packs"
Row = dict[str, object]


def row(question: str, value: float, unit: str, peer: str | None = None, peer_value: float | None = None,
        runs: int = 1) -> Row:
    print(f"{question:52}{value:10.2f} {unit}", f"({peer}: {peer_value:.2f})" if peer else "", flush=True)
    return {"benchmark": "Bucket", "question": question, "value": value, "unit": unit, "peer": peer,
            "peer_value": peer_value, "ratio": value / peer_value if peer_value else None, "runs": runs}


def milliseconds(action: Callable[[], object]) -> float:
    os.sync()
    begun = time.perf_counter()
    action()
    return 1000 * (time.perf_counter() - begun)


class Node(RepotxnSite):
    def __init__(self, server: Repotxnd) -> None:
        super().__init__("repotxn", server.port)
        self.server = server

    def status(self) -> Any:
        return json.loads(bytes(self.send("GET /api/bucket HTTP/1.0")))

    def upload(self) -> None:
        self._post("bucket/upload", "")

    def evict(self, repository: str) -> None:
        # The background may be using the repository.
        for _ in range(600):
            try:
                self._post("bucket/evict", json.dumps({"repository": repository}))
                return
            except BenchmarkError as error:
                if "in use" not in str(error):
                    raise
            time.sleep(0.1)
        raise BenchmarkError(f"{repository} was in use for a minute")

    def await_status(self, field: str, value: object) -> None:
        deadline = time.monotonic() + 1800
        while self.status()[field] != value:
            if time.monotonic() > deadline:
                raise BenchmarkError(f"expected {field} to become {value}: {self.status()}")
            time.sleep(0.1)


class Benchmark:
    def __init__(self, options: argparse.Namespace, s3: Any) -> None:
        self._binaries: Path = options.binaries
        self._directory: Path = options.dir
        self._rounds: int = options.rounds or (3 if options.quick else 9)
        self._s3 = s3

    @contextmanager
    def _node(self, name: str, *flags: str) -> Iterator[Node]:
        """The node "plain" has no bucket. No clone is answered from the cache of responses."""
        bucket = [] if name == "plain" else ["--bucket", f"s3://{BUCKET}/{name}", "--bucket-settle", "1d"]
        server = Repotxnd(self._binaries, self._directory / name, "sha1",
                          ["--pack-cache", "off", "--access-log", "off", *bucket, *flags])
        try:
            node = Node(server)
            node.await_status("state", "attached" if bucket else "none")
            yield node
        finally:
            server.stop()

    def history(self, history: History) -> Iterator[Row]:
        with self._node("cached", "--cache-size", "32G") as ours, self._node("plain") as plain:
            for node in (ours, plain):
                node.create("big", history.object_format)
                push_steps(node, "big", MAIN, [history.first])
                node.housekeeping("big")
                node.reserve(2 * len(history.first.pack))
            ours.upload()
            yield from self._first_clones(ours, history.first.new)
            steps = [small_steps(number, 100) for number in range(CLIENTS)]

            def push(node: Node, turn: int) -> None:
                node.create(f"r{turn}", "sha1")
                rate_of(1, CLIENTS, lambda n: push_steps(node, f"r{turn}", f"refs/heads/b{n}", steps[n]))
            yield self._cpu("a small push", ours, plain, sum(map(len, steps)), push)
            yield self._cpu("a cached clone", ours, plain, 10,
                            lambda node, _: [node.fetch("big", history.first.new) for _ in range(10)])

    def _cpu(self, what: str, ours: Node, plain: Node, count: int, load: Callable[[Node, int], object]) -> Row:
        """The totals over all rounds include the background's work between them."""
        before = {node: node.server.cpu_seconds() for node in (ours, plain)}
        for turn in range(2 * self._rounds):
            for node in (ours, plain) if turn % 2 else (plain, ours):
                load(node, turn)
        time.sleep(2)
        value, peer = (500 * (node.server.cpu_seconds() - was) / count / self._rounds for node, was in before.items())
        return row(f"server CPU for {what}", value, "ms", "no bucket", peer, 2 * self._rounds)

    def _download(self, keys: list[str], directory: Path) -> None:
        urls = [f"{self._s3.endpoint}/{BUCKET}/{key}" for key in keys]
        subprocess.run(["curl", "--fail", "--no-progress-meter", "--parallel", "--aws-sigv4", f"aws:amz:{REGION}:s3",
                        "--user", f"{self._s3.access_key}:{self._s3.secret_key}", "--create-dirs", "--header",
                        "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--output-dir", str(directory), "--remote-name-all",
                        *urls], check=True, env=GIT_ENVIRONMENT)

    def _git_clone(self, node: Node, repository: str, *flags: str) -> None:
        target = self._directory / f"clone{time.monotonic_ns()}"
        git(target, "clone", "--bare", *flags, f"http://127.0.0.1:{node.port}/{repository}.git", str(target))

    def _first_clones(self, node: Node, tip: str) -> Iterator[Row]:
        keys = [key for key in self._s3.list(BUCKET, "cached/") if "/claims/" not in key]
        clones: list[tuple[str, int, Callable[[], object]]] = [
            ("first git clone of an evicted repository", 3, lambda: self._git_clone(node, "big")),
            ("the same without the client's work", self._rounds, lambda: node.fetch("big", tip))]
        for question, rounds, clone in clones:
            times: list[list[float]] = []
            for _ in range(rounds):
                node.evict("big")
                download = partial(self._download, keys, self._directory / f"download{time.monotonic_ns()}")
                times.append([milliseconds(download), milliseconds(clone), milliseconds(clone)])
            downloaded, first, cached = (statistics.median([each[step] for each in times]) for step in range(3))
            print(f"curl took {downloaded:.0f} ms, and a cached clone {cached:.0f} ms")
            yield row(question, first, "ms", "curl, then a cached clone", downloaded + cached, rounds)

    def peak_memory(self, mib: int) -> float:
        """Of a new process that uploads a pack of that size, reads it back, evicts it and downloads it."""
        source, generator = self._directory / f"source{mib}", random.Random(mib)
        git(source, "init", "--bare", "-b", "main")
        with subprocess.Popen(["git", "-C", source, "-c", "pack.compression=0", "-c", "fastimport.unpackLimit=0",
                               "fast-import", "--quiet", "--big-file-threshold=1"],
                              stdin=subprocess.PIPE, env=GIT_ENVIRONMENT) as importer:
            assert importer.stdin is not None
            importer.stdin.write(b"commit refs/heads/main\ncommitter A <a@example.org> 1700000000 +0000\ndata 0\n")
            for number in range(mib):
                importer.stdin.write(b"M 100644 inline f%d\ndata %d\n%s\n" % (number, MIB, generator.randbytes(MIB)))
        with self._node(f"large{mib}", "--housekeeping-interval", "off") as node:
            node.server.import_repository(source)
        with self._node(f"large{mib}", "--housekeeping-interval", "off") as node:
            node.upload()
            node.evict("r")
            self._git_clone(node, "r", "--filter=blob:none")
            if node.status()["downloaded_bytes"] < mib * MIB:
                raise BenchmarkError(f"expected a download of {mib} MiB: {node.status()}")
            return node.server.peak_memory_mib()

    def _du(self, path: str, unit: str) -> int:
        return int(subprocess.check_output(["du", "-s", unit, self._directory / path]).split()[0])

    def idle_repositories(self, count: int) -> Iterator[Row]:
        """Each has one pack, and ten packed refs."""
        commit = Commit([1024], None, random.Random(1))
        updates = [(f"refs/heads/b{number}", "0" * 40, commit.id) for number in range(10)]
        names = [f"g{number % 10}/r{number}" for number in range(count)]
        with FaultProxy(self._s3) as proxy:
            flags = ["--bucket-endpoint", proxy.endpoint]
            with self._node("idle", *flags) as node:
                def add(client: int) -> None:
                    for name in names[client::CLIENTS]:
                        node.create(name, "sha1")
                        node.push(name, updates, commit.pack())
                        node.send(f"POST /api/repositories/{name}/-/housekeeping HTTP/1.0\r\n"
                                  "Content-Type: application/json", b'{"tasks": ["pack-refs"]}')
                rate_of(1, CLIENTS, add)
                steps: dict[str, Callable[[], object]] = {
                    "an upload": node.upload,
                    "an eviction": lambda: list(map(node.evict, names)),
                    "a download and a clone": lambda: [node.fetch(name, commit.id) for name in names]}
                for what, step in steps.items():
                    requests, cpu = len(proxy.requests), node.server.cpu_seconds()
                    yield row(f"time for {what}", milliseconds(step) / count, "ms")
                    yield row(f"server CPU for {what}", 1000 * (node.server.cpu_seconds() - cpu) / count, "ms")
                    yield row(f"bucket requests for {what}", (len(proxy.requests) - requests) / count, "")
                steps["an eviction"]()
            with self._node("idle", *flags) as node:
                node.await_status("is_measured", True)
                yield row("an evicted repository: CPU after a start", 1000 * node.server.cpu_seconds() / count, "ms")
        yield row("an evicted repository: inodes", self._du("idle/repositories", "--inodes") / count, "")
        yield row("an evicted repository: disk", self._du("idle/repositories", "-k") / count, "KiB")
        yield row("an evicted repository: catalogue", self._du("idle/meta", "-b") / 1024 / count, "KiB")


def main() -> int:
    options = parse_options(__doc__)
    # Unwinds, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        with S3Server(options.dir / "s3") as s3:
            history = History(options.repository, options.rev, 1)
            s3.make_bucket(BUCKET)
            for name in [name for name in os.environ if name.startswith("AWS_")]:
                del os.environ[name]
            os.environ.update(s3.environment)
            benchmark, large = Benchmark(options, s3), 256 if options.quick else 2048
            table = [*benchmark.history(history), *benchmark.idle_repositories(200 if options.quick else 2000),
                     row(f"peak memory with a pack of {large} MiB", benchmark.peak_memory(large), "MiB",
                         "a pack of 128 MiB", benchmark.peak_memory(128))]
        options.table.write_text(json.dumps(table, indent=1) + "\n")
    except (BenchmarkError, OSError, subprocess.CalledProcessError) as error:
        print(f"bucket_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
