"""Competing client processes on real time, for the history checker."""
import os
import subprocess
import sys
import time


from harness import history

CLIENT = os.path.join(os.path.dirname(__file__), "client.py")


class Crowd:
    """Client processes over gRPC and HTTP at once, of one agent or shared by several. They go on until finish(): what has to have
    happened is waited for."""

    def __init__(self, agent, directory, processes, **options):
        agents = agent if isinstance(agent, list) else [agent]
        self.stop = directory / "stop"
        self.running, self.files = [], []
        for i in range(processes):
            agent = agents[i % len(agents)]
            out = directory / f"history-{i}.jsonl"
            command = [sys.executable, CLIENT, "--out", str(out), "--seed", str(i + 1), "--until", str(self.stop)]
            if i % 3 != 1:
                command += ["--grpc", str(agent.grpc_port)]
            if i % 3 != 0:
                command += ["--http", str(agent.http_port)]
            for key, value in options.items():
                command += ["--" + key.replace("_", "-"), str(value)]
            self.running.append(subprocess.Popen(command))
            self.files.append(out)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop.touch()  # also when the test has failed
        for process in self.running:
            process.wait(120)

    def check_running(self):
        statuses = [process.poll() for process in self.running]
        assert not any(statuses), f"a client has failed, and printed the reason to stderr; exit statuses: {statuses}"

    def began(self):
        self.check_running()
        return all(f.exists() and f.stat().st_size for f in self.files)

    def competed(self):
        """Whether what was seen so far is worth judging: elections were won and lost."""
        self.check_running()
        time.sleep(0.2)  # reading the history costs more than writing it
        campaigns = [o for o in history.load(self.files) if o["op"] == "campaign" and o["status"] == "ok"]
        won = sum(1 for o in campaigns if o["elected"])
        return won > 10 and len(campaigns) - won > 10

    def finish(self):
        """All that was seen."""
        self.stop.touch()
        for process in self.running:
            assert process.wait(120) == 0
        return history.load(self.files)
