"""The faults of cluster_chaos. Each is a context manager that takes the node at which it is aimed."""
import concurrent.futures
import contextlib
import dataclasses
import errno
import http.client
import json
import os
import pathlib
import shutil
import signal
import subprocess
import threading
import time

import cluster_recovery_faults
import e2e
from cluster_scene import etcd_leader
from cluster_workload import MAIN
from local_cluster import wait_for

DISK_BYTES = 2 << 30
# An election takes up to 2 s, and the next leader adds a second to each lease.
ETCD_ELECTION_SECONDS = 3
CLONE_NEWNS = 0x20000


@dataclasses.dataclass
class Effect:
    """What a fault tells the test about itself."""
    detail: str = ""
    cause: str = ""                    # if pushes cannot work, a pattern that a risk in `cluster status` must match
    allows_local_reads: bool = False
    allowance: float = 0               # seconds that pushes may take to resume beyond the usual limit
    is_over: object = None             # of a fault that the cluster itself must end, a function
    excuses_pushes: object = None      # a function that tells whether pushes may have to wait for the end of the fault


def mount(*words):
    """Returns the error message, which is empty on success."""
    return subprocess.run(["mount", *words], capture_output=True, text=True, check=False).stderr.strip()


@contextlib.contextmanager
def own_disks(directories):
    """Mounts a tmpfs on each directory, visible only to this process and its children. Call it before any thread
    starts. Yields why that is not possible, or "". After a failure the files stay in the directories."""
    problem = "cannot create a mount namespace" if e2e.LIBC.unshare(CLONE_NEWNS) else mount("--make-rprivate", "/")
    mounted, keep = [], True
    for directory in directories:
        os.makedirs(directory)
        problem = problem or mount("-t", "tmpfs", "-o", f"size={DISK_BYTES},mode=755", "repotxn-test", directory)
        if not problem:
            mounted.append(directory)
    try:
        yield problem
        keep = False
    finally:
        for directory in mounted:
            if keep:
                subprocess.run(["cp", "-a", directory, f"{directory}.kept"], check=False)
            subprocess.run(["umount", "--lazy", directory], check=False)
            if keep:
                os.rename(f"{directory}.kept", directory)


def take_free_space(file):
    try:
        while True:
            file.write(bytes(1 << 16))
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise


