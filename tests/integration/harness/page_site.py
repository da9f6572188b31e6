"""What the status page's tests share: an agent on each kind of store, and candidates for it."""
import contextlib

import pytest

from harness.agent import wait_for
from harness.events import Events
from harness.postgres import Postgres

TERM_MS = 600000


@pytest.fixture(params=["embedded", "postgres"])
def store(request, agents):
    """Starts agents on one store. `store.postgres` is its server, or None."""
    with contextlib.ExitStack() as stack:
        postgres = stack.enter_context(Postgres().start()) if request.param == "postgres" else None

        def start(name="agent", **settings):
            agent = agents(name, **({"DRIVER": None, "STORE": postgres.url()} if postgres else {}), **settings).start()
            stack.callback(agent.stop)
            return agent

        start.postgres = postgres
        yield start


def campaign(agent, election, candidate, term=TERM_MS, **more):
    return agent.json("POST", f"/election/{election}", {"candidate": candidate, "term": term, **more})[1]


def leader(agent, election="job"):
    return agent.json("GET", f"/election/{election}")[1]["leader"]


def waiting(agent, candidate, priority=1):
    """A Hold stream for the election `job`, which has a leader."""
    stream = Events(agent, f"/election/default/job/hold?candidate={candidate}&term={TERM_MS}&priority={priority}", "-X", "POST")
    wait_for(lambda: stream.told, f"{candidate} to wait")
    return stream


def stop_when_drained(agent, candidate):
    """Acts as a leader of `job` that renews by request."""
    wait_for(lambda: agent.json("PATCH", "/election/job", {"leader": candidate, "term": TERM_MS})[0] == 409, "the drain")
    assert agent.json("DELETE", "/election/job", {"leader": candidate})[0] == 200


def intercept(page, script):
    """Runs `script` before each request of the page, with `url`, `method` and `body`. It may return a response."""
    page.driver.execute_script("""const real = fetch;
        window.fetch = async (url, options) => {
            const { method } = options, body = JSON.parse(options.body ?? 'null');
            %s
            return real(url, options);
        };""" % script)
