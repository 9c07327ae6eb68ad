"""A server's HTTP API and its repositories, each with a clone to compare with."""
import http.client
import json
import os
import urllib.parse

import e2e

ANN = {"name": "Ann", "email": "ann@example.org", "time": "2026-01-31T12:00:00-07:30"}
ANN_IN_GIT = {f"GIT_{role}_{name}": ANN[field] for role in ("AUTHOR", "COMMITTER")
              for name, field in (("NAME", "name"), ("EMAIL", "email"), ("DATE", "time"))}
CURRENT_GIT = os.environ.get("REPOTXN_CURRENT_GIT")


def commit_body(files, branch="main", **more):
    changes = [{"path": path, **({"delete": True} if text is None else {"content": text})}
               for path, text in files.items()]
    return {"branch": branch, "message": "Change", "author": ANN, "changes": changes, **more}


def commit_operation(name, files, **more):
    return {"method": "POST", "path": f"repositories/{name}/-/commits", "body": commit_body(files, **more)}


class Site:
    def __init__(self, url, base, env, binary_dir):
        self.url, self.base, self.env, self.binary_dir = url, base, env | ANN_IN_GIT, binary_dir
        self.token = None

    def call(self, method, path, body=None, status=(200, 201), key=None, query=()):
        connection = http.client.HTTPConnection(self.url.removeprefix("http://"), timeout=120)
        headers = {"Idempotency-Key": key, "Authorization": self.token and f"Bearer {self.token}"}
        connection.request(method, f"/api/{path}?{urllib.parse.urlencode(query)}",
                           None if body is None else json.dumps(body), {k: v for k, v in headers.items() if v})
        response = connection.getresponse()
        content = response.read()
        connection.close()
        assert response.status in (status if isinstance(status, tuple) else (status,)), (path, query, content)
        if response.getheader("Content-Type") == "application/json":
            return json.loads(content)
        assert response.getheader("Content-Type") == "application/octet-stream"
        assert response.getheader("X-Content-Type-Options") == "nosniff"
        return content

    def create(self, name, **fields):
        self.call("POST", "repositories", {"path": name, **fields})
        return Repository(self, name)

    def batch(self, *operations, status=200, key=None, **more):
        return self.call("POST", "batch", {"operations": operations, **more}, status, key)

    def tool(self, *words, **options):
        program = os.path.abspath(f"{self.binary_dir}/repotxn")
        return e2e.run([program, "--server", self.url, *words], self.env, cwd=self.base, **options)


class Repository:
    def __init__(self, site, name):
        self.site, self.name, self.work = site, name, f"{site.base}/clone-{name}"

    def call(self, method, route, *arguments, **options):
        return self.site.call(method, f"repositories/{self.name}/-/{route}", *arguments, **options)

    def get(self, route, status=200, **query):
        return self.call("GET", route, status=status, query=query)

    def commit(self, files, status=201, key=None, **more):
        return self.call("POST", "commits", commit_body(files, **more), status, key)

    def merge(self, revision, into="main", status=200, **more):
        return self.call("POST", "merge", {"from": revision, "into": into, **more}, status)

    def tip(self, branch="main"):
        return self.get(f"refs/heads/{branch}")["value"]

    def pages(self, route, field, **query):
        page = self.get(route, limit=2, **query)
        return page[field] + (self.pages(route, field, **query | {"after": page["next"]}) if "next" in page else [])

    def configure(self, text):
        self.call("PUT", "files/config", {"content": self.get("files/config")["content"] + text + "\n"})

    def hook(self, name, script):
        self.call("PUT", f"files/hooks/{name}", {"content": f"#!/bin/sh\n{script}\n", "mode": "0755"})

    def git(self, *words, stdin=b""):
        if not os.path.exists(self.work):
            e2e.run(["git", "clone", "-q", f"{self.site.url}/{self.name}.git", self.work], self.site.env)
        return e2e.run(["git", "--literal-pathspecs", "-C", self.work, *words], self.site.env, stdin=stdin)[1]

    def line(self, *words, stdin=""):
        return self.git(*words, stdin=stdin.encode()).decode().strip()
