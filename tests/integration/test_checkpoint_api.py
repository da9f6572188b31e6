"""ListCheckpoints and DeleteCheckpoint through an agent. tests/conformance covers their semantics on each store."""
import concurrent.futures
import contextlib
import json
import subprocess

import pytest

from harness.callers import Callers
from harness.checkpoints import delete, listed, read, store
from harness.pairs import LONG, on_quorum, postgres_for
from harness.program import BUILD, NotYet, stopwatch, wait_for
from harness.redis_setup import on
from harness.rest_calls import campaign, leader_of


@pytest.fixture(params=["embedded", "redis", "postgres"])
def anywhere(request, agents, tmp_path):
    if request.param == "redis":
        with on_quorum(agents, tmp_path) as both:
            yield both[0]
    else:
        settings = {"DRIVER": None, "EMBEDDED_PATH": None, "STORE": postgres_for(request).url()} if request.param == "postgres" else {}
        agent = agents(THREADS=2, **settings).start()
        yield agent
        agent.stop()


def test_checkpoints_are_listed_and_deleted(anywhere):
    agent = anywhere
    store(agent, {"default/orders": "1", "default/orders.0-of-2": "2", "default/other": "3", "batch/orders": "line 1\nline 2"})
    token = campaign(agent, "orders", "ann", LONG)[1]["token"]
    assert campaign(agent, "proposed", "ann", LONG, lock_delay=1000)[1]["elected"]
    assert agent.json("PUT", "/elections/default/payroll/options", {"lock_delay": 30000})[0] == 200

    assert list(listed(agent, page_size=1)) == ["batch/orders", "default/orders", "default/orders.0-of-2", "default/other"]
    assert listed(agent, kind="default", prefix="orders") == {
        "default/orders": {"leader": "ann", "value": "1"}, "default/orders.0-of-2": {"leader": "", "value": "2"}}
    assert list(listed(agent, prefix="orders", page_size=2)) == ["batch/orders", "default/orders", "default/orders.0-of-2"]
    assert listed(agent, prefix="p", complete="true") == {
        "default/payroll": {"leader": "", "value": "", "fail_back_delay": 0, "min_tenure": 0, "lock_delay": 30000}}

    assert delete(agent, "batch/orders") == (200, {"value": "line 1\nline 2"})
    assert delete(agent, "batch/orders")[0] == 404 and agent.json("GET", "/election/batch/orders")[0] == 404
    status, error = delete(agent, "default/orders")
    assert status == 409 and '"ann"' in error["message"]
    assert delete(agent, "default/orders", leader="bob")[0] == delete(agent, "default/orders", leader="ann", token="1")[0] == 409
    assert delete(agent, "default/other", leader="ann")[0] == 409
    assert delete(agent, "default/orders", leader="ann", token=token) == (200, {"value": "1"})
    assert leader_of(agent, "orders") == "ann" and read(agent, "default/orders") is None
    assert list(listed(agent, page_size=1)) == ["default/orders.0-of-2", "default/other"]
    metrics = agent.http("GET", "/metrics")[2]
    assert '"delete_checkpoint"' in metrics and '"list_checkpoints"' in metrics


def test_a_deletion_succeeds_only_if_no_leader_has_read_the_value(anywhere):
    agent = anywhere
    names = [f"race-{i}" for i in range(40)]
    store(agent, {f"default/{name}": "old" for name in names})

    def lead_and_read(name):
        wait_for(lambda: campaign(agent, name, "ann", LONG, wait=5000)[1].get("elected"), "the lease")
        return read(agent, f"default/{name}")

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for name in names:
            deletion, value = pool.submit(delete, agent, f"default/{name}"), pool.submit(lead_and_read, name)
            assert (deletion.result()[0], value.result()) in [(200, None), (409, "old")]


def test_the_list_has_only_what_the_caller_may_observe(agents, tmp_path):
    callers = Callers(tmp_path / "tokens", root="admin *", shop="observer shop orders*")
    agent = agents(AUTH_TOKENS_FILE=str(callers.path)).start()

    def call(caller, method, path, body=None):
        status, _, text = agent.http(method, path, body, headers=callers.header(caller))
        assert status == 200, text
        return json.loads(text)

    for name in ("default/orders", "shop/hidden", "shop/orders", "shop/secret"):
        call("root", "POST", f"/election/{name}", {"candidate": "a", "term": LONG})
        call("root", "PUT", f"/elections/{name}/checkpoint", {"leader": "a", "value": "1"})
    for query in ("page_size=1", "kind=shop", "prefix=o", "complete=true"):
        assert call("shop", "GET", f"/checkpoints?{query}") == {
            "checkpoints": [{"kind": "shop", "election": "orders", "leader": "a", "value": "1"}], "next_page_token": "",
            "partial": True}


@pytest.mark.parametrize("method, path, field", [
    ("GET", "/checkpoints?kind=a/b", "kind"),
    ("GET", "/checkpoints?page_size=1001", "page_size"),
    ("GET", "/checkpoints?waited=-1", "waited"),
    ("GET", "/checkpoints?page_token=job", "page_token"),
    ("GET", "/checkpoints?prefix=" + "x" * 254, "prefix"),
    ("DELETE", "/elections/default/job/checkpoint?token=7", "leader"),
    ("DELETE", f"/elections/default/job/checkpoint?leader=a&token={2**53}", "token"),
])
def test_an_invalid_field_is_named(agent, method, path, field):
    status, error = agent.json(method, path)
    assert status == 400 and error["message"].startswith(field)


@pytest.mark.thorough
@pytest.mark.parametrize("timeout", ["8s", "200ms"])
def test_an_export_does_not_reuse_a_slow_scan(agents, redis, timeout):
    """With the short timeout, a scan outlasts the request, and the retry must use it."""
    def names(query):
        return [entry["election"] for entry in reader.json("GET", f"/checkpoints?{query}")[1].get("checkpoints", [])]

    def export():
        result = subprocess.run([BUILD / "electctl", "checkpoints", "-o", "json", "--host", reader.url], capture_output=True, text=True, timeout=300)
        return [entry["election"] for entry in json.loads(result.stdout)["checkpoints"]] if result.returncode == 0 else NotYet(result.stderr)

    writer = agents(**on([redis], THREADS=1, REDIS_OPERATION_TIMEOUT="8s")).start()
    store(writer, {"default/first": "1"})
    for batch in range(100):
        redis.call("EVAL", "for i = 1, 10000 do redis.call('SET', ARGV[1] .. i, '') end", 0, f"other/{batch}/")
    reader = agents("reader", **on([redis], THREADS=1, REDIS_OPERATION_TIMEOUT=timeout)).start()
    assert wait_for(lambda: names(""), "the first scan") == ["first"]
    store(writer, {"default/second": "2"})
    elapsed = stopwatch()
    assert wait_for(lambda: names(f"complete=true&waited={int(elapsed())}"), "the export", 60) == ["first", "second"]
    # A new export must not use the scan of an interrupted one.
    with contextlib.suppress(TimeoutError):
        reader.http("GET", "/checkpoints?complete=true", timeout=0.1)
    store(writer, {"default/third": "3"})
    assert wait_for(export, "electctl's export", 60) == ["first", "second", "third"]
