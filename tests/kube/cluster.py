"""A real kube-apiserver on a real etcd, and where a test needs them the controllers: on loopback ports of their own, with their own
certificates, accounts and RBAC; no node, no kubelet. The first names (url, put, get, remove) are those of KubeApi."""
import contextlib
import http.client
import json
import pathlib
import ssl
import time

import yaml

from harness import certificates
from harness.agent import free_port
from harness.program import Program, wait_for
from harness.servers import program
from kubeapi import BY_KIND

PACKAGE = "kubernetes-server=1.34"
ADMIN = "admin-token"
PLURALS = {"Role": "roles", "RoleBinding": "rolebindings", "ServiceAccount": "serviceaccounts", "Secret": "secrets",
           "PodDisruptionBudget": "poddisruptionbudgets", "NetworkPolicy": "networkpolicies", "StatefulSet": "statefulsets",
           "HorizontalPodAutoscaler": "horizontalpodautoscalers", "ResourceQuota": "resourcequotas", "PersistentVolumeClaim": "persistentvolumeclaims",
           **{kind: resource.plural for kind, resource in BY_KIND.items()}}


class Part(Program):
    """One of its programs; it ends by its pid."""

    def __init__(self, name, *command):
        super().__init__()
        self.name, self.command = name, command

    def start(self):
        return self.run(*self.command)

    def end(self):
        """At once: nothing of it is kept, and what its clients make of a server that dies is what is tested."""
        if self.running():
            self.kill()


