"""The clients of the soak. Each has a method step(), expects failures, and notes what must never happen as "wrong".

`site` is the server as soak describes it. Live data stays bounded, so that any growth is the server's.
"""
import hashlib
import http.client
import random
import socket
import threading
import urllib.parse
from typing import Any

import git_wire
import traffic

LARGE_BYTES = 256 << 10   # This is too much for a log entry, so it becomes payload.
FORKS_MAX = 3


class Pusher(traffic.Pusher):
    """Goes on after a lost answer, once it knows what became of that push."""

    def step(self) -> None:
        if self.open:
            self.catch_up()
        else:
            self.move()

    def move(self) -> None:
        super().step()

    def catch_up(self) -> None:
        # A stopped store does not show an entry that its recovery will find.
        if self.target.is_running():
            for repository, wanted in list(self.open.items()):
                if (found := self.shown(repository)) is not None:
                    self.take_over(repository, wanted, found)

    def push(self, repository: str, wanted: dict[str, str | None]) -> bool:
        return not self.open and super().push(repository, wanted)


class Uploader(Pusher):
    """Replaces a large commit again and again, which leaves the store a steady flow of garbage."""

    def move(self) -> None:
        self.steps += 1
        commit = self.workshop.commit(f"large {self.steps}", [], self.random, self.random.randbytes(LARGE_BYTES))
        if self.push(self.random.choice(self.target.large), {f"refs/heads/c{self.number}/large": commit}):
            self.counts["bytes of garbage"] += LARGE_BYTES


class Forker:
    """Forks the pool, pushes to the fork, and deletes it again when newer ones have been made."""

    def __init__(self, site: Any, counts: traffic.Counts, seed: int) -> None:
        self.site, self.counts, self.random = site, counts, random.Random(f"{seed}/forker")
        self.made = 0
        self.forks: dict[str, str | None] = {}   # The commit that each has acknowledged, if any.

    def step(self) -> None:
        if len(self.forks) > FORKS_MAX:
            self.delete(next(iter(self.forks)))
            return
        self.made += 1
        path = f"brief{self.made}/fork"
        self.forks[path] = None
        body = {"path": path, "ref_format": self.random.choice(self.site.ref_formats), "network": False}
        if self.site.request("POST", f"repositories/{self.site.repositories[0]}/-/fork", body)[0] != 201:
            return
        self.counts.note("forks")
        commit = git_wire.commit(self.random.randbytes(20_000).hex())
        command = git_wire.packets(f"{git_wire.ZERO} {commit.id} refs/heads/own\0report-status")
        if b"ok refs/heads/own\n" in call(self.site, path, "receive-pack", 0,
                                          command + git_wire.FLUSH + git_wire.pack([commit])):
            self.forks[path] = commit.id

    def delete(self, path: str) -> None:
        if commit := self.forks[path]:
            status, answer = self.site.request("GET", f"repositories/{path}/-/refs/heads/own")
            if status not in (200, 404):
                return
            if answer.get("value") != commit:
                self.counts.note("refs wrong", f"{path}: {status} {answer}, acknowledged {commit}")
            self.forks[path] = None
        status, _ = self.site.request("DELETE", f"repositories/{path}")
        if status == 200:
            self.counts.note("deletions")
        # A fork whose outcome is unknown may still appear when a stopped store recovers.
        if status in (200, 404) and self.site.is_running():
            if self.site.request("DELETE", f"groups/{path.partition('/')[0]}")[0] in (200, 404):
                del self.forks[path]


def call(site: Any, repository: str, service: str, version: int, body: bytes | None = None) -> list[bytes]:
    """The payloads of the response, or none after a failure."""
    try:
        return git_wire.call(site.url(repository), service, version, body)[1]
    except (OSError, ValueError, http.client.HTTPException):
        return []


class Poller:
    """Lists refs with protocol 0, for which the server pins what it has shown."""

    def __init__(self, site: Any, counts: traffic.Counts, repositories: tuple[str, ...]) -> None:
        self.site, self.counts, self.repositories, self.polls = site, counts, repositories, 0

    def step(self) -> None:
        self.polls += 1
        listed = call(self.site, self.repositories[self.polls % len(self.repositories)], "upload-pack", 0)
        self.counts.note("polls" if listed else "polls failed")


class SlowCloner:
    """Reads a clone in small pieces. Some it stops reading, and hangs up later."""

    def __init__(self, number: int, site: Any, counts: traffic.Counts, seed: int, done: threading.Event) -> None:
        self.site, self.counts, self.done = site, counts, done
        self.random = random.Random(f"{seed}/slow {number}")

    def step(self) -> None:
        repository = self.random.choice(self.site.large)
        listing = git_wire.packets("command=ls-refs") + git_wire.FLUSH
        tips = {line[:40].decode() for line in call(self.site, repository, "upload-pack", 2, listing)
                if not line.startswith(b"ERR")}
        if not tips:
            return
        wants = git_wire.packets("no-progress", *(f"want {tip}" for tip in sorted(tips)), "done")
        place = urllib.parse.urlsplit(self.site.url(repository))
        connection = http.client.HTTPConnection(place.netloc)
        try:
            # A small window keeps the kernel from reading the response for us.
            connection.sock = socket.socket()
            connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
            connection.sock.settimeout(60)
            connection.sock.connect((place.hostname, place.port))
            connection.request("POST", f"{place.path}/git-upload-pack",
                               git_wire.packets("command=fetch") + git_wire.DELIMITER + wants + git_wire.FLUSH,
                               {"Content-Type": "application/x-git-upload-pack-request", "Git-Protocol": "version=2"})
            self.counts.note("slow clones " + self.read(connection.getresponse()))
        except (OSError, http.client.HTTPException):
            self.counts.note("slow clones failed")
        finally:
            connection.close()

    def read(self, response: http.client.HTTPResponse) -> str:
        if response.status != 200:
            return "failed"
        pause, pieces = self.site.retention / 40, []
        if self.random.random() < 0.25:
            response.read(1000)
            self.done.wait(80 * pause)
            return "abandoned"
        while piece := response.read(64 << 10):
            pieces.append(piece)
            self.done.wait(pause)
        content = b"".join(pieces)
        received = list(git_wire.payloads(content)) if content.endswith(git_wire.FLUSH) else []
        pack = git_wire.band(1, received)
        if not pack or git_wire.band(3, received):
            return "failed"
        return "whole" if hashlib.sha1(pack[:-20]).digest() == pack[-20:] else "wrong"
