"""What `cluster_chaos --bucket` adds: idle repositories, a reader node, the faults of the bucket, and their checks."""
import contextlib
import pathlib
import random
import shutil
import time

import cluster_balancer
import cluster_checks
import e2e
from shared_bucket import NAME, await_post, await_result, cache_status, evict
from cluster_history import Read
from cluster_injection import Effect, Faults
from cluster_workload import MAIN, Reader

# As KINDS of cluster_chaos. The target of a fault of an object is the node that has the last copy.
KINDS = {
    "bucket_outage": None, "long_bucket_outage": None, "slow_bucket": None, "cut_responses": None, "lost_replies": None,
    "corrupt_downloads": None, "corrupt_uploads": None, "damaged_object": "follower", "deleted_object": "owner",
}
OPTIONS = ["--cache-size", "2M", "--bucket-settle", "1s", "--bucket-grace", "2s"]
IDLE = [f"idle/r{number}" for number in range(10)]
IDLE_BYTES = 500 << 10
COUNTERS = ("uploaded_bytes", "evicted_bytes", "downloaded_bytes", "deleted_bytes")


class Visitor(Reader):
    """Uses the idle repositories, which together exceed every cache."""

    def __init__(self, workload, number, reader):
        super().__init__(workload, number)
        self.reader = reader

    def step(self):
        action = self.random.choices((self.clone, self.clone_on_reader, self.push, self.repack), (30, 25, 35, 10))[0]
        action(self.random.choice(IDLE))

    def push(self, repository):
        self.workload.push(self.random, repository, {f"refs/heads/{self.name}": self.commit()}, force=True)

    def repack(self, repository):
        e2e.request(self.workload.balancer.url, "POST", f"repositories/{repository}/-/housekeeping", {"all": True}, 90)

    def clone_on_reader(self, repository):
        """Git checks the objects. The refs are not recorded, since only the balancer sees whether they may be stale."""
        directory = f"{self.workload.base}/mirrors/{self.name}/clone.git"
        name, began, ended, code, _, err = self.workload.git(
            self.random, "clone", "-q", "--bare", "--template=", f"{self.reader.url}/{repository}.git", directory)
        self.workload.reads.append(Read(name, "the reader", began, ended, {}, error=f"reader: {err}" if code else ""))
        shutil.rmtree(directory, ignore_errors=True)


def packs_on(node):
    return list(pathlib.Path(node.store, "repositories/@id").glob("*/*/objects/pack/*.pack"))


def claim(node):
    await_post(node, "bucket/claim", {"confirm": cache_status(node)["prefix"].split("/")[1][:12]})


