"""ListFencingTokens, with which `electctl pause --all` finds the work that its stream of events has missed."""
import json
import pathlib
import re
import signal
import time
import types

import pytest

from harness.agent import Agent
from harness.bulk import elect_all
from harness.callers import Callers
from harness.calls import METHODS
from harness.faulty_link import FaultyLink
from harness.pairs import LONG, postgres_for
from harness.previous import released
from harness.rest_calls import campaign, resign
from test_exports import Agents, hide_writes, on_store, pooled  # noqa: F401
from test_pause import MIGRATE, WORK_RAN, Start, finish, shows, start  # noqa: F401
from test_pause_pipeline import ELECTCTL, lead_briefly, pause_all, run_job, shared_agent

TOOL = "electctl/jobs.00000001"


def lead(agent: Agent, election: str, leader: str) -> str:
    token = campaign(agent, election, leader, LONG)[1]["token"]
    assert resign(agent, election, leader)[0] == 200
    return token


def listed(agent: Agent, query: str = "", **headers: str) -> dict[str, dict]:
    rows, page_token = {}, ""
    while True:
        status, _, text = agent.http("GET", f"/fencing-tokens?page_token={page_token}&{query}", None, headers)
        assert status == 200, text
        page = json.loads(text)
        rows |= {f"{row.pop('kind')}/{row.pop('election')}": row for row in page["elections"]}
        if not (page_token := page["next_page_token"]):
            return rows


def check_list_has_the_leases_of(first: Agent, second: Agent) -> None:
    """Each list at the second agent directly follows a lease at the first, which its cache cannot have yet."""
    for _ in range(3):
        tokens = {name: lead(first, name, "ann") for name in ("default/b", "billing/a")}
        assert {name: row["token"] for name, row in listed(second, "page_size=1").items()} == tokens
    assert listed(second, "kind=billing").keys() == {"billing/a"}


