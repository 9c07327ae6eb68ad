#!/usr/bin/env python3
"""Measures backups of a running server against `cp -a` and `sync` of its store. See bench/README.md."""

import argparse
import hashlib
import http.client
import json
import os
import random
import shutil
import signal
import statistics
import struct
import subprocess
import sys
import time
import zlib
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

from git_servers import BenchmarkError, checked_log, packets

MIB = 1 << 20
LARGE_REPOSITORIES = 4
BLOB_BYTES = MIB // 2
SMALL_PUSHES = 100
OBJECT_TYPES = {"commit": 1, "tree": 2, "blob": 3}


class Commit:
    """A commit of incompressible files, and a pack of it."""

    def __init__(self, sizes: Sequence[int], parent: str | None, generator: random.Random) -> None:
        self._entries: list[bytes] = []
        tree = b"".join(b"100644 f%06d\0" % number + self._add("blob", generator.randbytes(size))
                        for number, size in enumerate(sizes))
        person = "A User <user@example.org> 1700000000 +0000"
        lines = [f"tree {self._add('tree', tree).hex()}", *([f"parent {parent}"] if parent else []),
                 f"author {person}", f"committer {person}", "", "Add files", ""]
        self.id = self._add("commit", "\n".join(lines).encode()).hex()

    def pack(self) -> bytes:
        data = b"".join([struct.pack(">4sII", b"PACK", 2, len(self._entries)), *self._entries])
        return data + hashlib.sha1(data).digest()

    def _add(self, kind: str, content: bytes) -> bytes:
        head, size = bytearray([OBJECT_TYPES[kind] << 4 | len(content) & 15]), len(content) >> 4
        while size:
            head[-1] |= 128
            head.append(size & 127)
            size >>= 7
        self._entries.append(bytes(head) + zlib.compress(content, 0))
        return hashlib.sha1(b"%s %d\0%s" % (kind.encode(), len(content), content)).digest()


