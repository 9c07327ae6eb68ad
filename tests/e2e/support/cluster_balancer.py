"""A cluster as it is deployed: three nodes with certificates, behind a round-robin nginx."""
import collections
import contextlib
import json
import os
import shutil
import urllib.parse

import cluster_clients  # noqa: F401  (puts scripts/ on the module path)
import e2e
from local_cluster import LocalCluster, Process, ask, free_ports, wait_for

NGINX = shutil.which("nginx", path=os.environ["PATH"] + ":/usr/sbin")
LOCAL_READ_HEADER = "Repotxn-Stale"

# With max_fails=0 a node stays in the rotation whatever it does, so nginx hides no fault but a refused connection.
CONFIGURATION = """
daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
    log_format requests '$http_user_agent|$upstream_addr|$status|$upstream_http_{header}|$msec|$request';
    access_log requests.log requests;
    {temporary_paths}
    upstream nodes {{ {servers} }}
    server {{
        listen {address};
        location / {{
            proxy_pass http://nodes;
            proxy_http_version 1.1;
            proxy_set_header Host $http_host;
            client_max_body_size 0;
            proxy_request_buffering off;
            proxy_buffering off;
        }}
    }}
}}
"""


def skip_without_programs():
    e2e.need("etcd", "nginx")


class Balancer(Process):
    def __init__(self, directory, nodes):
        os.mkdir(directory)
        super().__init__("nginx", [NGINX, "-p", directory, "-c", "nginx.conf", "-e", "stderr"],
                         f"{directory}/errors.log")
        address = f"127.0.0.1:{free_ports(1)[0]}"
        self.url, self.requests = f"http://{address}", f"{directory}/requests.log"
        self.names = {urllib.parse.urlsplit(node.url).netloc: node.name for node in nodes}
        with open(f"{directory}/nginx.conf", "w", encoding="ascii") as file:
            file.write(CONFIGURATION.format(
                address=address, header=LOCAL_READ_HEADER.lower().replace("-", "_"),
                servers=" ".join(f"server {node} max_fails=0;" for node in self.names),
                temporary_paths=" ".join(f"{kind}_temp_path {kind};"
                                         for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))))

    def responses(self):
        """{user agent: [(node, status, whether the node marked it as a local read)]}"""
        found = collections.defaultdict(list)
        with open(self.requests, encoding="ascii") as file:
            for line in file:
                if line.endswith("\n"):
                    agent, upstreams, status, mark, _ = line.split("|", 4)
                    found[agent].append((self.names.get(upstreams.split()[-1], "-"), status, mark != "-"))
        return found


def create_certificate(cluster, env, name, *options):
    e2e.run(["openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
             "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.pem", *options],
            env, cwd=cluster.directory)


def add_certificate(cluster, node, env):
    create_certificate(cluster, env, node.name, "-CA", "authority.pem", "-CAkey", "authority.key",
                       "-addext", f"subjectAltName=DNS:{node.name}", "-addext", "basicConstraints=CA:FALSE")
    own = f"{cluster.directory}/{node.name}"
    with open(f"{own}.json", encoding="ascii") as file:
        config = json.load(file)
    config["certificates"] = {"ca": f"{cluster.directory}/authority.pem", "certificate": f"{own}.pem",
                              "key": f"{own}.key"}
    with open(f"{own}.json", "w", encoding="ascii") as file:
        json.dump(config, file, indent=1)


def add_certificates(cluster, env):
    create_certificate(cluster, env, "authority")
    for node in cluster.nodes:
        add_certificate(cluster, node, env)


@contextlib.contextmanager
def deployment(binary_dir, base, env, lease_seconds, route=None, flags=(), etcd_members=1):
    """Yields the running (cluster, balancer). The stores are base/cluster/store-NAME."""
    cluster = LocalCluster(binary_dir, f"{base}/cluster", etcd_members=etcd_members, lease=f"{lease_seconds}s",
                           route=route)
    if etcd_members > 1:
        # These are etcd's defaults, on which the time of a failover depends.
        for member in cluster.etcd:
            member.command += ["--heartbeat-interval", "100", "--election-timeout", "1000"]
    balancer = Balancer(f"{base}/nginx", cluster.nodes)
    add_certificates(cluster, env)
    for node in cluster.nodes:
        node.command += flags
    try:
        cluster.start()
        balancer.start()
        wait_for("nginx", lambda: ask(balancer.url, "/readyz")[0] == 200, 30)
        yield cluster, balancer
    finally:
        for process in (balancer, *cluster.nodes, *cluster.etcd):
            process.kill()