def fill_log(node, seconds, lanes=32):
    """Commits as many entries as the cluster takes. One thread leaves more of the interpreter to the link proxies."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(contextlib.closing(
            http.client.HTTPConnection(node.url.removeprefix("http://"), timeout=60))) for _ in range(lanes)]
        deadline = time.monotonic() + seconds
        while (now := time.monotonic()) < deadline:
            for lane, connection in enumerate(connections):
                connection.request("PUT", f"/api/keys?key=filler{lane}", json.dumps({"value": str(now)}).encode())
            for connection in connections:
                connection.getresponse().read()


def write_when_silent(node):
    """The status of a write that comes too late to be sent to the lost node, whose outcome would be unknown."""
    time.sleep(0.5)
    return e2e.request(node.url, "PUT", "keys?key=waiting", {"value": str(time.time())})[0]


class Faults:
    def __init__(self, cluster, links, workload, lease, rng):
        self.cluster, self.links, self.workload, self.lease, self.random = cluster, links, workload, lease, rng
        self.down = set()      # nodes that are meant not to run

    # A subclass that adds to the deployment overrides these four.

    def prepared(self):
        return contextlib.nullcontext()

    def is_over(self):
        """Whether what is outside the cluster's members has recovered."""
        return True

    def await_coverage(self):
        """Called after the last fault, while the clients still run."""

    def finish(self):
        """Called before the nodes are stopped and compared."""

    def peers(self, node):
        return [other.name for other in self.cluster.nodes if other is not node]

    @contextlib.contextmanager
    def killed(self, processes):
        self.down = set(processes)
        for process in processes:
            process.kill()
        try:
            yield
        finally:
            for process in processes:
                process.start()
            self.down = set()

    @contextlib.contextmanager
    def paused(self, processes):
        for process in processes:
            process.signal(signal.SIGSTOP)
        try:
            yield
        finally:
            for process in processes:
                process.signal(signal.SIGCONT)

    @contextlib.contextmanager
    def links_changed(self, change, pairs, effect):
        for pair in pairs:
            change(*pair)
        try:
            yield effect
        finally:
            self.links.heal()

    def cut(self, node, others, effect):
        return self.links_changed(self.links.cut_both, [(node.name, other) for other in others], effect)

    @contextlib.contextmanager
    def kill(self, node):
        with self.killed([node]):
            yield Effect()

    @contextlib.contextmanager
    def pause(self, node):
        with self.paused([node]):
            yield Effect()

    @contextlib.contextmanager
    def machine_lost(self, node):
        """The node falls silent together with a member of etcd, mostly its leader. A write must wait that out."""
        leader = etcd_leader(self.cluster)
        member = leader if self.random.random() < 0.75 else self.random.choice(self.cluster.etcd)
        other = self.random.choice([one for one in self.cluster.nodes if one is not node])
        # The link proxies hide that the node is gone. The member is paused, because its peers have no proxies.
        with self.paused([member]), self.killed([node]), concurrent.futures.ThreadPoolExecutor(1) as pool:
            write = pool.submit(write_when_silent, other)
            yield Effect("with etcd's leader" if member is leader else "with a member of etcd",
                         allowance=ETCD_ELECTION_SECONDS, allows_local_reads=True)
            assert write.result() == 200, f"a write that waited for the failover got {write.result()}"

    @contextlib.contextmanager
    def exit_with_laggard(self, owner):
        """The owner's process exits while the follower whose turn comes first is far behind, and nearer to etcd."""
        place = self.cluster.nodes.index(owner)
        laggard, other = (self.cluster.nodes[(place + turn) % len(self.cluster.nodes)] for turn in (1, 2))
        with self.cut(laggard, ["etcd"], None):
            fill_log(owner, 2 * self.lease)
        with self.slow_links([(laggard.name, "etcd")], 0.1), self.slow_links([(other.name, "etcd")], 0.2):
            time.sleep(self.random.uniform(1, 2))
            behind = next(member["lag"] for member in owner.status(30)["members"] if member["name"] == laggard.name)
            with self.exit(owner):
                yield Effect(f"{laggard.name} lacks {behind} entries")

    @contextlib.contextmanager
    def exit(self, node):
        """Unlike with kill(), the machine lives on and refuses connections."""
        with self.links_changed(self.links.refuse, [(node.name,)], Effect()) as effect, self.killed([node]):
            yield effect

    def cut_from_peers(self, node):
        return self.cut(node, self.peers(node), Effect())

    def cut_from_etcd(self, node):
        return self.cut(node, ["etcd"], Effect())

    def cut_from_all(self, node):
        return self.cut(node, [*self.peers(node), "etcd"], Effect(allows_local_reads=True))

    @contextlib.contextmanager
    def cut_when_quiet(self, node, pauses=False):
        """No failed write tells the node that it was replaced. It then gets requests that its old state can answer."""
        registers = self.workload.registers
        old, new = registers.commits
        other = self.random.choice([one for one in self.cluster.nodes if one is not node])
        with concurrent.futures.ThreadPoolExecutor(4) as pool, contextlib.ExitStack() as fault:
            with self.workload.quiet():
                wait_for("a write", lambda: registers.write(node, old), 60)
                effect = fault.enter_context(self.cut_from_all(node))
                with self.paused([node] if pauses else []):
                    wait_for("another owner", lambda: other.status().get("owner") not in (None, node.name), 60)
                    wait_for("a write", lambda: registers.write(other, new, is_keyed=True), 60)
                    asked = [pool.submit(registers.write, node, old), pool.submit(registers.write, node, old, new),
                             pool.submit(registers.push, node, old, self.random)]
                concurrent.futures.wait(asked, self.lease / 2)
                asked.append(pool.submit(registers.repeat, node))
            yield effect
        for request in asked:
            request.result()

    def pause_when_quiet(self, node):
        return self.cut_when_quiet(node, pauses=True)

    def cut_one_way(self, node):
        others = self.random.choice((self.peers(node), ["etcd"]))
        is_outward = self.random.random() < 0.5
        pairs = [(node.name, other) if is_outward else (other, node.name) for other in others]
        return self.links_changed(self.links.cut, pairs, Effect(" ".join(map(">".join, pairs))))

    def block_inbound(self, node):
        return self.links_changed(self.links.block, [(other, node.name) for other in self.peers(node)], Effect())

    def slow_links(self, pairs, round_trip):
        return self.links_changed(self.links.delay, [(*pair, round_trip) for pair in pairs],
                                  Effect(f"{round_trip * 1000:.0f} ms round trip"))

    def etcd_round_trip(self):
        return self.lease / 3 * min(1, self.random.uniform(0.2, 1.5))

    def slow_etcd(self, _, round_trip=None):
        return self.slow_links([(node.name, "etcd") for node in self.cluster.nodes],
                               round_trip or self.etcd_round_trip())

    def slow_peers(self, node):
        return self.slow_links([(node.name, other) for other in self.peers(node)], self.random.uniform(0.05, 0.3))

    @contextlib.contextmanager
    def kill_with_slow_etcd(self, node):
        round_trip = self.etcd_round_trip()
        with self.slow_etcd(node, round_trip) as effect, self.killed([node]):
            # The take-over and the first push are a series of calls to etcd.
            yield dataclasses.replace(effect, allowance=10 * round_trip)

    @contextlib.contextmanager
    def etcd_away(self, _):
        stopped = self.random.choice((self.killed, self.paused))
        with stopped(self.cluster.etcd):
            yield Effect(stopped.__name__, cause="etcd", allows_local_reads=True)

    @contextlib.contextmanager
    def etcd_restored(self, node):
        """etcd goes back to a snapshot, perhaps as another cluster. The fault ends with the command of the manual."""
        backup = cluster_recovery_faults.save_etcd(self.cluster, self.workload.env)
        saved_at, deadline = self.workload.now(), time.monotonic() + 60
        while not any(not push.error and push.began > saved_at for push in self.workload.pushes[-50:]):
            assert time.monotonic() < deadline, "no push followed the snapshot"
            time.sleep(0.05)
        token = f"moved-{self.random.getrandbits(32)}" if self.random.random() < 0.5 else None
        cluster_recovery_faults.put_back(self.cluster, self.workload.env, backup, token)
        yield Effect("as another cluster" if token else "", cause="cluster restore", allows_local_reads=True)
        # A node may not have reconnected to etcd yet.
        deadline = time.monotonic() + 30
        while (answer := e2e.request(node.url, "POST", "cluster/restore", {}))[0] == 503:
            assert time.monotonic() < deadline, f"cluster restore got {answer}"
            time.sleep(0.2)
        assert answer[0] == 200, f"cluster restore got {answer}"

    @contextlib.contextmanager
    def wiped_disk(self, node):
        with self.killed([node]):
            for path in pathlib.Path(node.store).iterdir():
                shutil.rmtree(path) if path.is_dir() else path.unlink()
            yield Effect()

    @contextlib.contextmanager
    def kill_majority(self, node):
        nodes = [node, self.random.choice([other for other in self.cluster.nodes if other is not node])]
        with self.killed(nodes):
            yield Effect(f"and {nodes[1].name}", cause="majority")

    @contextlib.contextmanager
    def full_disk(self, node):
        """Shrinks the disk and fills the rest. The filler may also take what the node frees, such as its reserve."""
        keeps_filling, stop = self.random.random() < 0.5, threading.Event()
        # The size cannot be set below the current use, which grows meanwhile.
        for _ in range(10):
            size = shutil.disk_usage(node.store).used + (1 << 20)
            if not (problem := mount("-o", f"remount,size={size}", node.store)):
                break
        else:
            e2e.fail(f"cannot shrink the disk of node {node.name}: {problem}")

        def fill():
            while keeps_filling and not stop.wait(0.05):
                take_free_space(filler)

        # A file without a name, which the store cannot find.
        with open(os.open(node.store, os.O_TMPFILE | os.O_WRONLY), "wb", buffering=0) as filler:
            take_free_space(filler)
            thread = threading.Thread(target=fill)
            thread.start()
            try:
                yield Effect("the reserve too" if keeps_filling else "")
            finally:
                stop.set()
                thread.join()
                if problem := mount("-o", f"remount,size={DISK_BYTES}", node.store):
                    e2e.fail(f"cannot restore the disk of node {node.name}: {problem}")

    @contextlib.contextmanager
    def damaged_pack(self, node):
        """Flips a bit in the largest pack of the busiest repository, and back unless the node repairs it."""
        # A requested repack would replace the pack before the node had to repair it.
        self.workload.may_housekeep = False
        directory, damaged = pathlib.Path(node.store, "repositories", f"{MAIN}.git/objects/pack"), None
        while not damaged:
            # An evicted repository has no packs until its next use.
            with contextlib.suppress(FileNotFoundError, ValueError):
                path = max(directory.glob("pack-*.pack"), key=lambda path: path.stat().st_size)
                damaged = flip_bit(path)

        def is_over():
            try:
                return path.read_bytes() != damaged
            except FileNotFoundError:
                return True

        try:
            yield Effect(path.name[:13], is_over=is_over)
        finally:
            with contextlib.suppress(FileNotFoundError):
                flip_bit(path, only_if=damaged)
            self.workload.may_housekeep = True

    @contextlib.contextmanager
    def lost_files(self, node):
        """Well-formed damage to the busiest repository. A scrub ends it, as the scheduled one would, before another
        node is damaged."""
        directory = pathlib.Path(node.store, "repositories", f"{MAIN}.git")
        damages = self.random.sample((lose_pack, lose_loose_ref, lose_packed_ref), 3)
        while True:
            with contextlib.suppress(FileNotFoundError, ValueError):
                damages.append(damages.pop(0))
                detail = damages[-1](directory)
                break
        yield Effect(detail)
        deadline = time.monotonic() + 30
        while (answer := e2e.request(node.url, "POST", f"scrub?repository={MAIN}", None))[0] != 200 \
                or answer[1]["damaged"]:
            assert time.monotonic() < deadline, f"the scrub does not end the damage: {answer}"
            time.sleep(0.2)


