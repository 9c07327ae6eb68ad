"""Well-formed damage, and the repositories that suffer it. For damage_sweep and cluster_damage.

Each damage leaves files that parse and match their own checksums, so only the log can tell that
something is missing. What the repositories must hold follows from the pushes, not from the store.
"""
import collections
import os
import pathlib
import shutil
import time
import urllib.request

import e2e

CURRENT_GIT = os.environ.get("REPOTXN_CURRENT_GIT")
FORMATS = ("files", "reftable") if CURRENT_GIT else ("files",)
# No scheduled task may find the damage first, and no listing may keep pruned packs on the disk.
SERVER_FLAGS = ("--housekeeping-interval", "off", "--pin-time", "100ms", "--pack-cache", "off")
MAIN, HIDDEN, BORROWED = "refs/heads/main", "refs/hidden/note", "refs/heads/a-borrowed"
HOOK, TABLES = "hooks/pre-receive", "reftable/tables.list"


def use_current_git():
    if CURRENT_GIT:
        os.environ["PATH"] = os.path.dirname(os.path.abspath(CURRENT_GIT)) + os.pathsep + os.environ["PATH"]
    else:
        print("skipped in part: REPOTXN_CURRENT_GIT is not set")


def get(url):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=60) as reply:
        return reply.read().decode()


def wait_until_materialized(url):
    for _ in range(6000):
        metrics = dict(line.rsplit(" ", 1) for line in get(url + "/metrics").splitlines())
        if metrics["repotxn_store_committed_lsn"] == metrics["repotxn_store_materialized_lsn"]:
            return
        time.sleep(0.01)
    e2e.fail("the store was not materialized")


def read_tree(directory):
    return {str(path.relative_to(directory)): (path.read_bytes(), path.stat().st_mode)
            for path in directory.rglob("*") if path.is_file()}


def write_files(directory, files):
    """Takes (content, mode) for each name, or None to delete it."""
    for name, file in files.items():
        path = directory / name
        path.unlink(missing_ok=True)
        if file:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(file[0])
            path.chmod(file[1])


# A damage maps the versions of a directory, oldest first, to the files that it changes.


def missing(name):
    return lambda versions: {name: None}


def missing_match(part):
    return lambda versions: {max(name for name in versions[-1] if part in name): None}


def missing_of_pack(age, *extensions):
    def change(versions):
        names = versions[0].keys() if age == "oldest" else versions[-1].keys() - versions[-2].keys()
        [stem] = [name.removesuffix(".pack") for name in names if name.endswith(".pack")]
        return {f"{stem}.{extension}": None for extension in extensions}
    return change


def without_line(name, index):
    def change(versions):
        content, mode = versions[-1][name]
        lines = content.splitlines(keepends=True)
        assert len(lines) > 1, f"{name} is too short to lose a line"
        del lines[index]
        return {name: (b"".join(lines), mode)}
    return change


def rolled_back(name):
    return lambda versions: {name: next(files[name] for files in reversed(versions)
                                        if files[name] != versions[-1][name])}


def rolled_back_directory(prefix):
    def change(versions):
        old, new = versions[-2:]
        return {name: old.get(name) for name in {*old, *new}
                if name.startswith(prefix) and old.get(name) != new.get(name)}
    return change


# `is_live`: also done to a running server. `is_derived`: Git only gets slower without the file.
# `is_rebuilt`: the store can make the file again from its pack, and may refuse requests until then.
Damage = collections.namedtuple("Damage", "name change only_in is_live is_derived is_rebuilt",
                                defaults=(None, False, False, False))
DAMAGES = (
    Damage("missing-loose-ref", missing(MAIN), "files", is_live=True),
    Damage("missing-unpacked-ref", missing("refs/heads/loose"), "files"),
    Damage("missing-packed-refs", missing("packed-refs"), "files"),
    Damage("packed-refs-lost-first-ref", without_line("packed-refs", 1), "files", is_live=True),
    Damage("packed-refs-lost-last-ref", without_line("packed-refs", -1), "files"),
    Damage("old-loose-ref", rolled_back(MAIN), "files"),
    Damage("old-packed-refs", rolled_back("packed-refs"), "files"),
    Damage("missing-table", missing_match("reftable/0x"), "reftable"),
    Damage("missing-tables.list", missing(TABLES), "reftable"),
    Damage("tables.list-lost-first-line", without_line(TABLES, 0), "reftable"),
    Damage("tables.list-lost-last-line", without_line(TABLES, -1), "reftable", is_live=True),
    Damage("old-tables.list", rolled_back(TABLES), "reftable"),
    Damage("old-reftable-directory", rolled_back_directory("reftable/"), "reftable"),
    Damage("missing-oldest-pack", missing_of_pack("oldest", "pack", "idx", "rev"), is_live=True),
    Damage("missing-newest-pack", missing_of_pack("newest", "pack", "idx", "rev")),
    Damage("missing-idx", missing_of_pack("oldest", "idx"), "files", is_rebuilt=True),
    Damage("missing-rev", missing_of_pack("oldest", "rev"), "reftable", is_rebuilt=True),
    Damage("missing-config", missing("config")),
    Damage("missing-hook", missing(HOOK), "files"),
    Damage("old-config", rolled_back("config")),
    Damage("old-hook", rolled_back(HOOK)),
    Damage("missing-multi-pack-index", missing("objects/pack/multi-pack-index"), "files", is_derived=True),
    Damage("missing-commit-graph", missing_match("commit-graphs/graph-"), "reftable", is_derived=True),
)