class BucketFaults(Faults):
    def __init__(self, s3, proxy, flags, *arguments):
        super().__init__(*arguments)
        self.s3, self.proxy = s3, proxy
        self.reader = self.cluster.grow(reader=True)
        self.reader.command += [*flags, "--cache-size", "1M"]
        self.counters = {}     # by process, because a restart resets them

    def nodes(self):
        return [*self.cluster.nodes, self.reader]

    def create(self, repository, size):
        oid = self.workload.workshop.commit(repository, [], self.random, self.random.randbytes(size))
        assert self.workload.push(self.random, repository, {"refs/heads/main": oid}), self.workload.pushes[-1].error

    @contextlib.contextmanager
    def prepared(self):
        """Fills the bucket, and then runs the reader around a block."""
        # Each use of that repository downloads all of it.
        self.workload.large_bytes = (20 << 10, 60 << 10)
        # The other clients slow down, so that the machine also has time for the bucket and the reader.
        self.workload.groups = [(kind, count, 3 * seconds) for kind, count, seconds in self.workload.groups]
        self.workload.groups.append((lambda *client: Visitor(*client, self.reader), 4, 0.5))
        for repository in IDLE:
            self.create(repository, IDLE_BYTES)
        self.create("purged", 1000)
        self.s3.await_writes(NAME)
        await_post(self.cluster.nodes[0], "bucket/upload")
        # The members pass this on, so that later owners delete what they inherit.
        claim(self.cluster.nodes[0])
        # Fetches pin the packs that a repack replaces for longer than a short run takes.
        e2e.request(self.workload.balancer.url, "DELETE", "repositories/purged", None)
        await_post(self.cluster.nodes[0], "purge", {"repository": "purged"})
        self.workload.pushes.pop()
        cluster_checks.await_equal(self.cluster)
        cluster_balancer.add_certificate(self.cluster, self.reader, self.workload.env)
        self.reader.start()
        try:
            await_result("the reader", lambda: self.reader.is_ready() and self.is_over())
            status = cache_status(self.reader)
            assert not (packs_on(self.reader) or status["evicted_bytes"] or status["downloaded_bytes"]), \
                f"the new node has copied uploaded packs: {packs_on(self.reader)} {status}"
            yield
        finally:
            self.reader.kill()

    def is_over(self):
        assert self.reader.is_running(), f"the reader has exited:\n{cluster_checks.tail(self.reader.log)}"
        statuses = {(node.name, node.pid): cache_status(node) for node in self.nodes()}
        self.counters |= {process: status for process, status in statuses.items() if "state" in status}
        return (all(status.get("is_reachable") for status in statuses.values())
                and self.reader.is_ready() and self.reader.status().get("follows"))

    def totals(self):
        self.is_over()
        return {name: sum(status[name] for status in self.counters.values()) for name in COUNTERS}

    def await_coverage(self):
        totals = await_result("every kind of work on the bucket", self.totals, lambda totals: all(totals.values()))
        print("bucket: " + ", ".join(f"{name} {value}" for name, value in totals.items()))
        print(f"requests to it: {dict(self.proxy.counts)}; with a fault: {dict(self.proxy.faults)}")

    def finish(self):
        """Checks the objects, and leaves every node with all packs and without the bucket."""
        scrub = await_post(self.cluster.owner(), "scrub")
        assert not scrub["damaged"], scrub["summary"]
        await_result("a status without problems", lambda: [cache_status(node)["problems"] for node in self.nodes()],
                     lambda problems: not any(problems))
        e2e.post(self.workload.balancer.url, "bucket/detach", None)
        self.proxy.set_mode("outage")
        assert self.reader.stop(120) == 0, cluster_checks.tail(self.reader.log)
        cluster_checks.fsck_all(self.reader.store, self.workload.env)

    @contextlib.contextmanager
    def etcd_restored(self, node):
        with super().etcd_restored(node) as effect:
            yield effect
        # The manual asks for these steps after a move of etcd.
        if effect.detail:
            claim(node)
            with self.wiped_disk(self.reader):
                pass

    @contextlib.contextmanager
    def proxy_mode(self, mode, share=1.0, method=None):
        """Lasts until it has hit a request."""
        def is_main_evicted():
            return not all(cache_status(node, MAIN).get("is_cached") for node in self.cluster.nodes)

        rng, before = random.Random(self.random.random()), self.proxy.faults[mode]
        self.proxy.set_mode(mode, only=lambda used, _: method in (None, used) and rng.random() < share)
        try:
            yield Effect(f"{mode}, {share:.0%} of requests", excuses_pushes=is_main_evicted)
            await_result(f"a request in the mode {mode}", lambda: self.proxy.faults[mode] > before)
        finally:
            self.proxy.set_mode(None)

    def share(self):
        return self.random.choice((0.3, 0.6, 1.0))

    def bucket_outage(self, _):
        return self.proxy_mode(self.random.choice(("outage", "hang", "503")))

    @contextlib.contextmanager
    def long_bucket_outage(self, node):
        """Outlasts the retries."""
        with self.bucket_outage(node) as effect:
            yield effect
            await_result("a status that names the outage",
                         lambda: [e2e.request(one.url, "GET", "status", None) for one in self.nodes()],
                         lambda statuses: "bucket_unreachable" in str(statuses))

    def slow_bucket(self, _):
        self.proxy.delay = self.random.uniform(0.05, 0.5)
        return self.proxy_mode("slow")

    def cut_responses(self, _):
        return self.proxy_mode("cut", self.share())

    def lost_replies(self, _):
        return self.proxy_mode("lost", self.share())

    def corrupt_downloads(self, _):
        return self.proxy_mode("corrupt", self.share())

    def corrupt_uploads(self, _):
        return self.proxy_mode("corrupt-upload", self.share(), "PUT")

    def damaged_object(self, node):
        def flip(key, content):
            # A listing shows the change only by its time, which is in whole seconds.
            time.sleep(1)
            self.s3.put(NAME, key, content[:-2000] + bytes([content[-2000] ^ 1]) + content[-1999:])
        return self.bad_object(node, flip)

    def deleted_object(self, node):
        return self.bad_object(node, lambda key, _: self.s3.delete(NAME, key))

    @contextlib.contextmanager
    def bad_object(self, holder, damage):
        """Damages the object of a pack that only `holder` has. That node must keep it until it is uploaded again."""
        def read_on(node):
            status, answer = e2e.request(node.url, "GET", f"repositories/{repository}/-/tree", None)
            assert status == 200, f"{repository} on node {node.name}: {answer}"

        repository = f"hurt/r{next(self.workload.numbers)}"
        self.create(repository, 100 << 10)
        evict(self.nodes(), [repository])
        identity = e2e.request(holder.url, "GET", f"repositories/{repository}", None)[1]["id"]
        prefix = cache_status(holder)["prefix"] + identity
        objects = {key: self.s3.get(NAME, key) for key in self.s3.list(NAME, prefix)}
        # An eviction begins with this listing, so none can have passed its check before the damage.
        self.proxy.set_mode("hang", only=lambda method, target: method == "LIST" and identity in target)
        try:
            await_result("the download", lambda: read_on(holder) or cache_status(holder, repository)["is_cached"])
            for key, content in objects.items():
                damage(key, content)
        finally:
            self.proxy.set_mode(None)
        # The node's attempt to evict, or a read elsewhere, leads to a repair even without the scrubber.
        finder = self.random.choice(("scrub", "scrub", "eviction", "read"))
        if finder == "scrub":
            scrub = await_post(await_result("an owner", self.cluster.owner), f"scrub?repository={repository}")
            assert not scrub["damaged"], scrub["summary"]
        elif finder == "eviction":
            e2e.request(holder.url, "POST", "bucket/evict", {"repository": repository})
        else:
            read_on(self.reader)
        yield Effect(f"found by {finder}")
        await_result("a new object", lambda: self.s3.list(NAME, prefix).keys() - objects.keys())
        evict(self.nodes(), [repository])
        read_on(holder)
