"""Redis Cluster for store_failovers.py. clusters.py describes the steps."""
import contextlib
import subprocess

from clusters import Cluster, poll
from harness import redis

NODE_TIMEOUT_MS = 5000


class RedisCluster(Cluster):
    """Three primaries with one replica each. The first owns all slots but two, so that its failovers affect the elections.

    A planned failover is that of a rolling restart: the former primary exits immediately."""

    redis_mode = "cluster"
    term = 15  # the default
    OPTIONS = ("--cluster-enabled", "yes", "--cluster-node-timeout", str(NODE_TIMEOUT_MS), "--appendonly", "yes", "--appendfsync", "no",
               "--repl-diskless-sync-delay", "0", "--cluster-allow-replica-migration", "no")

    def __init__(self, directory, stack):
        super().__init__(stack)
        self.servers = [self.add(f"redis-{i}", redis.Server(directory / f"redis-{i}", *self.OPTIONS)).start() for i in range(6)]
        self.primary, self.replica = self.servers[0], self.servers[3]
        for i, slots in enumerate([range(16382), [16382], [16383]]):
            self.servers[i].call("CLUSTER", "ADDSLOTS", *slots)
            self.servers[i].call("CLUSTER", "SET-CONFIG-EPOCH", i + 1)
        for server in self.servers[1:]:
            self.meet(server)
        for primary, replica in zip(self.servers, self.servers[3:]):
            self.replicate(replica, primary)
        self.routes = {"seeds": f"{self.primary.url}?addr=127.0.0.1:{self.replica.port}&addr=127.0.0.1:{self.servers[1].port}"}
        self.is_removing = False

    @property
    def holdoff(self):
        return 2 * self.term

    def meet(self, server):
        self.primary.call("CLUSTER", "MEET", "127.0.0.1", server.port)

    @staticmethod
    def replicate(replica, primary):
        identity = primary.call("CLUSTER", "MYID")
        poll(lambda: identity in replica.call("CLUSTER", "NODES"), "the replica to know its primary")
        replica.call("CLUSTER", "REPLICATE", identity)

    def wait_until_healthy(self):
        def is_healthy(server):
            nodes = server.call("CLUSTER", "NODES")
            return ("cluster_state:ok" in server.call("CLUSTER", "INFO") and nodes.count("slave") == nodes.count("master") == 3 and
                    "fail" not in nodes and "master_link_status:down" not in server.call("INFO", "replication"))

        poll(lambda: all(map(is_healthy, self.servers)), "three primaries with a replica each")

    def promote(self):
        self.replica.call("CLUSTER", "FAILOVER")
        poll(lambda: self.replica.call("ROLE")[0] == "master", "the planned failover")

    def switch_over(self):
        self.promote()
        self.primary.shut_down()

    def crash(self):
        self.primary.kill()

    def remove(self):
        """The former primary is a seed. It leaves the cluster and keeps running."""
        self.promote()
        identity = self.primary.call("CLUSTER", "MYID")
        poll(lambda: all(any(line.startswith(identity) and "slave" in line for line in server.call("CLUSTER", "NODES").splitlines())
                         for server in self.servers), "every server to know the new primary")
        subprocess.run(["redis-cli", "--cluster", "del-node", f"127.0.0.1:{self.replica.port}", identity], capture_output=True, timeout=60, check=True)
        self.is_removing = True

    def wait_for_promotion(self):
        poll(lambda: self.replica.call("ROLE")[0] == "master", "a promotion")
        self.primary, self.replica = self.replica, self.primary

    def accepts_writes(self, route):
        with contextlib.suppress(OSError, redis.RedisError):
            return self.primary.call("INCR", "probe")
        return False

    def bring_back(self):
        self.replica.start()  # its nodes.conf still lists it as the primary

    def repair(self):
        if self.is_removing:
            self.is_removing = False
            poll(lambda: not self.replica.call("PUBSUB", "CHANNELS"), "all subscriptions to leave the removed seed")
            self.replica.call("CLUSTER", "RESET", "HARD")  # the others ignore its old ID for a minute
            self.meet(self.replica)
            self.replicate(self.replica, self.primary)
        elif self.replica.process.poll() is not None:
            self.replica.start()