class Case(collections.namedtuple("Case", "state ref_format victim damage")):
    def __str__(self):
        return f"{self.state} {self.ref_format} {self.victim} {self.damage.name}"


def cases():
    return [Case(state, ref_format, victim, damage)
            for state in ("stopped", "running") for ref_format in FORMATS
            for victim in ("source", "fork") for damage in DAMAGES
            if damage.only_in in (None, ref_format) and (state == "stopped" or damage.is_live)
            and not (damage.is_derived and victim == "fork")]


class Client:
    """Stock Git with every commit that the cases push. Each commit has a blob of its own."""

    def __init__(self, base, env):
        self.env, self.directory, self.copy = env, f"{base}/client.git", f"{base}/clone.git"
        parents = {"borrowed": None}
        for role, root in (("source", None), ("fork", "source-1")):
            parents |= {f"{role}-{n}": f"{role}-{n - 1}" if n > 1 else root for n in range(1, 6)}
            parents |= {f"{role}-{name}": f"{role}-2" for name in ("rival", "loose")}
            parents |= {f"{role}-{name}": None for name in ("first", "last", "hidden")}
        script = "".join(
            f"commit refs/heads/{name}\ncommitter A <a@example.org> 1700000000 +0000\ndata 0\n"
            + (f"from refs/heads/{parent}\n" if parent else "")
            + f"M 644 inline {name}\ndata {len(name)}\n{name}\n" for name, parent in parents.items())
        e2e.run(["git", "init", "-q", "--bare", self.directory], env)
        e2e.run(["git", "--git-dir", self.directory, "fast-import", "--quiet"], env, stdin=script.encode())
        self.ids = {name.removeprefix("refs/heads/"): oid
                    for name, oid in e2e.local_refs(self.directory, env).items()}

    def git(self, *words):
        """Returns the error message, or None for a success."""
        code, _, error = e2e.run(["git", "--git-dir", self.directory, *words], self.env, check=False)
        return (error or f"exit code {code}") if code else None


class Repository:
    """One repository of a store, and what was acknowledged for it. `role` is source or fork."""

    def __init__(self, client, group, role):
        self.client, self.role, self.path = client, role, f"{group}/{role}"
        self.refs, self.files, self.versions = {}, {}, []

    def directory(self, store):
        return pathlib.Path(store, "repositories", f"{self.path}.git").resolve()

    def push(self, url, commits):
        """Takes a commit's name for each ref, and does not force. Returns the error, or None."""
        refs = {ref: self.client.ids[name] for ref, name in commits.items()}
        error = self.client.git("push", "-q", f"{url}/{self.path}.git", *(f"{refs[ref]}:{ref}" for ref in refs))
        if not error:
            self.refs = self.refs | refs
        return error

    def advance(self, url, number):
        return self.push(url, {MAIN: f"{self.role}-{number}"})

    def refuses_bad_pushes(self, url):
        """An older main would allow the first push, and an older hook the second."""
        assert self.push(url, {MAIN: f"{self.role}-rival"}), f"{self.path} took a push that drops a commit"
        assert self.push(url, {"refs/heads/forbidden": f"{self.role}-1"}), f"{self.path} ignored its hook"

    def clone(self, url, path=None):
        """Returns the error, or None. A clone that succeeds must be right."""
        shutil.rmtree(self.client.copy, ignore_errors=True)
        error = self.client.git("clone", "-q", "--mirror", "--template=", f"{url}/{path or self.path}.git",
                                self.client.copy)
        if not error:
            e2e.same_refs(f"a clone of {path or self.path}", e2e.local_refs(self.client.copy, self.client.env),
                          {ref: oid for ref, oid in self.refs.items() if ref != HIDDEN})
        return error

    def prune(self, url):
        """Returns the error, or None."""
        return e2e.housekeeping_outcome(*e2e.housekeep(url, self.path, "repack"))[1]

    def check_directory(self, store):
        """Stock Git must find all that was acknowledged."""
        directory = self.directory(store)
        for name, content in self.files.items():
            assert (directory / name).is_file(), f"{directory} lacks {name}"
            assert (directory / name).read_text() == content, f"{directory} has another {name}"
        e2e.same_refs(directory, e2e.local_refs(directory, self.client.env), self.refs)
        e2e.run(["git", "--git-dir", directory, "rev-list", "--objects", "--all", "--quiet"], self.client.env)

    def harm(self, store, damage):
        """Returns the files that undo the damage."""
        directory = self.directory(store)
        before = read_tree(directory)
        changes = damage.change([*self.versions, before])
        assert changes and all(before.get(name) != file for name, file in changes.items()), "nothing was damaged"
        write_files(directory, changes)
        return {name: before.get(name) for name in changes}

    def must_push(self, url, commits):
        error = self.push(url, commits)
        assert not error, error

    def put(self, url, name, content, mode="0644"):
        answer = e2e.request(url, "PUT", f"repositories/{self.path}/-/files/{name}", {"content": content, "mode": mode})
        assert answer[0] == 200, answer
        self.files[name] = content

    def run_task(self, url, task):
        outcome, error = e2e.housekeeping_outcome(*e2e.housekeep(url, self.path, task))
        assert not error, f"{task} in {self.path}: {outcome}: {error}"


