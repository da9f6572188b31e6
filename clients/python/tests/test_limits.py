"""The limits on a blocked event loop and on a line of an event stream."""

import asyncio
from collections.abc import Callable
from contextlib import closing
from unittest.mock import Mock

import pytest

from election_agent import _http
from election_agent._asyncio import _Bridge
from election_agent._timing import Flag, Stopwatch


@pytest.mark.parametrize(
    ("closed", "limit", "expected"), [(False, 600, 600), (False, 1, 15), (True, 600, 15)]
)
def test_a_loop_has_at_least_a_term_to_respond_and_no_more_once_it_is_closed(
    monkeypatch: pytest.MonkeyPatch, closed: bool, limit: int, expected: int
) -> None:
    async def create() -> _Bridge:
        return _Bridge(Mock(term=15))

    with closing(asyncio.new_event_loop()) as loop:
        bridge = loop.run_until_complete(create())
        if closed:
            loop.close()
        assert bridge.is_responsive(limit)
        monkeypatch.setattr(Stopwatch, "elapsed", lambda _: expected - 0.1)
        assert bridge.is_responsive(limit)
        monkeypatch.setattr(Stopwatch, "elapsed", lambda _: expected)
        assert not bridge.is_responsive(limit)


def test_a_long_line_of_a_stream_is_not_buffered_whole() -> None:
    def request(receive: Callable[[bytes], object]) -> _http.Operation[None]:
        receive(b"HTTP/1.1 200 OK\r\n\r\n" + b"x" * 100_000 + b"\nnext\n")
        yield from ()

    lines = list(_http.lines(request, 60, Flag()))
    assert max(map(len, lines)) == 64 * 1024 and lines[-1] == b"next\n"
