"""The test's side of failing_disk.cc: builds it, and says when calls on the store's files fail."""
import collections
import ctypes
import errno
import mmap
import os
import shlex
import shutil
import sys

import e2e

KINDS = ("read", "remove", "write", "durable")
# The kinds that can have each error without stopping the store.
PASSING = {errno.EIO: ("read", "remove", "write"), errno.ENOSPC: ("write",)}


class Control(ctypes.Structure):
    _fields_ = [("error", ctypes.c_uint64), ("per_million", ctypes.c_uint64 * len(KINDS)),
                ("injected", ctypes.c_uint64 * len(KINDS))]


class FailingDisk:
    """`variables` put a process on this disk, and `git` is a program that runs Git on it."""

    def __init__(self, base: str, store: str, env: dict[str, str]) -> None:
        if not shutil.which("c++"):
            print("skipped: the library that makes calls fail needs a C++ compiler")
            sys.exit(77)
        library, control, self.git = (os.path.join(base, name) for name in ("disk.so", "disk.control", "disk-git"))
        source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "failing_disk.cc")
        e2e.run(["c++", "-std=c++23", "-shared", "-fPIC", "-o", library, source], dict(os.environ), timeout=300)
        with open(control, "w+b") as file:
            file.truncate(ctypes.sizeof(Control))
            self.control = Control.from_buffer(mmap.mmap(file.fileno(), 0))
        self.variables = {"LD_PRELOAD": library, "FAILING_CONTROL": control,
                          "FAILING_DIRECTORY": os.path.realpath(store)}
        # The server gives its children a fixed environment.
        settings = " ".join(f"{name}={shlex.quote(value)}" for name, value in self.variables.items())
        with open(self.git, "w", encoding="utf-8") as file:
            file.write(f'#!/bin/sh\n{settings} exec {shlex.quote(shutil.which("git", path=env["PATH"]))} "$@"\n')
        os.chmod(self.git, 0o755)
        self.injected: collections.Counter[tuple[int, str]] = collections.Counter()

    def fail(self, error: int, kinds: tuple[str, ...], share: float) -> None:
        self.control.error = error
        for kind in kinds:
            self.control.per_million[KINDS.index(kind)] = int(share * 1e6)

    def new_hits(self, kind: str) -> int:
        """Returns how many calls of this kind have failed since the last mend()."""
        return self.control.injected[KINDS.index(kind)] - sum(self.injected[error, kind] for error in PASSING)

    def mend(self) -> int:
        """Ends the fault, and returns how many calls it has failed."""
        before = self.injected.total()
        for number, kind in enumerate(KINDS):
            self.control.per_million[number] = 0
            self.injected[self.control.error, kind] += self.new_hits(kind)
        return self.injected.total() - before
