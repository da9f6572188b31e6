"""Jobs that block the event loop of Node.js. clients/typescript/test has the tests that need no agent."""
import contextlib
import json
import pathlib
import shutil
import signal
import socket
import subprocess
import threading
import time

import pytest

from fault_proxy import FaultProxy, forward, held_until, replace, unavailable
from harness import sdk
from harness.electctl import Electctl
from harness.program import BUILD, Program
from job_programs import checkpoint, last_attempt, store_checkpoint
from job_scenario import is_vacant, owed, revoke, sent, stored, timestamp, with_members

pytestmark = pytest.mark.timed

SOURCE = pathlib.Path(__file__).parent / "jobs/blocking.mjs"
TERM = 6
# The process is a term old when its job blocks for longer than a term.
OLD_PROCESS = """
import { setTimeout as sleep } from 'node:timers/promises'
import { Jobs } from 'election-agent-client'
const [name, schedule, termMs] = process.argv.slice(2)
const jobs = new Jobs({ termMs: Number(termMs), afterRun: () => jobs.close() })
jobs.add(name, schedule, (lease) => {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1.2 * termMs)
  console.log(`valid: ${lease.isValid()}`)
})
await sleep(Number(termMs))
await jobs.run()
"""
# Gives the renewal thread a heartbeat of the event loop that is an hour old.
BLOCKED_FOR_AN_HOUR = """
const threads = require('node:worker_threads')
threads.Worker = class extends threads.Worker {
  constructor(source, { workerData, ...options }) {
    const heartbeat = BigInt64Array.of(workerData.heartbeat[0] - 3600000n)
    super(source, { ...options, workerData: { ...workerData, heartbeat } })
  }
}
"""


@pytest.fixture
def start(bare_rig):
    """Starts blocking.mjs, and waits until its event loop is blocked."""
    def launch(endpoints=None, command=None, env=None, **options):
        words = [*(command or sdk.program("typescript", SOURCE)), json.dumps({"termMs": TERM * 1000, **options}, default=str)]
        variables = sdk.environment(ELECTION_ENDPOINTS=endpoints or bare_rig.agent.url, **env or {})
        program = Program().run(*words, cwd=bare_rig.directory, env=variables, stdin=subprocess.PIPE, start_new_session=True)
        bare_rig.programs.append(program)
        program.wait_for(lambda: "blocked" in program.log, "the job to block", 60)
        return program
    return launch


def finish(program, *commands):
    """Ends the blocking job after these commands, and returns the report. The process must exit by itself."""
    program.write_line("\n".join([*commands, "return"]))
    assert program.ended(60) == 0, program.output
    return json.loads(next(line for line in program.log if line.startswith('{"valid"')))


def healthy(runs=1):
    return {"valid": True, "starts": runs, "successes": runs, "threads": 1, "messages": []}


def token(agent):
    return agent.json("GET", "/election/default/report")[1].get("token")


def history(agent):
    return [(event["action"], int(event["token"])) for event in agent.json("GET", "/elections/default/report")[1]["events"]]


def test_a_thread_renews_without_the_preloaded_modules(start, tmp_path):
    (tmp_path / "preload.cjs").write_text("require('node:assert').ok(require('node:worker_threads').isMainThread)")
    node, *rest = sdk.program("typescript", SOURCE)
    program = start(command=[node, "--require=./preload.cjs", *rest], env={"NODE_OPTIONS": "--require=./preload.cjs"})
    assert finish(program, "renewal") == healthy()


def test_a_private_agent_renews_instead_of_a_thread(start):
    program = start("local://", [BUILD / "election-agent", "exec", "--store=memory", "--", *sdk.program("typescript", SOURCE)])
    assert finish(program, "renewal") == {**healthy(), "threads": 0}


@pytest.mark.thorough
@pytest.mark.parametrize("options, threads", [(["--allow-fs-write=/dev/shm"], 0), (["--allow-worker", "--no-warnings"], 1)], ids=["run_file", "thread"])
def test_a_run_under_exec_uses_what_the_permissions_allow(start, options, threads):
    node, *rest = sdk.program("typescript", SOURCE)
    permissions = ["--permission", "--allow-net", "--allow-fs-read=*", *options]
    report = finish(start("local://", [BUILD / "election-agent", "exec", "--store=memory", "--", node, *permissions, *rest]), "renewal")
    assert {**report, "messages": []} == {**healthy(), "threads": threads}
    assert ["cannot create a run file" in message for message in report["messages"]] == [True] * threads


