"""Chooses the steps of a run. A seed repeats the steps, but not their timing or the results of elections."""

import random
from collections.abc import Callable
from dataclasses import dataclass
from typing import Literal

from faults import freeze, kill, partition, reboot, restart, wipe
from hosts import HOSTS, PATIENCE_S, Host, leader
from install import downgrade, upgrade

Role = Literal["leader", "follower"]
ROLES: tuple[Role, ...] = ("leader", "follower")
FAULTS = (kill, restart, reboot, wipe, freeze, partition)
# The approximate time in which each fault is injected once in each role.
ROUND_MINUTES = 18


@dataclass(frozen=True)
class Step:
    action: Callable[[Host], None]
    host: Host
    role: Role

    def __str__(self) -> str:
        return f"{self.action.__name__} {self.role}"

    def assign_role(self, survivor: Host) -> None:
        """Moves the leader if necessary. The survivor is preferred, so that a leader's leaks accumulate too."""
        current = leader()
        if (current == self.host) == (self.role == "leader"):
            return
        successor = next(host for host in (self.host, survivor, *HOSTS) if host != current)
        current.shell(f"zkctl --timeout {PATIENCE_S} cluster move-leader {successor.id}")
        for host in HOSTS:
            host.wait_until_synced()


def ends_process(action: Callable[[Host], None]) -> bool:
    return action not in (freeze, partition)


def plan(seed: int, minutes: float) -> tuple[Host, list[Step]]:
    """Returns the survivor, whose server keeps running after its last upgrade, and the steps."""
    generator = random.Random(seed)
    survivor, *others = generator.sample(HOSTS, len(HOSTS))
    steps = [
        Step(action, host, "leader" if host == survivor else "follower")
        for action in (upgrade, downgrade)
        for host in (*others, survivor)
    ]
    steps += [
        Step(upgrade, survivor, "follower"),
        Step(kill, others[0], "leader"),
        Step(upgrade, others[0], "follower"),
        Step(freeze, survivor, "leader"),
        Step(upgrade, others[1], "leader"),
    ]
    cases = [(fault, role) for fault in FAULTS for role in ROLES]
    for _ in range(max(1, round(minutes / ROUND_MINUTES))):
        for fault, role in generator.sample(cases, len(cases)):
            steps.append(Step(fault, generator.choice(others if ends_process(fault) else HOSTS), role))
    return survivor, steps
