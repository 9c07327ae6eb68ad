"""Clients that record what they changed at which LSN, and the comparison of a restored store with that record.

The record comes only from what the clients sent and were told: a post-receive hook prints the LSN of each push, and
the HTTP API returns that of each write. Restored stores are read with stock Git.
"""
import copy
import itertools
import os
import re
import threading

import e2e
import traffic

HOOK = '#!/bin/sh\necho "committed at LSN ${REPOTXN_LSN:-0}."\n'


class Journal:
    """A state is {"repositories": {path: {"refs", "alternates", "note", "key", "ref_format"}}, "key": value}."""

    def __init__(self):
        self.changes, self.lock = {}, threading.Lock()

    def note(self, lsn, change):
        with self.lock:
            if lsn in self.changes:
                e2e.fail(f"two writes were acknowledged at LSN {lsn}")
            if lsn:
                self.changes[lsn] = change

    def note_refs(self, lsn, repository, wanted):
        def change(state):
            refs = {**state["repositories"][repository]["refs"], **wanted}
            state["repositories"][repository]["refs"] = {ref: oid for ref, oid in refs.items() if oid}
        self.note(lsn, change)

    def newest(self):
        return max(self.changes)

    def state_at(self, lsn):
        state = {"repositories": {}, "key": None}
        for number in sorted(self.changes):
            if number <= lsn:
                self.changes[number](state)
        return state


class Site:
    """A server as traffic.Pusher expects it: a pool, two forks of it and a repository of its own."""
    repositories = ("team/pool", "ann/fork", "bob/fork", "dan/own")
    forks = repositories[1:3]

    def __init__(self, server, workshop, has_reftable):
        self.server, self.workshop, self.journal = server, workshop, Journal()
        self.has_reftable = has_reftable

    def url(self, repository):
        return f"{self.server.url}/{repository}.git"

    def call(self, method, path, body=None):
        status, answer = e2e.request(self.server.url, method, path, body)
        if status not in (200, 201):
            e2e.fail(f"{method} {path} got {status}: {answer}")
        return answer

    def make(self):
        tip = self.workshop.history(20)
        for repository in (self.repositories[0], self.repositories[3]):
            self.reshape("POST", "repositories", {"path": repository}, new=repository)
            self.must_push(repository, {"refs/heads/main": tip})
        for fork in self.forks:
            self.reshape("POST", f"repositories/{self.repositories[0]}/-/fork", {"path": fork, "network": False},
                         new=fork)
        self.migrate(self.repositories[3])

    def migrate(self, repository):
        """Changes the ref format to the other one, if Git reads both."""
        if not self.has_reftable:
            return
        before = self.call("GET", f"repositories/{repository}")["ref_format"]
        after = {"ref_format": "files" if before == "reftable" else "reftable"}
        lsn = self.call("POST", f"repositories/{repository}/-/migrate", after)["lsn"]
        self.journal.note(lsn, lambda state: state["repositories"][repository].update(after))

    def push(self, repository, specs):
        code, _, err = self.workshop.git("push", "-q", "--atomic", self.url(repository), *specs, check=False,
                                         timeout=traffic.PUSH_SECONDS)
        if code == 0:
            told = re.search(r"committed at LSN (\d+)\.", err)
            if not told:
                e2e.fail(f"the push {specs} to {repository} printed no LSN: {err}")
            pairs = (spec.lstrip("+").split(":") for spec in specs)
            self.journal.note_refs(int(told[1]), repository, {ref: oid for oid, ref in pairs})
        return code, err

    def must_push(self, repository, wanted):
        code, err = self.push(repository, [f"+{oid}:{ref}" for ref, oid in wanted.items()])
        if code != 0:
            e2e.fail(f"the push to {repository} failed: {err}")

    def revive(self, repository, ref, oid):
        status, answer = e2e.request(self.server.url, "PUT", f"repositories/{repository}/-/{ref}",
                                     {"value": oid, "expected": "absent"})
        if status == 200:
            self.journal.note_refs(answer["lsn"], repository, {ref: oid})
            return "done", None
        return "refused" if status == 409 else "failed", f"{status} {answer}"

    def reshape(self, method, path, body=None, new=None, relinked=None, gone=None):
        """A write that changes the catalogue. Nobody else may change `new` or `relinked` before it returns."""
        for _ in range(50):
            status, answer = e2e.request(self.server.url, method, path, body)
            if status != 409 or answer["error"]["code"] != "aborted":
                break
        if status not in (200, 201):
            e2e.fail(f"{method} {path} got {status}: {answer}")
        pools = {name: sorted(pool["path"] for pool in self.call("GET", f"repositories/{name}")["alternates"])
                 for name in (new, relinked) if name}
        refs = e2e.remote_refs(self.url(new), self.workshop.env) if new else None
        ref_format = self.call("GET", f"repositories/{new}")["ref_format"] if new else None

        def change(state):
            repositories = state["repositories"]
            before = repositories.pop(gone, {"note": None, "key": None})
            if new:
                repositories[new] = {**before, "refs": dict(refs), "ref_format": ref_format}
            for name, paths in pools.items():
                repositories[name]["alternates"] = paths
        self.journal.note(answer["lsn"], change)

    def put(self, repository, field, value):
        """Sets the file "note" or the key "key" of a repository, or with None that key of the store."""
        owner = f"repositories/{repository}/-/" if repository else ""
        answer = (self.call("PUT", owner + "files/note", {"content": value}) if field == "note"
                  else self.call("PUT", owner + "keys?key=key", {"value": value}))
        self.journal.note(answer["lsn"], lambda state: (
            state["repositories"][repository] if repository else state).update({field: value}))

    def note_copy(self, lsn, path, original):
        """A restored or imported repository has appeared."""
        kept = {**copy.deepcopy(original), "alternates": []}
        self.journal.note(lsn, lambda state: state["repositories"].update({path: copy.deepcopy(kept)}))

    def chores(self):
        """Yields after each write. Forks, pools and unlinking change two repositories in one transaction."""
        source = self.repositories[0]
        for number in itertools.count():
            fork, moved, pool = (f"work/{name}{number}" for name in ("fork", "moved", "pool"))
            yield self.reshape("POST", f"repositories/{source}/-/fork", {"path": fork, "network": False}, new=fork)
            self.migrate(self.forks[0])
            yield self.put(None, "key", f"store {number}")
            yield self.reshape("DELETE", f"repositories/{fork}/-/alternates?pool={source}", relinked=fork)
            yield self.put(self.repositories[number % 4], "note", f"note {number}")
            yield self.reshape("POST", f"repositories/{fork}/-/pool", {"path": pool}, new=pool, relinked=fork)
            self.migrate(self.repositories[number % 2])
            yield self.put(self.forks[0], "key", f"key {number}")
            yield self.reshape("POST", f"repositories/{fork}/-/move", {"to": moved}, new=moved, gone=fork)
            yield self.reshape("DELETE", f"repositories/{moved}", gone=moved)
            yield self.reshape("DELETE", f"repositories/{pool}", gone=pool)
            if number % 2:
                yield self.call("POST", "purge", {"repository": moved})


