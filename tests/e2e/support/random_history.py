"""Random histories as loose objects, with a model of their links and a reader of the packs that a server sends."""
import hashlib
import os
import struct
import zlib


def check(holds, *why):
    assert holds, " ".join(map(str, why))[:2000]


def patched(base, delta):
    at, out = 0, []
    for _ in range(2):
        while delta[at] & 128:
            at += 1
        at += 1
    while at < len(delta):
        op, at = delta[at], at + 1
        if op < 128:
            out.append(delta[at:at + op])
            at += op
            continue
        value = 0
        for i in range(7):
            if op >> i & 1:
                value, at = value | delta[at] << 8 * i, at + 1
        out.append(base[value & 0xffffffff:][:value >> 32 or 0x10000])
    return b"".join(out)


class History:
    """Makes objects in the bare repository `place`, and remembers them with their links."""

    def __init__(self, rng, algorithm, place):
        self.rng, self.algorithm, self.place = rng, algorithm, place
        self.objects, self.links, self.files, self.blobs, self.now = {}, {}, {}, [], 1600000000

    def name(self, kind, body):
        return hashlib.new(self.algorithm, b"%s %d\0" % (kind.encode(), len(body)) + body).hexdigest()

    def put(self, kind, body, links=()):
        oid = self.name(kind, body)
        if oid not in self.objects:
            self.objects[oid], self.links[oid] = (kind, body), list(links)
            os.makedirs(f"{self.place}/objects/{oid[:2]}", exist_ok=True)
            with open(f"{self.place}/objects/{oid[:2]}/{oid[2:]}", "wb") as out:
                out.write(zlib.compress(b"%s %d\0" % (kind.encode(), len(body)) + body, 1))
        return oid

    def closure(self, tips):
        seen, stack = set(), list(tips)
        while stack:
            oid = stack.pop()
            if oid not in seen:
                seen.add(oid)
                stack += self.links.get(oid, ())
        return seen

    def peel(self, oid):
        return self.peel(self.links[oid][0]) if self.objects[oid][0] == "tag" else oid

    def blob(self, old=None):
        rng = self.rng
        lines = self.objects[old][1].split(b"\n") if old else []
        at = rng.randint(0, len(lines))
        lines[at:at + rng.randrange(3)] = [
            rng.randbytes(12).hex().encode()
            for _ in range(rng.choice([1, 2, 5] if old else [0, 1, 20, 100, 100, 3000]))
        ]
        self.blobs.append(self.put("blob", b"\n".join(lines)))
        return self.blobs[-1]

    def tree(self, files):
        here, below = {}, {}
        for path, value in files.items():
            (below.setdefault(path[0], {}) if path[1:] else here)[path[1:] or path[0]] = value
        here.update({name: ("40000", self.tree(rest)) for name, rest in below.items()})
        order = sorted(here, key=lambda name: name + "/" * (here[name][0] == "40000"))
        return self.put("tree", b"".join(f"{here[n][0]} {n}\0".encode() + bytes.fromhex(here[n][1]) for n in order),
                        [oid for mode, oid in here.values() if mode != "160000"])

    def edit(self, files):
        rng = self.rng
        fresh = tuple(rng.choice(["a", "a.b", "a-", "b", "src", "lib"]) for _ in range(rng.randint(1, 4)))
        old = rng.choice(sorted(files)) if files else None
        what = rng.choice(["add"] * 3 + ["edit"] * 8 + "remove rename move copy reuse mode submodule wide".split())
        new = {}
        if what == "add" or not old:
            new[fresh] = ("100644", self.blob())
        elif what == "edit" and files[old][0] != "160000":
            new[old] = (files[old][0], self.blob(files[old][1]))
        elif what == "remove":
            del files[old]
        elif what == "rename":
            new[fresh] = files.pop(old)
        elif what in ("move", "copy") and len(files) < 150:
            top = old[:rng.randint(1, len(old))]
            for path in [p for p in files if p[:len(top)] == top]:
                new[fresh + path[len(top):]] = files.pop(path) if what == "move" else files[path]
        elif what in ("reuse", "mode"):
            new[old if what == "mode" else fresh] = (rng.choice(["100644", "100755", "120000"]), rng.choice(self.blobs))
        elif what == "submodule":
            new[fresh] = ("160000", rng.choice([self.name("blob", rng.randbytes(8)), *list(self.files)[-3:]]))
        elif what == "wide":
            new.update({fresh + (f"f{i}", ): ("100644", rng.choice(self.blobs)) for i in range(20)})
        for path in new:
            for other in [p for p in files if p[:len(path)] == path or path[:len(p)] == p]:
                del files[other]
        files.update(new)

    def commit(self, parents):
        rng, files = self.rng, {}
        for parent in parents:
            if not files or rng.random() < 0.7:
                tops = {path[0] for path in files}
                files.update({p: v for p, v in self.files[parent].items() if p[0] not in tops})
        if self.files and rng.random() < 0.04:
            files = dict(rng.choice([{}, self.files[rng.choice(list(self.files))]]))
        for _ in range(rng.choice([0, 1, 1, 1, 2, 5])):
            self.edit(files)
        self.now += rng.choice([0, 0, 1, 60, 3600])
        when = self.now + (rng.choice([-10**8, -10**5, -100, 10**5, 10**8]) if rng.random() < self.skew else 0)
        who, tree = f"a <a@example.org> {when} +0000", self.tree(files)
        oid = self.put("commit", (f"tree {tree}\n" + "".join(f"parent {p}\n" for p in parents) +
                                  f"author {who}\ncommitter {who}\n\n{rng.random()}\n").encode(), [tree, *parents])
        self.files[oid] = files
        return oid

    def tag(self, target, name):
        return self.put("tag", (f"object {target}\ntype {self.objects[target][0]}\ntag {name}\n"
                                f"tagger a <a@example.org> {self.now} +0000\n\n{name}\n").encode(), [target])

    def unpack(self, pack, outside):
        """The ids in a pack. `outside` are the objects that it may use as bases without holding them."""
        width = hashlib.new(self.algorithm).digest_size
        check(hashlib.new(self.algorithm, pack[:-width]).digest() == pack[-width:], "wrong pack checksum")
        at, by_offset, ids, bases = 12, {}, [], set()
        for _ in range(struct.unpack(">I", pack[8:12])[0]):
            start, code = at, pack[at] >> 4 & 7
            while pack[at] & 128:
                at += 1
            at += 1
            if code == 6:
                distance = pack[at] & 127
                while pack[at] & 128:
                    at += 1
                    distance = (distance + 1) << 7 | pack[at] & 127
                at, base = at + 1, by_offset[start - distance]
            elif code == 7:
                at, base = at + width, pack[at:at + width].hex()
                bases.add(base)
            stream = zlib.decompressobj()
            body = stream.decompress(memoryview(pack)[at:])
            at = len(pack) - len(stream.unused_data)
            kind = self.objects[base][0] if code > 5 else ["", "commit", "tree", "blob", "tag"][code]
            ids.append(self.name(kind, patched(self.objects[base][1], body) if code > 5 else body))
            by_offset[start] = ids[-1]
            check(ids[-1] in self.objects, "the pack has an object that was never pushed")
        check(at == len(pack) - width and len(set(ids)) == len(ids), "the pack has extra bytes or an object twice")
        check(bases <= set(ids) | outside, "a delta base is unknown to the client")
        return set(ids)
