"""Compares the real clocks, timers and jitter, which the scenarios replace or bypass, with this process's clocks.

A probe prints one line of milliseconds for each command. `clocks` reads the monotonic clock and the boot clock, `sleep` waits for 120 ms,
and `jitter` draws 200 delays between 100 and 200 ms. Go has the same checks in its unit tests, which can reach its private functions.
"""
import subprocess
import time

import pytest

from harness import sdk
from harness.program import Program, wait_for
from scenario import HERE, after_a_suspend, java_program

RESOLUTION_MS = 25  # /proc/uptime counts hundredths of a second, and Java extrapolates from it


def boot_ms():
    return time.clock_gettime(time.CLOCK_BOOTTIME) * 1000


@pytest.mark.parametrize("language", ["python", "typescript", "java"])
def test_the_real_clocks_timer_and_jitter(bare_rig, language):
    command = java_program("electionagent.client.Probe") if language == "java" else \
        sdk.program(language, HERE / "probes" / ("probe.py" if language == "python" else "probe.mjs"))
    prefix, suspended_ms = after_a_suspend()
    probe = Program().run(*prefix, *command, stdin=subprocess.PIPE, env=sdk.environment(), start_new_session=True)
    bare_rig.programs.append(probe)

    def ask(line):
        """Returns the values, and this process's boot clock before and after them."""
        count, before = len(probe.log), boot_ms()
        print(line, file=probe.process.stdin, flush=True)
        wait_for(lambda: len(probe.log) > count, f"the response to {line}")
        return [float(value) for value in probe.log[count].split()], before, boot_ms()

    delays = ask("jitter")[0]
    assert 100 <= min(delays) < 120 and 180 < max(delays) <= 200

    first = ask("clocks")
    _, before, after = ask("sleep")
    assert after - before >= 119
    last = ask("clocks")
    for (_, boot), before, after in (first, last, ask("clocks")):  # Java extrapolates the third reading
        assert before - RESOLUTION_MS <= boot - suspended_ms <= after + RESOLUTION_MS
    assert last[1] - first[2] - 1 <= last[0][0] - first[0][0] <= last[2] - first[1] + 1
    probe.process.stdin.close()
    assert probe.ended() == 0, probe.output


def test_the_remaining_time_falls_at_the_rate_of_real_time(rig):
    leader = rig.leader(fake_clock=None)
    first = boot_ms(), leader.query()["remaining"], boot_ms()
    time.sleep(0.1)
    last = boot_ms(), leader.query()["remaining"], boot_ms()
    assert last[0] - first[2] - 2 * RESOLUTION_MS <= first[1] - last[1] <= last[2] - first[0] + 2 * RESOLUTION_MS
