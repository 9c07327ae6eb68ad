"""Git objects and smart HTTP requests built by hand, so that two servers get exactly the same bytes."""
import hashlib
import http.client
import struct
import urllib.parse
import zlib

ZERO = "0" * 40
FLUSH, DELIMITER = b"0000", b"0001"
WHO = "A <a@example.org> 1 +0000"


class Object:
    """A Git object; `closure` is itself and the objects that are sent with it."""

    def __init__(self, kind, content, links=()):
        self.kind, self.content = kind, content
        self.id = hashlib.sha1(b"%s %d\0%s" % (kind.encode(), len(content), content)).hexdigest()
        self.closure = [self, *(each for link in links for each in link.closure)]

    def packed(self):
        size = len(self.content)
        header = [("commit", "tree", "blob", "tag").index(self.kind) + 1 << 4 | size & 15]
        size >>= 4
        while size:
            header[-1] |= 128
            header.append(size & 127)
            size >>= 7
        return bytes(header) + zlib.compress(self.content, 0)


def commit(text, parent=None, author=WHO):
    """A commit with one file, whose blob is `.blob`."""
    blob = Object("blob", text.encode())
    tree = Object("tree", b"100644 file\0" + bytes.fromhex(blob.id), [blob])
    parents = f"parent {parent.id}\n" if parent else ""
    made = Object("commit", f"tree {tree.id}\n{parents}author {author}\ncommitter {WHO}\n\nm\n".encode(), [tree])
    made.blob = blob
    return made


def pack(tips):
    objects = {each.id: each for tip in tips for each in tip.closure}
    body = b"PACK" + struct.pack(">II", 2, len(objects)) + b"".join(each.packed() for each in objects.values())
    return body + hashlib.sha1(body).digest()


def packets(*lines):
    return b"".join(b"%04x%s\n" % (len(line) + 5, line.encode()) for line in lines)


def payloads(data):
    """The payloads of the data packets in `data`."""
    while data:
        size = int(data[:4], 16)
        if size > 4:
            yield data[4:size]
        data = data[max(size, 4):]


def exchange(url, service, version, body=None):
    """GETs the advertisement or POSTs `body`; returns the status and the content of a successful response."""
    place = urllib.parse.urlsplit(url)
    headers = {"Git-Protocol": f"version={version}"} if version else {}
    connection = http.client.HTTPConnection(place.netloc, timeout=60)
    try:
        if body is None:
            connection.request("GET", f"{place.path}/info/refs?service=git-{service}", headers=headers)
        else:
            headers["Content-Type"] = f"application/x-git-{service}-request"
            connection.request("POST", f"{place.path}/git-{service}", body, headers)
        response = connection.getresponse()
        try:
            content = response.read()
        except http.client.IncompleteRead as cut:
            content = cut.partial
        return response.status, content if response.status == 200 else b""
    finally:
        connection.close()


def call(url, service, version, body=None):
    """Like exchange(), but returns the payloads of the content."""
    status, content = exchange(url, service, version, body)
    return status, list(payloads(content))


def band(number, received):
    return b"".join(payload[1:] for payload in received if payload[0] == number)
