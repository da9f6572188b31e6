"""The clients of this checkout or of an earlier release. Each is built on first use."""

import pathlib
import subprocess

from harness import previous, sdk
from harness.program import BUILD

CURRENT = "current"
CLIENTS = (*sdk.LANGUAGES, "libelection", "electctl", "sidecar")


def resolve(name: str) -> str:
    """Builds are cached by commit, so a name such as HEAD must not stand for one."""
    previous.require_commit(name := previous.COMMITS.get(name, name))
    commit = previous.git("rev-parse", f"{name}^{{commit}}", check=True).decode().strip()
    return next((known for known in previous.COMMITS.values() if commit.startswith(known)), commit)


class Build:
    """`name` is CURRENT, a name in tests/builds.txt, or a commit."""

    def __init__(self, name: str, clients: list[str]) -> None:
        self.commit = None if name == CURRENT else resolve(name)
        self.directory, self.checkout = BUILD, previous.ROOT
        if self.commit:
            with previous.locked_build(self.commit) as directory:
                self.directory, self.checkout = directory, directory.parent
        self.commands = {client: self.build(client) for client in clients}

    def program(self, target: str) -> pathlib.Path:
        return previous.released(target, self.commit) if self.commit else self.directory / target

    def build(self, client: str) -> tuple[pathlib.Path | str, ...]:
        if client in sdk.LANGUAGES:
            return sdk.program(
                client, self.checkout / "tests/clients/adapters" / sdk.ADAPTERS[client], checkout=self.checkout
            )
        if client == "libelection":
            return (self.build_rig(),)
        return (self.program("elector" if client == "sidecar" else client),)

    def build_rig(self) -> pathlib.Path:
        """Earlier releases are built without their test programs."""
        link = self.directory / "src/client/libelection.so.0"
        library, source = (
            self.program(f"src/client/{link.readlink()}"),
            self.checkout / "tests/integration/election_rig.c",
        )

        def build(home: pathlib.Path) -> None:
            subprocess.run(
                [
                    "cc",
                    "-D_GNU_SOURCE",
                    "-pthread",
                    "-I",
                    self.checkout / "include",
                    source,
                    library,
                    f"-Wl,-rpath,{library.parent}",
                    "-o",
                    home / "election_rig",
                ],
                check=True,
                timeout=300,
            )

        return sdk.cached(f"election-rig{sdk.suffix_of(self.checkout)}", [source, library], build) / "election_rig"
