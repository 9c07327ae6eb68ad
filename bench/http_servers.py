"""Git servers behind HTTP, and a client that costs little beside them."""

import json
import os
import shutil
import signal
import socket
import subprocess
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from git_servers import GC, GIT_ENVIRONMENT, PUSH_SETTINGS, BenchmarkError, Update, git, init_stock, packets

FASTCGI_WORKERS = 8
NGINX_CONFIGURATION = """
daemon off; master_process off; pid nginx.pid; error_log nginx.log;
events {{}}
http {{
  access_log off; client_max_body_size 0; client_body_buffer_size 1m;
  client_body_temp_path tmp; fastcgi_temp_path tmp; proxy_temp_path tmp; scgi_temp_path tmp; uwsgi_temp_path tmp;
  server {{
    listen 127.0.0.1:{port};
    location / {{
      fastcgi_pass unix:cgi; fastcgi_buffering off; fastcgi_read_timeout 1h;
      fastcgi_buffer_size 64k; fastcgi_buffers 8 64k;
      include /etc/nginx/fastcgi_params;
      fastcgi_param SCRIPT_FILENAME "{backend}"; fastcgi_param PATH_INFO $uri;
    }}
  }}
}}
"""


class Site(ABC):
    """Many repositories on a loopback port. Each request has its own connection. Thread-safe."""

    def __init__(self, name: str, port: int) -> None:
        self.name, self.port = name, port
        self._buffers = threading.local()

    @abstractmethod
    def create(self, repository: str, object_format: str) -> None:
        """Creates an empty repository."""

    @abstractmethod
    def housekeeping(self, repository: str) -> None:
        """Packs refs and objects, and writes the bitmap."""

    @abstractmethod
    def configure(self, repository: str, text: str) -> None:
        """Appends to the repository's config."""

    def reserve(self, size: int) -> None:
        """Makes room for this thread's responses."""
        self._buffers.buffer = bytearray(b"x") * size

    def send(self, head: str, body: bytes = b"") -> memoryview:
        """Returns the response's body, which is valid until the thread's next request."""
        buffer: bytearray = getattr(self._buffers, "buffer", None) or bytearray(1 << 20)
        size = 0
        with socket.socket() as connection:
            connection.connect(("127.0.0.1", self.port))
            connection.sendall(f"{head}\r\nHost: 127.0.0.1\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)
            while got := connection.recv_into(memoryview(buffer)[size:], 0, socket.MSG_WAITALL):
                size += got
                if size == len(buffer):
                    buffer = buffer + bytes(size)
        self._buffers.buffer = buffer
        if size < 12 or buffer[9:11] != b"20":
            raise BenchmarkError(f"{self.name} answered {bytes(buffer[:min(size, 1000)])!r}")
        return memoryview(buffer)[buffer.index(b"\r\n\r\n") + 4:size]

    def _call(self, repository: str, service: str, body: bytes = b"", version: int = 2) -> memoryview:
        # HTTP/1.0 has no chunks to decode.
        rest = f" HTTP/1.0\r\nGit-Protocol: version={version}\r\nContent-Type: application/x-git-{service}-request"
        if body:
            return self.send(f"POST /{repository}.git/git-{service}{rest}", body)
        return self.send(f"GET /{repository}.git/info/refs?service=git-{service}{rest}")

    def push(self, repository: str, updates: Sequence[Update], pack: bytes) -> None:
        lines = [f"{old} {new} {name}" for name, old, new in updates]
        lines[0] += f"\0 report-status {format_capability(updates[0][2])}"
        self._call(repository, "receive-pack")
        report = bytes(self._call(repository, "receive-pack", packets(*lines) + b"0000" + pack))
        if report.count(b"ok refs/") != len(updates):
            raise BenchmarkError(f"{self.name} refused a push: {report[:500]!r}")

    def fetch(self, repository: str, tip: str, *arguments: str) -> memoryview:
        self._call(repository, "upload-pack")
        flags = ("thin-pack", "ofs-delta", "no-progress", "include-tag")
        for command, *lines in (("ls-refs", "ref-prefix refs/heads/"),
                                ("fetch", *flags, f"want {tip}", *arguments, "done")):
            body = packets(f"command={command}", format_capability(tip)) + b"0001" + packets(*lines) + b"0000"
            response = self._call(repository, "upload-pack", body)
        return self._with_pack(response)

    def fetch_version_0(self, repository: str, tip: str, *arguments: str) -> memoryview:
        self._call(repository, "upload-pack", version=0)
        want = f"want {tip} multi_ack_detailed side-band-64k thin-pack ofs-delta no-progress {format_capability(tip)}"
        haves = [line for line in arguments if line.startswith("have ")]
        body = packets(want, *(line for line in arguments if line not in haves)) + b"0000" + packets(*haves, "done")
        return self._with_pack(self._call(repository, "upload-pack", body, version=0))

    def _with_pack(self, response: memoryview) -> memoryview:
        if b"\1PACK" not in bytes(response[:4096]) or response[-4:] != b"0000":
            raise BenchmarkError(f"{self.name} sent no whole pack: {bytes(response[:500])!r}")
        return response


def format_capability(oid: str) -> str:
    return f"object-format={'sha1' if len(oid) == 40 else 'sha256'}"


class RepotxnSite(Site):
    def _post(self, route: str, body: str) -> bytes:
        return bytes(self.send(f"POST /api/{route} HTTP/1.0\r\nContent-Type: application/json", body.encode()))

    def create(self, repository: str, object_format: str) -> None:
        self._post("repositories", f'{{"path": "{repository}", "format": "{object_format}"}}')

    def configure(self, repository: str, text: str) -> None:
        route = f"/api/repositories/{repository}/-/files/config HTTP/1.0"
        content = json.loads(bytes(self.send(f"GET {route}")))["content"] + text
        self.send(f"PUT {route}\r\nContent-Type: application/json", json.dumps({"content": content}).encode())

    def housekeeping(self, repository: str) -> None:
        # A task that the background is running is refused.
        for _ in range(600):
            try:
                if b"already" not in self._post(f"repositories/{repository}/-/housekeeping", '{"all": true}'):
                    return
            except BenchmarkError as error:
                if "already" not in str(error):
                    raise
            time.sleep(0.1)
        raise BenchmarkError("background housekeeping did not end within a minute")


class BackendSite(Site):
    def __init__(self, port: int, directory: Path, setting: str) -> None:
        super().__init__(f"git http-backend, {setting}", port)
        self._directory, self._setting = directory, setting

    def create(self, repository: str, object_format: str) -> None:
        init_stock(self._directory / f"{repository}.git", object_format, self._setting)

    def configure(self, repository: str, text: str) -> None:
        with open(self._directory / f"{repository}.git/config", "a") as config:
            config.write(text)

    def housekeeping(self, repository: str) -> None:
        git(self._directory / f"{repository}.git", *GC)


@contextmanager
def http_backend(directory: Path, setting: str = PUSH_SETTINGS[0]) -> Iterator[Site]:
    """Runs a durable `git http-backend` behind nginx and fcgiwrap in a new directory."""
    directory.mkdir()
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    backend = Path(git(directory, "--exec-path").decode().strip(), "git-http-backend")
    (directory / "nginx.conf").write_text(NGINX_CONFIGURATION.format(port=port, backend=backend))
    environment = GIT_ENVIRONMENT | {"GIT_PROJECT_ROOT": str(directory.resolve()), "GIT_HTTP_EXPORT_ALL": "1"}
    with ExitStack() as stack:
        for name, *flags in (("fcgiwrap", "-c", str(FASTCGI_WORKERS), "-s", "unix:cgi"),
                             ("nginx", "-p", ".", "-c", "nginx.conf", "-e", "nginx.log")):
            program = shutil.which(name, path=environment["PATH"] + ":/usr/sbin")
            if program is None:
                raise BenchmarkError(f"{name} is not installed: run scripts/setup")
            process = stack.enter_context(
                subprocess.Popen([program, *flags], cwd=directory, env=environment, start_new_session=True))
            stack.callback(os.killpg, process.pid, signal.SIGKILL)
        deadline = time.monotonic() + 60
        # nginx writes its process id once it listens.
        while not ((directory / "cgi").exists() and (directory / "nginx.pid").exists()):
            if time.monotonic() > deadline:
                raise BenchmarkError("nginx and fcgiwrap did not start")
            time.sleep(0.02)
        yield BackendSite(port, directory, setting)
