"""Headless Chromium, driven through the DevTools protocol on a pipe. It can reach only 127.0.0.1."""
import base64
import contextlib
import json
import os
import select
import signal
import subprocess
import sys
import time

import e2e

FLAGS = ["--headless", "--remote-debugging-pipe", "--no-first-run", "--disable-gpu", "--disable-dev-shm-usage",
         "--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-extensions",
         "--disable-breakpad", "--no-pings", "--no-proxy-server", "--hide-scrollbars",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]


class Browser:
    """One tab. `events` collects what it reports, such as requests and console messages."""

    def __init__(self, child):
        self.child, self.buffer, self.last_id, self.events, self.session = child, b"", 0, [], None
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        for domain in ("Page", "Network", "Runtime", "Log"):
            self.call(domain + ".enable")

    def call(self, method, **params):
        self.last_id += 1
        request = {"id": self.last_id, "method": method, "params": params}
        if self.session:
            request["sessionId"] = self.session
        os.write(self.child.stdin.fileno(), json.dumps(request).encode() + b"\0")
        while True:
            while b"\0" not in self.buffer:
                is_ready = select.select([self.child.stdout], [], [], 90)[0]
                data = os.read(self.child.stdout.fileno(), 1 << 20) if is_ready else b""
                if not data:
                    e2e.fail(f"Chromium did not answer {method}")
                self.buffer += data
            text, self.buffer = self.buffer.split(b"\0", 1)
            message = json.loads(text)
            if message.get("id") == self.last_id:
                return message["result"] if "result" in message else e2e.fail(f"{method}: {message}")
            self.events.append(message)

    def reported(self, method):
        return [event["params"] for event in self.events if event.get("method") == method]

    def evaluate(self, expression):
        """Its value, or None if it throws."""
        result = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        return None if "exceptionDetails" in result else result["result"].get("value")

    def wait_for(self, expression):
        deadline = time.monotonic() + 60
        while not self.evaluate(expression):
            if time.monotonic() > deadline:
                e2e.fail(f"never true: {expression}\n{self.evaluate('document.body.innerText')}\n"
                         f"{self.reported('Log.entryAdded')}")
            time.sleep(0.05)

    def resize(self, width, height):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)

    def screenshot(self, path):
        with open(path, "wb") as file:
            file.write(base64.b64decode(self.call("Page.captureScreenshot")["data"]))


def open_tab(child, log):
    try:
        return Browser(child)
    except (AssertionError, BrokenPipeError):
        # A container or a chroot may deny the namespaces that the sandbox needs.
        with open(log, encoding="utf-8", errors="replace") as file:
            said = file.read()
        if "No usable sandbox" not in said and "Failed to move to new namespace" not in said:
            e2e.fail(f"Chromium did not start:\n{said}")
        print("skipped: Chromium has no right to create its sandbox")
        sys.exit(77)


@contextlib.contextmanager
def browser(base, env):
    # Chromium refuses to start its sandbox as root.
    flags = FLAGS + ["--no-sandbox"] * (os.geteuid() == 0) + ["--user-data-dir=" + os.path.join(base, "profile")]
    with open(os.path.join(base, "chromium.log"), "wb") as log:
        child = subprocess.Popen(["sh", "-c", 'exec chromium "$@" 3<&0 4>&1 </dev/null >&2', "sh", *flags], env=env,
                                 stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, start_new_session=True,
                                 preexec_fn=e2e.die_with_parent)
    try:
        yield open_tab(child, log.name)
    finally:
        os.killpg(child.pid, signal.SIGKILL)
        child.wait()
