"""Spring WebFlux and sseclient follow the event streams of the sidecar and the agent. webflux/ is the Kotlin project."""
import json
import pathlib
import re
import shutil

import pytest

import apiserver
import pypi
from elector import Elector, pod
from harness import clock as clocks
from harness import sdk
from harness.agent import free_port
from kubeapi import KubeApi

pytestmark = pytest.mark.xdist_group("spring")  # Maven's local repository is shared.

PROJECT = pathlib.Path(__file__).parent / "webflux"
SOURCES = [PROJECT / "src/Follow.kt", sdk.ROOT / "examples/elector/Leader.kt"]
STARTUP = 120
BUFFER_BYTES = 300  # One event fits. Each keepalive takes a byte.
SSECLIENT = """
import json, sys, sseclient
for event in sseclient.SSEClient(sys.argv[1]):
    print("event", json.loads(event.data), flush=True)
"""


@pytest.fixture(scope="module")
def kotlin():
    def build(home):
        shutil.copy(PROJECT / "pom.xml", home)
        (home / "src").mkdir()
        for source in SOURCES:
            shutil.copy(source, home / "src")
        sdk.execute("mvn", "-B", "compile", "dependency:copy-dependencies", cwd=home,
                    MAVEN_OPTS=" ".join([*sdk.JVM, f"-Dmaven.repo.local={sdk.ROOT}/.deps/maven"]))

    home = sdk.cached("webflux", [PROJECT / "pom.xml", *SOURCES], build)
    return [*sdk.JAVA, "-cp", f"{home}/target/classes:{home}/target/dependency/*"]


@pytest.fixture
def sidecars(tmp_path):
    """sidecars(name) starts a sidecar that leads an election of its own, and sidecars(name, leader) one that follows."""
    api = KubeApi(port=free_port(), clock=clocks)
    (tmp_path / "kubeconfig").write_text(json.dumps(apiserver.kubeconfig(api, None, None)))
    started = []

    def start(name, leader=None):
        api.put(pod(name))
        leader = leader or name
        started.append(sidecar := Elector(tmp_path / name, name, tmp_path / "kubeconfig", election=leader))
        sidecar.start().wait_for(lambda: sidecar.leader == leader, f"{leader} to lead")
        return sidecar

    yield start
    for sidecar in started:
        sidecar.kill()
    api.close()


def lines(program, pattern):
    return [line for line in program.log if re.match(pattern, line)]


def prints(program, pattern):
    program.wait_for(lambda: lines(program, pattern), pattern, STARTUP)


def test_the_kotlin_example_leads_until_its_sidecar_hangs(bare_rig, kotlin, sidecars):
    def example(sidecar):
        program = bare_rig.spawn(*kotlin, "LeaderKt", ELECTOR_SSE_URL=sidecar.url + "sse", POD_NAME=sidecar.name)
        prints(program, "leader")
        return program

    stable = example(sidecars("stable"))
    interrupted = example(sidecar := sidecars("interrupted"))
    sidecar.pause()
    prints(interrupted, "not leader")
    sidecar.go_on()
    interrupted.wait_for(lambda: len(lines(interrupted, "leader")) == 2, "the reconnection", STARTUP)
    assert lines(stable, "(not )?leader") == ["leader"], "this stream has had no event for longer than the one that timed out"


@pytest.mark.parametrize("server", ["sidecar", "agent"])
def test_subscribers_outlast_more_keepalives_than_fit_into_their_buffer(bare_rig, kotlin, sidecars, clock, server):
    if server == "sidecar":
        # A leader would stop and resume at each jump, because it has not read its Lease in time.
        url = sidecars("follower", sidecars("stable").name).url + "sse"
    else:
        url = bare_rig.agent.url + "/election/default/job/events"
    subscribers = [bare_rig.spawn(*kotlin, "FollowKt", url, str(BUFFER_BYTES)),
                   bare_rig.spawn("python", "-c", SSECLIENT, url, **pypi.variables())]
    for subscriber in subscribers:
        prints(subscriber, "event")
    periods, days_per_period = 16, 1 if server == "sidecar" else 40
    for _ in range(periods * 24 + 12):
        clock.jump(3600 * days_per_period)  # Each jump causes one keepalive.
    if server == "agent":
        assert bare_rig.agent.json("POST", "/election/job", {"candidate": "a", "term": 600000})[1]["elected"]
    expected = 1 + periods if server == "sidecar" else 2
    for subscriber in subscribers:
        subscriber.wait_for(lambda s=subscriber: len(lines(s, "event")) == expected, f"{expected} events")
