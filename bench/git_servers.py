"""repotxnd and stock Git behind one interface, for replaying prepared smart-HTTP requests."""

import ctypes
import http.client
import json
import os
import re
import resource
import shutil
import subprocess
import sys
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import BinaryIO

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "scripts"))
from local_cluster import LocalCluster  # noqa: E402

GIT_ENVIRONMENT = {"PATH": os.environ.get("PATH", os.defpath), "LC_ALL": "C",
                   "GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_SYSTEM": os.devnull}
# Git cannot read a pack whose index a crash has lost, so a durable push has to sync derived files too.
GIT_SETTINGS = ("core.fsync=all", "receive.autogc=false", "http.receivepack=true", "uploadpack.allowFilter=true",
                "pack.writeBitmapLookupTable=true")
# Each is durable. Which is faster depends on the disk and the history, so both are measured.
PUSH_SETTINGS = ("core.fsyncMethod=batch", "receive.unpackLimit=1")
# In a bare repository this also writes a bitmap and a commit-graph. Only gc writes a reverse index, because that would
# cost each push another sync.
GC = ("-c", "pack.writeReverseIndex=true", "gc", "-q")
# A ref's name, old id and new id.
Update = tuple[str, str, str]


class BenchmarkError(Exception):
    """The input is unusable, or a server gave a wrong answer."""


def check_log(path: Path) -> None:
    """Fails if a server has logged an error, because its figures may then be those of repairs and retries."""
    with open(path, errors="replace") as log:
        errors = [line.strip() for line in log if "[repotxn] [error]" in line]
    if errors:
        raise BenchmarkError(f"errors in {path.name}: {len(errors)}; the first is: {errors[0]}")


@contextmanager
def checked_log(path: Path) -> Iterator[BinaryIO]:
    """A file for a server's standard error. The server must have ended when the block ends."""
    with open(path, "wb") as log:
        yield log
    check_log(path)


@contextmanager
def checked_cluster(binaries: Path, directory: Path, lease: str) -> Iterator[LocalCluster]:
    """Three nodes that are not started yet. Their logs are checked when they have stopped."""
    with LocalCluster(binaries, directory, lease=lease) as cluster:
        yield cluster
    for node in cluster.nodes:
        check_log(Path(node.log))


def git(directory: Path, *words: str, data: bytes = b"", protocol: str = "") -> bytes:
    done = subprocess.run(["git", f"--git-dir={directory}", *words], input=data, capture_output=True,
                          env=GIT_ENVIRONMENT | {"GIT_PROTOCOL": protocol}, check=False)
    if done.returncode != 0:
        raise BenchmarkError(f"git {words[0]} failed in {directory}: {done.stderr.decode(errors='replace').strip()}")
    return done.stdout


def init_stock(directory: Path, object_format: str, *settings: str) -> None:
    """Creates a repository for stock Git to serve. Each setting is KEY=VALUE."""
    git(directory, "init", "-q", "--bare", "-b", "main", f"--object-format={object_format}")
    for setting in (*GIT_SETTINGS, *settings):
        git(directory, "config", *setting.split("="))


def packets(*lines: str) -> bytes:
    return b"".join(b"%04x%s" % (len(data) + 4, data) for data in map(str.encode, lines))


def pack_of(response: bytes) -> bytes:
    """Extracts the pack from the response to a protocol v2 fetch."""
    pieces, at = [], 0
    while at < len(response):
        size = int(response[at:at + 4], 16)
        if size > 4 and response[at + 4] == 1:
            pieces.append(response[at + 5:at + size])
        at += max(size, 4)
    return b"".join(pieces)


def indexed_files(packs: Path) -> dict[int, int]:
    """The sizes, by inode, of the packs that the multi-pack index names. Others may only await their deletion."""
    index = packs / "multi-pack-index"
    names = re.findall(rb"pack-[0-9a-f]{40}", index.read_bytes()) if index.exists() else []
    files = [(packs / (name.decode() + suffix)).stat() for name in names for suffix in (".pack", ".idx", ".rev")]
    return {file.st_ino: file.st_size for file in files}


