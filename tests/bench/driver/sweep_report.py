"""Summarizes the samples of the suite `sweep`."""

from collections.abc import Iterator
from dataclasses import dataclass
from statistics import geometric_mean

from .comparison import SYSTEM_NAMES, system_of
from .samples import Sample, by_row_and_column, number, summarize

RATES = "sweep: requests/s"
RATIOS = "sweep: zk-agent ÷ other system"
SYNC_SHARES = "sweep: share of the time in sync on the leader"
READ_LIMIT_SHARES = "sweep: share of the time paused at the read limit"
TABLES = (RATES, RATIOS, SYNC_SHARES, READ_LIMIT_SHARES)
PEER_GOAL, PREVIOUS_GOAL = 0.95, 0.90
# A cause dominates a workload if it takes this share of the time.
DOMINANT_SHARE = 0.5
MARKS = {
    "‡": "`sync` on the leader dominates. ZooKeeper does not confirm it with a quorum.",
    "§": "The limit on queued reads dominates. ZooKeeper has no such limit.",
}
YOUNG, AGED = "young", "aged"


def goal(system: str) -> float:
    """Returns the lowest acceptable ratio to a system."""
    return PREVIOUS_GOAL if system.startswith("previous") else PEER_GOAL


def name_of(system: str) -> str:
    return SYSTEM_NAMES.get(system_of(system), system)


@dataclass(frozen=True)
class SeedResult:
    workload: str
    rate: float
    sync_share: float
    read_limit_share: float
    # The ratio of each pair, by the other system.
    pairs: dict[str, list[Sample]]

    @property
    def marks(self) -> list[str]:
        shares = self.sync_share, self.read_limit_share
        return [mark for mark, share in zip(MARKS, shares, strict=True) if share >= DOMINANT_SHARE]

    @property
    def is_aged(self) -> bool:
        return self.workload.partition(":")[0].endswith(AGED)

    @property
    def label(self) -> str:
        return " ".join([self.workload, *self.marks])

    def ratio(self, system: str) -> float:
        return summarize(self.pairs[system])[0]

    def cell(self, system: str) -> str:
        return summarize(self.pairs[system])[1] if system in self.pairs else ""

    def __str__(self) -> str:
        ratios = (f"÷ {name_of(system)} {self.cell(system)}" for system in self.pairs)
        return " | ".join([f"seed {self.label}", f"{number(self.rate)} requests/s", *ratios])


def seed_results(samples: list[Sample]) -> list[SeedResult]:
    tables = {name: by_row_and_column([each for each in samples if each.table == name]) for name in TABLES}

    def ours(name: str, row: str) -> float:
        cell = tables[name][row]["ours"]
        return summarize(cell)[0] if cell else 0

    return [
        SeedResult(row, ours(RATES, row), ours(SYNC_SHARES, row), ours(READ_LIMIT_SHARES, row), tables[RATIOS][row])
        for row in sorted(tables[SYNC_SHARES], key=lambda row: int(row.split()[0].rstrip(":")))
    ]


def other_systems(results: list[SeedResult]) -> list[str]:
    return sorted({system for result in results for system in result.pairs})


def table(results: list[SeedResult]) -> Iterator[list[str]]:
    systems = other_systems(results)
    ratios = [f"÷ {name_of(system)}" for system in systems]
    shares = ["Leader's sync, %", "Read limit, %"]
    yield ["Seed: sessions × threads, round trip + disk write", "zk-agent, requests/s", *ratios, *shares]
    yield ["---"] + ["--:"] * (len(systems) + 3)
    for result in results:
        shares = [f"{100 * share:.0f}" if share else "" for share in (result.sync_share, result.read_limit_share)]
        yield [result.label, number(result.rate), *map(result.cell, systems), *shares]


def conclusions(results: list[SeedResult]) -> str:
    text = ""
    for mark, meaning in MARKS.items():
        if any(mark in result.marks for result in results):
            text += f"\n{mark} {meaning}\n"
    for age in YOUNG, AGED:
        group = [result for result in results if result.is_aged == (age == AGED)]
        for system in other_systems(group):
            text += comparison(age, system, [result for result in group if system in result.pairs])
    return text


def comparison(age: str, system: str, results: list[SeedResult]) -> str:
    ranked = sorted(results, key=lambda result: result.ratio(system))
    mean = geometric_mean(result.ratio(system) for result in ranked)
    text = f"\n{age.capitalize()} zk-agent ÷ {name_of(system)} in {len(ranked)} workloads: "
    text += f"geometric mean {number(mean)}, worst {number(ranked[0].ratio(system))} (seed {ranked[0].label})\n"
    behind = [result for result in ranked if result.ratio(system) < goal(system)]
    count = str(len(behind))
    if system_of(system) == "zookeeper":
        unmarked = [result for result in ranked if not result.marks]
        if unmarked and ranked[0].marks:
            text += f"\nWorst without ‡ or §: {number(unmarked[0].ratio(system))} (seed {unmarked[0].label})\n"
        count += f", of which {sum(not result.marks for result in behind)} have neither ‡ nor §"
    text += f"\nWorkloads below {goal(system):g}: {count}\n"
    for result in behind:
        text += f"- seed {result.label}: {result.cell(system)}, pairs: {len(result.pairs[system])}\n"
    return text
