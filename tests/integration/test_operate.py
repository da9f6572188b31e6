"""Runs the production guide's commands on three simulated hosts (harness/machines.py)."""
import json
import pathlib
import re
import shutil
import subprocess
import sys

import pytest

from harness import certificates
from harness.machines import Site, possible
from harness.postgres import Postgres, program
from harness.program import wait_for

pytestmark = pytest.mark.thorough

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGE = (ROOT / "docs/operations/high-availability.md").read_text()
WALK = PAGE[PAGE.index("## Shared agents on three hosts"):PAGE.index("\n## Load balancers")]
ADDRESSES = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
STORE_SECTIONS = {"postgresql": ["Prepare PostgreSQL", "Change the database password"],
                  "redis": ["Use a Redis quorum instead"]}
# Python 3.13 sets this flag by default.
STRICT_CLIENT = """
import ssl, urllib.request
context = ssl.create_default_context(cafile="/etc/election-agent/ca.crt")
context.verify_flags |= ssl.VERIFY_X509_STRICT
urllib.request.urlopen("https://10.0.0.2:8080/readyz", context=context, timeout=30)
"""
# Campaigns on a new connection each time until its input closes, and prints each result that differs from the last.
STEADY_CLIENT = """
import json, select, ssl, sys, urllib.request
address, token = sys.argv[1:]
context = ssl.create_default_context(cafile="/etc/election-agent/ca.crt")
request = urllib.request.Request(f"https://{address}:8080/election/steady-{address}", b'{"candidate":"steady","term":60000}',
                                 {"authorization": f"Bearer {token}"})
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
last = None
while not select.select([sys.stdin], [], [], 0.1)[0]:
    try:
        with opener.open(request, timeout=60) as response:
            result = "elected={elected} token={token}".format(**json.load(response))
    except Exception as error:
        result = repr(error)
    if result != last:
        print(last := result, flush=True)
"""


def steps(section):
    """(what is said before it, kind, commands) for each block below a heading."""
    text = re.search(rf"^### {section}\n(.*?)(?=^### |\Z)", WALK, re.M | re.S)[1]
    said = 0
    for block in re.finditer(r"^```(\w+)\n(.*?)^```\n", text, re.M | re.S):
        yield text[said:block.start()], block[1], block[2]
        said = block.end()


class Caller:
    """Runs STEADY_CLIENT on `machine` against the agent at `address`."""

    def __init__(self, machine, address, token):
        self.process = subprocess.Popen(machine.command(sys.executable, "-c", STEADY_CLIENT, address, token), stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)
        self.first = self.process.stdout.readline().strip()

    def stop(self):
        """The distinct results."""
        self.process.stdin.close()
        with self.process:
            return {self.first, *self.process.stdout.read().splitlines()}


@pytest.fixture
def site(tmp_path):
    if not possible():
        pytest.skip("only root may make machines, on a kernel with bridges")
    made = Site()
    try:
        made.open(tmp_path, *ADDRESSES)
        yield made
    finally:
        made.close()


class Database(Postgres):
    """The guide's existing database: at 10.0.0.4, and only over TLS. As on a managed service, `postgres` is no superuser."""

    def __init__(self, site, directory):
        super().__init__(listen_addresses="10.0.0.4", port=5432)
        self.switch, self.new = site.switch, False
        self.client = site.machines[ADDRESSES[0]]
        self.switch.run("ip", "addr", "add", "10.0.0.4/24", "dev", "switch")
        self.write("data/pg_hba.conf", "hostssl postgres postgres,provider all trust\nhostssl all all all scram-sha-256\n")
        self.use_tls(certificates.make(directory, "IP:10.0.0.4") / "server.crt", directory / "server.key")
        shutil.copy(directory / "ca.crt", site.machines[ADDRESSES[0]].home / "root/db-ca.crt")

    def run(self, *command, **options):
        return super().run(*self.switch.command(*command), **options)

    def start(self):
        super().start()
        self.query("CREATE ROLE provider LOGIN SUPERUSER", "postgres")
        self.query("ALTER ROLE postgres RENAME TO bootstrap; CREATE ROLE postgres LOGIN CREATEROLE CREATEDB")

    def query(self, sql, user="provider"):
        command = self.client.command(program("psql"), "-XqAt", "-c", sql, f"postgres://{user}@10.0.0.4/postgres")
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, timeout=60).stdout.split()

    def end_sessions_and_wait_for_new_ones(self):
        sessions = "FROM pg_stat_activity WHERE usename = 'elections'"
        ended = set(self.query(f"SELECT pid {sessions}"))
        self.query(f"SELECT pg_terminate_backend(pid) {sessions}")
        wait_for(lambda: len(set(self.query(f"SELECT pid {sessions}")) - ended) == len(ADDRESSES), "every agent to log in again")


