"""The application beside the sidecar. It opens its port after STARTUP_S seconds.

GET / returns the pod's name, and GET /leads its leadership. GET /crash starts a crash loop. After GET /unready, GET / fails.
"""
import http.server
import os
import pathlib
import signal
import socket
import time
import urllib.error
import urllib.request

CRASHED = pathlib.Path("/dev/shm/crashed")  # /dev/shm belongs to the pod and survives a restart of the container
UNREADY = pathlib.Path("/dev/shm/unready")


def leads() -> bool:
    try:
        with urllib.request.urlopen(os.environ["ELECTOR_LEADER_URL"], timeout=2):
            return True
    except urllib.error.URLError:
        return False


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/crash":
            CRASHED.touch()
            os._exit(1)
        if self.path == "/unready":
            UNREADY.touch()
        self.send_response(503 if UNREADY.exists() else 200)
        self.end_headers()
        self.wfile.write((str(leads()) if self.path == "/leads" else socket.gethostname()).encode())


if CRASHED.exists():
    os._exit(1)
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
time.sleep(int(os.environ.get("STARTUP_S", 0)))
http.server.ThreadingHTTPServer(("", int(os.environ.get("PORT", 8080))), Handler).serve_forever()
