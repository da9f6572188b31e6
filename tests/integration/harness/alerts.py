"""Records the metrics of real agents on the test's clock, and evaluates the shipped alert rules on them with promtool."""
import json
import pathlib
import re
import subprocess

from harness.agent import Agent
from harness.clock import Clock

RULES = pathlib.Path(__file__).resolve().parents[3] / "deploy/prometheus/alerts.yaml"
INTERVAL_S = 15
NAMES = ("alertname", "election", "group", "type")


def scrape(agent: Agent) -> dict[str, str]:
    """Omits the latency histograms, whose alert depends on the speed of the machine."""
    if not agent.running():
        return {"up{}": "0"}
    lines = [line for line in agent.http("GET", "/metrics")[2].splitlines() if line[0] != "#" and "_duration_seconds" not in line]
    return {"up{}": "1", **dict(line.rsplit(" ", 1) for line in lines)}


class Recording:
    def __init__(self, clock: Clock, directory: pathlib.Path, *agents: Agent, step: float = INTERVAL_S) -> None:
        """`step` is the largest advance of the clock. Agents on a shared store need a small one."""
        self.clock, self.directory, self.agents, self.step = clock, directory, agents, step
        self.samples: list[list[dict[str, str]]] = []
        self.scrape()

    def scrape(self) -> None:
        self.samples.append([scrape(agent) for agent in self.agents])

    def run(self, seconds: int, each=lambda: None) -> None:
        """Lets the time pass, and calls `each` before every scrape."""
        for _ in range(seconds // INTERVAL_S):
            self.clock.advance(INTERVAL_S, step=self.step)
            each()
            self.clock.settle()
            self.scrape()

    def repeat(self, seconds: int) -> None:
        """Scrapes once, and repeats the result. This is faster than run() for a state that no longer changes."""
        self.scrape()
        self.samples += self.samples[-1:] * (seconds // INTERVAL_S)

    def evaluate(self, expression: str, rules: pathlib.Path = RULES) -> list[str]:
        series = []
        for n, history in enumerate(zip(*self.samples)):
            for name in set().union(*history):
                series.append({"series": name.replace("{", f'{{job="election-agent",instance="agent-{n}",', 1),
                               "values": " ".join(sample.get(name, "stale") for sample in history)})
        query = {"expr": f"count by ({','.join(NAMES)}) ({expression}) * 0", "eval_time": f"{INTERVAL_S * (len(self.samples) - 1)}s", "exp_samples": []}
        path = self.directory / "recording.json"
        path.write_text(json.dumps({"rule_files": [str(rules)], "evaluation_interval": f"{INTERVAL_S}s",
                                    "tests": [{"interval": f"{INTERVAL_S}s", "input_series": series, "promql_expr_test": [query]}]}))
        # promtool prints the result of a query only if it differs from the expected one.
        done = subprocess.run(["promtool", "test", "rules", path], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=240)
        found = re.findall(r"\{(alertname=[^}]*)\}", done.stdout.partition("got:")[2].replace("\\", ""))
        assert bool(found) == (done.returncode != 0), done.stdout
        return sorted(" ".join(re.findall(r'"([^"]*)"', labels)) for labels in found)

    def fired(self, rules: pathlib.Path = RULES) -> list[str]:
        """Every alert that has fired so far, as its name followed by its election, group or type."""
        return self.evaluate('max_over_time(ALERTS{alertstate="firing"}[1d])', rules)

    def firing(self) -> list[str]:
        return self.evaluate('ALERTS{alertstate="firing"}')
