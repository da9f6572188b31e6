"""Runs every code block of the language pages in docs/clients against the installed packages."""
import contextlib
import http.client
import os
import re
import shutil
import signal

import pytest

from harness import sdk
from harness.agent import free_port, wait_for
from harness.postgres import PASSWORD, Postgres

pytestmark = pytest.mark.thorough

# Each program saves with the tokens 7, 7 and 6, and prints the results.
FENCE = {
    "python": ("fence.py", """
import os, psycopg2, store
from election_agent import Lease
for token in (7, 7, 6):
    print(store.save(psycopg2.connect(os.environ["DATABASE"]), Lease(token), f"by {token}"))
"""),
    "typescript": ("fence.ts", """
import pg from 'pg'
import { Lease } from 'election-agent-client'
import { save } from './store.js'
const pool = new pg.Pool({ connectionString: process.env.DATABASE, allowExitOnIdle: true })
for (const token of [7, 7, 6]) console.log(await save(pool, new Lease(token), `by ${token}`))
"""),
    "go": ("fence.go", """
package main
import ("context"; "database/sql"; "fmt"; "os"; "election-agent.example/clients/go/election"; _ "github.com/lib/pq")
func main() {
    db, _ := sql.Open("postgres", os.Getenv("DATABASE") + "?sslmode=disable")
    for _, token := range []int64{7, 7, 6} {
        saved, err := save(context.TODO(), db, election.NewLease(context.TODO(), token), fmt.Sprint("by ", token))
        if err != nil { panic(err) }
        fmt.Println(saved)
    }
}
"""),
    "java": ("Fence.java", """
class Fence {
  public static void main(String[] args) throws Exception {
    var connection = java.sql.DriverManager.getConnection(System.getenv("JDBC"));
    for (int token : new int[] {7, 7, 6}) {
      System.out.println(Store.save(connection, new electionagent.client.Lease(token), "by " + token));
    }
  }
}
"""),
}
JARS = ["postgresql", "junit-jupiter-api", "junit-jupiter-engine", "junit-platform-commons", "junit-platform-console", "junit-platform-engine",
        "junit-platform-launcher", "junit-platform-reporting", "opentest4j", "opentest4j-reporting-events", "opentest4j-reporting-schema",
        "picocli", "apiguardian-api"]


def blocks(page):
    """The recipes at the end of a page have their own tests."""
    text = (sdk.ROOT / f"docs/clients/{page}.md").read_text().partition("\n## Recipes\n")[0]
    return re.findall(r"^```(\w+)\n(.*?)^```", text, re.M | re.S)


class Project:
    """A reader's project: the files on the page, next to a checkout in which `make clients` has run."""

    def __init__(self, language, directory):
        self.language, self.home, self.checkout = language, directory / "project", directory / "checkout"
        self.home.mkdir()
        shutil.copytree(sdk.project(language) / "packages", self.checkout / "build/clients")
        # make_venv() replaces the page's virtual environment, which would lack Debian's frameworks.
        self.installations = [text for kind, text in blocks(language) if kind == "sh" and "-m venv" not in text]
        for kind, text in blocks(language):
            if kind != "sh":
                (self.home / re.match(r"(?:#|//) (\S+)\n", text)[1]).write_text(text)
        self.env = {"CHECKOUT": self.checkout, "GIT_CONFIG_GLOBAL": directory / "gitconfig", "GOMODCACHE": directory / "modules",
                    "PIP_NO_INDEX": "1", "PIP_NO_BUILD_ISOLATION": "0", "npm_config_offline": "true", "npm_config_audit": "false"}
        if language == "python":
            self.env["PATH"] = f"{sdk.make_venv(self.home).parent}:{os.environ['PATH']}"
        elif language == "go":
            self.env["PATH"] = f"{sdk.go().parent}:{os.environ['PATH']}"
            self.run("go mod init reader")
        elif language == "typescript":
            (self.home / "package.json").write_text('{"type":"module"}')
            (directory / "node_modules").symlink_to(sdk.ROOT / "clients/typescript/node_modules")

    def run(self, script, **variables):
        return sdk.execute("bash", "-ec", script, cwd=self.home, **self.env, **variables)

    def spawn(self, rig, command, **variables):
        return rig.spawn("bash", "-c", f"exec {command}", cwd=self.home, ELECTION_ENDPOINTS=rig.agent.url, **self.env, **variables)

    def build(self):
        """Returns the commands of the schedulers, the web service, the fencing program and the unit test."""
        name, source = FENCE[self.language]
        (self.home / name).write_text(source)
        class_path = self.run(self.installations[0] + 'echo "$CLASSPATH"').splitlines()[-1]
        if self.language == "python":
            return (["python scheduler.py", "python async_scheduler.py"], 'python -m gunicorn --workers 2 --bind "$ADDRESS" web:app',
                    "python fence.py", "python -m pytest test_scheduler.py")
        if self.language == "typescript":
            self.run("../node_modules/.bin/tsc --strict --skipLibCheck --module node16 --target es2022 --lib es2022 --types node *.ts")
            assert self.run("""node --input-type=commonjs -p 'require("election-agent-client").Election.name'""") == "Election\n"
            return ["node main.js"], "node web.js", "node fence.js", "node scheduler.test.js"
        if self.language == "go":
            self.run("go mod edit -require github.com/lib/pq@v1.0.0 -replace github.com/lib/pq=/usr/share/gocode/src/github.com/lib/pq")
            self.run("go build main.go scheduler.go; go build web.go scheduler.go jobs.go; go build fence.go store.go")
            return ["./main"], "./web", "./fence", "go test -vet=off scheduler.go scheduler_test.go"
        self.env["CLASSPATH"] = ":".join([class_path, *(f"/usr/share/java/{jar}.jar" for jar in JARS)])
        self.run(" ".join([*sdk.JAVAC, "*.java"]))
        java = " ".join(sdk.JAVA)
        junit = "org.junit.platform.console.ConsoleLauncher --fail-if-no-tests -c SchedulerTest"
        return [f"{java} Scheduler"], f"{java} Web", f"{java} Fence", f"{java} {junit}"