def test_the_thread_renews_after_an_hour_of_blocking(start, tmp_path):
    (tmp_path / "hour.cjs").write_text(BLOCKED_FOR_AN_HOUR)
    assert finish(start(env={"NODE_OPTIONS": "--require=./hour.cjs"}), "renewal") == healthy()


@pytest.mark.parametrize("source", ["setDefaultCACertificates", *(pytest.param(one, marks=pytest.mark.thorough) for one in ("system", "openssl"))])
def test_the_thread_has_the_default_cas_of_the_process(bare_rig, start, pki, tmp_path, source):
    (tmp_path / "trust.cjs").write_text("require('node:tls').setDefaultCACertificates([require('node:fs').readFileSync(process.env.SSL_CERT_FILE)])")
    option = "--require=./trust.cjs" if source == "setDefaultCACertificates" else f"--use-{source}-ca"
    program = start(bare_rig.secure_agent(pki), env={"NODE_OPTIONS": option, "SSL_CERT_FILE": pki / "ca.crt"})
    assert finish(program, "renewal") == healthy()


@pytest.mark.thorough
def test_all_runs_outlast_a_term_with_tls_a_rotated_token_and_failing_endpoints(bare_rig, start, pki, tmp_path):
    url = bare_rig.secure_agent(pki, AUTH_TOKENS_FILE=bare_rig.tokens_file(old="candidate *"))
    relay = bare_rig.relay(int(url.rpartition(":")[2]))
    (tmp_path / "bearer").write_text("old\n")
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        endpoints = f"https://localhost:{relay.port},https://127.0.0.1:{refusing.getsockname()[1]},{url}"
        program = start(endpoints, others=20, termMs=9000, caFile=pki / "ca.crt", bearerFile="bearer")
        relay.silent.add(0)
        (tmp_path / "bearer").write_text("new\n")
        bare_rig.tokens_file(new="candidate *")
        bare_rig.servers[-1].signal(signal.SIGHUP)
        program.write_line("term")
        program.wait_for(lambda: "term" in program.log, "a term to pass", 60)
        relay.silent.clear()
        assert {**finish(program), "messages": []} == healthy(21)


@pytest.mark.thorough
def test_the_thread_keeps_its_token_while_the_file_is_empty(bare_rig, start, tmp_path):
    proxy, headers = bare_rig.proxy, []
    (tmp_path / "bearer").write_text("old\n")
    program = start(proxy.url, bearerFile="bearer")
    (tmp_path / "bearer").write_text("")
    proxy.faults["PATCH"] += [replace(401, "{}"), lambda exchange: (headers.append(exchange.headers["Authorization"]), forward(exchange))]
    program.wait_for(lambda: headers, "the renewal after the rejected one", 60)
    assert headers == ["Bearer old"]


@pytest.mark.thorough
def test_minified_bundles_renew_with_a_client_certificate(bare_rig, start, pki, tmp_path):
    url = bare_rig.secure_agent(pki, TLS_CLIENT_CA=pki / "ca.crt")
    shutil.copy(SOURCE, tmp_path)
    programs = []
    for kind, file in ("esm", "bundle.mjs"), ("cjs", "bundle.cjs"):
        sdk.execute(sdk.node_tools() / ".bin/esbuild", SOURCE.name, "--bundle", "--minify", "--keep-names", "--target=es2020", "--platform=node",
                    f"--format={kind}", f"--outfile={file}", cwd=tmp_path, NODE_PATH=sdk.project("typescript") / "node_modules")
        programs.append(start(url, ["node", file], kind=kind, pki=pki))
        programs[-1].write_line("renewal")
    assert [finish(program) for program in programs] == [healthy()] * 2


@pytest.mark.thorough
def test_a_tls_option_that_a_thread_cannot_use_is_reported_once(bare_rig, start, pki):
    report = finish(start(bare_rig.secure_agent(pki), pki=pki, pinned=True, others=2, termMs=600000))
    [message] = report["messages"]
    assert "cannot start the renewal thread" in message and "tls.checkServerIdentity" in message and report["successes"] == 3


