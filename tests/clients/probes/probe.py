"""Reports the real clocks, timer and jitter of the Python library. test_client_clocks.py describes the protocol."""
import logging
import sys

from election_agent import Election, UnavailableError, _connections, _session, _timing

logging.disable()
for command in map(str.strip, sys.stdin):
    if command == "clocks":
        watch = _timing.Stopwatch()
        values = [watch._monotonic, watch._boot]
    elif command == "sleep":
        values = [_timing.Flag().wait(0.12)]
    else:
        config = Election("job", endpoints="unused.invalid")._config
        values = [_session.Session(config, _connections.pool, _session.Health(config.term)).failed(UnavailableError()) for _ in range(200)]
    print(*(value * 1000 for value in values), flush=True)
