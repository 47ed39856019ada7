"""The types that the comparison shares with its subjects."""

import random
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

TOP = Path(__file__).resolve().parents[2]
PREVIOUS = (TOP / "tests/releases.txt").read_text().strip()
CURRENT = "current"


@dataclass(frozen=True)
class Case:
    """A working setup, and generated additions to it. Each entry is a line, a variable or a chart value."""

    base: tuple[str, ...]
    additions: tuple[str, ...]


@dataclass
class Outcome:
    """What a release made of a case: either its meaning as a flat map, or the reason for refusing it."""

    meaning: dict[str, str] = field(default_factory=dict)
    refusal: str | None = None
    # The keys that override a default. Adding one is a change, whereas other new keys are new features.
    overrides: set[str] = field(default_factory=set)


class Subject(Protocol):
    def generate(self, rng: random.Random) -> Case: ...

    def install(self, release: str, case: Case) -> Outcome:
        """Gives the case to a release, without any existing data."""

    def upgrade(self, release: str, case: Case) -> Outcome:
        """Gives the case to a later release, with the data that the last `install` left."""
