"""The cases of tests/e2e/git/differential: settings, hooks and requests, and what stock Git shows for them."""
import dataclasses

import git_wire as wire
from git_wire import ZERO

ONE = wire.commit("one")
TWO = wire.commit("two", ONE)
SECRET = wire.commit("secret", TWO)
NEXT = wire.commit("next", TWO)
LARGE = wire.commit("x" * 3000, TWO)
NO_EMAIL = wire.commit("no email", TWO, author="A 1 +0000")
NO_TAGGER = wire.Object("tag", f"object {TWO.id}\ntype commit\ntag t\n\nm\n".encode())
SHALLOW = wire.commit("shallow", wire.commit("not sent"))

MAIN, TOPIC, NEW, TAG, PRIVATE = ("refs/heads/main", "refs/heads/topic", "refs/heads/new", "refs/tags/v1",
                                  "refs/private/x")
FIRST_REFS = {MAIN: TWO, TOPIC: TWO, TAG: TWO, PRIVATE: SECRET}
FIRST_OBJECTS = [ONE, TWO, SECRET]


def push(*updates, capabilities="", options=(), shallow=None, old=FIRST_REFS):
    """Each update is a ref and its new object or None; `old` has the values that the client expects."""
    lines = [f"{old[ref].id if ref in old else ZERO} {new.id if new else ZERO} {ref}" for ref, new in updates]
    lines[0] += f"\0 report-status-v2 side-band-64k {capabilities} {'push-options' if options else ''}"
    body = wire.packets(*([f"shallow {shallow.id}"] if shallow else []), *lines) + wire.FLUSH
    if options:
        body += wire.packets(*options) + wire.FLUSH
    tips = [new for _, new in updates if new]
    return "push", body + (wire.pack(tip for tip in tips if tip not in FIRST_OBJECTS) if tips else b"")


def fetch_v0(want, *more):
    first = f"want {want.id} side-band-64k no-progress filter"
    return "fetch", 0, wire.packets(first, *more) + wire.FLUSH + wire.packets("done")


def command(name, *arguments):
    return "fetch", 2, wire.packets(f"command={name}") + wire.DELIMITER + wire.packets(*arguments) + wire.FLUSH


def fetch(*arguments):
    return command("fetch", f"want {TWO.id}", "no-progress", *arguments, "done")


PUSH_OFFER = ("offer", "receive-pack", 0)
FETCH_OFFER = ("offer", "upload-pack", 0)
V2_OFFER = ("offer", "upload-pack", 2)
FORWARD = push((TOPIC, NEXT))
# Newer versions of Git run deletions first, so only this order gives the same hook calls in all.
MIXED = push((TOPIC, None), (MAIN, NEXT), (NEW, NEXT))
LS_REFS = command("ls-refs", "symrefs", "unborn")
HIDE = ("uploadpack.hideRefs", "refs/private")
FSCK = ("receive.fsckObjects", "true")
PUSH_HOOKS = dict.fromkeys(("pre-receive", "update", "post-receive", "post-update"), "")


def proc_receive(*report):
    """A hook that negotiates version 1, logs the commands and answers with `report`."""
    skip = 'while n=$(dd bs=1 count=4 2>/dev/null); [ "$n" != 0000 ]; do dd bs=1 count=$((0x$n - 4)) 2>/dev/null; done'
    return (f"{skip} >/dev/null; printf '000eversion=1\\n0000'; {{ {skip}; echo; }} >>$LOG; "
            f"printf %s '{(wire.packets(*report) + wire.FLUSH).decode()}'")


@dataclasses.dataclass
class Case:
    """`shows` must be in stock Git's transcript, or with a leading '!' must not, from Git `since` on.

    In settings and in the paths of files, {outside} is a directory outside the repository. A hook logs its call and
    then runs the given shell code.
    """
    shows: str
    settings: list
    requests: list
    hooks: dict = dataclasses.field(default_factory=dict)
    hooks_directory: str = "hooks"
    files: dict = dataclasses.field(default_factory=dict)
    since: tuple = (2, 39)


