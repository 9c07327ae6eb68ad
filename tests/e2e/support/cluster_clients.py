"""Clients of a replicated store, for the tests that break it: they push to whatever node answers, and know what they sent.

What a client is told is what it holds the store to:
  acknowledged     it is there, for ever, on every node
  refused          nothing of it ever appears
  neither          it is there whole or not at all; whatever a look at rest shows holds from then on
"""
import collections
import hashlib
import http.client
import os
import re
import random
import threading
import time
import urllib.parse

import e2e
import traffic


from local_cluster import ask

ZERO = "0" * 40
PUSH_SECONDS = 120
BRANCHES = 8           # of one client in one repository
BEATS = 256            # values that the metronome's branch takes one after the other
BEAT_SECONDS = 0.05
SHARED = ("refs/heads/shared0", "refs/heads/shared1")
LOST_RACE = "another client was faster on a shared branch"
REPOSITORIES = ("team/one", "team/two")
UNROUTED = "no node owns the store|cannot forward the write"
BEAT_REPOSITORY = "team/beat"


class Push:
    """Refs that one push sets together. state: "open" while nobody knows, "committed" or "refused"."""

    def __init__(self, wanted, state="open"):
        self.wanted, self.state = wanted, state


class RefHistory:
    """What was sent to one ref, oldest first, by the only client that does."""

    def __init__(self):
        self.sent = [(None, Push({}, "committed"))]
        self.past = set()    # what stood there once, and a node that lags may show

    def add(self, value, push):
        self.sent.append((value, push))

    def newest(self):
        """The value to go on from."""
        return next(value for value, push in reversed(self.sent) if push.state != "refused")

    def possible(self):
        """(value, push) that the owner may have now: the newest acknowledged one, or one that was sent later."""
        first = max(i for i, (_, push) in enumerate(self.sent) if push.state == "committed")
        return [one for one in self.sent[first:] if one[1].state != "refused"]

    def ever(self):
        return self.past | {value for value, push in self.sent if push.state != "refused"}

    def settle(self, value, push):
        """Nothing else can come any more."""
        self.past = self.ever()
        self.sent = [(value, push)]


class Gap:
    """From a kill until a push succeeds that began after it."""

    def __init__(self):
        self.lock, self.over = threading.Lock(), threading.Event()
        self.since = self.seconds = None
        self.over.set()

    def begin(self):
        with self.lock:
            self.over.clear()
            self.since, self.seconds = time.monotonic(), None

    def acknowledged(self, began):
        with self.lock:
            if not self.over.is_set() and began >= self.since:
                self.seconds = time.monotonic() - self.since
                self.over.set()


def outcome_of(code, err):
    """(outcome, reason) of a stock `git push`."""
    if code == 0:
        return "acknowledged", ""
    if "outcome unknown" in err:
        return "unknown", "outcome unknown"
    rejected = re.search(r"rejected\] .*?\((.*)\)\s*$", err, re.MULTILINE)
    if rejected:
        return "refused", rejected.group(1)
    # Before anything was sent.
    if "unable to access" in err:
        return "refused", "not reached: " + err.strip().splitlines()[-1].split(": ", 2)[-1]
    return "unknown", " | ".join(err.strip().splitlines()[:3])


class Traffic:
    """What all clients of one store share."""

    def __init__(self, base, env, seed, nodes):
        self.env, self.seed, self.nodes, self.base = env, seed, nodes, base
        self.workshop = traffic.Workshop(base, env, seed)
        self.counts, self.reasons, self.gap = traffic.Counts(), collections.Counter(), Gap()
        self.shared = {ref: [] for ref in SHARED}   # [(oid, Push)] in REPOSITORIES[0]
        self.lock = threading.Lock()
        self.beats = self._beats()

    def _beats(self):
        """A chain of commits that differ in nothing but their number."""
        tree, chain = self.workshop.tree({}), []
        for number in range(BEATS):
            parents = [f"parent {chain[-1]}"] if chain else []
            lines = [f"tree {tree}", *parents, "author A User <user@example.org> 1700000000 +0000",
                     "committer A User <user@example.org> 1700000000 +0000", "", f"beat {number}", ""]
            chain.append(self.workshop.write("commit", "\n".join(lines).encode()))
        return chain

    def url(self, node, repository):
        return f"{node.url}/{repository}.git"

    def make(self):
        """Every repository and shared branch, so that nothing later has to be the first."""
        first = self.workshop.history(3)
        for repository in REPOSITORIES:
            refs = ["refs/heads/main", *(SHARED if repository == REPOSITORIES[0] else ())]
            self.workshop.git("push", "-q", self.url(self.nodes[0], repository), *(f"{first}:{ref}" for ref in refs))
        for ref in SHARED:
            self.shared[ref].append((first, Push({ref: first}, "committed")))
        self.workshop.git("push", "-q", self.url(self.nodes[0], BEAT_REPOSITORY), f"{self.beats[-1]}:refs/heads/main")
        self.main = {repository: {"refs/heads/main": first} for repository in REPOSITORIES}
        self.main[BEAT_REPOSITORY] = {"refs/heads/main": self.beats[-1]}

    def note(self, push, outcome, reason, began):
        """Settles a push by its answer."""
        if outcome == "acknowledged":
            push.state = "committed"
            self.gap.acknowledged(began)
        elif outcome == "refused":
            push.state = "refused"
        self.counts.note(outcome)
        if push.wanted.keys() & set(SHARED) and reason.startswith(("failed to update ref: changed", "non-fast-forward")):
            reason = LOST_RACE
        if reason:
            with self.lock:
                self.reasons[f"{outcome}: {re.sub(r'[0-9a-f]{32,}', 'ID', reason)}"] += 1


