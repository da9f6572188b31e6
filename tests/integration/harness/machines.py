"""Machines that are namespaces of this one: each has a network card of its own at one switch, its own /etc, /run and logs, and the programs of
the build. What their commands need of Debian and of the world is played: apt-get, systemctl (systemd.py), ssh, scp, make."""
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys

from harness.program import BUILD, SLOW, wait_for

HERE = pathlib.Path(__file__).parent
ROOT = HERE.parents[2]
PROGRAMS = "/run/programs"  # the build, where also users find it who may not enter its folder


def possible():
    """Whether this machine lets us make others."""
    return os.geteuid() == 0 and subprocess.run(
        ["unshare", "-n", "-m", "sh", "-c", "ip link add one type bridge && ip link add two type veth peer name three && mount -t tmpfs none /run"],
        capture_output=True).returncode == 0


class Space:
    """A process that keeps namespaces."""

    def __init__(self, *options):
        self.process = subprocess.Popen(["unshare", *options, "sleep", "infinity"])
        mine = os.readlink("/proc/self/ns/net")
        wait_for(lambda: os.readlink(f"/proc/{self.process.pid}/ns/net") != mine, "a namespace")

    def command(self, *words):
        return ["nsenter", f"--target={self.process.pid}", "--net", *words]

    def run(self, *words, **options):
        return subprocess.run(self.command(*map(str, words)), **{"check": True, "stdin": subprocess.DEVNULL, **options})

    def close(self):
        self.process.kill()
        self.process.wait()


SETUP = """
set -e
cp -a /etc {home}/etc
mount --bind {home}/etc /etc
mount -t tmpfs none /run
mkdir {programs}
mount --bind {build} {programs}
[ ! -d /var/log/redis ] || mount -t tmpfs -o mode=1777 none /var/log/redis
mkdir -p {home}/lib/dpkg
install -d -o redis -g redis {home}/lib/redis
mount --bind /var/lib/dpkg {home}/lib/dpkg
mount --rbind {home}/lib /var/lib
getent passwd election-agent >/dev/null || echo 'election-agent:x:65531:65531::/:/usr/sbin/nologin' >>/etc/passwd
getent group election-agent >/dev/null || echo 'election-agent:x:65531:' >>/etc/group
"""

SYSTEMCTL = """#!/usr/bin/env python3
import socket, sys
with socket.socket(socket.AF_UNIX) as manager:
    manager.connect("{home}/systemd")
    manager.sendall("\\n".join(sys.argv[1:]).encode())
    code, _, words = manager.makefile().read().partition("\\n")
sys.stderr.write(words)
sys.exit(int(code))
"""

# Installs nothing, but says so if it was asked for packages that nobody has.
APT = """#!/bin/sh
set -e
[ "$*" != update ] || exit 0
[ "$1 $2" = "install -y" ]; shift 2
for package; do
    case $package in
        ./*.deb) [ -s "$package" ] ;;
        redis-server) systemctl start redis-server ;;
        *) dpkg-query -W "$package" >/dev/null ;;
    esac
done
case $* in *election-agent_*) ;; *) exit 0 ;; esac
[ ! -e /etc/election-agent/election-agent.yaml ] || exec systemctl restart election-agent
mkdir -p /etc/election-agent
cp {root}/deploy/debian/election-agent.yaml /etc/election-agent/
exec systemctl start election-agent
"""


