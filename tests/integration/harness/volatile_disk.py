"""A directory that keeps only the synced data of its programs in a simulated power failure (volatile_disk.c)."""
import os
import pathlib
import random
import shutil
import uuid

from harness.preload import preload_path
from harness.program import BUILD

SECTOR = 512


class VolatileDisk:
    def __init__(self, directory: pathlib.Path) -> None:
        self.root, self.record = directory / "disk", directory / "synced"
        self.root.mkdir(parents=True)
        self.hang, self.delay = self.record / "hang", self.record / "delay"
        self.boot()

    def boot(self) -> None:
        """Changes the boot ID, and treats the current content as synced."""
        shutil.rmtree(self.record, ignore_errors=True)
        self.record.mkdir()
        (self.record / "boot_id").write_text(f"{uuid.uuid4()}\n")
        (self.record / "syncs").touch()
        for path in self.root, *self.root.rglob("*"):
            inode = path.stat().st_ino
            if path.is_dir():
                (self.record / str(inode)).write_text("".join(f"{entry.stat().st_ino} {entry.name}\n" for entry in path.iterdir()))
            else:
                os.link(path, self.record / f"link-{inode}")
                shutil.copyfile(path, self.record / str(inode))

    def environment(self) -> dict[str, str]:
        return {"LD_PRELOAD": preload_path(BUILD / "tests/volatile_disk.so"), "ELECTION_TEST_DISK": str(self.record),
                "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}

    def syncs(self) -> int:
        return (self.record / "syncs").stat().st_size

    def read(self, name: str) -> bytes:
        return (self.record / name).read_bytes() if (self.record / name).exists() else b""

    def entries(self, directory: pathlib.Path) -> dict[str, str]:
        """The inode number of each synced name."""
        lines = self.read(str(directory.stat().st_ino)).decode().splitlines()
        return {name: inode for inode, name in (line.split(" ", 1) for line in lines) if name not in (".", "..")}

    def synced(self, file: pathlib.Path) -> bytes:
        """The content that the file would have after a power failure."""
        return self.read(self.entries(file.parent).get(file.name, "missing"))

    def lose_power(self, rng: random.Random | None = None) -> None:
        """The programs must have ended. With `rng`, some of the sectors that were overwritten since the last sync survive."""
        self.revert(self.root, rng)
        self.boot()

    def revert(self, directory: pathlib.Path, rng: random.Random | None) -> None:
        entries = self.entries(directory)
        for path in list(directory.iterdir()):
            if not path.is_dir():
                path.unlink()
            elif entries.pop(path.name, None):
                self.revert(path, rng)
            else:
                shutil.rmtree(path)
        for name, inode in entries.items():
            content, latest = bytearray(self.read(inode)), self.read(f"link-{inode}")
            for at in range(0, min(len(content), len(latest)) - SECTOR + 1, SECTOR):
                if rng and rng.random() < 0.5:
                    content[at:at + SECTOR] = latest[at:at + SECTOR]
            (directory / name).write_bytes(content)
