"""Links between the processes of a replicated store that can be cut: a small TCP proxy for each pair of them.

    links = Links()
    LocalCluster(..., route=links.route)
    links.cut("a", "b")        # nothing that a sends reaches b
    links.block("a", "b")      # a cannot call b, as behind a firewall, but b can call a
    links.delay("a", "etcd", 0.3)   # seconds added to each round trip
    links.refuse("a")          # connections to a are refused, as when its process is gone
    links.heal()

A cut link is silent, as a cable that was pulled: what is sent waits and arrives after heal(), new connections get no answer.
Both ways of a conversation may be cut apart: with a->b cut, b's requests still reach a, whose answers do not come back.
"""
import collections
import contextlib
import select
import socket
import threading
import time

import cluster_clients  # noqa: F401  (puts scripts/ on the module path)
from local_cluster import free_ports

QUEUE = 64
PIECE = 1 << 16
LOOK_SECONDS = 0.05


class Way:
    """What `sender` sends to `receiver`."""

    def __init__(self):
        self.is_open = threading.Event()
        self.is_open.set()
        self.delay = 0.0


class Links:
    def __init__(self):
        self.ways, self.calls, self.doors = {}, collections.defaultdict(Way), []

    def way(self, sender, receiver):
        return self.ways.setdefault((sender, receiver), Way())

    def route(self, caller, callee, address):
        """The address at which `caller` finds `callee`, which listens at `address`."""
        host, port = address.rsplit(":", 1)
        door = Door((host, int(port)), self.way(caller, callee), self.way(callee, caller), self.calls[caller, callee])
        self.doors.append(door)
        door.callee = callee
        return f"{host}:{door.port}"

    def cut(self, sender, receiver):
        self.way(sender, receiver).is_open.clear()
        for door in self.doors:
            door.look()

    def block(self, caller, callee):
        self.calls[caller, callee].is_open.clear()
        for door in self.doors:
            door.look()

    def refuse(self, callee):
        for door in self.doors:
            door.refuses |= door.callee == callee
            door.look()

    def cut_both(self, one, other):
        self.cut(one, other)
        self.cut(other, one)

    def delay(self, one, other, round_trip):
        self.way(one, other).delay = self.way(other, one).delay = round_trip / 2

    def heal(self):
        for way in [*self.ways.values(), *self.calls.values()]:
            way.delay = 0.0
            way.is_open.set()
        for door in self.doors:
            door.refuses = False
            door.look()


class Door:
    """Where one process reaches another."""

    def __init__(self, target, there, back, calls):
        self.target, self.there, self.back, self.calls = target, there, back, calls
        self.lock, self.stuffing = threading.Lock(), None
        self.callee, self.refuses, self.listens = None, False, True
        # A socket that stops listening keeps its port only if it has asked for that one.
        self.listener = socket.create_server(("127.0.0.1", free_ports(1)[0]), backlog=QUEUE)
        self.listener.setblocking(False)
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def look(self):
        """While a way is cut the queue of new connections is full: the system leaves further ones without an answer."""
        with self.lock:
            if self.refuses == self.listens:
                self.listener.shutdown(socket.SHUT_RD) if self.refuses else self.listener.listen(QUEUE)
                self.listens = not self.refuses
            is_open = self.refuses or all(way.is_open.is_set() for way in (self.there, self.back, self.calls))
            if is_open and self.stuffing:
                self.stuffing.close()
                self.stuffing = None
                self.listener.listen(QUEUE)
            elif not is_open and not self.stuffing:
                self.listener.listen(0)
                self.stuffing = socket.socket()
                self.stuffing.setblocking(False)
                self.stuffing.connect_ex(("127.0.0.1", self.port))

    def accept(self):
        while True:
            select.select([self.listener] if self.listens else [], [], [], LOOK_SECONDS)
            with self.lock:
                if self.stuffing or not self.listens:
                    caller = None
                else:
                    try:
                        caller = self.listener.accept()[0]
                    except BlockingIOError:
                        continue
            if caller is None:
                for way in (self.there, self.back, self.calls):
                    way.is_open.wait(LOOK_SECONDS)
                continue
            threading.Thread(target=self.connect, args=(caller,), daemon=True).start()

    def connect(self, caller):
        caller.setblocking(True)
        try:
            callee = socket.create_connection(self.target)
        except OSError:
            # As if it had been refused: the connection is gone before anything was answered.
            caller.close()
            return
        for one in (caller, callee):
            one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        threading.Thread(target=pump, args=(caller, callee, self.there, self.calls), daemon=True).start()
        pump(callee, caller, self.back, self.calls)


def pieces(source, way):
    """Yields each piece `way.delay` after its arrival. It reads ahead, so that the delays do not add up."""
    held, poll = collections.deque(), select.poll()
    poll.register(source, select.POLLIN)
    while True:
        wait = held[0][0] - time.monotonic() if held else None
        if held and wait <= 0:
            yield held.popleft()[1]
        elif poll.poll(wait and wait * 1000):
            if not (piece := source.recv(PIECE)):
                break
            held.append((time.monotonic() + way.delay, piece))
    for due, piece in held:
        time.sleep(max(0.0, due - time.monotonic()))
        yield piece


def pump(source, sink, way, calls):
    """Passes on what comes until an end closes, which is passed on too."""
    with contextlib.suppress(OSError):
        for piece in pieces(source, way):
            way.is_open.wait()
            calls.is_open.wait()
            sink.sendall(piece)
    way.is_open.wait()
    calls.is_open.wait()
    for one in (source, sink):
        with contextlib.suppress(OSError):
            one.shutdown(socket.SHUT_WR if one is sink else socket.SHUT_RD)
