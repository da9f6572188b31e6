#!/usr/bin/env python3
"""So much of systemd as the commands of docs/operations/high-availability.md need, for a machine that is a few namespaces (machines.py): services with their user,
environment and words of readiness, and sockets that outlive them. It reads the units that systemd would.

    systemd.py SOCKET UNITS     listens at SOCKET for the words of `systemctl`, each answered with an exit code and what was wrong
"""
import os
import pathlib
import pwd
import shlex
import signal
import socket
import subprocess
import sys

PLACES = ["/etc/systemd/system", "/lib/systemd/system"]


class Unit:
    """A unit and its drop-ins: the last value of each key, but for those that add up."""

    def __init__(self, name, places):
        self.name = name
        self.values = {}
        files = [pathlib.Path(place, name) for place in places if pathlib.Path(place, name).exists()][:1]
        if not files:
            raise OSError(f"Unit {name} not found.")
        files += sorted(file for place in places for file in pathlib.Path(place).glob(f"{name}.d/*.conf"))
        for file in files:
            for line in file.read_text().splitlines():
                key, equals, value = line.partition("=")
                if equals and not line.startswith("#"):
                    self.values.setdefault(key.strip(), []).append(value.strip())

    def last(self, key, otherwise=None):
        return self.values.get(key, [otherwise])[-1]


class Manager:
    def __init__(self, places):
        self.places = places
        self.services = {}
        self.sockets = {}

    def running(self, name):
        return name in self.services and self.services[name].poll() is None

    def environment(self, unit):
        env = {"PATH": os.environ["PATH"]}
        for words in unit.values.get("Environment", []):
            env.update(word.split("=", 1) for word in shlex.split(words))
        for file in unit.values.get("EnvironmentFile", []):
            if pathlib.Path(file.lstrip("-")).exists():
                env.update(line.split("=", 1) for line in pathlib.Path(file.lstrip("-")).read_text().splitlines() if "=" in line)
        return env

    def start(self, name):
        if name.endswith(".socket"):
            self.listen(name)
            return
        if self.running(name):
            return
        unit = Unit(name, self.places)
        user = pwd.getpwnam(unit.last("User"))
        for place, key in (("/run", "RuntimeDirectory"), ("/var/lib", "StateDirectory")):
            if unit.last(key):
                pathlib.Path(place, unit.last(key)).mkdir(exist_ok=True)
                os.chown(pathlib.Path(place, unit.last(key)), user.pw_uid, user.pw_gid)
        kept = self.sockets.get(name.replace(".service", ".socket"), [])
        env = self.environment(unit)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as words:
            env["NOTIFY_SOCKET"] = f"/run/notify.{name}"
            pathlib.Path(env["NOTIFY_SOCKET"]).unlink(missing_ok=True)
            words.bind(env["NOTIFY_SOCKET"])
            os.chmod(env["NOTIFY_SOCKET"], 0o666)

            def prepare():
                # Out of the way first: they become 3, 4, ...
                away = [os.dup2(one.fileno(), 100 + i) for i, one in enumerate(kept)]
                for i, fd in enumerate(away):
                    os.dup2(fd, 3 + i)
                    os.close(fd)
                os.initgroups(user.pw_name, user.pw_gid)
                os.setgid(user.pw_gid)
                os.setuid(user.pw_uid)

            command = unit.last("ExecStart")
            if kept:
                command = f"export LISTEN_PID=$$ LISTEN_FDS={len(kept)}; exec {command}"
            else:
                command = f"exec {command}"
            self.services[name] = subprocess.Popen(["/bin/sh", "-c", command], env=env, preexec_fn=prepare, cwd="/", stdin=subprocess.DEVNULL,
                                                   pass_fds=range(3, 3 + len(kept)), stdout=sys.stderr)
            words.settimeout(0.1)
            for _ in range(900):
                try:
                    if b"READY=1" in words.recv(4096):
                        return
                except TimeoutError:
                    if not self.running(name):
                        break
        raise OSError(f"Job for {name} failed.")

    def stop(self, name, how=signal.SIGTERM):
        if self.running(name):
            self.services[name].send_signal(how)
            self.services[name].wait()

    def listen(self, name):
        if self.running(name.replace(".socket", ".service")):
            raise OSError(f"{name}: Socket service already active, refusing.")
        made = []
        for address in Unit(name, self.places).values["ListenStream"]:
            host, _, port = address.rpartition(":")
            one = socket.socket(socket.AF_INET if host else socket.AF_INET6)
            one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            one.bind((host or "::", int(port)))
            one.listen(4096)
            made.append(one)
        self.sockets[name] = made

    def carry_out(self, words):
        verb, *names = (word for word in words if word != "--now")
        names = [name if "." in name else f"{name}.service" for name in names]
        for name in names:
            if verb in ("stop", "restart"):
                self.stop(name)
            if verb in ("start", "restart") or (verb == "enable" and "--now" in words):
                self.start(name)
            if verb == "reload":
                self.services[name].send_signal(signal.SIGHUP)
        if verb not in ("start", "stop", "restart", "enable", "reload", "daemon-reload"):
            raise OSError(f"Unknown command verb {verb}.")


def main():
    where, units = sys.argv[1:]
    manager = Manager([*PLACES, units])
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(where)
        listener.listen()
        while True:
            client, _ = listener.accept()
            with client:
                words = client.recv(65536).decode().split("\n")
                if words == ["exit"]:
                    for name in manager.services:
                        manager.stop(name)
                    return
                try:
                    manager.carry_out(words)
                    client.sendall(b"0\n")
                except (OSError, KeyError) as error:
                    client.sendall(f"1\n{error}\n".encode())


if __name__ == "__main__":
    main()