@pytest.mark.thorough
def test_renewals_end_at_the_timeout(bare_rig, start):
    programs = [start(kind="a", timeoutMs=1000), start(kind="b")]
    for program in programs:
        program.write_line("term")
    programs[0].wait_for(lambda: bare_rig.agent.json("GET", "/election/a/report")[0] == 404, "the lease to expire", 60)
    assert [finish(program)["valid"] for program in programs] == [False, True]


@pytest.mark.thorough
def test_closed_connections_and_a_response_that_arrives_during_the_block_are_not_failures(bare_rig, start):
    idle, busy = start(bare_rig.proxy.url, kind="idle"), start(kind="busy", reading=True)
    for connection in list(bare_rig.proxy.connections):
        with contextlib.suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)
    assert finish(idle) == finish(busy, "term") == healthy()


@pytest.mark.thorough
@pytest.mark.parametrize("exact", [False, True])
def test_the_thread_takes_the_lease_back(bare_rig, start, exact):
    agent, proxy = bare_rig.agent, bare_rig.proxy
    program = start(proxy.url, unaware=True, name="a", exactName=exact)
    first = token(agent)
    if exact:
        assert agent.json("DELETE", "/election/default/report", {"leader": "a"})[0] == 200
    else:
        proxy.default = unavailable
        program.wait_for(lambda: not token(agent), "the lease to expire", 60)
        proxy.default = forward
    program.wait_for(lambda: token(agent) not in (None, first), "a new lease", 60)
    second = int(token(agent))
    program.wait_for(lambda: any(one.body.get("token") == second for one in list(proxy.requests)), "its renewal", 60)
    proxy.faults["PATCH"].extend([unavailable] * 2)  # the main thread must keep a lease that it cannot confirm yet
    assert finish(program)["starts"] == 1 and last_attempt(agent) == ("succeeded", 0, 1, "a")
    assert [one.body["token"] for one in proxy.requests if one.method == "PUT"][-1] == second


@pytest.mark.thorough
def test_the_thread_takes_the_lease_back_if_the_second_agent_is_in_standby(bare_rig, start, request):
    agent, proxy = bare_rig.agent, bare_rig.proxy
    standby = FaultProxy(bare_rig.new_agent(DEFAULT_STATE="standby").start())
    request.addfinalizer(standby.kill)
    program = start(f"{proxy.url},{standby.url}", unaware=True)
    first = token(agent)
    proxy.default = unavailable
    program.wait_for(lambda: not token(agent) and sent(standby, "POST", "report") > 1, "campaigns at the standby agent", 60)
    proxy.default = forward
    program.wait_for(lambda: token(agent) not in (None, first), "a new lease", 60)
    assert finish(program)["starts"] == 1 and last_attempt(agent)[:3] == ("succeeded", 0, 1)


@pytest.mark.thorough
def test_the_thread_continues_under_the_old_lease_after_an_abandoned_drain(bare_rig, start):
    agent, proxy = bare_rig.agent, bare_rig.proxy
    program = start(proxy.url, unaware=True)
    first = token(agent)
    proxy.faults["PATCH"] += [replace(409, '{"code":"HELD","message":"a handover is in progress"}')] * 2
    program.write_line("term\nterm")
    program.wait_for(lambda: program.log.count("term") == 2, "two terms to pass", 60)
    assert sent(proxy, "POST", "report") > 2 and token(agent) == first
    assert finish(program)["starts"] == 1 and last_attempt(agent)[:3] == ("succeeded", 0, 1)


@pytest.mark.thorough
@pytest.mark.parametrize("lease", ["first", "taken_back"])
def test_the_thread_leaves_a_job_to_others_after_a_step_down(bare_rig, start, lease):
    """The function then blocks no longer, but the main thread must not campaign either until it has returned."""
    agent, proxy = bare_rig.agent, bare_rig.proxy
    program = start(proxy.url, unaware=True)
    if lease == "taken_back":
        revoke(agent)
        program.wait_for(lambda: token(agent), "a new lease", 60)
    assert Electctl(agent).run("elect", "step-down", "report", "--drain=1s")[0] == 75
    for count, command in enumerate(["term", "sleep"], 1):
        program.write_line(command)
        program.wait_for(lambda: len({"term", "sleep"} & set(program.log)) == count, "a term to pass", 60)
        assert is_vacant(agent), command
    assert finish(program)["starts"] == 1 and last_attempt(agent)[:3] == ("succeeded", 0, 1)


