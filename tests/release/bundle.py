"""The bundle in roots without a C library. EA_TEST_ARCHITECTURES lists the architectures (default: amd64)."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import ssl
import subprocess
import sys
import tarfile
import uuid

import pytest

from archives import ROOT, bundle_file, kubeconfig, run, unpack
from harness import certificates
from harness.ports import free_port
from harness.postgres import PASSWORD, Postgres
from harness.program import Program
from harness.redis import Server
from images import USER, Image, compile_c, private_network

sys.path.insert(0, str(ROOT / "tests/kube"))

from kubeapi import KubeApi  # noqa: E402

pytestmark = [pytest.mark.thorough, pytest.mark.skipif(os.geteuid() != 0, reason="only root can change the root directory")]
CA_FILES = {"debian": "/etc/ssl/certs/ca-certificates.crt", "alpine": "/etc/ssl/cert.pem", "rhel": "/etc/pki/tls/certs/ca-bundle.crt",
            "bundled": "/opt/election-agent/share/ca-certificates.crt"}
STORES = ("postgres", "redis", "kubernetes")
RUN_UNDER_EXEC = ("election-agent", "exec", "--", "electctl", "run")
HOME_BUNDLE = "/home/app/my tools/election-agent"
UNTRUSTED = "certificate verify failed|unable to get local issuer"


@pytest.fixture(scope="module", params=os.environ.get("EA_TEST_ARCHITECTURES", "amd64").split())
def architecture(request):
    return request.param


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    return certificates.make(tmp_path_factory.mktemp("pki"), "DNS:store.test,DNS:store,DNS:listed.invalid")


@pytest.fixture(scope="module")
def base(architecture, tmp_path_factory):
    return Image(tmp_path_factory.mktemp("base")).create(bundle_file(architecture), architecture)


@pytest.fixture(scope="module")
def urls(base, pki, tmp_path_factory):
    """Starts the stores. It follows `base`, because building the bundle needs the machine's network."""
    certificate, key, port = pki / "server.crt", pki / "server.key", free_port()
    with private_network(), Postgres() as database, contextlib.ExitStack() as cleanup:
        database.write("data/pg_hba.conf", "hostssl all all 127.0.0.1/32 scram-sha-256\n")
        database.use_tls(certificate, key).start()
        cleanup.callback(Server(tmp_path_factory.mktemp("redis"), "--tls-port", str(port), "--tls-cert-file", certificate,
                                "--tls-key-file", key, "--tls-auth-clients", "no").start().stop)
        kube = KubeApi(cert=certificate, key=key)
        cleanup.callback(kube.close)
        yield {"postgres": database.url().replace("127.0.0.1", "store.test") + "?sslmode=verify-full&channel_binding=require",
               "redis": f"rediss://store.test:{port}", "kubernetes": f"https://store.test:{kube.port}"}


@pytest.fixture
def image(base, urls, tmp_path):
    return base.copy(tmp_path / "root")


@pytest.fixture
def trusting(image, pki):
    image.write(CA_FILES["debian"], (pki / "ca.crt").read_text())
    return image


def configure_store(image, url):
    """Returns the agent's variables."""
    if not url.startswith("https:"):
        return {"EA_STORE": url}
    image.write("/etc/kubeconfig", kubeconfig(url))
    return {"EA_DRIVER": "kubernetes", "EA_KUBE_IN_CLUSTER": "false", "EA_KUBE_CONFIG": "/etc/kubeconfig"}


def environment(done):
    assert done.returncode == 0, done.stderr
    return dict(line.split("=", 1) for line in done.stdout.splitlines())


def check_elects(image, url, **variables):
    done = image.run(*RUN_UNDER_EXEC, "--wait=30s", uuid.uuid4().hex, "--", "env", **configure_store(image, url), **variables)
    assert int(environment(done)["ELECTION_TOKEN"]) > 0


def check_rejects(image, url, cause, **variables):
    command = image.launch(*RUN_UNDER_EXEC, "--verbose", "rejected", "--", "env", **configure_store(image, url), **variables)
    container = Program().run(*command, start_new_session=True)
    try:
        container.wait_for(lambda: re.search(cause, container.output), "the connection to fail")
    finally:
        if container.running():
            os.killpg(container.pid, signal.SIGKILL)
        container.ended()
    assert "ELECTION_TOKEN" not in container.output


@pytest.mark.parametrize("store", STORES)
@pytest.mark.parametrize("system", CA_FILES)
def test_exec_elects_a_leader_with_dns_and_the_system_cas(image, urls, pki, system, store):
    image.write(CA_FILES[system], (pki / "ca.crt").read_text())
    check_elects(image, urls[store])


