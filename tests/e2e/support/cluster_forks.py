"""A client for cluster_workload.Workload that unlinks small forks while a hook and a clone read them.

A fault may make any of its commands fail, but Git must never miss an object.
"""
import collections
import concurrent.futures
import re
import shutil
import time

import e2e
from cluster_history import Finding
from cluster_workload import COMMAND_SECONDS, SHARED_REF, Client

HOOK_SECONDS = 0.5
HOOK = f"""#!/bin/sh
read old new ref
sleep {HOOK_SECONDS}
git rev-list --objects --quiet "$new"
"""
MISSING = re.compile(r"bad (tree )?object|missing (blob|tree|commit|necessary)|[Cc]ould not read [0-9a-f]{40}"
                     r"|unable to read [0-9a-f]{40}|did not send all|repository corruption|hook declined")


class Forks:
    """What all such clients have seen."""

    def __init__(self):
        self.counts, self.findings = collections.Counter(), []

    def note(self, what, repository, error):
        self.counts[f"{what} {'failed' if error else 'done'}"] += 1
        if MISSING.search(error):
            self.findings.append(Finding("missing object", f"{what} of {repository}: {error}"))

    def check(self):
        print("forks: " + ", ".join(f"{n} {what}" for what, n in sorted(self.counts.items())))
        return self.findings + [Finding("error", f"no {what} of a fork succeeded")
                                for what in ("unlink", "push", "clone") if not self.counts[f"{what} done"]]


class Unlinker(Client):
    def __init__(self, forks, workload, number):
        super().__init__(workload, number)
        self.forks = forks

    def call(self, method, repository, route, body=None):
        """Returns the error, or an empty string."""
        status, answer = e2e.request(self.workload.balancer.url, method, f"repositories/{repository}/-/{route}", body,
                                     COMMAND_SECONDS)
        return "" if status in (200, 201, 204) else f"status {status}: {answer}"

    def step(self):
        source, fork = f"{self.name}/source", f"{self.name}/fork{next(self.serial)}"
        tip = self.commit(self.commit())
        if (self.workload.send(self.random, source, {SHARED_REF: tip}, force=True).error
                or self.call("POST", source, "fork", {"path": fork, "network": False})
                or self.call("PUT", fork, "files/hooks/pre-receive", {"content": HOOK})):
            return
        pushed, pause = self.commit(tip), self.random.uniform(0, HOOK_SECONDS)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            push = threads.submit(self.workload.send, self.random, fork, {SHARED_REF: pushed})
            time.sleep(pause)
            clone = threads.submit(self.clone, fork)
            self.forks.note("unlink", fork, self.call("DELETE", fork, f"alternates?pool={source}"))
            self.forks.note("indexing", fork, self.call("POST", fork, "housekeeping", {"tasks": ["indexes"]}))
            self.forks.note("push", fork, push.result().error)
            self.forks.note("clone", fork, clone.result())

    def clone(self, fork):
        """The server leaves a fetch by date to Git. Returns the error, or an empty string."""
        directory = f"{self.workload.base}/mirrors/{self.name}/clone.git"
        *_, code, _, err = self.workload.git(self.random, "clone", "-q", "--bare", "--template=",
                                             "--shallow-since=2000-01-01", self.workload.url(fork), directory)
        shutil.rmtree(directory, ignore_errors=True)
        return (" | ".join(err.strip().splitlines()) or f"exit code {code}") if code else ""
