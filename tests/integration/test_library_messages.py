"""libelection prints its fatal errors, and its messages contain the user's paths unchanged."""
import os
import signal
import subprocess

import pytest

from harness.electctl import Electctl
from harness.program import BUILD
from harness.ports import free_port


def test_the_shared_library_prints_a_fatal_error(tmp_path):
    source = tmp_path / "no_random.c"
    source.write_text("#include <errno.h>\nlong getrandom(void *p, unsigned long n, unsigned f) { errno = ENOSYS; return -1; }\n")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", tmp_path / "no_random.so", source], check=True)
    env = {**os.environ, "LD_PRELOAD": str(tmp_path / "no_random.so"), "ASAN_OPTIONS": "verify_asan_link_order=0:handle_abort=0"}
    command = ["sh", "-c", 'ulimit -c 0; exec "$@"', "sh", BUILD / "example-minimal", "a", f"redis://127.0.0.1:{free_port()}"]
    done = subprocess.run(command, env=env, cwd=tmp_path, capture_output=True, text=True, timeout=60)
    assert done.returncode == -signal.SIGABRT and "cannot get random bytes from the kernel\n" in done.stderr, done


@pytest.mark.parametrize("command", [("run", "job", "--", "true"), ("elect", "info", "job")], ids=["run", "info"])
@pytest.mark.parametrize("path", ["secrets/redis_tls_ca", "certs/redis.tls.ca", "redis_tls_ca"])
def test_electctl_reports_a_file_name_unchanged(command, path):
    words = command.index("job")
    code, _, err = Electctl().run(*command[:words], "--store", f"rediss://127.0.0.1:{free_port()}", "--tls-ca", path, *command[words:])
    assert code != 0 and f'TLS: cannot load CA file "{path}"' in err, err