@pytest.mark.parametrize("store", STORES)
def test_server_that_the_image_does_not_trust_is_rejected(image, urls, pki, store):
    image.write(CA_FILES["rhel"], (pki / "other-ca.crt").read_text())
    image.write(CA_FILES["bundled"], (pki / "ca.crt").read_text())
    check_rejects(image, urls[store], UNTRUSTED)


def test_bundled_cas_do_not_replace_an_unreadable_file(image, urls, pki):
    image.write(CA_FILES["rhel"], (pki / "other-ca.crt").read_text()).chmod(0o600)
    image.write(CA_FILES["bundled"], (pki / "ca.crt").read_text())
    check_rejects(image, urls["redis"], UNTRUSTED)


@pytest.mark.parametrize("system, store, cause", [
    ("bundled", "postgres", "the system has no CA certificates"), ("rhel", "redis", UNTRUSTED), ("rhel", "kubernetes", "certificate file")])
def test_archive_does_not_search_for_cas_as_the_bundle_does(image, urls, pki, tmp_path, system, store, cause):
    programs = unpack("amd64", tmp_path) / "bin"
    run(ROOT / "deploy/image-root.sh", image.directory, programs / "election-agent", programs / "electctl")
    (image.directory / CA_FILES["debian"].lstrip("/")).unlink()
    image.write(CA_FILES[system], (pki / "ca.crt").read_text())
    check_rejects(image, urls[store], cause, PATH="/usr/bin:/bin")


@pytest.mark.parametrize("store", ["postgres", "redis"])
def test_server_with_another_name_is_rejected(trusting, urls, store):
    check_rejects(trusting, urls[store].replace("store.test", "other.test"), "does not match host name|hostname mismatch")


@pytest.mark.parametrize("store", ["postgres", "redis"])
def test_ssl_cert_file_replaces_the_system_cas(trusting, urls, pki, store):
    trusting.write("/other.crt", (pki / "other-ca.crt").read_text())
    check_rejects(trusting, urls[store], UNTRUSTED, SSL_CERT_FILE="/other.crt")


@pytest.mark.parametrize("store, host", [("postgres", "store"), ("redis", "listed.invalid")])
def test_electctl_finds_its_store_by_search_domain_or_hosts_file(trusting, urls, store, host):
    trusting.write("/etc/hosts", "127.0.0.1 listed.invalid\n")
    done = trusting.run("electctl", "run", "--store", urls[store].replace("store.test", host), "direct", "--", "env")
    assert "ELECTION_TOKEN" in environment(done)


@pytest.mark.parametrize("store", STORES)
def test_libraries_and_configuration_of_the_image_are_ignored(trusting, urls, store):
    for library in trusting.directory.glob("opt/election-agent/lib/*"):
        for directory in ("/app/lib", "/lib", "/usr/lib"):
            trusting.write(f"{directory}/{library.name}", "not for this loader")
    trusting.write("/etc/nsswitch.conf", "passwd: sss files\nhosts: files resolve [UNAVAIL=return] dns\n")
    for path in ("/usr/lib/ssl/openssl.cnf", "/etc/ssl/fips.cnf"):
        trusting.write(path, "openssl_conf = init\n[init]\nalg_section = algorithms\n[algorithms]\ndefault_properties = fips=yes\n")
    check_elects(trusting, urls[store], LD_LIBRARY_PATH="/app/lib")
    trusting.write("/etc/nsswitch.conf", "hosts: files [UNKNOWN=syntax] dns\n")
    check_elects(trusting, urls[store], OPENSSL_CONF="/etc/ssl/fips.cnf")


@pytest.mark.parametrize("program, added", [
    ("election-agent", {"ELECTION_ENDPOINTS", "ELECTION_PRIVATE_ENDPOINT", "ELECTION_BEARER", "ELECTCTL_HOST", "ELECTCTL_BEARER"}),
    ("electctl", {"ELECTION_TOKEN", "ELECTION_NAME", "ELECTION_CANDIDATE"})])
def test_only_the_command_gets_the_loader_variables(trusting, urls, program, added):
    compile_c("void _exit(int); __attribute__((constructor)) void fail(void) { _exit(99); }", trusting.directory / "lib/preload.so", "-shared", "-fPIC")
    trusting.write("/etc/ld.so.preload", "/lib/preload.so\n")
    variables = {"LD_PRELOAD": "/lib/preload.so", "LD_AUDIT": "/lib/preload.so", "LD_LIBRARY_PATH": "", "LDFLAGS": "-s", "LD": "gold",
                 "OPENSSL_CONF": "/app/openssl.cnf", "PATH": "/bin:/usr/local/bin"}
    words = ["run", "variables"] if program == "electctl" else ["exec"]
    done = trusting.run(program, *words, f"--store={urls['postgres']}", "--", "env", **variables)
    assert {name: value for name, value in environment(done).items() if name not in added} == variables
    assert "preload.so" not in done.stderr


