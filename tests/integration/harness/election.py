"""A program that uses libelection (election_rig.c): its events as lines, its commands on its standard input."""
import os
import subprocess
import threading
import time

from harness import clock
from harness.agent import Agent
from harness.program import BUILD, PATIENCE, SANITIZER, Program


class Node(Program):
    def __init__(self, servers, name, project="billing", **settings):
        urls = servers if isinstance(servers, str) else ",".join(server.url for server in servers)
        super().__init__()
        self.name = name
        self.lines = []  # (microseconds of CLOCK_BOOTTIME, text)
        self.errors = ""
        self.run(BUILD / "tests/unit/client/election_rig", urls, project, name, *(f"{k}={v}" for k, v in settings.items()),
                 stdin=subprocess.PIPE, stderr=subprocess.PIPE, env={**os.environ, **clock.environment()})
        self.complaints = threading.Thread(target=self.read_errors, daemon=True)
        self.complaints.start()

    def hear(self, line):
        super().hear(line)
        at, _, text = line.partition(" ")
        if text == "run":  # before this line, it may reject its configuration and exit
            self.require_running()
        self.lines.append((int(at), text))

    def read_errors(self):
        for line in self.process.stderr:
            self.errors += line

    def final_output(self):
        if not self.running():
            self.complaints.join(PATIENCE)
        return super().final_output() + self.errors

    def find(self, begins, after=0):
        """The first line from number `after` on that begins so: (its number, time, text)."""
        for number, (at, text) in enumerate(list(self.lines)[after:], after):
            if text.startswith(begins):
                return number, at, text
        return None

    def wait(self, begins, after=0, seconds=15):
        return self.wait_for(lambda: self.find(begins, after), f"{self.name} to print {begins!r}", seconds)

    def advance_to(self, begins, after=0, seconds=60):
        """Like wait(), but advances the test's clock meanwhile."""
        return self.wait_for(lambda: self.find(begins, after), f"{self.name} to print {begins!r}", seconds, clock.current.wait_for)

    def token(self, after=0):
        """The fencing token of its next leadership."""
        return int(self.wait("start", after)[2].split()[1])

    def tell(self, command):
        self.write_line(command)

    def ask(self, command, answer, seconds=15):
        after = len(self.lines)
        self.tell(command)
        return self.wait(answer, after, seconds)[2]

    def leads(self):
        return self.ask("leader?", "leader ").split()[1] == "1"

    def last_led(self):
        """The last time at which the first leadership was seen to be valid. Its resolution is the `poll` setting."""
        at = int(self.wait("led_at ")[2].split()[1])
        assert at > 0, "the leadership ended before the first check"
        return at

    def callbacks(self):
        return [text for _, text in self.lines if text.split()[0] in ("start", "over", "returns", "stop", "stopped")]

    def end(self):
        """Asks it to end, if it still runs, and sees that it did so cleanly."""
        if self.running():
            self.go_on()
            self.tell("quit")
            code = self.ended()
            self.complaints.join()
            assert code == 0, (code, self.errors)
        assert not SANITIZER.search(self.errors), self.errors
        check_alternation(self)


class Agents:
    """On the way from nodes to their servers: an agent for each deployment, which has the settings that are the servers'."""

    SETTINGS = {"prefix": "KEY_PREFIX", "layout": "REDIS_KEY_LAYOUT", "mode": "REDIS_MODE"}
    WORDS = {"layout": ["flat", "kind"], "mode": ["single", "sharding", "cluster"]}

    def __init__(self, directory):
        self.directory = directory
        self.made = {}

    def way(self, urls, settings):
        """(the agent's address, what is left for the node to be told)."""
        own = {name: settings.pop(name) for name in self.SETTINGS if name in settings}
        env = {self.SETTINGS[name]: self.WORDS[name][value] if name in self.WORDS else value for name, value in own.items()}
        env = {"KEY_PREFIX": settings.get("project", "billing"), **env, "REDIS_URLS": urls}
        key = repr(sorted(env.items()))
        if key not in self.made:
            self.made[key] = Agent(self.directory / f"agent-{len(self.made)}", DRIVER="redis", LEASE_MIN_TERM="100ms", **env).start()
        return self.made[key].url, {**settings, "by": "agent"}

    def stop(self):
        for agent in self.made.values():
            agent.stop()


def check_alternation(node):
    """start, (over), stop, start... with one token each."""
    running = None
    for text in node.callbacks():
        word, token = text.split()[:2]
        if word == "start":
            assert running is None, node.callbacks()
            running = token
        else:
            assert token == running, node.callbacks()
            if word == "stopped":
                running = None


def check_succession(nodes):
    """In one election, tokens increase and no node starts while its predecessor still leads."""
    starts = [(at, int(text.split()[1]), one.lines[number:]) for one in nodes for number, (at, text) in enumerate(one.lines)
              if text.startswith("start ")]
    starts.sort(key=lambda start: start[1])
    for (_, old, lines), (at, new, _) in zip(starts, starts[1:]):
        led_at = next((int(text.split()[1]) for _, text in lines if text.startswith("led_at ")), 0)
        assert old < new and led_at < at, f"token {new} started at {at}, while {old} led until {led_at}"


def overlap(old, new):
    """Whether the new leader began before the old one's context was over."""
    return new.wait("start")[1] < old.wait("over")[1]


def boot_us():
    """The time of the nodes' lines."""
    return int(1e6 * (clock.current.monotonic() if clock.current else time.clock_gettime(time.CLOCK_BOOTTIME)))
