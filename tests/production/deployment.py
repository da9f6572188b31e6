"""Three multithreaded agents on a shared store, with TLS and bearer tokens, behind nginx."""
import hashlib
import http.client
import json
import secrets
import ssl
import subprocess

from harness import certificates
from harness.agent import Agent, free_port
from harness.program import Program, wait_for
from harness.stalls import Stalls
from shared_stores import system_program

NGINX = """
daemon off; master_process off; pid nginx.pid; error_log stderr;
events {{ worker_connections 1000; }}
http {{
    access_log off;
    client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
    ssl_certificate current/tls.crt; ssl_certificate_key current/tls.key; ssl_protocols TLSv1.2 TLSv1.3;
    proxy_http_version 1.1; proxy_set_header Connection "";
    proxy_ssl_verify on; proxy_ssl_name localhost; proxy_ssl_trusted_certificate ca.crt;
    grpc_ssl_verify on; grpc_ssl_name localhost; grpc_ssl_trusted_certificate ca.crt;
    {frontends}
}}
"""
# nginx has no active health checks. Each port prefers one agent, so that a client that fails over reaches a different one.
FRONTEND = """
    upstream agents-{port} {{ {servers} keepalive 16; }}
    upstream grpc-{port} {{ {servers} }}
    server {{
        listen 127.0.0.1:{port} ssl http2;
        location / {{ proxy_pass https://agents-{port}; }}
        location ~ \\.Election/ {{ grpc_pass grpcs://grpc-{port}; }}
    }}
"""


class Deployment:
    def __init__(self, directory, stack, store):
        self.directory, self.stack = directory, stack
        self.ca = certificates.make(directory, "DNS:localhost,IP:127.0.0.1") / "ca.crt"
        self.trust = ssl.create_default_context(cafile=self.ca)
        self.issue_certificate("first")
        self.rules, self.programs = {}, {}
        self.admin, self.observer = self.grant("admin *"), self.grant("observer *")
        self.routes = store(directory, stack)
        self.agents = [Agent(directory / f"agent-{i}", DRIVER=None, EMBEDDED_PATH=None, STORE=route.url, THREADS=3, LOG_FORMAT="text",
                             TLS_CERT=directory / "current/tls.crt", TLS_KEY=directory / "current/tls.key", AUTH_TOKENS_FILE=directory / "tokens")
                       for i, route in enumerate(self.routes)]
        for agent in self.agents:
            self.programs[agent.directory.name] = agent
            stack.callback(agent.stop)
            agent.spawn()
        self.ports = [free_port() for _ in self.agents]
        self.urls = [f"https://127.0.0.1:{port}" for port in self.ports]
        self.proxy = self.programs["nginx"] = Program()
        self.start_proxy()
        stack.callback(self.proxy.kill)
        self.stalls = Stalls(lambda: {name: program.pid for name, program in list(self.programs.items()) if program.process})
        self.stalls.start()
        stack.callback(self.stalls.stop)

    def start_proxy(self):
        def servers(preferred):
            return " ".join(f"server 127.0.0.1:{agent.http_port} max_fails=0 {'' if agent is preferred else 'backup'};" for agent in self.agents)

        config = self.directory / "nginx.conf"
        config.write_text(NGINX.format(frontends="".join(FRONTEND.format(port=port, servers=servers(agent)) for port, agent in zip(self.ports, self.agents))))
        # Linux shares CPU time between sessions first. All clients depend on nginx, so they must not starve it.
        self.proxy.run(system_program("nginx"), "-e", "stderr", "-p", self.directory, "-c", config, start_new_session=True)

    def issue_certificate(self, name):
        """Installs a new key and certificate by switching a symbolic link, as Kubernetes does. Returns the certificate."""
        (self.directory / name).mkdir()
        for command in (f"req -new -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN={name} -keyout {name}/tls.key -out next.csr",
                        f"x509 -req -in next.csr -CA ca.crt -CAkey ca.key -extfile server.ext -out {name}/tls.crt"):
            subprocess.run(["openssl", *command.split()], cwd=self.directory, check=True, capture_output=True)
        (self.directory / "next").symlink_to(name)
        (self.directory / "next").rename(self.directory / "current")
        return (self.directory / "current/tls.crt").read_text()

    def grant(self, rule):
        token = secrets.token_hex(16)
        self.rules[token] = rule
        self.write_rules()
        return token

    def revoke(self, token):
        del self.rules[token]
        self.write_rules()

    def write_rules(self):
        (self.directory / "next").write_text("".join(f"{hashlib.sha256(token.encode()).hexdigest()} {rule}\n" for token, rule in self.rules.items()))
        (self.directory / "next").rename(self.directory / "tokens")

    def wait_for_rules(self):
        """Waits until every agent has loaded the current tokens file."""
        token = self.grant("observer *")
        wait_for(lambda: all(self.request("GET", "/elections", port=agent.http_port, token=token)[0] == 200 for agent in self.agents), "the new rules")

    def request(self, method, path, body=None, port=None, token=None):
        """Returns (status, JSON body), with status 0 if there is no response. The default is the last agent, which is never partitioned."""
        connection = http.client.HTTPSConnection("127.0.0.1", port or self.agents[-1].http_port, context=self.trust, timeout=30)
        try:
            connection.request(method, path, body and json.dumps(body), {"Authorization": f"Bearer {token or self.admin}"})
            response = connection.getresponse()
            return response.status, json.load(response) if "json" in response.getheader("Content-Type", "") else {}
        except (OSError, http.client.HTTPException):
            return 0, {}
        finally:
            connection.close()

    def is_ready(self, port):
        return self.request("GET", "/readyz", port=port)[0] == 200

    def wait_until_ready(self):
        for port in [agent.http_port for agent in self.agents] + self.ports:
            wait_for(lambda port=port: self.is_ready(port), f"port {port} to be ready", 20)

    def leader(self, election):
        """The lease according to the store; empty if there is none."""
        status, body = self.request("GET", f"/election/{election}")
        return body if status == 200 else {}

    def print_logs(self):
        for name, program in self.programs.items():
            print(f"--- {name}", *program.log[-40:], sep="\n")
