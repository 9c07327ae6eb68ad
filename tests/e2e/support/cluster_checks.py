"""What must hold of a replicated store that nobody writes to: every promise kept, and all nodes alike."""
import hashlib
import os
import re
import time

import e2e
from cluster_clients import BEAT_REPOSITORY, REPOSITORIES
from local_cluster import ask, wait_for

CATCH_UP_SECONDS = 60
# Made by each node for itself from the objects that are there.
DERIVED = re.compile(r"/objects/(info/commit-graph|pack/multi-pack-index|pack/pack-\w+\.bitmap)")
REF_FILE = re.compile(r"\.git/(HEAD$|packed-refs$|refs/)")


def tail(path, size=3000):
    with open(path, "rb") as file:
        return file.read()[-size:].decode(errors="replace")


def none_has_ended(cluster):
    for node in cluster.nodes:
        if not node.is_running():
            e2e.fail(f"node {node.name} ended by itself with {node.child.returncode}:\n{tail(node.log)}")


def await_equal(cluster, timeout=CATCH_UP_SECONDS):
    """Waits until every node follows and has the whole log; returns its last LSN."""
    until = time.monotonic() + timeout
    while True:
        none_has_ended(cluster)
        seen = {node.name: node.status() for node in cluster.nodes}
        positions = {(status.get("head_lsn"), status.get("committed_lsn")) for status in seen.values()}
        head, here = positions.pop()
        if not positions and head is not None and head == here and all(s["follows"] for s in seen.values()):
            return head
        if time.monotonic() > until:
            e2e.fail(f"nodes are not alike after {timeout} s: " + "; ".join(
                f"{name} has {s.get('committed_lsn')} of {s.get('head_lsn')}, {s.get('reason', 'follows')}"
                for name, s in seen.items()))
        time.sleep(0.05)


def await_following(cluster, timeout=CATCH_UP_SECONDS):
    """As await_equal(), while clients go on: every node follows, and has what the log held at the call."""
    wait_for("a node that answers", lambda: any(node.status().get("head_lsn") for node in cluster.nodes), timeout)
    head = max(node.status().get("head_lsn", 0) for node in cluster.nodes)

    def has_all(node):
        status = node.status()
        return status.get("follows") and status["committed_lsn"] >= head

    until = time.monotonic() + timeout
    while late := [node for node in cluster.nodes if not has_all(node)]:
        if time.monotonic() > until:
            e2e.fail("; ".join(f"node {node.name} has {node.status().get('committed_lsn')} of {head} after {timeout} s"
                               for node in late))
        time.sleep(0.05)


def shown_refs(node, repository):
    """Refs as a fetch is shown them; none of a repository that is not there."""
    status, text = ask(node.url, f"/{repository}.git/info/refs?service=git-upload-pack", 60)
    if status not in (200, 404):
        e2e.fail(f"{repository} on node {node.name}: status {status} {text[:300]}")
    found = re.findall(r"([0-9a-f]{40}) (refs/[^\0\n]*)", text) if status == 200 else []
    return {ref: oid for oid, ref in found if not ref.endswith("^{}")}


def same_everywhere(cluster, repository):
    first, *others = cluster.nodes
    refs = shown_refs(first, repository)
    for node in others:
        e2e.same_refs(f"{repository}: node {node.name} beside {first.name}, at one LSN", shown_refs(node, repository), refs)
    return refs


def promises_kept(cluster, shared, clients, metronomes):
    """Every ref on every node against what was sent. Who had no answer learns it here."""
    await_equal(cluster)
    shown = {repository: same_everywhere(cluster, repository)
             for repository in {*REPOSITORIES, BEAT_REPOSITORY, *(r for client in clients for r in client.refs)}}
    histories = [(BEAT_REPOSITORY, metronome.ref, metronome.history) for metronome in metronomes]
    histories += [(repository, ref, history) for client in clients for repository, refs in client.refs.items()
                  for ref, history in refs.items()]
    found = {}       # (repository, ref) -> the push that its value is from
    for repository, ref, history in histories:
        found[repository, ref] = push_behind(shown[repository].pop(ref, None), history, f"{repository} {ref}")
    not_in_part(histories, found)
    for ref in shared.shared:
        check_shared(shared, ref, shown[REPOSITORIES[0]].pop(ref, None))
    for repository, refs in shown.items():
        e2e.same_refs(f"{repository}, refs that nobody pushes to", refs, shared.main.get(repository, {}))
    applied = set(map(id, found.values()))
    for repository, ref, history in histories:
        for _, push in history.sent:
            if push.state == "open":
                push.state = "committed" if id(push) in applied else "refused"
        history.settle(next(v for v, push in reversed(history.sent) if push is found[repository, ref]),
                       found[repository, ref])


