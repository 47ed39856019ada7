#!/usr/bin/env python3
"""Searches for loads that make the kernel kill $ZK_AGENT_BIN under an enforced cgroup memory limit.

Each seed fills the tree's budget, and then combines deletions, znodes of other sizes, overwrites, slow readers, slow
snapshots, restarts and members that catch up under steady writes.

No server may be killed, no acknowledged write may be lost, and deleting data must make room for new data. A seed
repeats the steps, but not their timing. Needs root, gcc and a temporary directory that is not on tmpfs.
"""

import sys
import tempfile
import time
from contextlib import ExitStack, closing
from pathlib import Path
from random import Random

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import steps
import zk
from drawn_settings import Settings
from members import LimitedEnsemble
from seeded_search import argument_parser, build_library, failure_reason, run_seeds
from workload import MIB, Workload

STEPS_PER_SEED = 4
# Small limits keep a seed cheap. Below these, the tree would get less than half of the memory.
LIMITS_MIB = [96, 128, 128]
# The other settings of the table would only cost time or disk space.
DRAWN_KEYS = ("forceSync", "ioThreads", "localSessionsEnabled", "preAllocSize", "tickTime")


def play(scenario: steps.Scenario, seed: int, plan: list[steps.Step]) -> None:
    members, workload = scenario.members, scenario.workload
    for number, step in enumerate(plan, 1):
        # With a generator for each step, the timing of one step does not affect the choices of the next.
        scenario.random = random = Random(f"{seed} {number}")
        is_slow = random.random() < 0.5
        scenario.journal.append(f"  {number}. {step.__name__}" + (" with slow snapshots" if is_slow else ""))
        members.wait_until_serving()
        members.set_slow_snapshots(is_slow)
        workload.close()
        with scenario.readers.pop_all():
            step(scenario)

    scenario.journal.append("  final checks")
    scenario.readers.close()
    members.wait_until_serving()

    def is_verified() -> bool:
        members.check()
        for port in members.ports:
            workload.verify(port, Random(seed))
        return True

    zk.wait("the final reads", is_verified, ignore=OSError)
    members.check()


def run_seed(seed: int, library: Path, limits_mib: list[int]) -> tuple[bool, str]:
    """Returns whether the seed passed, and its report."""
    started = time.monotonic()
    random = Random(seed)
    count = 3 if random.random() < 0.4 else 1
    limit_mib = random.choice(limits_mib)
    drawn = {key: value for key, value in Settings.draw(random).values.items() if key in DRAWN_KEYS}
    settings = Settings(drawn | {"snapCount": random.choice(["100", "300", "100000"])})
    choices = steps.ENSEMBLE if count > 1 else steps.STANDALONE
    plan = [steps.fill, *random.choices(choices, k=STEPS_PER_SEED), steps.restart]
    title = f"seed {seed} ({count} x {limit_mib} MiB, {settings})"
    with ExitStack() as cleanup:
        members = LimitedEnsemble(cleanup, count, limit_mib * MIB, [*settings.lines(), "maxClientCnxns=0"], library)
        workload = cleanup.enter_context(closing(Workload(members)))
        scenario = steps.Scenario(members, workload, cleanup.enter_context(ExitStack()), [], random)
        try:
            play(scenario, seed, plan)
        except Exception as error:
            return False, "\n".join(
                [f"{title} FAILED: {failure_reason(error)}", *scenario.journal, *members.last_lines()]
            )
    names = " ".join(step.__name__ for step in plan)
    peak = members.peak_bytes / members.limit_bytes
    return True, f"{title} passed in {time.monotonic() - started:.0f} s with up to {peak:.0%} of the limit: {names}"


def main() -> int:
    parser = argument_parser(__doc__)
    parser.add_argument("--limits-mib", type=int, nargs="+", default=LIMITS_MIB, help="the limits to draw from")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="zk-memory-") as directory:
        library = build_library(Path(__file__).with_name("slow_snapshots.c"), Path(directory))
        return run_seeds(options, lambda seed: run_seed(seed, library, options.limits_mib))


if __name__ == "__main__":
    sys.exit(main())
