"""A short round of linearizability.py on each store, and the tests of its checker."""
import pytest

import linearizability
from deployments import STORES, RedisQuorum
from harness.program import SEED, VARIANT

pytestmark = pytest.mark.skipif(VARIANT != "release", reason="needs many histories in a short time; runs in the release build")


@pytest.mark.parametrize("store", STORES)
def test_histories_match_the_model_of_the_store(store: str) -> None:
    checker = linearizability.run_round(STORES[store], SEED, seconds=0, elections=4, longest_fault_s=0.5)
    print(checker.summary())
    assert not checker.violations(), "\n".join(checker.violations()[:3])


class SeparatePrefixes(RedisQuorum):
    """Each agent elects its own leaders. The last calls of every history show that, without depending on a race."""

    def add_agent(self, **settings: object) -> None:
        super().add_agent(KEY_PREFIX="other" if self.agents else None, **settings)


def test_agents_with_different_key_prefixes_violate_the_weakest_model() -> None:
    with linearizability.checking(SeparatePrefixes, SEED, elections=1) as (_, checker):
        checker.wait_for(lambda: any("not linearizable" in violation for violation in checker.violations()), "a violation", 30)


def test_the_go_tests_of_the_checker_pass() -> None:
    linearizability.go("test", "-count=1", "-vet=off", ".")  # `make lint` runs vet
