"""An S3 service for tests, and a proxy that makes it fail. Both listen on loopback only.

    with S3Server(directory) as s3, FaultProxy(s3.endpoint) as proxy:
        s3.make_bucket("packs")
        env = e2e.environment(home) | s3.environment | {"AWS_ENDPOINT_URL": proxy.endpoint}
        proxy.set_mode("cut", times=2)
"""
import collections
import contextlib
import hashlib
import hmac
import http.client
import http.server
import json
import os
import pathlib
import secrets
import socket
import subprocess
import sys
import threading
import time
import urllib.parse
from xml.etree import ElementTree

import e2e

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "scripts"))
from local_cluster import free_ports

REGION = "us-east-1"
PARTS = ("master", "volume", "filer", "s3")


def seaweedfs():
    """The path of `weed`. Without one, the test ends as skipped."""
    program = os.environ.get("REPOTXN_SEAWEEDFS")
    if not program:
        print("skipped: REPOTXN_SEAWEEDFS is not set; see scripts/setup --seaweedfs")
        sys.exit(77)
    return program


class S3Client:
    """Shares no code with the product, so that it can check what the product has stored."""

    def __init__(self, endpoint, access_key, secret_key):
        self.endpoint, self.access_key, self.secret_key = endpoint, access_key, secret_key
        # The endpoint is included, so that a program with these keys cannot fall back to Amazon's.
        self.environment = {
            "AWS_ENDPOINT_URL": endpoint, "AWS_REGION": REGION,
            "AWS_ACCESS_KEY_ID": access_key, "AWS_SECRET_ACCESS_KEY": secret_key,
            "AWS_CONFIG_FILE": os.devnull, "AWS_SHARED_CREDENTIALS_FILE": os.devnull}

    def request(self, method, path, query=None, body=b""):
        """Sends a signed request, and returns the body of its successful reply."""
        path = urllib.parse.quote("/" + path)
        query = urllib.parse.urlencode(sorted((query or {}).items()), quote_via=urllib.parse.quote)
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        headers = {"host": urllib.parse.urlsplit(self.endpoint).netloc, "x-amz-content-sha256": digest,
                   "x-amz-date": now}
        names, scope = ";".join(headers), f"{now[:8]}/{REGION}/s3/aws4_request"
        canonical = "\n".join([method, path, query, *map(":".join, headers.items()), "", names, digest])
        signed = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256(canonical.encode()).hexdigest()])
        key = b"AWS4" + self.secret_key.encode()
        for part in (*scope.split("/"), signed):
            key = hmac.digest(key, part.encode(), "sha256")
        headers["authorization"] = (f"AWS4-HMAC-SHA256 Credential={self.access_key}/{scope}, "
                                    f"SignedHeaders={names}, Signature={key.hex()}")
        with contextlib.closing(http.client.HTTPConnection(headers["host"], timeout=60)) as connection:
            connection.request(method, f"{path}?{query}", body, headers)
            reply = connection.getresponse()
            content = reply.read()
        if reply.status >= 300:
            e2e.fail(f"{method} {path} got {reply.status}: {content[:500]!r}")
        return content

    def make_bucket(self, bucket):
        self.request("PUT", bucket)

    def list(self, bucket, prefix=""):
        """The size of each object, by key."""
        sizes, query = {}, {"list-type": "2", "prefix": prefix}
        while True:
            page = ElementTree.fromstring(self.request("GET", bucket, query))
            sizes |= {row.findtext("{*}Key"): int(row.findtext("{*}Size")) for row in page.iterfind("{*}Contents")}
            if page.findtext("{*}IsTruncated") != "true":
                return sizes
            query["continuation-token"] = page.findtext("{*}NextContinuationToken")

    def uploads(self, bucket):
        """The keys of unfinished multipart uploads."""
        page = ElementTree.fromstring(self.request("GET", bucket, {"uploads": ""}))
        return [row.findtext("{*}Key") for row in page.iterfind("{*}Upload")]

    def get(self, bucket, key):
        return self.request("GET", f"{bucket}/{key}")

    def put(self, bucket, key, content):
        self.request("PUT", f"{bucket}/{key}", body=content)

    def delete(self, bucket, key):
        self.request("DELETE", f"{bucket}/{key}")


