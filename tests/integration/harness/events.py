"""curl on a stream of server-sent events."""
import json
import subprocess
import threading

from harness.agent import wait_for
from harness.program import NotYet


class Events:
    """What was told, as objects. Ends with `close`, or as a context."""

    def __init__(self, agent, path, *options):
        self.process = subprocess.Popen(["curl", "-sSN", *options, agent.url + path], stdout=subprocess.PIPE, text=True)
        self.told = []
        self.ids = []
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        name = None
        for line in self.process.stdout:
            key, _, value = line.rstrip("\n").partition(": ")
            if key == "id":
                self.ids.append(value)
            elif key == "event":
                name = value
            elif key == "data":
                event = json.loads(value)
                assert event["action"] == name
                self.told.append(event)

    def words(self):
        return [" ".join(x for x in (e["action"], e.get("election"), e["leader"]) if x) for e in list(self.told)]

    def wait(self, *words):
        wait_for(lambda: not self.reader.is_alive() or len(self.told) >= len(words) or NotYet(self.words()), words)
        assert self.words()[:len(words)] == list(words)
        return self

    def close(self):
        self.process.kill()
        self.process.wait()
        self.reader.join()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
