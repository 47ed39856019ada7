"""A wall clock that the test can shift for its servers and tools."""

from pathlib import Path


class Clock:
    def __init__(self, library: Path, directory: Path) -> None:
        self.link = directory / "clock-shift"
        self.environment = {"LD_PRELOAD": str(library), "CLOCK_SHIFT": str(self.link)}
        self.has_jumped = False

    def shift(self, seconds: int) -> None:
        """Sets the difference from the real time."""
        replacement = self.link.with_suffix(".new")
        replacement.symlink_to(str(seconds))
        replacement.replace(self.link)
        self.has_jumped = True
