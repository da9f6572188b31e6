"""A web service with a scheduler and shards. tests/integration/harness/replicas.py describes its settings and output."""
import http.server
import logging
import os
import signal
import threading
import time

from election_agent import Election, ElectionError, Shards


def work(name, lease):
    while True:
        at = time.monotonic_ns()
        if not lease.is_valid():
            return
        os.write(1, f"work {name} {lease.fencing_token} {os.getpid()} {at}\n".encode())
        lease.wait(0.1)


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            leader = election.leader()
        except ElectionError:
            leader = None
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"%d" % (leader.fencing_token if leader else 0))

    def log_message(self, *_):
        pass


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
logging.basicConfig(level=logging.WARNING)
term = int(os.environ["TERM_MS"]) / 1000
election, shards = Election("scheduler", term=term), Shards("tenants", 3, term=term, fail_back_delay=600)
election.supervise(lambda lease: work("scheduler", lease))
shards.supervise(work)
server = http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
signal.sigwait([signal.SIGTERM])
election.close()
shards.close()
