"""The files of an image with Python. No registry is used, so this machine's files stand in for a base image."""
import pathlib
import shutil
import subprocess
import sys
import sysconfig

ROOT = pathlib.Path(__file__).resolve().parents[3]


def assemble(root, *programs):
    """Fills the directory with `python`, `python3`, the standard library and these programs."""
    python, library = pathlib.Path(sys.executable).resolve(), pathlib.Path(sysconfig.get_path("stdlib"))
    modules = [file for file in library.glob("lib-dynload/*.so") if not file.name.startswith("_tkinter")]  # for the libraries that they load
    subprocess.run([ROOT / "deploy/image-root.sh", root, python, *programs, *modules], check=True, timeout=300)
    for name in "python", "python3":
        (root / "usr/bin" / name).symlink_to(python.name)
    shutil.copytree(library, root / "usr/lib" / library.name, ignore=shutil.ignore_patterns("config-*", "test", "site-packages", "__pycache__", "ensurepip"))
