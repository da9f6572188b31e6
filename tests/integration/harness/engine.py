"""Podman as the engine of docker-compose, in namespaces of its own: its networks, ports and processes concern nobody else on this machine, and
are gone with it. It wants root, as who may lend an ordinary user's numbers to a namespace."""
import os
import pathlib
import resource
import shutil
import subprocess
import tempfile

import pytest

from harness.program import Program, wait_for
from harness.servers import INSTALLED

PROGRAMS = ("podman", "conmon", "runc", "aardvark-dns", "docker-compose", "nft", "ip", "nsenter", "curl")
PATH = os.pathsep.join([os.environ["PATH"], "/usr/sbin", "/usr/lib/podman", *map(str, INSTALLED.glob("*/bin"))])
USER, USERS = 100000, 65536
COMMAND_TIMEOUT_S = 300  # less than the limit for the whole test, so that the failure names the command that hung
NAMESPACES = ("unshare", "--user", "--net", "--mount", "--pid", "--fork", "--kill-child")

# Containers stay in the control group of the test. runc does so where it may make none, but does not know the words by which podman asks.
RUNC = """#!/bin/sh
for word; do
    shift
    case $word in
    --cgroup-manager) skipped=1 ;;
    *) [ -n "$skipped" ] || set -- "$@" "$word"; skipped= ;;
    esac
done
exec {runc} --rootless=true "$@"
"""

CONF = """
[containers]
cgroups = "disabled"
log_driver = "k8s-file"
default_ulimits = ["nofile={files}", "nproc={processes}"]
[network]
network_backend = "netavark"
network_config_dir = "{home}/networks"
firewall_driver = "nftables"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
runtime = "runc"
runtime_supports_nocgroup = ["runc"]
conmon_path = ["{conmon}"]
helper_binaries_dir = {helpers}
tmp_dir = "{home}/tmp"
volume_path = "{home}/volumes"
[engine.runtimes]
runc = ["{home}/runc"]
"""

# Where systemd runs, its timers do what the loop does: soon for who is well, and slowly for who is not, who gets three tries.
SERVE = """
mount -t proc proc /proc && mount -t tmpfs run /run && ip link set lo up || exit
while sleep 1; do
    for container in $(podman ps -q); do podman healthcheck run $container || sleep 3; done
done >/dev/null 2>&1 &
exec podman system service --time 0 "$DOCKER_HOST"
"""


class Engine(Program):
    name = "podman"

    def __init__(self):
        super().__init__()
        found = {program: shutil.which(program, path=PATH) for program in PROGRAMS}
        missing = [program for program, path in found.items() if not path]
        if missing:
            pytest.skip(f"no engine: {', '.join(missing)} not installed")
        if subprocess.run([*NAMESPACES, "true"], capture_output=True).returncode:
            pytest.skip("no engine: creating namespaces is not permitted")
        if subprocess.run(["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", "test", "-x", found["podman"]]).returncode:
            pytest.skip(f"no engine: only this user may enter the folder of {found['podman']}")
        self.home = pathlib.Path(tempfile.mkdtemp(prefix="engine-"))  # not below pytest's folder, which is for its user alone
        helpers = [str(pathlib.Path(found["podman"]).resolve().parent.parent / "lib/podman"), "/usr/lib/podman", str(pathlib.Path(found["aardvark-dns"]).parent)]
        limits = {name: "{}:{}".format(*resource.getrlimit(number)) for name, number in (("files", resource.RLIMIT_NOFILE), ("processes", resource.RLIMIT_NPROC))}
        for name, text in {
            "runc": RUNC.format(runc=found["runc"]),
            "containers.conf": CONF.format(home=self.home, conmon=found["conmon"], helpers=helpers, **limits),
            "storage.conf": f'[storage]\ndriver = "overlay"\ngraphroot = "{self.home}/images"\nrunroot = "{self.home}/run"\n',
            "registries.conf": "unqualified-search-registries = []\n",
            ".config/containers/policy.json": '{"default": [{"type": "insecureAcceptAnything"}]}',
        }.items():
            (self.home / name).parent.mkdir(parents=True, exist_ok=True)
            (self.home / name).write_text(text)
        (self.home / "runc").chmod(0o755)
        self.env = {
            "PATH": PATH, "HOME": str(self.home), "DOCKER_HOST": f"unix://{self.home}/socket", "CONTAINERS_CONF": f"{self.home}/containers.conf",
            "CONTAINERS_STORAGE_CONF": f"{self.home}/storage.conf", "CONTAINERS_REGISTRIES_CONF": f"{self.home}/registries.conf",
            "PODMAN_IGNORE_CGROUPSV1_WARNING": "1", "DISABLE_HC_SYSTEMD": "true",
        }
        self.namespaces = None

    def start(self):
        self.give(self.home)
        # The first process of the namespaces buries what others leave, and with it all end.
        self.namespaces = subprocess.Popen([*NAMESPACES, "bash", "-c", "sleep infinity & wait"], stdin=subprocess.DEVNULL)
        children = pathlib.Path(f"/proc/{self.namespaces.pid}/task/{self.namespaces.pid}/children")
        self.first = wait_for(lambda: self.namespaces.poll() is None and children.read_text().strip(), "namespaces")
        for kind in "ug":
            pathlib.Path(f"/proc/{self.first}/{kind}id_map").write_text(f"0 {USER} {USERS}")
        self.run(*self.inside("bash", "-c", SERVE), env=self.env)
        wait_for(lambda: not self.running() or (self.home / "socket").exists(), "podman's socket")
        assert self.running(), self.output
        return self

    def give(self, path):
        """To the user that is root in there."""
        subprocess.run(["chown", "-R", f"{USER}:{USER}", path], check=True)

    def inside(self, *words):
        return ["nsenter", f"--target={self.first}", "--user", "--net", "--mount", "--pid", f"--wdns={self.home}", *map(str, words)]

    def call(self, *words, check=True):
        """Runs a command beside the engine, in its folder; what it prints."""
        done = subprocess.run(self.inside(*words), env=self.env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S)
        assert not check or done.returncode == 0, f"{words}:\n{done.stdout}\n{done.stderr}\n{self.output[-2000:]}"
        return done.stdout

    def stop(self, seconds=20):
        if self.namespaces:
            self.namespaces.kill()
            self.namespaces.wait()
            self.ended(seconds)
        shutil.rmtree(self.home)
