"""Packs of odd objects. A case adds objects to a Pack, and returns the id to push."""
import hashlib
import struct
import zlib

WHO = "A <a@example.org> 1700000000 +0000"
KINDS = {"commit": 1, "tree": 2, "blob": 3, "tag": 4}
ID_DELTA = 7


def raw(text):
    return text.encode("latin-1")


class Pack:
    """`salt` keeps the objects of different cases apart. `earlier` has the pushes that come before the odd one."""

    def __init__(self, algorithm, salt):
        self.algorithm, self.entries, self.earlier, self.known = algorithm, [], [], set()
        self.blob = self.add("blob", salt)
        self.root = self.tree(("100644", "f", self.blob))
        self.base = self.commit(self.root)
        self.push(self.base)

    def push(self, tip):
        self.earlier.append((tip, self.entries))
        self.entries = []
        return tip

    def name(self, kind, text):
        return hashlib.new(self.algorithm, raw(f"{kind} {len(text)}\0{text}")).hexdigest()

    def add(self, kind, text):
        oid = self.name(kind, text)
        if oid not in self.known:
            self.known.add(oid)
            self.entries.append(entry(KINDS[kind], raw(text)))
        return oid

    def delta(self, base, text):
        """A short blob, stored as a delta of the blob with the content `base`."""
        body = bytes([len(base), len(text), len(text)]) + raw(text)
        self.entries.append(entry(ID_DELTA, body, bytes.fromhex(self.name("blob", base))))
        return self.name("blob", text)

    def tree(self, *entries):
        return self.add("tree", tree_text(*entries))

    def commit(self, tree, *parents, **fields):
        return self.add("commit", commit_text(tree, *parents, **fields))

    def on_base(self, *entries):
        return self.commit(self.tree(*entries), self.base)

    def tag(self, target, kind="commit", **fields):
        return self.add("tag", tag_text(target, kind, **fields))

    def nest(self, tree, levels, name="d"):
        for _ in range(levels):
            tree = self.tree(("40000", name, tree))
        return tree


def entry(code, body, base=b""):
    header, size = [code << 4 | len(body) & 15], len(body) >> 4
    while size:
        header[-1] |= 128
        header.append(size & 127)
        size >>= 7
    return bytes(header) + base + zlib.compress(body, 1)


def pack_bytes(algorithm, entries):
    body = b"PACK" + struct.pack(">II", 2, len(entries)) + b"".join(entries)
    return body + hashlib.new(algorithm, body).digest()


def tree_text(*entries):
    return "".join(f"{mode} {name}\0" + bytes.fromhex(oid).decode("latin-1") for mode, name, oid in entries)


def commit_text(tree, *parents, who=WHO, message="m\n"):
    links = "".join(f"parent {parent}\n" for parent in parents)
    return f"tree {tree}\n{links}author {who}\ncommitter {who}\n\n{message}"


def tag_text(target, kind, who=WHO, name="t", message="m\n"):
    return f"object {target}\ntype {kind}\ntag {name}\ntagger {who}\n\n{message}"


def valid_text(p, kind):
    if kind == "commit":
        return commit_text(p.root, p.base)
    if kind == "tag":
        return tag_text(p.push(p.tag(p.base)), "tag")
    return tree_text(("100644", "a", p.blob), ("40000", "b", p.root), ("120000", "c", p.blob))


def changed(p, kind, change):
    oid = p.add(kind, change(valid_text(p, kind)))
    return p.commit(oid, p.base) if kind == "tree" else oid


def nested_tags(p, count):
    tag = p.tag(p.base)
    for _ in range(count - 1):
        tag = p.tag(tag, "tag")
    return tag


def deepened(p, first, more, keeps_original=False):
    """Two pushes, of which the second moves the directories of the first further down."""
    inner = p.nest(p.root, first - 1)
    parent = p.push(p.on_base(("40000", "d", inner)))
    original = [("40000", "d", inner)] if keeps_original else []
    return p.commit(p.tree(*original, ("40000", "e", p.nest(inner, more, "e"))), parent)


def doubled(p, index):
    tip = p.tag(p.on_base(("100644", "g", p.add("blob", p.blob))))
    p.entries.append(p.entries[index])
    return tip


def delta_chain(p, length, bases=1):
    texts = [f"{p.blob} {i}" for i in range(length + 1)]
    p.entries += [entry(KINDS["blob"], raw(texts[0]))] * bases
    return p.on_base(("100644", "g", [p.delta(*pair) for pair in zip(texts, texts[1:])][-1]))


def beside(p, kind, text):
    p.add(kind, text)
    return p.commit(p.root, p.base)


def regressions():
    """Yields (name, case, reason). A reason names the stated limit that refuses the case, whatever Git does."""
    yield "only a tree line", lambda p: p.add("commit", f"tree {p.root}\n"), None
    yield "only links", lambda p: p.add("commit", f"tree {p.root}\nparent {p.base}\n"), None
    yield "half a parent line", lambda p: p.add("commit", f"tree {p.root}\nparent 12"), None
    yield "short tag", lambda p: changed(p, "tag", lambda text: text[:text.index("tagger")]), None
    yield "mode without a type", lambda p: p.on_base(("644", "g", p.add("blob", p.blob))), None
    yield "long tag", lambda p: p.tag(p.base, message="notes\n" * 250_000), None
    yield "long path", lambda p: p.on_base(("100644", "n" * 300_000, p.add("blob", p.blob))), None
    yield "70 tags", lambda p: nested_tags(p, 70), None
    yield "1001 tags", lambda p: nested_tags(p, 1001), "at most 1000 nested tags"
    yield "a blob twice", lambda p: doubled(p, 0), None
    yield "too deep", lambda p: p.commit(p.nest(p.root, 2049), p.base), "at most 2048 levels"
    yield "long delta chain", lambda p: delta_chain(p, 4096), "at most 4095 deltas"


