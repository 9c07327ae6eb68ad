#!/usr/bin/env python3
"""Measures what it costs a cluster when a follower catches up on a short and a long absence. See bench/README.md."""

import argparse
import http.client
import json
import signal
import statistics
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

from git_servers import BenchmarkError, checked_cluster

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "scripts"))
from local_cluster import LocalCluster, Node, Process, wait_for  # noqa: E402

LANES = 40
COMMIT_PAUSE_SECONDS = 0.01
USUAL_SECONDS = 3
PATIENCE_SECONDS = 600


def connect(node: Node) -> http.client.HTTPConnection:
    return http.client.HTTPConnection(node.url.removeprefix("http://"), timeout=PATIENCE_SECONDS)


def send_write(connection: http.client.HTTPConnection, key: str) -> None:
    connection.request("PUT", f"/api/keys?key={key}", json.dumps({"value": str(time.monotonic_ns())}).encode())


def await_write(connection: http.client.HTTPConnection) -> None:
    reply = connection.getresponse()
    if not reply.read() or reply.status != 200:
        raise BenchmarkError(f"a write got the status {reply.status}")


def cpu_seconds(process: Process) -> float:
    """This clock counts nanoseconds, where /proc has only ticks. Its id is that of clock_getcpuclockid()."""
    return time.clock_gettime(~process.pid << 3 | 2)


class Benchmark:
    """Node a owns the log, b follows, and c is stopped while entries are committed."""

    def __init__(self, cluster: LocalCluster) -> None:
        self._owner, _, self._node = cluster.nodes
        self._etcd = cluster.etcd[0]
        self.values: dict[tuple[str, int], list[float]] = defaultdict(list)
        for node in cluster.nodes:
            node.command += ["--access-log", "off"]
        cluster.start()

    def run_round(self, entries: int) -> None:
        # The same load and start with nothing to catch up on. Its CPU time is subtracted.
        self._node.stop(PATIENCE_SECONDS)
        start_cpu = self._start_node()
        with self._committing() as usual:
            etcd_before = cpu_seconds(self._etcd)
            time.sleep(USUAL_SECONDS)
            etcd_per_commit = (cpu_seconds(self._etcd) - etcd_before) / len(usual)

        self._node.stop(PATIENCE_SECONDS)
        self._fill(entries)
        with self._committing() as meanwhile:
            etcd_before, began = cpu_seconds(self._etcd), time.perf_counter()
            node_cpu = self._start_node() - start_cpu
            etcd_cpu = cpu_seconds(self._etcd) - etcd_before - etcd_per_commit * len(meanwhile)
            seconds = time.perf_counter() - began
        if "restarting with a copy" in Path(self._node.log).read_text():
            raise BenchmarkError("the node copied the store, and did not follow the log")
        found = {"etcd": etcd_cpu / entries * 1e6, "node": node_cpu / entries * 1e6, "seconds": seconds,
                 "usual": statistics.median(usual) * 1e3, "meanwhile": statistics.median(meanwhile) * 1e3}
        for name, value in found.items():
            self.values[name, entries].append(value)
        print(f"{entries} entries:", ", ".join(f"{name} {value:.2f}" for name, value in found.items()), flush=True)

    def _start_node(self) -> float:
        """Returns the node's CPU time once it has the entries that were committed before."""
        head = self._owner.status(PATIENCE_SECONDS)["head_lsn"]
        self._node.start()
        wait_for("the node", lambda: self._position() >= head, PATIENCE_SECONDS)
        return cpu_seconds(self._node)

    def _position(self) -> int:
        # The metrics cost etcd nothing.
        try:
            with closing(connect(self._node)) as connection:
                connection.request("GET", "/metrics")
                lines = connection.getresponse().read().decode().splitlines()
        except ConnectionError:
            return -1
        return next((int(line.split()[1]) for line in lines if line.split()[0].endswith("store_committed_lsn")), -1)

    def _fill(self, entries: int) -> None:
        connections = [connect(self._owner) for _ in range(LANES)]
        for _ in range(entries // LANES):
            for lane, connection in enumerate(connections):
                send_write(connection, f"k{lane}")
            for connection in connections:
                await_write(connection)
        for connection in connections:
            connection.close()
        # etcd collects the garbage of these commits for a while.
        time.sleep(USUAL_SECONDS)

    @contextmanager
    def _committing(self) -> Iterator[list[float]]:
        """Yields the growing list of one client's latencies."""
        stop = threading.Event()
        latencies: list[float] = []

        def work() -> None:
            with closing(connect(self._owner)) as connection:
                while not stop.wait(COMMIT_PAUSE_SECONDS):
                    began = time.perf_counter()
                    send_write(connection, "probe")
                    await_write(connection)
                    latencies.append(time.perf_counter() - began)

        with ThreadPoolExecutor(1) as pool:
            client = pool.submit(work)
            try:
                yield latencies
            finally:
                stop.set()
                client.result()


def table_of(values: dict[tuple[str, int], list[float]], short: int, long: int) -> list[dict[str, object]]:
    table: list[dict[str, object]] = []
    for key, question, unit, peer_key, peer in (
            (("etcd", long), f"etcd's CPU for each of {long:,} entries", "us", ("etcd", short), f"{short:,} entries"),
            (("node", long), "the node's CPU for each", "us", ("node", short), f"{short:,} entries"),
            (("meanwhile", short), f"median commit beside {short:,} entries", "ms", ("usual", short), "otherwise"),
            (("meanwhile", long), f"median commit beside {long:,} entries", "ms", ("usual", long), "otherwise")):
        value, peer_value = statistics.median(values[key]), statistics.median(values[peer_key])
        table.append({"benchmark": "CatchUp", "question": question, "value": value, "unit": unit, "peer": peer,
                      "peer_value": peer_value, "ratio": value / peer_value, "runs": len(values[key])})
    return table


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, required=True, help="the directory of repotxnd")
    parser.add_argument("--dir", type=Path, required=True, help="an empty directory with 2 GiB")
    parser.add_argument("--table", type=Path, required=True, help="file for the results as JSON")
    parser.add_argument("--rounds", type=int, default=5, help="rounds, of which the median is reported (5)")
    parser.add_argument("--quick", action="store_true", help="one round")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("expected a positive number of rounds")
    # Unwinds, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    short, long = 10_000, 100_000
    try:
        with checked_cluster(options.binaries, options.dir, lease="3s") as cluster:
            benchmark = Benchmark(cluster)
            for entries in [short, long] * (1 if options.quick else options.rounds):
                benchmark.run_round(entries)
        options.table.write_text(json.dumps(table_of(benchmark.values, short, long), indent=1) + "\n")
    except (BenchmarkError, OSError, RuntimeError) as error:
        print(f"catch_up_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