class Server(ABC):
    """One repository. Each operation sends the requests that a Git client would send."""

    def __init__(self, name: str, object_format: str) -> None:
        self.name = name
        self.object_format = object_format

    @abstractmethod
    def request(self, service: str, body: bytes | None) -> bytes:
        """Sends `body` to upload-pack or receive-pack, or asks for the advertisement."""

    @abstractmethod
    def housekeeping(self) -> None:
        """Repacks everything and writes the indexes that speed up fetches."""

    @abstractmethod
    def create_refs(self, updates: Sequence[Update], empty_pack: bytes) -> None:
        """Creates many refs and packs them. Not measured."""

    @abstractmethod
    def install_hook(self, script: Path) -> None:
        """Installs a pre-receive hook."""

    def push(self, updates: Sequence[Update], pack: bytes) -> None:
        lines = [f"{old} {new} {name}" for name, old, new in updates]
        lines[0] += f"\0 report-status atomic object-format={self.object_format}"
        self.request("receive-pack", None)
        report = self.request("receive-pack", packets(*lines) + b"0000" + pack)
        if b"unpack ok" not in report or report.count(b"ok refs/") != len(updates):
            raise BenchmarkError(f"{self.name} refused a push: {report[:500]!r}")

    def poll(self, tip: str) -> None:
        self.request("upload-pack", None)
        if tip.encode() not in self._command("ls-refs", "peel", "symrefs", "ref-prefix refs/heads/main"):
            raise BenchmarkError(f"{self.name} does not show {tip} as main")

    def count_refs(self) -> int:
        """Lists every ref."""
        self.request("upload-pack", None)
        return self._command("ls-refs", "peel", "symrefs").count(b" refs/")

    def fetch(self, tip: str, *arguments: str) -> bytes:
        self.poll(tip)
        return self._command("fetch", "thin-pack", "ofs-delta", "no-progress", "include-tag", f"want {tip}", *arguments)

    def _command(self, command: str, *arguments: str) -> bytes:
        head = packets(f"command={command}\n", f"object-format={self.object_format}\n")
        return self.request("upload-pack", head + b"0001" + packets(*(a + "\n" for a in arguments)) + b"0000")