def large_cases():
    yield "deepest", lambda p: p.commit(p.nest(p.root, 2048), p.base), None
    yield "deep tree without a commit", lambda p: p.nest(p.root, 2049), "at most 2048 levels"
    for keeps in (False, True):
        yield f"deepest in two pushes {keeps}", lambda p, k=keeps: deepened(p, 2000, 48, k), None
        yield f"too deep in two pushes {keeps}", lambda p, k=keeps: deepened(p, 2000, 49, k), "at most 2048 levels"
    yield "1000 tags", lambda p: nested_tags(p, 1000), None
    yield "longest delta chain", lambda p: delta_chain(p, 4095), None
    yield "long commit", lambda p: p.commit(p.root, p.base, message="text\n" * 4_000_000), None
    yield "huge tag", lambda p: p.tag(p.base, message="m" * (256 << 20)), "at most 256 MiB"
    yield "wide tree", lambda p: p.on_base(*(("100644", f"{i:06}", p.blob) for i in range(100_000))), None
    yield "many parents", lambda p: p.commit(p.root, *(p.commit(p.root, message=str(i)) for i in range(3000))), None


def small_cases(algorithm, pick, server_version):
    for kind in ("commit", "tree", "tag"):
        length = len(valid_text(Pack(algorithm, ""), kind))
        for n in range(length + 1):
            yield f"{kind} cut at {n}", lambda p, k=kind, n=n: changed(p, k, lambda text: text[:n]), None
        for n in pick.sample(range(length), 30):
            new = pick.choice(["", "\0", "\n", " ", "0", "A", "\xff", "\n\n"])
            yield (f"{kind} with {new!r} at {n}",
                   lambda p, k=kind, n=n, new=new: changed(p, k, lambda text: text[:n] + new + text[n + 1:]), None)
    for mode in ("", "0", "644", "100664", "100000", "0100644", "040000", "40755", "120777", "160000", "170000",
                 "60644", "1100644", "1040000", "7" * 30, "100648", "-1"):
        for target in ("blob", "root", "base"):
            yield f"mode {mode} of {target}", lambda p, m=mode, t=target: p.on_base((m, "g", getattr(p, t))), None
        yield f"mode {mode} of nothing", lambda p, m=mode: p.on_base((m, "g", "0" * len(p.blob))), None
    for name in ("", ".", "..", ".git", ".GIT", "git~1", "a/b", "a\nb", "\xe9", ".gitmodules", ".gitattributes", "f"):
        for mode in ("100644", "120000", "40000"):
            yield f"name {name!r} {mode}", lambda p, n=name, m=mode: p.on_base(
                ("100644", "f", p.blob), (m, n, p.root if m == "40000" else p.add("blob", "[" + p.blob))), None
    dates = ("", "0 +0000", "-1 +0000", "01 +0000", "1 +051800", "1", "x +0000",
             *(f"{2 ** bits + step} +0000" for bits in (31, 32, 34, 63, 64) for step in (-1, 0)))
    for who in ("", "A", "<> 1 +0000", "A <a> <b> 1 +0000", "A\0 <a> 1 +0000", *(f"A <a> {date}" for date in dates)):
        yield f"commit by {who!r}", lambda p, w=who: p.commit(p.root, p.commit(p.root, p.base, who=w)), None
        yield f"tag by {who!r}", lambda p, w=who: p.tag(p.base, who=w), None
    for kind in (*KINDS, "", "other"):
        for target in ("blob", "root", "base"):
            yield f"tag of {target} as {kind}", lambda p, k=kind, t=target: p.tag(getattr(p, t), k), None
    for index in range(1, 4):
        yield f"entry {index} twice", lambda p, i=index: doubled(p, i), None
    yield ("a delta base twice", lambda p: delta_chain(p, 1, bases=2),
           "the base of a delta twice" if " 2.39." in server_version else None)
    yield "a parent twice", lambda p: p.commit(p.root, p.base, p.base), None
    yield "capital ids", lambda p: p.tag(p.commit(p.root.upper(), p.base.upper()).upper()), None
    yield "tag without a name", lambda p: p.tag(p.base, name=""), None
    yield "empty tree not sent", lambda p: p.commit(p.name("tree", ""), p.base), None
    yield "empty subtree not sent", lambda p: p.on_base(("40000", "d", p.name("tree", ""))), None
    yield "tag of the empty tree", lambda p: p.tag(p.name("tree", ""), "tree"), None
    yield "unused commit cut short", lambda p: beside(p, "commit", f"tree {p.root}\n"), "bogus commit"
    yield "unused commit without a tree", lambda p: beside(p, "commit", commit_text("1" * len(p.root))), "is missing"
