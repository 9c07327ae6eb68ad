"""One bucket in SeaweedFS, behind a FaultProxy, for the nodes of a LocalCluster."""
import contextlib
import os
import time

import e2e
from s3_server import FaultProxy, S3Server

NAME = "packs"
PATIENCE_SECONDS = 60


def await_result(what, look, is_good=bool):
    """Repeats `look` until its result is good, and returns it."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not is_good(result := look()):
        assert time.monotonic() < deadline, f"waited {PATIENCE_SECONDS} s for {what}; last saw {result}"
        time.sleep(0.1)
    return result


def await_post(node, path, body=None):
    return await_result(f"{path} on node {node.name}", lambda: e2e.request(node.url, "POST", path, body),
                        lambda answer: answer[0] == 200)[1]


def cache_status(node, repository=None):
    return e2e.request(node.url, "GET", f"bucket?repository={repository}" if repository else "bucket", None, 30)[1]


def evict(nodes, repositories):
    """A follower may not know of the upload yet, and the background may be using a repository."""
    await_post(nodes[0], "bucket/upload")
    for node in nodes:
        for repository in repositories:
            await_post(node, "bucket/evict", {"repository": repository})


@contextlib.contextmanager
def service(base, seconds):
    """Yields (server, proxy, options of a node). SeaweedFS starts slowly, so the caller does its own setup before
    it calls await_writes(NAME)."""
    with S3Server(f"{base}/s3", seconds) as s3, FaultProxy(s3) as proxy:
        s3.request("PUT", NAME)
        # The nodes inherit this environment.
        for name in [name for name in os.environ if name.startswith("AWS_")]:
            del os.environ[name]
        os.environ.update(s3.environment)
        yield s3, proxy, ["--bucket", f"s3://{NAME}", "--bucket-endpoint", proxy.endpoint]
