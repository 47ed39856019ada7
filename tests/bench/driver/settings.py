"""The command line."""

import argparse
import contextlib
import re
import sys
from collections.abc import Collection
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from . import host
from .floods import FLOODS, SETUPS
from .workloads import ALL_WORKLOADS

SUITES = (
    "cloud jobs tls kafka neighbors sweep trace matrix disk memory burst slowdisk snapshots sessions library history"
)
SYSTEMS = "ours zookeeper etcd nullsync"
MODES = "get exists children wide set mixed multi create createseq eph churn fanout watchmany sessions"
CONFIGS = "ours-1-pin zookeeper-1-pin null-1-pin"
ALL_CONFIGS = f"{CONFIGS} nullsync-1-pin zk38-1-pin ours-3-pin zookeeper-3-pin zookeeper-1-free zookeeper-3-free"
ROWS = "get 1 1|get 100 1|get 1 100|get 100 10|set 1 1|set 100 1|set 100 10|create 100 10|mixed 100 10"
ALL_ROWS = (
    "get 1 1|get 100 1|get 1 100|get 100 10|set 1 1|set 10 1|set 100 1|set 100 10|create 1 1|create 100 10|"
    "createseq 100 10|eph 100 10|multi 10 10|mixed 10 1|mixed 100 10|children 10 1|churn 50 1|fanout 1000 1 -n 15"
)
SEEDS = "100-199"
SEEDS_MAX = 10_000
COUNT = "[1-9][0-9]*"
SMOKE_DIVISOR = 50


@dataclass(frozen=True)
class Config:
    server: str
    size: int
    is_pinned: bool
    agent: Path = host.AGENT
    has_linearizable_reads: bool = False

    @property
    def is_agent(self) -> bool:
        return self.server.startswith(("ours", "previous"))

    @property
    def is_null(self) -> bool:
        return self.server.startswith("null")

    @property
    def label(self) -> str:
        """The server's name in the results, which must still identify ZooKeeper's version after the next release."""
        return f"zk{host.ZOOKEEPER_VERSION}" if self.server == "zookeeper" else self.server

    def __str__(self) -> str:
        return f"{self.label}-{self.size}-{'pin' if self.is_pinned else 'free'}"


@dataclass(frozen=True)
class Row:
    mode: str
    connections: int
    depth: int
    options: str = ""

    def __str__(self) -> str:
        return f"{self.mode} {self.connections} × {self.depth} {self.options}".strip()


@dataclass(frozen=True)
class Settings:
    rounds: int
    job_rounds: int
    seconds: float
    cloud_seconds: float
    sweep_seconds: float
    seeds: list[int]
    systems: list[str]
    workloads: list[str]
    floods: list[str]
    setups: list[str]
    linearizable_reads: bool
    aged: bool
    previous: list[Path]
    configs: list[Config]
    rows: list[Row]
    suites: list[str]
    out: Path
    chart: Path
    report: list[Path] | None
    smoke: bool
    check: bool

    def with_previous(self, configs: list[Config]) -> list[Config]:
        """Adds the --previous binaries after each configuration of zk-agent, as previous, previous2 and so on."""
        extended = []
        for config in configs:
            extended.append(config)
            if config.server == "ours":
                for number, path in enumerate(self.previous, 1):
                    name = "previous" if number == 1 else f"previous{number}"
                    extended.append(replace(config, server=name, agent=path.absolute()))
        return extended

    def selected(self, workloads: tuple[str, ...]) -> list[str]:
        if selected := [name for name in workloads if name in self.workloads]:
            return selected
        raise host.BenchError(f"--workloads: give some of '{'|'.join(workloads)}'")

    def count(self, full: int) -> int:
        return full // SMOKE_DIVISOR if self.smoke else full

    def time_s(self, full_s: float) -> float:
        return full_s / SMOKE_DIVISOR if self.smoke else full_s


def match(pattern: str, text: str, remedy: str) -> tuple[str, ...]:
    if found := re.fullmatch(pattern, text):
        return found.groups("")
    raise argparse.ArgumentTypeError(f"{text!r}: give {remedy}")


def parse_rounds(text: str) -> int:
    match(COUNT, text, "a whole number of at least 1")
    return int(text)


def parse_seconds(text: str) -> float:
    with contextlib.suppress(ValueError):
        if 0.001 <= float(text) <= 1e6:
            return float(text)
    raise argparse.ArgumentTypeError(f"{text!r}: give a number from 0.001 to 1000000")


def parse_seeds(text: str) -> list[int]:
    seeds: list[int] = []
    for word in text.split() or [SEEDS]:
        first, last = match("([1-9][0-9]{0,8})(?:-([1-9][0-9]{0,8}))?", word, "seeds from 1 on, as in '7 100-199'")
        if not 0 <= int(last or first) - int(first) < SEEDS_MAX:
            raise argparse.ArgumentTypeError(f"{word!r}: give an ascending range of at most {SEEDS_MAX} seeds")
        seeds += range(int(first), int(last or first) + 1)
    return list(dict.fromkeys(seeds))


def parse_configs(text: str) -> list[Config]:
    configs = []
    for word in text.split() or ALL_CONFIGS.split():
        remedy = "ours, zookeeper, zk39, zk38, null or nullsync, 1 to 9 servers, and pin or free, as in ours-3-pin"
        server, size, cores = match("(ours|zookeeper|zk39|zk38|null|nullsync)(?:-([1-9])-(pin|free))?", word, remedy)
        if server.startswith("null") and size not in ("", "1") and (server, size) != ("nullsync", "3"):
            raise argparse.ArgumentTypeError(f"{word!r}: give 1 null server, or 1 or 3 of nullsync")
        configs.append(Config(server, int(size or 1), cores != "free"))
    return configs


