"""Stock Git clients that work through a balancer and record what they saw, for cluster_history.Checker.

Commands start at fixed intervals and do not wait for each other, so a request that hangs on a paused node does not
stop the load. A client runs one command at a time, and the number of clients bounds the load.
"""
import collections
import contextlib
import functools
import itertools
import random
import re
import shutil
import sys
import threading
import time

import cluster_checks
import cluster_clients
import e2e
import traffic
from cluster_history import LOST, Checker, Finding, Push, Read
from cluster_registers import RegisterClient, Registers
from local_cluster import ask

MAIN, LARGE, SHARED = "team/main", "team/large", "team/shared"
SHARED_REF = "refs/heads/main"
COMMAND_SECONDS = 90
LARGE_BYTES = (1 << 20, 3 << 20)     # above http.postBuffer, so that Git sends chunks
BRANCHES = 4
GRACE_SECONDS = 120                  # longer than the time for which advertised refs stay fetchable
LOST_RACE = re.compile(r"failed to update ref: changed|non-fast-forward|fetch first")
UPDATE = re.compile(r"^ [ +*] (?:([0-9a-f]{40})\.\.\S+|\[new branch\]) +\S+ -> (\S+)", re.MULTILINE)


class Workload:
    """The record of all clients. Times are seconds since its creation."""

    def __init__(self, base, env, seed, balancer):
        self.base, self.env, self.seed, self.balancer = base, env, seed, balancer
        self.workshop = traffic.Workshop(base, env, seed)
        self.pushes, self.reads = [], []
        self.shared = {SHARED_REF: []}     # as cluster_checks.check_shared() takes it
        self.lost_races = 0
        self.housekeeping = collections.Counter()
        self.may_housekeep = True
        self.is_quiet, self.busy = False, set()     # while it is quiet, no client begins a step
        self.registers = None
        self.large_bytes = LARGE_BYTES
        # (class, number of clients, seconds between commands)
        self.groups = [(Writer, 6, 0.5), (Reader, 16, 0.4), (Lister, 32, 0.5), (Housekeeper, 2, 4)]
        self.numbers, self.origin = itertools.count(1), time.monotonic()

    def add_registers(self, nodes):
        self.registers = Registers(self, nodes)
        self.groups += [(functools.partial(RegisterClient, self.registers, node), 3, 0.1) for node in nodes]

    @contextlib.contextmanager
    def quiet(self):
        self.is_quiet = True
        try:
            while self.busy:
                time.sleep(0.05)
            yield
        finally:
            self.is_quiet = False

    def now(self):
        return time.monotonic() - self.origin

    def url(self, repository):
        return f"{self.balancer.url}/{repository}.git"

    def git(self, rng, verb, *words, git_dir=None):
        """Returns (name, began, ended, exit code, stdout, stderr). The name is the user agent in the balancer's log."""
        version = rng.choice((0, 2))
        name = f"{verb}-v{version}-{next(self.numbers)}"
        settings = (f"protocol.version={version}", f"http.userAgent={name}", "http.postBuffer=1m", "core.abbrev=40",
                    "gc.auto=0", "maintenance.auto=false")
        command = ["git", *(["--git-dir", git_dir] if git_dir else []),
                   *(word for setting in settings for word in ("-c", setting)), verb, *words]
        began = self.now()
        try:
            result = e2e.run(command, self.env, cwd=self.base, timeout=COMMAND_SECONDS, check=False)
        except AssertionError:
            result = -1, b"", f"no answer within {COMMAND_SECONDS} s"
        return name, began, self.now(), *result

    def send(self, rng, repository, refs, force=False):
        """Pushes {ref: oid or None} atomically, without recording it."""
        specs = [f"{'+' if force else ''}{oid}:{ref}" if oid else f":{ref}" for ref, oid in refs.items()]
        name, began, ended, code, _, err = self.git(rng, "push", "--atomic", self.url(repository), *specs,
                                                    git_dir=self.workshop.git_dir)
        outcome, reason = cluster_clients.outcome_of(code, err)
        replaced = {f"refs/heads/{branch}": old or None for old, branch in UPDATE.findall(err)}
        if code == 0 and replaced.keys() != {ref for ref, oid in refs.items() if oid}:
            e2e.fail(f"cannot parse Git's report of {refs}: {err}")
        return Push(name, repository, began, ended, refs, error=(reason or f"exit code {code}") if code else "",
                    outcome=outcome, replaced=replaced)

    def push(self, rng, repository, refs, force=False):
        """Returns whether the push was acknowledged."""
        push = self.send(rng, repository, refs, force)
        self.pushes.append(push)
        return not push.error

    def read(self, rng, repository, verb, *words, git_dir=None, into=None):
        """Records and returns the refs that a command lists, or that it leaves in the directory `into`."""
        name, began, ended, code, out, err = self.git(rng, verb, *words, git_dir=git_dir)
        refs = {} if code else e2e.local_refs(into, self.env) if into else e2e.refs_of(out)
        refs = {sys.intern(ref): sys.intern(oid) for ref, oid in refs.items() if ref != "HEAD"}
        error = (" | ".join(err.strip().splitlines()[:4]) or f"exit code {code}") if code else ""
        self.reads.append(Read(name, repository, began, ended, {} if repository == SHARED else refs, error=error))
        return refs

    def list_refs(self, rng, repository):
        return self.read(rng, repository, "ls-remote", self.url(repository))

    def create_repositories(self):
        rng, first = random.Random(self.seed), self.workshop.history(20)
        pushes = [self.send(rng, repository, {SHARED_REF: first}) for repository in (MAIN, LARGE, SHARED)]
        for push in pushes:
            if push.error:
                e2e.fail(f"cannot create {push.repository}: {push.error}")
        self.pushes += [push for push in pushes if push.repository != SHARED]

    @contextlib.contextmanager
    def running(self, probe_seconds, pace=1):
        """Runs the clients around a block, then waits for their last commands."""
        self.create_repositories()
        if self.registers:
            self.registers.create()
        stop, errors = threading.Event(), []
        groups = ((Prober, 48, probe_seconds), *((kind, count, pace * seconds) for kind, count, seconds in self.groups))
        threads = [threading.Thread(target=launch,
                                    args=(self, [kind(self, n) for n in range(count)], seconds, stop, errors))
                   for kind, count, seconds in groups]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        if errors:
            raise errors[0]

    def check(self, cluster, windows):
        """Reads every repository on every node once more and returns the Checker of the whole history."""
        settle(cluster)
        final = []
        for repository in sorted({push.repository for push in self.pushes} - {SHARED}):
            for node in cluster.nodes:
                began, refs = self.now(), cluster_checks.shown_refs(node, repository)
                final.append(Read(f"final read on {node.name}", repository, began, self.now(), refs, is_final=True))
        responses = self.balancer.responses()
        for operation in [*self.pushes, *self.reads]:
            operation.served_by = " ".join(f"{node}:{status}{':local' if is_local else ''}"
                                           for node, status, is_local in responses[operation.name])
        for read in self.reads:
            read.is_local = any(is_local for _, _, is_local in responses[read.name])
        checker = Checker(self.pushes, self.reads + final, windows)
        if self.registers:
            checker.findings += self.registers.check()
        try:
            cluster_checks.check_shared(self, SHARED_REF, cluster_checks.same_everywhere(cluster, SHARED)[SHARED_REF])
        except AssertionError as reason:
            checker.findings.append(Finding(LOST, str(reason)))
        with open(f"{self.base}/history.log", "w", encoding="utf-8") as file:
            for one in sorted([*self.pushes, *self.reads], key=lambda one: one.began):
                print(one, one.repository, one.refs if isinstance(one, Push) else "", one.error, file=file)
        return checker

    def print_totals(self, checker):
        outcomes = collections.Counter(push.outcome for push in self.pushes)
        print(f"pushes: {outcomes['acknowledged']} acknowledged, {outcomes['refused']} refused, "
              f"{outcomes['unknown']} unknown, {self.lost_races} lost a race for the shared branch")
        failed = sum(bool(read.error) for read in self.reads)
        print(f"reads: {len(self.reads) - failed} succeeded, {failed} failed, "
              f"{sum(read.is_local for read in self.reads)} marked as local, "
              f"{len(checker.excused)} stale where that is allowed")
        print("housekeeping tasks: " + ", ".join(f"{n} {what}" for what, n in sorted(self.housekeeping.items())))