class S3Server(S3Client):
    """SeaweedFS with its data in `directory`. It dies after `seconds`, and with the thread that entered it."""

    def __init__(self, directory, seconds=1800):
        self.program, self.directory = seaweedfs(), pathlib.Path(directory).resolve()
        names = [f"{part}.port{kind}" for part in PARTS for kind in ("", ".grpc")]
        self.ports = dict(zip(names, free_ports(len(names))))
        super().__init__(f"http://127.0.0.1:{self.ports['s3.port']}", "tester", secrets.token_hex(20))
        self.child = None
        self.limit = threading.Timer(seconds, lambda: self.child.kill())
        self.limit.daemon = True

    def __enter__(self):
        self.directory.mkdir(parents=True, exist_ok=True)
        (self.directory / "s3.json").write_text(json.dumps({"identities": [{
            "name": "tester", "actions": ["Admin", "Read", "Write", "List"],
            "credentials": [{"accessKey": self.access_key, "secretKey": self.secret_key}]}]}))
        command = [
            self.program, "-logtostderr", "server", f"-dir={self.directory}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
            "-master.telemetry=false", "-master.peers=none", "-volume.max=200", "-volume.minFreeSpace=0",
            "-filer.localSocket=filer.sock", "-s3", "-s3.config=s3.json", "-s3.iam=false", "-s3.port.iceberg=0",
            "-s3.localSocket=s3.sock", *(f"-{name}={port}" for name, port in self.ports.items())]
        with open(self.directory / "log", "ab") as log:
            self.child = subprocess.Popen(
                command, cwd=self.directory, env={"HOME": str(self.directory), "TMPDIR": str(self.directory)},
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True,
                preexec_fn=e2e.die_with_parent)
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self.limit.start()
            self.wait_for(lambda: self.request("GET", ""))
            on_failure.pop_all()
        return self

    def __exit__(self, *_):
        self.limit.cancel()
        self.child.kill()
        self.child.wait()
        # No option moves these sockets into the directory.
        for part in PARTS:
            pathlib.Path(f"/tmp/seaweedfs-{part}-grpc-{self.ports[part + '.port.grpc']}.sock").unlink(missing_ok=True)

    def make_bucket(self, bucket):
        super().make_bucket(bucket)
        self.await_writes(bucket)

    def await_writes(self, bucket):
        """Waits until the bucket takes writes promptly."""
        # SeaweedFS 4.18 takes one write and then stalls until it is 15 seconds old. See its pull request 9092.
        for _ in range(2):
            self.wait_for(lambda: self.put(bucket, "probe", bytes(4096)))
        self.delete(bucket, "probe")

    def wait_for(self, request):
        deadline = time.monotonic() + 90
        while True:
            try:
                return request()
            except (OSError, AssertionError) as error:
                if self.child.poll() is not None or time.monotonic() > deadline:
                    e2e.fail(f"SeaweedFS did not start: {error}; see {self.directory / 'log'}")
                time.sleep(0.05)


class FaultProxy:
    """Forwards to the endpoint `upstream` until it is closed, or its `with` block ends.

    `counts` has the number of requests by method, with listings as "LIST", and `faults` those that each mode has hit.
    `requests` lists them as (method, target).
    """

    MODES = {
        None: "forwards faithfully",
        "outage": "closes the connection without forwarding",
        "hang": "neither forwards nor answers until the mode changes",
        "503": "answers SlowDown without forwarding",
        "slow": "waits `delay` seconds before a reply, and before each 64 KiB of its body",
        "cut": "closes the connection halfway through the body of a reply",
        "lost": "forwards, and closes the connection instead of replying",
        "corrupt": "flips a bit in each download of an object",
        "corrupt-upload": "flips a bit in the body of a request",
    }

    def __init__(self, upstream):
        self.upstream = urllib.parse.urlsplit(getattr(upstream, "endpoint", upstream)).netloc
        self.counts, self.faults, self.requests = collections.Counter(), collections.Counter(), []
        self.mode, self.times, self.only, self.delay = None, None, None, 0.05
        self.changed = threading.Condition()
        self.server = _ProxyServer(("127.0.0.1", 0), _ProxyHandler)
        self.server.proxy = self
        self.endpoint = f"http://127.0.0.1:{self.server.server_address[1]}"
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.set_mode("outage")
        self.server.shutdown()
        self.server.server_close()

    def set_mode(self, mode, times=None, only=None):
        """Applies one of MODES to the next `times` requests, or to all, for which `only(method, target)` holds."""
        assert mode in self.MODES, mode
        with self.changed:
            self.mode, self.times, self.only = mode, times, only
            self.changed.notify_all()

    def mode_for(self, method, target):
        if method == "GET" and urllib.parse.urlsplit(target).query:
            method = "LIST"
        with self.changed:
            self.counts[method] += 1
            self.requests.append((method, target))
            mode = self.mode
            if mode is None or self.times == 0 or (self.only and not self.only(method, target)):
                return None
            if mode == "corrupt" and method != "GET":
                return None
            if self.times is not None:
                self.times -= 1
            self.faults[mode] += 1
            self.changed.wait_for(lambda: self.mode != "hang")
            return mode


def _flipped(content):
    damaged = bytearray(content)
    if damaged:
        damaged[len(damaged) // 2] ^= 1
    return damaged


class _ProxyServer(http.server.ThreadingHTTPServer):
    request_queue_size = socket.SOMAXCONN


class _ProxyHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        self.upstream = http.client.HTTPConnection(self.server.proxy.upstream, timeout=60)
        # Tests kill and cancel clients in the middle of a request.
        with contextlib.closing(self.upstream), contextlib.suppress(OSError, http.client.HTTPException):
            super().handle()

    def forward(self):
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        mode = self.server.proxy.mode_for(self.command, self.path) if len(body) == length else "outage"
        self.close_connection |= mode in ("outage", "hang", "lost", "cut")
        if mode == "503":
            self.reply(mode, 503, [], b"<Error><Code>SlowDown</Code><Message>Injected.</Message></Error>")
        elif mode not in ("outage", "hang"):
            # The Host header stays as it is, because it is signed.
            self.upstream.request(self.command, self.path, _flipped(body) if mode == "corrupt-upload" else body,
                                  dict(self.headers))
            reply = self.upstream.getresponse()
            content = reply.read()
            if mode != "lost":
                self.reply(mode, reply.status, reply.getheaders(), content)

    do_GET = do_PUT = do_POST = do_DELETE = forward

    def reply(self, mode, status, headers, content):
        if mode == "slow":
            time.sleep(self.server.proxy.delay)
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        if mode == "cut":
            content = content[:len(content) // 2]
        elif mode == "corrupt" and status < 300:
            content = _flipped(content)
        for offset in range(0, len(content), 1 << 16):
            if mode == "slow" == self.server.proxy.mode:
                time.sleep(self.server.proxy.delay)
            self.wfile.write(content[offset:offset + (1 << 16)])
