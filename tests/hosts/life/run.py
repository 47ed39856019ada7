#!/usr/bin/env python3
"""Searches the life of an ensemble, from ZooKeeper to zk-agent and back. Needs root and tests/setup.sh.

Goal: in any order of the manual's procedures, no acknowledged write is lost except by a restore, no lock has two
holders, no session expires, outdated data is never served, and no protection is dropped unasked. Each command
succeeds, or refuses before it changes anything and names a remedy that works.

Method: a seed draws a ZooKeeper installation and a sequence of steps (plan.py), which run on booted Debian hosts with
the real packages and SSH (switches.py, jobs.py). Commands may be interrupted and repeated (commands.py). Curator and
kazoo write and share a lock (applications.py), and the invariants are checked during and after each step
(invariants.py). A seed repeats the steps, but not their timing.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import images
import plan

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from cgroups import child_cgroups

HERE = Path(__file__).resolve().parent
SEQUENCE_TIMEOUT_S = 2400
EXCERPT_LINES = {"steps.log": 70, "zk*.journal": 12, "curator.log": 8, "kazoo.log": 8}
# The sequence is killed when this script exits, and all of its processes end with it.
ISOLATE = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--mount-proc", "--uts", "--pid", "--kill-child"]
# The first process must reap orphans, or a host on which a command was killed cannot shut down.
INIT = ["bash", "-c", '"$@"; exit', "init"]


class Search:
    def __init__(self, options: argparse.Namespace, work: Path) -> None:
        self.options = options
        self.work = work
        self.sequences: list[subprocess.Popen[bytes]] = []
        for release, source in (("previous", options.previous), ("current", options.debs)):
            (work / "packages" / release).mkdir(parents=True)
            for package in ("zk-agent", "zkctl"):
                (deb,) = source.glob(f"{package}_*.deb")
                shutil.copy(deb, work / "packages" / release)
        compiler = ["javac", "-proc:none", "-Xlint:-classfile", "-cp", f"{images.PEERS}/zookeeper/*"]
        subprocess.run([*compiler, "-d", work / "classes", HERE / "CuratorWriter.java"], check=True)

    def run(self, seed: int) -> bool:
        """Runs one sequence, and prints its result."""
        options = self.options
        setup, steps = draw(seed, options)
        results = options.results.resolve() / str(seed)
        shutil.rmtree(results, ignore_errors=True)
        results.mkdir(parents=True)
        command = [*ISOLATE, *INIT, sys.executable, "-B", "-u", str(HERE / "sequence.py"), str(seed), *steps]
        command += [f"--image={images.prepare(setup.suite)}", f"--results={results}"]
        command += [f"--packages={self.work}/packages", f"--classes={self.work}/classes"]
        command += ["--control"] * options.control
        environment = os.environ | {"PYTHONPATH": str(HERE.parents[1] / "lib")}
        began_s = time.monotonic()
        with child_cgroups(f"zk-life-{os.getpid()}-{seed}") as cgroups, (results / "steps.log").open("w") as log:
            command += [f"--cgroup={cgroup}" for cgroup in cgroups]
            sequence = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)
            self.sequences.append(sequence)
            try:
                sequence.wait(SEQUENCE_TIMEOUT_S)
            except subprocess.TimeoutExpired:
                print(f"the sequence has not ended after {SEQUENCE_TIMEOUT_S} s", file=log)
                sequence.kill()
                sequence.wait()
            while any(file.read_text() for cgroup in cgroups for file in cgroup.rglob("cgroup.procs")):
                time.sleep(0.1)
        has_passed = sequence.returncode == 0
        report = f"{'passed' if has_passed else 'FAILED'} in {time.monotonic() - began_s:.0f} s: "
        print(report + describe(seed, options) + ("" if has_passed else excerpts(results)), flush=True)
        return has_passed


def draw(seed: int, options: argparse.Namespace) -> tuple[plan.Setup, list[str]]:
    setup, steps = plan.draw(seed, options.steps, options.control)
    return setup, options.take or steps


def describe(seed: int, options: argparse.Namespace) -> str:
    setup, steps = draw(seed, options)
    return f"seed {seed} ({setup}): {' '.join(steps)}"


def excerpts(results: Path) -> str:
    text = ""
    for pattern, count in EXCERPT_LINES.items():
        for file in sorted(results.glob(pattern)):
            lines = file.read_text(errors="replace").splitlines()
            earlier_steps = [line for line in lines[:-count] if " === step " in line]
            text += f"\n--- {file}\n" + "\n".join(line[:1000] for line in earlier_steps + lines[-count:])
    return text


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--debs", type=Path, required=True, help="the directory with this build's packages")
    parser.add_argument("--previous", type=Path, required=True, help="the directory with the previous release's")
    parser.add_argument("--seed", type=int, default=int(os.environ.get("CI_SEED") or 1), help="the first seed")
    parser.add_argument("--seeds", type=int, default=1, help="the number of sequences")
    parser.add_argument("--steps", type=int, default=8, help="the number of steps in a sequence")
    parser.add_argument("--take", nargs="+", metavar="STEP", help="take these steps instead, to shorten a failure")
    parser.add_argument("--jobs", type=int, default=2, help="the number of sequences that run at once")
    parser.add_argument("--results", type=Path, default=images.TARGET / "life", help="the directory for the logs")
    parser.add_argument("--list", action="store_true", help="print the sequences without running them")
    parser.add_argument("--control", action="store_true", help="take all steps with the previous release")
    return parser.parse_args()


def main() -> int:
    options = parse_options()
    seeds = range(options.seed, options.seed + options.seeds)
    if options.list:
        print("\n".join(describe(seed, options) for seed in seeds))
        return 0
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    os.umask(0o022)
    with tempfile.TemporaryDirectory(prefix="zk-life-") as work, ThreadPoolExecutor(options.jobs) as pool:
        search = Search(options, Path(work))
        try:
            outcomes = list(pool.map(search.run, seeds))
        finally:
            pool.shutdown(wait=False, cancel_futures=True)
            for sequence in search.sequences:
                sequence.kill()
    failed = [str(seed) for seed, has_passed in zip(seeds, outcomes, strict=True) if not has_passed]
    print(f"{len(seeds) - len(failed)} of {len(seeds)} sequences passed")
    if failed:
        print(f"to repeat a failure, pass --seeds 1 and --seed {' or '.join(failed)}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
