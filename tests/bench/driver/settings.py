"""The command line."""

import argparse
import contextlib
import re
import sys
from dataclasses import dataclass
from pathlib import Path

from . import host

SUITES = "jobs tls kafka matrix memory snapshots sessions library history"
MODES = "get exists children wide set mixed multi create createseq eph churn fanout watchmany sessions"
CONFIGS = "ours-1-pin zk39-1-pin null-1-pin"
ALL_CONFIGS = f"{CONFIGS} nullsync-1-pin zk38-1-pin ours-3-pin zk39-3-pin zk39-1-free zk39-3-free"
ROWS = "get 1 1|get 100 1|get 1 100|get 100 10|set 1 1|set 100 1|set 100 10|create 100 10|mixed 100 10"
ALL_ROWS = (
    "get 1 1|get 100 1|get 1 100|get 100 10|set 1 1|set 10 1|set 100 1|set 100 10|create 1 1|create 100 10|"
    "createseq 100 10|eph 100 10|multi 10 10|mixed 10 1|mixed 100 10|children 10 1|churn 50 1|fanout 1000 1 -n 15"
)
COUNT = "[1-9][0-9]*"
SMOKE_DIVISOR = 50


@dataclass(frozen=True)
class Config:
    server: str
    size: int
    is_pinned: bool

    @property
    def is_null(self) -> bool:
        return self.server.startswith("null")

    def __str__(self) -> str:
        return f"{self.server}-{self.size}-{'pin' if self.is_pinned else 'free'}"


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
    configs: list[Config]
    rows: list[Row]
    suites: list[str]
    out: Path
    smoke: bool
    check: bool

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


def parse_configs(text: str) -> list[Config]:
    configs = []
    for word in text.split() or ALL_CONFIGS.split():
        remedy = "ours, zk39, zk38, null or nullsync, then 1 to 9 servers, then pin or free, as in ours-3-pin"
        server, size, cores = match("(ours|zk39|zk38|null|nullsync)(?:-([1-9])-(pin|free))?", word, remedy)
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


def parse() -> Settings:
    parser = argparse.ArgumentParser(
        prog="cargo xtask bench",
        description="Prints medians and ratios as Markdown. See tests/bench/README.md.",
        formatter_class=argparse.ArgumentDefaultsHelpFormatter,
    )
    add = parser.add_argument
    add("--rounds", type=parse_rounds, default=1, help="rounds of all configurations, interleaved")
    add("--job-rounds", type=parse_rounds, default=5, help="the same for jobs, tls and kafka")
    add("--seconds", type=parse_seconds, default=2, help="seconds of each row of jobs, tls, matrix and library")
    add("--configs", type=parse_configs, default=CONFIGS, help="servers to measure; '' means all")
    add("--rows", type=parse_rows, default=ROWS, help="workloads of the matrix; '' means all")
    add("--suites", type=parse_suites, default="matrix", help=f"some of '{SUITES}'")
    add("--out", type=Path, default=host.WORK / "raw-results.txt", help="file for the raw results, overwritten")
    add("--smoke", action="store_true", help=f"divide sizes and times by {SMOKE_DIVISOR}, to test the benchmark")
    add("--check", action="store_true", help="only check the options")
    settings = Settings(**vars(parser.parse_args()))
    unused = {"--rounds", "--configs", "--rows"} & {word.partition("=")[0] for word in sys.argv}
    if unused and set(settings.suites) <= {"jobs", "tls", "kafka"}:
        reason = "these suites have fixed servers and rows, and --job-rounds sets their rounds"
        print(f"bench: ignoring {', '.join(sorted(unused))}: {reason}", file=sys.stderr)
    return settings
