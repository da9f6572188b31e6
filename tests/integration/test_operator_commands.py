"""electctl with the tokens, names and variables that the manual gives to an operator.

The tests that take `pair` also run on Kubernetes, in tests/kube/test_agent_diagnosis.py.
"""
import json
import re

import pytest

from harness.callers import Callers
from harness.calls import Client
from harness.electctl import NO, UNREACHABLE, WRONG_USE, YES, Electctl
from harness.pairs import elapse, eventually, now, postgres_for
from harness.program import wait_for
from harness.rest_calls import campaign, leader_of, resign
from harness.run import Run, run_once
from harness.shards import Member, quote, settle
from test_diagnosis import candidates, hold, info

LONG = 600000


@pytest.fixture(params=["embedded", "redis", pytest.param("postgres", marks=pytest.mark.thorough)])
def pair(request, agents, clock):
    """Two agents on one store, or the same agent twice on the embedded store."""
    if request.param == "embedded":
        return (agents(THREADS=2).start(),) * 2
    url = request.getfixturevalue("redis").url if request.param == "redis" else postgres_for(request).url()
    both = [agents(name, DRIVER=None, EMBEDDED_PATH=None, STORE=url).start() for name in ("one", "two")]
    for agent in both:
        request.addfinalizer(agent.stop)
    return both


# --- ListLeaders with a prefix, and elect shards ---


def test_leaders_are_listed_by_prefix(pair):
    longest = "b" * 253
    names = sorted(["a", "az", "aé", "b", "b.0", "b.1", "b.2", "b/", longest, "c", "è", "èz", "é", "é1", "ê"], key=str.encode)
    for name in names:
        assert campaign(pair[0], "default/" + quote(name), "leader", LONG)[1]["elected"]

    def listed(prefix, size, token=""):
        status, page = pair[1].json("GET", f"/elections/default?prefix={quote(prefix)}&page_size={size}&page_token={token}")
        assert status == 200, page
        token = page["next_page_token"]
        return [row["election"] for row in page["leaders"]] + (listed(prefix, size, token) if token else [])

    eventually(lambda: listed("", 100) == names, "the other agent to list all leaders")
    for prefix in ("b", "b.", "é", longest, "bc", "ë"):
        for size in (1, 3, 100):
            assert listed(prefix, size) == [name for name in names if name.startswith(prefix)]
    assert listed("b.", 2, "a") == ["b.0", "b.1", "b.2"] and listed("b.", 2, "b.2") == []
    status, error = pair[1].json("GET", "/elections/default?prefix=a%0Ab")
    assert status == 400 and error["message"].startswith("prefix: ")


def test_token_of_a_group_shows_only_that_group(agents, tmp_path):
    callers = Callers(tmp_path / "tokens", orders="candidate default orders.*", payments="candidate default payments.*")
    agent = agents(AUTH_TOKENS_FILE=callers.path).start()
    for group in callers.tokens:
        member = Member(agent, f"{group}-worker", shards=1, group=group, term=LONG, headers=callers.header(group))
        member.take(member.assign())

    def shards(*group):
        return Electctl(agent).json("elect", "shards", *group, ELECTCTL_BEARER=callers.tokens["orders"])

    code, group = shards("orders")
    assert code == YES and [member["name"] for member in group["members"]] == ["orders-worker"]
    assert shards() == (YES, {"groups": [{"kind": "default", "group": "orders", "shards": 1, "member_count": 1, "vacant_count": 0}]})
    assert shards("payments")[1]["code"] == "DENIED"
    assert Electctl(agent).run("elect", "shards")[:2] == (WRONG_USE, "")
    for protocol in ("grpc", "http1.1"):
        with Client(agent, protocol, callers.header("orders")) as client:
            (page,) = client.call("ListLeaders", kind="default", prefix="orders.").responses
            assert [row["election"] for row in page["leaders"]] == ["orders.0-of-1", "orders.member-0"]
            assert {client.call("ListLeaders", kind="default", prefix=prefix).code for prefix in ("", "orders", "payments.")} == {"DENIED"}


def test_doctor_skips_the_test_election_for_a_limited_token(agents, tmp_path):
    callers = Callers(tmp_path / "tokens", orders="candidate default orders.*", viewer="observer *")
    agent = agents(AUTH_TOKENS_FILE=callers.path).start()
    for token in callers.tokens.values():
        code, out, _ = Electctl(agent).run("doctor", ELECTCTL_BEARER=token)
        assert code == YES and out.count("test election skipped: permission denied") == 1, out
    for env in ({}, {"ELECTCTL_BEARER": "x" * 40}):
        code, out, _ = Electctl(agent).run("doctor", **env)
        assert code == NO and "HTTP 401" in out, out


