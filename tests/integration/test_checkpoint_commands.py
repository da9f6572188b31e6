"""`electctl checkpoints`, and the other commands that meet a checkpoint."""
import functools
import http.server
import json
import pathlib
import signal
import threading
from collections.abc import Callable

import pytest

from harness import checkpoints
from harness import clock as clocks
from harness.agent import Agent
from harness.bulk import JOB_RECORD
from harness.callers import Callers
from harness.electctl import NO, UNREACHABLE, WRONG_USE, YES, Electctl
from harness.holders import Obedient
from harness.pairs import LONG, postgres_for
from harness.previous import PREVIOUS, released
from harness.program import BUILD, wait_for
from harness.redis import Server
from harness.redis_setup import servers  # noqa: F401
from harness.rest_calls import campaign, extend, leader_of, resign
from harness.secure import pki, secure  # noqa: F401
from harness.slow_link import SlowLink
from harness.terminal import Terminal
from test_pause import Start, shows, start, wait_for_drain  # noqa: F401
from test_redis_tls import TlsServer

WORK_MAY_RUN = 75
Run = Callable[..., tuple[int, str, str]]


def command_at(**env: str) -> Run:
    return lambda *words: Electctl().run("checkpoints", *words, host="none", **env)


def saved(directory: pathlib.Path, *rows: dict) -> pathlib.Path:
    (path := directory / "saved.json").write_text(json.dumps({"checkpoints": rows}))
    return path


def lead(agent: Agent, election: str, value: str) -> None:
    campaign(agent, election, "ann", LONG)
    assert agent.json("PUT", f"/elections/default/{election}/checkpoint", {"leader": "ann", "value": value})[0] == 200


@pytest.fixture(params=["embedded", "postgres", pytest.param("redis", marks=pytest.mark.thorough)])
def site(request: pytest.FixtureRequest, agents: Callable[..., Agent], servers: Callable[..., list[Server]]) -> tuple[Agent, list[str]]:  # noqa: F811
    """An agent, and the options with which electctl reaches its store: directly, if that is possible."""
    if request.param == "embedded":
        agent = agents().start()
        return agent, ["--host", agent.url]
    url = postgres_for(request).url() if request.param == "postgres" else ",".join(node.url for node in servers(3))
    return agents(DRIVER=None, EMBEDDED_PATH=None, STORE=url).start(), ["--store", url]


def check_all_subcommands(run: Run, directory: pathlib.Path) -> None:
    rows = [{"kind": "billing", "election": "a/b ü", "leader": "", "value": 'x\x1b[2J\n"\\'},
            {"kind": "default", "election": "delayed", "leader": "", "value": "", "fail_back_delay": 0, "min_tenure": 0, "lock_delay": 5000},
            {"kind": "default", "election": "orders.0-of-2", "leader": "", "value": "1"},
            {"kind": "default", "election": "orders.1-of-2", "leader": "", "value": "2"},
            {"kind": "default", "election": "orders2", "leader": "", "value": "3"},
            {"kind": "default", "election": "report", "leader": "", "value": JOB_RECORD}]
    assert run("import", saved(directory, *rows))[:2] == (YES, "checkpoints stored: 5, unchanged: 0; options set: 1\n")
    assert run("import", saved(directory, *rows)) == (YES, "checkpoints stored: 0, unchanged: 5; options set: 0\n", "")
    assert json.loads(run("-o", "json")[1]) == {"checkpoints": rows}
    assert json.loads(run("list", "orders", "-o", "json")[1]) == {"checkpoints": rows[2:4]}
    assert json.loads(run("--kind", "billing", "-o", "json")[1]) == {"checkpoints": rows[:1]}
    table = run()[1]
    assert "\x1b" not in table and table.count("\n") == 6 and "(job record)" in table
    assert run("set", "orders2", "--if", "3", "--", "-1") == (YES, "previous    3\ncheckpoint  -1\n", "")
    assert json.loads(run("delete", "orders", "-o", "json")[1]) == {"checkpoints": rows[2:4]}
    assert run("orders")[0] == run("delete", "orders")[0] == run("delete", "delayed")[0] == NO
    assert run("orders2")[1].split()[-1] == "-1"


