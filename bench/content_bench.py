#!/usr/bin/env python3
"""Commits a file over HTTP, beside a shallow clone, commit and push with stock Git. See bench/README.md."""

import argparse
import json
import shutil
import signal
import statistics
import subprocess
import sys
import time
from pathlib import Path

from git_servers import GIT_ENVIRONMENT, BenchmarkError, Repotxnd
from http_servers import RepotxnSite, Site, http_backend
from repository_bench import parse_options

AUTHOR = {"name": "Ann", "email": "ann@example.org"}
COMMITS_PER_ROUND = 3


def client(directory: Path, *words: str) -> str:
    identity = [word for field, value in AUTHOR.items() for word in ("-c", f"user.{field}={value}")]
    return subprocess.check_output(["git", *identity, "-C", directory, *words], env=GIT_ENVIRONMENT, text=True).strip()


def url_of(site: Site) -> str:
    return f"http://127.0.0.1:{site.port}/r.git"


def commit_over_http(site: Site, text: str) -> float:
    body = {"branch": "main", "message": text, "author": AUTHOR, "changes": [{"path": "BENCHMARK", "content": text}]}
    begun = time.perf_counter()
    site.send("POST /api/repositories/r/-/commits HTTP/1.0", json.dumps(body).encode())
    return time.perf_counter() - begun


def commit_with_git(site: Site, text: str, work: Path) -> float:
    """Fetches and checks out only the files of the top directory, which are all that this change needs."""
    begun = time.perf_counter()
    client(work.parent, "clone", "-q", "--depth=1", "--filter=blob:none", "--sparse", url_of(site), work.name)
    (work / "BENCHMARK").write_text(text)
    for words in (("add", "BENCHMARK"), ("commit", "-qm", text), ("push", "-q")):
        client(work, *words)
    seconds = time.perf_counter() - begun
    shutil.rmtree(work)
    return seconds


def table_of(options: argparse.Namespace) -> list[dict[str, object]]:
    runs = COMMITS_PER_ROUND * (options.rounds or (1 if options.quick else 3))
    server = Repotxnd(options.binaries, options.dir / "store", "sha1")
    try:
        with http_backend(options.dir / "git") as peer:
            ours = RepotxnSite("repotxn", server.port)
            for site in (ours, peer):
                site.create("r", client(options.repository, "rev-parse", "--show-object-format"))
                client(options.repository, "push", "-q", url_of(site), f"{options.rev}^{{commit}}:refs/heads/main")
                site.housekeeping("r")
            pairs = [(commit_over_http(ours, str(n)), commit_with_git(peer, str(n), options.dir / "work"))
                     for n in range(runs)]
    finally:
        server.stop()
    value, peer_value = (1000 * statistics.median(side) for side in zip(*pairs))
    return [{"benchmark": "Content", "question": "commit of one file over HTTP", "value": value, "unit": "ms",
             "peer": "git clone, commit and push", "peer_value": peer_value, "ratio": value / peer_value, "runs": runs}]


def main() -> int:
    options = parse_options(__doc__)
    # Unwinds, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        options.table.write_text(json.dumps(table_of(options), indent=1) + "\n")
    except (BenchmarkError, OSError, subprocess.CalledProcessError) as error:
        print(f"content_bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
