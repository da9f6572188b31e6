"""Roots that stand in for application images, and a network with its own DNS server."""
import contextlib
import ctypes
import os
import shutil
import socket
import socketserver
import struct
import subprocess
import threading

import pytest

from archives import ROOT, assignments, run

USER = 54321  # has no passwd entry
CLONE_NEWNET = 0x40000000
# Does the work of binfmt_misc, which would affect the whole machine: runs the arm64 program that this one has replaced.
EMULATE = r"""
#include <string.h>
#include <unistd.h>
int main(int argc, char **argv)
{
    char path[4096] = "";
    char *words[64] = {"qemu", "-0", argv[0], path};
    readlink("/proc/self/exe", path, 4000);
    strcat(path, ".arm64");
    memcpy(words + 4, argv + 1, argc * sizeof *argv);
    return execv("/qemu", words);
}
"""
# Like env(1) with -i, but static, and searches the PATH that it sets. Without a command, it prints the environment.
ENV = r"""
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
int main(int argc, char **argv, char **variables)
{
    if (argc == 1) {
        while (*variables != NULL) puts(*variables++);
        return 0;
    }
    clearenv();
    while (strchr(*++argv, '=') != NULL) putenv(*argv);
    execvp(*argv, argv);
    perror(*argv);
    return 127;
}
"""


def compile_c(source, output, *options):
    output.parent.mkdir(parents=True, exist_ok=True)
    subprocess.run(["cc", "-o", output, "-x", "c", "-", *options], input=source, text=True, check=True, timeout=120)


class Image:
    """A root without a C library or a shell. It has the bundle, /bin/env and what a container engine provides."""

    def __init__(self, directory):
        self.directory = directory

    def create(self, bundle, architecture):
        self.directory.chmod(0o755)
        run("tar", "-xzf", bundle, "-C", self.directory)
        compile_c(ENV, self.directory / "bin/env", "-static")
        for name in ("proc", "dev"):
            (self.directory / name).mkdir()
        self.write("/etc/resolv.conf", "nameserver 127.0.0.1\nsearch test\n")
        if architecture == "arm64":
            shutil.copy(ROOT / ".deps/qemu/qemu-aarch64-static", self.directory / "qemu")
            compile_c(EMULATE, self.directory / "emulate", "-static")
            self.emulate(self.directory.glob("opt/election-agent/*/elect*"))
        return self

    def emulate(self, programs):
        for program in list(programs):
            program.rename(f"{program}.arm64")
            shutil.copy(self.directory / "emulate", program)

    def move_bundle(self, path):
        top = self.directory / path.lstrip("/")
        top.parent.mkdir(parents=True, exist_ok=True)
        (self.directory / "opt/election-agent").rename(top)
        # In a moved bundle, the kernel runs the loader, which reads the programs in libexec.
        for program in list(top.glob("libexec/*.arm64")):
            program.replace(program.with_suffix(""))
        self.emulate(top.glob("lib/ld-linux-aarch64.so.1"))
        return top

    def link(self, path, target):
        link = self.write(path, "")
        link.unlink()
        link.symlink_to(target)

    def copy(self, directory):
        run("cp", "-al", self.directory, directory)
        return Image(directory)

    def write(self, path, content):
        file = self.directory / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.unlink(missing_ok=True)  # copies share their files
        file.write_bytes(content if isinstance(content, bytes) else content.encode())
        return file

    def launch(self, *command, **variables):
        """Returns a command line that runs the command as PID 1."""
        enter = f'cd "$0" && mount -t proc proc proc && mount --rbind /dev dev && exec chroot --userspec={USER}:{USER} . /bin/env "$@"'
        # Changing the user cancels --kill-child, so stop the container by killing its process group.
        return ["unshare", "--mount", "--pid", "--fork", "sh", "-c", enter, self.directory,
                *assignments({"PATH": "/usr/local/bin:/bin", **variables}), *command]

    def run(self, *command, **variables):
        return subprocess.run(["timeout", "--signal=KILL", "120", *self.launch(*command, **variables)],
                              stdin=subprocess.DEVNULL, capture_output=True, text=True)


class Resolver(socketserver.BaseRequestHandler):
    """Every name in the domain `test` has the address 127.0.0.1."""

    def handle(self):
        query, server = self.request
        question = query[12:query.index(0, 12) + 5]
        found = question.endswith(b"\4test\0" + struct.pack("!HH", 1, 1))  # type A, class IN
        record = struct.pack("!HHHIH", 0xC00C, 1, 1, 60, 4) + socket.inet_aton("127.0.0.1") if found else b""
        server.sendto(query[:2] + struct.pack("!5H", 0x8180, 1, found, 0, 0) + question + record, self.client_address)


@contextlib.contextmanager
def private_network():
    """Moves this thread into a new network namespace, which the threads and processes that it starts inherit."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net") as original:
        if libc.unshare(CLONE_NEWNET) != 0:
            pytest.skip("cannot create a network namespace")
        try:
            run("ip", "link", "set", "lo", "up")
            with socketserver.UDPServer(("127.0.0.1", 53), Resolver) as server:
                threading.Thread(target=server.serve_forever, daemon=True).start()
                try:
                    yield
                finally:
                    server.shutdown()
        finally:
            assert libc.setns(original.fileno(), CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
