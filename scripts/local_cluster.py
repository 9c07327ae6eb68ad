"""A replicated store on one machine: etcd and some nodes of repotxnd, on loopback. For scripts/cluster and the tests.

    with LocalCluster(binary_dir, directory, nodes=3) as cluster:
        cluster.start()
        cluster.nodes[0].kill(); cluster.nodes[0].start()

Every process gets ports that were free a moment ago, and dies with this one.
"""
import contextlib
import ctypes
import errno
import http.client
import json
import os
import random
import secrets
import shutil
import signal
import socket
import subprocess
import time
import urllib.parse

LIBC = ctypes.CDLL(None)


def _die_with_parent():
    pr_set_pdeathsig = 1
    LIBC.prctl(pr_set_pdeathsig, signal.SIGKILL)


def free_ports(count):
    """Below those that the system gives to connections: a process that is started again finds its own still free."""
    ports = []
    while len(ports) < count:
        port = random.SystemRandom().randrange(12000, 32000)
        # Nobody listens on the port yet, so a named socket keeps other runs from choosing it until this one ends.
        claim = socket.socket(socket.AF_UNIX)
        try:
            claim.bind(f"\0repotxn-port-{port}")
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError as error:
            claim.close()
            if error.errno != errno.EADDRINUSE:
                raise
            continue
        claim.detach()
        ports.append(port)
    return ports


def ask(url, path, timeout=2.0, method="GET", body=None):
    """(status, body); status 0 when nobody answers."""
    target = urllib.parse.urlsplit(url)
    connection = http.client.HTTPConnection(target.hostname, target.port, timeout=timeout)
    try:
        connection.request(method, path, body=body)
        answer = connection.getresponse()
        return answer.status, answer.read().decode(errors="replace")
    except (OSError, http.client.HTTPException):
        return 0, ""
    finally:
        connection.close()


def wait_for(what, test, timeout):
    deadline = time.monotonic() + timeout
    while time.monotonic() < deadline:
        if test():
            return
        time.sleep(0.02)
    raise RuntimeError(f"{what} took longer than {timeout} s")


class Process:
    """One program with its log; started again with the same command."""

    def __init__(self, name, command, log):
        self.name, self.command, self.log, self.child = name, command, log, None

    def start(self):
        with open(self.log, "ab") as log:
            self.child = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                          start_new_session=True, preexec_fn=_die_with_parent)

    @property
    def pid(self):
        return self.child.pid

    def is_running(self):
        return self.child is not None and self.child.poll() is None

    def signal(self, number):
        if self.is_running():
            self.child.send_signal(number)
            if number in (signal.SIGSTOP, signal.SIGKILL):
                # Threads may still answer requests until the kernel reports the whole process. Popen may have reaped it.
                states = os.WEXITED | (os.WSTOPPED if number == signal.SIGSTOP else 0)
                with contextlib.suppress(ChildProcessError):
                    os.waitid(os.P_PID, self.pid, states | os.WNOWAIT)

    def kill(self):
        self.signal(signal.SIGKILL)
        if self.child is not None:
            self.child.wait()

    def stop(self, timeout=30):
        """Exit status after SIGTERM."""
        self.signal(signal.SIGTERM)
        try:
            return self.child.wait(timeout)
        except subprocess.TimeoutExpired:
            self.kill()
            return None


class Node(Process):
    def __init__(self, name, command, log, url, store):
        super().__init__(name, command, log)
        self.url, self.store = url, store

    def is_ready(self):
        return ask(self.url, "/readyz")[0] == 200

    def status(self, timeout=2.0):
        """What the node says of the cluster; {} when it does not answer."""
        code, text = ask(self.url, "/api/cluster", timeout)
        return json.loads(text) if code == 200 else {}