class LossyLink(FaultyLink):
    """Loses the events of the grants in the kind `lost`. It can also fail or reject the lists of tokens."""

    def __init__(self, agent: Agent) -> None:
        self.fails_lists = self.rejects_lists = False
        self.listed_at = 0.0
        self.n_lists = 0
        super().__init__(types.SimpleNamespace(port=agent.http_port))

    def relay(self, data: bytes, source: object, sink: object) -> None:
        if is_list := data.startswith(b"GET /fencing-tokens"):
            self.listed_at = time.monotonic()
            self.n_lists += 1
        if is_list and self.fails_lists:
            self.disconnect(source, sink)
        elif is_list and self.rejects_lists:
            source.sendall(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
        else:
            sink.sendall(re.sub(rb'data: ?\{.*"kind":"lost".*', lambda event: event[0].replace(b'"elected"', b'"ignored"'), data))


@pytest.fixture
def lossy(request: pytest.FixtureRequest, agents: Agents) -> tuple[Agent, LossyLink]:
    agent = shared_agent(agents, postgres_for(request).url())
    link = LossyLink(agent)
    request.addfinalizer(link.stop)
    return agent, link


# --- the list


def test_the_list_is_current_behind_a_pooler(pooled: list[Agent]) -> None:  # noqa: F811
    check_list_has_the_leases_of(*pooled)
    previous, last = lead(pooled[0], "c", "ann"), lead(pooled[0], "c", "bob")
    assert listed(pooled[1])["default/c"] == {"token": last, "leader": "bob", "previous_token": previous}


def test_the_list_waits_for_rows_that_renewals_have_hidden(pooled: list[Agent]) -> None:  # noqa: F811
    hide_writes(pooled[0], pooled[1], [f"e{i}" for i in range(1100)])
    assert len(listed(pooled[1], "page_size=1000")) == 1100


def test_the_list_has_only_what_the_caller_may_observe(request: pytest.FixtureRequest, agents: Agents, tmp_path: pathlib.Path) -> None:
    url = postgres_for(request).url()
    callers = Callers(tmp_path / "tokens", team="observer shop order*")
    elect_all(shared_agent(agents, url), ["default/orders", "shop/billing", "shop/orders", "shop/order-1", "shop/sweep"])
    agent = agents("guarded", **on_store(url), AUTH_TOKENS_FILE=callers.path).start()
    for query in "page_size=1", "kind=shop":
        assert listed(agent, query, **callers.header("team")).keys() == {"shop/order-1", "shop/orders"}


def test_the_example_of_the_reference_works(request: pytest.FixtureRequest, agents: Agents) -> None:
    agent, example = shared_agent(agents, postgres_for(request).url()), METHODS["ListFencingTokens"].example
    token = lead(agent, "job", "node-1")
    assert agent.json("GET", example.target)[1] == json.loads(example.response.replace("1790000000000001", token))


def test_other_stores_have_no_list(agent: Agent) -> None:
    assert agent.json("GET", "/fencing-tokens")[1]["code"] == "NOT_ENABLED"


# --- the pause


@pytest.mark.timed
def test_work_beside_a_busy_election_is_reported(pooled: list[Agent], start: Start) -> None:  # noqa: F811
    """The busy election overflows its record's history between two polls, so the agent restarts the stream."""
    here, there = pooled
    command = shows(pause_all(start, "--host", here.url, "--term=10m", *MIGRATE), "migrating")
    here.pause()
    for election in ["orders.member-0"] * 5 + ["sweep"]:
        lead_briefly(there, election)
    here.go_on()
    assert finish(command) == WORK_RAN and "work may have run during the pause: sweep\n" in command.output, command.output


@pytest.mark.timed
@pytest.mark.thorough
@pytest.mark.parametrize("leaders, status", [([], 0), (["ann"], WORK_RAN), ([TOOL], 0), ([TOOL, TOOL], 0), (["ann", TOOL], WORK_RAN)])
def test_only_work_counts_among_missed_leases(lossy: tuple[Agent, LossyLink], start: Start, leaders: list[str], status: int) -> None:  # noqa: F811
    agent, link = lossy
    lead(agent, "lost/sweep", "ann")
    command = shows(pause_all(start, "--host", f"127.0.0.1:{link.port}", *MIGRATE), "migrating")
    for leader in leaders:
        lead(agent, "lost/sweep", leader)
    run_job(agent)  # only registers it
    resign(agent, "report", "ann")
    assert finish(command) == status and ("during the pause: lost/sweep\n" in command.output) == (status != 0), command.output


@pytest.mark.timed
@pytest.mark.thorough
@pytest.mark.parametrize("has_stranger", [False, True])
def test_missed_work_is_found_before_own_runs_hide_it(lossy: tuple[Agent, LossyLink], start: Start, has_stranger: bool) -> None:  # noqa: F811
    agent, link = lossy
    step = f"{ELECTCTL} run --host {agent.url} --kind lost step -- true"
    command = shows(pause_all(start, "--host", f"127.0.0.1:{link.port}", "--", "sh", "-ec",
                              f"echo migrating; read line; {step}; {step}; echo stepped; read line"), "migrating")
    if has_stranger:
        lead(agent, "lost/step", "ann")
    command.write_line("")
    shows(command, "stepped")
    if has_stranger:
        shows(command, "warning: work has led during the pause: lost/step")
    assert finish(command) == (WORK_RAN if has_stranger else 0), command.output


@pytest.mark.timed
@pytest.mark.thorough
@pytest.mark.parametrize("recovers", [True, False])
def test_status_0_requires_the_last_list(lossy: tuple[Agent, LossyLink], start: Start, recovers: bool) -> None:  # noqa: F811
    link = lossy[1]
    command = shows(pause_all(start, "--host", f"127.0.0.1:{link.port}", *MIGRATE), "migrating")
    link.fails_lists = True
    command.write_line(0)
    shows(command, "warning: cannot check for newly deployed work")
    link.fails_lists = not recovers
    assert command.ended(60) == (0 if recovers else WORK_RAN), command.output


@pytest.mark.timed
@pytest.mark.thorough
def test_a_signal_reduces_the_attempts_at_the_last_list(lossy: tuple[Agent, LossyLink], start: Start) -> None:  # noqa: F811
    link = lossy[1]
    command = shows(pause_all(start, "--host", f"127.0.0.1:{link.port}", *MIGRATE), "migrating")
    link.fails_lists = True
    command.write_line(0)
    shows(command, "warning: cannot check for newly deployed work")
    command.signal(signal.SIGTERM)
    assert command.ended(60) == WORK_RAN and link.n_lists < 16, command.output


@pytest.mark.timed
@pytest.mark.thorough
def test_the_last_list_follows_the_wait_for_events(lossy: tuple[Agent, LossyLink], start: Start) -> None:  # noqa: F811
    """On Kubernetes, a list that overtakes the watch has no name for the command's own leases, which then count as work."""
    link = lossy[1]
    command = shows(pause_all(start, "--host", f"127.0.0.1:{link.port}", *MIGRATE), "migrating")
    ended_at = time.monotonic()
    assert finish(command) == 0 and link.listed_at > ended_at + 1.4, command.output


@pytest.mark.timed
@pytest.mark.thorough
def test_a_proxy_that_rejects_the_list_causes_a_warning(lossy: tuple[Agent, LossyLink], start: Start) -> None:  # noqa: F811
    link = lossy[1]
    link.rejects_lists = True
    command = shows(pause_all(start, "--host", f"127.0.0.1:{link.port}", *MIGRATE), "migrating")
    assert finish(command) == 0 and command.output.count("a proxy rejects GET /fencing-tokens") == 1, command.output


@pytest.mark.timed
@pytest.mark.thorough
def test_an_agent_of_the_previous_release_needs_no_list(request: pytest.FixtureRequest, agents: Agents, start: Start) -> None:  # noqa: F811
    agent = agents(**on_store(postgres_for(request).url()))
    agent.program = released("election-agent")
    agent.start()
    for status in 0, WORK_RAN:
        command = shows(pause_all(start, "--host", agent.url, *MIGRATE), "migrating")
        if status:
            lead_briefly(agent, "sweep")
        assert finish(command) == status, command.output
