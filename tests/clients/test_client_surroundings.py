"""The rules of "Runtime and network" in clients/DESIGN.md, for elections, shards and jobs.

A program in surroundings/ takes the interface, the term in milliseconds, and a hosts file that each lookup of agents.test reads. Its work
prints "started", waits for its cancellation without checking the lease, prints the reason and "canceled", and fails. on_stop prints
"on_stop". Each line of input names the current fault, or is empty for none, and is confirmed with "ok".
"""
import contextlib
import os
import socket
import subprocess
import threading
import time

import pytest

from fault_proxy import FaultProxy, delay, disconnect, forward, hang, replace
from harness import sdk
from harness.program import Program
from rig_fixtures import Rig
from scenario import HERE, SHORT_TERM, TERM, ask, python_program

SOURCES = {"python": "host.py", "typescript": "host.mjs", "go": "host.go", "java": "Host.java"}
APIS = ["election", "shards", "jobs"]
thorough = pytest.mark.thorough


class Host(Program):
    def __init__(self, rig: Rig, language: str, api: str = "election") -> None:
        super().__init__()
        self.rig, self.language, self.api = rig, language, api
        self.hosts = rig.directory / "hosts"
        self.path = "/election/default/job" + (".0-of-1" if api == "shards" else "")

    def start(self, url: str, term: int = SHORT_TERM, dns_cache_s: int = 0, **variables: str) -> "Host":
        program, *arguments = sdk.program(self.language, HERE / "surroundings" / SOURCES[self.language])
        flags = ["-Xmx16m", f"-Dsun.net.inetaddr.ttl={dns_cache_s}"] if self.language == "java" else []
        if flags:
            (security := self.rig.directory / "java.security").write_text("networkaddress.cache.negative.ttl=0")
            flags.append(f"-Djava.security.properties={security}")
        self.rig.programs.append(self)
        self.run(program, *flags, *arguments, self.api, str(term), self.hosts, stdin=subprocess.PIPE, start_new_session=True,
                 env=sdk.environment(ELECTION_ENDPOINTS=url, **variables))
        return self

    def count(self, word: str) -> int:
        return sum(line.strip() == word for line in list(self.log))

    def works(self) -> "Host":
        self.wait_for(lambda: self.count("started") > self.count("canceled"), "the work", 30)
        return self

    def stops(self) -> None:
        last = "canceled" if self.api == "jobs" or self.language == "typescript" else "on_stop"
        self.wait_for(lambda: self.count(last) == self.count("started"), f"the line {last!r}", 30)

    def inject(self, fault: str) -> None:
        before = self.count("ok")
        self.write_line(fault)
        self.wait_for(lambda: self.count("ok") > before, "the confirmation", 30)

    def renews(self) -> None:
        before = len(self.rig.proxy.sent("PATCH"))
        self.wait_for(lambda: len(self.rig.proxy.sent("PATCH")) > before, "a renewal")

    def revoke(self) -> None:
        agent = self.rig.agent
        assert agent.json("DELETE", self.path, {"leader": agent.json("GET", self.path)[1]["leader"]})[0] == 200

    def set_dns(self, state: str) -> None:
        """`state` is an address, "fails" (with "no such name") or "hangs". An address also completes the lookups that hang."""
        fresh, old = self.hosts.with_suffix(".new"), self.hosts.with_suffix(".old")
        if state == "fails":
            self.hosts.unlink()
        elif state == "hangs":
            os.mkfifo(old)
            fresh.hardlink_to(old)
            fresh.rename(self.hosts)
        else:
            fresh.write_text(f"{state} agents.test\n")
            fresh.rename(self.hosts)
            self.complete_lookup(state)

    def complete_lookup(self, address: str) -> bool:
        with contextlib.suppress(OSError):
            with open(os.open(self.hosts.with_suffix(".old"), os.O_WRONLY | os.O_NONBLOCK), "w") as pipe:
                pipe.write(f"{address} agents.test\n")
            return True
        return False


@pytest.mark.parametrize("language, api, fault", [
    ("python", "election", "block_log"),
    *(pytest.param(*row, marks=thorough) for row in [
        ("python", "shards", "block_log"), ("python", "jobs", "block_log"), ("python", "election", "block_callback"),
        ("go", "election", "block_log"), ("go", "jobs", "block_log"), ("java", "shards", "block_log"), ("java", "jobs", "block_log")])])
def test_blocked_application_code_does_not_prevent_the_cancellation(bare_rig: Rig, language: str, api: str, fault: str) -> None:
    host = Host(bare_rig, language, api).start(bare_rig.agent.url).works()
    host.inject(fault)
    bare_rig.agent.kill()
    host.stops()


