"""Options, names, TLS and bearer tokens in the client libraries."""
import codecs
import re
import signal
import urllib.parse

import pytest

from harness import sdk
from harness.agent import free_port, wait_for

pytestmark = pytest.mark.thorough


def fails(rig, candidate, kind, pattern):
    error = candidate.expect("error")
    assert error["type"] == kind and re.search(pattern, error["message"], re.I), error
    assert not candidate.all("started") and "s3cret" not in candidate.output
    rig.retire(candidate)


@pytest.mark.parametrize("language", [*sdk.LANGUAGES, "asyncio"])
def test_names_metadata_and_election_options_arrive_unchanged(rig):
    text = 'a/b "c" \\ +%2F?#é😀'
    options = {"fail_back_delay": 1001, "min_tenure": 1002, "lock_delay": 1003}
    leader = rig.leader(f" {rig.agent.url}/ ", election=text, kind="team", name=text, metadata=text, **options)
    info = rig.agent.json("GET", "/elections/team/" + urllib.parse.quote(text, safe=""))[1]
    assert re.fullmatch(re.escape(text) + r"\.[0-9a-f]{12}", info["leader"]) and options.items() <= info.items()
    leader.send("leader")
    assert {"name": info["leader"], "fencing_token": leader.token, "metadata": text}.items() <= leader.expect("leader").items()
    leader.send("return")
    leader.expect("finished")
    leader.send("leader")
    assert "name" not in leader.expect("leader")
    rig.agent.stop()
    leader.send("leader")
    assert leader.expect("error")["type"] == "unavailable"


def test_defaults_come_from_the_environment(rig, pki):
    url = rig.secure_agent(pki, AUTH_TOKENS_FILE=rig.tokens_file(s3cret="candidate *"))
    env = {"ELECTION_ENDPOINTS": f"127.0.0.1:{free_port()}, {url.removeprefix('https://')},", "ELECTION_BEARER": "s3cret\n",
           "ELECTION_BEARER_FILE": "", "ELECTION_TLS_CA": pki / "ca.crt"}
    leader = rig.leader(endpoints=None, term=None, election="hold", env=env)  # "hold" is also the name of a route
    assert 2500 < leader.query()["remaining"] <= 15000


def test_invalid_options_raise_a_config_error(rig, tmp_path):
    (tmp_path / "text").write_text("s3cret and more\n")
    address = rig.agent.url.removeprefix("http://")
    for options, pattern in [
        ({"election": ""}, "election.* empty"),
        ({"term": -1}, "term"),
        ({"term": 10}, "term.*1000"),
        ({"term": 3000, "grace": 1001}, "grace"),
        ({"exact_name": 1}, "requires a name"),
        ({"endpoints": f"grpc://{address}"}, "endpoints"),
        ({"endpoints": f"http://user:s3cret@{address}"}, "credentials"),
        ({"endpoints": f"http://{address}/wrong"}, "404"),
        ({"bearer_file": tmp_path / "missing"}, "bearer_?file.*missing"),
        ({"bearer_file": tmp_path / "text"}, "one token"),
        ({"ca_file": tmp_path / "text"}, "ca_?file"),
    ]:
        fails(rig, rig.candidate(**options), "config", pattern)


def test_rejected_tokens_raise_an_auth_error(rig):
    agent = rig.new_agent(AUTH_TOKENS_FILE=rig.tokens_file(s3cret="observer *")).start()
    fails(rig, rig.candidate(agent, bearer="wrong-s3cret"), "auth", "401")
    fails(rig, rig.candidate(agent, bearer="s3cret"), "auth", "403")


def test_a_rotated_token_file_keeps_the_leader(rig, tmp_path):
    agent = rig.agent = rig.new_agent(AUTH_TOKENS_FILE=rig.tokens_file(old="candidate *", new="candidate *")).start()
    file = tmp_path / "bearer"
    file.write_text("\ufeffold\r\n")
    leader = rig.leader(env={"ELECTION_BEARER_FILE": file})
    file.write_text("new\n")
    rig.tokens_file(new="candidate *")
    agent.signal(signal.SIGHUP)
    wait_for(lambda: agent.http("GET", rig.PATH, headers={"Authorization": "Bearer old"})[0] == 401, "the revocation")
    rig.headers = {"Authorization": "Bearer new"}
    rig.keeps_leading(leader)


def test_the_agent_certificate_is_verified(rig, pki):
    url = rig.secure_agent(pki)
    fails(rig, rig.candidate(url), "auth", "certif")
    fails(rig, rig.candidate(url.replace("localhost", "127.0.0.1"), ca_file=pki / "ca.crt"), "auth", "127.0.0.1")


def test_a_ca_file_from_a_windows_editor_is_accepted(rig, pki, tmp_path):
    file = tmp_path / "ca.pem"
    file.write_bytes(codecs.BOM_UTF8 + (pki / "ca.crt").read_bytes().replace(b"\n", b"\r\n") + b"\r\n")
    rig.leader(rig.secure_agent(pki), ca_file=file)


def test_mutual_tls_with_a_bound_candidate_name(rig, pki, tmp_path):
    (tmp_path / "rules").write_text("cert:worker-1 candidate *\n")
    url = rig.secure_agent(pki, TLS_CLIENT_CA=pki / "ca.crt", AUTH_TOKENS_FILE=tmp_path / "rules", AUTH_BIND_CANDIDATE="true")
    fails(rig, rig.candidate(url, ca_file=pki / "ca.crt"), "auth", "certificate")
    # A cold JVM's first handshake can time out. With an exact name, the client then waits for that grant to expire.
    leader = rig.leader(url, ca_file=pki / "ca.crt", identity=pki / "worker", name="worker-1", exact_name=1, term=20000)
    leader.close()
    leader.send("leader")
    assert "name" not in leader.expect("leader")