class Client:
    """Stock Git. Branches of its own in every repository, and the shared ones."""

    def __init__(self, number, shared, rest_seconds=0.0):
        self.number, self.shared, self.rest_seconds = number, shared, rest_seconds
        self.random = random.Random(f"{shared.seed}/client {number}")
        self.refs = {repository: collections.defaultdict(RefHistory) for repository in REPOSITORIES}
        self.steps, self.error = 0, None

    def work_while(self, running):
        try:
            while running.is_set():
                self.step()
                time.sleep(self.rest_seconds)
        except BaseException as reason:  # pylint: disable=broad-except
            self.error = reason

    def step(self):
        self.steps += 1
        self.random.choices((self.grow, self.several, self.delete, self.large, self.on_shared, self.found, self.read),
                            (52, 8, 5, 3, 16, 2, 14))[0]()

    def node(self):
        """One that runs, as somebody who balances load would choose it."""
        return self.random.choice([node for node in self.shared.nodes if node.is_running()] or self.shared.nodes)

    def git(self, *words):
        try:
            return self.shared.workshop.git(*words, check=False, timeout=PUSH_SECONDS)
        except AssertionError as reason:
            self.shared.counts.note("took too long", str(reason))
            return -1, b"", str(reason)

    def commit(self, parents, more=b""):
        return self.shared.workshop.commit(f"client {self.number} step {self.steps}", parents, self.random, more)

    def push(self, repository, wanted, force="+"):
        """Sends {ref: oid or None}; returns the push with what became of it."""
        push = Push(wanted)
        for ref, value in wanted.items():
            if ref in SHARED:
                self.shared.shared[ref].append((value, push))
            else:
                self.refs[repository][ref].add(value, push)
        specs = [f"{force}{oid}:{ref}" if oid else f":{ref}" for ref, oid in sorted(wanted.items())]
        began = time.monotonic()
        code, _, err = self.git("push", "-q", "--atomic", self.shared.url(self.node(), repository), *specs)
        self.shared.note(push, *outcome_of(code, err), began)
        return push

    def own_ref(self):
        return f"refs/heads/c{self.number}/b{self.random.randrange(BRANCHES)}"

    def repository(self):
        return self.random.choice(sorted(self.refs))

    def parents(self, repository, ref):
        value = self.refs[repository][ref].newest()
        return [value] if value else []

    def grow(self, more=b""):
        repository, ref = self.repository(), self.own_ref()
        self.push(repository, {ref: self.commit(self.parents(repository, ref), more)})

    def large(self):
        self.grow(self.random.randbytes(self.random.randint(1, 5) << 20))

    def several(self):
        repository = self.repository()
        self.push(repository, {self.own_ref(): self.commit([], str(n).encode()) for n in range(3)})

    def delete(self):
        repository, ref = self.repository(), self.own_ref()
        if self.refs[repository][ref].newest():
            self.push(repository, {ref: None})

    def found(self):
        """A repository that nobody has made: the push does."""
        repository = f"c{self.number}/r{self.steps}"
        self.refs[repository] = collections.defaultdict(RefHistory)
        self.push(repository, {self.own_ref(): self.commit([])})

    def on_shared(self):
        """On top of what some node shows, without force: others may be faster."""
        ref = self.random.choice(SHARED)
        code, out, _ = self.git("ls-remote", self.shared.url(self.node(), REPOSITORIES[0]), ref)
        tip = e2e.refs_of(out).get(ref) if code == 0 else None
        if tip:
            self.push(REPOSITORIES[0], {ref: self.commit([tip])}, force="")

    def read(self):
        """Fetches its branches from some node, which may lag but never shows what was refused."""
        repository = self.repository()
        mirror = f"{self.shared.base}/mirror{self.number}.git"
        if not os.path.isdir(mirror):
            e2e.run(["git", "init", "-q", "--bare", mirror], self.shared.env)
        code, _, err = self.git("--git-dir", mirror, "fetch", "-q", "--no-auto-gc", "--prune",
                                self.shared.url(self.node(), repository),
                                f"+refs/heads/c{self.number}/*:refs/heads/{repository}/*")
        self.shared.counts.note("fetches" if code == 0 else "fetches without an answer", err or None)
        if code != 0:
            return
        prefix = f"refs/heads/{repository}/"
        for name, value in e2e.local_refs(mirror, self.shared.env).items():
            if name.startswith(prefix):
                ref = f"refs/heads/c{self.number}/{name.removeprefix(prefix)}"
                if value not in self.refs[repository][ref].ever():
                    e2e.fail(f"{repository} {ref} showed {value}, which was refused or never sent")


