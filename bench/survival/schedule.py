"""Divides trials into rounds. It does no I/O."""

import collections
import dataclasses
import math
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from survival.paths import PATHS, Fault
from survival.verdicts import Trial

BUILDS = 2


class Sizes(NamedTuple):
    """The number of leaders for each build and trial."""

    usual: int
    share: int  # on the paths that report a share
    secure: int  # in a round with TLS, of both builds and all clients together


@dataclasses.dataclass(frozen=True)
class Round:
    """Trials that have the same fault for the same time. Each has `count` leaders of each build."""

    trials: Sequence[Trial]
    count: int

    @property
    def outage(self) -> float:
        return self.trials[0].outage

    @property
    def fault(self) -> Fault:
        return PATHS[self.trials[0].path].fault

    @property
    def is_secure(self) -> bool:
        return PATHS[self.trials[0].path].is_secure

    def divide(self, parts: int) -> list["Round"]:
        """A round with TLS stays whole, because its load is the subject of the measurement."""
        if self.is_secure:
            return [self]
        return [Round(self.trials[first::parts], self.count) for first in range(min(parts, len(self.trials)))]


def plan(trials: Iterable[Trial], clients: Sequence[str], sizes: Sizes, at_once: int) -> list[Round]:
    """Returns as few rounds as possible. A round with TLS always has all clients and the same number of leaders."""
    groups = collections.defaultdict(list)
    for trial in sorted(trials):
        path = PATHS[trial.path]
        secure_path = trial.path if path.is_secure else ""
        groups[trial.outage, secure_path, path.fault.name].append(trial)
    rounds = []
    for (outage, secure_path, _), group in sorted(groups.items()):
        if secure_path:
            all_clients = [Trial(client, secure_path, outage) for client in clients]
            rounds.append(Round(all_clients, sizes.secure // (BUILDS * len(clients))))
        else:
            count = sizes.share if PATHS[group[0].path].reports_share else sizes.usual
            trials_per_round = max(1, at_once // (BUILDS * count))
            rounds += Round(group, count).divide(math.ceil(len(group) / trials_per_round))
    return rounds