class RecordingPusher(traffic.Pusher):
    def send(self, repository, specs):
        return self.target.push(repository, specs)


def read_or_none(path):
    if not os.path.exists(path):
        return None
    with open(path, encoding="utf-8") as file:
        return file.read()


def read_repositories(store, env):
    """The repositories of a closed store, without their keys. Each must pass `git fsck`."""
    top, directories = os.path.join(store, "repositories"), {}
    for directory, children, _ in os.walk(top):
        children[:] = [child for child in children if child != "@id"]
        for link in (os.path.join(directory, child) for child in children if child.endswith(".git")):
            directories[os.path.realpath(link)] = os.path.relpath(link, top).removesuffix(".git")
    found = {}
    for directory, path in directories.items():
        e2e.fsck(directory, env)
        lines = (read_or_none(os.path.join(directory, "objects/info/alternates")) or "").split()
        pools = (os.path.realpath(os.path.join(directory, "objects", line, "..")) for line in lines)
        found[path] = {"refs": e2e.local_refs(directory, env), "note": read_or_none(os.path.join(directory, "note")),
                       "alternates": sorted(directories.get(pool, pool) for pool in pools),
                       "ref_format": "reftable" if os.path.isdir(os.path.join(directory, "reftable")) else "files"}
    return found


def compare_repositories(what, found, state):
    expected = state["repositories"]
    if sorted(found) != sorted(expected):
        e2e.fail(f"{what}: found the repositories {sorted(found)}, expected {sorted(expected)}")
    for path, repository in found.items():
        e2e.same_refs(f"{what}, {path}", repository["refs"], expected[path]["refs"])
        for field in ("note", "alternates", "ref_format"):
            if repository[field] != expected[path][field]:
                e2e.fail(f"{what}, {path}: {field} is {repository[field]!r}, expected {expected[path][field]!r}")
