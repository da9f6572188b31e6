"""bench/writes.py, and the settings of the benchmarks' Redis servers."""
import re
import shutil
import subprocess
import sys

import pytest

from harness.previous import ROOT
from test_durability import compose_options


def test_the_benchmarks_use_the_shipped_redis_settings():
    script = "import common; print(*common.SHIPPED_REDIS, sep='\\n')"
    words = subprocess.check_output([sys.executable, "-Bc", script], cwd=ROOT / "bench", text=True, timeout=60).splitlines()
    shipped = dict(zip(compose_options()[::2], compose_options()[1::2]))
    del shipped["--protected-mode"]  # the benchmarks connect over loopback
    assert shipped.items() <= dict(zip(words[::2], words[1::2])).items()
    assert [file.name for file in (ROOT / "bench").rglob("*.py") if re.search(r"harness\.redis import .*Server", file.read_text())] == ["common.py"]


@pytest.mark.thorough
@pytest.mark.skipif(not shutil.which("etcd"), reason="etcd is not installed")
def test_the_comparison_with_etcd_measures_every_row():
    command = [sys.executable, "-B", ROOT / "bench/writes.py", "--only", "embedded", "--rounds", "1", "--seconds", "0.1"]
    rows = subprocess.check_output(command, text=True, timeout=500).strip().splitlines()[2:]
    assert [row.split(" | ")[0] for row in rows] == [
        "| Grants/s, 1 client", "| Grants/s, 100 clients", "| Checkpoint writes/s, 1 client", "| Checkpoint writes/s, 100 clients"]