def is_scheduling(program):
    assert program.running(), program.output
    return "scheduling with token" in program.output


def terminate(program):
    program.signal(signal.SIGTERM)
    assert program.ended(60) in (0, 128 + signal.SIGTERM), program.output  # the JVM reports the signal


def check_scheduler(rig, program):
    wait_for(lambda: is_scheduling(program), "the scheduler")
    terminate(program)
    assert rig.agent.json("GET", "/election/scheduler")[0] == 404


def reported_leader(address):
    with contextlib.suppress(ConnectionError), contextlib.closing(http.client.HTTPConnection(address, timeout=30)) as connection:
        connection.request("GET", "/leader")
        return connection.getresponse().read().decode()


def is_healthy(address):
    with contextlib.closing(http.client.HTTPConnection(address, timeout=30)) as connection:
        connection.request("GET", "/health")
        return connection.getresponse().status == 200


def test_the_code_on_the_page_works(bare_rig, language, tmp_path):
    project = Project(language, tmp_path)
    schedulers, web, fence, unit_test = project.build()
    project.run(unit_test)
    [without_agent] = re.findall(r"`(ELECTION_ENDPOINTS=local:// .*?)`", (sdk.ROOT / f"docs/clients/{language}.md").read_text())
    laptop = project.spawn(bare_rig, f"env {without_agent}")
    laptop.wait_for(lambda: is_scheduling(laptop), "the scheduler to run without an agent", 120)
    assert bare_rig.agent.json("GET", "/election/scheduler")[0] == 404
    for command in schedulers:
        check_scheduler(bare_rig, project.spawn(bare_rig, command))

    first, second = (f"127.0.0.1:{free_port()}" for _ in range(2))
    leader = project.spawn(bare_rig, web, ADDRESS=first)
    wait_for(lambda: is_scheduling(leader) and reported_leader(first) in ("this worker", first), "the first instance to lead")
    follower = project.spawn(bare_rig, web, ADDRESS=second)
    wait_for(lambda: reported_leader(second) == first, "the follower to report the leader's address")
    assert not is_scheduling(follower) and len(set(re.findall(r"token (\d+)", leader.output))) == 1
    if language in ("python", "go"):
        wait_for(lambda: is_healthy(first) and is_healthy(second), "the health checks to pass")
    if language == "python":
        observer = project.spawn(bare_rig, "python follow.py")
        observer.wait_for(lambda: f"leader: {first}" in observer.output, "the observer to report the leader")
        checkpoint = "/elections/default/poller/checkpoint"
        assert bare_rig.agent.json("POST", "/election/default/poller", {"candidate": "old", "term": 60000})[1]["elected"]
        assert bare_rig.agent.json("PUT", checkpoint, {"leader": "old", "value": "41"})[0] == 200
        assert bare_rig.agent.json("DELETE", "/election/default/poller", {"leader": "old"})[0] == 200
        poller = project.spawn(bare_rig, "python poller.py")
        poller.wait_for(lambda: int(bare_rig.agent.json("GET", checkpoint)[1]["value"]) > 41, "the poller to resume")
    terminate(leader)
    check_scheduler(bare_rig, follower)

    with Postgres() as database:
        database.start().sql(dict(blocks("libraries"))["sql"], user="app")
        jdbc = f"jdbc:postgresql://127.0.0.1:{database.port}/app?user=app&password={PASSWORD}"
        assert project.run(fence, DATABASE=database.url(), JDBC=jdbc).lower().split() == ["true", "true", "false"]
        assert database.sql("SELECT state FROM jobs") == "by 7"


@pytest.mark.parametrize("language", ["python", "go"])
def test_the_package_installs_from_git(bare_rig, language, tmp_path):
    project = Project(language, tmp_path)
    shutil.rmtree(project.checkout / "build")
    shutil.copytree(sdk.ROOT / "clients" / language, project.checkout / "clients" / language)
    project.run('cd "$CHECKOUT"; git init; git add .; git -c user.name=test -c user.email=test@example.com commit -m test')
    project.run(project.installations[1])
    if language == "go":
        project.run("go build main.go scheduler.go")
    check_scheduler(bare_rig, project.spawn(bare_rig, "./main" if language == "go" else "python scheduler.py"))
