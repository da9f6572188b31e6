"""Saves and restores the contents of a store as JSON, for the files in tests/stored_data."""
import base64
import json
import sys
import zlib

from harness.pairs import postgres_for
from harness.previous import ROOT
from harness.redis import Server

DIRECTORY = ROOT / "tests/stored_data"
ELECTION, CHECKPOINT = "/election/job", "/elections/default/job/checkpoint"
JOB = "run", "--once-per=24h", "backup", "--", "echo", "ran"


class Embedded:
    def __init__(self, request):
        self.path = request.getfixturevalue("tmp_path") / "stored"
        self.settings = {"DRIVER": "embedded", "EMBEDDED_PATH": self.path}

    def save(self):
        return {file.name: base64.b64encode(zlib.compress(file.read_bytes())).decode() for file in self.path.iterdir()}

    def restore(self, files):
        self.path.mkdir(mode=0o700)
        for name, data in files.items():
            (self.path / name).write_bytes(zlib.decompress(base64.b64decode(data)))


class Postgres:
    def __init__(self, request):
        self.server = postgres_for(request)
        self.settings = {"DRIVER": None, "EMBEDDED_PATH": None, "STORE": self.server.url()}

    def save(self):
        dump = self.server.tool("pg_dump", "--no-owner", "--inserts", self.server.url())
        return [line for line in dump.splitlines() if line and not line.startswith(("--", "\\", "SET "))]

    def restore(self, lines):
        """The transaction IDs are replaced, because the agent would otherwise detect the restore."""
        self.server.sql("\n".join(lines), user="app")
        self.server.sql("UPDATE ela_epoch SET xact = pg_current_xact_id(); UPDATE ela_records SET version = pg_current_xact_id();")


class Redis:
    """Stores commands, because the format of DUMP depends on the server's version."""
    READS = {"string": ("SET", "GET"), "hash": ("HSET", "HGETALL"), "zset": ("ZADD", "ZRANGE", 0, -1, "WITHSCORES")}

    def __init__(self, request):
        self.server = Server(request.getfixturevalue("tmp_path_factory").mktemp("redis"))
        request.addfinalizer(self.server.stop)
        self.server.start()
        self.settings = {"DRIVER": "redis", "REDIS_URLS": self.server.url}

    def save(self):
        commands = []
        for key in sorted(self.server.call("KEYS", "*")):
            write, read, *arguments = self.READS[self.server.call("TYPE", key)]
            value = self.server.call(read, key, *arguments)
            commands.append([write, key, *([value] if write == "SET" else value[::-1] if write == "ZADD" else value)])
            if (expiry := self.server.call("PEXPIRETIME", key)) > 0:
                commands.append(["PEXPIREAT", key, expiry])
        return commands

    def restore(self, commands):
        for command in commands:
            self.server.call(*command)


class RedisShards:
    """With the layout `kind`, which selected other shards in the first build."""

    def __init__(self, request):
        first, second = self.shards = Redis(request), Redis(request)
        self.settings = {"DRIVER": "redis", "REDIS_URLS": f"{first.server.url}?addr=127.0.0.1:{second.server.port}",
                         "REDIS_MODE": "sharding", "REDIS_KEY_LAYOUT": "kind"}

    def save(self):
        return [shard.save() for shard in self.shards]

    def restore(self, data):
        for shard, commands in zip(self.shards, data):
            shard.restore(commands)


class Kubernetes:
    def __init__(self, request):
        sys.path.append(str(ROOT / "tests/kube"))
        from apiserver import kubeconfig
        from kubeapi import KubeApi

        self.api = KubeApi()
        request.addfinalizer(self.api.close)
        config = request.getfixturevalue("tmp_path") / "kubeconfig"
        config.write_text(json.dumps(kubeconfig(self.api, None, None)))
        self.settings = {"DRIVER": "kubernetes", "KUBE_IN_CLUSTER": "false", "KUBE_CONFIG": config}

    def save(self):
        return [lease for key, lease in self.api.store.objects.items() if key[0] == "leases"]

    def restore(self, leases):
        for lease in leases:
            del lease["metadata"]["resourceVersion"]
            self.api.put(lease)


STORES = {"embedded": Embedded, "postgres": Postgres, "redis": Redis, "shards": RedisShards, "kubernetes": Kubernetes}