class LocalCluster:
    """`route(caller, callee, address)`, when given, says where a node finds another one, or "etcd"."""

    def __init__(self, binary_dir, directory, nodes=3, etcd_members=1, lease="2s", route=None):
        self.directory = os.path.abspath(directory)
        self.route = route or (lambda caller, callee, address: address)
        self.binary = os.path.join(os.path.abspath(binary_dir), "repotxnd")
        os.makedirs(self.directory, exist_ok=True)
        self.readers = set()
        self.etcd = self._etcd(etcd_members)
        self.nodes = self._nodes(nodes, lease)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def _kept(self, name, make):
        """A value that stays the same from run to run."""
        path = os.path.join(self.directory, name)
        if not os.path.exists(path):
            with open(path, "w", encoding="ascii") as file:
                file.write(make())
        with open(path, encoding="ascii") as file:
            return file.read().strip()

    def _etcd(self, count):
        program = shutil.which("etcd") or "/usr/bin/etcd"
        ports = free_ports(2 * count)
        self.endpoints = [f"127.0.0.1:{port}" for port in ports[:count]]
        peers = [f"http://127.0.0.1:{port}" for port in ports[count:]]
        members = ",".join(f"e{i}={peer}" for i, peer in enumerate(peers))
        processes = []
        for i in range(count):
            data = os.path.join(self.directory, f"etcd-{i}")
            if count > 1:
                shutil.rmtree(data, ignore_errors=True)  # several members know one another by their ports
            client = f"http://{self.endpoints[i]}"
            command = [program, "--name", f"e{i}", "--data-dir", data, "--listen-client-urls", client,
                       "--advertise-client-urls", client, "--listen-peer-urls", peers[i],
                       "--initial-advertise-peer-urls", peers[i], "--initial-cluster", members,
                       "--initial-cluster-token", "repotxn", "--heartbeat-interval", "50", "--election-timeout", "500",
                       "--pre-vote", "--snapshot-count", "1000", "--logger", "zap", "--log-level", "error"]
            if count == 1 and os.path.isdir(data):
                command.append("--force-new-cluster")  # its own address has changed since
            processes.append(Process(f"etcd-{i}", command, os.path.join(self.directory, f"etcd-{i}.log")))
        return processes

    def _nodes(self, count, lease):
        store_id = self._kept("store-id", lambda: secrets.token_hex(16))
        names = [chr(ord("a") + i) for i in range(count)]
        ports = free_ports(2 * count)
        self.addresses = {name: {"peer": f"127.0.0.1:{ports[count + i]}", "url": f"http://127.0.0.1:{ports[i]}"}
                          for i, name in enumerate(names)}
        return [self._node(name, store_id, lease) for name in names]

    def _node(self, name, store_id, lease):
        config = os.path.join(self.directory, f"{name}.json")
        known = {one: address for one, address in self.addresses.items() if one == name or one not in self.readers}
        role = {"reader": True} if name in self.readers else {}  # Earlier releases refuse the key.
        with open(config, "w", encoding="ascii") as file:
            json.dump({"store": store_id, "node": name, "nodes": self._seen_by(name, known), "lease": lease, **role,
                       "etcd": {"endpoints": [self.route(name, "etcd", e) for e in self.endpoints]}}, file, indent=1)
        url, store = self.addresses[name]["url"], os.path.join(self.directory, f"store-{name}")
        command = [self.binary, "serve", "--store", store, "--listen", url[len("http://"):], "--create-on-push",
                   "--cluster", config]
        return Node(name, command, os.path.join(self.directory, f"{name}.log"), url, store)

    def grow(self, reader=False):
        """One more node, not started yet: it knows the others, they do not know it. The caller adds it to `nodes`."""
        name = chr(ord(max(self.addresses)) + 1)
        if reader:
            self.readers.add(name)
        url, peer = free_ports(2)
        self.addresses[name] = {"peer": f"127.0.0.1:{peer}", "url": f"http://127.0.0.1:{url}"}
        with open(os.path.join(self.directory, "a.json"), encoding="ascii") as file:
            known = json.load(file)
        return self._node(name, known["store"], known["lease"])

    def _seen_by(self, caller, addresses):
        def routed(name, address):
            url = "http://" + self.route(caller, name, address["url"].removeprefix("http://"))
            return {"peer": self.route(caller, name, address["peer"]), "url": url}
        return {name: address if name == caller else routed(name, address) for name, address in addresses.items()}

    def start(self, timeout=60):
        for process in self.etcd:
            process.start()
        wait_for("etcd", lambda: all(ask(f"http://{e}", "/health")[0] == 200 for e in self.endpoints), timeout)
        for node in self.nodes:
            node.start()
        wait_for("the cluster", lambda: all(node.is_ready() for node in self.nodes) and self.owner(), timeout)

    def owner(self):
        """The node that owns the log, as it says itself; None while nobody does."""
        for node in self.nodes:
            if node.is_running():
                status = node.status()
                if status.get("owner") == node.name and status.get("writes_here"):
                    return node
        return None

    def stop(self):
        for node in self.nodes:
            node.signal(signal.SIGCONT)
            node.signal(signal.SIGTERM)
        for node in self.nodes:
            if node.child is not None:
                node.stop()
        for process in self.etcd:
            if process.child is not None:
                process.kill()
