"""libelection, `electctl run` and the sidecar as candidates that report the same events as an sdk.Adapter."""
import contextlib
import http.client
import json
import os
import signal
import subprocess
import threading
import time
from collections.abc import Sequence
from typing import Any

from harness import clock
from harness.ports import free_port
from harness.preload import preload_path
from harness.program import BUILD, SANITIZER, Program

C_CLIENTS = ("libelection", "electctl", "sidecar")
PROGRAMS = {"libelection": "tests/unit/client/election_rig", "electctl": "electctl", "sidecar": "elector"}
# `read` waits without a child process. The lines have the format of election_rig's.
WORK = 'trap "echo - over; echo - stopped; exit" TERM; echo - start $ELECTION_TOKEN; read line'
EVENTS = {"start": "started", "over": "canceled", "stopped": "stopped"}


def faulty_host_environment() -> dict[str, str]:
    """Preloads faulty_host.c, beside the movable clock if the test uses it."""
    variables = clock.environment()
    return {**variables, "LD_PRELOAD": f"{variables.get('LD_PRELOAD', '')} {preload_path(BUILD / 'tests/faulty_host.so')}".strip(),
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}


class CClient(Program):
    """`where` lists agents, or is a store's URL for electctl. The sidecar does not report its fencing token.

    `program` replaces the one of the build under test.
    """

    def __init__(self, client: str, where: str, name: str = "a", term_ms: int = 15000, arguments: Sequence[str] = (), election: str = "job",
                 program: os.PathLike[str] | str | None = None, env: dict[str, str] | None = None, **options: Any) -> None:
        super().__init__()
        self.name = client
        self.events: list[dict[str, Any]] = []
        port = free_port()
        commands: dict[str, list[object]] = {
            "libelection": [where, election, name, "by=agent", f"ttl={term_ms}", *arguments],
            "electctl": ["run", election, "--host" if where.startswith("http") else "--store", where, "--restart", "--verbose",
                         f"--term={term_ms}ms", *arguments, "--", "sh", "-c", WORK],
            "sidecar": ["--backend=agent", f"--agent={where}", f"--election={election}", f"--pod-name={name}", f"--http=127.0.0.1:{port}",
                        "--probe-address=0", "--metrics-address=0", f"--lease-duration={term_ms}ms", *arguments],
        }
        self.run(program or BUILD / PROGRAMS[client], *commands[client], stdin=subprocess.PIPE, env=env or {**os.environ, **faulty_host_environment()}, **options)
        self.follower = threading.Thread(target=self.follow, args=(port, name), daemon=True)
        if client == "sidecar":
            self.follower.start()

    def record(self, event: str, token: int = 0) -> None:
        self.events.append({"event": event, "token": token, "at": time.monotonic()})

    def hear(self, line: str) -> None:
        super().hear(line)
        _, word, token, *_ = *line.split(), "", "", ""
        if word in EVENTS:
            self.record(EVENTS[word], int(token or 0))

    def follow(self, port: int, name: str) -> None:
        def update(leads: bool) -> None:
            if leads != self.works():
                for event in ["started"] if leads else ["canceled", "stopped"]:
                    self.record(event)

        while self.reader.is_alive():
            with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as sse:
                sse.request("GET", "/sse")
                for line in sse.getresponse():
                    if line.startswith(b"data:"):
                        update(json.loads(line[5:]).get("name") == name)
            update(False)
            time.sleep(0.05)

    def all(self, *names: str) -> list[dict[str, Any]]:
        return [event for event in list(self.events) if event["event"] in names]

    def works(self) -> bool:
        return bool(self.events) and self.events[-1]["event"] == "started"

    def close(self) -> None:
        if self.running() and self.name == "libelection":
            self.write_line("go\nquit")
        elif self.running():
            self.signal(signal.SIGTERM)
        self.ended(60)
        if self.follower.ident:
            self.follower.join(60)
        assert not SANITIZER.search(self.output), self.output
