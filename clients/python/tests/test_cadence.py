import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing

import pytest

from election_agent import Election, _cadence
from election_agent._cadence import Cadence
from election_agent._client import _decode
from election_agent._errors import ElectionError

PERIOD = 4.75

Start = Callable[..., list[Cadence]]


class FakeStopwatch:
    now = 0.0

    def __init__(self) -> None:
        self._began = self.now

    def elapsed(self) -> float:
        return self.now - self._began


@pytest.fixture
def start(monkeypatch: pytest.MonkeyPatch) -> Iterator[Start]:
    """Returns leases that have all been renewed twice at the same moment."""
    monkeypatch.setattr(_cadence, "Stopwatch", FakeStopwatch)
    monkeypatch.setattr(FakeStopwatch, "now", 0.0)
    with ExitStack() as stack:

        def start(
            count: int, endpoints: str = "http://a,http://b", term: float = 15
        ) -> list[Cadence]:
            config = Election("job", endpoints=endpoints, term=term)._config
            leases = [stack.enter_context(closing(Cadence(config))) for _ in range(count)]
            for lease in 2 * leases:
                lease.plan(0, is_private=True)
            return leases

        yield start
    assert not _cadence._all


def rejection(status: int, body: bytes = b"") -> ElectionError:
    with pytest.raises(ElectionError) as raised:
        _decode("http://a", "PATCH", status, body, "")
    return raised.value


def group_sizes(leases: list[Cadence]) -> list[int]:
    return sorted(Counter(lease.interval for lease in leases).values())


def test_the_first_renewal_does_not_wait() -> None:
    lease = Cadence(Election("job", endpoints="http://a")._config)
    assert lease.batch_wait_ms == 0 and 4.5 <= lease.interval <= 4.95


def test_a_single_lease_waits_but_is_never_early(start: Start) -> None:
    [lease] = start(1)
    assert lease.batch_wait_ms == 250 and 4.5 <= lease.interval <= PERIOD


def test_groups_have_at_most_24_members(start: Start) -> None:
    leases = start(50)
    assert group_sizes(leases) == [2, 24, 24]
    assert all(lease.batch_wait_ms == 250 and lease.interval <= PERIOD for lease in leases)


def test_a_new_lease_takes_a_free_place(start: Start) -> None:
    leases = start(25)
    leases.pop(1).close()
    assert group_sizes(leases + start(1)) == [1, 24]


def test_only_leases_with_the_same_endpoints_and_term_share_a_group(start: Start) -> None:
    leases = start(2) + start(3, "http://b,http://a") + start(2, "http://a") + start(4, term=30)
    assert group_sizes(leases) == [2, 4, 5]


def test_short_terms_and_local_elections_form_no_groups(start: Start) -> None:
    leases = start(3, term=4.9) + start(3, "local://")
    assert group_sizes(leases) == 6 * [1] and not any(lease.batch_wait_ms for lease in leases)


def test_long_terms_wait_but_form_no_groups(start: Start) -> None:
    leases = start(3, term=81)
    assert group_sizes(leases) == 3 * [1] and all(lease.batch_wait_ms == 250 for lease in leases)
    assert group_sizes(start(3, term=80)) == [3]


def test_more_leases_than_the_groups_can_hold_do_not_wait(start: Start) -> None:
    leases = start(385)
    assert not any(lease.batch_wait_ms for lease in leases)
    leases.pop().close()
    for lease in leases:
        lease.plan(0, is_private=True)
    assert group_sizes(leases) == 16 * [24]


@pytest.mark.parametrize(
    ("count", "status", "body", "dissolves", "is_quiet"),
    [
        (24, 429, b'{"code":"EXHAUSTED"}', True, True),
        (24, 429, b"<html>", True, True),
        (24, 503, b"<html>", True, False),
        (24, 503, b'{"code":"LEAVING"}', False, False),
        (24, 502, b"<html>", False, False),
        (24, 412, b'{"code":"UNAVAILABLE"}', False, False),
        (1, 429, b'{"code":"EXHAUSTED"}', False, False),
        (1, 503, b"<html>", False, False),
    ],
)
def test_a_rate_limit_dissolves_the_groups(
    start: Start, count: int, status: int, body: bytes, dissolves: bool, is_quiet: bool
) -> None:
    leases = start(count)
    assert leases[0].failed(rejection(status, body)) == is_quiet
    for lease in leases:
        lease.plan(0, is_private=True)
    assert group_sizes(leases) == (count * [1] if dissolves else [count])
    assert {lease.batch_wait_ms for lease in leases + start(1)} == {0 if dissolves else 250}


def test_a_group_at_a_shared_agent_grows_slowly_and_ends_at_a_limit(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def renew_all(sent: float) -> None:
        monkeypatch.setattr(time, "monotonic", lambda: sent + 0.25)
        for lease in leases:
            lease.plan(sent, is_private=False)

    config = Election("job", endpoints="http://shared")._config
    with ExitStack() as stack:
        leases = [stack.enter_context(closing(Cadence(config))) for _ in range(6)]
        for burst in (-7, 0, 1):
            renew_all(burst * PERIOD)
        assert group_sizes(leases) == [1, 1, 1, 3]
        for burst in range(2, 5):
            renew_all(burst * PERIOD)
            assert all(lease.batch_wait_ms for lease in leases)
            leases[1].report(burst * PERIOD, succeeded=True)
            monkeypatch.setattr(time, "monotonic", lambda at=burst: at * PERIOD + 0.5)
            leases[5].report(burst * PERIOD, succeeded=True)  # an applicant
        renew_all(5 * PERIOD)
        assert not any(lease.batch_wait_ms for lease in leases)


def test_former_members_renew_early_once(start: Start) -> None:
    leases = start(48)
    leases[0].failed(rejection(429))
    for lease in leases:
        lease.plan(0, is_private=True)
    assert min(lease.interval for lease in leases) < PERIOD / 2
    for lease in leases:
        lease.plan(0, is_private=True)
    assert all(4.5 <= lease.interval <= 4.95 for lease in leases)


def test_a_rate_limit_is_reported_a_term_after_the_groups_have_ended(start: Start) -> None:
    lease, _ = start(2)
    assert lease.failed(rejection(429))
    FakeStopwatch.now += 14.9
    assert lease.failed(rejection(429))
    FakeStopwatch.now += 0.2
    assert not lease.failed(rejection(429))
