"""Faults of etcd and of the links between the processes of a replicated store; played by cluster_faults."""
import time

import cluster_checks
import e2e
from cluster_scene import ANSWER_SECONDS, PATIENCE_SECONDS, etcd_leader
from local_cluster import wait_for

AWAY_SECONDS = 30        # of what is stopped: beyond any lease and patience
FOLLOW_SECONDS = 10      # until a node has what was acknowledged before


def kill_etcd_leader(scene):
    """SIGKILL of etcd's leader, of three members."""
    leader = etcd_leader(scene.cluster)
    began = time.monotonic()
    leader.kill()
    gap = scene.until_pushed(scene.nodes, began)
    scene.read_all(scene.nodes)
    leader.start()
    return f"pushes through every node after {gap:.2f} s"


def without_etcd(scene, seconds):
    """While nothing can be committed: reads go on, and whoever pushes hears soon that it cannot be. Returns the slowest answer."""
    until, told = time.monotonic() + seconds, []
    while time.monotonic() < until:
        scene.read_all(scene.nodes)
        told += scene.probe_all()
        if any(outcome == "acknowledged" for _, _, outcome, _ in told):
            e2e.fail(f"a push was acknowledged without etcd: {told}")
    slowest = max(told)
    if slowest[0] > ANSWER_SECONDS:
        e2e.fail(f"a push had no answer for {slowest[0]} s: {told}")
    return f"slowest answer {slowest[0]} s ({slowest[3]!r})"


def stop_etcd(scene):
    """All members of etcd die and come back half a minute later. All goes on by itself."""
    for member in scene.cluster.etcd:
        member.kill()
    told = without_etcd(scene, AWAY_SECONDS)
    for member in scene.cluster.etcd:
        member.start()
    return f"{told}; pushes through every node {scene.until_pushed(scene.nodes, time.monotonic()):.2f} s after its start"


def fill_etcd(scene):
    """Etcd says that its space is used up, and takes no writes until an operator has made room."""
    alarm = {"memberID": scene.etcd_call("/v3/maintenance/status", {})["header"]["member_id"], "alarm": "NOSPACE"}
    scene.etcd_call("/v3/maintenance/alarm", {"action": "ACTIVATE", **alarm})
    try:
        told = without_etcd(scene, 1)
    finally:
        scene.etcd_call("/v3/maintenance/alarm", {"action": "DEACTIVATE", **alarm})
    return f"{told}; pushes through every node {scene.until_pushed(scene.nodes, time.monotonic()):.2f} s after that"


def cut_link(scene, is_cut_there, is_cut_back):
    """Between the owner and one other node. The third makes the majority, and has what the cut one lacks."""
    owner, other, third = scene.roles()
    # There and back: both have called one another, and keep those connections.
    for node in (other, owner):
        wait_for("a hand-over", lambda node=node: scene.transfer(node)[0] == 200, PATIENCE_SECONDS)
    if is_cut_there:
        scene.links.cut(owner.name, other.name)
    if is_cut_back:
        scene.links.cut(other.name, owner.name)
    gap = scene.until_pushed([owner, third], time.monotonic())
    for node in (owner, third, owner):
        if (large := scene.large_push(node).finish())[0] != "acknowledged":
            e2e.fail(f"a large push through node {node.name}: {large}")
    scene.read_all(scene.nodes)
    seconds, _, outcome, reason = scene.probe(other)
    began = time.monotonic()
    cluster_checks.await_following(scene.cluster, FOLLOW_SECONDS)
    behind = time.monotonic() - began
    scene.links.heal()
    back = scene.until_pushed([other], time.monotonic())
    return (f"pushes after {gap:.2f} s; the node followed after {behind:.2f} s; a push through it: {outcome} {reason!r} after "
            f"{seconds} s, and {back:.2f} s after the link is back")


def cut_there(scene):
    """Nothing that the owner sends reaches one of the nodes."""
    return cut_link(scene, True, False)


def cut_back(scene):
    """Nothing that one of the nodes sends reaches the owner."""
    return cut_link(scene, False, True)


def cut_both_ways(scene):
    """The owner and one of the nodes do not reach one another."""
    return cut_link(scene, True, True)


def cut_from_etcd(scene):
    """What the owner sends to etcd waits on its way, a commit too, and arrives when another node owns the log."""
    owner, *others = scene.roles()
    scene.links.cut(owner.name, "etcd")
    push = scene.large_push(owner)
    push.finish_behind()
    began = time.monotonic()
    wait_for("another owner", lambda: any(node.status().get("writes_here") for node in others), PATIENCE_SECONDS)
    gap = scene.until_pushed(others, began)
    scene.read_all(scene.nodes)
    outcome, reason = push.answer()
    scene.links.heal()
    back = scene.until_pushed([owner], time.monotonic())
    if push.seconds > ANSWER_SECONDS:
        e2e.fail(f"the push to the owner had no answer for {push.seconds:.1f} s: {outcome} {reason!r}")
    return (f"pushes through the others after {gap:.2f} s; the one under way: {outcome} {reason!r} after {push.seconds:.1f} s; "
            f"through the old owner {back:.2f} s after the link is back")


def cut_from_nodes(scene):
    """The owner reaches etcd but no other node: it cannot bring payload anywhere, and another is to own the log."""
    owner, *others = scene.roles()
    for other in others:
        scene.links.cut_both(owner.name, other.name)
    began = time.monotonic()
    gap = scene.until_pushed(others, began)
    scene.links.heal()
    back = scene.until_pushed([owner], time.monotonic())
    return f"pushes through the others after {gap:.2f} s, through the old owner {back:.2f} s after the links are back"


OF_ETCD = (kill_etcd_leader, stop_etcd, fill_etcd)
OF_LINKS = (cut_there, cut_back, cut_both_ways, cut_from_etcd, cut_from_nodes)
