"""Installs what the run needs, gives each configuration its turn in each round, and prints the tables."""

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
from dataclasses import replace
from pathlib import Path
from typing import TextIO

from . import chart, delays, host, jobs, report
from .burst import burst
from .cloud import cloud
from .disk import disk
from .history import history
from .neighbors import neighbors
from .samples import Sample, read_failures, read_samples
from .servers import Servers
from .settings import Config, Settings, parse
from .slowdisk import slowdisk
from .snapshots import snapshots
from .suites import library, matrix, memory, sessions
from .sweep import sweep
from .trace import trace
from .turn import Results, Turn

NICENESS = -15
ENDINGS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP
SUITE_BY_NAME = {
    suite.__name__: suite for suite in (matrix, disk, memory, burst, slowdisk, snapshots, sessions, library, history)
}
JOBS_BY_NAME = {suite.__name__: suite for suite in (cloud, jobs.jobs, jobs.tls, jobs.kafka, neighbors, sweep, trace)}
Plan = list[tuple[str, Config]]


def configs_of(suite: str, settings: Settings) -> list[Config]:
    if suite in jobs.SYSTEMS_BY_SUITE:
        return jobs.systems(suite, settings)
    configs = settings.with_previous(settings.configs)
    if suite == "matrix":
        return configs
    if suite == "history":
        return settings.with_previous([Config("ours", 1, is_pinned=False)])
    if suite == "library":
        return [Config("ours", 1, is_pinned=False)]
    standalone = [config for config in configs if config.size == 1 and not config.is_null]
    if not standalone:
        raise host.BenchError(f"--suites {suite}: add a standalone server to --configs, such as ours-1-pin")
    if suite == "memory":
        return [replace(config, is_pinned=False) for config in standalone]
    return standalone


def require(path: Path, remedy: str) -> None:
    if not path.is_file():
        raise host.BenchError(f"{path} is missing; {remedy}")


def install(settings: Settings, plan: Plan) -> None:
    servers, programs = {config.server for _, config in plan}, ["all"]
    if "ours" in servers:
        require(host.AGENT, "run cargo xtask release, or set ZK_AGENT_BIN")
    for previous in settings.previous:
        require(previous, "give --previous the path of a zk-agent binary")
    if "neighbors" in settings.suites and "tls" in settings.setups:
        require(Path("/usr/include/openssl/ssl.h"), "install Debian's libssl-dev")
        programs.append("tls")
    if {"cloud", "neighbors", "sweep", "trace"} & set(settings.suites):
        delays.check_requirements()
        programs.append("delays")
    if "trace" in settings.suites:
        programs.append("trace")
    if "zk39" in servers and not host.ZK39_JARS.is_dir():
        raise host.BenchError(f"{host.ZK39_JARS} is missing; run tests/setup.sh older, or take zk39 out of --configs")
    if "zk38" in servers:
        require(host.ZK38_JAR, "install Debian's libzookeeper-java, or take zk38 out of --configs")
    if "library" in settings.suites:
        require(host.ZKCLIENT / "lib/libzkclient.so.1", "run cargo xtask capi, or set ZKCLIENT")
        require(host.DROPIN / "libzookeeper_mt.so.2", "run cargo xtask dropin, or set DROPIN")
        require(Path("/usr/include/zookeeper/zookeeper.h"), "install Debian's libzookeeper-mt-dev")
        programs.append("zkload")
    if (JOBS_BY_NAME.keys() & settings.suites) - {"neighbors", "trace"}:
        jobs.build()
    if "zookeeper" in servers or "kafka" in settings.suites:
        environment, part = (
            os.environ | {"ZKPEER": str(host.ZKPEER)},
            "kafka" if "kafka" in settings.suites else "apache",
        )
        subprocess.check_call([str(host.ROOT / "tests/setup.sh"), part], env=environment, stdout=sys.stderr)
    # The path is relative, because make splits names at spaces.
    sources = host.ROOT / "tests/bench/load"
    variables = [f"BIN={os.path.relpath(host.BIN, sources)}", f"ZKCLIENT={host.ZKCLIENT}"]
    subprocess.check_call(["make", "-s", *variables, *programs], cwd=sources)


def open_raw(path: Path) -> TextIO:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        return path.open("w", encoding="utf-8")
    except OSError as error:
        raise host.BenchError(f"--out {path}: {error.strerror}; give a file that can be written") from error


def measure(settings: Settings, plan: Plan, results: Results) -> None:
    for suite in filter(JOBS_BY_NAME.get, settings.suites):
        try:
            JOBS_BY_NAME[suite](settings, results)
        except host.BenchError as error:
            results.fail(f"{suite}: {error}")
    plan = [(suite, config) for suite, config in plan if suite in SUITE_BY_NAME]
    for number in range(1, settings.rounds + 1):
        for suite, config in plan:
            print(f"round {number} of {settings.rounds}: {suite}, {config}", file=sys.stderr)
            with (
                tempfile.TemporaryDirectory(prefix="data-", dir=host.WORK) as home,
                contextlib.closing(Servers(config, Path(home))) as servers,
            ):
                turn = Turn(settings, number, servers, results)
                try:
                    SUITE_BY_NAME[suite](turn)
                except host.BenchError as error:
                    turn.fail(error)


def publish(settings: Settings, samples: list[Sample]) -> None:
    print(report.markdown(samples), end="", flush=True)
    if image := chart.svg(samples):
        settings.chart.parent.mkdir(parents=True, exist_ok=True)
        settings.chart.write_text(image, encoding="utf-8")
        print(f"The chart is in {settings.chart}.", file=sys.stderr)


def run(settings: Settings, plan: Plan) -> list[str]:
    """Measures and publishes the results. Returns the measurements that failed."""
    install(settings, plan)
    if not settings.smoke:
        with contextlib.suppress(PermissionError):
            os.nice(NICENESS)
    with open_raw(settings.out) as raw:
        results = Results(raw)
        if settings.smoke:
            print("With --smoke the figures only show that the benchmark runs.")
        try:
            measure(settings, plan, results)
        except SystemExit:
            print("The run was interrupted, so the tables are incomplete.")
            raise
        finally:
            publish(settings, results.samples)
    return results.failures


def main() -> None:
    settings = parse()
    plan = [(suite, config) for suite in settings.suites for config in configs_of(suite, settings)]
    if settings.out.is_dir():
        raise host.BenchError(f"--out {settings.out}: it is a directory; give a file")
    if settings.check:
        return
    if settings.report:
        publish(settings, [sample for path in settings.report for sample in read_samples(path)])
        failures = [failure for path in settings.report for failure in read_failures(path)]
    else:
        failures = run(settings, plan)
    if failures:
        raise host.BenchError("\n".join(["these measurements failed:", *failures]))


def interrupt(number: int, _: object) -> None:
    # A second signal must not stop the removal of the servers' data.
    for ending in ENDINGS:
        signal.signal(ending, signal.SIG_IGN)
    sys.exit(128 + number)


if __name__ == "__main__":
    for ending in ENDINGS:
        # Under nohup the run goes on.
        if (ending, signal.getsignal(ending)) != (signal.SIGHUP, signal.SIG_IGN):
            signal.signal(ending, interrupt)
    try:
        main()
    except (host.BenchError, OSError, subprocess.SubprocessError) as failure:
        sys.exit(f"bench: {failure}")
