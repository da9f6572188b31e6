"""electctl, run once and waited for."""
import json
import os
import subprocess

from harness import clock
from harness.program import BUILD, SANITIZER, SLOW

YES, NO, WRONG_USE, UNREACHABLE = range(4)


def advance_until_exit(process, seconds):
    if seconds:
        end = clock.current.monotonic() + seconds
        while process.poll() is None and clock.current.monotonic() < end:
            clock.current.advance(clock.STEP_S)


class Electctl:
    def __init__(self, *agents):
        self.host = ",".join(f"127.0.0.1:{agent.http_port}" for agent in agents)

    def run(self, *words, host=None, advance=0, **env):
        """(exit code, standard output, standard error). The test's clock advances while it runs, by at most `advance` seconds."""
        with subprocess.Popen([BUILD / "electctl", *map(str, words)], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                              env={**os.environ, **clock.environment(), "ELECTCTL_HOST": host or self.host, **env}) as process:
            try:
                advance_until_exit(process, advance)
                out, err = process.communicate(timeout=30 * SLOW)
            finally:
                process.kill()
        assert not SANITIZER.search(err), err
        return process.returncode, out, err

    def json(self, *words, **options):
        code, out, err = self.run(*words, "-o", "json", **options)
        assert err == "" and out.count("\n") == 1, (out, err)
        return code, json.loads(out)