def test_url_without_a_user_requires_a_passwd_entry(trusting, urls):
    command = ["electctl", "run", "--store", urls["postgres"].replace("//app:", "//:"), "user", "--", "env"]
    assert f"could not look up local user ID {USER}" in trusting.run(*command).stderr
    trusting.write("/etc/passwd", f"app:x:{USER}:{USER}::/:/bin/env\n")
    trusting.write("/etc/nsswitch.conf", "passwd: compat\n")
    assert "ELECTION_TOKEN" in environment(trusting.run(*command))


def test_named_time_zone_requires_the_tzdata_of_the_image(image):
    def schedule(zone):
        return image.run(*RUN_UNDER_EXEC, "--schedule", f"CRON_TZ={zone} 0 0 1 1 *", "job", "--", "env", EA_STORE="memory")

    assert "ELECTION_TOKEN" in environment(schedule("UTC"))
    missing = schedule("Asia/Tokyo")
    assert missing.returncode != 0 and "install tzdata" in missing.stderr
    with open("/usr/share/zoneinfo/Asia/Tokyo", "rb") as zone:
        image.write(zone.name, zone.read())
    assert "ELECTION_TOKEN" in environment(schedule("Asia/Tokyo"))


@pytest.mark.parametrize("directory", ["/opt/election-agent", HOME_BUNDLE])
def test_incomplete_copy_is_reported(image, directory):
    if directory == HOME_BUNDLE:
        image.move_bundle(directory)
    os.unlink(f"{image.directory}{directory}/libexec/electctl")
    done = image.run(f"{directory}/bin/electctl", "--version")
    assert done.returncode == 126 and f"cannot run {directory}/libexec/electctl: No such file" in done.stderr


@pytest.mark.parametrize("store", STORES)
def test_bundle_in_a_home_directory_verifies_tls_with_its_own_cas(image, urls, pki, store):
    top = image.move_bundle(HOME_BUNDLE)
    for program in ("election-agent", "electctl"):
        image.link(f"/home/app/bin/{program}", f"../my tools/election-agent/bin/{program}")
    for library in top.glob("lib/*"):
        image.write(f"/opt/election-agent/lib/{library.name}", "from another version")
    image.write(CA_FILES["bundled"], (pki / "ca.crt").read_text())
    variables = {"HOME": "/home/app", "PATH": "/home/app/bin:/bin", "LD_LIBRARY_PATH": "/opt/election-agent/lib"}
    check_rejects(image, urls[store], UNTRUSTED, **variables)
    image.write(f"{HOME_BUNDLE}/share/ca-certificates.crt", (pki / "ca.crt").read_text())
    check_elects(image, urls[store], **variables)


@pytest.mark.parametrize("directory", [HOME_BUNDLE, "/releases/12:30;1", "/opt/election-agent-2", "/app/é%s"])
def test_moved_bundle_runs_by_a_relative_path_and_keeps_the_environment(image, directory):
    image.move_bundle(directory)
    variables = {"PATH": "/bin", "LD_PRELOAD": "/lib/missing.so"}
    done = image.run(f".{directory}/bin/election-agent", "exec", "--store=memory", "--", "env", **variables)
    assert {name: value for name, value in environment(done).items() if not name.startswith("ELECT")} == variables
    assert "missing.so" not in done.stderr


def test_launcher_that_was_copied_alone_uses_the_default_directory(image):
    shutil.copytree(image.directory / "opt/election-agent/bin", image.directory / "app/bin")
    assert image.run("/app/bin/electctl", "--version").stdout.startswith("electctl ")


@pytest.mark.parametrize("directory", ["/opt/election-agent", HOME_BUNDLE])
def test_bundle_runs_without_proc(tmp_path, directory):
    image = Image(tmp_path).create(bundle_file("amd64"), "amd64")  # The emulation needs /proc.
    image.move_bundle(directory)
    assert run("chroot", tmp_path, f"{directory}/bin/electctl", "--version", timeout=120).startswith("electctl ")


