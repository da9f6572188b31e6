"""An export has every value that was acknowledged before it began, or it fails."""
import json
import pathlib
import subprocess
from collections.abc import Callable

import pytest

from harness import checkpoints
from harness.agent import Agent
from harness.bulk import elect_all, pipeline
from harness.callers import Callers
from harness.clock import Clock, advance_until
from harness.electctl import NO, UNREACHABLE, WRONG_USE, YES, Electctl
from harness.pairs import LONG, postgres_for
from harness.postgres import PgBouncer
from harness.previous import PREVIOUS, released
from harness.program import BUILD, SLOW, NotYet
from harness.redis import Server
from harness.redis_setup import PATIENT, allow, make_cluster, on, servers  # noqa: F401
from harness.replicated import Endpoint
from harness.rest_calls import campaign, resign
from harness.slow_link import SlowLink
from test_checkpoint_commands import saved
from test_checkpoint_recipes import recipes
from test_redis_cluster import move_slot, slot_of

Agents = Callable[..., Agent]
Servers = Callable[..., list[Server]]


def on_store(url: str) -> dict[str, str | None]:
    return {"DRIVER": None, "EMBEDDED_PATH": None, "STORE": url}


def values_of(export: str) -> dict[str, str]:
    return {row["election"]: row["value"] for row in json.loads(export)["checkpoints"]}


def exported(agent: Agent, advance: int = 0) -> dict[str, str]:
    code, out, err = Electctl(agent).run("checkpoints", "-o", "json", advance=advance)
    assert code == YES, err
    return values_of(out)


def check_commands_see_the_writes_of(first: Agent, second: Agent, directory: pathlib.Path) -> None:
    """Each command at the second agent directly follows a write at the first, which its cache cannot have yet."""
    def run(*words: object) -> tuple[int, str, str]:
        return Electctl(second).run("checkpoints", *words)

    others = exported(first)
    checkpoints.store(first, {"default/a": "1", "default/b": "1"})
    assert exported(second) == others | {"a": "1", "b": "1"}
    assert checkpoints.delete(first, "default/b")[0] == 200
    assert exported(second) == others | {"a": "1"}
    checkpoints.store(first, {"default/a": "2"})
    assert run("a")[1].split()[-1] == "2"
    checkpoints.store(first, {"default/a": "3"})
    assert run("import", saved(directory, {"election": "a", "value": "2"}))[0] == NO
    checkpoints.store(first, {"default/a": "4"})
    assert run("import", saved(directory, {"election": "a", "value": "3"}), "--replace")[0] == YES
    assert checkpoints.read(first, "default/a") == "3"
    checkpoints.store(first, {"default/a": "5"})
    assert run("set", "a", "6", "--if", "5", "--term=15s")[0] == YES
    checkpoints.store(first, {"default/c": "7"})
    assert run("delete", "c")[0] == YES


# --- PostgreSQL ---

@pytest.fixture
def pooled(request: pytest.FixtureRequest, agents: Agents) -> list[Agent]:
    """Two agents behind PgBouncer, which passes on no notifications."""
    pooler = PgBouncer(postgres_for(request))
    request.addfinalizer(pooler.stop)
    url = pooler.start().url()
    return [agents(name, **on_store(url), **PATIENT, THREADS=2).start() for name in ("first", "second")]


def test_a_second_agent_behind_a_pooler(pooled: list[Agent], tmp_path: pathlib.Path) -> None:
    check_commands_see_the_writes_of(pooled[0], pooled[1], tmp_path)


def hide_writes(first: Agent, second: Agent, names: list[str]) -> None:
    """The second agent must then read each row, which takes many batches."""
    second.pause()
    elect_all(first, names, LONG)
    pipeline(first, [("PUT", f"/elections/default/{name}/checkpoint", {"leader": "a", "value": "1"}) for name in names])
    pipeline(first, [("PATCH", f"/election/{name}", {"leader": "a", "term": LONG}) for name in names])
    second.go_on()


def test_writes_that_renewals_have_hidden_from_the_feed(pooled: list[Agent]) -> None:
    names = [f"e{i}" for i in range(1100)]  # two pages
    hide_writes(pooled[0], pooled[1], names)
    assert exported(pooled[1]) == dict.fromkeys(names, "1")


