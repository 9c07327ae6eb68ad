"""Clients that share one ref, write the same few values to it at every node, and record every answer.

A refusal, and a write that is said to change nothing, count as reads of the value that they imply. A write that is
said not to have committed is left out, so any effect of it is a violation.
"""
import collections
import contextlib
import http.client
import itertools
import json
import random
import re
import urllib.parse

import cluster_clients
from cluster_history import Finding
from linearizability import ANY, UNANSWERED, Operation, first_violation

REPOSITORY = "team/registers"
ABSENT = "absent"
ANSWER_SECONDS = 60


def call(node, method, ref, body=None, headers=None):
    """Returns (status, fields). The status is 0 if nothing was sent, and None if no answer came."""
    connection = http.client.HTTPConnection(urllib.parse.urlsplit(node.url).netloc, timeout=ANSWER_SECONDS)
    status = 0
    with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
        connection.connect()
        status = None
        connection.request(method, f"/api/repositories/{REPOSITORY}/-/{ref}", body and json.dumps(body), headers or {})
        answer = connection.getresponse()
        text = answer.read()
        return answer.status, json.loads(text) if text.startswith(b"{") else {}
    return status, {}


class Registers:
    def __init__(self, workload, nodes):
        self.workload, self.nodes = workload, list(nodes)
        self.histories = collections.defaultdict(list)
        self.commits, self.keyed, self.findings = [], [], []
        self.answers, self.numbers = collections.Counter(), itertools.count()
        self.move_on()

    def move_on(self):
        """Takes a new ref, because the unanswered writes that gather on one would come to explain any value."""
        self.ref = f"refs/heads/register{next(self.numbers)}"

    def create(self):
        rng = random.Random(self.workload.seed)
        self.commits = [self.workload.workshop.commit(f"value {n}", [], rng) for n in range(2)]
        push = self.workload.send(rng, REPOSITORY, dict(zip(("refs/heads/main", "refs/heads/other"), self.commits)))
        assert not push.error, push.error

    def record(self, ref, kind, node, began, before, after):
        ended = UNANSWERED if kind == "unanswered" else self.workload.now()
        text = f"{began:.3f}-{ended:.3f} {kind} at {node.name}: {before[:6]} > {after[:6]}"
        self.histories[ref].append(Operation(began, ended, before, after, text))
        self.answers[kind] += 1

    def read(self, node):
        ref, began = self.ref, self.workload.now()
        status, fields = call(node, "GET", ref, headers={"Repotxn-Strict": "true"})
        if status in (200, 404):
            self.record(ref, "read", node, began, *2 * [fields.get("value", ABSENT)])

    def write(self, node, value, expected=ANY, is_keyed=False):
        """Returns whether it was acknowledged."""
        ref, began = self.ref, self.workload.now()
        body = {"value": value} | ({} if expected == ANY else {"expected": expected})
        request = ("DELETE", ref, None) if body == {"value": ABSENT} else ("PUT", ref, body)
        request += ({"Idempotency-Key": f"key{next(self.numbers)}"} if is_keyed else {},)
        status, fields = call(node, *request)
        found = ABSENT if status == 404 else fields.get("error", {}).get("detail", {}).get("found")
        if status is None or fields.get("outcome") == "unknown":
            self.record(ref, "unanswered", node, began, expected, value)
        elif status == 200 and fields["lsn"] == 0:
            self.record(ref, "unchanged", node, began, value, value)
        elif status == 200:
            self.record(ref, "written", node, began, expected, value)
            if is_keyed:
                self.keyed.append((request, fields["lsn"]))
        elif found:
            self.record(ref, "refused", node, began, found, found)
        return status == 200

    def repeat(self, node):
        """Sends the newest committed request with a key again."""
        for request, lsn in self.keyed[-1:]:
            status, fields = call(node, *request)
            self.answers["repeated"] += 1
            if fields.get("outcome", "unknown") != "unknown" and fields.get("lsn") != lsn:
                self.findings.append(Finding("outcome denied", f"LSN {lsn}, but {node.name} says {status} {fields}"))

    def push(self, node, value, rng):
        ref = self.ref
        spec = f":{ref}" if value == ABSENT else f"+{value}:{ref}"
        _, began, _, code, _, err = self.workload.git(rng, "push", f"{node.url}/{REPOSITORY}.git", spec,
                                                      git_dir=self.workload.workshop.git_dir)
        outcome, _ = cluster_clients.outcome_of(code, err)
        # Git also prints this after some failures.
        if code == 0 and "Everything up-to-date" in err:
            self.record(ref, "unchanged", node, began, value, value)
        elif outcome != "refused":
            self.record(ref, "pushed" if code == 0 else "unanswered", node, began, ANY, value)
        elif found := re.search(r"is at ([0-9a-f]{40}) but expected", err):
            self.record(ref, "refused", node, began, found[1], found[1])

    def check(self):
        """Returns the findings."""
        for self.ref, history in list(self.histories.items()):
            self.read(self.nodes[0])
            if wrong := first_violation(history, ABSENT):
                earlier = [one.text for one in history if one.began <= wrong.ended and one is not wrong]
                self.findings.append(Finding("not linearizable", f"{self.ref}: {wrong.text}, after {earlier[-8:]}"))
        print("answers checked for linearizability: " + ", ".join(f"{n} {kind}" for kind, n in self.answers.items()))
        return self.findings


class RegisterClient:
    """Stays with one node, which it reaches even while the balancer avoids it."""

    def __init__(self, registers, node, workload, number):
        self.registers, self.node = registers, node
        self.random = random.Random(f"{workload.seed}/register/{node.name}/{number}")

    def step(self):
        registers, node, rng = self.registers, self.node, self.random
        value, expected = rng.choices([*registers.commits, ABSENT], k=2)
        rng.choices((lambda: registers.write(node, value, rng.choice((ANY, expected)), rng.random() < 0.3),
                     lambda: registers.read(node), lambda: registers.repeat(node),
                     lambda: registers.push(node, value, rng)), (60, 20, 10, 10))[0]()
