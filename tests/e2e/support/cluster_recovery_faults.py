"""What an operator's commands mend in a replicated store: an etcd from a backup, a node that differs; played by cluster_faults.

The scenes need one member of etcd alone."""
import json
import os
import shutil
import time

import cluster_checks
import e2e
from cluster_clients import BEAT_REPOSITORY
from cluster_scene import PATIENCE_SECONDS
from local_cluster import ask, wait_for

REFUSED_SECONDS = 10     # until the nodes have found out that etcd knows less than they


def command(scene, node, *words, codes=(0,)):
    """What `repotxn --server` says; its exit code is one of `codes`."""
    program = os.path.join(os.path.dirname(scene.cluster.binary), "repotxn")
    code, out, err = e2e.run([program, "--server", node.url, *words], scene.shared.env, timeout=120, check=False)
    if code not in codes:
        e2e.fail(f"{' '.join(words)} ended with {code}: {out.decode()} {err}")
    return out.decode()


def save_etcd(cluster, env):
    """Returns the path of a new snapshot."""
    backup = os.path.join(cluster.directory, "backup")
    e2e.run(["etcdctl", "--endpoints", cluster.endpoints[0], "snapshot", "save", backup], {**env, "ETCDCTL_API": "3"})
    return backup


def put_back(cluster, env, backup, token=None):
    """Each member of etcd begins with a backup. A new `token` gives them another cluster id."""
    for member in cluster.etcd:
        member.kill()
    for member in cluster.etcd:
        if token:
            member.command[member.command.index("--initial-cluster-token") + 1] = token
        options = {name: member.command[member.command.index(name) + 1] for name in (
            "--data-dir", "--name", "--initial-cluster", "--initial-cluster-token", "--initial-advertise-peer-urls")}
        shutil.rmtree(options["--data-dir"])
        e2e.run(["etcdctl", "snapshot", "restore", backup, *(word for option in options.items() for word in option)],
                {**env, "ETCDCTL_API": "3"})
    os.remove(backup)
    for member in cluster.etcd:
        member.start()
    wait_for("etcd", lambda: all(ask(f"http://{one}", "/health")[0] == 200 for one in cluster.endpoints), PATIENCE_SECONDS)


def restore_etcd(scene):
    """Etcd is put back to a backup: no node writes until `cluster restore`, and then everything acknowledged is there."""
    backup = save_etcd(scene.cluster, scene.shared.env)
    for _ in range(3):
        scene.until_pushed(scene.nodes, time.monotonic())
    known = max(node.status()["committed_lsn"] for node in scene.nodes)
    put_back(scene.cluster, scene.shared.env, backup)

    def nobody_writes():
        return not any(node.status().get("writes_here") for node in scene.nodes)

    wait_for("nodes that do not write", nobody_writes, REFUSED_SECONDS)
    status = json.loads(command(scene, scene.nodes[1], "cluster", "status", "--json", codes=(1,)))
    if not any("restored from a backup" in risk for risk in status["risks"]):
        e2e.fail(f"etcd ends at {status['head_lsn']} of {known}, and at risk is {status['risks']}")
    outcome = scene.probe(scene.nodes[0])
    if outcome[2] == "acknowledged":
        e2e.fail(f"a push was acknowledged before the sequencer knew what the nodes know: {outcome}")
    began = time.monotonic()
    command(scene, scene.nodes[2], "cluster", "restore")
    took = time.monotonic() - began
    if (head := scene.nodes[0].status()["head_lsn"]) < known:
        e2e.fail(f"the log ends at {head}, and a node had {known}")
    gap = scene.until_pushed(scene.nodes, began)
    return f"{known - status['head_lsn']} entries put back in {took:.2f} s, pushes through every node after {gap:.2f} s"


def repair_node(scene):
    """One node gets a file behind its back: `cluster verify` names it, `cluster repair` mends it, while clients push."""
    owner, other, third = scene.roles()
    told = command(scene, other, "cluster", "verify")
    if "identical at LSN" not in told or "not compared" in told:
        e2e.fail(f"nodes that are alike: {told}")
    third.stop()  # its log would write the file again
    repository = os.path.realpath(os.path.join(third.store, "repositories", f"{BEAT_REPOSITORY}.git"))
    # The node would repair a file of its inventory as soon as the repository is used.
    with open(os.path.join(repository, "stray"), "w", encoding="ascii") as file:
        file.write("stray\n")
    usual = third.command
    third.command = [*usual, "--scrub-interval", "off"]  # or it repairs the file by itself
    third.start()
    third.command = usual
    cluster_checks.await_following(scene.cluster)
    told = command(scene, owner, "cluster", "verify", codes=(1,))
    if f"repository {BEAT_REPOSITORY}, stray" not in told or f"on {third.name}\n" not in told:
        e2e.fail(f"node {third.name} has another file: {told}")
    began = time.monotonic()
    command(scene, owner, "cluster", "repair", third.name)
    wait_for("a node that begins anew", lambda: not third.is_ready(), PATIENCE_SECONDS)
    wait_for("a node that is there again", third.is_ready, PATIENCE_SECONDS)
    cluster_checks.await_following(scene.cluster)
    took = time.monotonic() - began
    told = command(scene, other, "cluster", "verify")
    if "identical at LSN" not in told or "not compared" in told:
        e2e.fail(f"nodes after the repair: {told}")
    return f"as the others {took:.2f} s after it was told to copy"


SCENARIOS = (restore_etcd, repair_node)
