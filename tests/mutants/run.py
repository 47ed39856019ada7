#!/usr/bin/env python3
"""Runs the tests of a scratch copy against a random sample of its mutants, and prints a verdict for each.

Every test first runs once without a mutant, to record its duration and the mutants that would affect it. The tests then
run from the fastest to the slowest, each against the remaining mutants that affect it.
"""

import argparse
import collections
import contextlib
import fcntl
import json
import os
import random
import re
import resource
import signal
import socket
import struct
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal

type Outcome = Literal["passed", "failed", "timeout"]

# The other test programs neither link nor start the server.
PROGRAMS = r"(agent|agent/core|tests|zkctl)/\w+"
# These programs start no servers, so they have no reason to wait.
IN_PROCESS = re.compile(r"agent/core/zk_core|tests/sim")
# A mutant can turn a loop into one that allocates forever.
IN_PROCESS_BYTES_MAX = 3 << 30
SIOCSIFFLAGS, IFF_UP = 0x8914, 1


@dataclass
class Test:
    program: str
    name: str
    seconds: float
    affected_by: list[int]

    def __str__(self) -> str:
        return f"{self.program} {self.name}"


def isolate_network() -> None:
    """Leaves only loopback, because a mutant may change the address that a server binds or dials."""
    user, group = os.getuid(), os.getgid()
    os.unshare(os.CLONE_NEWUSER | os.CLONE_NEWNET)
    Path("/proc/self/setgroups").write_text("deny")
    # As in the gate, the tests run as an unprivileged user.
    Path("/proc/self/uid_map").write_text(f"{user or 1000} {user} 1")
    Path("/proc/self/gid_map").write_text(f"{group or 1000} {group} 1")
    with socket.socket() as handle:
        fcntl.ioctl(handle, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))


