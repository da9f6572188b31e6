"""gRPC connections with streams that last: what an honest client does, and little more. One thread reads thousands of them, which grpcio could
not."""
import resource
import select
import socket
import time

from harness import h2

SERVICE = b"/grpc.election_agent.v1.Election/"
WINDOW = (1 << 31) - 1  # nobody has to be granted more in a run

IP_MINTTL = 21


def allow_files(count: int) -> None:
    """As many, for this process and for those that it starts from now on."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft < count:
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(count, hard), hard))


def vanish(connection: socket.socket) -> None:
    """From now on nothing that is sent to it is received or confirmed: to its peer it looks like a host without power."""
    # The kernel drops packets with a lower TTL than this. Unlike a socket filter, that needs no privilege.
    connection.setsockopt(socket.IPPROTO_IP, IP_MINTTL, 255)


class Link:
    """A connection."""

    def __init__(self, port: int, reads: bool = True) -> None:
        """`reads`: it takes more than the 64 KiB that every client takes."""
        self.socket = socket.create_connection(("127.0.0.1", port), 60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.pending = b""
        self.parts: dict[int, bytes] = {}  # of messages, by stream
        self.streams = 0
        self.ended = 0  # the number of streams that the agent has ended
        self.number = 0  # the user's
        self.socket.sendall(h2.PREFACE + h2.frame(h2.SETTINGS))
        if reads:
            self.go_on()

    def go_on(self) -> None:
        """From now on it takes everything."""
        self.socket.sendall(h2.frame(h2.SETTINGS, 0, 0, b"\0\4" + WINDOW.to_bytes(4, "big")) +
                            h2.frame(h2.WINDOW_UPDATE, 0, 0, (WINDOW - 65535).to_bytes(4, "big")))

    def open(self, method: str, message: bytes, last: bool = True) -> int:
        """A new stream, with its first message; its number."""
        stream = 2 * self.streams + 1
        self.streams += 1
        fields = h2.request(SERVICE + method.encode(), b"POST", h2.GRPC)
        self.socket.sendall(h2.frame(h2.HEADERS, h2.END_HEADERS, stream, fields) + self.data(stream, message, last))
        return stream

    @staticmethod
    def data(stream: int, message: bytes, last: bool = False) -> bytes:
        return h2.frame(h2.DATA, h2.END_STREAM if last else 0, stream, b"\0" + len(message).to_bytes(4, "big") + message)

    def send(self, stream: int, message: bytes) -> None:
        self.socket.sendall(self.data(stream, message))

    def end(self, stream: int) -> None:
        """A clean close of the client's side."""
        self.socket.sendall(h2.frame(h2.DATA, h2.END_STREAM, stream))

    def messages(self, stream: int, piece: bytes) -> list[bytes]:
        """Those that the stream's next piece completes: there may be several in a frame, and frames of one."""
        piece, found = self.parts.pop(stream, b"") + piece, []
        while len(piece) >= 5 and len(piece) >= (end := 5 + int.from_bytes(piece[1:5], "big")):
            found.append(piece[5:end])
            piece = piece[end:]
        if piece:
            self.parts[stream] = piece
        return found

    def read(self) -> list[tuple[int, bytes]]:
        """The messages that the next bytes complete, with their streams."""
        return self.take(self.socket.recv(16384))

    def take(self, piece: bytes) -> list[tuple[int, bytes]]:
        """The same of bytes that were read."""
        if not piece:
            raise ConnectionError("the agent closed a connection that was to stay")
        data, at, found = self.pending + piece, 0, []
        while len(data) - at >= 9:
            end = at + 9 + int.from_bytes(data[at:at + 3], "big")
            if end > len(data):
                break
            kind, flags = data[at + 3], data[at + 4]
            if kind == h2.DATA:
                stream = int.from_bytes(data[at + 5:at + 9], "big")
                found += [(stream, message) for message in self.messages(stream, data[at + 9:end])]
            elif kind == h2.HEADERS and flags & h2.END_STREAM:
                self.ended += 1
            elif kind in (h2.SETTINGS, h2.PING) and not flags & h2.ACK:
                self.socket.sendall(h2.frame(kind, h2.ACK, 0, data[at + 9:end] if kind == h2.PING else b""))
            at = end
        self.pending = data[at:]
        return found

    def close(self) -> None:
        self.socket.close()


class Crowd:
    """Many streams, over few connections or one each."""

    def __init__(self) -> None:
        self.links: dict[int, Link] = {}
        self.poll = select.epoll()
        self.told = 0

    def add(self, port: int, reads: bool = True) -> Link:
        link = Link(port, reads)
        self.links[link.socket.fileno()] = link
        self.poll.register(link.socket, select.EPOLLIN)
        return link

    def ready(self, timeout: float) -> list[Link]:
        """Those with something to read."""
        return [self.links[number] for number, _ in self.poll.poll(timeout, 1024)]

    def read(self, timeout: float) -> list[bytes]:
        """What has come by now, or within `timeout` seconds."""
        found = [message for link in self.ready(timeout) for _, message in link.read()]
        self.told += len(found)
        return found

    def hear(self, count: int, what: str, seconds: float = 60) -> None:
        """Until so many messages have come since `told` was 0."""
        end = time.monotonic() + seconds
        while self.told < count:
            if time.monotonic() > end:
                raise AssertionError(f"{self.told} of {count} heard {what} in {seconds:.0f} s")
            self.read(0.05)

    def count(self, count: int) -> None:
        """Until so many messages have come, which mostly come alone, each in a frame: looked at no closer, for the sake of the time."""
        buffer, told = bytearray(16384), 0
        while told < count:
            for number, _ in self.poll.poll(60, 1024):
                link = self.links[number]
                n = link.socket.recv_into(buffer)
                if n > 14 and not link.pending and buffer[3] == h2.DATA and n == 9 + int.from_bytes(buffer[:3], "big") == 14 + buffer[13]:
                    told += 1
                else:
                    told += len(link.take(bytes(buffer[:n])))

    def settle(self, seconds: float) -> None:
        """Answers pings, and leaves the agent the time to give back what it needed to begin."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.read(0.05)

    def close(self) -> None:
        self.poll.close()
        for link in self.links.values():
            link.close()
