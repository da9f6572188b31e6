"""libelection at agents: what it does when they go, and that an election is the same one however its nodes get there."""
import hashlib
import random
import subprocess

import pytest

from harness import certificates
from harness.agent import Agent, free_port, wait_for
from harness.election import Node, check_succession, overlap
from harness.election_fixtures import LONG_TTL, TTL
from harness.program import Program

PREFIX = "ela"  # an agent's, unless it is told another


@pytest.fixture
def node():
    made = []

    def make(where, name, **settings):
        by = {"by": "agent"} if "redis://" not in where else {"prefix": PREFIX}
        made.append(Node(where, name, **{"ttl": LONG_TTL, **by, **settings}))
        return made[-1]

    yield make
    for one in made:
        one.end()
    check_succession(made)


@pytest.fixture
def pair_of_agents(agents, redis):
    return [agents(name, DRIVER="redis", REDIS_URLS=redis.url).start() for name in ("first", "second")]


def token_of(node, after=0):
    return int(node.wait("start", after)[2].split()[1])


@pytest.mark.parametrize("how", ["kill", "pause"])
@pytest.mark.repetition(quick="kill")
def test_a_leader_goes_on_at_another_agent_with_its_token(pair_of_agents, node, clock, how):
    first, second = pair_of_agents
    a = node(f"{first.url},{second.url}", "a", ttl=TTL)
    token = token_of(a)
    b = node(f"{second.url},{first.url}", "b", ttl=TTL)
    b.wait("change a ")
    clock.advance(TTL / 1000)
    for agent in first, second:
        getattr(agent, how)()
        clock.advance(TTL / 1000 + 1)
        assert a.ask("leader?", "leader ") == f"leader 1 {token}"
        (agent.start if how == "kill" else agent.go_on)()
    assert a.find("over") is None and b.find("start") is None


def test_a_rejected_bearer_token_is_tried_at_the_next_agent(agents, redis, node, tmp_path):
    urls = []
    for token in "old", "rotated":
        rules = tmp_path / f"{token}.rules"
        rules.write_text(f"{hashlib.sha256(token.encode()).hexdigest()} candidate *\n")
        urls.append(agents(token, DRIVER="redis", REDIS_URLS=redis.url, AUTH_TOKENS_FILE=rules).start().url)
    a = node(",".join(urls), "a", token="rotated", ttl=60000)
    a.wait("start")
    assert not any("HTTP 401" in text for _, text in a.lines)


def test_nodes_that_go_directly_and_by_an_agent_stand_for_one_election(pair_of_agents, redis, node, clock):
    agent = pair_of_agents[0]
    direct = node(redis.url, "direct")
    token = token_of(direct)
    other = node(agent.url, "other", ttl=TTL)
    other.wait(f"change direct {token}")
    assert agent.json("GET", "/election/default/billing")[1]["leader"] == "direct"
    direct.ask("close", "closed 0")
    assert not overlap(direct, other)
    assert token_of(other) > token
    back = node(redis.url, "back")
    back.wait(f"change other {token_of(other)}")
    other.kill()
    back.advance_to("start")
    assert token_of(back) > token_of(other)


def test_priority_holds_between_nodes_of_either_way(pair_of_agents, redis, node):
    low = node(pair_of_agents[0].url, "low", priority=5)
    low.wait("start")
    middle = node(redis.url, "middle", priority=3)
    assert not overlap(low, middle)
    high = node(pair_of_agents[1].url, "high", priority=1)
    assert not overlap(middle, high)
    assert low.wait("log 1 election: handed_over") and middle.wait("log 1 election: handed_over")


def works(node):
    return [text.split()[0] for text in node.callbacks()[-1:]] == ["start"]