class Runner:
    def __init__(self, state: Path) -> None:
        self.state = state
        self.programs: dict[str, list[str]] = self.load("programs")
        self.labels = {int(number): label for number, label in self.load("mutants").items()}
        self.tests = {key: Test(**fields) for key, fields in self.load("tests").items()}
        self.verdicts: dict[int, list[str]] = {int(key): value for key, value in self.load("verdicts").items()}
        self.changes: dict[str, dict[str, Any]] = {"tests": {}, "verdicts": {}}
        self.lock = threading.Lock()

    def load(self, name: str) -> Any:
        path = self.state / f"{name}.json"
        return json.loads(path.read_text()) if path.exists() else {}

    def save(self) -> None:
        """Merges the results into the files, which another run may have changed."""
        with self.lock:
            for name, results in self.changes.items():
                temporary = self.state / f"{name}.{os.getpid()}"
                temporary.write_text(json.dumps(self.load(name) | results))
                temporary.replace(self.state / f"{name}.json")

    def execute(self, program: str, name: str, limit_seconds: float, variables: dict[str, str]) -> Outcome:
        executable, directory = self.programs[program]
        with tempfile.TemporaryDirectory(prefix="m", ignore_cleanup_errors=True) as temporary:
            cargo = {"CARGO": "cargo", "CARGO_MANIFEST_DIR": directory, "RUST_BACKTRACE": "0", "TMPDIR": temporary}
            process = subprocess.Popen(
                [executable, "--exact", name],
                cwd=directory,
                env=os.environ | cargo | variables,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                start_new_session=True,
            )
            if IN_PROCESS.fullmatch(program):
                with contextlib.suppress(ProcessLookupError):
                    resource.prlimit(process.pid, resource.RLIMIT_DATA, (IN_PROCESS_BYTES_MAX, IN_PROCESS_BYTES_MAX))
            try:
                return "failed" if process.wait(limit_seconds) else "passed"
            except subprocess.TimeoutExpired:
                return "timeout"
            finally:
                # The group includes the servers that the test has started.
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                process.wait()

    def list_tests(self, program: str) -> list[str]:
        def names(*options: str) -> set[str]:
            command = [self.programs[program][0], "--list", *options]
            return set(re.findall(r"^(\S+): test$", subprocess.check_output(command, text=True), re.MULTILINE))

        # The conventions would object to the switches themselves.
        return sorted(names("--skip", "conventions::") - names("--ignored"))

    def record(self, program: str, name: str) -> None:
        with tempfile.NamedTemporaryFile("r") as log:
            began = time.monotonic()
            outcome = self.execute(program, name, 600, {"MUTANTS_RECORD": log.name})
            test = Test(program, name, time.monotonic() - began, sorted({int(line) for line in log}))
        if outcome != "passed":
            print(f"# left out, because it does not pass without mutants: {test}", flush=True)
            test.affected_by = []
        with self.lock:
            self.tests[str(test)] = test
            self.changes["tests"][str(test)] = vars(test)

    def attempt(self, test: Test, mutants: list[int]) -> Outcome:
        # A test with real processes waits 60 seconds for a condition before it fails.
        limit_seconds = 5 * test.seconds + (3 if IN_PROCESS.fullmatch(test.program) else 90)
        return self.execute(test.program, test.name, limit_seconds, {"MUTANTS": ",".join(map(str, mutants))})

    def bisect(self, test: Test, mutants: list[int], confirms: bool, is_suspect: bool = False) -> bool:
        """Finds the mutants that fail the test on their own. Returns whether the group passed."""
        mutants = [mutant for mutant in mutants if not self.is_caught(mutant)]
        if not mutants:
            return False
        if len(mutants) > 1:
            if not is_suspect and self.attempt(test, mutants) == "passed":
                return True
            half = len(mutants) // 2
            self.bisect(test, mutants[half:], confirms, is_suspect=self.bisect(test, mutants[:half], confirms))
            return False

        outcome = self.attempt(test, mutants)
        if outcome == "passed":
            return True
        verdict = "caught" if outcome == "failed" else "timeout"
        if confirms and (self.attempt(test, []) != "passed" or self.attempt(test, mutants) == "passed"):
            verdict = "flaky"
        with self.lock:
            self.verdicts[mutants[0]] = self.changes["verdicts"][str(mutants[0])] = [verdict, str(test)]
        print(f"# {mutants[0]} {verdict}: {test}", flush=True)
        return False

    def is_caught(self, mutant: int) -> bool:
        return self.verdicts.get(mutant, ["survived"])[0] in ("caught", "timeout")

    def challenge(self, test: Test, sample: set[int], together: int, confirms: bool) -> None:
        mutants = [mutant for mutant in test.affected_by if mutant in sample and not self.is_caught(mutant)]
        # One mutant can hide another, so each test gets different groups.
        random.Random(test.name).shuffle(mutants)
        for start in range(0, len(mutants), together):
            self.bisect(test, mutants[start : start + together], confirms)

    def report(self, sample: list[int], tests: list[Test]) -> None:
        affecting = collections.Counter(mutant for test in tests for mutant in test.affected_by)
        totals: collections.Counter[str] = collections.Counter()
        for mutant in sorted(sample):
            uncaught = ["survived", f"{affecting[mutant]} tests"] if affecting[mutant] else ["unreached", ""]
            verdict, test = self.verdicts.get(mutant, uncaught)
            totals[verdict] += 1
            print(mutant, verdict, self.labels[mutant], test, sep="\t")
        print(f"# {len(sample)} of {len(self.labels)} mutants: {dict(totals)}")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("scratch", type=Path, help="the directory that plant.py has prepared")
    add("mutants", type=int, nargs="*", help="the numbers of mutants to run instead of a sample")
    add("--seed", type=int, default=1, help="the seed of the sample")
    add("--count", type=int, default=60, help="the size of the sample")
    add("--without", type=Path, metavar="FILE", help="leave out the mutants in the output of an earlier run")
    add("--programs", default=PROGRAMS, metavar="REGEX", help="the test programs, such as agent/core/zk_core")
    add("--tests", default="", metavar="REGEX", help="run only the tests whose names match")
    add("--seconds-max", type=float, default=600, help="leave out tests that take longer")
    add("--together", type=int, default=1, help="the number of mutants in one run; failures are bisected")
    add("--jobs", type=int, default=1, help="the number of tests that run at a time")
    add("--no-confirm", action="store_true", help="do not repeat a failure, with and without the mutant")
    add("--record", action="store_true", help="record the tests again, which you need after changing them")
    return parser.parse_intermixed_args()


def main() -> None:
    options = parse_options()
    isolate_network()
    runner = Runner(options.scratch.resolve() / "target/mutants")
    population = sorted(runner.labels)
    if options.without:
        earlier = {"\t".join(line.split("\t")[2:5]) for line in options.without.read_text().splitlines()}
        population = [mutant for mutant in population if runner.labels[mutant] not in earlier]
    sample = options.mutants or random.Random(options.seed).sample(population, options.count)

    programs = [program for program in runner.programs if re.fullmatch(options.programs, program)]
    listed = [(program, name) for program in programs for name in runner.list_tests(program)]
    listed = [(program, name) for program, name in listed if re.search(options.tests, name)]
    unrecorded = [test for test in listed if options.record or " ".join(test) not in runner.tests]
    pool = ThreadPoolExecutor(options.jobs)
    try:
        list(pool.map(lambda test: runner.record(*test), unrecorded))
        runner.save()
        tests = sorted((runner.tests[" ".join(test)] for test in listed), key=lambda test: test.seconds)
        tests = [test for test in tests if test.seconds <= options.seconds_max]
        chosen = set(sample)
        list(pool.map(lambda test: runner.challenge(test, chosen, options.together, not options.no_confirm), tests))
    finally:
        pool.shutdown(cancel_futures=True)
        runner.save()
    runner.report(sample, tests)


if __name__ == "__main__":
    main()