@pytest.mark.thorough
def test_the_thread_resigns_if_its_run_was_replaced(bare_rig, start):
    agent, proxy, replaced = bare_rig.agent, bare_rig.proxy, threading.Event()
    program = start(proxy.url, unaware=True)
    proxy.faults["POST"] += held_until(replaced)
    proxy.faults["GET"] += [unavailable]
    revoke(agent)
    attempt = {**stored(agent)["attempt"], "result": "failed", "number": 2, "host": "other", "started_at": timestamp(time.time())}
    store_checkpoint(agent, "report", with_members(checkpoint(agent), attempt=attempt))
    resignations = sent(proxy, "DELETE", "report")
    replaced.set()
    program.wait_for(lambda: sent(proxy, "DELETE", "report") > resignations and is_vacant(agent), "the resignation", 60)
    resigned = proxy.sent("DELETE")[resignations].body["token"]
    program.wait_for(lambda: ("resigned", resigned) in history(agent), "a resignation, and not an expiration")
    campaigns = sent(proxy, "POST", "report")
    program.write_line("term")
    program.wait_for(lambda: "term" in program.log, "a term to pass", 60)
    assert sent(proxy, "POST", "report") == campaigns and is_vacant(agent)
    assert finish(program)["successes"] == 1


@pytest.mark.thorough
def test_the_thread_renews_under_bun_and_deno(bare_rig):
    agent, slot = bare_rig.agent, owed(bare_rig.agent, "bun", "deno")
    sdk.install_typescript(bare_rig.directory)
    (bare_rig.directory / "old.mjs").write_text(OLD_PROCESS)
    programs = {name: bare_rig.spawn(*sdk.javascript_runtime(name), "old.mjs", name, slot.schedule, TERM * 1000, ELECTION_ENDPOINTS=agent.url)
                for name in ("bun", "deno")}
    for name, program in programs.items():
        assert (program.ended(60), program.log, last_attempt(agent, name)[:3]) == (0, ["valid: true"], ("succeeded", 0, 1)), name


@pytest.mark.thorough
def test_bun_and_deno_keep_a_blocked_job_under_exec(bare_rig):
    """Deno would ask for a permission that it lacks."""
    sdk.install_typescript(bare_rig.directory)
    (bare_rig.directory / "old.mjs").write_text(OLD_PROCESS)
    deno = sdk.javascript_runtime("deno")
    commands = [sdk.javascript_runtime("bun"), ["env", "TMPDIR=/tmp", *deno, "--allow-write=/tmp"], deno]
    programs = [bare_rig.spawn(BUILD / "election-agent", "exec", "--store=memory", "--", *command, "old.mjs", "report", "@every 1s", TERM * 1000)
                for command in commands]
    for program, has_file in zip(programs, [True, True, False]):
        assert program.ended(60) == 0 and "valid: true" in program.log, program.output
        assert ("cannot create a run file" not in program.output, "job's process is stalled" in program.output) == (has_file, has_file), program.output


@pytest.mark.thorough
def test_released_uses_of_lease_and_the_new_types_compile(tmp_path):
    (tmp_path / "node_modules").symlink_to(sdk.project("typescript") / "node_modules")
    (tmp_path / "main.mts").write_text("""
        import { Jobs, type JobsStatus, type JobWork, Lease } from 'election-agent-client'
        class Expired extends Lease { override readonly isValid = () => false }
        export const leases: Lease[] = [new Expired(1), { fencingToken: 1, isValid: () => true } as Lease]
        export const result: Promise<number> = new Lease(1).watchdog(1, async () => 1)
        const work: JobWork = (lease, at) => lease.fencingToken + at.getTime()
        export const since: Date | undefined = new Lease(1, { lastSuccess: new Date() }).lastSuccess
        new Jobs({ termMs: 1000, maxRuns: 1, errorMessages: true }).add('report', '@daily', work, { zone: 'UTC', attempts: 1, timeoutMs: 1 })
        export const status: JobsStatus = new Jobs().status()
    """)
    sdk.execute(sdk.TSC, "--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2025", "main.mts", cwd=tmp_path)
