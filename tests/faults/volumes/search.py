#!/usr/bin/env python3
"""Searches for storage bugs by running $ZK_AGENT_BIN and $ZKCTL_BIN on small volumes.

Each seed draws its settings from ../settings.txt. It combines writes of all sizes with full disks, deleted or damaged
files, hot copies, clock jumps, repairs and restarts, and ends with a strict check of the files.

Acknowledged writes must survive unless their loss is reported, a tool that exits with code 0 must give the complete
answer, and writes must resume when there is space. A seed repeats the steps, but not their timing.
Needs root and gcc.
"""

import sys
import tempfile
import time
from pathlib import Path
from random import Random

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import spares
import steps
from clock import Clock
from drawn_settings import Settings
from host import create_hosts, enter_namespaces
from other_program import fill_and_free
from scenario import SUFFICIENT_MIB, SUPPORTED_MIB, Scenario, sufficient_mib
from seeded_search import argument_parser, build_library, failure_reason, run_seeds

STEPS_PER_SEED = 4
# The share of the steps that begin with many spares, if the settings allow it.
SPARES_SHARE = 0.6


def play(scenario: Scenario, seed: int, plan: list[steps.Step]) -> int:
    """Returns the largest number of spares that a server had at the beginning of a step."""
    spares_max = 0
    for host in scenario.hosts:
        host.start()
    steps.use_servers(scenario)
    for number, step in enumerate(plan, 1):
        scenario.journal.append(f"  {number}. {step.__name__}")
        if Random(f"{seed} {number} spares").random() < SPARES_SHARE:
            spares.accumulate_spares(scenario)
        spares_max = max(spares_max, *map(spares.count, scenario.hosts))
        snapshots = steps.snapshot_names(scenario.victim)
        for action in (step, steps.use_servers):
            # With a generator for each action, the files that one finds do not affect the choices of the next.
            scenario.random = Random(f"{seed} {number} {action.__name__}")
            action(scenario)
        # A member also gives up its snapshots when it receives one from the leader.
        if step not in steps.DAMAGING and len(scenario.hosts) == 1 and not scenario.victim.is_damaged:
            scenario.settings.check_retention(snapshots, steps.snapshot_names(scenario.victim))
    scenario.journal.append("  final checks")
    steps.check_settings(scenario)
    steps.stop_verify_and_restart(scenario)
    return spares_max


def run_seed(seed: int, clock_library: Path, only_full_volumes: bool) -> tuple[bool, str]:
    """Returns whether the seed passed, and its report."""
    started = time.monotonic()
    random = Random(seed)
    count = 3 if random.random() < 0.2 else 1
    settings = Settings.draw(random)
    volume_mib = max(random.choice([SUFFICIENT_MIB, SUFFICIENT_MIB, 160, SUPPORTED_MIB]), sufficient_mib(settings))
    plan = [*random.choices(steps.ENSEMBLE if count > 1 else steps.STANDALONE, k=STEPS_PER_SEED), steps.restart]
    if only_full_volumes:
        count, plan = 3, [fill_and_free]
        if random.random() < 0.75:
            # A small volume for the log alone, which the server is free to purge, fills up soonest.
            values = {key: value for key, value in settings.values.items() if not key.startswith("autopurge.")}
            settings, volume_mib = Settings(values | {"dataLogDir": "separate"}), SUFFICIENT_MIB
    title = f"seed {seed} ({count} x {volume_mib} MiB, {settings})"
    with tempfile.TemporaryDirectory(prefix="zk-volumes-") as directory:
        clock = Clock(clock_library, Path(directory))
        with create_hosts(Path(directory), count, volume_mib, settings, clock.environment) as hosts:
            scenario = Scenario(hosts, settings, clock, random)
            try:
                spares_max = play(scenario, seed, plan)
            except Exception as error:
                logs = [host.last_lines() for host in hosts]
                return False, "\n".join([f"{title} FAILED: {failure_reason(error)}", *scenario.journal, *logs])
    names = " ".join(step.__name__ for step in plan)
    return True, f"{title} passed in {time.monotonic() - started:.0f} s with up to {spares_max} spares: {names}"


def main() -> int:
    parser = argument_parser(__doc__)
    parser.add_argument("--full-volumes", action="store_true", help="only fill and free the volumes of ensembles")
    options = parser.parse_args()
    enter_namespaces()
    with tempfile.TemporaryDirectory(prefix="zk-volumes-") as directory:
        library = build_library(Path(__file__).with_name("clock.c"), Path(directory))
        return run_seeds(options, lambda seed: run_seed(seed, library, options.full_volumes))


if __name__ == "__main__":
    sys.exit(main())
