"""The recipes on the TypeScript page."""
import contextlib
import http.client
import os
import re
import signal
import tempfile
import time

import pytest

import recipes
from harness import sdk
from harness.agent import free_port, wait_for
from job_programs import last_attempt

pytestmark = pytest.mark.thorough

PAGE = sdk.ROOT / "docs/clients/typescript.md"
# A run waits while the file "hold" exists.
REPORT_MJS = """
import { appendFileSync, existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
export async function report({ signal }, scheduledAt) {
  const held = existsSync('hold')
  appendFileSync('runs', `${held ? 'held' : 'started'} ${scheduledAt.getTime()}\\n`)
  while (held && existsSync('hold')) await sleep(20, null, { signal })
  appendFileSync('runs', `completed ${scheduledAt.getTime()}\\n`)
}
"""


def replace_text(file, old, new):
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


def write_project(directory, recipe, *tools):
    recipes.write_files("typescript", directory, "jobs.mjs", recipe)
    replace_text(directory / "jobs.mjs", "'0 2 * * *', report, { zone: 'Europe/Berlin' }", "'@every 1s', report")
    (directory / "report.mjs").write_text(REPORT_MJS)
    (directory / "runs").touch()
    (directory / "node_modules").mkdir()
    for name, modules in {"election-agent-client": sdk.project("typescript") / "node_modules", **dict.fromkeys(tools, sdk.node_tools())}.items():
        (directory / "node_modules" / name).symlink_to(modules / name)


def runs(directory, event):
    return re.findall(rf"(?:{event}) (\d+)\n", (directory / "runs").read_text())


def check_runs_and_shutdown(rig, directory, server):
    server.wait_for(lambda: len(runs(directory, "completed")) >= 3, "three runs", recipes.STARTUP)
    (directory / "hold").touch()
    server.wait_for(lambda: runs(directory, "held"), "a run to wait")
    server.signal(signal.SIGTERM)
    time.sleep(2)  # longer than PM2's default kill_timeout
    (directory / "hold").unlink()
    server.ended(60)
    completed = runs(directory, "completed")
    assert runs(directory, "started|held") == completed == sorted(set(completed)), server.output
    assert last_attempt(rig.agent)[0] == "succeeded" and rig.agent.json("GET", "/election/report")[0] == 404


def test_pm2(bare_rig, tmp_path):
    write_project(tmp_path, "ecosystem.config.cjs")
    offline = {"PM2_DISCRETE_MODE": "true", "PM2_DISABLE_VERSION_CHECK": "true", "PM2_NO_INTERACTION": "true"}
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as home:  # short, because it holds Unix sockets
        server = bare_rig.spawn(sdk.node_tools() / ".bin/pm2-runtime", "ecosystem.config.cjs", PM2_HOME=home, ELECTION_ENDPOINTS=bare_rig.agent.url,
                                **offline)
        check_runs_and_shutdown(bare_rig, tmp_path, server)  # PM2 passes the signal on as SIGINT


def test_next_js(bare_rig, tmp_path):
    write_project(tmp_path, "instrumentation.js", "next", "react", "react-dom")
    (tmp_path / "app").mkdir()
    (tmp_path / "app/route.js").write_text("export const GET = () => Response.json(globalThis.jobs.status().storeReached)\n")
    (tmp_path / "next.config.js").write_text("module.exports = { turbopack: { root: '/' } } // the modules are linked from elsewhere\n")
    variables = {"NEXT_TELEMETRY_DISABLED": "1", "PATH": f"{sdk.node_tools()}/.bin:{os.environ['PATH']}"}
    relay = bare_rig.relay(bare_rig.agent.http_port)
    sdk.execute("next", "build", cwd=tmp_path, ELECTION_ENDPOINTS=f"127.0.0.1:{relay.port}", **variables)
    assert not relay.accepted, "the build started the jobs"

    [command] = re.findall(r"^.* next start$", PAGE.read_text(), re.M)
    port = free_port()
    server = bare_rig.spawn("env", *command.split(), "--hostname", "127.0.0.1", PORT=port, ELECTION_ENDPOINTS=bare_rig.agent.url, **variables)

    def reaches_store():
        with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
            connection.request("GET", "/")
            return connection.getresponse().read() == b"true"

    wait_for(reaches_store, "a route to see the server's jobs", recipes.STARTUP)
    check_runs_and_shutdown(bare_rig, tmp_path, server)


def test_the_inline_examples_and_the_unchanged_schedule(tmp_path):
    write_project(tmp_path, "jobs.mjs")
    recipes.write_files("typescript", tmp_path, "jobs.mjs")
    watchdog, unit_test = re.findall(r"`(await (?:lease|report)\b.*?)`", PAGE.read_text())
    sdk.execute("node", "--input-type=module", "-e", f"""
        import {{ Lease }} from 'election-agent-client'
        import {{ jobs }} from './jobs.mjs'
        import {{ report }} from './report.mjs'
        const lease = new Lease(1), relayBatch = (lease) => report(lease, new Date())
        {watchdog}
        {unit_test}
        await jobs.close()
    """, cwd=tmp_path, ELECTION_ENDPOINTS="local://")
    assert len(runs(tmp_path, "completed")) >= 2


def test_a_repeated_signal_does_not_end_a_run(bare_rig, tmp_path):
    """Ctrl-C and systemd signal every process, and a launcher such as npm also forwards its signal."""
    write_project(tmp_path, "jobs.mjs")
    with (tmp_path / "jobs.mjs").open("a") as script:
        script.write("process.once('SIGTERM', () => setImmediate(console.log, 'signaled'))\n")
    (tmp_path / "hold").touch()
    server = bare_rig.spawn("node", "jobs.mjs", cwd=tmp_path, ELECTION_ENDPOINTS=bare_rig.agent.url)
    server.wait_for(lambda: runs(tmp_path, "held"), "a run to wait", recipes.STARTUP)
    server.signal(signal.SIGTERM)
    server.wait_for(lambda: "signaled" in server.output, "the first signal")
    server.signal(signal.SIGTERM)
    (tmp_path / "hold").unlink()
    assert server.ended(60) == 0 and last_attempt(bare_rig.agent)[0] == "succeeded", server.output
