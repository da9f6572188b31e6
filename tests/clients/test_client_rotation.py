"""Follows the rotation table of docs/operations/security.md, with a leader in every client and a running job in every library."""
import http.client
import json
import ssl
import subprocess
import time

import pytest

from harness import sdk
from harness.callers import Callers
from harness.program import BUILD, Program, wait_for
from harness.redis import Server
from job_programs import HERE, Slot, start_replica

pytestmark = [pytest.mark.thorough, pytest.mark.serial]

TERM_MS = 15000


class Site:
    """Two agents on Redis, with mutual TLS and tokens."""

    def __init__(self, rig, pki):
        self.rig, self.pki, self.home = rig, pki, rig.directory
        self.tokens = {}  # the fencing token of each election
        self.install({"server.crt": "server.crt", "server.key": "server.key", "server-cas": "ca.crt", "client-cas": "ca.crt",
                      "tls.crt": "worker.crt", "tls.key": "worker.key"})
        self.callers = Callers(self.home / "tokens", old="candidate *", new="candidate *", fixed="candidate *")
        self.callers.write("new")
        (self.home / "bearer").write_text(self.callers.tokens["old"])
        self.redis = Server(self.home / "redis").start()
        rig.servers.append(self.redis)
        self.redis_user("on", ">old", "~*", "&*", "+@all")
        urls = [rig.secure_agent(self.home, DRIVER="redis", REDIS_URLS=self.redis_url("old"), TLS_CLIENT_CA=self.home / "client-cas",
                                 AUTH_TOKENS_FILE=self.callers.path) for _ in range(2)]
        self.agents, self.endpoints = rig.servers[1:], ",".join(urls)
        self.context = ssl.create_default_context(cadata=(pki / "ca.crt").read_text() + (pki / "other-ca.crt").read_text())
        self.context.load_cert_chain(pki / "worker.crt", pki / "worker.key")

    def redis_url(self, password):
        return self.redis.url.replace("//", f"//agent:{password}@")

    def redis_user(self, *rules):
        assert sdk.execute("redis-cli", "-u", self.redis.url, "acl", "setuser", "agent", *rules, cwd=self.home).strip() == "OK"

    def install(self, files):
        for name, sources in files.items():
            (self.home / "next").write_text("".join((self.pki / source).read_text() for source in sources.split()))
            (self.home / "next").rename(self.home / name)

    def request(self, method, path, **body):
        connection = http.client.HTTPSConnection("localhost", self.agents[0].settings["HTTP_PORT"], context=self.context, timeout=60)
        try:
            connection.request(method, path, json.dumps(body) if body else None, self.callers.header("fixed"))
            return json.load(connection.getresponse())
        finally:
            connection.close()

    def start_clients(self):
        rig, home = self.rig, self.home
        tls = {"ELECTION_TLS_CA": home / "server-cas", "ELECTION_TLS_CERT": home / "tls.crt", "ELECTION_TLS_KEY": home / "tls.key"}
        env = {**tls, "ELECTION_ENDPOINTS": self.endpoints, "ELECTION_BEARER_FILE": home / "bearer"}
        slot = Slot(-5)
        for language in sdk.LANGUAGES:
            job = f"{language}-job"
            assert self.request("POST", f"/election/{job}", candidate="test", term=600000)["elected"]
            self.request("PUT", f"/elections/default/{job}/checkpoint", leader="test", value=slot.record())
            self.request("DELETE", f"/election/{job}", leader="test")
            replica = start_replica(rig, language, "a", self.endpoints, ["env", *(f"{k}={v}" for k, v in env.items())], term=TERM_MS)
            replica.add(job, slot.schedule, "gate").supervise().expect("started")
            rig.leader(self.endpoints, command=sdk.adapter_command(language), election=language, term=TERM_MS, env=env)
        # This job blocks the event loop of Node.js, so a thread renews its lease.
        blocking = Program().run(*sdk.program("typescript", HERE / "blocking.mjs"), json.dumps({"termMs": TERM_MS}),
                                 env=sdk.environment(**env), stdin=subprocess.PIPE, start_new_session=True)
        rig.programs.append(blocking)
        blocking.wait_for(lambda: "blocked" in blocking.log, "the job to block", 60)
        flags = [f"--agent={self.endpoints}", "--tls-ca=server-cas", "--tls-cert=tls.crt", "--tls-key=tls.key"]
        fixed = self.callers.tokens["fixed"]  # for the clients that need a restart to change their token
        rig.spawn(BUILD / "elector", "--backend=agent", "--election=elector", "--pod-name=a", f"--lease-duration={TERM_MS}ms", *flags,
                  "--bearer-file=bearer", "--http=127.0.0.1:0", "--metrics-address=0", "--probe-address=0")
        rig.spawn(BUILD / "electctl", "run", "electctl", f"--term={TERM_MS}ms", *flags, "--", "sleep", "3600", ELECTCTL_BEARER=fixed)
        rig.spawn(BUILD / "tests/production/library_worker", "a", "libelection", TERM_MS, ELECTION_BEARER=fixed, **env)
        for name in ("elector", "electctl", "libelection", "report", *sdk.LANGUAGES, *(f"{language}-job" for language in sdk.LANGUAGES)):
            self.tokens[name] = wait_for(lambda: self.request("GET", f"/election/{name}").get("token"), f"a leader of {name}", 60)

    def remaining(self, name):
        lease = self.request("GET", f"/election/{name}")
        assert lease.get("token") == self.tokens[name], f"{name} lost its lease: {lease}"
        return lease["expires_in"] / 1000

    def reconnect_and_renew(self):
        """Only new connections use the TLS files, so the agents restart in turn."""
        for agent in self.agents:
            agent.stop()
            agent.start()
        before = {name: self.remaining(name) + time.monotonic() for name in self.tokens}
        for name, expires in before.items():
            wait_for(lambda: time.monotonic() + self.remaining(name) > expires + 0.2 or time.sleep(0.2), f"{name} to renew", 60)


def test_no_leader_loses_its_lease_while_every_credential_is_rotated(bare_rig, pki):
    site = Site(bare_rig, pki)
    site.start_clients()

    # Add the new credentials. The clients receive their token too early, and their certificate before its key.
    site.install({"server-cas": "ca.crt other-ca.crt", "client-cas": "ca.crt other-ca.crt", "tls.crt": "stranger.crt"})
    (site.home / "bearer").write_text(site.callers.tokens["new"])
    site.redis_user(">new")
    for agent in site.agents:
        agent.settings["REDIS_URLS"] = site.redis_url("new")
    site.reconnect_and_renew()

    # Use them.
    site.callers.write()
    site.install({"tls.key": "stranger.key", "server.crt": "false-server.crt"})
    site.context.load_cert_chain(pki / "stranger.crt", pki / "stranger.key")
    site.reconnect_and_renew()

    # Remove the old ones.
    site.callers.write("old")
    site.install({"server-cas": "other-ca.crt", "client-cas": "other-ca.crt"})
    site.redis_user("<old")
    site.reconnect_and_renew()
    assert not any(adapter.all("canceled") for adapter in bare_rig.adapters)
