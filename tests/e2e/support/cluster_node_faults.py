"""Faults of the nodes of a replicated store and of what they keep; played by cluster_faults."""
import shutil
import signal
import threading
import time

import cluster_checks
import e2e
from cluster_clients import LOST_RACE
from cluster_scene import (ANSWER_SECONDS, LARGE_BYTES, LARGE_REPOSITORY, PATIENCE_SECONDS, corrupt, payload_files)
from local_cluster import wait_for

PROPOSED_SECONDS = 0.2     # from the payload's arrival until the commit is on its way
HAND_OVERS = 10
HAND_OVER_SECONDS = 0.1


def kill_owner(scene):
    """SIGKILL of the owner in the middle of two large pushes, one of them through another node."""
    owner, other, third = scene.roles()
    direct, forwarded = scene.large_push(owner), scene.large_push(other)
    began = time.monotonic()
    owner.kill()
    direct.cannot_be_whole()
    outcome, reason = forwarded.finish()
    gap = scene.until_pushed([other, third], began)
    again = scene.large_push(third).finish()
    owner.start()
    if again[0] != "acknowledged":
        e2e.fail(f"a large push after the change of owner: {again}")
    return f"pushes again after {gap:.2f} s; who pushed through another node: {outcome} {reason!r} after {forwarded.seconds:.1f} s"


def pause_owner(scene):
    """SIGSTOP of the owner in the middle of a large push. Another takes over; the old one wakes, and must forward or
    refuse the push. The history check then holds it to its answer."""
    owner, *others = scene.roles()
    push = scene.large_push(owner)
    scene.await_upload(owner)
    began = time.monotonic()
    owner.signal(signal.SIGSTOP)
    wait_for("another owner", lambda: any(node.status().get("writes_here") for node in others), PATIENCE_SECONDS)
    gap = scene.until_pushed(others, began)
    owner.signal(signal.SIGCONT)
    outcome, reason = push.finish()
    if outcome not in ("acknowledged", "refused"):
        e2e.fail(f"the push to the paused owner: {outcome} {reason!r}")
    back = scene.until_pushed([owner], time.monotonic())
    return f"pushes again after {gap:.2f} s; {outcome} {reason!r}; the old owner forwards after {back:.2f} s"


def silent_owner(scene):
    """SIGSTOP of the owner, or its power is gone: pushes that were forwarded to it before anybody knew are answered soon."""
    owner, other, third = scene.roles()
    owner.signal(signal.SIGSTOP)
    took, _, outcome, reason = scene.probe(other)
    owner.signal(signal.SIGCONT)
    scene.until_pushed([other, third], time.monotonic())
    if took > ANSWER_SECONDS:
        e2e.fail(f"a push through {other.name} had no answer for {took:.1f} s after the owner {owner.name} was silent: {outcome}")
    return f"{outcome} {reason!r} after {took:.1f} s"


def rivals(scene):
    """Two nodes take over at once: both are asked to, then both find the owner dead. One of them owns it then."""
    for _ in range(3):
        owner, *others = scene.roles()
        threads = [threading.Thread(target=scene.transfer, args=(node, owner)) for node in others]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        scene.until_pushed(scene.nodes, time.monotonic())
    owner, *others = scene.roles()
    began = time.monotonic()
    owner.kill()
    gap = scene.until_pushed(others, began)
    owners = [node.name for node in others if node.status().get("writes_here")]
    owner.start()
    if len(owners) != 1:
        e2e.fail(f"the log is owned by {owners}")
    return f"pushes again {gap:.2f} s after the kill"


