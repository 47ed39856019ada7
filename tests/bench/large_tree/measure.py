"""Runs three servers through failures at each tree size, and compares their time and memory. See README.md."""

import argparse
import contextlib
import os
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from members import CheckFailure
from scenario import PhaseResult, Scenario
from workload import GROUP_ZNODES

import zk

# Time and memory may grow this much faster than the tree: twelvefold for ten times as many znodes.
GROWTH_TOLERANCE = 1.2


def parse_options() -> argparse.Namespace:
    target = Path(os.environ.get("CARGO_TARGET_DIR") or Path(__file__).parents[3] / "target")
    parser = argparse.ArgumentParser(
        "run.sh", description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter
    )
    parser.add_argument("znodes", type=int, nargs="*", default=[2_000_000, 20_000_000], help="the tree sizes")
    parser.add_argument("--program", type=Path, default=target / "dist/zk-agent", help="the server")
    parser.add_argument("--directory", type=Path, default="/var/tmp", help="where to put the data and logs")
    parser.add_argument("--value-bytes", type=int, default=16, help="the size of each value")
    parser.add_argument("--writes", type=int, default=3000, help="writes per second, each followed by a read")
    options = parser.parse_args()
    if any(znodes <= 0 or znodes % GROUP_ZNODES for znodes in options.znodes):
        parser.error(f"each size must be a positive multiple of {GROUP_ZNODES}")
    if not options.program.is_file():
        parser.error(f"{options.program} does not exist; build it, or use --program")
    return options


def run_size(options: argparse.Namespace, home: Path, znodes: int) -> list[PhaseResult]:
    print(f"\n{znodes:,} znodes of {options.value_bytes} bytes")
    print(f"{'phase':16}{'time, s':>10}{'peak, MiB':>12}{'longest wait, s':>18}{'writes/s':>11}")
    home.mkdir()
    results = []
    scenario = Scenario(options.program.resolve(), home, znodes, options.value_bytes, options.writes)
    with contextlib.closing(scenario):
        for phase in scenario.run():
            print(
                f"{phase.name:16}{phase.seconds:10.1f}{phase.peak_bytes >> 20:12}"
                f"{phase.longest_wait_s:18.2f}{phase.writes / phase.seconds:11.0f}"
            )
            for problem in phase.problems:
                print(f"  FAILED: {problem}")
            results.append(phase)
    return results


def compare(small: list[PhaseResult], large: list[PhaseResult], ratio_max: float) -> bool:
    """Prints the ratios between two runs, and returns whether all of them are within the limit."""
    print(f"\nRatios of the largest tree to the smallest (limit {ratio_max:g})")
    print(f"{'phase':16}{'time':>10}{'peak':>12}")
    passed = True
    for before, after in zip(small, large, strict=True):
        time_ratio = after.seconds / before.seconds
        memory_ratio = after.peak_bytes / before.peak_bytes
        is_within_limit = max(time_ratio, memory_ratio) <= ratio_max
        print(f"{before.name:16}{time_ratio:10.1f}{memory_ratio:12.1f}{'' if is_within_limit else '  FAILED'}")
        passed &= is_within_limit
    return passed


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sizes = sorted(set(options.znodes))
    home = Path(tempfile.mkdtemp(prefix="zk-large-tree-", dir=options.directory.resolve()))
    print(f"The logs are in {home}, and are kept if the run fails. The seed is {zk.SEED}.")
    try:
        runs = [run_size(options, home / str(znodes), znodes) for znodes in sizes]
    except (CheckFailure, AssertionError, OSError) as error:
        print(f"FAILED: {error}")
        return 1
    scales = len(runs) == 1 or compare(runs[0], runs[-1], GROWTH_TOLERANCE * sizes[-1] / sizes[0])
    if not scales or any(phase.problems for run in runs for phase in run):
        return 1
    shutil.rmtree(home)
    return 0


if __name__ == "__main__":
    sys.exit(main())
