"""A TCP load balancer whose backends can fall silent, like a Service that still lists the pod of a lost node."""
import asyncio
import contextlib
import itertools
import socket
import threading

from harness.ports import free_port


class Relay:
    """`choices` yields the index of the backend port for each new connection. A backend whose index is in `silent` transfers nothing."""

    def __init__(self, *ports, host="127.0.0.1", port=None):
        self.ports, self.port = ports, port or free_port()
        self.url = f"http://{host}:{self.port}"
        self.choices = itertools.cycle(range(len(ports)))
        self.silent = set()
        self.accepted = self.open = 0
        self.sockets = contextlib.ExitStack()
        self.loop = asyncio.new_event_loop()
        self.server = self.loop.run_until_complete(asyncio.start_server(self.serve, host, self.port, backlog=4096))
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()

    async def serve(self, reader, writer):
        backend = next(self.choices)
        self.accepted, self.open = self.accepted + 1, self.open + 1
        with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(writer):
            upstream = await asyncio.open_connection("127.0.0.1", self.ports[backend])
            with contextlib.closing(upstream[1]):
                await asyncio.gather(self.copy(reader, upstream[1], backend), self.copy(upstream[0], writer, backend))
        self.open -= 1

    async def copy(self, reader, writer, backend):
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while data := await reader.read(65536):
                if backend not in self.silent:
                    writer.write(data)

    def go_down(self) -> None:
        """Acts like a host that is down: connections are silent, and attempts to connect get no response."""
        async def fill_backlog() -> None:
            address = self.server.sockets[0].getsockname()
            self.server.close()
            self.sockets.enter_context(socket.create_server(address, backlog=0))
            filler = self.sockets.enter_context(socket.socket())
            filler.setblocking(False)
            filler.connect_ex(address)

        self.silent.update(range(len(self.ports)))
        asyncio.run_coroutine_threadsafe(fill_backlog(), self.loop).result(30)

    def close(self):
        async def shut_down():
            self.server.close()
            tasks = asyncio.all_tasks() - {asyncio.current_task()}
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

        if not self.loop.is_closed():
            asyncio.run_coroutine_threadsafe(shut_down(), self.loop).result(30)
            self.loop.call_soon_threadsafe(self.loop.stop)
            self.thread.join()
            self.loop.close()
            self.sockets.close()