def test_documented_extraction_keeps_process_names_and_hides_passwords(urls, pki, tmp_path):
    page = (ROOT / "docs/operations/install.md").read_text()
    recipe = re.search(r"```sh\n(tar -xzf \S+-bundle-.*?)```", page, re.S)[1]
    (tmp_path / recipe.split()[2]).symlink_to(bundle_file("amd64"))
    home = tmp_path / "my home"
    home.mkdir()
    url = urls["postgres"].replace("store.test", "127.0.0.1").replace("verify-full", "verify-ca")
    script = recipe + """exec electctl run names --store "$0" --tls-ca "$1" -- sh -c 'echo parent $PPID; exec sleep 600'"""
    program = Program().run("sh", "-ec", script, url, pki / "ca.crt", cwd=tmp_path, env={"HOME": str(home), "PATH": "/usr/bin:/bin"})
    try:
        supervisor = program.wait_for(lambda: re.search(r"parent (\d+)", program.output), "the command to start")[1]
        assert pathlib.Path(f"/proc/{program.pid}/comm").read_text() == "electctl\n"
        assert f":{PASSWORD}@" not in pathlib.Path(f"/proc/{program.pid}/cmdline").read_text()
        assert "electctl" not in pathlib.Path(f"/proc/{supervisor}/cmdline").read_text()
    finally:
        program.kill()


@pytest.mark.parametrize("content, error", [(b"\xff/etc/ld.so.preload\0" * 2, ""), (b"/usr/lib/ld.so.preload\0", "not found"),
                                            (b"/etc/ld.so.preload.d\0", "still present")], ids=["twice", "absent", "longer"])
def test_edit_of_the_loader_fails_unless_it_applies(tmp_path, content, error):
    loader = tmp_path / "loader"
    loader.write_bytes(content)
    done = subprocess.run([ROOT / "tools/bundle/disable_preload.sh", loader], capture_output=True, text=True, timeout=60)
    assert done.returncode == bool(error) and error in done.stderr
    assert loader.read_bytes() == (content if error else content.replace(b"/etc", b"\0etc"))


def test_extraction_keeps_the_directories_of_the_image(architecture, tmp_path):
    with tarfile.open(bundle_file(architecture)) as bundle:
        outside = [name for name in bundle.getnames() if not name.startswith("opt/election-agent")]
        assert outside == ["usr/local/bin/electctl", "usr/local/bin/election-agent"]
        assert {(member.uid, member.gid, member.mode) for member in bundle} == {(0, 0, 0o644), (0, 0, 0o755)}
    for name in ("var/opt", "usr/local/bin"):
        (tmp_path / name).mkdir(parents=True)
        (tmp_path / name).chmod(0o2775)
    (tmp_path / "opt").symlink_to("var/opt")
    run("tar", "-xzf", bundle_file(architecture), "-C", tmp_path)
    assert (tmp_path / "var/opt/election-agent/bin/electctl").exists()
    assert {(tmp_path / name).stat().st_mode & 0o7777 for name in ("opt", "usr/local/bin")} == {0o2775}


def test_every_package_has_a_version_and_a_license(base):
    top = base.directory / "opt/election-agent"
    packages = re.findall(r"^(\S+) \d\S* \S+ \d\S*$", (top / "VERSIONS").read_text(), re.M)
    assert {"libc6", "libssl3", "libpq5", "libcurl4", "libgnutls30", "libuv1-dev", "node-llhttp", "ca-certificates"} <= set(packages)
    assert {file.name for file in (top / "licenses").iterdir()} == {*packages, "README", "common-licenses"}
    for package in packages:
        for text in re.findall(r"/usr/share/(common-licenses/[\w.-]*\w)", (top / "licenses" / package).read_text()):
            assert (top / "licenses" / text).exists(), package


def test_syft_finds_every_package(architecture, tmp_path):
    syft = ROOT / ".deps/syft/bin/syft"
    if not syft.exists():
        pytest.skip("Syft is not installed; run tools/deps.sh portable")
    run("tar", "-xzf", bundle_file(architecture), "-C", tmp_path)
    report = run(syft, f"dir:{tmp_path}", "--override-default-catalogers=image", "--output=json", timeout=300,
                 env={"HOME": str(tmp_path), "SYFT_CHECK_FOR_APP_UPDATE": "false"})
    found = [[one["name"], one["version"], one["metadata"]["source"], one["metadata"]["sourceVersion"]]
             for one in json.loads(report)["artifacts"] if one["type"] == "deb"]
    assert sorted(found) == [line.split() for line in (tmp_path / "opt/election-agent/VERSIONS").read_text().splitlines()[1:]]


def test_bundled_cas_are_loadable(base):
    assert len(ssl.create_default_context(cafile=f"{base.directory}{CA_FILES['bundled']}").get_ca_certs()) > 100
