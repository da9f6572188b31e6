"""The replicas, jobs and faults of one round of the random test of Jobs. The seed determines all of them. Times are in seconds."""
import dataclasses
import random

TERM_S = 3
VARIANTS = ("python", "asyncio", "typescript", "go", "java")
SETUPS = {"shared": {"memory": 4, "postgres": 1}, "exec": {"redis": 2, "postgres": 1}}  # the weights of their stores
# Each name is a method of job_chaos_round.Round, and has a weight.
FAULTS = {"partition": 4, "freeze": 3, "stall": 3, "outage": 4, "kill": 1, "terminate": 1}
EXEC_FAULTS = {"freeze": 6, "stall": 6}  # overrides these weights, because only a private agent protects against them
COMMANDS = {"pause": 2, "cancel": 3, "cancel_all": 1, "resume": 1, "retry": 3}
CHANGES = {"edit": 3, "removal": 2, "trigger": 2}  # by the replicas themselves


@dataclasses.dataclass(frozen=True)
class Job:
    name: str
    action: str  # "obeys" or "ignores"; see job_programs.py
    interval: int = 0
    once_at: int = 0  # without an interval, the only scheduled time. Unlike a time of a frequent job, it is still owed after a fault


@dataclasses.dataclass(frozen=True)
class Step:
    at: float
    name: str
    seconds: float
    seed: int  # for the choices that depend on the state, such as the target


@dataclasses.dataclass(frozen=True)
class Behavior:
    ending: str  # "return", "fail", "defer" or "hang"
    seconds: float


def pick(rng, weights):
    return rng.choices(list(weights), list(weights.values()))[0]


class Plan:
    """Each episode is the time of a job, and then one fault or two in a row. Commands and changes can run beside them."""

    def __init__(self, seed, episodes=2, variants=VARIANTS, setups=tuple(SETUPS)):
        rng = random.Random(seed)
        self.seed = seed
        self.setup = list(setups)[int(rng.random() * len(setups))]  # one draw, so that a seed keeps its plan with fewer setups
        self.store = pick(rng, SETUPS[self.setup])
        self.max_runs = rng.choice([None, 1, 1, 2, 3])
        self.replicas = {name: rng.choice(variants) for name in "abc"[:rng.choice([2, 2, 3])]}
        self.jobs = [Job(f"every-{n}s", rng.choice(["obeys", "ignores"]), interval=n) for n in (1, 2)]
        self.faults, self.commands = [], []
        start = 0
        for episode in range(episodes):
            self.jobs.append(Job(f"once-{episode}", rng.choice(["obeys", "ignores", "ignores"]), once_at=start))
            at = start + rng.uniform(0.3, 1.5)
            for _ in range(rng.choice([1, 2])):
                name = pick(rng, FAULTS | EXEC_FAULTS if self.setup == "exec" else FAULTS)
                is_short = name in ("kill", "terminate") or rng.random() < 0.1
                seconds = rng.uniform(0.1, 0.4) if is_short else TERM_S + rng.uniform(0.5, 4)
                self.faults.append(Step(round(at, 2), name, round(seconds, 2), rng.getrandbits(32)))
                at += seconds + rng.choice([0, 0.5, 2])
            for _ in range(rng.choice([0, 1, 1, 2])):
                self.commands.append(Step(round(rng.uniform(start, at), 2), pick(rng, COMMANDS), rng.randint(2, 4), rng.getrandbits(32)))
            start = int(at) + 3
        self.commands.sort(key=lambda step: step.at)
        times = sorted(round(rng.uniform(0.2, start - 2), 2) for _ in range(2 * episodes))
        self.changes = [Step(at, pick(rng, CHANGES), round(rng.uniform(0, 1.5), 2), rng.getrandbits(32)) for at in times]

    def behavior(self, job, number):
        """Returns what the function does when the job starts for this time, counted over all replicas."""
        rng = random.Random(f"{self.seed} {job.name} {number}")
        if job.interval:
            return Behavior(pick(rng, {"return": 80, "fail": 10, "defer": 8, "hang": 2}), rng.choice([0, 0.1, 0.3, 0.8]))
        return Behavior(pick(rng, {"return": 65, "fail": 10, "defer": 5, "hang": 20}), rng.choice([0.5, 2, 4, 9] if number == 0 else [0.1, 1, 3]))

    def __str__(self):
        head = f"seed {self.seed}: setup {self.setup}, store {self.store}, max_runs {self.max_runs}, replicas {self.replicas}"
        return "\n".join(map(str, [head, *self.jobs, *self.faults, *self.commands, *self.changes]))
