"""What the scenarios of cluster_faults play in: a replicated store with clients at work, and ways to meddle with it."""
import base64
import collections
import contextlib
import http.client
import json
import os
import random
import re
import signal
import threading
import time
import urllib.parse

import cluster_checks
import e2e
from cluster_clients import (BEAT_REPOSITORY, Client, Metronome, Push, RefHistory, Traffic, push_request, raw_outcome)
from cluster_links import Links
from local_cluster import LocalCluster, ask, wait_for

LEASE_SECONDS = 2
ANSWER_SECONDS = LEASE_SECONDS + 3     # until somebody who pushes hears that it cannot be done now
PATIENCE_SECONDS = 30
LARGE_REPOSITORY = "team/large"
LARGE_BYTES = 6 << 20


def etcd_leader(cluster):
    for process, endpoint in zip(cluster.etcd, cluster.endpoints):
        status = json.loads(ask(f"http://{endpoint}", "/v3/maintenance/status", PATIENCE_SECONDS, "POST", "{}")[1])
        if status["header"]["member_id"] == status.get("leader"):
            return process
    return e2e.fail("no member of etcd leads")


class Skipped(Exception):
    """The scenario needs something that this machine does not give; nothing was changed."""


class Scene:
    """`has_links`: of a proxy, which can be cut, and one member of etcd. Else there are three."""

    def __init__(self, options, base, env, has_links):
        self.links = Links() if has_links else None
        self.cluster = LocalCluster(options.binary_dir, os.path.join(base, "cluster"), etcd_members=1 if has_links else 3,
                                    lease=f"{LEASE_SECONDS}s", route=self.links and self.links.route)
        self.cluster.start()
        self.shared = Traffic(base, env, options.seed, self.cluster.nodes)
        self.shared.make()
        self.random = random.Random(f"{options.seed}/scene")
        self.clients = [Client(number, self.shared, rest_seconds=0.25) for number in range(options.clients)]
        self.metronome = Metronome(self.shared)
        self.probes = {node.name: Metronome(self.shared, f"probe-{node.name}", timeout=2) for node in self.cluster.nodes}
        self.refs = {LARGE_REPOSITORY: collections.defaultdict(RefHistory)}  # of large pushes, as a client has them
        self.larges = 0

    @property
    def nodes(self):
        return self.cluster.nodes

    def roles(self):
        """The owner, and the others."""
        wait_for("an owner", self.cluster.owner, PATIENCE_SECONDS)
        owner = self.cluster.owner()
        return owner, *(node for node in self.nodes if node is not owner)

    def probe(self, node, timeout=PATIENCE_SECONDS):
        """One push of a client with patience: (seconds until its answer, node, outcome, reason)."""
        probe = self.probes[node.name]
        outcome, reason = probe.beat(node, timeout)
        return round(probe.seconds, 1), node.name, outcome, reason

    def probe_all(self):
        """At once through every node."""
        told = []
        threads = [threading.Thread(target=lambda node=node: told.append(self.probe(node))) for node in self.nodes]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        return told

    def transfer(self, node, asked=None):
        """(status, text) of a planned change of the owner."""
        return ask((asked or node).url, "/api/cluster/transfer", PATIENCE_SECONDS, "POST", json.dumps({"to": node.name}))

    def hand_to(self, node):
        status, text = self.transfer(node)
        if status != 200:
            e2e.fail(f"the hand-over to {node.name} is answered by {status}: {text}")
        return json.loads(text)

    @contextlib.contextmanager
    def clients_at_work(self):
        """Around what a scenario does; then everything is compared with what the clients were told."""
        running = threading.Event()
        running.set()
        workers = [*self.clients, self.metronome]
        threads = [threading.Thread(target=worker.work_while, args=(running,)) for worker in workers]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            running.clear()
            self.wake_all()
            for thread in threads:
                thread.join()
        for worker in workers:
            if worker.error:
                raise worker.error
        cluster_checks.promises_kept(self.cluster, self.shared, [*self.clients, self], [self.metronome, *self.probes.values()])

    def wake_all(self):
        """Nobody is to wait for a process that a failed scenario has left paused, or for a cut link."""
        for process in [*self.nodes, *self.cluster.etcd]:
            process.signal(signal.SIGCONT)
        if self.links:
            self.links.heal()

    def until_pushed(self, nodes, since, patience=PATIENCE_SECONDS):
        """Seconds from `since` until each of the nodes has taken a push."""
        for node in nodes:
            reasons = []
            while (told := self.probes[node.name].beat(node))[0] != "acknowledged":
                reasons.append(": ".join(told))
                if time.monotonic() > since + patience:
                    e2e.fail(f"no push through node {node.name} for {patience} s: {collections.Counter(reasons)}")
                time.sleep(0.02)
        return time.monotonic() - since

    def read_all(self, nodes, seconds_max=1.0):
        """Every node shows its refs, soon."""
        for node in nodes:
            began = time.monotonic()
            if not cluster_checks.shown_refs(node, BEAT_REPOSITORY):
                e2e.fail(f"node {node.name} shows no refs")
            if (took := time.monotonic() - began) > seconds_max:
                e2e.fail(f"node {node.name} took {took:.1f} s to show its refs")

    def large_push(self, node):
        self.larges += 1
        return LargePush(self, node, f"refs/heads/large{self.larges}")

    def leave_alone(self, node):
        """Who goes to a node that stops is told so: clients go to the others from now on, and none is still with it."""
        self.shared.nodes = [other for other in self.nodes if other is not node]
        steps, beats = [client.steps for client in self.clients], self.metronome.number
        wait_for("the clients", lambda: self.metronome.number > beats and all(
            client.steps > before for client, before in zip(self.clients, steps)), PATIENCE_SECONDS)

    def await_upload(self, node):
        """Until the node itself takes in the first part of a large push: at first it may only lie in the kernel's buffers."""
        staging = os.path.join(node.store, "staging")

        def has_begun():
            # It is spooled, or staged at once if the disk has too little room for a spool.
            spooled = re.findall(r"^repotxn_spooled_bytes (\d+)$", ask(node.url, "/metrics")[1], re.M)
            return any(size >= LARGE_BYTES // 6 for size in [*map(int, spooled), *sizes_below(staging).values()])

        wait_for(f"the upload to {node.name}", has_begun, PATIENCE_SECONDS)

    def restart_cleanly(self, nodes):
        """One after the other, which leaves a checkpoint on each."""
        for node in nodes:
            if node.stop(60) != 0:
                e2e.fail(f"node {node.name} did not end cleanly:\n{cluster_checks.tail(node.log)}")
            node.start()
            wait_for(f"node {node.name}", node.is_ready, PATIENCE_SECONDS)

    # What only an operator would do, through etcd's own gateway.

    def etcd_call(self, path, body, endpoint=None):
        status, text = ask(f"http://{endpoint or self.cluster.endpoints[0]}", path, 5, "POST", json.dumps(body))
        if status != 200:
            e2e.fail(f"etcd answers {status} to {path}: {text}")
        return json.loads(text)

    def copy_position(self, node, other):
        """Has the log trimmed as if `node` could do without as much of it as `other`."""
        status, text = ask(other.url, "/api/cluster")
        if status != 200:
            e2e.fail(f"node {other.name} answers {status}: {text}")
        everything = {"key": base64.b64encode(b"/repotxn/").decode(), "range_end": base64.b64encode(b"/repotxn0").decode()}
        rows = {base64.b64decode(row["key"]): row["value"] for row in self.etcd_call("/v3/kv/range", everything)["kvs"]}
        ids = {member["name"]: member["id"].encode() for member in json.loads(text)["members"] if member["replica"]}
        own = next(key for key in rows if key.endswith(b"/position/" + ids[other.name]))
        key = own.removesuffix(ids[other.name]) + ids[node.name]
        self.etcd_call("/v3/kv/put", {"key": base64.b64encode(key).decode(), "value": rows[own]})


class LargePush:
    """A push whose pack arrives in two parts, so that something can happen in between."""

    def __init__(self, scene, node, ref):
        self.ref = ref
        oid = scene.shared.workshop.commit(ref, [], scene.random, scene.random.randbytes(LARGE_BYTES))
        _, pack, _ = scene.shared.workshop.git("pack-objects", "--revs", "--stdout", "-q", stdin=f"{oid}\n".encode())
        self.push = Push({ref: oid})
        scene.refs[LARGE_REPOSITORY][ref].add(oid, self.push)
        path, headers, body = push_request(LARGE_REPOSITORY, ref, None, oid, pack)
        self.connection = http.client.HTTPConnection(urllib.parse.urlsplit(node.url).netloc, timeout=60)
        self.connection.putrequest("POST", path)
        for name, value in {**headers, "Content-Length": str(len(body))}.items():
            self.connection.putheader(name, value)
        self.connection.endheaders()
        self.connection.send(body[:len(body) // 2])
        self.rest, self.thread, self.told, self.seconds = body[len(body) // 2:], None, None, None

    def finish(self):
        """(outcome, reason)"""
        began = time.monotonic()
        # Who has answered already may not want the rest.
        with contextlib.suppress(OSError):
            self.connection.send(self.rest)
        try:
            self.told = raw_outcome(self.connection, self.ref)
        except (OSError, http.client.HTTPException) as reason:
            self.told = "unknown", reason.__class__.__name__
        self.connection.close()
        self.seconds = time.monotonic() - began
        self.push.state = {"acknowledged": "committed", "refused": "refused"}.get(self.told[0], "open")
        return self.told

    def finish_behind(self):
        """As finish(), while the caller goes on; answer() waits for it."""
        self.thread = threading.Thread(target=self.finish)
        self.thread.start()

    def answer(self):
        self.thread.join()
        return self.told

    def cannot_be_whole(self):
        """Its second part went nowhere: it must never appear."""
        self.connection.close()
        self.push.state = "refused"


def sizes_below(top):
    """{path: size} of the files in a directory that others change meanwhile."""
    found = {}
    for directory, _, names in os.walk(top):
        for name in names:
            path = os.path.join(directory, name)
            with contextlib.suppress(FileNotFoundError):
                found[path] = os.path.getsize(path)
    return found


def payload_files(node):
    """{path: size} of payload that has arrived at a node whole."""
    sizes = sizes_below(os.path.join(node.store, "payload"))
    return {path: size for path, size in sizes.items() if os.path.basename(path).isdigit()}


def corrupt(path):
    """The same file with another byte in its middle; who has linked the old one is not harmed."""
    with open(path, "rb") as file:
        content = bytearray(file.read())
    content[len(content) // 2] ^= 1
    with open(path + ".new", "wb") as file:
        file.write(content)
    os.replace(path + ".new", path)