def parse_rows(text: str) -> list[Row]:
    rows = []
    pattern = rf"({MODES.replace(' ', '|')}) ({COUNT}) ({COUNT})((?: -[bdDknrRStvwWx] ?\S+)*)"
    remedy = f"MODE CONNECTIONS DEPTH [OPTIONS of rawload], as in 'multi 10 10 -b 5'; the modes are {MODES}"
    for row in (text or ALL_ROWS).split("|"):
        mode, connections, depth, options = match(pattern, " ".join(row.split()), remedy)
        rows.append(Row("children" if mode == "wide" else mode, int(connections), int(depth), options.strip()))
    return rows


def parse_suites(text: str) -> list[str]:
    for word in text.split():
        match(SUITES.replace(" ", "|"), word, f"some of '{SUITES}'")
    return text.split() or SUITES.split()


def parse_systems(text: str) -> list[str]:
    for word in text.split():
        match(SYSTEMS.replace(" ", "|"), word, f"some of '{SYSTEMS}'")
    return text.split() or SYSTEMS.split()


def parse_names(names: Collection[str], text: str) -> list[str]:
    selected = []
    for part in text.split("|"):
        matching = [name for name in names if part.strip() in name]
        if not matching:
            raise argparse.ArgumentTypeError(f"{part!r}: give a part of a name in '{'|'.join(names)}'")
        selected += matching
    return selected


def parse() -> Settings:
    parser = argparse.ArgumentParser(
        prog="cargo xtask bench",
        description="Prints medians and ratios as Markdown. See tests/bench/README.md.",
        formatter_class=argparse.ArgumentDefaultsHelpFormatter,
    )
    add = parser.add_argument
    add("--rounds", type=parse_rounds, default=1, help="rounds of all configurations, interleaved")
    add("--job-rounds", type=parse_rounds, default=5, help="the same for cloud, jobs, tls, kafka, neighbors, sweep")
    add("--seconds", type=parse_seconds, default=2, help="seconds of each row, except in cloud and sweep")
    add("--cloud-seconds", type=parse_seconds, default=1, help="the same for cloud")
    add("--sweep-seconds", type=parse_seconds, default=1, help="the same for sweep, where slow commits lengthen it")
    add("--seeds", type=parse_seeds, default=SEEDS, help="workloads of sweep, as in '7 100-199'")
    add("--systems", type=parse_systems, default=SYSTEMS, help="servers of the suites with ensembles")
    add(
        "--workloads",
        type=partial(parse_names, ALL_WORKLOADS),
        default="",
        help="workloads of cloud, jobs and tls, as in 'single|500 KB'",
    )
    add("--floods", type=partial(parse_names, FLOODS), default="", help="floods of neighbors, as in 'small|multis'")
    add("--setups", type=partial(parse_names, SETUPS), default="cloud", help=f"some of '{'|'.join(SETUPS)}'")
    add("--linearizable-reads", action="store_true", help="make the plain reads of zk-agent and etcd linearizable")
    add("--aged", action="store_true", help="run cloud on zk-agent servers that have already purged their logs")
    add("--previous", type=Path, action="append", default=[], metavar="BINARY", help="another zk-agent; repeatable")
    add("--configs", type=parse_configs, default=CONFIGS, help="servers of the other suites; '' means all")
    add("--rows", type=parse_rows, default=ROWS, help="workloads of the matrix; '' means all")
    add("--suites", type=parse_suites, default="matrix", help=f"some of '{SUITES}'")
    add("--out", type=Path, default=host.WORK / "raw-results.txt", help="file for the raw results, overwritten")
    add("--chart", type=Path, default=host.WORK / "workloads.svg", help="file for the chart of cloud and jobs")
    add("--report", type=Path, nargs="+", metavar="FILE", help="only make the tables and the chart, from raw results")
    add("--smoke", action="store_true", help=f"divide sizes and times by {SMOKE_DIVISOR}, to test the benchmark")
    add("--check", action="store_true", help="only check the options")
    settings = Settings(**vars(parser.parse_args()))
    given = {word.partition("=")[0] for word in sys.argv}
    for option, suites in (
        ("--systems", "cloud jobs tls kafka neighbors sweep trace burst slowdisk"),
        ("--workloads", "cloud jobs tls"),
        ("--linearizable-reads", "cloud jobs tls kafka neighbors sweep"),
        ("--aged", "cloud"),
        ("--floods", "neighbors"),
        ("--setups", "neighbors"),
        ("--seeds", "sweep"),
        ("--sweep-seconds", "sweep"),
    ):
        if option in given and set(settings.suites).isdisjoint(suites.split()):
            parser.error(f"{option} has no effect; add some of '{suites}' to --suites")
    unused = {"--rounds", "--configs", "--rows"} & given
    if unused and set(settings.suites) <= {"cloud", "jobs", "tls", "kafka", "neighbors", "sweep"}:
        reason = "these suites use --systems, --workloads and --job-rounds"
        print(f"bench: ignoring {', '.join(sorted(unused))}: {reason}", file=sys.stderr)
    return settings