@thorough
def test_a_blocked_interrupt_does_not_prevent_the_cancellation_of_another_lease(bare_rig: Rig) -> None:
    host = Host(bare_rig, "java").start(bare_rig.agent.url, TERM).works()
    host.inject("block_interrupt")
    host.wait_for(lambda: host.count("reading"), "the other work")
    host.inject("block_log")
    bare_rig.agent.kill()
    host.stops()


@thorough
def test_a_rejected_renewal_cancels_the_work_before_it_is_logged(bare_rig: Rig, language: str) -> None:
    host = Host(bare_rig, language).start(bare_rig.agent.url, TERM).works()
    host.inject("block_log")
    host.revoke()
    host.stops()
    assert any(line.startswith("reason") and "lost" in line.lower() for line in host.log)


@thorough
@pytest.mark.parametrize("api", APIS)
@pytest.mark.parametrize("language", ["python", "java"])
def test_the_work_stops_without_memory_and_then_resumes(bare_rig: Rig, language: str, api: str) -> None:
    host = Host(bare_rig, language, api).start(bare_rig.proxy.url).works()
    assert "out of memory" not in host.output
    for _ in range(2 if api == "election" else 1):
        host.renews()  # Java cannot recover if the heap is full when a class is first used
        host.inject("no_memory")
        bare_rig.proxy.default = disconnect  # the collector may still find room for a renewal
        host.stops()
        host.inject("")
        bare_rig.proxy.default = forward
        host.works()
    assert language == "java" or "out of memory or threads; retrying" in host.output


@thorough
@pytest.mark.parametrize("language, api", [*((language, api) for language in ("python", "java") for api in APIS), ("typescript", "jobs")])
def test_the_work_resumes_after_a_lack_of_threads(bare_rig: Rig, language: str, api: str) -> None:
    host = Host(bare_rig, language, api).start(bare_rig.agent.url, TERM).works()
    host.inject("no_threads")
    host.revoke()
    host.wait_for(lambda: host.count("canceled") and ("cannot start" in host.output or "threads; retrying" in host.output), "the report", 30)
    host.inject("")
    host.works()


@thorough
@pytest.mark.parametrize("outage, api", [("fails", "election"), ("hangs", "shards")])
def test_a_previous_address_is_used_until_the_name_no_longer_has_it(bare_rig: Rig, language: str, outage: str, api: str) -> None:
    host, proxy = Host(bare_rig, language, api), bare_rig.proxy
    new = bare_rig.relay(proxy.server_port, host="127.0.0.2", port=proxy.server_port)
    host.set_dns("127.0.0.1")
    host.start(f"agents.test:{proxy.server_port}", TERM).works()
    host.set_dns(outage)
    proxy.drop_connections()
    host.renews()
    host.set_dns("127.0.0.2")
    host.wait_for(lambda: new.accepted, "a connection to the new address, although the old one works")
    assert not host.count("canceled")


@thorough
def test_a_job_reads_and_writes_its_record_without_dns(bare_rig: Rig, language: str) -> None:
    host = Host(bare_rig, language, "jobs")
    host.set_dns("127.0.0.1")
    host.start(f"agents.test:{bare_rig.proxy.server_port}", TERM).works()
    host.set_dns("fails")
    bare_rig.proxy.drop_connections()
    host.revoke()
    host.wait_for(lambda: host.count("started") > 1, "the next run", 30)


@thorough
@pytest.mark.parametrize("outage", ["fails", "hangs"])
def test_the_renewal_thread_of_node_uses_the_previous_addresses(bare_rig: Rig, outage: str) -> None:
    host, proxy = Host(bare_rig, "typescript", "jobs"), bare_rig.proxy
    new = bare_rig.relay(proxy.server_port, host="127.0.0.2", port=proxy.server_port)
    host.set_dns("127.0.0.1")
    host.start(f"agents.test:{proxy.server_port}", TERM).works()
    host.set_dns(outage)
    host.inject("block_loop")
    host.renews()
    host.set_dns("127.0.0.2")
    host.wait_for(lambda: new.accepted, "a connection to the new address")


