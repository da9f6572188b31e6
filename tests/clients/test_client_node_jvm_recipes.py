"""The recipes on the TypeScript page, on three replicas with a real database."""
import contextlib
import http.client
import os
import re
import signal
import tempfile

import pytest

import recipes
from harness import sdk
from harness.program import wait_for

pytestmark = pytest.mark.thorough

# node-cron runs a job at most once a second, so each run writes several ticks.
REPORT_MJS = """
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
const pool = new pg.Pool({ connectionString: process.env.DATABASE }).on('error', console.error)
export async function report({ fencingToken }) {
  for (let tick = 0; tick < 5; tick++, await sleep(100)) {
    await pool.query('INSERT INTO ticks (pid, token) VALUES ($1, $2)', [process.pid, fencingToken])
  }
}
"""


def replace_text(file, replacements):
    text = file.read_text()
    for old, new in replacements.items():
        assert old in text
        text = text.replace(old, new)
    file.write_text(text)


def write_node_project(directory, *tools):
    (directory / "report.mjs").write_text(REPORT_MJS)
    (directory / "node_modules").mkdir()
    for name, modules in {"election-agent-client": sdk.project("typescript") / "node_modules", "pg": sdk.ROOT / "clients/typescript/node_modules",
                          **dict.fromkeys(tools, sdk.node_tools())}.items():
        (directory / "node_modules" / name).symlink_to(modules / name)


def test_node_cron_under_pm2(bare_rig, clock, tmp_path):
    recipes.write_files("typescript", tmp_path, "cron.mjs", "ecosystem.config.cjs")
    replace_text(tmp_path / "cron.mjs", {"'*/5 * * * *'": "'* * * * * *'"})
    replace_text(tmp_path / "ecosystem.config.cjs", {"instances: 2": "instances: 1, exec_mode: 'cluster'"})
    write_node_project(tmp_path, "node-cron")
    offline = {"PM2_DISCRETE_MODE": "true", "PM2_DISABLE_VERSION_CHECK": "true", "PM2_NO_INTERACTION": "true"}

    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as homes:  # short, because it holds Unix sockets
        def start(env):
            return bare_rig.spawn(sdk.node_tools() / ".bin/pm2-runtime", "ecosystem.config.cjs", PM2_HOME=f"{homes}/{env['REPLICA']}", **offline, **env)

        recipes.survives_faults(bare_rig, clock, start, stop=signal.SIGTERM)  # PM2 passes it on as SIGINT


def test_next_js(bare_rig, clock, tmp_path):
    if sdk.execute("node", "-p", "parseInt(process.versions.node) < 20", cwd=tmp_path).strip() == "true":
        pytest.skip("Next.js needs Node.js 20")
    recipes.write_files("typescript", tmp_path, "instrumentation.js", "leader.mjs")
    replace_text(tmp_path / "leader.mjs", {"60_000": "100"})
    write_node_project(tmp_path, "next", "react", "react-dom")
    (tmp_path / "app").mkdir()
    (tmp_path / "app/route.js").write_text("export const GET = () => Response.json(globalThis.election.isLeader())\n")
    (tmp_path / "next.config.js").write_text("module.exports = { turbopack: { root: '/' } } // the modules are linked from elsewhere\n")
    variables = {"NEXT_TELEMETRY_DISABLED": "1", "PATH": f"{sdk.node_tools()}/.bin:{os.environ['PATH']}"}
    relay = bare_rig.relay(bare_rig.agent.http_port)
    sdk.execute("next", "build", cwd=tmp_path, ELECTION_ENDPOINTS=f"127.0.0.1:{relay.port}", **variables)
    assert not relay.accepted, "the build campaigned"

    [command] = re.findall(r"^.* next start$", (sdk.ROOT / "docs/clients/typescript.md").read_text(), re.M)
    ports = []

    def start(env):
        ports.append(env["PORT"])
        return bare_rig.spawn("env", *command.split(), "--hostname", "127.0.0.1", **variables, **env)

    def leads(port):
        with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
            connection.request("GET", "/")
            return connection.getresponse().read() == b"true"

    recipes.survives_faults(bare_rig, clock, start,
                            check=lambda: wait_for(lambda: any(map(leads, ports)), "a route to see the server's election", recipes.STARTUP))
