"""Imitates a managed Redis: a switchable endpoint, replication that can lag, and Sentinels."""
import contextlib
import os
import socket
import subprocess
import threading

from harness import clock
from harness.redis import Server

FAST_SYNC = ("--repl-diskless-sync-delay", "0")


class Endpoint:
    """A TCP proxy. New connections go to `target`, or are refused if it is None. Data passes while `flowing` is set."""

    def __init__(self, target):
        self.target, self.sockets, self.flowing = target, [], threading.Event()
        self.flowing.set()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.url = f"redis://127.0.0.1:{self.port}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, server = self.listener.accept()[0], socket.socket()
                target = self.target
                self.sockets += [client, server]
                if target is None or server.connect_ex(("127.0.0.1", target.port)) != 0:
                    self.disconnect(client, server)
                    continue
                for pair in (client, server), (server, client):
                    threading.Thread(target=self.forward, args=pair, daemon=True).start()

    def forward(self, source, sink):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65536):
                self.relay(data, source, sink)
        self.disconnect(source, sink)

    def relay(self, data, source, sink):
        self.hold(data)
        sink.sendall(data)

    def hold(self, data):
        self.flowing.wait()

    @staticmethod
    def disconnect(*sockets):
        for one in sockets:
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    def stop(self):
        self.disconnect(self.listener, *self.sockets)
        self.flowing.set()
        for one in self.listener, *self.sockets:
            one.close()


def synchronize(primary, *replicas):
    """Waits until the replicas have everything that the primary has written so far."""
    mark = str(primary.call("INCR", "synchronized"))
    clock.advance_until(lambda: all("master_link_status:up" in replica.call("INFO", "replication") and
                                    replica.call("GET", "synchronized") == mark for replica in replicas), "replication", 90)
    # After a diskless transfer, a replica has the data before the primary counts it for min-replicas-to-write.
    clock.advance_until(lambda: primary.call("INFO", "replication").count("state=online") >= len(replicas), "the replicas to be online", 90)


class Sentinel(Server):
    """Monitors `primary` as "main". redis-sentinel is the same program as redis-server --sentinel."""

    def __init__(self, directory, primary, *settings):
        super().__init__(directory)
        (self.directory / "sentinel.conf").write_text("\n".join([
            f"port {self.port}", "bind 127.0.0.1", f"sentinel monitor main 127.0.0.1 {primary.port} 2",
            "sentinel down-after-milliseconds main 3000", "sentinel failover-timeout main 5000", *settings, ""]))

    def start(self):
        with open(self.directory / "log", "ab") as log:
            self.process = subprocess.Popen([self.program, "sentinel.conf", "--sentinel"], stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log, cwd=self.directory, env={**os.environ, **clock.environment()})
        return self.wait_until_ready()

    def monitor(self, primary):
        """Makes it report another primary, without a failover."""
        self.call("SENTINEL", "REMOVE", "main")
        self.call("SENTINEL", "MONITOR", "main", "127.0.0.1", primary.port, 2)

    def primary_port(self):
        return int(self.call("SENTINEL", "get-master-addr-by-name", "main")[1])

    def healthy(self, role):
        """How many "replicas" or other "sentinels" it can use."""
        rows = [dict(zip(row[::2], row[1::2])) for row in self.call("SENTINEL", role, "main")]
        return sum("," not in row["flags"] and row.get("master-link-status", "ok") == "ok" for row in rows)


def sentinel_url(first, *others):
    return f"{first.url}?master_name=main" + "".join(f"&addr=127.0.0.1:{other.port}" for other in others)