def test_all_subcommands(site: tuple[Agent, list[str]], tmp_path: pathlib.Path) -> None:
    check_all_subcommands(lambda *words: command_at()(*site[1], *words), tmp_path)


def test_all_subcommands_with_tls_and_tokens(secure: Callable[..., Agent], tmp_path: pathlib.Path, pki: pathlib.Path) -> None:  # noqa: F811
    callers = Callers(tmp_path / "tokens", ops="admin *", viewer="observer *", team="admin default orders*")
    env = {"ELECTCTL_HOST": f"https://localhost:{secure(AUTH_TOKENS_FILE=callers.path).start().http_port}", "ELECTCTL_TLS_CA": f"{pki}/ca.crt"}
    ops, viewer, team = (command_at(**env, ELECTCTL_BEARER=callers.tokens[name]) for name in ("ops", "viewer", "team"))
    check_all_subcommands(ops, tmp_path)
    for words in ("set", "orders2", "7"), ("delete", "orders2"), ("import", saved(tmp_path, {"election": "new", "value": "1"})):
        code, _, err = viewer(*words)
        assert code == WRONG_USE and "permission denied" in err, err
    assert viewer("orders2")[0] == team("set", "orders.0-of-2", "7")[0] == team("delete", "orders")[0] == YES
    assert "report" not in team()[1] and command_at(**env)()[0] == WRONG_USE


@pytest.mark.thorough
def test_all_subcommands_on_an_empty_redis_with_tls(request: pytest.FixtureRequest, tmp_path: pathlib.Path, pki: pathlib.Path) -> None:  # noqa: F811
    server = TlsServer(tmp_path / "redis", pki)
    request.addfinalizer(server.stop)
    check_all_subcommands(command_at(ELECTCTL_STORE=server.start().secure_url(), ELECTCTL_TLS_CA=f"{pki}/ca.crt",
                                     ELECTCTL_TLS_CERT=f"{pki}/worker.crt", ELECTCTL_TLS_KEY=f"{pki}/worker.key"), tmp_path)


def test_a_mistake_changes_nothing_and_stops_no_leader(agent: Agent, tmp_path: pathlib.Path) -> None:
    checkpoints.store(agent, {"default/report": JOB_RECORD, "default/orders.0-of-2": "1", "default/orders.0-of-4": "1"})
    lead(agent, "busy", "5")
    campaign(agent, "orders.member-0", "bob", LONG, metadata="2")
    assert Electctl(agent).run("elect", "options", "busy", "--lock-delay=1s")[0] == YES
    before = checkpoints.listed(agent, complete="true")
    for words, status, message in [
            (["set", "busy", "1", "--if", "4"], NO, 'its value is "5"'), (["set", "busy", "1", "--if", ""], WRONG_USE, "--if"),
            (["set", "report", "1"], NO, "job's record"), (["set", "orders", "1"], WRONG_USE, "is a shard group"),
            (["set", "busy", "x" * 1025], WRONG_USE, "at most 1024 bytes"), (["set", "busy"], WRONG_USE, "usage"),
            (["set", "busy", "1", "-k", "*"], WRONG_USE, "kind"), (["delet", "busy"], WRONG_USE, "usage"), (["--replace"], WRONG_USE, "usage"),
            (["delete", "busy"], NO, 'the leader "ann"'), (["delete", "orders"], NO, 'the member "bob"'),
            (["delete", "orders.0-of-2"], NO, 'the member "bob"'), (["import", tmp_path / "absent"], WRONG_USE, "No such file"),
            (["import", tmp_path], WRONG_USE, "Is a directory"), (["import", "-", "-k", "a"], WRONG_USE, "--kind")]:
        code, out, err = Electctl(agent).run("checkpoints", *words)
        assert (code, out) == (status, "") and message in err, (words, err)
    for row, status, message in [({"value": "6"}, NO, "--replace"), ({"lock_delay": 9}, NO, "other options"),
                                 ({"value": "x" * 1025}, WRONG_USE, 'entry 2 (election "busy"): value: must be at most 1024 bytes')]:
        code, out, err = Electctl(agent).run("checkpoints", "import", saved(tmp_path, {"election": "first", "value": "1"}, {"election": "busy", **row}))
        assert (code, out) == (status, "") and message in err, err
    assert checkpoints.listed(agent, complete="true") == before and extend(agent, "busy", "ann", LONG)[0] == 200
    assert Electctl(agent).run("checkpoints", "delete", "orders.0-of-4")[0] == YES


