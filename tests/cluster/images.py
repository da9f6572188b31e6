"""Writes the images of the test cluster as archives for `ctr images import`. Usage: images.py BUILD DIRECTORY

The cluster cannot pull images, so all of them are assembled from this machine's files by deploy/image-root.sh.
"""
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/integration"))

from harness import python_image  # noqa: E402
from harness.version import VERSION  # noqa: E402

WORKER = '#!/bin/sh\ntrap exit TERM\nwhile :; do echo "worker is running"; sleep 1; done\n'
BACKUP = '#!/bin/sh\necho "backup is running"\nsleep 2\n'


def run(*command: object, text: str | None = None) -> str:
    return subprocess.run([str(word) for word in command], input=text, stdout=subprocess.PIPE, text=True, check=True, timeout=300).stdout.strip()


def write_archive(root: pathlib.Path, output: pathlib.Path, names: list[str], *entrypoint: str) -> None:
    work = root.parent
    run("tar", "-C", root, "--numeric-owner", "-cf", work / "layer.tar", ".")
    digest = hashlib.sha256((work / "layer.tar").read_bytes()).hexdigest()
    (work / "config.json").write_text(json.dumps({
        "architecture": run("dpkg", "--print-architecture"), "os": "linux", "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
        "config": {"User": "65532:65532", "Env": ["PATH=/usr/bin"], "Entrypoint": entrypoint}}))
    (work / "manifest.json").write_text(json.dumps([{"Config": "config.json", "RepoTags": names, "Layers": ["layer.tar"]}]))
    run("tar", "-C", work, "-cf", output / f"{root.name}.tar", "manifest.json", "config.json", "layer.tar")


def write_images(build: pathlib.Path, output: pathlib.Path, work: pathlib.Path) -> None:
    def assemble(name: str, *programs: object) -> pathlib.Path:
        run(ROOT / "deploy/image-root.sh", work / name, *programs)
        (work / name / "bin").symlink_to("usr/bin")
        return work / name

    (work / "bin").mkdir()
    for name in ("election-agent", "elector", "electctl"):
        run("strip", "-o", work / "bin" / name, build / name)

    (work / "pause").mkdir()
    run("gcc", "-static", "-x", "c", "-o", work / "pause/pause", "-", text="#include <unistd.h>\nint main(void) { for (;;) pause(); }\n")
    write_archive(work / "pause", output, ["pause:1"], "/pause")

    agent = assemble("election-agent", work / "bin/election-agent", "/usr/bin/sleep")
    write_archive(agent, output, [f"registry.example/election-agent:{VERSION}"], "/usr/bin/election-agent")
    tags = [f"registry.example/elector:{VERSION}", f"elector:{VERSION}"]
    write_archive(assemble("elector", work / "bin/elector"), output, tags, "/usr/bin/elector")

    jobs = assemble("jobs", work / "bin/electctl", "/usr/bin/sh", "/usr/bin/sleep")
    shutil.copytree("/usr/share/zoneinfo/Europe", jobs / "usr/share/zoneinfo/Europe")
    for name, script in (("worker", WORKER), ("backup", BACKUP)):
        (jobs / "usr/bin" / name).write_text(script)
        (jobs / "usr/bin" / name).chmod(0o755)
    write_archive(jobs, output, ["registry.example/jobs:1.0"], "/usr/bin/worker")

    python = work / "python"
    python_image.assemble(python, "/usr/bin/sh", "/usr/bin/curl")
    (python / "bin").symlink_to("usr/bin")
    shutil.copytree(ROOT / "clients/python/src/election_agent", python / "election_agent")
    for name in ("app.py", "journal.py"):
        shutil.copy(ROOT / "tests/cluster" / name, python)
    manual = (ROOT / "docs/clients/python.md").read_text()
    (python / "main.py").write_text(re.search(r"^# scheduler\.py\n(.*?)^```", manual, re.M | re.S)[1])
    write_archive(python, output, ["registry.example/scheduler:1.0", "registry.example/my-app:1.0", "my-app:1.0"], "python3", "app.py")


if __name__ == "__main__":
    os.umask(0o022)  # the pods do not run as the owner of these files
    with tempfile.TemporaryDirectory() as directory:
        write_images(pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]).resolve(), pathlib.Path(directory))