@pytest.mark.thorough
def test_never_two_lead_at_once_whichever_way_they_go(pair_of_agents, redis, node, clock):
    dice = random.Random(4711)
    agents = [agent.url for agent in pair_of_agents]
    places = {"d0": redis.url, "d1": redis.url, "a0": ",".join(agents), "a1": ",".join(reversed(agents))}
    nodes = [node(where, name, ttl=TTL) for name, where in places.items()]
    slept = set()  # tokens of those who could not see in time that it was over
    for _ in range(16):
        leader = clock.wait_for(lambda: [one for one in nodes if works(one)], "a leader")[0]
        if dice.random() < 0.3:
            leader.pause()
            slept.add([text for _, text in leader.lines if text.startswith("start ")][-1].split()[1])
            clock.wait_for(lambda: [one for one in nodes if one is not leader and works(one)], "another leader")
            leader.go_on()
            assert not leader.leads()
        else:
            leader.tell("down")
        wait_for(lambda: not works(leader), "the former leader to stop")
    for one in nodes:
        one.ask("close", "closed 0")
    said = [(at, *text.split()) for one in nodes for at, text in one.lines if text.startswith(("start ", "over "))]
    ends = {token: at for at, word, token, *_ in said if word == "over"}
    begins = sorted((at, token) for at, word, token in (line[:3] for line in said) if word == "start")
    assert len(begins) > 12 and len({token for _, token in begins}) == len(begins)
    for (_, old), (at, new) in zip(begins, begins[1:]):
        assert int(new) > int(old)
        assert old in slept or ends[old] <= at, (old, new)


NGINX = """
daemon off; master_process off; pid {home}/pid; error_log {home}/error.log;
events {{ worker_connections 100; }}
http {{
    access_log off; client_body_temp_path {home}/body; proxy_temp_path {home}/proxy;
    fastcgi_temp_path {home}/fastcgi; uwsgi_temp_path {home}/uwsgi; scgi_temp_path {home}/scgi;
    server {{
        listen 127.0.0.1:{port} ssl; ssl_certificate {pki}/server.crt; ssl_certificate_key {pki}/server.key;
        if ($http_authorization != "Bearer s3cret") {{ return 401; }}
        location / {{ proxy_pass {url}; }}
    }}
}}
"""


@pytest.fixture
def guarded(agent, tmp_path):
    """An agent behind TLS that lets in who shows a token: (its address, the certificates)."""
    home = tmp_path / "nginx"
    home.mkdir()
    pki = certificates.make(home, "DNS:agent.test")
    port = free_port()
    (home / "conf").write_text(NGINX.format(home=home, port=port, pki=pki, url=agent.url))
    nginx = Program().run("nginx", "-p", home, "-c", home / "conf")
    wait_for(lambda: subprocess.run(["curl", "-sk", f"https://127.0.0.1:{port}"], capture_output=True).returncode == 0, "nginx")
    yield f"https://127.0.0.1:{port}", pki
    nginx.stop()


@pytest.mark.repetition
def test_it_leads_over_tls_with_a_token(guarded, node):
    url, pki = guarded
    a = node(url, "a", ca=pki / "ca.crt", host="agent.test", token="s3cret")
    a.wait("start")
    a.ask("close", "closed 0")
    assert not any("s3cret" in text for _, text in a.lines)


@pytest.mark.parametrize("change, words", [
    ({"token": "wr0ng"}, "HTTP 401"),
    ({"host": "elsewhere.test"}, "hostname mismatch"),
    ({"ca": "other-ca.crt"}, "TLS"),
])
@pytest.mark.thorough
@pytest.mark.sanitized
def test_who_is_not_let_in_is_told_why_and_does_not_lead(guarded, node, change, words):
    url, pki = guarded
    settings = {"ca": "ca.crt", "host": "agent.test", "token": "s3cret", **change}
    a = node(url, "a", **{**settings, "ca": pki / settings["ca"]})
    wait_for(lambda: any(words in text for _, text in list(a.lines)), f"{words} in {a.lines}")
    assert " up=0 " in a.ask("stats", "stats 0")
    assert a.find("start") is None
    assert not any(settings["token"] in text for _, text in a.lines)


def test_an_agent_on_a_unix_socket_serves_its_machine(tmp_path, node):
    agent = Agent(tmp_path / "agent", BIND=f"unix:{tmp_path}/agent.sock", GRPC_ENABLE="false")
    agent.spawn()
    try:
        wait_for((tmp_path / "agent.sock").exists, "the socket")
        node(f"unix:{tmp_path}/agent.sock", "a").wait("start")
    finally:
        agent.stop()
