"""nginx, HAProxy and Traefik with the files of deploy/proxies. Only addresses, ports, paths and HAProxy's account are replaced."""
import grp
import os
import pathlib
import pwd
import re
import signal
import subprocess
import urllib.request

from harness import clock, servers
from harness.ports import free_port, is_listening
from harness.program import NotYet, Program

SHIPPED = pathlib.Path(__file__).resolve().parents[3] / "deploy/proxies"
HAPROXY = os.environ.get("EA_TEST_HAPROXY", "haproxy")
KINDS = ("nginx", "haproxy", "traefik")
FIRST_AGENT = re.compile(r"10\.0\.0\.1:8080")
OTHER_AGENT = re.compile(r"10\.0\.0\.[23]:8080")
NGINX_TEMP_PATHS = "".join(f"    {name}_temp_path {name};\n" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))


def enable(text, option):
    """Runs the command that the file gives for this option. A file without one is unchanged."""
    marker = re.escape("m?tls" if option == "mtls" else option)
    command = re.search(rf"^# +sed -i -E '(.*#{marker} .*)' \S+\s*$", text, re.M)
    if not command:
        return text
    return subprocess.run(["sed", "-E", command[1]], input=text.encode(), capture_output=True, check=True, timeout=60).stdout.decode()


def list_agents(text, ports):
    """Repeats the line of the first agent for each port."""
    lines = []
    for line in text.splitlines(keepends=True):
        if FIRST_AGENT.search(line):
            lines += [FIRST_AGENT.sub(f"127.0.0.1:{port}", line).replace("agent1", f"agent{port}") for port in ports]
        elif not OTHER_AGENT.search(line):
            lines.append(line)
    return "".join(lines)


def certificate_files(directory, pki):
    """Maps the file names of the configurations to those of certificates.make()."""
    for name in "server", "client":
        (directory / f"{name}.pem").write_text((pki / f"{name}.crt").read_text() + (pki / f"{name}.key").read_text())
    return {"proxy.crt": pki / "server.crt", "proxy.key": pki / "server.key", "proxy.pem": directory / "server.pem",
            "client.crt": pki / "client.crt", "client.key": pki / "client.key", "client.pem": directory / "client.pem",
            "agents-ca.crt": pki / "ca.crt", "clients-ca.crt": pki / "ca.crt"}


class ShippedProxy(Program):
    """Balances the agents that listen on `agent_ports`.

    options: of "tls", "mtls", "admin" and "prefix". pki: from certificates.make(), with the name localhost. admin_port: of every agent.
    as_service: with a master process, which reload() needs, and in its own session, so that its clients cannot starve it of CPU time.
    Only nginx is on the test's clock, and only without this option.
    source: another directory with such files.
    """

    def __init__(self, kind, directory, agent_ports, options=(), pki=None, admin_port=None, as_service=False, source=SHIPPED):
        super().__init__()
        self.name, self.directory, self.agent_ports = kind, pathlib.Path(directory), list(agent_ports)
        self.options, self.admin_port, self.as_service, self.source = options, admin_port, as_service, source
        self.directory.mkdir(parents=True, exist_ok=True)
        self.files = certificate_files(self.directory, pki) if pki else {}
        self.http_port = free_port()
        self.grpc_port = free_port() if kind == "nginx" else self.http_port
        self.url = f"{'https' if {'tls', 'mtls'} & set(options) else 'http'}://127.0.0.1:{self.http_port}"
        self.grpc_target = f"127.0.0.1:{self.grpc_port}"

    def adapt(self, text):
        for option in self.options:
            text = enable(text, option)
        replacements = {
            r'(listen |bind |address: "):?8080\b': rf"\g<1>127.0.0.1:{self.http_port}",
            r"listen 50051\b": f"listen 127.0.0.1:{self.grpc_port}",
            r"(port:?) 8081$": rf"\1 {self.admin_port}",
            r"(_ssl_name |verifyhost |check-sni |sni str\()election-agent\b": r"\1localhost",
            r"/etc/\w+/election/([\w.-]+)": lambda path: str(self.files.get(path[1])),
            r"/etc/traefik/": f"{self.directory}/",
            r"^http \{\n": r"\g<0>" + NGINX_TEMP_PATHS,
            r"^ +user haproxy\b": f"    user {pwd.getpwuid(os.getuid()).pw_name}",
            r"^ +group haproxy\b": f"    group {grp.getgrgid(os.getgid()).gr_name}",
        }
        text = list_agents(text, self.agent_ports)
        for pattern, replacement in replacements.items():
            text = re.sub(pattern, replacement, text, flags=re.M)
        return text

    def install(self):
        for file in self.source.glob(f"{self.name}*"):
            (self.directory / "next").write_text(self.adapt(file.read_text()))
            (self.directory / "next").rename(self.directory / file.name)

    def command(self):
        if self.name == "nginx":
            settings = f"daemon off; pid nginx.pid; master_process {'on' if self.as_service else 'off'};"
            return "nginx", "-p", self.directory, "-c", "nginx.conf", "-e", "stderr", "-g", settings
        if self.name == "haproxy":
            return HAPROXY, *(["-W"] if self.as_service else []), "-db", "-f", self.directory / "haproxy.cfg"
        return servers.program("traefik", "traefik"), f"--configFile={self.directory}/traefik.yaml"

    def spawn(self):
        self.install()
        variables = clock.environment() if self.name == "nginx" and not self.as_service else {}
        self.run(*self.command(), env={**os.environ, **variables}, start_new_session=self.as_service)
        return self

    def start(self):
        """Traefik loads its routes and certificates a moment later."""
        self.spawn().wait_for(lambda: is_listening(self.http_port) and is_listening(self.grpc_port), f"{self.name} to listen")
        return self

    def wait_until_forwarding(self):
        """Only in plaintext."""
        def forwards():
            try:
                with urllib.request.urlopen(self.url + "/livez", timeout=60):
                    return True
            except OSError as error:
                return NotYet(error)

        self.wait_for(forwards, f"{self.name} to forward a request")

    def reload(self):
        """Reverses the list of agents, because Traefik ignores a file whose settings are unchanged."""
        self.agent_ports.reverse()
        self.install()
        if self.name != "traefik":
            number = signal.SIGHUP if self.name == "nginx" else signal.SIGUSR2
            # HAProxy's master executes itself again after it has started a worker, and ignores the signal meanwhile.
            self.wait_for(lambda: self.catches(number), f"{self.name} to handle {number.name}")
            self.process.send_signal(number)

    def catches(self, number):
        mask = re.search(r"^SigCgt:\s*(\w+)", pathlib.Path(f"/proc/{self.pid}/status").read_text(), re.M)[1]
        return bool(int(mask, 16) & (1 << (number - 1)))

    def kill(self):
        """Also ends the workers of a master process."""
        if self.as_service and self.running():
            os.killpg(self.pid, signal.SIGKILL)
        return super().kill()

    def stop(self, seconds=20):
        """A graceful shutdown would wait for open streams."""
        self.kill()
