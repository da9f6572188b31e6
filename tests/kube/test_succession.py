"""client-go's rules, electors and an agent's candidates on shared Leases: the short form of succession.py."""
import pytest

import clientgo
import succession
from harness.agent import VARIANT


@pytest.mark.skipif(VARIANT != "release", reason="mostly Python; runs in the release build")
def test_nobody_leads_while_another_one_does(tmp_path):
    assert succession.run(changes=6, elections=3, seed=6, folder=tmp_path) == []


def test_client_go_follows_its_rules(kube):
    """The counterpart itself: it takes what is free, waits for what is held, renews, and lets go."""
    told = []

    def member(name, **options):
        return clientgo.LeaderElector(kube, "job", name, lambda t: told.append((name, "leads", t)), lambda t: told.append((name, "over", t)),
                                      lease_duration=2, renew_deadline=1.0, retry_period=0.1, **options).start()

    def wait(count):
        succession.wait_for(lambda: len(told) >= count, f"{count} changes")

    first = member("a")
    wait(1)
    second = member("b", old=True)
    first.stop()  # lets go: the other need not wait
    wait(3)
    assert kube.get("Lease", "job")["spec"]["leaseTransitions"] == 1
    third = member("c")
    second.lock.cut = True
    wait(5)
    assert [t[:2] for t in told] == [("a", "leads"), ("a", "over"), ("b", "leads"), ("b", "over"), ("c", "leads")]
    assert told[4][2] - told[3][2] > 0.5, "it waits for the whole duration"
    second.stop()
    third.stop()
