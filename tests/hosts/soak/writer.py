"""Sends numbered writes in the background, and checks later that the acknowledged writes exist."""

import threading
import time
from abc import ABC, abstractmethod

from hosts import wait


class Writer(ABC):
    pause_s = 2.0
    # A write that raises one of these errors may or may not have been stored. Any other error fails the test.
    transient_errors: tuple[type[Exception], ...] = (OSError,)

    def __init__(self) -> None:
        self.name = type(self).__name__
        self.acknowledged: list[int] = []
        self.attempts = 0
        self.longest_gap_s = 0.0
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)

    @abstractmethod
    def write(self, number: int) -> None:
        """Stores the number in a way that needs the ensemble."""

    @abstractmethod
    def read_replicas(self) -> list[list[int]]:
        """Returns the numbers that each replica has stored."""

    def wait_for_progress(self, first: int) -> None:
        """Waits for two consecutive writes from `first` on, because writes alternate between an application's nodes."""

        def has_progressed() -> bool:
            assert self.thread.is_alive(), f"the writer of {self.name} has failed"
            recent = {number for number in self.acknowledged if number >= first}
            return any(number + 1 in recent for number in recent)

        wait(f"{self.name} to write", has_progressed)

    def stop(self) -> None:
        self.stopping.set()
        self.thread.join()

    def check(self) -> None:
        wait(f"all writes of {self.name}", lambda: not self._differences(), self._differences)

    def summary(self) -> str:
        counts = f"{len(self.acknowledged)} of {self.attempts} writes acknowledged"
        return f"{self.name}: {counts}, at most {self.longest_gap_s:.0f} s apart"

    def _differences(self) -> str:
        for replica, numbers in enumerate(self.read_replicas()):
            if missing := set(self.acknowledged) - set(numbers):
                return f"replica {replica} lacks {len(missing)} writes, starting with {min(missing)}"
            if len(numbers) != len(set(numbers)):
                return f"replica {replica} has duplicates"
        return ""

    def _run(self) -> None:
        last_success = time.monotonic()
        while not self.stopping.wait(self.pause_s):
            number = self.attempts
            self.attempts += 1
            try:
                self.write(number)
            except self.transient_errors as error:
                with open("failed-writes.log", "a") as log:
                    print(time.strftime("%T"), self.name, number, repr(error)[:600], file=log)
                continue
            self.acknowledged.append(number)
            self.longest_gap_s = max(self.longest_gap_s, time.monotonic() - last_success)
            last_success = time.monotonic()