@pytest.mark.parametrize("words, status, result", [
    (["set", "busy", "1"], YES, "1"), (["set", "busy", "1", "--if", "5"], NO, "6"), (["import", "FILE", "--replace"], YES, "5")])
def test_a_write_follows_the_last_checkpoint_of_the_leader(site: tuple[Agent, list[str]], start: Start, tmp_path: pathlib.Path,  # noqa: F811
                                                           words: list[str], status: int, result: str) -> None:
    agent, target = site
    lead(agent, "busy", "5")
    wait_for(lambda: "ann" in command_at()("busy", *target)[1], "the leader to be listed")
    file = saved(tmp_path, {"election": "busy", "value": "5"})
    command = start(BUILD / "electctl", "checkpoints", *target, *(file if word == "FILE" else word for word in words))
    wait_for_drain(agent, "busy")
    assert command.running() and agent.json("PUT", "/elections/default/busy/checkpoint", {"leader": "ann", "value": "6"})[0] == 200
    resign(agent, "busy", "ann")
    assert (command.ended(), checkpoints.read(agent, "default/busy")) == (status, result), command.output
    wait_for(lambda: not leader_of(agent, "busy"), "the release")


@pytest.mark.parametrize("verb", ["set", "import"])
def test_a_leader_that_does_not_stop_prevents_the_write(clock: clocks.Clock, agents: Callable[..., Agent], start: Start,  # noqa: F811
                                                        tmp_path: pathlib.Path, verb: str) -> None:
    agent = agents().start()
    campaign(agent, "busy", "ann", LONG)
    words = ["busy", "1"] if verb == "set" else [saved(tmp_path, {"election": "busy", "value": "1"})]
    command = start(BUILD / "electctl", "checkpoints", "--host", agent.url, verb, *words)
    wait_for_drain(agent, "busy")
    clock.jump(61)
    assert command.ended() == WORK_MAY_RUN and 'the lease of "ann" expired' in command.output
    assert checkpoints.read(agent, "default/busy") is None and not leader_of(agent, "busy")


def test_set_uses_no_longer_term_than_the_leader(agents: Callable[..., Agent]) -> None:
    """A longer term would lengthen a later hold-off. This agent rejects it."""
    agent = agents(LEASE_MAX_TERM="4s").start()
    holder = Obedient(agent, "ann", 4000)
    holder.wait("elected")
    assert Electctl(agent).run("checkpoints", "set", "job", "1", "--drain=4s") == (YES, "previous    (none)\ncheckpoint  1\n", "")
    holder.wait("elected", 2)
    holder.end()


def test_set_uses_the_shortest_term_in_a_vacant_election(agents: Callable[..., Agent]) -> None:
    agent = agents(LEASE_MAX_TERM="1s").start()
    for value in "1", "2":
        code, _, err = Electctl(agent).run("checkpoints", "set", "vacant", value, "--drain=1s")
        assert (code, checkpoints.read(agent, "default/vacant")) == (YES, value), err


@pytest.mark.thorough
def test_set_lengthens_only_its_default_term_on_a_slow_link(agent: Agent) -> None:
    with SlowLink(agent.http_port) as link:
        link.round_trip_s = 0.6
        electctl, host = Electctl(agent), link.reroute(agent.url)
        code, _, err = electctl.run("checkpoints", "set", "vacant", "1", "--term=1s", host=host)
        assert code == NO and "use a longer --term" in err, err
        code, _, err = electctl.run("checkpoints", "set", "vacant", "2", host=host)
        assert (code, checkpoints.read(agent, "default/vacant")) == (YES, "2"), err


def test_set_suggests_a_term_that_the_agent_accepts(agents: Callable[..., Agent]) -> None:
    electctl = Electctl(agents(LEASE_MIN_TERM="3s").start())
    code, _, err = electctl.run("checkpoints", "set", "vacant", "1")
    assert code == WRONG_USE and "3000" in err and "use --term" in err, err
    assert electctl.run("checkpoints", "set", "vacant", "1", "--term=3s")[0] == YES


