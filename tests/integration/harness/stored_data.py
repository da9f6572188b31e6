"""Saves and restores the contents of each store, for the recordings in tests/stored_data."""
import base64
import json
import sys
import zlib

from harness import clock
from harness.pairs import postgres_for
from harness.ports import free_port
from harness.previous import ROOT
from harness.redis_setup import make_cluster

DIRECTORY = ROOT / "tests/stored_data"
DAILY = "--once-per=24h"
AT_NOON = "--schedule=0 12 * * *"
IN_BERLIN = "--schedule=CRON_TZ=Europe/Berlin 0 14 * * *"  # also at noon in UTC, in summer


def read_recording(file):
    """Also sets the test's clock to the time of the recording, because leases expire and jobs become due."""
    recording = json.loads(file.read_text())
    clock.current.step_wall(recording["time"] + 1 - clock.current.time())
    return recording


def recordings(*stores):
    return sorted(file for store in stores for file in DIRECTORY.glob(f"{store}-*.json"))


class Embedded:
    def __init__(self, request):
        self.path = request.getfixturevalue("tmp_path") / "stored"
        self.settings = {"DRIVER": "embedded", "EMBEDDED_PATH": self.path}

    def save(self):
        return [[file.name, base64.b64encode(zlib.compress(file.read_bytes())).decode()] for file in sorted(self.path.iterdir())]

    def restore(self, files):
        self.path.mkdir(mode=0o700)
        for name, data in files:
            (self.path / name).write_bytes(zlib.decompress(base64.b64decode(data)))


class Postgres:
    def __init__(self, request, **settings):
        self.server = postgres_for(request)
        self.settings = {"DRIVER": None, "EMBEDDED_PATH": None, "STORE": self.server.url(), **settings}

    def save(self):
        dump = self.server.tool("pg_dump", "--no-owner", "--inserts", self.server.url())
        return [line for line in dump.splitlines() if line and not line.startswith(("--", "\\", "SET "))]

    def restore(self, lines):
        """The transaction IDs are replaced, because the agent would otherwise detect the restore."""
        self.server.sql("\n".join(lines), user="app")
        self.server.sql("SET search_path = election, public;"
                        "UPDATE ela_epoch SET xact = pg_current_xact_id(); UPDATE ela_records SET version = pg_current_xact_id();")


class Redis:
    """Saves commands, because the format of DUMP depends on the server's version. Each follows the number of its server.

    The restored servers have new run IDs, as after a restart with AOF.
    """
    READS = {"string": ("SET", "GET"), "hash": ("HSET", "HGETALL"), "zset": ("ZADD", "ZRANGE", 0, -1, "WITHSCORES")}

    def __init__(self, request, nodes=1, mode="single", shards=1, **settings):
        servers = request.getfixturevalue("servers")
        groups = [make_cluster(servers, shards) if mode == "cluster" else servers(shards) for _ in range(nodes)]
        self.servers = [server for group in groups for server in group]
        urls = [group[0].url + "".join(f"?addr=127.0.0.1:{second.port}" for second in group[1:]) for group in groups]
        self.settings = {"DRIVER": "redis", "REDIS_URLS": ",".join(urls), "REDIS_MODE": mode, **settings}

    def save(self):
        commands = []
        for number, server in enumerate(self.servers):
            client = server.client()
            for key in sorted(client.call("KEYS", "*")):
                write, read, *arguments = self.READS[client.call("TYPE", key)]
                value = client.call(read, key, *arguments)
                commands.append([number, write, key, *([value] if write == "SET" else value[::-1] if write == "ZADD" else value)])
                if (expiry := client.expiry(key)) > 0:
                    commands.append([number, "PEXPIREAT", key, expiry])
            client.close()
        return commands

    def restore(self, commands):
        clients = [server.client() for server in self.servers]
        for number, *command in commands:
            clients[number].call(*command)
        for client in clients:
            client.close()


class Kubernetes:
    def __init__(self, request):
        sys.path.append(str(ROOT / "tests/kube"))
        from apiserver import kubeconfig
        from kubeapi import KubeApi

        self.api = KubeApi(port=free_port(), clock=clock)
        request.addfinalizer(self.api.close)
        self.config = request.getfixturevalue("tmp_path") / "kubeconfig"
        self.config.write_text(json.dumps(kubeconfig(self.api, None, None)))
        self.settings = {"DRIVER": "kubernetes", "KUBE_IN_CLUSTER": "false", "KUBE_CONFIG": self.config}

    def save(self):
        return [value for plural in ("pods", "leases") for key, value in self.api.store.objects.items() if key[0] == plural]

    def restore(self, objects):
        """The objects keep their UIDs, as in etcd. The store ID and a Lease's owner depend on them."""
        for value in objects:
            metadata = value["metadata"]
            del metadata["resourceVersion"]
            uid = metadata.pop("uid")
            with self.api.store.lock:
                self.api.put(value)
                self.api.store.objects[value["kind"].lower() + "s", "default", metadata["name"]]["metadata"]["uid"] = uid

    def start_sidecar(self, request, name, **flags):
        from elector import Elector, pod

        if ("pods", "default", name) not in self.api.store.objects:
            self.api.put(pod(name))
        sidecar = Elector(request.getfixturevalue("tmp_path") / name, name, self.config, **flags)
        request.addfinalizer(sidecar.stop)
        return sidecar.start()


STORES = {
    "embedded": Embedded,
    "postgres": Postgres,
    "schema": lambda request: Postgres(request, KEY_PREFIX="election.ela"),
    "redis": Redis,
    "quorum": lambda request: Redis(request, nodes=3),
    "shards": lambda request: Redis(request, mode="sharding", shards=2, REDIS_KEY_LAYOUT="kind"),
    "cluster": lambda request: Redis(request, mode="cluster", shards=2),
    "kindcluster": lambda request: Redis(request, mode="cluster", shards=2, REDIS_KEY_LAYOUT="kind"),
    "clusters": lambda request: Redis(request, nodes=3, mode="cluster"),
    "kubernetes": Kubernetes,
}