@pytest.mark.repetition(quick="embedded")
def test_groups_are_listed_without_an_argument(pair):
    electctl = Electctl(pair[1])
    assert electctl.json("elect", "shards") == (YES, {"groups": []})
    settle([Member(pair[0], name, shards=3, term=LONG) for name in ("ann", "bob")])
    Member(pair[0], "cleo", shards=2, group="orders.eu", kind="batch", term=LONG).assign()
    assert campaign(pair[0], "backup.1-of-3", "dan", LONG)[1]["elected"]  # not a group, because it has no member
    table = ("KIND     GROUP      MEMBERS  SHARDS  VACANT\n"
             "batch    orders.eu  1        2       2\n"
             "default  orders     2        3       0\n")
    eventually(lambda: electctl.run("elect", "shards") == (NO, table, ""), "both groups")
    code, result = electctl.json("elect", "shards", "--kind", "default")
    assert code == YES and [row["group"] for row in result["groups"]] == ["orders"]


def test_listing_groups_fails_without_an_agent(agent):
    agent.stop()
    assert Electctl(agent).run("elect", "shards")[:2] == (UNREACHABLE, "")


def test_shards_show_the_newest_lease_and_one_row_per_stopping_member(pair):
    def take(shard, process):
        assert campaign(pair[0], f"orders.{shard}-of-4", f"{process}.{shard:012x}", LONG)[1]["elected"]

    def members():
        return Electctl(pair[0]).json("elect", "shards", "orders")[1]["members"]

    began = now()
    Member(pair[0], "ann.0123456789ab", shards=4, term=LONG).assign()
    take(0, "ann.0123456789ab")
    take(2, "bob.0123456789ab")
    take(3, "bob.0123456789ab")
    elapse(2)
    take(1, "ann.0123456789ab")
    eventually(lambda: [(one["name"], one["slot"], one["shards"]) for one in members()] == [
        ("ann.0123456789ab", "orders.member-0", [0, 1]), ("bob.0123456789ab", "", [2, 3])], "one row per process")
    newer, older = (one["newest_lease_age"] for one in members())
    assert newer + 1000 < older < (now() - began + 1) * 1000


def test_shard_count_is_not_described_as_a_duration(agent):
    status, error = agent.json("POST", "/groups/default/orders", {"member": "ann", "shards": "x", "term": LONG})
    assert status == 400 and "shards: must be an integer, got" in error["message"]


# --- handover and step-down ---


@pytest.mark.parametrize("ending", ["handover", "resignation"])
@pytest.mark.repetition(quick="embedded")
def test_handover_back_ignores_the_name_of_an_earlier_leadership(pair, ending):
    """The client libraries campaign with a new suffix after each leadership."""
    agent, electctl = pair[0], Electctl(pair[0])
    leader = "web-1.000000000000"
    assert campaign(agent, "job", leader, LONG)[1]["elected"]
    for turn in range(1, 4):
        if ending == "resignation":
            assert resign(agent, "job", leader)[0] == 200
        assert electctl.run("elect", "handover", "job", "web-2", "10m", "--drain=0")[0] == YES
        leader = f"web-1.{turn:012}"
        assert not campaign(agent, "job", leader, LONG)[1]["elected"]
        eventually(lambda: leader in candidates(info(agent)), "the new name")
        assert electctl.run("elect", "handover", "job", "web-1", "10m")[::2] == (YES, "")
        assert leader_of(agent, "job") == leader


def test_handover_after_a_restart_selects_the_new_process(pair, clock):
    agent = pair[0]
    assert campaign(agent, "job", "web-2", LONG)[1]["elected"]
    for name in "web-1.aaaaaaaaaaaa", "web-1.bbbbbbbbbbbb":
        clock.advance(2)
        assert not campaign(agent, "job", name, LONG)[1]["elected"]
        eventually(lambda: name in candidates(info(agent)), "the new name")
    assert Electctl(agent).run("elect", "handover", "job", "web-1", "10m")[::2] == (YES, "")
    assert leader_of(agent, "job") == "web-1.bbbbbbbbbbbb"


def test_former_leader_that_campaigns_again_is_still_ambiguous(agent, clock):
    assert campaign(agent, "job", "web-1.aaaaaaaaaaaa", LONG)[1]["elected"]
    assert Electctl(agent).run("elect", "handover", "job", "web-2", "10m", "--drain=0")[0] == YES
    clock.advance(1)
    with hold(agent, "web-1.aaaaaaaaaaaa") as first, hold(agent, "web-1.bbbbbbbbbbbb") as second:
        wait_for(lambda: first.told and second.told, "both candidates")
        code, _, err = Electctl(agent).run("elect", "handover", "job", "web-1", "10m")
        assert code == WRONG_USE and "ambiguous" in err


def test_bound_candidate_cannot_step_down_or_forget(agents, tmp_path):
    callers = Callers(tmp_path / "tokens", web="candidate default * as=web*", admin="admin default")
    agent = agents(AUTH_TOKENS_FILE=callers.path, AUTH_BIND_CANDIDATE="true").start()

    def run(caller, *words):
        return Electctl(agent).run(*words, ELECTCTL_BEARER=callers.tokens[caller])

    assert run("web", "run", "--candidate=web-1", "--once-per=1d", "backup", "--", "true")[0] == 0
    worker = Run(agent, "--candidate=web-1", term="10m", env={"ELECTCTL_BEARER": callers.tokens["web"]})
    try:
        worker.says("leads")
        for words in (["elect", "step-down", "job"], ["jobs", "forget", "backup"]):
            code, _, err = run("web", *words)
            assert code == WRONG_USE and "auth.bind_candidate" in err and "use the admin role" in err
            assert run("web", "elect", "leader", "job")[1] == "web-1\n"
        assert run("admin", "elect", "step-down", "job")[0] == run("admin", "jobs", "forget", "backup")[0] == YES
    finally:
        worker.end()


