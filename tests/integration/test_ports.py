"""The ports that the harness gives to servers."""
import socket

from harness.ports import BLOCK, BLOCKS, free_port


def test_a_port_is_reused_after_its_server_has_closed_but_not_while_it_listens():
    with socket.create_server(("127.0.0.1", free_port())) as server:
        port = server.getsockname()[1]
        assert port not in [free_port() for _ in range(BLOCK)]
        with socket.create_connection(("127.0.0.1", port)):
            server.accept()[0].close()  # the side that closes first stays in TIME_WAIT
    assert port in [free_port() for _ in range(BLOCK)]


def test_no_block_has_the_port_that_browsers_reject():
    assert [first for first in BLOCKS if first <= 10080 < first + BLOCK] == []