@pytest.mark.thorough
@pytest.mark.timed
def test_an_export_waits_for_reads_that_outlast_a_request(request: pytest.FixtureRequest, agents: Agents) -> None:
    database = postgres_for(request)
    pooler = PgBouncer(database)
    request.addfinalizer(pooler.stop)
    names = [f"e{i}" for i in range(5000)]
    with SlowLink(pooler.start().port) as link:
        first = agents("first", **on_store(database.url()), **PATIENT).start()
        second = agents("second", **on_store(link.reroute(pooler.url())), REDIS_OPERATION_TIMEOUT="3s").start()
        link.round_trip_s = 0.1
        hide_writes(first, second, names)
        assert exported(second) == dict.fromkeys(names, "1")


def test_an_export_fails_while_the_database_is_silent(request: pytest.FixtureRequest, agents: Agents) -> None:
    database = postgres_for(request)
    link = Endpoint(database)
    request.addfinalizer(link.stop)
    agent = agents(**on_store(database.url().replace(f":{database.port}/", f":{link.port}/")), REDIS_OPERATION_TIMEOUT="500ms").start()
    link.flowing.clear()
    code, out, err = Electctl(agent).run("checkpoints", "-o", "json")
    assert code == UNREACHABLE and "checkpoints" not in json.loads(out) and "PostgreSQL" in err, err
    link.flowing.set()


def test_a_monitor_that_started_before_the_tables_existed(request: pytest.FixtureRequest, agents: Agents) -> None:
    settings = on_store(postgres_for(request).url())
    monitor = agents("monitor", **settings).as_monitor().start()
    assert exported(monitor) == {}
    checkpoints.store(agents(**settings).start(), {"default/a": "1"})
    assert exported(monitor) == {"a": "1"}


# --- tokens ---

def test_a_list_fails_unless_the_token_covers_its_selection(agents: Agents, tmp_path: pathlib.Path) -> None:
    callers = Callers(tmp_path / "tokens", ops="admin *", viewer="observer *", shop="observer shop", team="observer default orders*",
                      exact="observer default orders", suffix="observer * *s")
    electctl = Electctl(agents(AUTH_TOKENS_FILE=callers.path).start())
    file = saved(tmp_path, {"kind": "shop", "election": "feed", "value": "1"}, {"election": "orders", "value": "1"},
                 {"election": "billing", "value": "1"})
    assert electctl.run("checkpoints", "import", file, ELECTCTL_BEARER=callers.tokens["ops"])[0] == YES
    for caller, selection, is_complete, visible in [
            ("viewer", [], True, 3), ("shop", [], False, 1), ("shop", ["--kind=shop"], True, 1), ("shop", ["--kind=default"], False, 0),
            ("team", [], False, 1), ("team", ["--kind=default"], False, 1), ("team", ["orders"], True, 1), ("exact", ["orders"], True, 1),
            ("suffix", [], False, 1)]:
        code, out, err = electctl.run("checkpoints", *selection, ELECTCTL_BEARER=callers.tokens[caller])
        assert (code, out.count("\n") - 1, "incomplete list" in err) == (YES if is_complete else WRONG_USE, visible, not is_complete), (caller, err)
        code, out, err = electctl.run("checkpoints", *selection, "-o", "json", ELECTCTL_BEARER=callers.tokens[caller])
        if is_complete:
            assert (code, len(json.loads(out)["checkpoints"])) == (YES, visible), (caller, err)
        else:
            assert code == WRONG_USE and "checkpoints" not in json.loads(out) and "--kind" in err, (caller, out, err)


@pytest.mark.thorough
@pytest.mark.parametrize("release", [PREVIOUS])
def test_electctl_of_the_previous_release_can_export_and_import(pooled: list[Agent], release: str) -> None:
    def run(agent: Agent, *words: str, stdin: str = "") -> str:
        command = [released("electctl", release), "checkpoints", "--host", agent.url, *words]
        return subprocess.run(command, input=stdin, capture_output=True, text=True, check=True, timeout=60 * SLOW).stdout

    first, second = pooled
    checkpoints.store(first, {"default/a": "1"})
    backup = run(second, "-o", "json")
    checkpoints.store(first, {"default/a": "2"})
    run(second, "import", "-", "--replace", stdin=backup)
    assert checkpoints.read(first, "default/a") == "1"


# --- Redis ---