def launch(workload, clients, seconds, stop, errors):
    """Starts a step of the first idle client at each interval."""
    def step(client):
        workload.busy.add(client)
        try:
            if not workload.is_quiet:
                client.step()
        except Exception as error:
            errors.append(error)
        workload.busy.remove(client)

    threads = {}
    while not stop.wait(seconds):
        idle = next((one for one in clients if one not in threads or not threads[one].is_alive()), None)
        if idle:
            threads[idle] = threading.Thread(target=step, args=(idle,))
            threads[idle].start()
    for thread in threads.values():
        thread.join()


def settle(cluster):
    """Pauses housekeeping and waits until the log stops growing, so that the nodes can be compared."""
    for node in cluster.nodes:
        ask(node.url, "/api/housekeeping", 30, "POST", '{"paused": true}')
    before = None
    while (head := cluster_checks.await_equal(cluster)) != before:
        before = head
        time.sleep(0.5)


def fail_on(findings):
    """Prints the first findings of each kind, and fails if there are any."""
    counts = collections.Counter(finding.kind for finding in findings)
    for kind, count in counts.items():
        print(f"{kind}: {count}")
        for text in [finding.text for finding in findings if finding.kind == kind][:8]:
            print(f"    {text}")
    if findings:
        e2e.fail(", ".join(f"{kind} ({count})" for kind, count in counts.items()))