class Repotxnd(Server):
    """The server with its default options and `flags`, over HTTP on loopback. Call stop()."""

    def __init__(self, binaries: Path, directory: Path, object_format: str, flags: Sequence[str] = ()) -> None:
        super().__init__("repotxn", object_format)
        self._cli = binaries / "repotxn"
        self._store = directory
        self.repository = "r"  # The one that the following calls concern.
        self._log = Path(f"{directory}.log")
        with open(self._log, "wb") as log:
            self._process = subprocess.Popen(
                [binaries / "repotxnd", "serve", "--store", directory, "--listen", "127.0.0.1:0", *flags],
                stdout=subprocess.PIPE, stderr=log, text=True)
        assert self._process.stdout is not None
        address = re.search(r"127\.0\.0\.1:(\d+)", self._process.stdout.readline())
        if address is None:
            self.stop()
            raise BenchmarkError(f"repotxnd did not start: {self._log.read_text()}")
        self.port, self.pid = int(address[1]), self._process.pid

    def create_repository(self, ref_format: str = "files") -> None:
        self._admin("repo", "create", self.repository, "--object-format", self.object_format,
                    "--ref-format", ref_format)

    def import_repository(self, source: Path) -> None:
        self._admin("repo", "import", str(source), self.repository)

    def export_repository(self, target: Path) -> None:
        self._admin("repo", "export", self.repository, str(target))

    def fork(self, path: str, *flags: str) -> None:
        self._admin("repo", "fork", *flags, self.repository, path)

    def fork_plainly(self, path: str) -> None:
        """Asks over HTTP, because the command of 0.8.0 has no --plain."""
        with closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request("POST", f"/api/repositories/{self.repository}/-/fork",
                               json.dumps({"path": path, "network": False}), {"Content-Type": "application/json"})
            if (response := connection.getresponse()).status != 201:
                raise BenchmarkError(f"cannot fork {self.repository}: {response.read()[:500]!r}")

    def unlink(self, fork: str) -> None:
        self._admin("repo", "unlink", fork, self.repository)

    def share(self) -> None:
        self._admin("repo", "share", self.repository, "on")

    def migrate(self, ref_format: str) -> None:
        self._admin("repo", "migrate", self.repository, "--ref-format", ref_format)

    def stop(self) -> float:
        """Returns the CPU seconds of the server's whole life, with its children; 0 if it was stopped before.

        Fails if the server has logged an error.
        """
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        if self._process.returncode is None:
            self._process.terminate()
            self._process.communicate()
            check_log(self._log)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime

    def cpu_seconds(self) -> float:
        """The CPU time so far, without that of children."""
        clock = ctypes.c_int()
        if ctypes.CDLL(None).clock_getcpuclockid(self._process.pid, ctypes.byref(clock)) != 0:
            raise BenchmarkError("cannot read the CPU time of repotxnd")
        return time.clock_gettime(clock.value)

    def cpu_seconds_with_children(self) -> float:
        """The same with the children that have ended."""
        fields = Path(f"/proc/{self._process.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return self.cpu_seconds() + (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")

    def await_idle(self) -> None:
        """Waits until background work has rested for longer than it does between two merges."""
        for _ in range(1000):
            before = self.cpu_seconds_with_children()
            time.sleep(0.3)
            if self.cpu_seconds_with_children() - before < 0.005 and self.children_memory_mib() == 0:
                return
        raise BenchmarkError("repotxnd did not become idle within five minutes")

    def pause_housekeeping(self) -> None:
        self._admin("housekeeping", "pause")

    def routine_housekeeping(self, tasks: str = "merge-packs,repack,indexes") -> None:
        self._admin("housekeeping", "run", self.repository, "--task", tasks)

    def _describe(self) -> str:
        with closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request("GET", f"/api/repositories/{self.repository}")
            return connection.getresponse().read().decode()

    def network_pools(self) -> set[str]:
        return set(re.findall(r"@repotxn-network-\w+", self._describe()))

    def pooled_bytes(self) -> int:
        """What the pool adds to pack_bytes(), without the files that are linked into the repository."""
        objects = (self._store / "repositories" / f"{self.repository}.git" / "objects").resolve()
        pool = objects / (objects / "info/alternates").read_text().strip()
        pooled, own = indexed_files(pool / "pack"), indexed_files(objects / "pack")
        if not pooled:
            raise BenchmarkError(f"the pool of {self.repository} has no multi-pack index")
        return sum(size for inode, size in pooled.items() if inode not in own)

    def pack_bytes(self) -> int:
        """The packs with their indexes, by the inventory. The directory may still have replaced ones."""
        return int(json.loads(self._describe())["bytes"])

    def children_memory_mib(self) -> float:
        """The resident memory of the server's child processes now, with the packs that they have mapped."""
        pages = 0
        for path in Path("/proc").glob("[0-9]*/stat"):
            try:
                name, fields = path.read_text().rsplit(")", 1)
            except (OSError, ValueError):  # The process has ended.
                continue
            # Until it runs Git, a child shares the server's memory.
            if name.endswith("(git") and int(fields.split()[1]) == self._process.pid:
                pages += int(fields.split()[21])
        return pages * resource.getpagesize() / 2**20

    def peak_memory_mib(self) -> float:
        status = Path(f"/proc/{self._process.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) / 1024

    def request(self, service: str, body: bytes | None) -> bytes:
        headers = {"Git-Protocol": "version=2"} if service == "upload-pack" else {}
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=3600)
        try:
            if body is None:
                connection.request("GET", f"/{self.repository}.git/info/refs?service=git-{service}", headers=headers)
            else:
                headers["Content-Type"] = f"application/x-git-{service}-request"
                connection.request("POST", f"/{self.repository}.git/git-{service}", body, headers)
            response = connection.getresponse()
            answer = response.read()
        finally:
            connection.close()
        if response.status != 200:
            raise BenchmarkError(f"repotxnd answered {response.status}: {answer[:500]!r}")
        return answer

    def housekeeping(self, option: str = "--all") -> None:
        # A task that the background is running is refused. The wait counts as part of the time.
        for _ in range(600):
            try:
                return self._admin("housekeeping", "run", self.repository, option)
            except BenchmarkError as error:
                if "already" not in str(error):
                    raise
                time.sleep(0.1)
        raise BenchmarkError("background housekeeping did not end within a minute")

    def create_refs(self, updates: Sequence[Update], empty_pack: bytes) -> None:
        for at in range(0, len(updates), 5000):
            self.push(updates[at:at + 5000], empty_pack)

    def install_hook(self, script: Path) -> None:
        self._admin("file", "put", self.repository, "hooks/pre-receive", "--content-of", str(script), "--mode", "0755")

    def _admin(self, *words: str) -> None:
        done = subprocess.run([self._cli, "--server", f"http://127.0.0.1:{self.port}", *words],
                              capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise BenchmarkError(f"repotxn {' '.join(words)} failed: {done.stdout}{done.stderr}")


class StockGit(Server):
    """One `--stateless-rpc` process per request, without the cost of a web server."""

    def __init__(self, directory: Path, object_format: str, *settings: str) -> None:
        super().__init__(", ".join(("git", *settings)), object_format)
        self._directory = directory
        init_stock(directory, object_format, *settings)

    def request(self, service: str, body: bytes | None) -> bytes:
        advertise = ["--advertise-refs"] if body is None else []
        return git(self._directory, service, "--stateless-rpc", *advertise, str(self._directory), data=body or b"",
                   protocol="version=2" if service == "upload-pack" else "")

    def housekeeping(self) -> None:
        git(self._directory, *GC)

    def pack_bytes(self) -> int:
        files = (self._directory / "objects/pack").iterdir()
        return sum(file.stat().st_size for file in files if file.suffix in (".pack", ".idx", ".rev"))

    def create_refs(self, updates: Sequence[Update], empty_pack: bytes) -> None:
        # Without its header the file may be unsorted; Git then rewrites it sorted and peeled.
        existing = git(self._directory, "for-each-ref", "--format=%(objectname) %(refname)").decode()
        (self._directory / "packed-refs").write_text(existing + "".join(f"{new} {name}\n" for name, _, new in updates))
        git(self._directory, "pack-refs", "--all")

    def install_hook(self, script: Path) -> None:
        shutil.copy(script, self._directory / "hooks" / "pre-receive")
