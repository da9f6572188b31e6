"""The operator's commands and the monitor on each Redis topology."""
import pytest

from harness.electctl import NO, YES, Electctl
from harness.program import BUILD, Program, wait_for
from harness.redis_setup import make_cluster, managed, servers  # noqa: F401
from harness.replicated import sentinel_url
from harness.rest_calls import campaign
from harness.shards import Member, settle
from test_redis_tls import pki, secure, trusting  # noqa: F401
from test_sentinel import sentinels  # noqa: F401
from test_store_commands import LONG, MISSING, events

pytestmark = pytest.mark.thorough


@pytest.mark.parametrize("topology", ["quorum with TLS", "sentinel", "cluster"])
def test_commands_and_monitor(topology, request, agents, servers, secure, sentinels, pki):  # noqa: F811
    settings, flags, spare = {}, [], None
    if topology == "cluster":
        url, settings, flags = make_cluster(servers)[0].url, {"REDIS_MODE": "cluster"}, ["--redis-mode=cluster"]
    elif topology == "sentinel":
        nodes = sentinels(*servers() * 3)
        url, spare = sentinel_url(*nodes), nodes[0]
    else:
        nodes = secure(3)
        url, settings, spare = ",".join(node.secure_url() for node in nodes), trusting(pki), nodes[0]
        flags = [f"--tls-ca={pki}/ca.crt", f"--tls-cert={pki}/client.crt", f"--tls-key={pki}/client.key", "--redis-server-name=redis.test"]
    flags += ["--store", url]

    def run(command, status=YES):
        code, out, err = Electctl().run(*command.split(), *flags)
        assert code == status, (command, out, err)
        return out + err

    def reports(name, value):
        wait_for(lambda: monitor.metric(f"election_agent_{name}") == value, f"{name} to be {value}", 30)

    monitor = agents("monitor", STORE=url, METRIC_REQUIRED_ELECTIONS="job", **settings).as_monitor().start()
    monitor.wait_for(lambda: "store is empty" in monitor.output, "the warning")
    assert MISSING in run("elect leaders", NO)
    agent = agents(DRIVER=None, STORE=url, **settings).start()
    reports("store_info", 1)
    settle([Member(agent, "worker", shards=8, term=LONG)])
    assert campaign(agent, "job", "ann", LONG)[1]["elected"]
    watch = Program().run(BUILD / "electctl", "watch", "-k", "*", "-o", "json", *flags)
    request.addfinalizer(watch.kill)
    watch.wait_for(lambda: "leads ann" in events(watch), "the snapshot")
    if spare:
        spare.kill()
    reports("has_leader", 1)
    assert "ann" in run("elect leaders") and "orders" in run("elect shards") and "worker" in run("elect shards orders")
    run("elect resign job ann")
    assert campaign(agent, "job", "bob", 2000)[1]["elected"]
    agent.kill()
    watch.wait_for(lambda: {"resigned ann", "elected bob", "expired bob"} <= set(events(watch)), "the changes", 30)
    reports("recent_failed_leases", 1)
    reports("has_leader", 0)
    run("control set-status standby")
    reports("standby", 1)
    info = run("elect info job")
    assert "expired" in info and "in standby" in info
    assert "standby" not in run("control set-status active")