class Client:
    def __init__(self, workload, number):
        self.workload, self.name = workload, f"{type(self).__name__.lower()}{number}"
        self.random, self.serial = random.Random(f"{workload.seed}/{self.name}"), itertools.count()

    def commit(self, parent=None, more=b""):
        return self.workload.workshop.commit(f"{self.name} {next(self.serial)}", [parent] if parent else [],
                                             self.random, more)


class Prober(Client):
    """Small pushes, which show when the cluster accepts writes."""

    def step(self):
        self.workload.push(self.random, MAIN, {f"refs/heads/{self.name}": self.commit()}, force=True)


class Writer(Client):
    def __init__(self, workload, number):
        super().__init__(workload, number)
        self.tips = {}     # of branches whose pushes were all acknowledged

    def step(self):
        self.random.choices((self.extend, self.rewrite, self.several, self.delete, self.large, self.race, self.create),
                            (25, 10, 25, 10, 8, 20, 2))[0]()

    def branch(self):
        if len(self.tips) >= BRANCHES:
            return self.random.choice(sorted(self.tips))
        return f"refs/heads/{self.name}/b{next(self.serial)}"

    def push(self, refs, force=False):
        """A branch is abandoned after a failure: a delayed creation could otherwise follow its deletion."""
        for ref in refs:
            self.tips.pop(ref, None)
        if self.workload.push(self.random, MAIN, refs, force):
            self.tips |= {ref: oid for ref, oid in refs.items() if oid}
            # The read most likely to be stale.
            self.workload.list_refs(self.random, MAIN)

    def extend(self):
        ref = self.branch()
        self.push({ref: self.commit(self.tips.get(ref))})

    def rewrite(self):
        self.push({self.branch(): self.commit()}, force=True)

    def several(self):
        refs = {ref: self.commit(self.tips.get(ref)) for ref in [self.branch() for _ in range(3)]}
        if self.tips and self.random.random() < 0.3:
            refs[self.random.choice(sorted(self.tips))] = None
        self.push(refs)

    def delete(self):
        if self.tips:
            self.push({self.random.choice(sorted(self.tips)): None})

    def large(self):
        oid = self.commit(more=self.random.randbytes(self.random.randint(*self.workload.large_bytes)))
        self.workload.push(self.random, LARGE, {f"refs/heads/{self.name}": oid}, force=True)

    def create(self):
        self.workload.push(self.random, f"{self.name}/r{next(self.serial)}", {"refs/heads/main": self.commit()})

    def race(self):
        """Extends the branch that all writers share. It is never forced, so its history shows what committed."""
        if not (tip := self.workload.list_refs(self.random, SHARED).get(SHARED_REF)):
            return
        oid = self.commit(tip)
        push = self.workload.send(self.random, SHARED, {SHARED_REF: oid})
        state = {"acknowledged": "committed", "refused": "refused", "unknown": "open"}[push.outcome]
        self.workload.shared[SHARED_REF].append((oid, cluster_clients.Push(push.refs, state)))
        if push.outcome == "refused" and LOST_RACE.match(push.error):
            self.workload.lost_races += 1
        else:
            push.refs, push.replaced = {}, {}
            self.workload.pushes.append(push)


class Reader(Client):
    def step(self):
        repository = LARGE if self.random.random() < 0.08 else MAIN
        self.random.choices((self.list_refs, self.fetch, self.clone), (30, 45, 25))[0](repository)

    def list_refs(self, repository):
        self.workload.list_refs(self.random, repository)

    def fetch(self, repository):
        mirror = f"{self.workload.base}/mirrors/{self.name}/{repository}.git"
        e2e.run(["git", "init", "-q", "--bare", "--template=", mirror], self.workload.env)
        self.workload.read(self.random, repository, "fetch", "-q", "--prune", self.workload.url(repository),
                           "+refs/*:refs/*", git_dir=mirror, into=mirror)

    def clone(self, repository):
        directory = f"{self.workload.base}/mirrors/{self.name}/clone.git"
        shallow = ["--depth=1", "--no-single-branch"] if self.random.random() < 0.25 else []
        self.workload.read(self.random, repository, "clone", "-q", "--bare", "--template=", *shallow,
                           self.workload.url(repository), directory, into=directory)
        shutil.rmtree(directory, ignore_errors=True)


class Lister(Reader):
    """Sends few requests per command, so that some get past a paused node while all other readers wait for it."""

    def step(self):
        self.list_refs(MAIN)


class Housekeeper(Client):
    """Adds to the scheduled housekeeping, which would rarely repack during a short run."""

    def step(self):
        if self.workload.may_housekeep:
            repository = LARGE if self.random.random() < 0.1 else MAIN
            _, answer = e2e.request(self.workload.balancer.url, "POST", f"repositories/{repository}/-/housekeeping",
                                    {"all": True, "grace_seconds": GRACE_SECONDS}, COMMAND_SECONDS)
            self.workload.housekeeping.update([task["outcome"] for task in answer.get("tasks", [])]
                                              or ["requests without a result"])