class BackupServer:
    """repotxnd with its default options and a backup directory."""

    def __init__(self, process: "subprocess.Popen[str]") -> None:
        assert process.stdout is not None
        self.url = process.stdout.readline().removeprefix("listening on ").strip()
        self._process = process
        if not self.url:
            raise BenchmarkError("repotxnd did not start")

    def push(self, repository: str, old: str | None, commit: Commit) -> None:
        body = packets(f"{old or '0' * 40} {commit.id} refs/heads/main\0 report-status") + b"0000" + commit.pack()
        with closing(http.client.HTTPConnection(self.url.removeprefix("http://"), timeout=600)) as connection:
            connection.request("POST", f"/{repository}.git/git-receive-pack", body,
                               {"Content-Type": "application/x-git-receive-pack-request"})
            report = connection.getresponse().read()
        if b"ok refs/heads/main" not in report:
            raise BenchmarkError(f"the push to {repository} was refused: {report[:500]!r}")

    def peak_mib(self) -> float:
        return int(Path(f"/proc/{self._process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024


def bytes_below(directory: Path) -> int:
    """A file with several hard links counts once."""
    return sum({info.st_ino: info.st_size for info in (
        path.lstat() for path in directory.rglob("*") if not path.is_dir())}.values())


def milliseconds(action: Callable[[], object]) -> float:
    os.sync()
    start = time.perf_counter()
    action()
    return 1000 * (time.perf_counter() - start)


class Benchmark:
    def __init__(self, binaries: Path, directory: Path) -> None:
        self._binaries = binaries
        self._store, self._backups, self._copy = (directory / name for name in ("store", "backups", "copy"))
        self._generator = random.Random(1)
        self._tips: dict[str, str] = {}
        self.values: dict[str, list[float]] = defaultdict(list)

    def fill(self, large_bytes: int, small_repositories: int) -> None:
        with self._serve() as server:
            for number in range(LARGE_REPOSITORIES):
                self._push(server, f"large/r{number}", [BLOB_BYTES] * (large_bytes // LARGE_REPOSITORIES // BLOB_BYTES))
            for number in range(small_repositories):
                self._push(server, f"small/r{number}", [4000] * 20)

    def run_round(self) -> None:
        """Both sides read the store from the page cache."""
        store_bytes = bytes_below(self._store / "repositories")
        self.values["copy"].append(milliseconds(self._copy_store))
        shutil.rmtree(self._copy)
        with self._serve() as server:
            create = ("--server", server.url, "backup", "create")
            self.values["full"].append(milliseconds(lambda: self._tool(*create)))
            full_bytes = bytes_below(self._backups)
            for _ in range(SMALL_PUSHES):
                self._push(server, self._generator.choice(sorted(self._tips)[:40]), [1000])
            self.values["incremental"].append(milliseconds(lambda: self._tool(*create)))
            self.values["share"].append(100 * (bytes_below(self._backups) - full_bytes) / store_bytes)
            self.values["server memory"].append(server.peak_mib())
        self.values["restore"].append(milliseconds(lambda: self.values["restore memory"].append(
            self._tool("backup", "restore", str(self._backups), str(self._copy)))))
        self._check_restored()
        shutil.rmtree(self._copy)
        shutil.rmtree(self._backups)
        print(f"{store_bytes / MIB:.0f} MiB of repositories: " + ", ".join(
            f"{name} {values[-1]:.2f}" for name, values in self.values.items()), flush=True)

    def _copy_store(self) -> None:
        subprocess.run(["cp", "-a", self._store, self._copy], check=True)
        subprocess.run(["sync", "-f", self._copy], check=True)

    def _check_restored(self) -> None:
        for repository in sorted(self._tips)[:40]:
            found = subprocess.run(["git", f"--git-dir={self._copy}/repositories/{repository}.git", "rev-parse",
                                    "main^{commit}"], capture_output=True, text=True, check=True).stdout.strip()
            if found != self._tips[repository]:
                raise BenchmarkError(f"restored {repository} at {found}: expected {self._tips[repository]}")

    def _push(self, server: BackupServer, repository: str, sizes: Sequence[int]) -> None:
        commit = Commit(sizes, self._tips.get(repository), self._generator)
        server.push(repository, self._tips.get(repository), commit)
        self._tips[repository] = commit.id

    def _tool(self, *words: str) -> float:
        """Returns the peak memory in MiB. It is polled, because ru_maxrss includes that of this process."""
        peak = 0.0
        with subprocess.Popen([self._binaries / "repotxn", *words], stdout=subprocess.DEVNULL) as process:
            while process.poll() is None:
                _, found, rest = Path(f"/proc/{process.pid}/status").read_text().partition("VmHWM:")
                peak = int(rest.split()[0]) / 1024 if found else peak
                time.sleep(0.005)
        if process.returncode != 0:
            raise BenchmarkError(f"repotxn {' '.join(words)} exited with {process.returncode}")
        return peak

    @contextmanager
    def _serve(self) -> Iterator[BackupServer]:
        command = [str(self._binaries / "repotxnd"), "serve", "--store", str(self._store), "--listen", "127.0.0.1:0",
                   "--create-on-push", "--access-log", "off", "--backup-directory", str(self._backups)]
        with (checked_log(Path(f"{self._store}.log")) as log,
              subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True) as process):
            try:
                yield BackupServer(process)
            finally:
                process.terminate()


def table_of(values: dict[str, list[float]]) -> list[dict[str, object]]:
    copy = statistics.median(values["copy"])
    table: list[dict[str, object]] = []
    for name, question, unit in (
            ("full", "full backup", "ms"),
            ("incremental", f"incremental backup after {SMALL_PUSHES} small pushes", "ms"),
            ("share", "bytes that it writes, of the repositories' size", "%"),
            ("restore", "restore", "ms"),
            ("server memory", "peak resident memory of repotxnd during backups", "MiB"),
            ("restore memory", "peak resident memory of a restore", "MiB")):
        value, has_peer = statistics.median(values[name]), unit == "ms"
        table.append({"benchmark": "Backup", "question": question, "value": value, "unit": unit,
                      "peer": "cp -a, sync" if has_peer else None, "peer_value": copy if has_peer else None,
                      "ratio": value / copy if has_peer else None, "runs": len(values[name])})
    return table


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, required=True, help="the directory of repotxnd and repotxn")
    parser.add_argument("--dir", type=Path, required=True, help="an empty directory with 4 GiB of space")
    parser.add_argument("--table", type=Path, required=True, help="file for the results as JSON")
    parser.add_argument("--rounds", type=int, default=3, help="rounds, of which the median is reported (3)")
    parser.add_argument("--mib", type=int, default=1000, help="total size of the large repositories (1000)")
    parser.add_argument("--small-repositories", type=int, default=300, help="repositories of 80 KB (300)")
    parser.add_argument("--quick", action="store_true", help="one round, and a tenth of the sizes")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds: expected a positive number")
    # Unwinds, so that the server is stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    divisor = 10 if options.quick else 1
    try:
        benchmark = Benchmark(options.binaries.resolve(), options.dir.resolve())
        benchmark.fill(options.mib * MIB // divisor, options.small_repositories // divisor)
        for _ in range(1 if options.quick else options.rounds):
            benchmark.run_round()
        options.table.write_text(json.dumps(table_of(benchmark.values), indent=1) + "\n")
    except (BenchmarkError, OSError, subprocess.CalledProcessError) as error:
        print(f"backup_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
