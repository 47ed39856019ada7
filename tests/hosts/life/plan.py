"""Draws a sequence from a seed. Nothing here touches a host, so a plan can be printed without running it."""

import random
from dataclasses import dataclass
from enum import IntEnum
from typing import Literal

type Release = Literal["previous", "current"]

MEMBERS_MIN, MEMBERS_MAX = 3, 5


class Security(IntEnum):
    """How far `zkctl ensemble secure` has come."""

    OPEN = 0
    STARTED = 1
    FINISHED = 2


@dataclass(frozen=True)
class Setup:
    """The hosts and the ZooKeeper installation with which a sequence begins."""

    suite: str
    unit: str
    dependency: str
    has_reconfig: bool
    has_log_directory: bool
    release: Release

    def __str__(self) -> str:
        reconfig = f"reconfigEnabled={str(self.has_reconfig).lower()}"
        return f"{self.suite}, {self.dependency}={self.unit}.service, {reconfig}, {self.release} release"


@dataclass
class Stage:
    """The part of an ensemble's state that decides which steps are possible."""

    release: Release
    servers: Literal["zookeeper", "mixed", "zk-agent"] = "zookeeper"
    security: Security = Security.OPEN
    size: int = MEMBERS_MIN
    has_switched: bool = False
    # A rollback drops the private subtrees, so it is worth securing the ensemble again.
    is_protected: bool = False

    def weights(self, is_control: bool) -> dict[str, int]:
        """Returns the weight of each step, which is 0 if the step is impossible."""
        if not self.has_switched:
            return {"migrate": 8, "migrate-one": 2, "install-and-reboot": 2 * (self.release == "current")}
        # The previous release has known faults in these steps, which only a control run looks for.
        is_trusted = self.release == "current" or is_control
        is_migrated = self.servers == "zk-agent"
        has_agent = self.servers != "zookeeper"
        return {
            "migrate": 12 * (not is_migrated),
            "upgrade": 10 * (is_migrated and not is_trusted),
            "secure-start": 2 * (is_migrated and self.security == Security.OPEN),
            "secure": 4 * (is_migrated and not self.is_protected),
            "add-application": 3 * (is_migrated and self.security > Security.OPEN),
            "add-member": 3 * (is_migrated and self.size < MEMBERS_MAX),
            "replace-member": 2 * is_migrated,
            "remove-member": 4 * (is_migrated and self.size > MEMBERS_MIN),
            "undelete": 3 * (has_agent and is_trusted),
            "restore": 2 * is_migrated,
            "roll-back": 4 * (has_agent and is_trusted),
            "roll-back-one": 1 * (is_migrated and is_trusted and self.security == Security.OPEN),
            "reboot": 2 * is_trusted,
            "start-wrong-server": 4 * is_trusted,
        }

    def advance(self, step: str) -> None:
        match step:
            case "migrate":
                self.servers, self.has_switched = "zk-agent", True
            case "migrate-one" | "roll-back-one":
                self.servers, self.has_switched = "mixed", True
            case "roll-back":
                self.servers, self.is_protected = "zookeeper", False
            case "upgrade":
                self.release = "current"
            case "secure-start":
                self.security = Security.STARTED
            case "secure":
                self.security, self.is_protected = Security.FINISHED, True
            case "add-member":
                self.size += 1
            case "remove-member":
                self.size -= 1


def draw(seed: int, length: int, is_control: bool) -> tuple[Setup, list[str]]:
    """Returns the setup and the steps. A control run stays on the previous release."""
    rng = random.Random(seed)
    setup = Setup(
        suite=rng.choice(["bookworm", "trixie"]),
        unit=rng.choice(["zookeeper", "confluent-zookeeper", "zk-main"]),
        dependency=rng.choice(["Requires", "Wants", "PartOf"]),
        has_reconfig=rng.random() < 0.5,
        has_log_directory=rng.random() < 0.3,
        release="previous" if rng.random() < 0.35 or is_control else "current",
    )
    stage = Stage(setup.release)
    steps: list[str] = []
    while len(steps) < length:
        weights = stage.weights(is_control)
        (step,) = rng.choices(list(weights), list(weights.values()))
        if steps[-1:] != [step]:
            steps.append(step)
            stage.advance(step)
    return setup, steps