# These raise FileNotFoundError or ValueError if there is nothing of the kind to lose.


def lose_pack(directory):
    pack = max(directory.glob("objects/pack/pack-*.pack"), key=lambda path: path.stat().st_size)
    for suffix in (".pack", ".idx", ".rev"):
        pack.with_suffix(suffix).unlink(missing_ok=True)
    return pack.name[:13]


def lose_loose_ref(directory):
    ref = max(path for path in directory.glob("refs/heads/*") if path.is_file())
    ref.unlink()
    return str(ref.relative_to(directory))


def lose_packed_ref(directory):
    header, _, *rest = (directory / "packed-refs").read_bytes().splitlines(keepends=True)
    replacement = directory.resolve().parents[3] / "staging" / "packed-refs"
    replacement.write_bytes(b"".join([header, *rest]))
    replacement.rename(directory / "packed-refs")
    return "a line of packed-refs"


def flip_bit(path, only_if=None):
    """Returns the new content. The file is changed in place, so that a concurrent deletion stays in effect."""
    mode = path.stat().st_mode
    path.chmod(0o644)
    with open(path, "r+b") as file:
        os.fchmod(file.fileno(), mode)
        content = bytearray(file.read())
        if only_if in (None, content):
            middle = len(content) // 2
            content[middle] ^= 1
            os.pwrite(file.fileno(), content[middle:middle + 1], middle)
    return content
