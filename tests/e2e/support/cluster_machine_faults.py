"""Faults of the machines under a replicated store: a full disk, a wall clock that jumps; played by cluster_faults."""
import contextlib
import os
import shutil
import struct
import subprocess
import time

import cluster_checks
import e2e
from cluster_clients import BEAT_REPOSITORY
from cluster_scene import PATIENCE_SECONDS, Skipped
from local_cluster import ask, wait_for

SPARE_BYTES = 24 << 20      # of a small disk, beside what the store has when it moves there
CLOCK_STEPS = (3600, -7200, 0)
JUMP_SECONDS = 1.0          # of no push at all when a clock jumps


def mount(*words):
    done = subprocess.run(["mount", *words], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Skipped(f"a small disk needs the right to mount: {done.stderr.strip()}")


@contextlib.contextmanager
def small_disk(node):
    """Around what happens while the store of a node is on a disk of its own; yields a function that gives it room again."""
    aside = node.store + ".aside"

    def move(files, to):
        e2e.run(["cp", "-a", "--sparse=never", files + "/.", to], dict(os.environ), timeout=120)

    node.stop(60)
    os.rename(node.store, aside)
    os.mkdir(node.store)
    used = int(subprocess.check_output(["du", "-s", "-B1", aside]).split()[0])
    try:
        mount("-t", "tmpfs", "-o", f"size={used + SPARE_BYTES}", "repotxn-test", node.store)
    except Skipped:
        os.rmdir(node.store)
        os.rename(aside, node.store)
        node.start()
        raise
    try:
        move(aside, node.store)
        shutil.rmtree(aside)
        node.start()
        yield lambda: mount("-o", "remount,size=4G", node.store)
        node.stop(60)
        os.mkdir(aside)
        move(node.store, aside)
    finally:
        node.kill()
        subprocess.run(["umount", node.store], check=False)
    os.rmdir(node.store)
    os.rename(aside, node.store)
    node.start()


def fill_disk(scene):
    """The disk of a node that does not own the log is full: the others go on, it says so, and follows when there is room."""
    owner, other, full = scene.roles()
    with small_disk(full) as give_room:
        cluster_checks.await_following(scene.cluster)
        sent = 0
        while sent < 4 or "not enough disk space" not in full.status().get("reason", ""):
            node = (owner, other)[sent % 2]
            if (large := scene.large_push(node).finish())[0] != "acknowledged":
                e2e.fail(f"a large push through node {node.name} beside a full disk: {large}")
            sent += 1
            if sent > 50:
                e2e.fail(f"{shutil.disk_usage(full.store).free} bytes are free after {sent} large pushes")
        scene.read_all([owner, other])
        # It shows refs, or that it has no room for a client's view of them.
        code, text = ask(full.url, f"/{BEAT_REPOSITORY}.git/info/refs?service=git-upload-pack")
        told = full.status().get("reason", "follows")
        if code not in (200, 413) or "not enough disk space" not in told or full.is_ready():
            e2e.fail(f"node {full.name}, whose disk is full, says {told!r}, and {code} {text[:200]!r} to who fetches")
        give_room()
        began = time.monotonic()
        cluster_checks.await_following(scene.cluster)
        took = time.monotonic() - began
    return f"{sent} large pushes went on; the node said {told!r}, and had everything {took:.2f} s after it got room"


def clock_that_moves(base):
    """The library that moves the wall clock of a process, made here."""
    compiler = shutil.which("c++")
    if not compiler:
        raise Skipped("the library that moves a process's clock needs a C++ compiler")
    source, library = os.path.join(os.path.dirname(os.path.abspath(__file__)), "moved_clock.cc"), os.path.join(base, "clock.so")
    e2e.run([compiler, "-std=c++23", "-O1", "-shared", "-fPIC", "-o", library, source], dict(os.environ), timeout=300)
    return library


def move_clock(scene):
    """The wall clock of the owner, then of all nodes, jumps an hour ahead and two back: nobody waits longer, no owner is replaced."""
    library, plain = clock_that_moves(scene.shared.base), {node.name: node.command for node in scene.nodes}
    clocks = {node.name: f"{node.store}.clock" for node in scene.nodes}

    def set_clock(node, seconds):
        with open(clocks[node.name], "r+b" if os.path.exists(clocks[node.name]) else "wb") as file:
            file.write(struct.pack("<q", seconds))

    def start_all():
        scene.restart_cleanly(scene.nodes)
        wait_for("an owner", scene.cluster.owner, PATIENCE_SECONDS)

    for node in scene.nodes:
        set_clock(node, 0)
        node.command = ["env", f"LD_PRELOAD={library}", f"MOVED_CLOCK={clocks[node.name]}", *node.command]
    start_all()
    owner, *others = scene.roles()
    epoch, pauses = owner.status()["epoch"], []
    for moved in ([owner], others, scene.nodes):
        for seconds in CLOCK_STEPS:
            began = time.monotonic()
            for node in moved:
                set_clock(node, seconds)
            # Longer than a lease: who does not renew his is replaced.
            time.sleep(3)
            scene.until_pushed(scene.nodes, time.monotonic())
            pauses.append(scene.metronome.longest_pause(began))
    now = owner.status()
    for node in scene.nodes:
        set_clock(node, CLOCK_STEPS[1])
    began = time.monotonic()
    owner.kill()
    gap = scene.until_pushed(others, began)
    owner.start()
    back = scene.until_pushed([owner], time.monotonic())
    for node in scene.nodes:
        node.command = plain[node.name]
    start_all()
    told = (f"longest pause between pushes {max(pauses):.2f} s; with clocks set back, pushes again {gap:.2f} s after the owner was "
            f"killed, through it {back:.2f} s after its start")
    if now.get("epoch") != epoch or max(pauses) > JUMP_SECONDS:
        e2e.fail(f"{told}; the epoch was {epoch}, then {now.get('epoch')}")
    return told


SCENARIOS = (fill_disk, move_clock)