def held_between(scene):
    """A push whose payload one other node has acknowledged, and that waits for etcd; (owner, holder, third node, push).

    The third node is paused, the holder killed."""
    owner, holder, third = scene.roles()
    before = payload_files(holder)
    third.signal(signal.SIGSTOP)
    push = scene.large_push(owner)
    for member in scene.cluster.etcd:
        member.signal(signal.SIGSTOP)
    push.finish_behind()

    def arrived():
        return {path for path, size in payload_files(holder).items() if path not in before and size > LARGE_BYTES // 2}

    wait_for("payload at another node", arrived, PATIENCE_SECONDS)
    holder.kill()
    files = arrived()
    for member in scene.cluster.etcd:
        member.signal(signal.SIGCONT)
    return owner, holder, third, push, files


def stop_committing(scene):
    """The owner is killed, then another one paused, while a commit of its lies at etcd: it is there whole or not at all, and who
    wakes up tells which."""
    told = []
    for is_killed in (True, False):
        owner, *others = scene.roles()
        before = {path for node in others for path in payload_files(node)}
        push = scene.large_push(owner)
        for member in scene.cluster.etcd:
            member.signal(signal.SIGSTOP)
        push.finish_behind()
        wait_for("payload at another node", lambda: {path for node in others for path, size in payload_files(node).items()
                                                     if size > LARGE_BYTES // 2} - before, PATIENCE_SECONDS)
        time.sleep(PROPOSED_SECONDS)
        began = time.monotonic()
        owner.signal(signal.SIGKILL if is_killed else signal.SIGSTOP)
        for member in scene.cluster.etcd:
            member.signal(signal.SIGCONT)
        gap = scene.until_pushed(others, began)
        if is_killed:
            owner.kill()
            owner.start()
        else:
            owner.signal(signal.SIGCONT)
        outcome, reason = push.answer()
        is_there = cluster_checks.shown_refs(others[0], LARGE_REPOSITORY).get(push.ref) is not None
        if is_there == (outcome == "refused") and outcome != "unknown":
            e2e.fail(f"a push that was {outcome} is {'there' if is_there else 'not there'}: {reason!r}")
        told.append(f"{'killed' if is_killed else 'paused'}: pushes again after {gap:.2f} s, the push is "
                    f"{'there' if is_there else 'not there'}, its client was told {outcome} {reason!r}")
    return "; ".join(told)


def restart_holder(scene):
    """A node dies between its acknowledgement and the commit, then the owner: the payload is on that node alone, and counts."""
    owner, holder, third, push, _ = held_between(scene)
    outcome = push.answer()
    owner.kill()
    holder.start()
    third.signal(signal.SIGCONT)
    gap = scene.until_pushed([holder, third], time.monotonic())
    shown = [cluster_checks.shown_refs(node, LARGE_REPOSITORY).get(push.ref) for node in (holder, third)]
    owner.start()
    if outcome[0] == "acknowledged" and None in shown:
        e2e.fail(f"an acknowledged push is gone with its owner: {shown}")
    return f"the push: {' '.join(outcome)}; without its owner pushes again after {gap:.2f} s"


def corrupt_payload(scene):
    """A payload file that one node has acknowledged is damaged before it is used: it comes from another node again."""
    _, holder, third, push, files = held_between(scene)
    outcome = push.answer()
    for path in files:
        corrupt(path)
    holder.start()
    third.signal(signal.SIGCONT)
    began = time.monotonic()
    cluster_checks.await_following(scene.cluster)
    return f"the push: {' '.join(outcome)}; all nodes have it after {time.monotonic() - began:.2f} s"


def lose_store(scene):
    """The directory of a node's store is gone, while the log is whole, and again when its beginning is trimmed."""
    took = []
    for is_trimmed in (False, True):
        _, other, _ = scene.roles()
        if is_trimmed:
            scene.restart_cleanly(scene.nodes)
            wait_for("a trimmed log", lambda: other.status().get("trimmed_lsn", 0) > 0, PATIENCE_SECONDS)
            _, other, _ = scene.roles()
        other.kill()
        shutil.rmtree(other.store)
        other.start()
        began = time.monotonic()
        cluster_checks.await_following(scene.cluster)
        took.append(f"{time.monotonic() - began:.2f} s")
    return f"as the others after {took[0]} from the log, {took[1]} with a copy"


def trimmed_away(scene):
    """A node is away until the log that it needs is trimmed: it begins with a copy of another node's store."""
    owner, other, away = scene.roles()
    away.kill()
    missed = owner.status()["head_lsn"]
    scene.until_pushed([owner, other], time.monotonic())
    scene.restart_cleanly([owner, other])
    scene.copy_position(away, other)

    def trimmed():
        return other.status().get("trimmed_lsn", 0) > missed

    wait_for("a trimmed log", trimmed, PATIENCE_SECONDS)
    began = time.monotonic()
    away.start()
    cluster_checks.await_following(scene.cluster)
    return f"as the others after {time.monotonic() - began:.2f} s"


# What a push may always be told.
RULES = (f"refused: {LOST_RACE}", "refused: deletion of the current branch prohibited")


def failures(scene):
    return sum(count for reason, count in scene.shared.reasons.items() if not reason.startswith(RULES))


def stop_owner(scene):
    """The owner is stopped while a large upload to it is under way: no push by another node fails, and the upload is done."""
    owner, *_ = scene.roles()
    upload = scene.large_push(owner)
    scene.leave_alone(owner)
    scene.await_upload(owner)
    before, began = failures(scene), time.monotonic()
    stopping = threading.Thread(target=owner.stop)
    stopping.start()
    time.sleep(2)
    outcome = upload.finish()
    stopping.join()
    pause = scene.metronome.longest_pause(began)
    failed = failures(scene) - before
    owner.start()
    scene.shared.nodes = scene.nodes
    told = f"the upload: {' '.join(outcome)}; at most {pause:.3f} s without a push; {failed} others failed"
    if failed or outcome[0] != "acknowledged":
        e2e.fail(f"{told}: {scene.shared.reasons.most_common(5)}")
    return told


def hand_over(scene):
    """The log changes hands ten times under constant pushes: none fails, and nine of ten gaps are short."""
    before = failures(scene)
    gaps, held = [], []
    # The time between two of its pushes is no part of what is measured.
    scene.metronome.period = 0.005
    for _ in range(HAND_OVERS):
        _, other, _ = scene.roles()
        began = time.monotonic()
        held.append(scene.hand_to(other)["writes_held_back_ms"])
        time.sleep(0.3)
        gaps.append(scene.metronome.longest_pause(began))
    gaps.sort()
    held.sort()
    failed = failures(scene) - before
    told = (f"gaps of {gaps[0]:.3f} to {gaps[-1]:.3f} s, half below {gaps[HAND_OVERS // 2]:.3f} s, writes held back for "
            f"{held[0]:.0f} to {held[-1]:.0f} ms; {failed} pushes failed")
    if failed or gaps[-2] > HAND_OVER_SECONDS:
        e2e.fail(f"{told}: {scene.shared.reasons.most_common(5)}")
    return told


SCENARIOS = (kill_owner, pause_owner, silent_owner, rivals, stop_committing, restart_holder, corrupt_payload, lose_store, trimmed_away, stop_owner,
             hand_over)