class Cluster:
    def __init__(self, home, tokens=None):
        """tokens: bearer token -> user. Accounts of pods have better ones: account()."""
        self.home = pathlib.Path(home)
        self.home.mkdir(parents=True, exist_ok=True)
        pki = certificates.make(self.home, "IP:127.0.0.1,DNS:localhost")
        self.ca, self.pki = str(pki / "ca.crt"), pki
        self.port, self.etcd_port = free_port(), free_port()
        self.url = f"https://127.0.0.1:{self.port}"
        self.context = ssl.create_default_context(cafile=self.ca)
        users = [f'{ADMIN},admin,admin,"system:masters"', *(f"{token},{user},{user}" for token, user in (tokens or {}).items())]
        (self.home / "tokens").write_text("\n".join(users) + "\n")
        (self.home / "policy").write_text(json.dumps({
            "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"],
            "rules": [{"level": "None", "userGroups": ["system:masters", "system:nodes"]}, {"level": "Metadata"}]}))
        etcd = f"http://127.0.0.1:{self.etcd_port}"
        self.etcd = Part(
            "etcd", "etcd", "--data-dir", self.home / "etcd", "--listen-client-urls", etcd, "--advertise-client-urls", etcd,
            "--listen-peer-urls", f"http://127.0.0.1:{free_port()}", "--log-level=warn", "--heartbeat-interval=20",
            "--election-timeout=100")
        self.api = Part(
            "kube-apiserver", program(PACKAGE, "kube-apiserver"), f"--etcd-servers={etcd}", "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1", f"--secure-port={self.port}", f"--cert-dir={self.home}",
            f"--tls-cert-file={pki / 'server.crt'}", f"--tls-private-key-file={pki / 'server.key'}", f"--client-ca-file={self.ca}",
            f"--token-auth-file={self.home / 'tokens'}", "--authorization-mode=RBAC", "--service-account-issuer=https://tests.example",
            f"--service-account-key-file={pki / 'server.crt'}", f"--service-account-signing-key-file={pki / 'server.key'}",
            "--service-cluster-ip-range=10.0.0.0/24", "--endpoint-reconciler-type=none", "--disable-admission-plugins=ServiceAccount",
            "--enable-admission-plugins=OwnerReferencesPermissionEnforcement",  # as on OpenShift
            "--etcd-compaction-interval=0", f"--audit-policy-file={self.home / 'policy'}", f"--audit-log-path={self.home / 'audit'}")
        self.controllers = None

    def start(self):
        self.etcd.start()
        return self.listen()

    def listen(self):
        self.api.start()
        # Each check costs both sides a TLS handshake.
        wait_for(lambda: self.ready() or not (self.api.running() and self.etcd.running()) or time.sleep(0.2), "the API server to be ready", 60)
        assert self.api.running() and self.etcd.running(), self.etcd.output[-2000:] + self.api.output[-4000:]
        return self

    def stop_listening(self):
        self.api.end()

    def control(self, *names):
        """From now on these controllers run, as "garbage-collector-controller"."""
        self.controllers = self.manager(f"--controllers={','.join(names)}", "--leader-elect=false").start()
        return self

    def manager(self, *flags):
        """A kube-controller-manager that is not started yet. With its --leader-elect it is also the real client-go."""
        return Part("kube-controller-manager", program(PACKAGE, "kube-controller-manager"), f"--kubeconfig={self.kubeconfig(ADMIN, 'manager')}",
                    "--bind-address=127.0.0.1", f"--secure-port={free_port()}", f"--cert-dir={self.home}", "--kube-api-qps=200",
                    "--kube-api-burst=400", *flags)

    def close(self):
        for part in (self.controllers, self.api, self.etcd):
            if part is not None:
                part.end()

    def ready(self):
        try:
            return self.ask("GET", "/readyz")[0] == 200
        except OSError:
            return False

    # --- requests ---

    def ask(self, method, path, body=None, token=ADMIN, headers=None, timeout=30, lines=False):
        """(status, answer); lines: of a watch that ends by itself, as a list of events."""
        known = {"Authorization": f"Bearer {token}"} if token else {}
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=timeout, context=self.context)
        try:
            data = body if isinstance(body, str) or body is None else json.dumps(body)
            connection.request(method, path, data, {"Content-Type": "application/json", **known, **(headers or {})})
            answer = connection.getresponse()
            text = answer.read()
            if lines:
                return answer.status, [json.loads(line) for line in text.splitlines()]
            return answer.status, json.loads(text) if answer.getheader("Content-Type") == "application/json" else text.decode()
        finally:
            connection.close()

    def done(self, *request):
        status, answer = self.ask(*request)
        assert status in (200, 201, 202), answer
        return answer

    @staticmethod
    def path(kind, namespace, version=None):
        version = version or BY_KIND[kind].api_version
        where = f"namespaces/{namespace}/" if kind != "Namespace" else ""
        return f"/{'apis' if '/' in version else 'api'}/{version}/{where}{PLURALS[kind]}"

    def put(self, obj, namespace="default", strict=False):
        """Makes or replaces an object, with its status. strict: fields that the server does not know are refused."""
        kind, meta = obj["kind"], obj["metadata"]
        version = obj.get("apiVersion") or BY_KIND[kind].api_version
        path = self.path(kind, meta.get("namespace", namespace), version)
        query = "?fieldValidation=Strict" if strict else ""
        status, old = self.ask("GET", f"{path}/{meta['name']}")
        if status == 404:
            made = self.done("POST", path + query, {"apiVersion": version, **obj})
        else:
            made = self.done("PUT", f"{path}/{meta['name']}{query}", {
                "apiVersion": version, **obj, "metadata": {**meta, "resourceVersion": old["metadata"]["resourceVersion"]}})
        if "status" in obj:
            made = self.done("PUT", f"{path}/{meta['name']}/status", {**made, "status": obj["status"]})
        return made

    def create_namespaces(self, names):
        """Uses one connection, because a TLS handshake costs more than a request."""
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", self.port, timeout=30, context=self.context)) as connection:
            for name in names:
                connection.request("POST", "/api/v1/namespaces", json.dumps({"metadata": {"name": name}}),
                                   {"Content-Type": "application/json", "Authorization": f"Bearer {ADMIN}"})
                response = connection.getresponse()
                text = response.read()
                assert response.status == 201, text

    def get(self, kind, name, namespace="default"):
        status, found = self.ask("GET", f"{self.path(kind, namespace)}/{name}")
        assert status in (200, 404), found
        return found if status == 200 else None

    def remove(self, kind, name, namespace="default", **options):
        return self.done("DELETE", f"{self.path(kind, namespace)}/{name}", options)

    # --- who may ---

    def account(self, name, namespace="default", seconds=3600):
        """A token of this service account, as its pod would have it."""
        return self.done("POST", f"/api/v1/namespaces/{namespace}/serviceaccounts/{name}/token", {
            "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {"expirationSeconds": seconds}})["status"]["token"]

    def kubeconfig(self, token, name, namespace="default"):
        path = self.home / f"{name}.kubeconfig"
        path.write_text(yaml.safe_dump({
            "apiVersion": "v1", "kind": "Config", "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u", "namespace": namespace}}],
            "clusters": [{"name": "k", "cluster": {"server": self.url, "certificate-authority": self.ca}}],
            "users": [{"name": "u", "user": {"token": token}}]}))
        return path

    def audited(self):
        """What was asked by others than the administrator, and answered."""
        lines = (self.home / "audit").read_text().splitlines() if (self.home / "audit").exists() else []
        return [json.loads(line) for line in lines if line.endswith("}")]

    def compact(self):
        """etcd forgets all older versions, as it does every five minutes in a cluster."""
        def etcd(path, **body):
            connection = http.client.HTTPConnection("127.0.0.1", self.etcd_port, timeout=30)
            try:
                connection.request("POST", f"/v3/kv/{path}", json.dumps(body))
                return json.loads(connection.getresponse().read())
            finally:
                connection.close()

        revision = etcd("range", key="AA==")["header"]["revision"]
        return etcd("compaction", revision=revision, physical=True)
