"""What the seeded searches with real servers share: their options, their report and their preloaded libraries."""

import argparse
import subprocess
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import zk


def argument_parser(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--seed", type=int, default=zk.SEED, help="the first seed")
    parser.add_argument("--seeds", type=int, default=1, help="the number of consecutive seeds")
    parser.add_argument("--jobs", type=int, default=4, help="the number of seeds that run at once")
    return parser


def build_library(source: Path, directory: Path) -> Path:
    """Compiles a C file for LD_PRELOAD."""
    library = directory / f"{source.stem}.so"
    subprocess.run(["gcc", "-O2", "-shared", "-fPIC", "-o", library, source], check=True)
    return library


def failure_reason(error: Exception) -> str:
    """Returns an assertion's message, or else the traceback of the exception that is being handled."""
    return str(error) if isinstance(error, AssertionError) and error.args else traceback.format_exc()


def run_seeds(options: argparse.Namespace, run_seed: Callable[[int], tuple[bool, str]]) -> int:
    """Prints the reports and returns the exit code. `run_seed` returns whether a seed passed, and its report."""
    seeds = range(options.seed, options.seed + options.seeds)
    failed = []
    with ThreadPoolExecutor(options.jobs) as pool:
        for seed, (passed, report) in zip(seeds, pool.map(run_seed, seeds), strict=True):
            print(report, flush=True)
            if not passed:
                failed.append(seed)
    print(f"{len(seeds) - len(failed)} of {len(seeds)} seeds passed" + (f"; failed: {failed}" if failed else ""))
    return 1 if failed else 0