def test_delete_prints_the_record_of_a_job(agent: Agent) -> None:
    checkpoints.store(agent, {"default/report": JOB_RECORD + "\n"})
    code, out, _ = Electctl(agent).run("checkpoints", "delete", "report")
    assert code == YES and out.endswith(JOB_RECORD + "\\n\n"), out


@pytest.mark.parametrize("release", ["resume", "forget"])
def test_delete_does_not_end_the_pause_of_a_job(site: tuple[Agent, list[str]], release: str) -> None:
    run = functools.partial(Electctl().run, *site[1], host="none")
    job = "run", "--once-per", "1d", "report", "--"
    assert run(*job, "true")[0] == run("jobs", "pause", "report", "--for", "1h")[0] == YES
    record = checkpoints.read(site[0], "default/report")
    code, _, err = run("checkpoints", "delete", "report")
    assert code == NO and "would end the job's pause" in err, err
    assert checkpoints.read(site[0], "default/report") == record
    assert run("jobs", release, "report")[0] == run("checkpoints", "delete", "report")[0] == YES


def test_a_checkpoint_with_the_times_of_a_job_is_not_a_job(agent: Agent) -> None:
    value = json.dumps({"invoked_at": "2026-01-02T03:00:00.000Z", "finished_at": "2026-01-02T03:04:05.000Z", "cursor": 41})
    checkpoints.store(agent, {"default/feed": value})
    run = Electctl(agent).run
    assert "feed" not in run("jobs")[1]
    assert run("run", "--once-per", "1d", "feed", "--", "true")[0] != YES
    assert checkpoints.read(agent, "default/feed") == value
    assert run("checkpoints", "set", "feed", "1", "--if", value)[0] == YES


def test_import_rejects_an_empty_export(agent: Agent, tmp_path: pathlib.Path) -> None:
    (file := tmp_path / "empty.json").write_text(Electctl(agent).run("checkpoints", "-o", "json")[1])
    code, out, err = Electctl(agent).run("checkpoints", "import", file)
    assert (code, out) == (WRONG_USE, "") and "no entries" in err and "skip the import" in err, err


def test_a_deletion_is_not_work_for_a_pause(agent: Agent, start: Start) -> None:  # noqa: F811
    checkpoints.store(agent, {"default/a": "1"})
    campaign(agent, "orders.member-0", "ann", 10 * LONG, metadata="2")
    command = shows(start(BUILD / "electctl", "pause", "--all", "--host", agent.url, "--", "sh", "-c", "echo migrating; read s"), "migrating")
    assert Electctl(agent).run("checkpoints", "delete", "a")[0] == YES
    campaign(agent, "b", "election-agent/deleting.0123456789abcdef", LONG)  # This deletion lasts until the pause lists the leaders.
    command.write_line("")
    assert command.ended() == YES and "warning" not in command.output, command.output


def test_set_rejects_a_group_without_checkpoints(site: tuple[Agent, list[str]]) -> None:
    agent, target = site
    campaign(agent, "orders.member-3", "bob", LONG, metadata="16")
    wait_for(lambda: "bob" in Electctl().run("elect", "leaders", *target, host="none")[1], "the member to be listed")
    code, _, err = command_at()("set", "orders", "600", *target)
    assert code == WRONG_USE and "is a shard group" in err, err
    assert command_at()("set", "order", "600", *target)[0] == YES


@pytest.mark.parametrize("name, status, message", [
    ("orders", WRONG_USE, "is a shard group"), ("orders.16-of-16", WRONG_USE, "0 to 15"), ("orders.17-of-16", WRONG_USE, "0 to 15"),
    ("orders.15-of-16", YES, ""), ("order", YES, ""), ("orders.x", YES, ""), ("orders.x-of-16", YES, ""), ("a/orders.2-of-2", YES, "")])
def test_set_rejects_a_name_that_no_member_reads(agent: Agent, name: str, status: int, message: str) -> None:
    campaign(agent, "orders.member-0", "bob", LONG, metadata="16")
    code, _, err = Electctl(agent).run("checkpoints", "set", name, "600")
    assert code == status and message in err and bool(checkpoints.listed(agent)) == (status == YES), err


