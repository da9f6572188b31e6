"""http_hold_worker.py NAME ELECTION TERM_MS: a candidate that follows "Hold over HTTP" in docs/clients/protocol.md."""
import contextlib
import http.client
import itertools
import json
import os
import signal
import ssl
import sys
import threading
import time
import urllib.request

NAME, ELECTION, TERM_MS = sys.argv[1], sys.argv[2], int(sys.argv[3])
TRUST = ssl.create_default_context(cafile=os.environ["ELECTION_TLS_CA"])
NO_LEASE = ("0", 0)
NETWORK_ERRORS = (OSError, http.client.HTTPException)


class Worker:
    def __init__(self):
        self.lease = NO_LEASE  # fencing token and deadline
        self.url = None

    def request(self, method, suffix, timeout, **fields):
        request = urllib.request.Request(f"{self.url}/election/default/{ELECTION}{suffix}", json.dumps(fields).encode(),
                                         {"Authorization": f"Bearer {os.environ['ELECTION_BEARER']}"}, method=method)
        return urllib.request.urlopen(request, timeout=timeout, context=TRUST)

    def renew(self, token):
        sent = time.monotonic()
        with self.request("PATCH", "", TERM_MS / 6000, leader=NAME, token=token, term=TERM_MS) as response:
            self.lease = token, sent + json.load(response)["expires_in"] / 1000

    def hold(self):
        """Returns when the stream should move to the next agent. The agent renews every third of the term, so half a term of silence is a failure."""
        with self.request("POST", "/hold", TERM_MS / 2000, candidate=NAME, term=TERM_MS, token=self.lease[0]) as stream:
            for event in (json.loads(line[5:]) for line in stream if line.startswith(b"data:")):
                print(time.strftime("%H:%M:%S", time.gmtime()), event, file=sys.stderr)
                if event["action"] == "error" or event.get("code") == "SHUTDOWN":
                    return
                if event["action"] in ("elected", "renewed"):
                    self.renew(event["token"])
                else:
                    self.lease = NO_LEASE

    def campaign(self):
        for self.url in itertools.cycle(os.environ["ELECTION_ENDPOINTS"].split(",")):
            with contextlib.suppress(*NETWORK_ERRORS):
                self.hold()
            time.sleep(0.2)

    def run(self):
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        threading.Thread(target=self.campaign, daemon=True).start()
        while not signal.sigtimedwait([signal.SIGTERM], 0.2):
            token, deadline = self.lease
            if time.monotonic() < deadline - 1:
                print(f"working with token {token}", flush=True)
        with contextlib.suppress(*NETWORK_ERRORS):
            self.request("DELETE", "", 5, leader=NAME, token=self.lease[0]).close()
        os._exit(0)  # the other thread may be inside OpenSSL or a write to stderr


Worker().run()
