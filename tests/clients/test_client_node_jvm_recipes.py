"""The recipes on the TypeScript and Java pages, on three replicas with a real database."""
import signal
import tempfile

import pytest

import recipes
from harness import sdk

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
# @EnableScheduling only registers this post-processor, but it needs CGLIB, which is broken in Debian's Spring.
MAIN_JAVA = """
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.scheduling.annotation.ScheduledAnnotationBeanPostProcessor;
public class Main {
  public static void main(String[] args) {
    new AnnotationConfigApplicationContext(ScheduledAnnotationBeanPostProcessor.class, Jobs.class).registerShutdownHook();
  }
}
"""
REPORT_JAVA = """
class Report {
  static java.sql.Connection connection;

  static void write(electionagent.client.Lease lease) throws java.sql.SQLException {
    if (connection == null || connection.isClosed()) {
      connection = java.sql.DriverManager.getConnection(System.getenv("JDBC"));
    }
    try (var insert = connection.createStatement()) {
      insert.execute("INSERT INTO ticks (pid, token) VALUES (" + ProcessHandle.current().pid() + ", " + lease.fencingToken() + ")");
    }
  }
}
"""
JARS = ["postgresql", "commons-logging", *(f"spring3-{name}" for name in ("core", "beans", "aop", "context", "expression"))]


def replace_text(file, replacements):
    text = file.read_text()
    for old, new in replacements.items():
        assert old in text
        text = text.replace(old, new)
    file.write_text(text)


def test_node_cron_under_pm2(bare_rig, clock, tmp_path):
    recipes.write_files("typescript", tmp_path, "cron.mjs", "ecosystem.config.cjs")
    replace_text(tmp_path / "cron.mjs", {"'*/5 * * * *'": "'* * * * * *'"})
    replace_text(tmp_path / "ecosystem.config.cjs", {"instances: 2": "instances: 1, exec_mode: 'cluster'"})
    (tmp_path / "report.mjs").write_text(REPORT_MJS)
    (tmp_path / "node_modules").mkdir()
    for name, modules in {"election-agent-client": sdk.project("typescript") / "node_modules", "node-cron": sdk.node_tools(),
                          "pg": sdk.ROOT / "clients/typescript/node_modules"}.items():
        (tmp_path / "node_modules" / name).symlink_to(modules / name)
    offline = {"PM2_DISCRETE_MODE": "true", "PM2_DISABLE_VERSION_CHECK": "true", "PM2_NO_INTERACTION": "true"}

    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as homes:  # short, because it holds Unix sockets
        def start(env):
            return bare_rig.spawn(sdk.node_tools() / ".bin/pm2-runtime", "ecosystem.config.cjs", PM2_HOME=f"{homes}/{env['REPLICA']}", **offline, **env)

        recipes.survives_faults(bare_rig, clock, start, stop=signal.SIGTERM)  # PM2 passes it on as SIGINT


def test_spring_scheduled(bare_rig, clock, tmp_path):
    recipes.write_files("java", tmp_path, "Jobs.java")
    replace_text(tmp_path / "Jobs.java", {"60_000": "100"})
    (tmp_path / "Main.java").write_text(MAIN_JAVA)
    (tmp_path / "Report.java").write_text(REPORT_JAVA)
    class_path = ":".join([".", f"{sdk.project('java')}/client.jar", *(f"/usr/share/java/{jar}.jar" for jar in JARS)])
    sdk.execute(*sdk.JAVAC, "-cp", class_path, "Jobs.java", "Main.java", "Report.java", cwd=tmp_path)
    recipes.survives_faults(bare_rig, clock, lambda env: bare_rig.spawn(*sdk.JAVA, "-cp", class_path, "Main", **env))
