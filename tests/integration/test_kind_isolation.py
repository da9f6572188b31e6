"""Election `billing/nightly` of the kind `default` and election `nightly` of the kind `billing` can belong to different teams."""
import json

import pytest

from harness.callers import Callers
from harness.redis_setup import on, servers  # noqa: F401

PATHS = {"web": "/election/default/billing%2F", "billing": "/election/billing/"}


@pytest.fixture(params=["embedded", "flat", "kind"])
def campaign(request, agents, servers, tmp_path):  # noqa: F811
    callers = Callers(tmp_path / "tokens", web="candidate default", billing="candidate billing", both="candidate *",
                      watchful="candidate billing\nobserver *")
    store = {} if request.param == "embedded" else on(servers(), REDIS_KEY_LAYOUT=request.param)
    agent = agents(AUTH_TOKENS_FILE=callers.path, **store).start()

    def call(caller, path):
        status, _, text = agent.http("POST", path, {"candidate": f"{caller}-host", "term": 60000}, callers.header(caller))
        return status, json.loads(text)

    return call


def test_a_token_for_one_kind_cannot_block_or_read_another(campaign):
    assert campaign("web", PATHS["billing"] + "nightly")[0] == 403
    for name, order in ("nightly", ["web", "billing"]), ("hourly", ["billing", "web"]):
        for caller in order:
            status, response = campaign(caller, PATHS[caller] + name)
            assert (status, response.get("leader")) == (200, f"{caller}-host"), response

    # Permission to read the other kind does not expose a team to it.
    assert campaign("web", PATHS["web"] + "daily")[1]["elected"]
    assert campaign("watchful", PATHS["billing"] + "daily")[1].get("elected")

    # A caller that may campaign under both names is still protected from a proxy that decodes %2F.
    assert campaign("billing", PATHS["billing"] + "weekly")[1]["elected"]
    status, response = campaign("both", PATHS["web"] + "weekly")
    assert status == 409 and "%2F" in response["message"]