class Machine(Space):
    def __init__(self, directory, address, others):
        super().__init__("--net", "--mount")
        self.address = address
        self.home = pathlib.Path(directory)
        self.others = others  # address: machine
        self.shell = None
        (self.home / "bin").mkdir(parents=True)
        (self.home / "root").mkdir()
        self.log = open(self.home / "log", "w+")
        self.inside("sh", "-c", SETUP.format(home=self.home, build=BUILD, programs=PROGRAMS))

    def command(self, *words):
        return ["nsenter", f"--target={self.process.pid}", "--net", "--mount", f"--wd={self.home}/root", *words]

    def environment(self):
        return {"HOME": f"{self.home}/root", "PATH": f"{self.home}/bin:{PROGRAMS}:{os.path.dirname(sys.executable)}:/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8"}

    def inside(self, *words, **options):
        return self.run(*words, env=self.environment(), **options)

    def play(self, name, text):
        (self.home / "bin" / name).write_text(text)
        (self.home / "bin" / name).chmod(0o755)

    def boot(self):
        """When its card is there: the units of its packages, who looks after them, and a shell for its user."""
        units = self.home / "units"
        (units / "election-agent.service.d").mkdir(parents=True)
        (units / "election-agent.service").write_text((ROOT / "deploy/systemd/election-agent.service").read_text().replace("/usr/local/bin", PROGRAMS))
        shutil.copy(ROOT / "deploy/debian/package.conf", units / "election-agent.service.d")
        self.play("systemctl", SYSTEMCTL.format(home=self.home))
        self.play("apt-get", APT.format(root=ROOT))
        self.play("make", "#!/bin/sh\n[ \"$1\" = deb ] && mkdir -p build/deb && for p in election-agent electctl; do echo >build/deb/${p}_1.0-1_amd64.deb; done\n")
        enter = "".join(f"root@{address}) shift; exec {shlex.join(machine.command())} env -i {shlex.join(f'{k}={v}' for k, v in machine.environment().items())} "
                        'bash -c "$*" ;;\n' for address, machine in self.others.items())
        self.play("ssh", f"#!/bin/bash\ncase $1 in\n{enter}esac\nexit 255\n")
        homes = "".join(f'root@{address}:/etc/*) exec cp "${{@:1:$#-1}}" "{machine.home}${{to#*:}}" ;;\n' for address, machine in self.others.items())
        self.play("scp", f"#!/bin/bash\nto=${{@: -1}}\ncase $to in\n{homes}esac\nexit 1\n")
        self.manager = subprocess.Popen(self.command(sys.executable, str(HERE / "systemd.py"), f"{self.home}/systemd", str(units)), env=self.environment(),
                                        stdout=self.log, stderr=self.log)
        wait_for((self.home / "systemd").exists, "systemd")
        reader = 'while read -r file <&3; do . "$file" </dev/null; echo done >&4; done'
        into, out = os.pipe(), os.pipe()
        self.shell = subprocess.Popen(["bash", "-c", f'exec 3<&{into[0]} 4>&{out[1]} "$@"', "bash", *self.command("bash", "-e", "-o", "pipefail", "-c", reader)],
                                      pass_fds=[into[0], out[1]], env=self.environment(), stdout=self.log, stderr=self.log, stdin=subprocess.DEVNULL)
        os.close(into[0])
        os.close(out[1])
        self.tell, self.hear = os.fdopen(into[1], "w"), os.fdopen(out[0])

    def type(self, commands, seconds=120):
        """As its user does, in one shell: the first command that fails ends the test."""
        file = self.home / "typed"
        file.write_text(commands)
        print(file, file=self.tell, flush=True)
        alarm = signal.signal(signal.SIGALRM, lambda *_: self.shell.kill())
        signal.alarm(int(seconds * SLOW))
        try:
            answer = self.hear.readline()
        finally:
            signal.alarm(0)
            signal.signal(signal.SIGALRM, alarm)
        assert answer == "done\n", f"{self.address}: a command failed, or did not end:\n{commands}\n{self.output[-6000:]}"

    @property
    def output(self):
        return (self.home / "log").read_text(errors="replace")

    def close(self):
        if self.shell is not None:
            self.tell.close()
            self.shell.wait()
            self.hear.close()
            self.inside(sys.executable, "-c", f"import socket; s = socket.socket(socket.AF_UNIX); s.connect('{self.home}/systemd'); s.send(b'exit'); s.recv(1)")
            self.manager.wait()
        super().close()
        self.log.close()


class Site:
    """Machines at one switch, by address."""

    def __init__(self):
        self.switch = Space("--net")
        self.machines = {}

    def open(self, directory, *addresses):
        self.switch.run("ip", "link", "add", "switch", "type", "bridge")
        self.switch.run("ip", "link", "set", "switch", "up")
        for i, address in enumerate(addresses):
            machine = self.machines[address] = Machine(directory / address, address, self.machines)
            self.switch.run("ip", "link", "add", f"port{i}", "type", "veth", "peer", "name", "card", "netns", machine.process.pid)
            self.switch.run("ip", "link", "set", f"port{i}", "master", "switch", "up")
            for words in ("link set lo up", f"addr add {address}/24 dev card", "link set card up"):
                machine.run("ip", *words.split())
        for machine in self.machines.values():
            machine.boot()

    def close(self):
        for machine in self.machines.values():
            machine.close()
        self.switch.close()