def test_a_slow_scan_is_awaited_and_a_forbidden_one_is_not(agents: Agents, redis: Server, clock: Clock) -> None:
    allow(redis)
    redis.call("EVAL", "for i = 1, 60000 do redis.call('SET', 'cache/' .. i, 1) end", 0)
    with SlowLink(redis.port) as link:
        agent = agents(**on([f"redis://ela:pw@127.0.0.1:{link.port}"], REDIS_OPERATION_TIMEOUT="8s")).start(clock=clock)
        checkpoints.store(agent, {"default/a": "1"})
        link.round_trip_s = 0.7  # The scan takes more than 40 s.
        assert exported(agent, advance=300) == {"a": "1"}
        link.round_trip_s = 0
        allow(redis, "-scan")
        code, _, err = Electctl(agent).run("checkpoints", advance=60)
        assert code == UNREACHABLE and "may run SCAN" in err, err


@pytest.fixture
def growing_cluster(agents: Agents, servers: Servers, clock: Clock) -> tuple[Agent, Server, Server]:  # noqa: F811
    """An agent, its cluster's only primary with slots, and a new primary. The checkpoints are "moved" and "stays"."""
    old, new = make_cluster(servers, 1) + servers(1, "--cluster-enabled", "yes")
    old.call("CLUSTER", "MEET", "127.0.0.1", new.port)
    advance_until(lambda: all({"cluster_known_nodes:2", "cluster_state:ok"} <= set(node.call("CLUSTER", "INFO").split()) and
                              "handshake" not in node.call("CLUSTER", "NODES") for node in (old, new)), "the new primary", 30)
    agent = agents(**on([old], REDIS_MODE="cluster")).start(clock=clock)
    for name in "moved", "stays":
        clock.wait_for(lambda name=name: clock.call(campaign, agent, name, "a", 15000)[1].get("elected"), "the slot")
        assert agent.json("PUT", f"/elections/default/{name}/checkpoint", {"leader": "a", "value": "1"})[0] == 200
        resign(agent, name, "a")
    return agent, old, new


def first_export(agent: Agent) -> dict[str, str]:
    """A slot is unavailable for a while after its move. An export may fail meanwhile, but must not omit its values."""
    def export() -> str | NotYet:
        code, out, err = Electctl(agent).run("checkpoints", "-o", "json", advance=30)
        return out if code == YES else NotYet(err)

    return values_of(advance_until(export, "an export", 120))


def test_a_slot_that_has_moved_to_a_new_primary(growing_cluster: tuple[Agent, Server, Server]) -> None:
    agent, old, new = growing_cluster
    move_slot([old, new], slot_of(old, "moved"), old, new)
    assert first_export(agent) == {"moved": "1", "stays": "1"}


def test_a_migrating_slot_delays_only_exports(growing_cluster: tuple[Agent, Server, Server], clock: Clock) -> None:
    agent, old, new = growing_cluster
    slot = slot_of(old, "moved")
    new.call("CLUSTER", "SETSLOT", slot, "IMPORTING", old.call("CLUSTER", "MYID"))
    old.call("CLUSTER", "SETSLOT", slot, "MIGRATING", new.call("CLUSTER", "MYID"))
    old.call("MIGRATE", "127.0.0.1", new.port, "", 0, 5000, "KEYS", *old.call("CLUSTER", "GETKEYSINSLOT", slot, 100))
    clock.wait_for(lambda: clock.call(agent.json, "GET", "/jobs")[0] == 200, "a list of jobs")
    status, body = clock.call(agent.json, "GET", "/checkpoints?complete=true&waited=5000")
    assert status == 412 and "slot is migrating" in body["message"], body
    code, _, err = Electctl(agent).run("checkpoints", "set", "stays", "2", "--term=15s", advance=20)
    assert code == YES, err
    move_slot([old, new], slot, old, new)
    assert first_export(agent) == {"moved": "1", "stays": "2"}


# --- the manual ---

def test_the_backup_command_keeps_earlier_backups(agent: Agent, tmp_path: pathlib.Path) -> None:
    def back_up() -> int:
        env = {"PATH": f"{BUILD}:/usr/bin:/bin", "ELECTCTL_HOST": agent.url}
        return subprocess.run(["sh", "-c", recipes("Back up and restore")[0]], cwd=tmp_path, env=env, timeout=60 * SLOW, check=False).returncode

    def backups() -> list[int]:
        return sorted(len(json.loads(path.read_text())["checkpoints"]) for path in tmp_path.glob("checkpoints.json*"))

    checkpoints.store(agent, {"default/a": "1"})
    assert back_up() == YES and checkpoints.delete(agent, "default/a")[0] == 200
    assert back_up() == back_up() == YES and backups() == [0, 0, 1]
    agent.stop()
    assert back_up() == UNREACHABLE and backups() == [0, 0, 1]