@thorough
def test_the_renewal_thread_of_node_completes_a_request_to_a_removed_address(bare_rig: Rig) -> None:
    """If lookups are slow and return rotating subsets, every request is in this situation."""
    host, proxy, deliver = Host(bare_rig, "typescript", "jobs"), bare_rig.proxy, threading.Event()
    new, url = bare_rig.relay(proxy.server_port, host="127.0.0.2", port=proxy.server_port), f"http://agents.test:{proxy.server_port}"
    host.set_dns("127.0.0.1")
    host.start(url, 15000, ELECTION_PRIVATE_ENDPOINT=url).works()
    host.set_dns("hangs")
    host.inject("block_loop")
    proxy.faults["PATCH"] = [delay(deliver.wait)]
    host.wait_for(lambda: not proxy.faults["PATCH"], "a renewal", 30)
    host.set_dns("127.0.0.2")
    time.sleep(1.5)  # a failed renewal would be repeated within 0.8 s
    repeated = new.accepted
    deliver.set()
    assert not repeated


@thorough
def test_node_waits_one_second_for_each_address(bare_rig: Rig) -> None:
    """Its default of 250 ms abandons a distant agent. A private agent gets no copies, which would reach the next address sooner."""
    def longest_ms(thread: str) -> float:
        return max((float(line.split()[-1]) for line in list(host.log) if line.startswith(f"{thread} thread connected")), default=0)

    host, silent = Host(bare_rig, "typescript", "jobs"), ("127.0.0.2", bare_rig.proxy.server_port)
    url = f"http://agents.test:{silent[1]}"
    with socket.create_server(silent, backlog=0), socket.create_connection(silent):  # the backlog is now full
        host.set_dns("127.0.0.2,127.0.0.1")
        host.start(url, 12000, ELECTION_PRIVATE_ENDPOINT=url).works()
        host.inject("block_loop")
        assert longest_ms("main") > 900
        assert host.wait_for(lambda: longest_ms("renewal"), "the renewal thread", 30) > 900


@thorough
def test_a_lookup_that_outlasts_its_request_serves_the_next(bare_rig: Rig, language: str) -> None:
    host = Host(bare_rig, language)
    host.set_dns("hangs")
    host.start(f"agents.test:{bare_rig.agent.http_port}", 60000, dns_cache_s=600)
    host.wait_for(lambda: "request to agent failed" in host.output, "the timeout", 30)
    host.wait_for(lambda: host.complete_lookup("127.0.0.1"), "the lookup")  # all later ones hang
    host.works()


@thorough
def test_a_second_agent_does_not_shorten_the_time_for_the_first(rig: Rig) -> None:
    """The renewal takes two thirds of its timeout, and the other agent never responds."""
    other = FaultProxy(rig.agent)
    other.default = hang
    rig.proxy.faults["PATCH"] = [delay(lambda: time.sleep(1.7))] + [hang] * 100
    try:
        leader = rig.leader(rig.proxy, other, term=15000)
        assert len(rig.proxy.sent("POST")) == 1 and "request to agent failed" not in leader.output
    finally:
        other.kill()


@thorough
def test_the_success_of_a_gateway_is_neither_a_write_nor_a_resignation(rig: Rig) -> None:
    leader = rig.leader()
    rig.proxy.faults.update({method: [replace(200, '{"status":"maintenance"}')] for method in ("PUT", "DELETE")})
    ask(leader, "write_checkpoint stored", "written")
    assert ask(leader, "read_checkpoint", "checkpoint")["value"] == "stored"
    leader.close()
    assert not rig.lease()


@thorough
def test_a_failed_request_keeps_no_variable_of_its_python_caller(bare_rig: Rig) -> None:
    bare_rig.proxy.faults.update(PUT=[disconnect] * 3, GET=[disconnect])
    program = python_program(bare_rig, f"""
        import gc, weakref
        gc.disable()
        def work(lease):
            connection = threading.Event()
            lease.write_checkpoint("stored")
            assert election.leader()
            return weakref.ref(connection)
        election = Election("job", endpoints=["{bare_rig.proxy.url}"] * 2, term=600)
        assert election.run(work)() is None
    """)
    assert program.ended(60) == 0, program.output


@thorough
def test_a_coroutine_that_checks_its_lease_stops_although_its_cancellation_is_discarded(bare_rig: Rig) -> None:
    program = python_program(bare_rig, f"""
        async def consume(lease):
            while lease.is_valid():
                print("consuming", flush=True)
                try:
                    await asyncio.Event().wait()
                except asyncio.CancelledError:
                    pass
            print("stopped", flush=True)
        asyncio.run(AsyncElection("job", endpoints=["{bare_rig.proxy.url}"], term={SHORT_TERM / 1000}).run(consume))
    """)

    def is_working() -> bool:
        return bool(program.log.count("consuming") > program.log.count("stopped"))

    for _ in range(2):
        bare_rig.proxy.default = forward
        program.wait_for(is_working, "the work", 30)
        bare_rig.proxy.default = disconnect
        program.wait_for(lambda: not is_working(), "the work to stop", 30)