@pytest.mark.parametrize("store", STORE_SECTIONS)
def test_the_page_leads_from_package_to_production(site, store, tmp_path, request):
    machines = list(site.machines.values())
    first = machines[0]
    done = []
    if store == "postgresql":
        database = Database(site, tmp_path)
        request.addfinalizer(database.stop)
        database.start()
    skipped = [section for other, sections in STORE_SECTIONS.items() if other != store for section in sections]

    def walk(*sections):
        for section in sections:
            for said, kind, commands in steps(section):
                if kind == "sh":
                    for machine in [] if section in skipped else machines if "On each host" in said else [first]:
                        machine.type(commands)
                    done.append(commands)

    walk("Install the packages", "Prepare PostgreSQL", "Use a Redis quorum instead", "Configure", "Start the services", "Verify")
    first.inside(sys.executable, "-c", STRICT_CLIENT)
    assert "host-1 is elected" in first.output
    programs = (first.home / "root/programs.token").read_text().strip()
    # Who has no token, or trusts another authority, gets nowhere.
    for words, answer in (([], "UNAUTHENTICATED"), (["--oauth2-bearer", programs], "steady")):
        said = first.inside("curl", "-sS", "--cacert", "/etc/election-agent/ca.crt", *words, "https://10.0.0.2:8080/election/none", "-d",
                            '{"candidate":"steady","term":1000}', capture_output=True, text=True).stdout
        assert answer in said
    if store == "postgresql":  # it does not depend on the store
        prometheus(first)
    callers = [Caller(first, address, programs) for address in ADDRESSES]
    try:
        walk("Back up the configuration", "Restart and upgrade", "Renew the certificate", "Change the database password")
        first.inside(sys.executable, "-c", STRICT_CLIENT)
    finally:
        results = [caller.stop() for caller in callers]
    assert all(len(seen) == 1 and min(seen).startswith("elected=True") for seen in results), results
    if store == "postgresql":
        database.end_sessions_and_wait_for_new_ones()
    assert done == re.findall(r"^```sh\n(.*?)^```\n", WALK, re.M | re.S)


def prometheus(machine):
    """The page's configuration lets a real one read all agents."""
    if shutil.which("prometheus") is None:
        return
    ((_, _, config),) = steps("Connect Prometheus")
    machine.type(f"""
mkdir -p /etc/prometheus
cp "{ROOT}"/deploy/prometheus/alerts.yaml /etc/election-agent/ca.crt ~/prometheus.token /etc/prometheus/
cat >/etc/prometheus/walk.yml <<'END'
global: {{scrape_interval: 1s}}
{config}END
promtool check config /etc/prometheus/walk.yml
""")
    reader = subprocess.Popen(machine.command("prometheus", "--config.file=/etc/prometheus/walk.yml", f"--storage.tsdb.path={machine.home}/tsdb",
                                              "--web.listen-address=127.0.0.1:9090"), stdout=machine.log, stderr=machine.log)
    try:
        def up():
            answer = machine.inside("curl", "-s", "http://127.0.0.1:9090/api/v1/query?query=up", capture_output=True, text=True, check=False).stdout
            return answer.startswith("{") and sorted(row["value"][1] for row in json.loads(answer)["data"]["result"]) == ["1", "1", "1"]
        wait_for(up, "Prometheus to read all agents", 30)
    finally:
        reader.terminate()
        reader.wait()
