"""Renewals are retried promptly however long the outage has lasted. The languages run together, because the retries take real time."""
import pytest

from fault_proxy import FaultProxy, forward, replace
from harness import sdk
from harness.program import wait_for
from harness.shard_workers import VARIANTS, Group
from scenario import fake_clock

pytestmark = pytest.mark.thorough

TERM = 3600000
FAILURES = 14  # if the backoff kept doubling, these would take about 13 minutes
unavailable = replace(412, '{"code":"UNAVAILABLE","message":"store unavailable"}')


def test_the_backoff_of_leaders_and_members_is_capped(bare_rig):
    rig, outages = bare_rig, {}

    def fail_from_now_on(name, proxy, method, path):
        failed = outages[name] = []
        proxy.default = lambda exchange: (failed.append(1) or unavailable if exchange.command == method and exchange.path.startswith(path) else forward)(exchange)

    def new_proxy():
        proxies.append(FaultProxy(rig.agent))
        return proxies[-1]

    proxies = []
    try:
        for language in sdk.LANGUAGES:
            proxy = new_proxy()
            leader = rig.leader(proxy, command=sdk.adapter_command(language), election=language, term=TERM, **fake_clock(language))
            fail_from_now_on(f"the {language} leader", proxy, "PATCH", "/election/")
            leader.advance(TERM * 2 // 5)
        with Group([], term=TERM, count=1) as group:
            for variant in VARIANTS:
                proxy = new_proxy()
                proxy.faults["POST"] = [forward]  # the first Assign, which gives the member its slot
                fail_from_now_on(f"the {variant} member", proxy, "POST", "/groups/")
                group.worker(variant).join(endpoints=proxy.url)
            for name, failed in outages.items():
                wait_for(lambda: len(failed) >= FAILURES, f"the retries of {name}", 20)
    finally:
        for proxy in proxies:
            proxy.kill()