def populate(client, group, ref_format, url, store, settle):
    """Creates a source and its fork, and keeps older versions of their directories in `store`.

    The first and last packed refs, the loose refs and the newest table each hold the only way to
    some commit. One commit of the source is needed only by the fork. `settle` waits until `store`
    has every commit in its files.
    """
    source, fork = pair = Repository(client, group, "source"), Repository(client, group, "fork")

    def remember(*repositories):
        settle()
        for repository in repositories:
            repository.versions.append(read_tree(repository.directory(store)))

    def pack_refs(repository, more):
        role = repository.role
        repository.put(url, HOOK, "#!/bin/sh\ncat >/dev/null\n", "0755")
        repository.must_push(url, {MAIN: f"{role}-1", f"refs/heads/b-{role}": f"{role}-first",
                                   HIDDEN: f"{role}-hidden", **more})
        repository.run_task(url, "pack-refs")
        remember(repository)
        repository.must_push(url, {f"refs/tags/z-{pair.index(repository)}": f"{role}-last"})
        repository.run_task(url, "pack-refs")

    e2e.post(url, "repositories", {"path": source.path, "ref_format": ref_format, "head": MAIN})
    # The tags make the first table too large to be compacted with the later ones.
    pack_refs(source, {BORROWED: "borrowed", **{f"refs/tags/v{n}": "source-1" for n in range(70)}})
    e2e.post(url, f"repositories/{source.path}/-/fork", {"path": fork.path, "network": False})
    fork.refs = {ref: oid for ref, oid in source.refs.items() if ref != HIDDEN}
    assert e2e.request(url, "DELETE", f"repositories/{source.path}/-/{BORROWED}", None)[0] == 200
    del source.refs[BORROWED]
    source.run_task(url, "pack-refs")
    pack_refs(fork, {})
    for repository in pair:
        repository.must_push(url, {MAIN: f"{repository.role}-2"})
    remember(*pair)
    for repository in pair:
        role = repository.role
        repository.must_push(url, {MAIN: f"{role}-3", "refs/heads/loose": f"{role}-loose"})
        repository.put(url, HOOK, "#!/bin/sh\n! grep refs/heads/forbidden\n", "0755")
        config = repository.versions[-1]["config"][0].decode()
        repository.put(url, "config", f"{config}[transfer]\n\thideRefs = {HIDDEN}\n")
    source.run_task(url, "indexes")
    settle()
    return pair


def check_restore(binary_dir, backups, target, repositories, env):
    """A restore without options must give all that was acknowledged."""
    shutil.rmtree(target, ignore_errors=True)
    e2e.run([os.path.join(binary_dir, "repotxn"), "backup", "restore", backups, target], env)
    e2e.verify(binary_dir, target, env)
    for repository in repositories:
        repository.check_directory(target)


def add_options(parser):
    parser.add_argument("--sweep", choices=("bytes", "well-formed"), help="run only this one")
    parser.add_argument("--only", default="", help="regular expression for the cases, as they are printed")
    return parser