def push_behind(value, history, where):
    possible = history.possible()
    for sent, push in reversed(possible):
        if sent == value:
            return push
    refused = any(sent == value for sent, push in history.sent if push.state == "refused")
    return e2e.fail(f"{where} is {value}{', which was refused' if refused else ''}; acknowledged is {possible[0][0]}, "
                    f"sent after it without an answer {[sent for sent, _ in possible[1:]]}")


def not_in_part(histories, found):
    """A push without an answer has set all its refs or none, as far as no later one has gone over them."""
    applied = {}
    for repository, ref, history in histories:
        push = history.possible()[-1][1]
        if push.state == "open":
            applied.setdefault(id(push), (repository, push.wanted, set()))[2].add(found[repository, ref] is push)
    for repository, wanted, states in applied.values():
        if len(states) > 1:
            e2e.fail(f"a push to {repository} is there in part: {wanted}")


def check_shared(shared, ref, tip):
    """Nobody forces this branch: what was acknowledged is in its history, what was refused is not."""
    _, out, _ = shared.workshop.git("rev-list", "--first-parent", tip)
    there = set(out.decode().split())
    for oid, push in shared.shared[ref]:
        if push.state == "committed" and oid not in there:
            e2e.fail(f"{ref}, at {tip}, has lost the acknowledged {oid}")
        if push.state == "refused" and oid in there:
            e2e.fail(f"{ref}, at {tip}, has {oid}, which was refused")
        if push.state == "open":
            push.state = "committed" if oid in there else "refused"


# With the nodes stopped.


def files_of(store):
    """{path below repositories/: what is there}, without what each node derives for itself."""
    top, found = os.path.join(store, "repositories"), {}
    for directory, folders, names in os.walk(top):
        for name in folders + names:
            path = os.path.join(directory, name)
            below = path[len(top):]
            if DERIVED.search(below):
                continue
            if os.path.islink(path):
                found[below] = "-> " + os.readlink(path)
            elif os.path.isdir(path):
                found[below] = "directory"
            else:
                with open(path, "rb") as file:
                    content = hashlib.sha256(file.read()).hexdigest()
                found[below] = f"{os.stat(path).st_mode & 0o777:o} {content}"
    return found


def with_refs_as_read(store, env):
    """As files_of(), but what Git reads in the ref files stands in for them."""
    found = {path: what for path, what in files_of(store).items() if not REF_FILE.search(path)}
    for path in [path for path, what in found.items() if what == "directory" and re.fullmatch(r"/@id/../\w+\.git", path)]:
        directory = f"{store}/repositories{path}"
        with open(f"{directory}/HEAD", encoding="ascii") as head:
            found[path] = head.read(), e2e.local_refs(directory, env)
    return found


def stop_and_compare(cluster, binary_dir, env, refs_were_repaired=False):
    """A clean end; then every file of every repository is the same on all nodes, and sound. A repair of refs packs them
    on one node alone."""
    def files_on(node):
        return with_refs_as_read(node.store, env) if refs_were_repaired else files_of(node.store)

    await_equal(cluster)
    for node in cluster.nodes:
        code = node.stop(120)
        if code != 0:
            e2e.fail(f"node {node.name} ended with {code} after SIGTERM:\n{tail(node.log)}")
    first, *others = cluster.nodes
    files = files_on(first)
    for node in others:
        there = files_on(node)
        different = [path for path in sorted({*files, *there}) if files.get(path) != there.get(path)]
        if different:
            e2e.fail(f"nodes {first.name} and {node.name} differ in {len(different)} files:\n" + "\n".join(
                f"  {path}: {files.get(path)} | {there.get(path)}" for path in different[:10]))
    for node in cluster.nodes:
        if problems := e2e.at_rest(node.store):
            e2e.fail(f"left over on node {node.name}: {problems[:10]}")
        e2e.verify(binary_dir, node.store, env)
        fsck_all(node.store, env)


def fsck_all(store, env):
    top = os.path.join(store, "repositories", "@id")
    for directory, folders, _ in os.walk(top):
        for name in [name for name in folders if name.endswith(".git")]:
            folders.remove(name)
            e2e.run(["git", "--git-dir", os.path.join(directory, name), "-c", "safe.directory=*", "fsck", "--full",
                     "--strict", "--no-dangling", "--no-progress"], env, timeout=600)
