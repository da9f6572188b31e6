"""electctl simulate: real agents pass, also while they are killed; and agents that elect two do not."""
import contextlib
import http.server
import itertools
import json
import os
import threading

import pytest

from harness.electctl import NO, YES, Electctl
from harness.program import BUILD, Program
from test_redis import on, servers  # noqa: F401

QUICK = ("-n", 4, "-c", 3, "-e", 3, "-t", "1s", "-f", 50)


def test_candidates_to_whom_things_happen_are_never_two_leaders(agent, clock):
    code, result = Electctl(agent).run("simulate", *QUICK, "-d", "6s", "-o", "json", advance=10)[:2]
    result = json.loads(result)
    assert code == YES and result["violations"] == 0 and result["tenures"] > 3, result
    assert sum(result["injected"].values()) > 0 and result["requests"] > result["tenures"]
    # Who led has resigned, and what a crashed one held ends by itself.
    clock.wait_for(lambda: Electctl(agent).json("elect", "leaders")[1]["leaders"] == [], "the elections to end")


@pytest.mark.thorough
def test_agents_and_servers_may_fail_meanwhile(agents, servers, clock):  # noqa: F811
    nodes = servers(3)
    fleet = [agents(name, **on(nodes)).start() for name in ("a", "b")]
    running = Program().run(BUILD / "electctl", "simulate", *QUICK, "-d", "20s", "-o", "json",
                            env={**os.environ, **clock.environment(), "ELECTCTL_HOST": Electctl(*fleet).host})
    clock.wait_for(lambda: any(" of 3 led" in line and " 0 of 3" not in line for line in running.log), "leaders", 10, step=0.1)
    fleet[0].kill()
    fleet[0].start()
    nodes[1].pause()
    clock.advance(1, step=0.1)
    nodes[1].go_on()
    clock.wait_for(lambda: not running.running(), "the end", 40, step=0.1)
    assert running.ended() == YES, running.output
    result = json.loads(running.log[-1])
    assert result["violations"] == 0 and result["tenures"] > 6, result


def test_agents_without_a_shared_store_fail_simulate_and_doctor(agents, clock):
    ctl = Electctl(agents("a").start(), agents("b").start())
    code, out, _ = ctl.run("simulate", "-d", "2s", "-t", "1m", advance=4)
    assert code == NO and "two leaders: " in out
    code, out, _ = ctl.run("doctor")
    assert code == NO and "split brain" in out


class Careless(http.server.BaseHTTPRequestHandler):
    """Speaks as an agent does, and elects whoever asks."""
    protocol_version = "HTTP/1.1"
    tokens: "itertools.count[int]"

    def handle(self):
        with contextlib.suppress(ConnectionError):  # simulated crashes reset their connections
            super().handle()

    def answer(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        who = body.get("candidate", body.get("leader"))
        text = json.dumps({"elected": True, "leader": who, "token": body.get("token") or str(next(self.tokens)), "expires_in": body.get("term", 0)}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_POST = do_PATCH = do_PUT = do_DELETE = answer

    def log_message(self, *_):
        pass


@pytest.mark.parametrize("tokens, words", [(itertools.count(1), "two leaders: "), (itertools.count(10**9, -1), "fencing token decreased: ")])
def test_agents_that_elect_two_are_found_out(tokens, words):
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), type("Handler", (Careless,), {"tokens": tokens}))
    threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
    try:
        code, out, _ = Electctl().run("simulate", *QUICK, "-d", "1s", host=f"127.0.0.1:{server.server_port}")
        assert code == NO and words in out and " violations" in out, out
    finally:
        server.shutdown()
        server.server_close()
