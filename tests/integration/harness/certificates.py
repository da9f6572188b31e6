"""Certificates of two authorities, for servers and clients that talk TLS in a test."""
import hashlib
import pathlib
import shutil
import subprocess
import tempfile
import time

from harness.program import BUILD

CACHE = BUILD / "test-certificates"
REUSE_S = 3600  # short against their validity of two days
DAY_S = 86400
CA_CONFIG = """[ca]
default_ca = test
[test]
database = {scratch}/index.txt
new_certs_dir = {scratch}
rand_serial = yes
default_md = sha256
policy = any
[any]
organizationName = optional
commonName = supplied
"""
CA_EXTENSIONS = "subjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid:always\nbasicConstraints=critical,CA:true\nkeyUsage=critical,keyCertSign,cRLSign"


def make(home, names):
    """Copies the files of generate() into `home`. Calls with the same names may get the same keys."""
    cached = CACHE / str(int(time.time() // REUSE_S)) / hashlib.sha256(pathlib.Path(__file__).read_bytes() + names.encode()).hexdigest()[:16]
    if not cached.exists():
        cached.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=cached.parent) as scratch:
            fresh = pathlib.Path(scratch, "files")
            fresh.mkdir()
            try:
                generate(fresh, names).rename(cached)
            except OSError:
                if not cached.exists():  # otherwise another process was faster
                    raise
    for file in cached.iterdir():
        shutil.copy(file, home)
    return pathlib.Path(home)


def sign(home: pathlib.Path, name: str, ca: str, starts_in_s: int = -DAY_S, days: int = 2) -> None:
    """Writes NAME.crt from NAME.csr and NAME.ext. It is backdated by default, because the wall clock can be set back."""
    start = time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + starts_in_s))
    issuer = "-selfsign" if name == ca else f"-cert {ca}.crt"
    command = f"ca -batch -notext {issuer} -keyfile {ca}.key -in {name}.csr -extfile {name}.ext -startdate {start} -days {days} -out {name}.crt"
    with tempfile.TemporaryDirectory() as scratch:
        pathlib.Path(scratch, "index.txt").touch()
        (config := pathlib.Path(scratch, "ca.cnf")).write_text(CA_CONFIG.format(scratch=scratch))
        subprocess.run(["openssl", *command.split(), "-config", config], cwd=home, check=True, capture_output=True, timeout=120)


def generate(home, names):
    """ca, server (for these names: "DNS:a,IP:..."), client (CN=client, O=testers), worker (a client of the names worker-1
    and spiffe://test/worker), other-ca, stranger (a client of other-ca): .crt and .key
    each; false-server.crt, of other-ca, goes with server.key."""

    def openssl(*args):
        subprocess.run(["openssl", *args], cwd=home, check=True, capture_output=True, timeout=120)

    def new_key(name):
        return "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", f"{name}.key"

    def signed(name, ca, extension, key=None, group=""):
        openssl("req", "-new", *(("-key", key) if key else new_key(name)), "-subj", f"{group}/CN={name}", "-out", f"{name}.csr")
        (home / f"{name}.ext").write_text(extension + "\n")
        sign(home, name, ca)

    for ca in ("ca", "other-ca"):
        signed(ca, ca, CA_EXTENSIONS)
    signed("server", "ca", f"subjectAltName={names}")
    signed("client", "ca", "extendedKeyUsage=clientAuth", group="/O=testers")
    signed("worker", "ca", "extendedKeyUsage=clientAuth\nsubjectAltName=DNS:worker-1,URI:spiffe://test/worker")
    signed("stranger", "other-ca", "extendedKeyUsage=clientAuth")
    signed("false-server", "other-ca", f"subjectAltName={names}", key="server.key")
    return home
