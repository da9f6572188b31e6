"""bench/writes.py, and the settings of the benchmarks' Redis servers."""
import re
import subprocess
import sys

from harness.previous import ROOT
from test_durability import compose_options


def test_the_benchmarks_use_the_shipped_redis_settings():
    script = "import common; print(*common.SHIPPED_REDIS, sep='\\n')"
    words = subprocess.check_output([sys.executable, "-Bc", script], cwd=ROOT / "bench", text=True, timeout=60).splitlines()
    shipped = dict(zip(compose_options()[::2], compose_options()[1::2]))
    del shipped["--protected-mode"]  # the benchmarks connect over loopback
    assert shipped.items() <= dict(zip(words[::2], words[1::2])).items()
    assert [file.name for file in (ROOT / "bench").rglob("*.py") if re.search(r"harness\.redis import .*Server", file.read_text())] == ["common.py"]
