"""Nodes that come, go and are replaced while clients push; played by cluster_faults."""
import json
import os
import shutil
import time

import cluster_checks
import e2e
from cluster_clients import Metronome
from cluster_scene import PATIENCE_SECONDS
from local_cluster import ask, wait_for

CHANGES = 6


def change(scene, verb, node, **more):
    """What the store answers to a change of its members, as soon as it is made; any node takes the request."""
    asked, refusals = scene.cluster.owner() or scene.nodes[0], []

    def is_made():
        status, text = ask(asked.url, f"/api/cluster/{verb}", PATIENCE_SECONDS, "POST", json.dumps({"node": node.name, **more}))
        refusals.append(text)
        return status == 200

    try:
        wait_for(f"{verb} of node {node.name}", is_made, PATIENCE_SECONDS)
    except RuntimeError as reason:
        e2e.fail(f"{reason}; the last answer: {refusals[-1]}")
    return json.loads(refusals[-1])


def start_new(scene):
    """A node that nobody has heard of yet."""
    node = scene.cluster.grow()
    scene.probes[node.name] = Metronome(scene.shared, f"probe-{node.name}", timeout=2)
    node.start()
    wait_for(f"node {node.name}", lambda: node.status().get("member") is False, PATIENCE_SECONDS)
    if ask(node.url, "/readyz")[0] != 503:
        e2e.fail(f"node {node.name} is ready and no member")
    return node


def replace_node(scene):
    """One of three nodes is gone for ever; a new one takes its place while clients push, and owns the log after that."""
    _, other, lost = scene.roles()
    lost.kill()
    scene.nodes.remove(lost)
    shutil.rmtree(lost.store)
    began = time.monotonic()
    new = start_new(scene)
    change(scene, "replace", lost, by=new.name)
    scene.nodes.append(new)
    took = time.monotonic() - began
    cluster_checks.await_following(scene.cluster)
    scene.hand_to(new)
    gap = scene.until_pushed([new, other], time.monotonic())
    return f"a member after {took:.2f} s; it owned the log {gap:.2f} s later"


def members_race(scene):
    """The members change again and again in the middle of large pushes: none of these fails."""
    owner, _, third = scene.roles()
    for _ in range(CHANGES // 2):
        for verb in ("remove", "add"):
            push = scene.large_push(owner)
            push.finish_behind()
            change(scene, verb, third)
            if (told := push.answer())[0] != "acknowledged":
                e2e.fail(f"a push during {verb} of node {third.name}: {told}")
    return f"{CHANGES} changes; the record is configuration {owner.status()['configuration']}"


def drain_owner(scene):
    """The owner is drained and stopped, as for an update of its machine: pushes go on. Then it may own the log again."""
    owner, *others = scene.roles()
    binary = os.path.join(os.path.dirname(scene.cluster.binary), "repotxn")

    def cluster(*words):
        _, out, _ = e2e.run([binary, "--server", others[0].url, "--json", "cluster", *words], dict(os.environ))
        return json.loads(out)

    wait_for("leave to stop", lambda: cluster("drain", owner.name).get("may_stop"), PATIENCE_SECONDS)
    if scene.transfer(owner)[0] == 200:
        e2e.fail("a drained node was given the log")
    began = time.monotonic()
    if owner.stop() != 0:
        e2e.fail(f"node {owner.name} did not end cleanly")
    gap = scene.until_pushed(others, began)
    owner.start()
    wait_for(f"node {owner.name}", owner.is_ready, PATIENCE_SECONDS)
    cluster("undrain", owner.name)
    scene.hand_to(owner)
    return f"pushes go on {gap:.2f} s after the stop"


SCENARIOS = (replace_node, members_race, drain_owner)