class Metronome:
    """Pushes without Git's processes, many times a second: what shows how long nobody can push.

    Its branch goes round the beats, whose objects are there: the pack is empty."""

    EMPTY_PACK = b"PACK\0\0\0\2\0\0\0\0"

    def __init__(self, shared, name="beat", timeout=PUSH_SECONDS):
        self.shared, self.ref, self.timeout = shared, f"refs/heads/{name}", timeout
        self.random = random.Random(f"{shared.seed}/metronome {name}")
        self.history, self.number, self.error = RefHistory(), 0, None
        self.acknowledged_at = []
        self.period = BEAT_SECONDS
        self.seconds = 0.0    # until the newest push was answered
        self.value = None     # what the server has, unless an answer was lost

    def work_while(self, running):
        try:
            while running.is_set():
                began = time.monotonic()
                self.beat()
                time.sleep(max(0.0, self.period - (time.monotonic() - began)))
        except BaseException as reason:  # pylint: disable=broad-except
            self.error = reason

    def node(self):
        return self.random.choice([node for node in self.shared.nodes if node.is_running()] or self.shared.nodes)

    def beat(self, node=None, timeout=None):
        """One push, to some node unless it is told; returns its outcome."""
        node, timeout = node or self.node(), timeout or self.timeout
        self.number += 1
        value = self.shared.beats[self.number % BEATS]
        push = Push({self.ref: value})
        self.history.add(value, push)
        began = time.monotonic()
        outcome, reason = push_raw(node.url, BEAT_REPOSITORY, self.ref, self.value, value, timeout)
        self.seconds = time.monotonic() - began
        self.shared.note(push, outcome, reason, began)
        if outcome == "acknowledged":
            self.value = value
            self.acknowledged_at.append(time.monotonic())
        elif not re.search(UNROUTED, reason):
            self.look(node)
        return outcome, reason

    def longest_pause(self, since):
        """Seconds between two acknowledged pushes, at most."""
        times = [since, *(at for at in self.acknowledged_at if at > since)]
        return max((after - before for before, after in zip(times, times[1:])), default=0.0)

    def look(self, node):
        """What the owner shows before a push: one that names another old value is refused."""
        status, text = ask(node.url, f"/{BEAT_REPOSITORY}.git/info/refs?service=git-receive-pack", self.timeout)
        if status == 200:
            shown = re.search(rf"([0-9a-f]{{40}}) {self.ref}\b", text)
            self.value = shown.group(1) if shown else None


def packet(text):
    return f"{len(text) + 4:04x}".encode() + text


def push_request(repository, ref, old, new, pack):
    """(path, headers, body) of a push."""
    command = f"{old or ZERO} {new or ZERO} {ref}\0report-status object-format=sha1".encode()
    return (f"/{repository}.git/git-receive-pack", {"Content-Type": "application/x-git-receive-pack-request"},
            packet(command) + b"0000" + pack)


def push_raw(url, repository, ref, old, new, timeout=PUSH_SECONDS):
    """(outcome, reason) of a push whose objects are there."""
    pack = Metronome.EMPTY_PACK
    path, headers, body = push_request(repository, ref, old, new, pack + hashlib.sha1(pack).digest())
    connection = http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc, timeout=timeout)
    try:
        connection.connect()
    except OSError as reason:
        return "refused", f"not reached: {reason.__class__.__name__}"
    try:
        connection.request("POST", path, body, headers)
        return raw_outcome(connection, ref)
    except (OSError, http.client.HTTPException) as reason:
        return "unknown", reason.__class__.__name__
    finally:
        connection.close()


def raw_outcome(connection, ref):
    """(outcome, reason) by the answer that comes on a connection."""
    answer = connection.getresponse()
    text = answer.read().decode(errors="replace")
    if answer.status != 200:
        outcome = "refused" if re.search(f"{UNROUTED}|not a member of the cluster", text) else "unknown"
        return outcome, f"{answer.status} {text.strip()}"
    if f"ok {ref}\n" in text:
        return "acknowledged", ""
    refusal = re.search(r"ng \S+ (.*)", text)
    if not refusal:
        return "unknown", text.strip()
    return ("unknown" if "outcome unknown" in refusal.group(1) else "refused"), refusal.group(1)
