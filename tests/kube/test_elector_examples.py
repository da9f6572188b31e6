"""Runs the examples of docs/guides/sidecar.md against real electors, and checks the variables in --help."""
import os
import pathlib
import re
import subprocess
import sys

import pytest

from elector import BUILD, SLOW, wait_for
from harness import sdk
from harness.program import Program

ROOT = pathlib.Path(__file__).resolve().parents[2]
EXAMPLES = ROOT / "examples" / "elector"


def i_lead(elector, name=None):
    env = {**os.environ, "ELECTOR_GET_URL": elector.url, "POD_NAME": name or elector.name}
    return subprocess.run([str(EXAMPLES / "i-lead.sh")], env=env, capture_output=True, timeout=20 * SLOW).returncode


class Application(Program):
    """An example that follows /sse, as the pod of its elector."""

    def __init__(self, command, elector):
        super().__init__()
        self.run(*command, env={**os.environ, "ELECTOR_SSE_URL": elector.url + "sse", "POD_NAME": elector.name}, stderr=subprocess.DEVNULL)

    def says(self, *words):
        """First of all this; an elector that is going may still have told who leads now."""
        self.wait_for(lambda: self.log[:len(words)] == list(words), words)


@pytest.fixture(params=[[sys.executable, str(EXAMPLES / "leader.py")], ["node", str(EXAMPLES / "leader.mjs")]],
                ids=["python", "javascript"])
def applications(request):
    made = []

    def make(elector):
        made.append(Application(request.param, elector))
        return made[-1]

    yield make
    for application in made:
        if application.running():
            application.kill()


@pytest.mark.repetition(quick="python")
def test_an_application_hears_that_it_leads_and_that_it_leads_no_more(kube, electors, applications):
    first = electors(kube, "pod-0", strategy="renew")
    wait_for(first.leads, "it leads")
    second = electors(kube, "pod-1", strategy="renew")
    one, other = applications(first), applications(second)
    one.says("pod-0 acquired leadership")
    other.says("leader: pod-0")
    first.stop()
    one.says("pod-0 acquired leadership", "lost leadership")
    other.says("leader: pod-0", "pod-1 acquired leadership")
    second.kill()  # an application that cannot reach its elector must stop, too
    other.says("leader: pod-0", "pod-1 acquired leadership", "lost leadership")
    one.interrupt()
    other.interrupt()


def test_the_shell_example_tells_leading_from_following_and_from_not_knowing(kube, electors):
    kube.fault(status=503)
    first = electors(kube, "pod-0")
    assert i_lead(first) == 2
    kube.heal()
    wait_for(first.leads, "it leads")
    second = electors(kube, "pod-1")
    wait_for(lambda: second.leader == "pod-0", "the other knows")
    assert (i_lead(first), i_lead(second)) == (0, 1)
    assert i_lead(first, "pod") == 1, "the beginning of a name is not the name"
    first.kill()
    assert i_lead(first) == 2


COMPILED = {
    "c": ("leader.c", lambda source, out: ["cc", "-Wall", "-Wextra", "-Werror", source, "-o", out / "leader", "-lcurl"], lambda out: [out / "leader"]),
    "java": ("Leader.java", lambda source, out: ["javac", "-Xlint:all", "-Werror", "-d", out, source], lambda out: ["java", "-cp", out, "Leader"]),
    "go": ("leader.go", lambda source, out: [sdk.go(), "build", "-o", out / "leader", source], lambda out: [out / "leader"]),
}


@pytest.mark.parametrize("language", [pytest.param(language, marks=[] if language == "c" else pytest.mark.thorough)
                                      for language in COMPILED if language != "java" or sdk.has_jdk()])
def test_an_example_that_asks_tells_whether_its_pod_leads(kube, electors, tmp_path, language):
    name, compiler, command = COMPILED[language]
    subprocess.run(compiler(EXAMPLES / name, tmp_path), check=True)
    elector = electors(kube, "pod-0")
    wait_for(elector.leads, "it leads")

    def says(pod):
        env = {**os.environ, "ELECTOR_GET_URL": elector.url, "POD_NAME": pod}
        return subprocess.run(command(tmp_path), env=env, capture_output=True, text=True, check=True, timeout=20 * SLOW).stdout

    wait_for(lambda: says("pod-0") == "leader\n", "an answer in time", 30)  # a busy machine may keep it waiting for more than its limit
    assert says("pod") == "not leader\n"
    kube.fault(verb="create", status=503)
    kube.remove("Lease", "the-election")
    wait_for(lambda: elector.leader == "", "a vacancy")
    assert says("") == "not leader\n", "an empty name must not match a vacancy"
    elector.kill()
    assert says("pod-0") == "not leader\n"


def test_every_flag_has_the_variable_that_the_reference_describes():
    """test_manuals.py checks that the man page has every flag."""
    told = subprocess.run([str(BUILD / "elector"), "--help"], capture_output=True, text=True, check=True).stdout
    flags = re.findall(r"^  --([a-z-]+)=.*\n      .*\n      (ELECTOR_[A-Z_]+)\b", told, re.M)
    assert len(flags) >= 10
    for flag, variable in flags:
        assert variable == "ELECTOR_" + flag.upper().replace("-", "_")