# --- variables ---


SECRET_URL = "redis://:secret@127.0.0.1:1"


def warnings(*words, **env):
    """Pass an invalid argument, which ends the command before it connects to anything."""
    code, _, err = Electctl().run(*words, **env)
    assert code == WRONG_USE and "secret" not in err, err
    return re.findall(r"^electctl: warning: ignoring (.*)", err, re.M)


RUN = ("run", "--schedule=never", "job", "--", "true")


@pytest.mark.parametrize("name, advice", [("EA_REDIS_URLS", "set ELECTCTL_STORE, with any ELECTCTL_KEY_PREFIX and ELECTCTL_REDIS_MODE"),
                                          ("ELECTION_ENDPOINTS", "set ELECTCTL_HOST"), ("ELECTCTL_STORE_URL", "set ELECTCTL_STORE or ELECTCTL_HOST"),
                                          ("ELECTCTL_STROE", "did you mean ELECTCTL_STORE?"), ("ELECTL_STORE", "did you mean ELECTCTL_STORE?"),
                                          ("electctl_host", "did you mean ELECTCTL_HOST?")])
def test_ignored_variable_is_reported_before_the_default_agent_is_used(name, advice):
    (warning,) = (line for line in warnings(*RUN, **{name: SECRET_URL}) if line.startswith(name))
    assert warning.startswith(f"{name} and using the agent at localhost:8080: ") and warning.endswith(advice)


def test_empty_and_unusable_store_variables_are_reported():
    assert "ELECTCTL_STORE and using the agent at localhost:8080: it is empty" in warnings(*RUN, ELECTCTL_STORE="")
    assert any(line.endswith("elect pods requires an agent; set ELECTCTL_HOST") for line in warnings("elect", "pods", "web", ELECTCTL_STORE=SECRET_URL))
    assert not any("EA_STORE" in line for line in warnings(*RUN, EA_STORE="embedded"))


@pytest.mark.parametrize("option", ["--store", "--host", "--agent"])
def test_only_typos_are_reported_once_a_target_is_selected(option):
    words = ("run", option, "127.0.0.1:1", *RUN[1:])
    assert warnings(*words, EA_STORE=SECRET_URL, ELECTION_ENDPOINTS="agent", ELECTCTL_OPTIONS="-v") == []
    assert warnings(*words, ELECTCTL_KEY_PREFX="x") == ["ELECTCTL_KEY_PREFX: unknown variable; did you mean ELECTCTL_KEY_PREFIX?"]


def test_a_typo_is_reported_with_the_error_that_it_causes():
    assert warnings(*RUN, EA_STORE=SECRET_URL, ELECTCTL_STROE=SECRET_URL) == ["ELECTCTL_STROE: unknown variable; did you mean ELECTCTL_STORE?"]


def test_the_agents_store_is_not_used_with_the_default_prefix_unless_that_is_specified(redis):
    env = {"EA_STORE": redis.url, "EA_KEY_PREFIX": "billing", "ELECTCTL_STORE": redis.url}
    command = ("run", "job", "--", "echo", "ran")
    code, out, err = Electctl().run(*command, **env)
    assert (code, out) == (WRONG_USE, "") and "set ELECTCTL_KEY_PREFIX" in err
    assert redis.call("DBSIZE") == 0
    for prefix in "billing", "ela":
        assert Electctl().run(*command, **env, ELECTCTL_KEY_PREFIX=prefix)[:2] == (YES, "ran\n")


# --- messages ---


def test_a_path_in_an_address_is_reported():
    for words in ("elect", "leader", "job"), ("run", "job", "--", "true"), ("bench", "http"), ("doctor",):
        code, out, err = Electctl().run(*words, host="http://127.0.0.1:1/elect")
        assert code != YES and "a path is not supported" in out + err, (words, out, err)


def test_invisible_characters_are_escaped_in_json_and_in_messages(agent):
    leader, metadata = "ann\u202e", "\x9b2J\x7f é \\"
    assert campaign(agent, "job", leader, LONG, metadata=metadata)[1]["elected"]
    out = Electctl(agent).run("elect", "info", "job", "-o", "json")[1]
    assert not re.search("[\u202e\x9b\x7f]", out) and "é" in out
    assert (json.loads(out)["leader"], json.loads(out)["metadata"]) == (leader, metadata)
    output = run_once(agent, "job", "-v", "--wait=0", "--", "true")[1]
    assert "\u202e" not in output and "held by ann\\xe2\\x80\\xae" in output


def test_restart_reports_the_status_of_a_failed_command(agent):
    worker = Run(agent, "--restart", command="exit 42", term="10m")
    try:
        worker.says("electctl: command failed with status 42; campaigning again")
    finally:
        worker.end()