CASES = {
    "defaults of a push": Case("ok refs/heads/topic", [], [PUSH_OFFER, MIXED, push((TAG, ONE))]),
    "defaults of a fetch": Case(
        "pack of 6", [],
        [FETCH_OFFER, V2_OFFER, LS_REFS, fetch(), fetch("filter blob:none"), fetch_v0(TWO, "filter blob:none"),
         fetch_v0(ONE.blob)]),
    "no pushes": Case("status 403", [("http.receivepack", "off")], [PUSH_OFFER, FORWARD, fetch()]),
    "no fetches": Case(
        "status 403", [("http.uploadpack", "0")], [FETCH_OFFER, V2_OFFER, fetch(), fetch_v0(TWO), FORWARD]),
    "request buffer": Case("refused", [("http.maxRequestBuffer", "100")], [LS_REFS, fetch(*[f"have {ONE.id}"] * 3)]),
    "input size": Case("unpack failed", [("receive.maxInputSize", "1k")], [push((NEW, LARGE)), FORWARD]),
    "push capabilities": Case(
        "!atomic",
        [("receive.advertiseAtomic", "no"), ("receive.advertisePushOptions", "no"),
         ("repack.useDeltaBaseOffset", "no")], [PUSH_OFFER, FORWARD]),
    "session id": Case(
        "session-id", [("transfer.advertiseSID", "true")],
        [PUSH_OFFER, FETCH_OFFER, V2_OFFER, push((NEW, NEXT), capabilities="session-id=x")]),
    "deletes": Case("deletion prohibited", [("receive.denyDeletes", "true")], [push((TOPIC, None), (TAG, None))]),
    "atomic refusal": Case(
        "ng refs/heads/new", [("receive.denyDeletes", "true")],
        [push((NEW, NEXT), (TOPIC, None), capabilities="atomic")]),
    "current branch": Case("ng refs/heads/main", [], [push((MAIN, None))]),
    "current branch with a warning": Case(
        "ok refs/heads/main", [("receive.denyDeleteCurrent", "warn")], [push((MAIN, None))]),
    "bare repository": Case(
        "ok refs/heads/main", [("receive.denyCurrentBranch", "refuse")], [push((MAIN, NEXT))],
        {"push-to-checkout": "exit 1"}),
    "non-fast-forwards": Case(
        "non-fast-forward", [("receive.denyNonFastForwards", "1")], [push((TOPIC, ONE), (TAG, ONE), (MAIN, NEXT))]),
    "fsck": Case("unpack failed", [("transfer.fsckObjects", "true")], [push((NEW, NO_EMAIL)), FORWARD]),
    "fsck off for pushes": Case(
        "ok refs/heads/new", [("receive.fsckObjects", "false"), ("transfer.fsckObjects", "true")],
        [push((NEW, NO_EMAIL))]),
    "fsck severities": Case(
        "ng refs/tags/t", [FSCK, ("receive.fsck.missingEmail", "warn"), ("receive.fsck.missingTaggerEntry", "error")],
        [push((NEW, NO_EMAIL)), push(("refs/tags/t", NO_TAGGER))]),
    "skip list outside": Case(
        "ok refs/heads/new", [FSCK, ("receive.fsck.skipList", "{outside}/skip")], [push((NEW, NO_EMAIL))],
        files={"{outside}/skip": f"# old\n{NO_EMAIL.id}\n"}),
    "skip list inside": Case(
        "ok refs/heads/new", [FSCK, ("receive.fsck.skipList", "info/skip")], [push((NEW, NO_EMAIL))],
        files={"info/skip": NO_EMAIL.id}),
    "hidden from pushes": Case(
        "hidden ref", [("receive.hideRefs", "refs/private/")],
        [PUSH_OFFER, LS_REFS, push((PRIVATE, NEXT), (NEW, NEXT)), push((PRIVATE, None))]),
    "hidden in file order": Case(
        "ng refs/heads/topic",
        [("receive.hideRefs", "!" + TOPIC), ("transfer.hideRefs", "refs/heads"), ("transfer.hideRefs", "!^" + MAIN)],
        [PUSH_OFFER, FETCH_OFFER, LS_REFS, push((TOPIC, NEXT), (MAIN, NEXT))]),
    "hidden from fetches": Case("not our ref", [HIDE], [FETCH_OFFER, LS_REFS, fetch_v0(SECRET), PUSH_OFFER]),
    "wanted tips": Case(
        "pack of 9", [HIDE, ("uploadpack.allowTipSHA1InWant", "true")], [FETCH_OFFER, fetch_v0(SECRET)]),
    "wanted ancestors": Case(
        "allow-reachable", [("uploadpack.allowReachableSHA1InWant", "true")], [FETCH_OFFER, fetch_v0(ONE)]),
    "no wanted ancestors": Case("!allow-reachable", [("uploadpack.allowReachableSHA1InWant", "false")], [FETCH_OFFER]),
    "any want": Case("pack of 9", [HIDE, ("uploadpack.allowAnySHA1InWant", "true")], [FETCH_OFFER, fetch_v0(SECRET)]),
    "wanted refs": Case("wanted-refs", [("uploadpack.allowRefInWant", "true")], [V2_OFFER, fetch("want-ref " + TOPIC)]),
    "no filters": Case(
        "!filter", [("uploadpack.allowFilter", "false")], [FETCH_OFFER, V2_OFFER, fetch("filter blob:none")]),
    "some filters": Case(
        "allows max depth 1",
        [("uploadpackfilter.allow", "false"), ("uploadpackfilter.blob:none.allow", "true"),
         ("uploadpackfilter.tree.maxDepth", "1")],
        [fetch("filter " + spec) for spec in ("blob:none", "blob:limit=1", "tree:0", "tree:2")]),
    "side band": Case(
        "sideband-all", [("uploadpack.allowSidebandAll", "true"), ("uploadpack.keepAlive", "1")],
        [V2_OFFER, fetch("sideband-all")]),
    "packfile URIs": Case(
        "packfile-uris", [("uploadpack.blobPackfileUri", f"{ONE.id} {ONE.id} https://example.org/pack")], [V2_OFFER]),
    "unborn HEAD": Case("!unborn", [("lsrefs.unborn", "ignore")], [V2_OFFER]),
    "object info": Case(
        "object-info", [("transfer.advertiseObjectInfo", "true")],
        [V2_OFFER, command("object-info", "size", f"oid {ONE.id}")]),
    "bundle URIs": Case(
        "bundle.version=1", [("uploadpack.advertiseBundleURIs", "true"), ("bundle.version", "1")],
        [V2_OFFER, command("bundle-uri")], since=(2, 40)),
    "shallow push": Case("shallow update not allowed", [], [push((NEW, SHALLOW), shallow=SHALLOW)]),
    "shallow update": Case(
        "ok refs/heads/new", [("receive.shallowUpdate", "true")],
        [push((NEW, SHALLOW), shallow=SHALLOW), ("file", "shallow")]),
    "server info": Case("\trefs/heads/new", [("receive.updateServerInfo", "true")], [MIXED, ("file", "info/refs")]),
    "keep-alive": Case(
        "keep-alive", [("receive.keepAlive", "1")], [("slow push", FORWARD[1])], {"pre-receive": "sleep 1.5"}),
    "hooks": Case("post-update refs/heads/topic", [], [MIXED], PUSH_HOOKS),
    "push options": Case("options 2 a", [], [push((NEW, NEXT), options=("a", "b"))], PUSH_HOOKS),
    "pre-receive declines": Case("pre-receive hook declined", [], [MIXED], {**PUSH_HOOKS, "pre-receive": "exit 1"}),
    "update declines": Case(
        "ng refs/heads/new hook declined", [], [MIXED], {**PUSH_HOOKS, "update": f"[ $1 != {NEW} ]"}),
    "hooks and a refusal": Case("deletion prohibited", [("receive.denyDeletes", "true")], [MIXED], PUSH_HOOKS),
    "hooks and a stale value": Case(
        "ng refs/heads/topic", [], [push((TOPIC, NEXT), (NEW, NEXT), old={TOPIC: ONE})], PUSH_HOOKS),
    "hooks and a name conflict": Case(
        "ng refs/heads/topic/x", [], [push((TOPIC + "/x", NEXT), (NEW, NEXT))], PUSH_HOOKS),
    "hooks and a bad name": Case("ng refs/x", [], [push(("refs/x", NEXT), (NEW, NEXT))], PUSH_HOOKS),
    "hooks and a hidden ref": Case(
        "hidden ref", [("transfer.hideRefs", PRIVATE)], [push((PRIVATE, NEXT), (NEW, NEXT))], PUSH_HOOKS),
    "hooks and a non-fast-forward": Case(
        "non-fast-forward", [("receive.denyNonFastForwards", "true")], [push((TOPIC, ONE), (NEW, NEXT))], PUSH_HOOKS),
    "hooks and an atomic refusal": Case(
        "!post-receive", [], [push((MAIN, NEXT), (NEW, NEXT), (TOPIC, NEXT), capabilities="atomic")],
        {**PUSH_HOOKS, "update": f"[ $1 != {NEW} ]"}),
    "hooks and a bad pack": Case("!pre-receive", [FSCK], [push((NEW, NO_EMAIL))], PUSH_HOOKS),
    "hooks and an unchanged ref": Case("ok refs/heads/topic", [], [push((TOPIC, TWO))], PUSH_HOOKS),
    "hooks and a missing ref": Case("pre-receive", [], [push((NEW, None))], PUSH_HOOKS),
    "server info of tags": Case(
        "refs/tags/t^{}", [("receive.updateServerInfo", "true")],
        [push(("refs/tags/t", NO_TAGGER)), ("file", "info/refs")]),
    "peeled tags": Case(
        "peeled:", [],
        [push(("refs/tags/t", NO_TAGGER)), FETCH_OFFER, command("ls-refs", "peel", "symrefs"), fetch("include-tag")]),
    "shallow fetch": Case("shallow-info", [], [fetch("deepen 1"), fetch_v0(TWO, "deepen 1")]),
    "hooks write refs": Case(
        "symref-target:refs/heads/new", [("core.logAllRefUpdates", "always")],
        [push((TOPIC, NEXT), (NEW, NEXT)), LS_REFS],
        {"update": "git update-ref refs/seen/$1 $3",
         "post-receive": f"git update-ref -d {TAG}; git symbolic-ref HEAD {NEW}; git pack-refs --all"}),
    "late hooks fail": Case("ok refs/heads/topic", [], [FORWARD], {"post-receive": "exit 1", "post-update": "exit 1"}),
    "hooks outside": Case(
        "hook declined", [("core.hooksPath", "{outside}")], [FORWARD], {**PUSH_HOOKS, "update": "exit 1"}, "{outside}"),
    "hooks inside": Case("post-update", [("core.hooksPath", "custom")], [FORWARD], PUSH_HOOKS, "custom"),
    "hooks switched off": Case("!pre-receive", [("core.hooksPath", "/dev/null")], [FORWARD], {"pre-receive": "exit 1"}),
    "reference-transaction": Case(
        "reference-transaction committed", [], [push((TOPIC, NEXT), (NEW, NEXT), capabilities="atomic")],
        {**PUSH_HOOKS, "reference-transaction": ""}),
    "reference-transaction of one ref": Case(
        "reference-transaction committed", [], [push((NEW, NEXT))], {"reference-transaction": ""}),
    "reference-transaction declines": Case(
        "reference-transaction prepared", [], [("refused push", FORWARD[1])],
        {"post-receive": "", "reference-transaction": "[ $1 != prepared ]"}),
    "proc-receive": Case(
        "option refname refs/changes/1", [("receive.procReceiveRefs", "a:refs/for")],
        [push(("refs/for/main", NEXT), (TOPIC, NEXT))],
        {**PUSH_HOOKS, "proc-receive": proc_receive("ok refs/for/main", "option refname refs/changes/1")}),
    "proc-receive declines": Case(
        "ng refs/for/main by the hook", [("receive.procReceiveRefs", "refs/for")],
        [push(("refs/for/main", NEXT), (TOPIC, NEXT))], {"proc-receive": proc_receive("ng refs/for/main by the hook")}),
    "proc-receive falls through": Case(
        "ok refs/heads/topic", [("receive.procReceiveRefs", "m!:refs/tags")], [FORWARD],
        {**PUSH_HOOKS, "proc-receive": proc_receive("ok " + TOPIC, "option fall-through")}),
    "proc-receive in an atomic push": Case(
        "ng refs/heads/topic", [("receive.procReceiveRefs", "refs/for")],
        [push(("refs/for/main", NEXT), (TOPIC, NEXT), capabilities="atomic")],
        {**PUSH_HOOKS, "proc-receive": proc_receive("ng refs/for/main by the hook")}),
    "proc-receive is missing": Case(
        "ng refs/for/main", [("receive.procReceiveRefs", "refs/for")], [push(("refs/for/main", NEXT), (TOPIC, NEXT))]),
}