def test_an_interrupted_import_can_be_repeated(agent: Agent, start: Start, tmp_path: pathlib.Path) -> None:  # noqa: F811
    campaign(agent, "e7", "ann", LONG)
    file = saved(tmp_path, *({"election": f"e{i}", "value": str(i)} for i in range(300)))
    command = start(BUILD / "electctl", "checkpoints", "import", file, "--host", agent.url)
    wait_for(lambda: len(checkpoints.listed(agent, page_size=1000)) == 299, "the other values", 30)
    wait_for_drain(agent, "e7")
    command.signal(signal.SIGTERM)
    shows(command, "interrupted")
    resign(agent, "e7", "ann")
    assert command.ended() == 128 + signal.SIGTERM and "import incomplete" in command.output
    terminal = Terminal(BUILD / "electctl", "checkpoints", "import", file, "--host", agent.url)
    assert terminal.ended(60) == YES
    terminal.end()
    assert {name: row["value"] for name, row in checkpoints.listed(agent).items()} == {f"default/e{i}": str(i) for i in range(300)}


def test_a_terminal_shows_progress(agent: Agent, tmp_path: pathlib.Path) -> None:
    file = saved(tmp_path, *({"election": f"e{i}", "value": "1"} for i in range(1001)))
    for words, progress in (["import", file], "electctl: imported 0 checkpoints"), (["-o", "json"], "electctl: listed 1000 checkpoints"):
        terminal = Terminal(BUILD / "electctl", "checkpoints", *words, "--host", agent.url)
        assert terminal.ended(60) == YES
        terminal.end()
        assert progress in terminal.output


def test_only_an_import_creates_a_store(request: pytest.FixtureRequest, redis: Server) -> None:
    database = postgres_for(request)
    for url in redis.url, database.url():
        for words in ["-o", "json"], ["set", "a", "1"], ["delete", "a"]:
            code, out, _ = command_at(ELECTCTL_STORE=url)(*words)
            assert code == NO and '"checkpoints"' not in out
    assert redis.call("KEYS", "*") == [] and database.sql("SELECT count(*) FROM pg_tables WHERE tablename LIKE 'ela%'") == "0"


def test_an_export_fails_without_its_agent(agent: Agent) -> None:
    agent.stop()
    assert Electctl(agent).run("checkpoints")[:2] == (UNREACHABLE, "")
    code, out, err = Electctl(agent).run("checkpoints", "-o", "json")
    assert (code, err) == (UNREACHABLE, f"electctl: {json.loads(out)['message']}\n")


@pytest.mark.thorough
@pytest.mark.parametrize("release", [PREVIOUS])
def test_the_commands_work_at_an_agent_of_the_previous_release(agents: Callable[..., Agent], tmp_path: pathlib.Path, release: str) -> None:
    agent = agents()
    agent.program = released("election-agent", release)
    checkpoints.store(agent.start(), {"default/a": "1"})
    for words in [], ["set", "a", "2"], ["delete", "a"], ["import", saved(tmp_path, {"election": "b", "value": "1"})]:
        code, _, err = Electctl(agent).run("checkpoints", *words)
        assert code == 0, err
    assert [(row["election"], row["value"]) for row in Electctl(agent).json("checkpoints")[1]["checkpoints"]] == [("b", "1")]


def test_a_server_without_the_route_gives_a_clear_error(tmp_path: pathlib.Path) -> None:
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=str(tmp_path))
    with http.server.HTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        code, out, err = Electctl().run("checkpoints", host=f"127.0.0.1:{server.server_port}")
        server.shutdown()
    assert (code, out) == (WRONG_USE, "") and "upgrade the agent" in err, err


def test_info_shows_the_checkpoint_and_a_scheduled_run_keeps_it(site: tuple[Agent, list[str]]) -> None:
    agent, target = site
    checkpoints.store(agent, {"default/importer": "page\t8120"})
    for period in "--once-per=1d", "--schedule=* * * * *":
        code, out, err = Electctl().run("run", *target, period, "importer", "--", "echo", "ran", host="none")
        assert (code, out) == (78, "") and "not a job record" in err, err
    assert Electctl().json("elect", "info", "importer", *target, host="none")[1]["checkpoint"] == "page\t8120"
    assert "checkpoint  page\\t8120\n" in Electctl().run("elect", "info", "importer", *target, host="none")[1]
